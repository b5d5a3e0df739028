//! This node's rank for a group that has failed a drill here.
//!
//! | this node | rank |
//! |---|---|
//! | has the group, or an operator moves it here | as usual |
//! | hears other hosts for it, and all are known to be worse | as usual |
//! | otherwise | last resort |
//!
//! The node lowers its own rank, so the leader needs neither its details nor this release. The second row exists because a last
//! resort would lose against a holder whose service is down now, while the fault that the drill has found may be repaired.
//!
//! During the cluster's start-up the first row applies only to an operator's move. Otherwise the host that boots first would keep
//! the address.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_leases::lists::Lists;
use standin_leases::ranks::Rank;
use standin_leases::{Leases, Plant, Plants};

use super::FailedDrills;
use crate::addresses::Addresses;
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
    cluster_started: bool,
}

/// A peer with a lease, and the addresses that have failed a drill there.
struct Rival<'a> {
    peer: &'a Peer,
    failed_drills: BTreeSet<IpAddr>,
}

/// Whether an address is this node's. That outlasts a short lapse of the lease, so that a stall of the network moves nothing.
pub(crate) fn has_address(leases: &Leases, address: IpAddr) -> bool {
    leases.is_assigned(address) || leases.keeps(address)
}

impl FailedDrills {
    /// Whether this node's ranks depend on the lists and details of its peers.
    pub(in crate::addresses) const fn follows_peers(&self) -> bool {
        !self.all.is_empty()
    }

    /// Outdates the offers if an input of the ranks has changed.
    #[inline]
    pub(crate) fn follow(&mut self, leases: &Leases, peers: &Peers, cluster_started: bool) -> Changed {
        if self.all.is_empty() {
            return Changed::NOTHING;
        }

        let followed = &mut self.followed;
        let leased_peers = peers.iter().filter(|(_, peer)| peer.leased).count();
        let mut has_changed =
            followed.leased_peers != leased_peers || followed.cluster_started != cluster_started;
        followed.leased_peers = leased_peers;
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

        let mut lowered = Vec::new();
        for group in groups.iter().filter(|group| !group.iter().any(|address| inputs.keeps(*address))) {
            let offered: Vec<IpAddr> =
                group.iter().copied().filter(|address| lists.rank(*address) == Rank::Full).collect();
            let is_needed = may_be_needed && self.are_all_worse(&rivals, &offered, lists, inputs.criteria);
            if !is_needed {
                lowered.extend(offered);
            }
        }

        lists.set_rank(Rank::LastResort, &lowered.iter().copied().collect());
        lowered
    }

    /// Whether some rivals could get a group that this node offers as a last resort, and none of them is a better host.
    fn are_all_worse(
        &self,
        rivals: &[Rival<'_>],
        group: &[IpAddr],
        own: &Lists,
        criteria: &Criteria,
    ) -> bool {
        let Some(&first) = group.first() else { return false };

        let competes = |rival: &&Rival<'_>| {
            group.iter().any(|address| rival.peer.lists.rank(*address) >= Rank::LastResort)
        };
        let is_worse = |rival: &Rival<'_>| {
            let lists = &rival.peer.lists;
            let offers_all = group.iter().all(|address| lists.rank(*address) == Rank::Full);
            let weighs_less =
                criteria.group_of(first).is_some_and(|scored| scored.has_fallen(&own.checks, &lists.checks));

            // Such a node raises its own rank for lack of better hosts too. If that counted, the two would keep taking turns.
            let has_failed = group.iter().any(|address| rival.failed_drills.contains(address))
                || self.services.turn_of(rival.peer, first).due.is_some();
            let is_holder = group.iter().any(|address| lists.holds.contains(address));

            !offers_all || weighs_less || (has_failed && !is_holder)
        };

        let mut competitors = rivals.iter().filter(competes).peekable();
        competitors.peek().is_some() && competitors.all(is_worse)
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
