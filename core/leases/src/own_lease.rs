//! This node's own lease, computed from the grants that it has received.
//!
//! A *grant* is a voter's reply to one of this node's heartbeats. The *lease* runs from the latest moment at which this
//! node sent a heartbeat such that enough voters have granted that heartbeat or a later one.
//!
//! This file's part of the guarantee: a grant counts from when its heartbeat was *sent*, while the voter counts from
//! when it *received* the heartbeat. However long messages take, the lease therefore ends before the grants that it
//! rests on.
//!
//! `Leases` owns this as its field `lease`, and supplies the lease's length and `grants_needed`, the quorum without this node.
//! `heartbeat.rs` records the heartbeats and begins the lease, `dispatch/replies.rs` records the grants, and `lapse.rs` ends the
//! lease. When the voters or the timing change, `carry_over` discards the grants and keeps the lease's end. When this node starts
//! a new *incarnation*, that is, gives its lease up, it keeps neither.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::Member;
use super::relative::{Count, Renumber, Shift};

/// How many sent heartbeats are remembered. A grant for an older one is ignored.
const SENT_MAX: usize = 64;

/// A heartbeat for which grants may still arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct SentHeartbeat {
    number: u64,
    sent_at: Instant,
}

/// The grants that this node has received.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct OwnLease {
    /// The recent heartbeats, from the oldest to the latest.
    sent: VecDeque<SentHeartbeat>,
    /// For each other voter, the send time of the latest heartbeat that it has granted.
    grants: SortedMap<Member, Instant>,
    /// The values of `grants` in ascending order, so that finding the quorum's time needs no sorting.
    sorted: Vec<Instant>,
    /// The end of a lease that was granted under other voters or another timing.
    carried_over: Option<Instant>,
    /// Whether a lease has begun in this incarnation and its expiry has not been handled yet. It lags behind `end`: the first
    /// input after that time clears it.
    held: bool,
    /// The number of the last heartbeat that was sent before the lease began.
    began_at_heartbeat: u64,
}

impl OwnLease {
    /// Whether a lease has begun and has not been [lost](Self::lose). This does not check the time: see [`Self::end`].
    pub(super) const fn is_held(&self) -> bool {
        self.held
    }

    /// Records that the lease has begun. `last_heartbeat` is the number of the last one that was sent without it.
    pub(super) const fn begin(&mut self, last_heartbeat: u64) {
        self.held = true;
        self.began_at_heartbeat = last_heartbeat;
    }

    /// Records that the lease has ended.
    pub(super) const fn lose(&mut self) {
        self.held = false;
    }

    /// Whether the lease began after the heartbeat with this number was sent. `holdings.rs` ignores an assignment that
    /// refers to such a heartbeat, because the leader made it before this lease.
    pub(super) const fn began_after(&self, heartbeat: u64) -> bool {
        heartbeat <= self.began_at_heartbeat
    }

    /// Records a heartbeat that is sent now.
    pub(super) fn record_heartbeat(&mut self, number: u64, now: Instant) {
        if self.sent.len() == SENT_MAX {
            self.sent.pop_front();
        }
        self.sent.push_back(SentHeartbeat { number, sent_at: now });
    }

    /// Records a voter's grant for the heartbeat with this number. A denial matches no heartbeat, and changes nothing.
    pub(super) fn record_grant(&mut self, voter: Member, number: u64) {
        if let Some(sent_at) = self.sent_at(number) {
            self.count_grant(voter, sent_at);
        }
    }

    /// When the heartbeat with this number was sent; `None` unless it is a recent one.
    pub(super) fn sent_at(&self, number: u64) -> Option<Instant> {
        let heartbeat = self.sent.iter().rfind(|heartbeat| heartbeat.number == number)?;
        Some(heartbeat.sent_at)
    }

    /// When the first heartbeat within the last `window` was sent. `backoff.rs` uses it as the time of the first attempt.
    pub(super) fn first_sent_within(&self, now: Instant, window: Duration) -> Option<Instant> {
        self.sent.iter().map(|heartbeat| heartbeat.sent_at).find(|sent_at| now.since(*sent_at) < window)
    }

    /// Counts a voter's grant from `sent_at`, unless that voter has granted a later heartbeat already. Only tests and a
    /// deliberate bug for them call this from another file.
    pub(super) fn count_grant(&mut self, voter: Member, sent_at: Instant) {
        if let Some(previous) = self.granted_at(voter) {
            if sent_at <= previous {
                return;
            }

            // Each voter counts once, so its new grant replaces the previous one.
            if let Ok(index) = self.sorted.binary_search(&previous) {
                self.sorted.remove(index);
            }
        }

        self.grants.insert(voter, sent_at);
        let index = self.sorted.partition_point(|time| *time <= sent_at);
        self.sorted.insert(index, sent_at);
    }

    /// When the lease was last renewed: the latest send time that the grants of `grants_needed` other voters reach.
    /// Returns `None` if fewer voters have granted anything.
    pub(super) fn renewed_at(&self, grants_needed: usize) -> Option<Instant> {
        if grants_needed == 0 {
            // This node alone is a quorum, so its own heartbeat renews the lease.
            return self.sent.back().map(|heartbeat| heartbeat.sent_at);
        }

        // The latest grants form the quorum, and the oldest of those limits the lease.
        let oldest_of_quorum = self.sorted.len().checked_sub(grants_needed)?;
        Some(self.sorted[oldest_of_quorum])
    }

    /// The send time of the latest heartbeat that `voter` has granted.
    pub(super) fn granted_at(&self, voter: Member) -> Option<Instant> {
        self.grants.get(&voter).copied()
    }

    /// When a lease of this length ends or has ended, given its [last renewal](Self::renewed_at); `None` if there was none.
    pub(super) fn end(&self, renewed_at: Option<Instant>, length: Duration) -> Option<Instant> {
        let renewed_end = renewed_at.map(|renewed_at| renewed_at + length);
        // The later of the two counts, and `None` sorts first.
        renewed_end.max(self.carried_over)
    }

    /// Discards all grants, including those that are still on their way. The lease that they gave lasts until `end`.
    pub(super) fn carry_over(&mut self, end: Option<Instant>) {
        self.grants.clear();
        self.sorted.clear();
        self.sent.clear();
        self.carried_over = end;
    }

    /// Ends a lease that was [carried over](Self::carry_over) no later than at `limit`.
    pub(super) fn limit_carried_over(&mut self, limit: Instant) {
        self.carried_over = self.carried_over.map(|end| end.min(limit));
    }

    /// Checks the invariants, given the number of this node's last heartbeat.
    pub(super) fn check(&self, last_heartbeat: u64) {
        assert!(self.sent.len() <= SENT_MAX, "the heartbeat history is bounded");

        let next_heartbeat = last_heartbeat + 1;
        let numbers = self.sent.iter().map(|heartbeat| heartbeat.number).chain([next_heartbeat]);
        assert!(numbers.is_sorted_by(|earlier, later| earlier < later), "heartbeat numbers increase");

        let mut grant_times: Vec<Instant> = self.grants.values().copied().collect();
        grant_times.sort_unstable();
        assert_eq!(grant_times, self.sorted, "each voter's grant counts once");
    }
}

/// For the model checker: see [`relative`](super::relative).
impl OwnLease {
    /// Moves all times to the checker's fixed present. `moment_within` also makes all times equal that are older than a lease.
    pub(super) fn shift(&mut self, shift: &Shift) {
        // A grant for a heartbeat that is older than a lease would renew nothing.
        self.sent.retain(|heartbeat| shift.is_within(shift.lease, heartbeat.sent_at));
        for heartbeat in &mut self.sent {
            shift.moment(&mut heartbeat.sent_at);
        }

        for sent_at in self.grants.values_mut().chain(&mut self.sorted) {
            shift.moment_within(shift.lease, sent_at);
        }
        if let Some(end) = &mut self.carried_over {
            shift.moment(end);
        }

        if !self.held {
            // Only a lease holder accepts assignments, and the next lease sets this again.
            self.began_at_heartbeat = 0;
        }
    }

    /// Replaces the heartbeats' numbers by small ones in the same order. `heartbeats` names their kind for `renumber`.
    pub(super) fn renumber(&mut self, heartbeats: Count, renumber: &mut Renumber<'_>) {
        self.began_at_heartbeat = renumber(heartbeats, self.began_at_heartbeat);
        for heartbeat in &mut self.sent {
            heartbeat.number = renumber(heartbeats, heartbeat.number);
        }
    }
}
