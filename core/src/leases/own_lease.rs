//! This node's own lease: until when a majority has promised to wait for it.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::Member;
use super::relative::{Count, Renumber, Shift};
use crate::sorted::SortedMap;
use crate::time::{Duration, Instant};

/// Heartbeats that may be answered; older ones would renew nothing.
const SENT_MAX: usize = 64;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct OwnLease {
    /// When each heartbeat was sent, the newest last.
    sent: VecDeque<(u64, Instant)>,
    /// Of each other voter: when the newest heartbeat that it has answered was sent.
    answered: SortedMap<Member, Instant>,
    /// The same moments, the earliest first.
    moments: Vec<Instant>,
    /// The end of the lease that a former list of voters has granted.
    former: Option<Instant>,
}

impl OwnLease {
    /// Notes a heartbeat that leaves now.
    pub(super) fn sent(&mut self, number: u64, now: Instant) {
        if self.sent.len() == SENT_MAX {
            self.sent.pop_front();
        }
        self.sent.push_back((number, now));
    }

    /// Takes an answer in: it counts from when the heartbeat was sent, not from now.
    pub(super) fn answered(&mut self, from: Member, number: u64) {
        let Some(&(_, at)) = self.sent.iter().rfind(|(sent, _)| *sent == number) else { return };
        self.count(from, at);
    }

    /// A voter has promised to wait from `at` on.
    pub(super) fn count(&mut self, from: Member, at: Instant) {
        let former = self.answered.get(&from).copied();
        if former.is_some_and(|former| at <= former) {
            return;
        }
        if let Some(Ok(place)) = former.map(|former| self.moments.binary_search(&former)) {
            self.moments.remove(place);
        }
        self.answered.insert(from, at);
        self.moments.insert(self.moments.partition_point(|moment| *moment <= at), at);
    }

    /// When the newest heartbeat was sent that `others` other voters have answered, or a later one.
    pub(super) fn renewed_at(&self, others: usize) -> Option<Instant> {
        if others == 0 {
            // One node is enough: it counts from its own heartbeat.
            return self.sent.back().map(|(_, at)| *at);
        }
        Some(self.moments[self.moments.len().checked_sub(others)?])
    }

    /// When the last heartbeat was sent that a node has answered.
    pub(super) fn answered_at(&self, member: Member) -> Option<Instant> {
        self.answered.get(&member).copied()
    }

    /// When it ends, if there ever was one.
    pub(super) fn end(&self, others: usize, length: Duration) -> Option<Instant> {
        self.renewed_at(others).map(|at| at + length).max(self.former)
    }

    /// Others vote from now on: no answer counts any more, but the lease that they gave does until it ends.
    pub(super) fn change_voters(&mut self, end: Option<Instant>) {
        self.clear();
        self.former = end;
    }

    /// Forgets every answer: they were given to a former life.
    pub(super) fn clear(&mut self) {
        self.answered.clear();
        self.moments.clear();
        self.sent.clear();
        self.former = None;
    }

    /// Checks the invariants, given the number of the last heartbeat.
    pub(super) fn check(&self, last: u64) {
        let numbers = self.sent.iter().map(|(number, _)| *number);
        assert!(self.sent.len() <= SENT_MAX, "the heartbeat history is bounded");
        assert!(numbers.chain([last + 1]).is_sorted_by(|a, b| a < b), "heartbeat numbers increase");
        let mut granted: Vec<Instant> = self.answered.values().copied().collect();
        granted.sort_unstable();
        assert_eq!(granted, self.moments, "each voter's grant counts once");
    }
}

/// For the model checker: see [`relative`](super::relative).
impl OwnLease {
    pub(super) fn shift(&mut self, shift: &Shift) {
        // An answer to an older heartbeat would renew nothing.
        self.sent.retain(|(_, at)| shift.is_within(shift.lease, *at));
        self.sent.iter_mut().for_each(|(_, at)| shift.moment(at));
        for at in self.answered.values_mut().chain(&mut self.moments) {
            shift.moment_within(shift.lease, at);
        }
        self.former.iter_mut().for_each(|at| shift.moment(at));
    }

    pub(super) fn renumber(&mut self, beats: Count, new: &mut Renumber<'_>) {
        for (number, _) in &mut self.sent {
            *number = new(beats, *number);
        }
    }
}
