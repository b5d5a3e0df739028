//! What this node reports of itself: its state, the addresses that it offers, and its details.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Plant;
use standin_leases::lists::{CheckResults, Lists};
use standin_leases::membership::nodes_digest;

use super::Node;
use crate::checks::Health;
use crate::context::Context;
use crate::heartbeat::{NodeFlags, NodeState};
use crate::hooks::NodeEvent;
use crate::notice::Notice;
use crate::wire::{Details, Message};

/// Details that do not change the node's state are sent at most this often: a check may print something new each time.
const DETAILS_EVERY: Duration = Duration::from_millis(250);
/// A node that cannot serve counts as ready after this: it may be the first of its cluster.
const READY_ANYWAY: Duration = Duration::from_secs(10);

/// How far this node is eligible for addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Eligibility {
    No,
    LastResort,
    Yes,
}

/// What this node has last reported, and what that was computed from.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct OwnReport {
    /// The state or the details may have changed.
    dirty: bool,
    state: NodeState,
    details: Details,
    details_computed: Instant,
    details_sent: Instant,
    details_unsent: bool,
    eligibility: Eligibility,
    /// The results of the checks that addresses name.
    results: CheckResults,
    /// The addresses that operators have moved here.
    pinned: BTreeSet<IpAddr>,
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
    pub(super) fn new(now: Instant) -> Self {
        Self {
            dirty: true,
            state: NodeState { flags: NodeFlags::UNHEALTHY, starting: true, ..NodeState::default() },
            details: Details::default(),
            details_computed: now,
            details_sent: now,
            details_unsent: false,
            eligibility: Eligibility::No,
            results: CheckResults::new(),
            pinned: BTreeSet::new(),
            offers_dirty: true,
            offered: (0, 0),
            kept: None,
            fit: false,
            started: now,
            leased_since: None,
            ready: false,
        }
    }

    /// Something has changed that this node reports.
    pub(super) const fn mark(&mut self) {
        self.dirty = true;
    }

    /// The same, and the offers change with it.
    pub(super) const fn mark_offers(&mut self) {
        (self.dirty, self.offers_dirty) = (true, true);
    }

    /// Whether there is something to report.
    pub(super) const fn is_dirty(&self) -> bool {
        self.dirty || self.offers_dirty
    }

    pub(super) const fn state(&self) -> NodeState {
        self.state
    }

    /// The details, and when they were computed.
    pub(super) const fn details(&self) -> (&Details, Instant) {
        (&self.details, self.details_computed)
    }

    /// Asks the leader to keep an address here.
    pub(super) fn pin(&mut self, address: IpAddr) {
        self.offers_dirty |= self.pinned.insert(address);
    }

    pub(super) fn unpin(&mut self, address: IpAddr) {
        self.offers_dirty |= self.pinned.remove(&address);
    }

    pub(super) fn is_pinned(&self, address: IpAddr) -> bool {
        self.pinned.contains(&address)
    }
}

impl Node {
    /// Brings up to date what this node reports, if any input of that has changed.
    pub(super) fn report_self(&mut self, cx: &mut Context<'_>) {
        let local = self.local.offers_revision();
        let started = self.assignment.cluster_started();
        if core::mem::take(&mut self.own.dirty)
            || self.own.offered.0 != local
            || self.own.state.cluster_started != started
        {
            self.report_state(cx);
        }
        // Before a shutdown this node offers what no other does.
        let inputs = (local, if self.own.state.stopping { self.revision } else { 0 });
        self.own.offers_dirty |= self.own.kept.is_some_and(|at| at != self.quorum.leases.changes());
        if core::mem::take(&mut self.own.offers_dirty)
            | (core::mem::replace(&mut self.own.offered, inputs) != inputs)
        {
            self.report_offers(cx.now);
        }
        if self.own.details_unsent && cx.now.since(self.own.details_sent) >= DETAILS_EVERY {
            self.send_details(cx);
        }
    }

    fn report_state(&mut self, cx: &mut Context<'_>) {
        let (health, mut flags) = (self.checks.health(), self.drains.flags());
        let eligibility = match health {
            _ if !flags.is_empty() || self.local.has_no_link() => Eligibility::No,
            Health::Starting | Health::Unhealthy => Eligibility::No,
            Health::Degraded => Eligibility::LastResort,
            Health::Healthy => Eligibility::Yes,
        };
        flags.set(NodeFlags::UNHEALTHY, health != Health::Healthy || self.local.has_no_link());
        let state = NodeState {
            flags,
            cluster_started: self.assignment.cluster_started(),
            witness: self.local.configured_count() == 0,
            file: nodes_digest(&self.config.nodes),
            starting: health == Health::Starting,
            stopping: self.shutdown.has_begun(),
            storage_failed: self.quorum.membership.advertisement().storage_failed,
            drain_persists: self.stored_drain.is_set(),
        };
        let before = core::mem::replace(&mut self.own.state, state);
        if before.starting && !state.starting {
            cx.notice(Notice::RunState { to: "Running" });
        }
        if state.stopping && !before.stopping {
            // A node without addresses exits before its next regular heartbeat.
            self.quorum.leases.hasten_heartbeat(cx.now);
        }
        if before.flags != flags {
            cx.notice(Notice::FlagsChanged {
                node: self.quorum.me.0,
                at: self.endpoint.ip(),
                from: before.flags,
                to: flags,
                cause: self.drains.cause_of(before.flags ^ flags),
            });
            if flags.is_empty() {
                self.moves.node_eligible(cx.now, self.quorum.me);
            }
        }
        self.own.offers_dirty |= core::mem::replace(&mut self.own.eligibility, eligibility) != eligibility;
        // A drain ends what a pause keeps here, although the node was ineligible before.
        self.own.offers_dirty |= self.own.kept.is_some() && before.flags != flags;
        let results = self.criteria.results(|name| self.checks.is_up(name));
        // A manual move must not keep an address on a service that has failed since.
        self.own.pinned.retain(|address| {
            self.criteria
                .group_of(*address)
                .is_none_or(|group| !group.has_fallen(&self.own.results, &results))
        });
        self.moves.checks_changed(cx.now, self.quorum.me, &self.own.results, &results);
        self.own.offers_dirty |= core::mem::replace(&mut self.own.results, results) != self.own.results;
        self.quorum.leases.set_flags(cx.now, state.word());
        self.revision += 1;

        let details = self.details(cx.now);
        let previous = core::mem::replace(&mut self.own.details, details);
        self.own.details_computed = cx.now;
        self.own.details_unsent |= previous != self.own.details;
        let verdicts = |details: &Details| details.checks.iter().map(|check| check.up).collect::<Vec<_>>();
        let only_output = Details { checks: self.own.details.checks.clone(), ..previous.clone() }
            == self.own.details
            && verdicts(&previous) == verdicts(&self.own.details);
        if !only_output {
            self.send_details(cx);
        }
    }

    pub(super) fn details(&self, now: Instant) -> Details {
        Details {
            checks: self.checks.statuses().cloned().collect(),
            failed_checks: self.checks.last_failures().cloned().collect(),
            interfaces: self.local.interfaces(),
            addresses: self.local.configured_count() as u32,
            sections: self.config.sections.clone(),
            drain_left: self.drains.drain_left(now).map(Duration::as_micros),
            drained_from: self.drains.drained_from(),
            udp_blocked: self
                .peers
                .iter()
                .filter(|(_, peer)| peer.path.udp_blocked)
                .map(|(at, _)| at)
                .collect(),
            other_holders: self.host.other_holders.clone(),
            fence: Some(self.fence.0),
            fence_fallback: self.fence_fallback().map(Into::into),
            unannounced: self.local.unannounced().collect(),
            silent_paths: self.silent_paths(),
            claims: self.claims.failures(),
            timing_misfit: self.pace.misfit,
            unrouted: self.routes.withheld().map(|(address, _)| address).collect(),
            route_problem: self.routes.withheld().next().map(|(_, why)| why.into()).unwrap_or_default(),
        }
    }

    fn send_details(&mut self, cx: &mut Context<'_>) {
        (self.own.details_sent, self.own.details_unsent) = (cx.now, false);
        self.streams.broadcast(cx, &Message::Details { details: self.details(cx.now).into() });
    }

    fn report_offers(&mut self, now: Instant) {
        let mut lists = match self.own.eligibility {
            _ if self.shutdown.is_releasing() => Lists::default(),
            Eligibility::No => Lists::default(),
            eligibility @ (Eligibility::LastResort | Eligibility::Yes) => {
                self.local.offers(eligibility == Eligibility::LastResort)
            }
        };
        lists.checks.clone_from(&self.own.results);
        let holds = |address| self.quorum.leases.serves(address);
        if self.plants.has(Plant::HolderIgnoresItsChecks) {
            let held: Vec<IpAddr> = lists.offers.iter().copied().filter(|address| holds(*address)).collect();
            self.criteria.restrict(&mut lists, holds);
            lists.offers.extend(held);
        } else {
            self.criteria.restrict(&mut lists, holds);
        }
        if self.plants.has(Plant::WeightsAreIgnored) {
            lists.checks.values_mut().for_each(|up| *up = true);
        }
        self.own.kept = self.keep_despite_checks(&mut lists).then(|| self.quorum.leases.changes());
        self.withhold_unreachable(&mut lists);
        self.withhold_refused_claims(&mut lists);
        if self.own.state.stopping && self.plants.has(Plant::StopReleasesAtOnce) {
            lists = Lists::default();
        } else if self.own.state.stopping {
            // What no other node can take is served until the exit.
            for list in [&mut lists.offers, &mut lists.failed, &mut lists.refused] {
                list.retain(|address| self.local.holds(*address) && !self.peers.can_take(*address));
            }
        }
        // A check that fails only during a pause does not undo a manual move.
        let is_paused = self.is_paused();
        self.own.pinned.retain(|address| {
            lists.offers.contains(address)
                || is_paused && lists.failed.contains(address) && self.quorum.leases.serves(*address)
        });
        lists.wants = self.own.pinned.iter().copied().collect();
        self.quorum.leases.offer(now, &lists);
        self.revision += u64::from(!self.own.state.stopping);
    }

    /// Runs the hook `fit` or `unfit` when this node becomes eligible for addresses, or ineligible.
    pub(super) fn follow_fitness(&mut self, cx: &mut Context<'_>) {
        let OwnReport { state, eligibility, .. } = self.own;
        let leased = self.quorum.leases.lease_end().is_some();
        self.own.leased_since = self.own.leased_since.or(Some(cx.now)).filter(|_| leased);
        // The hook `unfit` may stop what the addresses need that a pause keeps here.
        let serves = eligibility != Eligibility::No || self.own.kept.is_some();
        let fit = leased && serves && !state.witness && !state.stopping;
        if core::mem::replace(&mut self.own.fit, fit) != fit {
            let (event, reason) =
                (if fit { NodeEvent::Fit } else { NodeEvent::Unfit }, self.fitness_reason(cx.now, fit));
            self.hooks.node_event(cx, &self.config.hooks, event, reason);
        }
    }

    /// A node grants no leases for a while after its start. Once that is over, the next node may be restarted.
    pub(super) fn poll_ready(&mut self, now: Instant) {
        let silence = self.quorum.leases.longest_grant();
        let grants =
            self.own.leased_since.is_some_and(|since| now.since(since) > silence + Duration(silence.0 / 20));
        let healthy = !self.own.state.flags.contains(NodeFlags::UNHEALTHY);
        self.own.ready |= grants && healthy || now.since(self.own.started) >= READY_ANYWAY;
    }

    pub(crate) const fn is_ready(&self) -> bool {
        self.own.ready
    }
}
