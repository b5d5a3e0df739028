//! What this node reports of itself: its state, the addresses that it offers, and its details.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Plant;
use standin_leases::lists::{CheckResults, Lists};
use standin_leases::ranks::Rank;

use crate::addresses::Addresses;
use crate::addresses::failed_drills::{RankInputs, has_address, has_lost_partner};
use crate::api::node_flags::NodeFlags;
use crate::api::notice::Notice;
use crate::beacons::Beacons;
use crate::changes::Changed;
use crate::context::Context;
use crate::health::HealthChecks;
use crate::health::checks::Health;
use crate::host_facts::endpoint::Endpoint;
use crate::maintenance::MaintenanceState;
use crate::quorum::Quorum;
use crate::settings::Settings;
use crate::shutdown::Shutdown;
use crate::transport::heartbeat::NodeState;
use crate::transport::peers::Peers;
use crate::transport::wire::Details;

/// Details that do not change the node's state are sent at most this often: a check may print something new each time.
const DETAILS_EVERY: Duration = Duration::from_millis(250);
/// A node that cannot serve counts as ready after this: it may be the first of its cluster.
const READY_ANYWAY: Duration = Duration::from_secs(10);

/// What this node has last reported, and what that was computed from.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct OwnReport {
    state: NodeState,
    details: Details,
    details_computed: Instant,
    details_sent: Instant,
    details_unsent: bool,
    /// The highest rank that the host has for any address.
    eligibility: Rank,
    /// The results of the checks that addresses name.
    results: CheckResults,
    /// The addresses that operators have moved here.
    pinned: BTreeSet<IpAddr>,
    /// Those that it would offer if their service or a drill had not failed here. An operator may move them here all the same.
    #[cfg_attr(feature = "serde", serde(default))]
    movable: BTreeSet<IpAddr>,
    offers_dirty: bool,
    /// The revisions of the local addresses and, during a shutdown, of the peers, when the offers were computed.
    offered: (u64, u64),
    /// It holds addresses that only a pause keeps here, as of this change of its holdings.
    kept: Option<u64>,
    /// Whether the last of the hooks `fit` and `unfit` was `fit`.
    fit: bool,
    started: Instant,
    leased_since: Option<Instant>,
    ready: bool,
}

impl OwnReport {
    pub(crate) fn new(now: Instant) -> Self {
        Self {
            state: NodeState { flags: NodeFlags::UNHEALTHY, starting: true, ..NodeState::default() },
            details: Details::default(),
            details_computed: now,
            details_sent: now,
            details_unsent: false,
            eligibility: Rank::None,
            results: CheckResults::new(),
            pinned: BTreeSet::new(),
            movable: BTreeSet::new(),
            offers_dirty: true,
            offered: (0, 0),
            kept: None,
            fit: false,
            started: now,
            leased_since: None,
            ready: false,
        }
    }

    /// Whether the offers have to be computed again.
    pub(crate) const fn offers_are_outdated(&self) -> bool {
        self.offers_dirty
    }

    /// They were due, but this node keeps what it holds for a moment. Without a link it must not attract other addresses:
    /// their holders would destroy their sockets.
    pub(crate) fn postpone_offers(&mut self, now: Instant, quorum: &mut Quorum, addresses: &Addresses) {
        self.offers_dirty = true;
        let mut lists = Lists::clone(&quorum.leases().lists());
        lists.lower(Rank::None, |lists, one| {
            !lists.holds.contains(&one) && !addresses.local().is_reachable(one)
        });
        quorum.leases_mut().offer(now, &lists);
    }

    pub(crate) const fn state(&self) -> NodeState {
        self.state
    }

    /// The details, and when they were computed.
    pub(crate) const fn details(&self) -> (&Details, Instant) {
        (&self.details, self.details_computed)
    }

    /// Asks the leader to keep an address here.
    pub(crate) fn pin(&mut self, address: IpAddr) {
        self.offers_dirty |= self.pinned.insert(address);
    }

    pub(crate) fn unpin(&mut self, address: IpAddr) {
        self.offers_dirty |= self.pinned.remove(&address);
    }

    pub(crate) fn is_pinned(&self, address: IpAddr) -> bool {
        self.pinned.contains(&address)
    }

    /// Whether only an earlier failure of its service or of a drill keeps an address from this node's offers.
    pub(crate) fn is_movable(&self, address: IpAddr) -> bool {
        self.movable.contains(&address)
    }

    pub(crate) fn is_state_due(
        &self,
        changed: Changed,
        cluster_started: bool,
        addresses: &Addresses,
    ) -> bool {
        changed.includes(Changed::STATE)
            || self.offered.0 != addresses.local().offers_revision()
            || self.state.cluster_started != cluster_started
    }

    /// Logs how this node's state has changed, and puts it into the heartbeats.
    pub(crate) fn report_state(
        &mut self,
        cx: &mut Context<'_>,
        state: NodeState,
        settings: &Settings,
        quorum: &mut Quorum,
        maintenance: &MaintenanceState,
    ) -> Changed {
        let flags = state.flags;
        let before = core::mem::replace(&mut self.state, state);
        if before.starting && !state.starting {
            cx.notice(Notice::RunState { to: "Running" });
        }
        if state.stopping && !before.stopping {
            // A node without addresses exits before its next regular heartbeat.
            quorum.leases_mut().hasten_heartbeat(cx.now);
        }
        if before.flags != flags {
            cx.notice(Notice::FlagsChanged {
                node: quorum.me().0,
                at: settings.endpoint.ip(),
                from: before.flags,
                to: flags,
                cause: maintenance.drains().cause_of(before.flags ^ flags),
            });
        }
        // A drain ends what a pause keeps here, although the node was ineligible before.
        self.offers_dirty |= self.kept.is_some() && before.flags != flags;
        quorum.leases_mut().set_flags(cx.now, state.word());
        Changed::STATUS
    }

    /// Follows the checks, the links and the drains. Returns the earlier results of the checks that addresses name.
    pub(crate) fn update_eligibility(
        &mut self,
        health: &HealthChecks,
        addresses: &Addresses,
        maintenance: &MaintenanceState,
    ) -> CheckResults {
        let eligibility = match health.checks().health() {
            _ if !maintenance.drains().flags().is_empty() || addresses.local().has_no_link() => Rank::None,
            Health::Starting | Health::Unhealthy => Rank::None,
            Health::Degraded => Rank::LastResort,
            Health::Healthy => Rank::Full,
        };
        self.offers_dirty |= core::mem::replace(&mut self.eligibility, eligibility) != eligibility;
        let results = health.address_results();
        // A manual move must not keep an address on a service that has failed since.
        self.pinned.retain(|address| {
            health
                .criteria()
                .group_of(*address)
                .is_none_or(|group| !group.has_fallen(&self.results, &results))
        });
        self.offers_dirty |= results != self.results;
        core::mem::replace(&mut self.results, results)
    }

    /// Returns whether they must be sent at once: more has changed than the output of a check.
    pub(crate) fn update_details(&mut self, now: Instant, details: Details) -> bool {
        let previous = core::mem::replace(&mut self.details, details);
        self.details_computed = now;
        self.details_unsent |= previous != self.details;
        // The leader must know of a first failed run before the holder's check is down.
        let verdicts = |details: &Details| {
            details.checks.iter().map(|check| (check.up, check.failures > 0)).collect::<Vec<_>>()
        };
        let only_output = Details { checks: self.details.checks.clone(), ..previous.clone() } == self.details
            && verdicts(&previous) == verdicts(&self.details);
        !only_output
    }

    pub(crate) fn are_details_due(&self, now: Instant) -> bool {
        self.details_unsent && now.since(self.details_sent) >= DETAILS_EVERY
    }

    pub(crate) fn details_were_sent(&mut self, now: Instant) {
        (self.details_sent, self.details_unsent) = (now, false);
    }

    /// Whether the offers must be computed now. `revision` is that of the status.
    pub(crate) fn take_offers_due(
        &mut self,
        changed: Changed,
        revision: u64,
        quorum: &Quorum,
        addresses: &Addresses,
    ) -> bool {
        // Before a shutdown this node offers what no other does.
        let inputs = (addresses.local().offers_revision(), if self.state.stopping { revision } else { 0 });
        self.offers_dirty |=
            changed.includes(Changed::OFFERS) || self.kept.is_some_and(|at| at != quorum.leases().changes());
        core::mem::take(&mut self.offers_dirty) | (core::mem::replace(&mut self.offered, inputs) != inputs)
    }

    #[inline(never)]
    pub(crate) fn report_offers(
        &mut self,
        now: Instant,
        quorum: &mut Quorum,
        inputs: OfferInputs<'_>,
    ) -> Changed {
        let OfferInputs { settings, peers, health, addresses, beacons, maintenance, shutdown, endpoint } =
            inputs;
        let rank = if shutdown.is_releasing() { Rank::None } else { self.eligibility };
        let mut lists = addresses.local().offers(rank);
        lists.checks.clone_from(&self.results);
        let holds = |address| quorum.leases().serves(address);
        if settings.plants.has(Plant::HolderIgnoresItsChecks) {
            let held = lists.offers.iter().copied().filter(|address| holds(*address)).collect();
            health.criteria().restrict(&mut lists, holds);
            lists.set_rank(Rank::Full, &held);
        } else {
            health.criteria().restrict(&mut lists, holds);
        }
        if settings.plants.has(Plant::WeightsAreIgnored) {
            lists.checks.values_mut().for_each(|up| *up = true);
        }
        self.kept = maintenance
            .keep_despite_checks(&mut lists, settings, quorum, addresses, shutdown)
            .then(|| quorum.leases().changes());
        health.withhold_while_outdated(&mut lists, peers);
        beacons.withhold(&mut lists);
        beacons.withhold_on_probation(&mut lists, addresses.local(), peers);
        addresses.withhold_unreachable(&mut lists, settings);
        addresses.withhold_claims(&mut lists, settings, peers);
        let is_paused = maintenance.is_paused();
        self.movable = addresses.withhold_failed_services(
            now,
            &mut lists,
            (&self.pinned, is_paused),
            peers,
            health.criteria(),
        );
        let drill_inputs = RankInputs {
            has: &|address| has_address(quorum.leases(), address),
            pinned: &self.pinned,
            cluster_started: self.state.cluster_started,
            has_lost_partner: has_lost_partner(now, quorum.leases(), peers),
            peers,
            criteria: health.criteria(),
            plants: settings.plants,
        };
        self.movable.extend(addresses.withhold_after_drills(&mut lists, &drill_inputs));
        if self.state.stopping && settings.plants.has(Plant::StopReleasesAtOnce) {
            lists = Lists::default();
        } else if self.state.stopping {
            // What no other node can take is served until the exit.
            lists.lower(Rank::None, |_, one| !addresses.local().holds(one) || peers.can_take(one));
        }
        // A check that fails only during a pause does not undo a manual move.
        self.pinned.retain(|address| {
            lists.rank(*address) == Rank::Full
                || is_paused && lists.rank(*address) == Rank::LastResort && quorum.leases().serves(*address)
        });
        // A pin lasts until the address leaves, or it would fail back although all endpoints have failed.
        if endpoint.has_failed() && !settings.plants.has(Plant::UnreachableAddressIsKept) {
            addresses.withhold_without_endpoint(&mut lists, endpoint);
            self.pinned.retain(|address| addresses.local().holds(*address));
        }
        lists.wants = self.pinned.iter().copied().collect();
        quorum.leases_mut().offer(now, &lists);
        Changed::STATUS.when(!self.state.stopping)
    }

    /// Returns whether this node is fit to serve, if that has changed.
    pub(crate) fn update_fitness(&mut self, now: Instant, quorum: &Quorum) -> Option<bool> {
        let Self { state, eligibility, .. } = *self;
        let leased = quorum.leases().lease_end().is_some();
        self.leased_since = self.leased_since.or(Some(now)).filter(|_| leased);
        // The hook `unfit` may stop what the addresses need that a pause keeps here.
        let serves = eligibility != Rank::None || self.kept.is_some();
        let fit = leased && serves && !state.witness && !state.stopping;
        (core::mem::replace(&mut self.fit, fit) != fit).then_some(fit)
    }

    /// A node grants no leases for a while after its start. Once that is over, the next node may be restarted.
    pub(crate) fn poll_ready(&mut self, now: Instant, quorum: &Quorum) {
        let silence = quorum.leases().longest_grant();
        let grants =
            self.leased_since.is_some_and(|since| now.since(since) > silence + Duration(silence.0 / 20));
        let healthy = !self.state.flags.contains(NodeFlags::UNHEALTHY);
        self.ready |= grants && healthy || now.since(self.started) >= READY_ANYWAY;
    }

    #[inline]
    pub(crate) const fn ready(&self) -> bool {
        self.ready
    }

    #[inline]
    pub(crate) const fn results(&self) -> &CheckResults {
        &self.results
    }
}

/// What the offers are computed from.
pub(crate) struct OfferInputs<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) peers: &'a Peers,
    pub(crate) health: &'a HealthChecks,
    pub(crate) addresses: &'a Addresses,
    pub(crate) beacons: &'a Beacons,
    pub(crate) maintenance: &'a MaintenanceState,
    pub(crate) shutdown: &'a Shutdown,
    pub(crate) endpoint: &'a Endpoint,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::status::CheckStatus;
    use crate::testing::second;

    #[test]
    fn new_output_of_a_check_waits_but_a_new_result_does_not() {
        let details = |up, failure: &str| Details {
            checks: [CheckStatus {
                up: Some(up),
                failure: standin_base::failure::Failure::private(failure),
                ..CheckStatus::default()
            }]
            .into(),
            ..Details::default()
        };
        let mut own = OwnReport::new(second(0));
        assert!(own.update_details(second(1), details(false, "a")));
        own.details_were_sent(second(1));
        assert!(!own.update_details(second(1), details(false, "b")));
        assert!(!own.are_details_due(second(1)) && own.are_details_due(second(1) + DETAILS_EVERY));
        assert!(own.update_details(second(1), details(true, "b")));
    }

    #[test]
    fn a_node_without_a_lease_is_ready_after_ten_seconds() {
        let mut own = OwnReport::new(second(0));
        for (now, is_ready) in [(9, false), (10, true)] {
            own.poll_ready(second(now), &Quorum::for_test());
            assert_eq!(own.ready(), is_ready);
        }
    }
}
