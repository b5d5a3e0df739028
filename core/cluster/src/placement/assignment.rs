//! The leader's part: when addresses are placed again, and the stages of a placement.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::addresses::failback::Failback;
use standin_leases::addresses::placement::Preference;
use standin_leases::message::Report;
use standin_leases::node_list::NodeList;
use standin_leases::ranks::Rank;

use super::balance::spare_impaired_nodes;
use super::failed_drills::rank_last;
use super::handovers::{self, Handovers};
use super::holdings::Holdings;
use super::outages::Outages;
use super::paused_placement::PausedPlacement;
use super::recent_offers::RecentOffers;
use super::rollout::Rollout;
use super::rules::{Candidates, Goal, Rules};
use super::shared_failures::SharedFailures;
use super::stranded::Stranded;
use crate::addresses::last_holders::LastHolders;
use crate::api::config::Config;
use crate::api::host::Job;
use crate::api::startup::Startup;
use crate::beacons::Beacons;
use crate::context::Context;
use crate::health::criteria::Criteria;
use crate::quorum::{PlacementParts, Quorum};
use crate::transport::heartbeat::NodeState;
use crate::transport::peers::Peers;
use crate::transport::wire::Details;

/// The placement policy, and the inputs of the last placement.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Assignment {
    pub(super) preferences: Vec<Preference>,
    failback: Failback,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) recent: RecentOffers,
    /// The revision of all offers at the last placement; none if another is due.
    placed_revision: Option<u64>,
    paused: Option<PausedPlacement>,
    #[cfg_attr(feature = "serde", serde(default))]
    rollout: Rollout,
    /// The last placement was not carried out, because a pair's other node may not hear this one.
    #[cfg_attr(feature = "serde", serde(default))]
    awaits_echo: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    stranded: Stranded,
    #[cfg_attr(feature = "serde", serde(default))]
    outages: Outages,
    #[cfg_attr(feature = "serde", serde(default))]
    handovers: Handovers,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) shared: SharedFailures,
    /// The host can remember the end of the start-up, and has not been told of that yet.
    #[cfg_attr(feature = "serde", serde(default))]
    must_store_start: bool,
    /// When this node first came to place the addresses.
    #[cfg_attr(feature = "serde", serde(default))]
    first_led: Option<Instant>,
}

/// The other parts of a node that its placement reads.
#[derive(Clone, Copy)]
pub(crate) struct Inputs<'a> {
    pub(crate) config: &'a Config,
    pub(crate) criteria: &'a Criteria,
    pub(crate) beacons: &'a Beacons,
    pub(crate) last_holders: &'a LastHolders,
    /// Whether an address returns to its last holder after an outage.
    pub(crate) prefers_last_holders: bool,
    pub(crate) peers: &'a Peers,
    /// This node's details.
    pub(crate) own: &'a Details,
    /// Grows whenever the details of any node have changed.
    pub(crate) revision: u64,
}

impl Inputs<'_> {
    /// The addresses that have failed a drill on this node or a peer, with their groups.
    fn failed_drills_on(&self, member: Member) -> BTreeSet<IpAddr> {
        let details = match self.peers.by_member(member) {
            Some((_, peer)) => peer.details.as_ref().map(|(details, _)| details),
            None => Some(self.own),
        };
        let drills = details.into_iter().flat_map(|details| &details.failed_drills.0);
        self.config.with_groups(drills.map(|drill| drill.address))
    }
}

/// How long the first placement of a cluster waits for the leases of nodes that are heard already.
const LEASES_WAIT: Duration = Duration::from_millis(1_500);

impl Assignment {
    /// A restart of the daemon does not reopen the cluster's start-up. Without a stored node list, the cluster may be a new one.
    pub(crate) fn new(startup: &Startup, had_stored_list: bool) -> Self {
        let mut assignment = Self::default();
        if had_stored_list && startup.cluster_started == Some(true) {
            assignment.set_cluster_started();
        } else {
            assignment.must_store_start = startup.cluster_started.is_some();
        }
        assignment
    }

    /// Has the host remember the end of the start-up, once that has come.
    pub(crate) fn store_start(&mut self, cx: &mut Context<'_>) {
        if self.must_store_start && self.cluster_started() {
            self.must_store_start = false;
            cx.run(Job::StoreClusterStarted);
        }
    }

    pub(crate) fn configure(&mut self, config: &Config) {
        self.preferences = config.preferences();
        self.rollout.configure(config);
        self.outages.configure(config);
        self.shared.configure(config);
        self.invalidate();
    }

    /// A reload is about to activate this file.
    pub(crate) fn reloading(&mut self, config: &Config) {
        self.rollout.reloading(config);
    }

    /// Follows a rolling reload. Returns true when it is complete, and the addresses that it has added begin to move.
    pub(crate) fn poll_rollout(
        &mut self,
        now: Instant,
        config: &Config,
        peers: &Peers,
        quorum: &Quorum,
    ) -> bool {
        let may_move = self.paused.is_none() && quorum.leases().lease_end().is_some();
        let has_changed = self.rollout.poll(now, may_move, config, peers);
        if has_changed {
            self.invalidate();
        }
        has_changed && self.rollout.is_agreed()
    }

    /// Has the addresses placed again, if this node leads.
    pub(crate) const fn invalidate(&mut self) {
        self.placed_revision = None;
    }

    pub(crate) fn set_paused(&mut self, is_paused: bool) {
        self.paused = is_paused.then(|| self.paused.take().unwrap_or_default());
        self.invalidate();
    }

    pub(crate) const fn cluster_started(&self) -> bool {
        self.failback.has_started()
    }

    /// Another node reports that the cluster's start-up is over.
    pub(crate) const fn set_cluster_started(&mut self) {
        self.failback.set_started();
    }

    /// When an address stops waiting for its last holder, or for its holder's check.
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.outages.next_deadline().into_iter().chain(self.shared.next_deadline()).min()
    }

    /// Tracks the cluster's start-up. If this node leads, places the addresses whenever an input of that has changed.
    pub(crate) fn poll(&mut self, now: Instant, inputs: &Inputs<'_>, quorum: &mut Quorum) {
        let Inputs { config, criteria, beacons, peers, .. } = *inputs;
        let last_holders = inputs.prefers_last_holders.then_some(inputs.last_holders);
        self.stranded.poll(now, quorum);
        let leases = quorum.leases();
        let mut delay = config.return_home_after;
        if !self.failback.has_started() && leases.lease_end().is_some() {
            let knows_failed_drills = peers
                .iter()
                .filter_map(|(_, peer)| peer.details.as_ref())
                .any(|(details, _)| !details.failed_drills.0.is_empty());
            let have_all_arrived = leases.all_report(now, |report| {
                has_arrived(report) || (knows_failed_drills && is_healthy_last_resort(report))
            });
            self.failback.poll_startup(now, have_all_arrived);
            // Not earlier: a rebooted node, too, believes that the cluster is starting until it hears another.
            if have_all_arrived {
                delay = Duration::ZERO;
            }
        }
        let have_waits_changed = self.recent.poll(now, delay, leases, quorum.me())
            | self.shared.poll(now, inputs, leases, quorum.me());
        if have_waits_changed | self.outages.poll(now, config, leases, last_holders, peers, inputs.own) {
            self.invalidate();
        }
        if !leases.leads() {
            self.paused.iter_mut().for_each(PausedPlacement::forget);
            return self.invalidate();
        }
        if self.awaits_echo && !beacons.doubts_partner(now) || self.handovers.is_due(now, leases) {
            self.invalidate();
        }
        let revision = leases.offers_changed();
        if !leases.all_use_leases(now) || self.placed_revision.replace(revision) == Some(revision) {
            return;
        }
        if self.awaits_leases(now, criteria, peers, quorum) {
            return self.invalidate();
        }
        self.place(now, inputs, quorum);
    }

    /// The node that completes a cluster's first majority has its lease before the others, which need its vote. It would
    /// serve, and run its hooks, for only a moment before a higher score takes over.
    fn awaits_leases(
        &mut self,
        now: Instant,
        criteria: &Criteria,
        peers: &Peers,
        quorum: &mut Quorum,
    ) -> bool {
        let is_early = now.since(*self.first_led.get_or_insert(now)) < LEASES_WAIT;
        if !is_early || self.failback.has_started() || !criteria.has_scores() {
            return false;
        }
        let (reports, (connected, _)) = (quorum.leases_mut().reports(now), peers.counts());
        reports.iter().filter(|(_, report)| report.leased).count() < connected as usize
            && reports.iter().all(|(_, report)| report.lists().holds.is_empty())
    }

    /// Runs the stages of a placement: [`Holdings`], [`Candidates`], a [`Goal`], and the moves of that which must wait.
    #[inline(never)]
    fn place(&mut self, now: Instant, inputs: &Inputs<'_>, quorum: &mut Quorum) {
        let Inputs { config, criteria, beacons, .. } = *inputs;
        let PlacementParts { leases, membership, effects } = quorum.for_placement();
        let list = membership.list();
        let holdings = Holdings::of(leases.reports(now), leases, list, beacons, config);
        let candidates = self.candidates(now, &holdings, inputs, list);
        let rules = Rules {
            preferences: &self.preferences,
            criteria,
            manual: &holdings.manual,
            shared: &self.shared,
            nodes: list.iter().map(|(member, entry)| (member, entry.address)).collect(),
            failback: config.return_home || !self.failback.has_started(),
        };
        let mut goal = match &mut self.paused {
            Some(paused) => paused.place(config, &candidates, &rules, list),
            None => self.rollout.place(&candidates, &rules),
        };

        if leases.partner().is_some_and(|partner| !leases.is_live(now, partner)) {
            goal.retain(|address, _| beacons.may_hold_alone(*address));
        }
        // A new cluster spreads its addresses while its nodes are still in their start-up silence.
        if self.failback.has_started() {
            self.handovers.postpone(
                now,
                &mut goal,
                &handovers::Inputs { holdings: &holdings, rules: &rules, leases },
            );
        }
        // The end of a split brain must not wait.
        let may_wait = beacons.doubts_partner(now) && !holdings.was_split;
        self.awaits_echo = may_wait && hands_over_by_choice(&goal, &candidates.offered);
        if self.awaits_echo {
            return;
        }

        self.paused.iter_mut().for_each(|paused| paused.placed(&goal, &candidates.offered));
        self.stranded.placed(now, (&goal, &candidates.offered), config, leases, list);
        leases.assign(now, goal, effects);
    }

    /// The second stage: lowers the offers that have to wait.
    fn candidates(
        &mut self,
        now: Instant,
        holdings: &Holdings,
        inputs: &Inputs<'_>,
        list: &NodeList,
    ) -> Candidates {
        let mut offered = holdings.reports.clone();
        let last_holder = |address| {
            let member = list.find(inputs.last_holders.of(address)?)?;
            list.get(member).filter(|entry| entry.stays && entry.votes).map(|_| member)
        };
        self.shared.lower_ranks(inputs, &mut offered, last_holder);
        rank_last(&mut offered, |member| inputs.failed_drills_on(member));
        if inputs.prefers_last_holders && self.shared.next_deadline().is_some() {
            self.outages.count_shared_failures(now, inputs.config, &offered);
        }
        let preferred = |address| last_holder(address).filter(|_| inputs.prefers_last_holders);
        self.outages.prefer_last_holders(now, &mut offered, preferred);
        let mut candidates = Candidates::without_delay(offered);
        if self.failback.has_started() {
            self.recent.hold_back(&self.preferences, &mut candidates.ready);
            if inputs.config.return_home {
                spare_impaired_nodes(&self.preferences, inputs.criteria, &mut candidates.ready);
            }
        }
        candidates
    }
}

/// Whether a node has come as far as the start-up waits for: it has a lease, and offers something, unless it is a witness
/// or only the checks of addresses keep it from that.
fn has_arrived(report: &Report) -> bool {
    let (state, lists) = (NodeState::decode(report.flags, None), report.lists());
    let is_standby = state.flags.is_empty() && !lists.checks.is_empty();
    report.leased && (state.witness || is_standby || !lists.offers.is_empty())
}

/// A node on which all addresses have failed a drill offers no more than this, however long the start-up waits.
fn is_healthy_last_resort(report: &Report) -> bool {
    let is_healthy = NodeState::decode(report.flags, None).flags.is_empty();
    report.leased && is_healthy && !report.lists().with_rank(Rank::LastResort).is_empty()
}

/// Whether a pair's leader, whose report is the last, would give up an address that it can still serve.
fn hands_over_by_choice(goal: &Goal, reports: &[(Member, Report)]) -> bool {
    let [(partner, _), (_, own)] = reports else { return false };
    let own = own.lists();
    own.holds.iter().any(|address| own.offers.contains(address) && goal.get(address) == Some(partner))
}
