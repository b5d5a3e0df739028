//! The nodes that may have missed the end of their pair.
//!
//! A pair can change its voters without one of its nodes, which then goes on serving alone. The new voters' leases do not
//! bind it, so they respect its beacons until its heartbeats name their list.
//!
//! That node can also make a later list by itself, which restores the pair when its partner adopts it. The voters that lose
//! their votes by that may still have leases, or even a majority, so the same applies to them.
//!
//! A *pair* is a cluster of two voters, either of which is a *quorum alone*: it can serve without the other. `Membership` has
//! this node's node list. `following.rs` calls `follow_pair` and `follow_majority` when that changes, and `mod.rs` calls
//! `remove` for each heartbeat. `receiving.rs` calls `add` and `record_old_list_beacon` for beacons. `senders.rs` and
//! `rivals.rs` ask `contains`, and treat such a node as one of another cluster.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::membership::Membership;

/// A node whose heartbeats pass learns of a change of voters within this time.
const LEARNS_WITHIN: Duration = Duration::from_secs(1);
/// A node that runs sends two broadcasts within this time.
const HEARD_WITHIN: Duration = Duration::from_millis(2_500);

/// The nodes whose beacons this node respects, because they may serve under an earlier node list.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct FormerPartners {
    /// The voters of the last list, if they were a pair.
    pair: Vec<IpAddr>,
    /// The voters of the last list, if it was committed and they were more than two.
    #[cfg_attr(feature = "serde", serde(default))]
    majority: Vec<IpAddr>,
    /// The nodes whose heartbeats have not named this node's list since the change.
    unaware: BTreeMap<IpAddr, Unaware>,
}

/// A node that may not know of a change of voters.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Unaware {
    /// When this node learnt of the change.
    changed_at: Instant,
    /// When the other node's beacons last showed that it has not.
    heard_at: Instant,
}

impl Unaware {
    const fn since(now: Instant) -> Self {
        Self { changed_at: now, heard_at: now }
    }

    /// Whether the node has had time to learn of the change, and still sends beacons under its old list.
    fn is_running(self, now: Instant) -> bool {
        self.heard_at.since(self.changed_at) > LEARNS_WITHIN && now.since(self.heard_at) < HEARD_WITHIN
    }
}

/// Whether a change of voters has just left a node behind, which may go on serving under the earlier list.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum LeftBehind {
    Nobody,
    Somebody,
}

impl FormerPartners {
    /// Follows the node list. A node is left behind if its pair has just ended, and it may not know that.
    pub(super) fn follow_pair(&mut self, now: Instant, own: IpAddr, membership: &Membership) -> LeftBehind {
        let list = membership.list();
        // The first tests the list itself, the second whether the two-node rule applies to this node now.
        let is_pair = list.is_pair() || membership.is_pair();
        let pair = if is_pair { list.voter_addresses().collect() } else { Vec::new() };
        let mut left_behind = core::mem::replace(&mut self.pair, pair);
        // If the last list was no pair, `left_behind` is empty.
        let has_pair_ended = left_behind.iter().any(|node| !self.pair.contains(node));
        if !has_pair_ended {
            return LeftBehind::Nobody;
        }

        // This node knows of the end, and so does the leader that has made a committed list.
        left_behind.retain(|node| *node != own);
        let author = list.get(list.version.term.leader);
        if list.is_committed()
            && let Some(author) = author
        {
            left_behind.retain(|node| *node != author.address);
        }

        for node in &left_behind {
            self.unaware.insert(*node, Unaware::since(now));
        }
        if left_behind.is_empty() { LeftBehind::Nobody } else { LeftBehind::Somebody }
    }

    /// Follows the node list. Voters are left behind if this node has just gone from a majority straight back to a pair.
    pub(super) fn follow_majority(&mut self, now: Instant, membership: &Membership) -> LeftBehind {
        let voters: Vec<IpAddr> = membership.list().voter_addresses().collect();
        let former_voters = core::mem::take(&mut self.majority);

        let mut left_behind = LeftBehind::Nobody;
        if membership.is_pair() {
            for node in former_voters {
                if !voters.contains(&node) {
                    self.add(now, node);
                    left_behind = LeftBehind::Somebody;
                }
            }
        }

        if voters.len() > 2 && membership.list().is_committed() {
            self.majority = voters;
        }
        left_behind
    }

    /// Notes that a node may have missed a change of voters, unless that is known already.
    pub(super) fn add(&mut self, now: Instant, node: IpAddr) {
        self.unaware.entry(node).or_insert(Unaware::since(now));
    }

    /// Removes a node whose heartbeat has named this node's list. Returns whether it was a former partner.
    pub(super) fn remove(&mut self, node: IpAddr) -> bool {
        self.unaware.remove(&node).is_some()
    }

    pub(super) fn contains(&self, node: IpAddr) -> bool {
        self.unaware.contains_key(&node)
    }

    /// Notes a beacon which shows that its sender is a quorum alone, under another list. Only the status depends on this.
    pub(super) fn record_old_list_beacon(&mut self, now: Instant, node: IpAddr) {
        if let Some(unaware) = self.unaware.get_mut(&node) {
            unaware.heard_at = now;
        }
    }

    /// The former partners that are known to run under their old list. The status warns of them.
    pub(super) fn running_old_list(&self, now: Instant) -> impl Iterator<Item = IpAddr> {
        self.unaware.iter().filter(move |(_, unaware)| unaware.is_running(now)).map(|(node, _)| *node)
    }
}
