//! The nodes that may have missed the end of their pair.
//!
//! A pair can change its voters without one of its nodes, which then goes on serving alone. The new voters' leases do not
//! bind it, so they respect its beacons until its heartbeats name their list.
//!
//! That node can also make a later list by itself, which restores the pair when its partner adopts it. The voters that lose
//! their votes by that may still have leases, or even a majority, so the same applies to them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::membership::Membership;

/// A node whose heartbeats pass has learnt of the change by then.
const LEARNS_WITHIN: Duration = Duration::from_secs(1);
/// A node that runs sends two broadcasts within this time.
const HEARD_WITHIN: Duration = Duration::from_millis(2_500);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct FormerPartners {
    /// The voters of the last list, if they were a pair.
    pair: Vec<IpAddr>,
    /// The voters of the last list, if they were more than two.
    #[cfg_attr(feature = "serde", serde(default))]
    majority: Vec<IpAddr>,
    /// For each such node, when its pair ended, and when its beacons last showed that it does not know.
    unaware: BTreeMap<IpAddr, (Instant, Instant)>,
}

impl FormerPartners {
    /// Follows the node list. Returns whether a node may just have been left behind.
    pub(super) fn follow(&mut self, now: Instant, own: IpAddr, membership: &Membership) -> bool {
        let list = membership.list();
        let is_pair = list.is_pair() || membership.is_pair();
        let mut before =
            core::mem::replace(&mut self.pair, list.voter_addresses().filter(|_| is_pair).collect());
        if before.iter().all(|node| self.pair.contains(node)) {
            return false;
        }
        let author =
            list.get(list.made.term.leader).filter(|_| list.is_committed()).map(|entry| entry.address);
        before.retain(|node| *node != own && Some(*node) != author);
        self.unaware.extend(before.iter().map(|node| (*node, (now, now))));
        !before.is_empty()
    }

    /// Follows the node list. Returns whether this node has just gone from a majority straight back to a pair.
    pub(super) fn follow_majority(&mut self, now: Instant, membership: &Membership) -> bool {
        let voters: Vec<IpAddr> = membership.list().voter_addresses().collect();
        let mut demoted = core::mem::take(&mut self.majority);
        demoted.retain(|node| membership.is_pair() && !voters.contains(node));
        demoted.iter().for_each(|node| self.add(now, *node));
        if voters.len() > 2 && membership.list().is_committed() {
            self.majority = voters;
        }
        !demoted.is_empty()
    }

    pub(super) fn add(&mut self, now: Instant, node: IpAddr) {
        self.unaware.entry(node).or_insert((now, now));
    }

    /// A node's heartbeat has named this node's list. Returns whether that is news.
    pub(super) fn caught_up(&mut self, node: IpAddr) -> bool {
        self.unaware.remove(&node).is_some()
    }

    pub(super) fn contains(&self, node: IpAddr) -> bool {
        self.unaware.contains_key(&node)
    }

    /// A beacon shows that its sender is a quorum alone, under another list.
    pub(super) fn hear(&mut self, now: Instant, node: IpAddr) {
        self.unaware.entry(node).and_modify(|(_, heard)| *heard = now);
    }

    /// Those that are known to run.
    pub(super) fn running(&self, now: Instant) -> impl Iterator<Item = IpAddr> {
        let runs = move |(ended, heard): (Instant, Instant)| {
            heard.since(ended) > LEARNS_WITHIN && now.since(heard) < HEARD_WITHIN
        };
        self.unaware.iter().filter(move |(_, times)| runs(**times)).map(|(node, _)| *node)
    }
}
