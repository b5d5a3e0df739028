//! A normal form of a node's state, so that a model checker recognises equivalent states.
//!
//! [`Leases::normalized`] shifts all times to a fixed present and drops what can no longer have an effect.
//! [`Leases::renumber`] maps the counters that only increase. Each part of the state has its `shift` and `renumber` at
//! the end of its own file.

use standin_base::time::{Duration, Instant};

use super::message::{Message, Report, Term};
use super::timing::with_drift;
use super::{Leases, Member};

/// The kind of a counter. A value is compared only with values of the same kind or with zero, so the values of one kind
/// can be mapped to others as long as their order is preserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Count {
    /// A node's incarnations.
    Life(Member),
    /// The heartbeats of one incarnation of a node.
    Heartbeat(Member, u64),
    /// A node's assignments and expiry queries as the leader.
    Order(Member),
    /// Term numbers. A node increments the last term that it knows, which may not be the latest, so small differences
    /// must be preserved.
    Term,
}

/// Maps a counter's value to its new one.
pub(super) type Renumber<'a> = dyn FnMut(Count, u64) -> u64 + 'a;

/// The longest timeout of the leader's rounds and of elections.
const MEMORY: Duration = Duration::from_secs(1);

/// Shifts times from `now` to [`Leases::PRESENT`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Shift {
    pub(super) now: Instant,
    /// Times further in the past than this are equivalent.
    memory: Duration,
    /// The length of this node's lease.
    pub(super) lease: Duration,
}

impl Shift {
    /// Shifts the time of a past or future event.
    pub(super) fn moment(&self, at: &mut Instant) {
        self.moment_within(self.memory, at);
    }

    /// Shifts a time, treating all times more than `memory` ago as equal.
    pub(super) fn moment_within(&self, memory: Duration, at: &mut Instant) {
        if *at != Instant::NEVER {
            let past = self.now.since(*at).min(memory);
            *at = Instant(Leases::PRESENT.0 - past.0) + at.since(self.now);
        }
    }

    /// Shifts an expiry time. All that have passed are equal.
    pub(super) fn deadline(&self, at: &mut Instant) {
        if *at <= self.now {
            *at = Instant::START;
        } else {
            self.moment(at);
        }
    }

    /// Whether `at` is less than `span` ago.
    pub(super) fn is_within(&self, span: Duration, at: Instant) -> bool {
        self.now.since(at) < span
    }
}

impl Leases {
    /// The current time of a [normalized](Leases::normalized) state.
    pub const PRESENT: Instant = Instant(60_000_000);

    /// This state shifted so that `now` becomes [`Leases::PRESENT`]. It behaves like the original, except that
    /// [`Leases::changes`] and [`Leases::offers_changed`] are reset.
    ///
    /// States that differ only in what has no effect any more become equal. No timeout is longer than the start-up
    /// silence or one second, so all earlier times are equivalent.
    #[must_use]
    pub fn normalized(&self, now: Instant) -> Self {
        let memory = with_drift(self.longest_grant().max(MEMORY));
        let shift = Shift { now, memory, lease: self.timing.lease };
        let mut node = self.clone();
        node.election.shift(&shift, self.heartbeats.sent_at());
        node.heartbeats.shift(&shift);
        node.backoff.shift(&shift);
        node.quarantine.shift(&shift);
        node.voters.shift(&shift);
        node.lease.shift(&shift);
        node.grants.shift(&shift);
        node.peers.shift(&shift);
        node.pair.shift(&shift);
        node.holdings.shift(&shift);
        node.external.normalize();
        node.offers_changed = 0;
        node
    }

    /// Maps every counter in this state. `new` must preserve zero and the order within each kind.
    pub fn renumber(&mut self, new: &mut dyn FnMut(Count, u64) -> u64) {
        let me = self.me;
        let heartbeats = Count::Heartbeat(me, self.incarnation);
        self.heartbeats.renumber(heartbeats, new);
        self.lease.renumber(heartbeats, new);
        self.sequence = new(Count::Order(me), self.sequence);
        self.incarnation = new(Count::Life(me), self.incarnation);
        self.holdings.renumber(self.term().leader, new);
        self.election.renumber(me, new);
        self.external.renumber(new);
        self.peers.renumber(new);
        self.grants.renumber(new);
    }
}

impl Message {
    /// Maps every counter in a message in flight, as [`Leases::renumber`] does.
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
    /// Maps the counters in the report that `from` sent while `leader` led.
    pub(super) fn renumber(&mut self, from: Member, leader: Member, new: &mut Renumber<'_>) {
        self.life = new(Count::Life(from), self.life);
        self.order = new(Count::Order(leader), self.order);
    }
}
