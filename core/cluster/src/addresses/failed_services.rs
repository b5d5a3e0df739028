//! This node's rank for an address whose [service](super::services) has failed here, and whose turn it is to try again.

use alloc::collections::BTreeSet;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::lists::Lists;
use standin_leases::ranks::Rank;

use super::Addresses;
use super::services::Standing;
use crate::api::config::{HookConfig, has_commands};
use crate::health::criteria::Criteria;
use crate::transport::peers::{Peer, Peers};

/// An early turn waits for this long after the last reason against it. Better hosts may be away for only a moment.
const TURN_DELAY: Duration = Duration::from_secs(1);

impl Addresses {
    /// Lowers this node's rank for the addresses whose service has failed here. A pause keeps those that it holds.
    /// `moved` are those that operators have asked for. Returns the others for which they may still ask.
    pub(crate) fn withhold_failed_services(
        &self,
        now: Instant,
        lists: &mut Lists,
        (moved, is_paused): (&BTreeSet<IpAddr>, bool),
        peers: &Peers,
        criteria: &Criteria,
    ) -> BTreeSet<IpAddr> {
        let mut next = BTreeSet::new();
        let mut last = BTreeSet::new();
        let mut movable = BTreeSet::new();
        for (group, standing) in self.services.withheld(now, moved) {
            let is_next = match standing {
                Standing::Waiting => false,
                Standing::Retrying => true,
                Standing::Marked { .. } if self.is_only_failover(group, lists, peers, criteria) => continue,
                Standing::Marked { since } => {
                    !peers.iter().any(|(_, peer)| self.precedes(peer, group, since, false))
                }
                Standing::Due { since, has_just_failed } => {
                    !peers.iter().any(|(_, peer)| self.precedes(peer, group, since, has_just_failed))
                }
            };
            let can_be_tried = group.first().is_some_and(|first| self.services.can_be_tried(*first));
            for &address in group {
                if lists.rank(address) == Rank::Full && can_be_tried {
                    movable.insert(address);
                }
                let is_kept = is_paused && self.local.holds(address);
                if is_next || is_kept { &mut next } else { &mut last }.insert(address);
            }
        }
        if !next.is_empty() || !last.is_empty() {
            lists.lower(Rank::LastResort, |_, address| next.contains(&address));
            lists.lower(Rank::Useless, |_, address| last.contains(&address));
        }
        movable
    }

    /// Whether there are peers whose service has not failed, and each is a last resort or has worse weighted checks than this node.
    /// A failed start prevents a failback, but not such a failover.
    fn is_only_failover(&self, group: &[IpAddr], own: &Lists, peers: &Peers, criteria: &Criteria) -> bool {
        let Some(&first) = group.first() else { return false };
        if own.rank(first) != Rank::Full {
            // This node is a last resort itself, and so no better.
            return false;
        }
        let mut is_needed = false;
        for (_, peer) in peers.iter().filter(|(_, peer)| peer.leased) {
            if self.services.turn_of(peer, first).due.is_some() {
                continue;
            }
            if peer.lists.rank(first) == Rank::Full {
                if !criteria.group_of(first).is_some_and(|it| it.has_fallen(&own.checks, &peer.lists.checks))
                {
                    return false;
                }
                is_needed = true;
            }
            is_needed |= peer.lists.rank(first) == Rank::LastResort;
        }
        is_needed
    }

    /// Whether a peer goes before this node, whose retry has been due `since` then.
    fn precedes(&self, peer: &Peer, group: &[IpAddr], since: Instant, has_just_failed: bool) -> bool {
        if !peer.leased {
            return false;
        }
        let Some(&first) = group.first() else { return false };
        let turn = self.services.turn_of(peer, first);
        let is_holder = group.iter().any(|one| peer.lists.holds.contains(one));
        if group.iter().any(|one| peer.lists.rank(*one) == Rank::LastResort) {
            let due = turn.due.and_then(|due| peer.local_time(due));
            return is_holder || due.is_some_and(|due| due < since);
        }
        // Standing back only at the holder's timeout would be too late: the leader learns of that at the same time.
        is_holder && has_just_failed && turn.is_kept
    }

    /// Shortens the back-off of the addresses that the kernel has refused, if no peer is better than impaired.
    ///
    /// Not if a turn would restart units or run hooks on the holder, since those may control a database.
    pub(crate) fn poll_turns(&mut self, now: Instant, hooks: &HookConfig, peers: &Peers) {
        let has_hooks = has_commands(hooks, core::iter::empty());
        let has_better_host = |address: IpAddr| {
            peers.iter().any(|(_, peer)| peer.leased && peer.lists.rank(address) > Rank::Impaired)
        };
        self.local.give_turns(now, TURN_DELAY, |address| {
            has_hooks || self.services.has_units(address) || has_better_host(address)
        });
    }

    /// To be called once, after the first configuration.
    pub(crate) fn resume_failed_starts(&mut self) {
        self.services.resume_failed_starts();
    }

    pub(crate) fn forget_failed_starts(&mut self) {
        self.services.forget_failed_starts();
    }

    /// An operator moves an address here.
    pub(crate) fn try_service_now(&mut self, now: Instant, address: IpAddr) {
        self.services.try_now(now, address);
    }
}
