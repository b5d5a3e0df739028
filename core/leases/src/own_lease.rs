//! This node's own lease, computed from the grants that it has received.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::Member;
use super::relative::{Count, Renumber, Shift};

/// How many sent heartbeats are remembered. A grant for an older one would renew nothing.
const SENT_MAX: usize = 64;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct OwnLease {
    /// The number and send time of recent heartbeats, the latest last.
    sent: VecDeque<(u64, Instant)>,
    /// For each other voter, the send time of the latest heartbeat that it has granted.
    grants: SortedMap<Member, Instant>,
    /// The same times in ascending order.
    sorted: Vec<Instant>,
    /// The end of a lease that was granted under other voters or another timing.
    carried_over: Option<Instant>,
    /// Whether a lease has begun in this incarnation and its expiry has not been handled yet.
    held: bool,
    /// The last heartbeat that was sent before the lease began.
    began_at_heartbeat: u64,
}

impl OwnLease {
    pub(super) const fn is_held(&self) -> bool {
        self.held
    }

    /// The lease begins. `heartbeat` is the last one sent without it.
    pub(super) const fn begin(&mut self, heartbeat: u64) {
        (self.held, self.began_at_heartbeat) = (true, heartbeat);
    }

    pub(super) const fn lose(&mut self) {
        self.held = false;
    }

    /// Whether this heartbeat was sent before the lease began.
    pub(super) const fn began_after(&self, heartbeat: u64) -> bool {
        heartbeat <= self.began_at_heartbeat
    }

    /// Records a heartbeat that is sent now.
    pub(super) fn sent(&mut self, number: u64, now: Instant) {
        if self.sent.len() == SENT_MAX {
            self.sent.pop_front();
        }
        self.sent.push_back((number, now));
    }

    /// Records a grant. It counts from when the heartbeat was sent, not from when the grant arrived.
    pub(super) fn granted(&mut self, from: Member, number: u64) {
        if let Some(at) = self.sent_at(number) {
            self.count_grant(from, at);
        }
    }

    /// When a recent heartbeat was sent.
    pub(super) fn sent_at(&self, number: u64) -> Option<Instant> {
        self.sent.iter().rfind(|(sent, _)| *sent == number).map(|(_, at)| *at)
    }

    /// When the first heartbeat within `window` was sent.
    pub(super) fn first_sent_within(&self, now: Instant, window: Duration) -> Option<Instant> {
        self.sent.iter().map(|(_, at)| *at).find(|at| now.since(*at) < window)
    }

    /// Counts a voter's grant from `at`, unless it has given a later one.
    pub(super) fn count_grant(&mut self, from: Member, at: Instant) {
        let previous = self.grants.get(&from).copied();
        if previous.is_some_and(|previous| at <= previous) {
            return;
        }
        if let Some(Ok(place)) = previous.map(|previous| self.sorted.binary_search(&previous)) {
            self.sorted.remove(place);
        }
        self.grants.insert(from, at);
        self.sorted.insert(self.sorted.partition_point(|time| *time <= at), at);
    }

    /// The latest send time from which `others` other voters have granted.
    pub(super) fn renewed_at(&self, others: usize) -> Option<Instant> {
        if others == 0 {
            // This node alone is a quorum, so its own heartbeat renews the lease.
            return self.sent.back().map(|(_, at)| *at);
        }
        Some(self.sorted[self.sorted.len().checked_sub(others)?])
    }

    /// The send time of the latest heartbeat that a node has granted.
    pub(super) fn granted_at(&self, member: Member) -> Option<Instant> {
        self.grants.get(&member).copied()
    }

    /// When the lease ends or ended; `None` if there was none.
    pub(super) fn end(&self, others: usize, length: Duration) -> Option<Instant> {
        let Some(at) = self.renewed_at(others) else { return self.carried_over };
        Some((at + length).max(self.carried_over.unwrap_or(Instant::START)))
    }

    /// Discards all grants. The lease that they gave still lasts until `end`.
    pub(super) fn carry_over(&mut self, end: Option<Instant>) {
        self.grants.clear();
        self.sorted.clear();
        self.sent.clear();
        self.carried_over = end;
    }

    /// Ends a lease that was [carried over](Self::carry_over) no later than at `end`.
    pub(super) fn limit_carried_over(&mut self, end: Instant) {
        self.carried_over = self.carried_over.map(|carried| carried.min(end));
    }

    /// Checks the invariants, given the number of the last heartbeat.
    pub(super) fn check(&self, last: u64) {
        let numbers = self.sent.iter().map(|(number, _)| *number);
        assert!(self.sent.len() <= SENT_MAX, "the heartbeat history is bounded");
        assert!(numbers.chain([last + 1]).is_sorted_by(|a, b| a < b), "heartbeat numbers increase");
        let mut granted: Vec<Instant> = self.grants.values().copied().collect();
        granted.sort_unstable();
        assert_eq!(granted, self.sorted, "each voter's grant counts once");
    }
}

/// For the model checker: see [`relative`](super::relative).
impl OwnLease {
    pub(super) fn shift(&mut self, shift: &Shift) {
        // A grant for an older heartbeat would renew nothing.
        self.sent.retain(|(_, at)| shift.is_within(shift.lease, *at));
        self.sent.iter_mut().for_each(|(_, at)| shift.moment(at));
        for at in self.grants.values_mut().chain(&mut self.sorted) {
            shift.moment_within(shift.lease, at);
        }
        self.carried_over.iter_mut().for_each(|at| shift.moment(at));
        if !self.held {
            // Only a lease holder accepts assignments, and the next lease sets this again.
            self.began_at_heartbeat = 0;
        }
    }

    pub(super) fn renumber(&mut self, heartbeats: Count, new: &mut Renumber<'_>) {
        self.began_at_heartbeat = new(heartbeats, self.began_at_heartbeat);
        for (number, _) in &mut self.sent {
            *number = new(heartbeats, *number);
        }
    }
}
