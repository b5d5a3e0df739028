//! The leader's part: when addresses are placed again, and by which policy.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::addresses::failback::Failback;
use standin_leases::addresses::placement::{Policy, Preference, manual_moves};
use standin_leases::addresses::spread::Algorithm;
use standin_leases::message::Report;
use standin_leases::ranks::Rank;
use standin_leases::{Leases, Member, Mode};

use super::handovers::{self, Handovers};
use super::outages::Outages;
use super::paused_placement::PausedPlacement;
use super::recent_offers::RecentOffers;
use super::rollout::Rollout;
use super::stages::{forget_holders, place_in_stages};
use super::stranded::Stranded;
use crate::addresses::last_holders::LastHolders;
use crate::api::config::Config;
use crate::api::host::Job;
use crate::api::startup::Startup;
use crate::beacons::Beacons;
use crate::context::Context;
use crate::health::criteria::{Criteria, Ranking};
use crate::quorum::Quorum;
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
    /// The host can remember the end of the start-up, and has not been told of that yet.
    #[cfg_attr(feature = "serde", serde(default))]
    must_store_start: bool,
    /// When this node first came to place the addresses.
    #[cfg_attr(feature = "serde", serde(default))]
    first_led: Option<Instant>,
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

    /// When an address stops waiting for its last holder.
    pub(crate) const fn next_deadline(&self) -> Option<Instant> {
        self.outages.next_deadline()
    }

    /// Tracks the cluster's start-up. If this node leads, places the addresses whenever an input of that has changed.
    /// `last_holders` is none if they are not to be preferred. `nodes` are the peers, and this node's own details.
    pub(crate) fn poll(
        &mut self,
        now: Instant,
        config: &Config,
        criteria: &Criteria,
        (beacons, last_holders): (&Beacons, Option<&LastHolders>),
        nodes: (&Peers, &Details),
        quorum: &mut Quorum,
    ) {
        self.stranded.poll(now, quorum);
        let leases = quorum.leases();
        let mut delay = config.return_home_after;
        if !self.failback.has_started() && leases.lease_end().is_some() {
            let have_all_arrived = leases.all_report(now, has_arrived);
            self.failback.poll_startup(now, have_all_arrived);
            // Not earlier: a rebooted node, too, believes that the cluster is starting until it hears another.
            if have_all_arrived {
                delay = Duration::ZERO;
            }
        }
        let has_wait_ended = self.recent.poll(now, delay, leases, quorum.me());
        if has_wait_ended | self.outages.poll(now, config, leases, last_holders, nodes) {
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
        if self.awaits_leases(now, criteria, nodes.0, quorum) {
            return self.invalidate();
        }
        self.place(now, config, criteria, (beacons, last_holders), quorum);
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

    #[inline(never)]
    fn place(
        &mut self,
        now: Instant,
        config: &Config,
        criteria: &Criteria,
        (beacons, last_holders): (&Beacons, Option<&LastHolders>),
        quorum: &mut Quorum,
    ) {
        let (leases, membership, effects) = quorum.for_placement();
        let (mut reports, list) = (leases.reports(now), membership.list());
        // The end of a split brain must not wait.
        let may_wait = beacons.doubts_partner(now) && !is_split(&reports);
        claim_kept_addresses(&mut reports, leases);
        for (member, report) in &mut reports {
            if list.get(*member).is_some_and(|entry| !entry.stays) {
                report.impair_offers(|_, _| true);
            }
            withdraw_superseded_moves(report);
        }
        if leases.mode() == Mode::Pair {
            demote_isolated_partner(&mut reports, beacons);
            resolve_claims(&mut reports, |address| {
                beacons.partner_keeps(address).unwrap_or_else(|| leases.partner_keeps(address))
            });
        }
        let manual = manual_moves(&reports);
        let holding = reports.clone();
        self.outages.prefer_last_holders(now, &mut reports, |address| {
            let member = list.find(last_holders?.of(address)?)?;
            list.get(member).filter(|entry| entry.stays && entry.votes).map(|_| member)
        });
        let offered = reports.clone();
        if self.failback.has_started() {
            self.recent.hold_back(&self.preferences, &mut reports);
        }
        let ranking = Ranking {
            offered: &offered,
            manual: &manual,
            address_of: &|member| list.get(member).map(|entry| entry.address),
            starting: !self.failback.has_started(),
        };
        let policy = Policy {
            preferences: &self.preferences,
            manual: &manual,
            numbers: list.iter().last().map_or(0, |(Member(last), _)| last as usize + 1),
            number_of: &|address| list.find(address),
            algorithm: Algorithm::Lcp2,
            takeover: true,
            failback: config.return_home || !self.failback.has_started(),
        };
        let new = self.rollout.new_addresses(&offered);
        let mut goal = if new.is_empty() || self.paused.is_some() {
            criteria.rank(&mut reports, &ranking);
            if let Some(paused) = &mut self.paused {
                let stays = |member| list.get(member).is_some_and(|entry| entry.stays);
                paused.pin_to_holders(config, &mut reports, &ranking, stays);
            }
            policy.place(&reports)
        } else {
            if let Some(added) = self.rollout.placed_anew() {
                forget_holders(added, &mut reports, &offered);
            }
            place_in_stages(&reports, &new, criteria, &ranking, &policy)
        };
        if leases.partner().is_some_and(|partner| !leases.is_live(now, partner)) {
            goal.retain(|address, _| beacons.may_hold_alone(*address));
        }
        // A new cluster spreads its addresses while its nodes are still in their start-up silence.
        if self.failback.has_started() {
            let preferences = &self.preferences;
            let inputs =
                handovers::Inputs { reports: &holding, manual: &manual, preferences, criteria, leases };
            self.handovers.postpone(now, &mut goal, &inputs);
        }
        self.awaits_echo = may_wait && hands_over_by_choice(&goal, &offered);
        if self.awaits_echo {
            return;
        }
        self.paused.iter_mut().for_each(|paused| paused.placed(&goal, &offered));
        self.stranded.placed(now, (&goal, &offered), config, leases, list);
        leases.assign(now, goal, effects);
    }
}

/// Whether a node has come as far as the start-up waits for: it has a lease, and offers something, unless it is a witness
/// or only the checks of addresses keep it from that.
fn has_arrived(report: &Report) -> bool {
    let (state, lists) = (NodeState::decode(report.word, None), report.lists());
    let is_standby = state.flags.is_empty() && !lists.checks.is_empty();
    report.leased && (state.witness || is_standby || !lists.offers.is_empty())
}

/// Whether both nodes of a pair hold some address.
fn is_split(reports: &[(Member, Report)]) -> bool {
    let [(_, partner), (_, own)] = reports else { return false };
    partner.lists().holds.iter().any(|address| own.lists().holds.contains(address))
}

/// Whether a pair's leader, whose report is the last, would give up an address that it can still serve.
fn hands_over_by_choice(goal: &BTreeMap<IpAddr, Member>, reports: &[(Member, Report)]) -> bool {
    let [(partner, _), (_, own)] = reports else { return false };
    let own = own.lists();
    own.holds.iter().any(|address| own.offers.contains(address) && goal.get(address) == Some(partner))
}

/// A node that has kept addresses during a lapse counts as their holder, unless another has got them since.
fn claim_kept_addresses(reports: &mut [(Member, Report)], leases: &Leases) {
    if !reports.iter().any(|(_, report)| report.is_resuming()) {
        return;
    }
    let reported = reports.iter().map(|(member, report)| (*member, &report.lists().holds));
    let all = reported.chain(leases.holders());
    let mut holders: BTreeMap<IpAddr, Member> =
        all.flat_map(|(member, held)| held.iter().map(move |address| (*address, member))).collect();
    for (member, report) in reports.iter_mut().filter(|(_, report)| report.is_resuming()) {
        if let Some(lists) = report.lists.as_mut().map(Arc::make_mut) {
            let is_free = |address: &IpAddr| *holders.entry(*address).or_insert(*member) == *member;
            lists.holds = lists.leaving.iter().copied().filter(is_free).collect();
        }
    }
}

/// A partner that was cut off from the gateway is impaired for what both hold. Its first report may still offer
/// that, since its probation begins only when it learns of the other holder.
fn demote_isolated_partner(reports: &mut [(Member, Report)], beacons: &Beacons) {
    if is_split(reports)
        && let [(_, partner), (_, own)] = reports
    {
        partner.impair_offers(|lists, address| {
            let is_contested = lists.holds.contains(&address) && own.lists().rank(address) == Rank::Full;
            is_contested && beacons.partner_keeps(address) == Some(false)
        });
    }
}

/// Where both nodes of a pair hold an address after a partition, only one claim counts: the partner's if
/// `partner_keeps` it, else that of the leader, whose report is the last.
fn resolve_claims(reports: &mut [(Member, Report)], partner_keeps: impl Fn(IpAddr) -> bool) {
    if let [(_, Report { lists: Some(partner), .. }), (_, Report { lists: Some(own), .. })] = reports
        && partner.holds.iter().any(|address| own.holds.contains(address))
    {
        Arc::make_mut(own)
            .holds
            .retain(|address| !(partner.holds.contains(address) && partner_keeps(*address)));
        Arc::make_mut(partner).holds.retain(|address| !own.holds.contains(address));
    }
}

/// A node that is releasing an address may still report the manual move that once brought it there.
fn withdraw_superseded_moves(report: &mut Report) {
    if let Some(lists) =
        report.lists.as_mut().filter(|lists| !lists.wants.is_empty() && !lists.leaving.is_empty())
    {
        let lists = Arc::make_mut(lists);
        lists.wants.retain(|address| !lists.leaving.contains(address));
    }
}
