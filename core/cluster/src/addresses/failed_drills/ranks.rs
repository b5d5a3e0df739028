//! This node's rank for a group that has failed a drill here.
//!
//! | this node | rank |
//! |---|---|
//! | has the group, or an operator moves it here | as usual |
//! | hears a host that is known to be worse and could get it, and no better one | as usual |
//! | is in a pair, and does not hear its partner's heartbeats | as usual |
//! | otherwise | last resort |
//!
//! The node lowers its own rank, so the leader needs neither its details nor this release. The second row exists because a last
//! resort would lose against a holder whose service is down now, while the fault that the drill has found may be repaired.
//! The third does the same by beacons: a healthy holder keeps its addresses from a standby of the same rank.
//!
//! During the cluster's start-up the first row applies only to an operator's move, and the third not at all. Otherwise the host
//! that boots first would keep the address.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::lists::Lists;
use standin_leases::ranks::Rank;
use standin_leases::{Leases, Plant, Plants};

use super::FailedDrills;
use crate::addresses::Addresses;
use crate::api::node_flags::NodeFlags;
use crate::changes::Changed;
use crate::health::criteria::Criteria;
use crate::transport::peers::{Peer, Peers};

/// What the ranks depend on, beside this node's lists.
pub(crate) struct RankInputs<'a> {
    /// See [`has_address`].
    pub(crate) has: &'a dyn Fn(IpAddr) -> bool,
    /// The addresses that operators have moved here.
    pub(crate) pinned: &'a BTreeSet<IpAddr>,
    pub(crate) cluster_started: bool,
    /// See [`has_lost_partner`].
    pub(crate) has_lost_partner: bool,
    pub(crate) peers: &'a Peers,
    pub(crate) criteria: &'a Criteria,
    pub(crate) plants: Plants,
}

/// The inputs whose changes do not outdate the offers by themselves.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Followed {
    /// The revision of this node's holdings for which `held` was found.
    holdings: Option<u64>,
    held: Vec<IpAddr>,
    leased_peers: usize,
    unhealthy_peers: usize,
    has_lost_partner: bool,
    cluster_started: bool,
}

/// A peer with a lease, and the addresses that have failed a drill there.
struct Rival<'a> {
    peer: &'a Peer,
    failed_drills: BTreeSet<IpAddr>,
}

/// How a rival compares with this node as the host of a group. Of several rivals, the greatest decides.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Comparison {
    /// It loses against a last resort anyway, or it has failed a drill too and nothing else.
    Irrelevant,
    Worse,
    Better,
}

/// Whether an address is this node's. That outlasts a short lapse of the lease, so that a stall of the network moves nothing.
pub(crate) fn has_address(leases: &Leases, address: IpAddr) -> bool {
    leases.is_assigned(address) || leases.keeps(address)
}

/// Whether this node is in a pair, and neither hears its partner nor has a grant for it.
///
/// The partner may still hear this node. But the same heartbeats then report that no grant is left, so it hands nothing over by
/// choice (`placement/handovers.rs`).
pub(crate) fn has_lost_partner(now: Instant, leases: &Leases, peers: &Peers) -> bool {
    let partner = leases.partner().and_then(|partner| peers.by_member(partner));
    partner.is_some_and(|(_, peer)| !peer.up && !leases.is_live(now, peer.member))
}

impl FailedDrills {
    /// Whether this node's ranks depend on the lists and details of its peers.
    pub(in crate::addresses) const fn follows_peers(&self) -> bool {
        !self.all.is_empty()
    }

    /// Outdates the offers if an input of the ranks has changed.
    #[inline]
    pub(crate) fn follow(
        &mut self,
        now: Instant,
        leases: &Leases,
        peers: &Peers,
        cluster_started: bool,
    ) -> Changed {
        if self.all.is_empty() {
            return Changed::NOTHING;
        }

        let followed = &mut self.followed;
        let leased_peers = peers.iter().filter(|(_, peer)| peer.leased).count();
        let unhealthy_peers = peers.iter().filter(|(_, peer)| is_unhealthy(peer)).count();
        let has_lost_partner = has_lost_partner(now, leases, peers);
        let mut has_changed = followed.leased_peers != leased_peers
            || followed.unhealthy_peers != unhealthy_peers
            || followed.has_lost_partner != has_lost_partner
            || followed.cluster_started != cluster_started;
        followed.leased_peers = leased_peers;
        followed.unhealthy_peers = unhealthy_peers;
        followed.has_lost_partner = has_lost_partner;
        followed.cluster_started = cluster_started;

        if followed.holdings != Some(leases.changes()) {
            let held: Vec<IpAddr> = self
                .groups
                .iter()
                .flatten()
                .copied()
                .filter(|address| has_address(leases, *address))
                .collect();
            has_changed |= followed.held != held;
            followed.held = held;
            followed.holdings = Some(leases.changes());
        }
        Changed::OFFERS.when(has_changed)
    }
}

impl Addresses {
    /// Makes this node a last resort for the groups that have failed a drill here. Returns the addresses that it has lowered,
    /// which operators may still move here.
    pub(crate) fn withhold_after_drills(&self, lists: &mut Lists, inputs: &RankInputs<'_>) -> Vec<IpAddr> {
        let groups = &self.failed_drills.groups;
        if groups.is_empty() || inputs.plants.has(Plant::FailedDrillIsIgnored) {
            return Vec::new();
        }

        let leased = inputs.peers.iter().map(|(_, peer)| peer).filter(|peer| peer.leased);
        let rivals: Vec<Rival<'_>> = leased.map(Rival::new).collect();
        let may_be_needed = !inputs.plants.has(Plant::FailedDrillBarsFailover);
        if may_be_needed && inputs.cluster_started && inputs.has_lost_partner {
            return Vec::new();
        }

        let mut lowered = Vec::new();
        for group in groups.iter().filter(|group| !group.iter().any(|address| inputs.keeps(*address))) {
            let offered: Vec<IpAddr> =
                group.iter().copied().filter(|address| lists.rank(*address) == Rank::Full).collect();
            let is_needed = may_be_needed && self.is_needed(&offered, &rivals, lists, inputs.criteria);
            if !is_needed {
                lowered.extend(offered);
            }
        }

        lists.set_rank(Rank::LastResort, &lowered.iter().copied().collect());
        lowered
    }

    /// Whether a group could go to a worse host, and there is no better one.
    fn is_needed(&self, group: &[IpAddr], rivals: &[Rival<'_>], own: &Lists, criteria: &Criteria) -> bool {
        let comparisons = rivals.iter().map(|rival| self.compare(group, rival, own, criteria));
        comparisons.max() == Some(Comparison::Worse)
    }

    fn compare(&self, group: &[IpAddr], rival: &Rival<'_>, own: &Lists, criteria: &Criteria) -> Comparison {
        let lists = &rival.peer.lists;
        let Some(&first) = group.first() else { return Comparison::Irrelevant };
        if group.iter().all(|address| lists.rank(*address) < Rank::LastResort) {
            return Comparison::Irrelevant;
        }

        let checks = criteria.group_of(first);
        let offers_all = group.iter().all(|address| lists.rank(*address) == Rank::Full);
        let is_working_holder = offers_all && group.iter().any(|address| lists.holds.contains(address));

        // After a failed start or drill, a standby's rank depends on this node's. If that counted here, they would take turns.
        if !is_working_holder && self.services.turn_of(rival.peer, first).due.is_some() {
            return Comparison::Worse;
        }
        if !is_working_holder && group.iter().any(|address| rival.failed_drills.contains(address)) {
            let has_failing_check = is_unhealthy(rival.peer)
                || checks.is_some_and(|checks| checks.failing(&lists.checks).is_some());
            return if has_failing_check { Comparison::Worse } else { Comparison::Irrelevant };
        }

        let weighs_less = checks.is_some_and(|checks| checks.has_fallen(&own.checks, &lists.checks));
        if offers_all && !weighs_less { Comparison::Better } else { Comparison::Worse }
    }
}

impl RankInputs<'_> {
    fn keeps(&self, address: IpAddr) -> bool {
        let is_never_preempted =
            || self.criteria.group_of(address).is_some_and(|group| group.has_scores() && !group.preempt);

        self.pinned.contains(&address)
            || ((self.has)(address) && (self.cluster_started || is_never_preempted()))
    }
}

impl<'a> Rival<'a> {
    fn new(peer: &'a Peer) -> Self {
        let drills = peer.details.iter().flat_map(|(details, _)| &details.failed_drills.0);
        Self { peer, failed_drills: drills.map(|drill| drill.address).collect() }
    }
}

fn is_unhealthy(peer: &Peer) -> bool {
    peer.state.flags.contains(NodeFlags::UNHEALTHY)
}
