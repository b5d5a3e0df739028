//! Keeps a single node from blocking the leader for ever.
//!
//! The leader moves an address only after its holder has released it, or a majority has confirmed that the holder's lease
//! has expired. A node *blocks* if neither happens: it renews its lease through other voters although the leader does not
//! reach it (has no unexpired grant to it), or it does not report or accept its assignments. The leader then hands over to
//! a better connected node, or *excludes* the blocking one: its heartbeats tell the voters to give that node no grants.
//!
//! These rules serve availability. Safety does not depend on them, because an excluded node's addresses still move only
//! after its revocation. Times are those of the normal timing.
//!
//! 1. If the leader's grant to a node expired 300 ms ago and no majority confirms the expiry, the leader looks for a lease
//!    holder that reaches that node, and more nodes than the leader does. If there is one, it becomes the successor.
//! 2. Otherwise the leader excludes the node after 1 s. It also excludes a node that has not reported, or has
//!    acknowledged none of its assignments, for 1 s. The node's lease then expires, and its addresses fail over.
//! 3. An exclusion lasts 1 s, doubling each time up to 64 s, and in any case until the node is revoked and has granted
//!    a heartbeat of the last second. In a pair a lease needs no grants, so a silent node is not excluded, and an
//!    exclusion ends without a revocation.
//! 4. Only a majority of the other voters can confirm an expiry. If fewer have granted a heartbeat of the last second,
//!    the node is not excluded, and a running exclusion ends as soon as the node grants one.
//!
//! # Context
//!
//! `Leader::poll` in `leader.rs` calls `track_blocking` for each other voter in each round, and does the handover.
//! `heartbeat.rs` sends `excluded()` to the voters, which deny their grants. This file owns the leader's `blocked`, and reads:
//!
//! - `nodes`: each node's last *report* in this term. Its `incarnation` is `None` once the node is *revoked*, that is,
//!   once its lease is known to have expired (`is_expired`). `accepted` is the last assignment that it has acknowledged.
//! - `assignments`: those that are not acknowledged yet, by node and incarnation.
//! - `View`: the rest of the leading node. `grants` are the grants that it has given, and `lease` those that it has
//!   received. `peer_timeout` is set only where one node is a quorum, as in a *pair* of two voters.
//!
//! A condition `plants.has(…)` is a deliberate bug for the tests. It is always false in a daemon.

use standin_base::time::{Duration, Instant};

use super::{Leader, View};
use crate::{Member, Members, Plant};

/// What the leader should do about a voter that it has been waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Advice {
    KeepLeading,
    /// The voter has been unreachable for so long that the leader should hand over, if `better_leader` finds a successor.
    HandOver,
}

/// How long a node may be reachable only by others before the leader looks for a successor.
const UNREACHABLE_MAX: Duration = Duration::from_millis(300);
/// How long a node may block before it is excluded.
const BLOCKED_MAX: Duration = Duration::from_secs(1);
/// The minimum length of a node's first exclusion.
const FIRST_EXCLUSION: Duration = Duration::from_secs(1);
/// How often that length doubles for a node that is excluded again and again.
const EXCLUSION_DOUBLINGS_MAX: u32 = 6;

/// Whether a node blocks the leader, and whether it is excluded.
///
/// A node is not blocking while both times are `None`, is waited for once `since` is set, and is excluded once
/// `excluded_until` is. The end of the exclusion clears both.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Blocked {
    /// Since when the leader has been waiting for the node.
    pub(super) since: Option<Instant>,
    /// The earliest end of the node's exclusion. The node stays excluded while this is set, even after that time.
    pub(super) excluded_until: Option<Instant>,
    /// How often this leader has excluded the node.
    exclusions: u32,
}

impl Blocked {
    /// Records that the leader is waiting for the node, and returns for how long it has been.
    fn keep_waiting(&mut self, now: Instant) -> Duration {
        let since = *self.since.get_or_insert(now);
        now.since(since)
    }

    fn begin_exclusion(&mut self, now: Instant) {
        let doublings = self.exclusions.min(EXCLUSION_DOUBLINGS_MAX);
        self.excluded_until = Some(now + FIRST_EXCLUSION.times(1 << doublings));
        self.exclusions += 1;
    }

    const fn end_exclusion(&mut self) {
        self.excluded_until = None;
        self.since = None;
    }
}

impl Leader {
    /// The nodes that nobody may grant to.
    pub(crate) fn excluded(&self) -> Members {
        self.blocked
            .iter()
            .filter(|(_, blocked)| blocked.excluded_until.is_some())
            .map(|(member, _)| *member)
            .collect()
    }

    /// Records that a node has acknowledged a newer assignment. While thousands of addresses move, another one is always on
    /// its way, so only the time since the last acknowledgement counts.
    pub(super) fn record_progress(&mut self, member: Member) {
        if let Some(blocked) = self.blocked.get_mut(&member) {
            blocked.since = None;
        }
    }

    /// Tracks how long a voter has blocked the leader, and begins or ends its exclusion.
    ///
    /// A voter that was excluded already is never a reason to hand over.
    pub(super) fn track_blocking(&mut self, view: &View<'_>, voter: Member) -> Advice {
        let now = view.now;
        let is_reachable = view.reaches(voter);
        let is_expired = self.is_expired(voter);
        let is_blocking = self.is_blocked_by(view, voter);

        // An excluded node stays so until it grants again, and its exclusion has done its work or cannot do it (rules 3 and 4).
        let blocked = self.blocked.entry(voter).or_default();
        if let Some(until) = blocked.excluded_until {
            let has_done_its_work = now >= until && (is_expired || view.is_pair());
            let is_futile = !is_expired && view.is_needed_for_majority(voter);
            if view.has_granted_recently(voter) && (has_done_its_work || is_futile) {
                blocked.end_exclusion();
            }
            return Advice::KeepLeading;
        }

        // A revoked voter that only others reach blocks nothing, but it may be the only one that can serve some address.
        // This leader can assign it nothing, whereas a successor that reaches it could. So the leader hands over as in rule 1,
        // but only after 1 s, since no failover is waiting. It does not exclude the voter, which has no address to give up.
        if is_expired && !is_reachable && view.better_leader(voter).is_some() {
            let waited = blocked.keep_waiting(now);
            return if waited >= BLOCKED_MAX { Advice::HandOver } else { Advice::KeepLeading };
        }

        if !is_blocking {
            blocked.since = None;
            return Advice::KeepLeading;
        }

        let waited = blocked.keep_waiting(now);
        // Rule 2, unless rule 4 forbids it. The planted bug never excludes a node.
        if waited >= view.exclusion_delay()
            && !view.is_needed_for_majority(voter)
            && !view.plants.has(Plant::WaitsForEver)
        {
            blocked.begin_exclusion(now);
        }

        // Rule 1.
        if !is_reachable && waited >= view.handover_delay() { Advice::HandOver } else { Advice::KeepLeading }
    }

    /// Whether the leader is waiting for something from a voter that an exclusion would settle.
    fn is_blocked_by(&self, view: &View<'_>, voter: Member) -> bool {
        if self.is_expired(voter) {
            false
        } else if view.reaches(voter) {
            self.awaits_report_of(voter)
        } else {
            // A node of a pair grants itself its lease, which may also outlast the pair. No exclusion would end that lease.
            !view.is_pair() && !view.grants.may_have_own_lease(view.now, voter)
        }
    }

    /// Whether a voter has not reported in this term, or has a lease and an assignment that it has not acknowledged.
    fn awaits_report_of(&self, voter: Member) -> bool {
        let Some(node) = self.nodes.get(&voter) else { return true };
        let Some(incarnation) = node.incarnation else { return false };
        let Some(pending) = self.assignments.get(&(voter, incarnation)) else { return false };
        node.leased && pending.iter().any(|assignment| assignment.number > node.accepted)
    }
}

impl View<'_> {
    /// In a pair, the silence after which the partner counts as expired.
    fn pair_timeout(&self) -> Option<Duration> {
        // The planted bug treats a pair like a majority.
        if self.plants.has(Plant::PartnerStaysExcluded) { None } else { self.peer_timeout }
    }

    /// Whether one node is a quorum. A single voter has no others to track, so that means a pair here.
    fn is_pair(&self) -> bool {
        self.pair_timeout().is_some()
    }

    /// How long the leader waits for an unreachable node before it looks for a successor. It is longer for long leases.
    pub(super) fn handover_delay(&self) -> Duration {
        self.timing.lengthened(UNREACHABLE_MAX)
    }

    /// How long a node may block before it is excluded.
    fn exclusion_delay(&self) -> Duration {
        // A stall that the lease would survive is no reason for an exclusion. Nor is a partner's silence before the timeout.
        BLOCKED_MAX.max(self.timing.lease).max(self.pair_timeout().unwrap_or_default())
    }

    /// Whether a node has granted a recent heartbeat of the leader. That the node sends is not enough: it may receive
    /// everything far too late.
    fn has_granted_recently(&self, member: Member) -> bool {
        member == self.me
            || self.lease.granted_at(member).is_some_and(|sent_at| self.now.since(sent_at) < BLOCKED_MAX)
    }

    /// Whether too few other voters are left to confirm a node's expiry, so that its exclusion would never end.
    fn is_needed_for_majority(&self, member: Member) -> bool {
        // Where a single node is a quorum, an expiry needs no confirmations.
        if self.peer_timeout.is_some() || self.plants.has(Plant::NeededNodeIsExcluded) {
            return false;
        }

        let others =
            self.voters.iter().filter(|voter| **voter != member && self.has_granted_recently(**voter));
        // A majority is more than half of all voters, and the node itself does not confirm its own expiry.
        others.count() <= self.voters.len() / 2
    }

    /// The best connected lease holder that reaches the `unreachable` node, if it reaches more nodes than the leader does.
    pub(super) fn better_leader(&self, unreachable: Member) -> Option<Member> {
        // A report's `reaches` is the set of nodes that its sender reaches, as `self.reached` is for the leader.
        let candidates = self.peers.reports().iter().filter(|(member, report)| {
            self.reaches(**member) && report.leased && report.reaches.contains(unreachable)
        });
        let (best, report) = candidates.max_by_key(|(_, report)| report.reaches.len())?;

        // With an equal number, the two could hand leadership back and forth.
        (report.reaches.len() > self.reached.len()).then_some(*best)
    }
}
