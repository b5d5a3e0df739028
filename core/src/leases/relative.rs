//! A node's state so that equal situations are equal whenever they come: a model checker has to know what it saw.
//!
//! [`Leases::seen_from`] moves all moments to one present and leaves out what has no effect any more.
//! [`Leases::renumber`] is for numbers that only grow. Each part of a node has its `shift` and `renumber` at the end of
//! its own file.

use super::message::{Message, Report, Term};
use super::timing::with_drift;
use super::{Leases, Member};
use crate::time::{Duration, Instant};

/// What a number counts. It is compared with others of its kind alone, or with zero, and a node's next one is one more
/// than its last: numbers of a kind may be changed together if their order stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Count {
    /// The lives of a node.
    Life(Member),
    /// The heartbeats of a node in one of its lives.
    Heartbeat(Member, u64),
    /// What a node asks and orders as the leader.
    Order(Member),
    /// Terms. Each node counts on from the last that it knows, which may not be the last there is: a small difference
    /// between two has to stay.
    Term,
}

/// Gives each number its new value.
pub(super) type Renumber<'a> = dyn FnMut(Count, u64) -> u64 + 'a;

/// A leader shuns, and waits for, a node for so long.
const MEMORY: Duration = Duration::from_secs(1);

/// Moves moments from `now` to [`Leases::PRESENT`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Shift {
    pub(super) now: Instant,
    /// Longer ago than this is all the same.
    memory: Duration,
    /// The longest that this node's lease lasts.
    pub(super) lease: Duration,
}

impl Shift {
    /// When something happened, or is to happen.
    pub(super) fn moment(&self, at: &mut Instant) {
        self.moment_within(self.memory, at);
    }

    /// The same where longer ago than `memory` is all the same.
    pub(super) fn moment_within(&self, memory: Duration, at: &mut Instant) {
        if *at != Instant::NEVER {
            let past = self.now.since(*at).min(memory);
            *at = Instant(Leases::PRESENT.0 - past.0) + at.since(self.now);
        }
    }

    /// Until when something counts: once that is over it is as if it had never been.
    pub(super) fn deadline(&self, at: &mut Instant) {
        if *at <= self.now {
            *at = Instant::START;
        } else {
            self.moment(at);
        }
    }

    /// Whether something happened less than `span` ago.
    pub(super) fn is_within(&self, span: Duration, at: Instant) -> bool {
        self.now.since(at) < span
    }
}

impl Leases {
    /// The time in what [`Leases::seen_from`] gives.
    pub const PRESENT: Instant = Instant(60_000_000);

    /// This node as it would be if it were [`Leases::PRESENT`] now. It goes on as this one does, that much earlier or
    /// later; only [`Leases::changes`] and [`Leases::offers_changed`] begin anew.
    ///
    /// Two nodes that differ in nothing but what no longer counts become equal. No span that a node compares with the
    /// time since a moment is longer than the silence after a start or `MEMORY`, so what is longer ago is all the same.
    #[must_use]
    pub fn seen_from(&self, now: Instant) -> Self {
        let memory = with_drift(self.timing.longest().max(MEMORY));
        let shift = Shift { now, memory, lease: self.timing.lease };
        let mut seen = self.clone();
        // A turn to stand for election that was over at the last heartbeat wakes no node again.
        for at in [&mut seen.bound_until, &mut seen.stand_not_before] {
            if *at <= self.beat.1 {
                *at = Instant::START;
            } else {
                shift.moment(at);
            }
        }
        for at in [&mut seen.began, &mut seen.born, &mut seen.heartbeat_at, &mut seen.beat.1] {
            shift.moment(at);
        }
        for at in [&mut seen.in_force, &mut seen.other_list, &mut seen.leaderless].into_iter().flatten() {
            shift.moment(at);
        }
        shift.deadline(&mut seen.silent_until);
        shift.moment(&mut seen.fenced.0);
        seen.own.shift(&shift);
        seen.granted.shift(&shift);
        seen.contacts.shift(&shift);
        seen.candidacy = seen.candidacy.and_then(|candidacy| candidacy.shifted(&shift));
        if let Some(leader) = &mut seen.leader {
            leader.shift(&shift);
        }
        // Only whether there was a change since the last list counts.
        (seen.changes, seen.listed) = (u64::from(self.changes != self.listed), 0);
        seen.offers_changed = 0;
        if !self.lease_began {
            // Only a node with a lease is given orders, and the heartbeat is noted anew when a lease begins.
            seen.leaseless_beat = 0;
        }
        if !self.by_other_rules {
            // Both are noted anew before they are compared.
            (seen.other_rules_term, seen.lease_term) = (Term::default(), Term::default());
        }
        for report in seen.reports.values_mut() {
            // Only whether it had taken any counts.
            report.order = report.order.min(1);
        }
        seen
    }

    /// Gives each number of this node another value. The order of those of a kind has to stay, and zero.
    pub fn renumber(&mut self, new: &mut dyn FnMut(Count, u64) -> u64) {
        let me = self.me;
        self.numbers = new(Count::Order(me), self.numbers);
        let beats = Count::Heartbeat(me, self.life);
        for number in [&mut self.leaseless_beat, &mut self.beat.0] {
            *number = new(beats, *number);
        }
        self.own.renumber(beats, new);
        self.life = new(Count::Life(me), self.life);
        self.order = new(Count::Order(self.term.leader), self.order);
        for term in [&mut self.term, &mut self.other_rules_term, &mut self.lease_term, &mut self.resigned] {
            term.renumber(new);
        }
        for (member, report) in &mut self.reports {
            report.life = new(Count::Life(*member), report.life);
        }
        self.granted.renumber(new);
        if let Some(candidacy) = &mut self.candidacy {
            candidacy.renumber(new);
        }
        if let Some(leader) = &mut self.leader {
            leader.renumber(me, new);
        }
    }
}

impl Message {
    /// Gives each number of a message under way another value, as [`Leases::renumber`] does.
    pub fn renumber(&mut self, from: Member, to: Member, new: &mut dyn FnMut(Count, u64) -> u64) {
        match self {
            Self::Heartbeat { number, term, report, .. } => {
                *number = new(Count::Heartbeat(from, report.life), *number);
                report.renumber(from, term.leader, new);
                term.renumber(new);
            }
            Self::Answer { number, life, term, .. } => {
                *number = new(Count::Heartbeat(to, *life), *number);
                *life = new(Count::Life(to), *life);
                term.renumber(new);
            }
            Self::Over { life } => *life = new(Count::Life(to), *life),
            Self::HasEnded { number, term, .. } | Self::Ended { number, term, .. } => {
                *number = new(Count::Order(term.leader), *number);
                term.renumber(new);
            }
            Self::Candidate { term, .. } | Self::Resigned { term, .. } => term.renumber(new),
            Self::Vote { term, report, .. } => {
                report.renumber(from, term.leader, new);
                term.renumber(new);
            }
            Self::Gone { of, life, term } => {
                *life = new(Count::Life(*of), *life);
                term.renumber(new);
            }
            Self::Kept { made } => made.term.renumber(new),
            Self::Nodes { list, .. } => list.made.term.renumber(new),
            Self::ServedElsewhere { .. } => {}
            Self::Order { term, life, answers, number, .. } => {
                *answers = new(Count::Heartbeat(to, *life), *answers);
                *life = new(Count::Life(to), *life);
                *number = new(Count::Order(term.leader), *number);
                term.renumber(new);
            }
        }
    }
}

impl Term {
    pub(super) fn renumber(&mut self, new: &mut Renumber<'_>) {
        self.number = new(Count::Term, self.number);
        self.life = new(Count::Life(self.leader), self.life);
    }
}

impl Report {
    /// What `from` says of itself while `leader` leads.
    pub(super) fn renumber(&mut self, from: Member, leader: Member, new: &mut Renumber<'_>) {
        self.life = new(Count::Life(from), self.life);
        self.order = new(Count::Order(leader), self.order);
    }
}
