//! A normal form of a node's state, so that a model checker recognises equivalent states.
//!
//! Clocks and counters only ever increase, so no state would repeat, and a search of all states would never end. But a node
//! acts only on how long ago something happened, and on which of two counters is higher. So [`Leases::normalized`] shifts all
//! times to a fixed present and drops what can no longer have an effect, and [`Leases::renumber`] lets the checker replace
//! the counters by small ones in the same order. Terms are the exception: the gaps between them matter too, so the checker
//! preserves those up to `TERMS_APART` (its `normal_form.rs`).
//!
//! No daemon runs this code. Each part of the state has its `shift` and `renumber` at the end of its own file (the leader
//! in `leader/relative.rs`), where a new time or counter has to be added too.
//!
//! The checker is in `tests/simulation/leases/states`. A `shift` passes each time to a method of `Shift`: `moment` if its age
//! matters, and `deadline` if it only matters whether it has passed. A `renumber` passes each counter to `map`, with its `Count`.

use standin_base::time::{Duration, Instant};

use super::message::{Message, Report, Term};
use super::timing::with_drift;
use super::{Leases, Member};

/// The kind of a counter. A value is compared only with values of the same kind or with zero, so the values of one kind
/// can be mapped to others as long as their order is preserved. `Term` also needs its small gaps preserved.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Count {
    /// A node's incarnations.
    Incarnation(Member),
    /// The numbers of a node's heartbeats, in the incarnation that the second field names.
    Heartbeat(Member, u64),
    /// The numbers that a node gives to its assignments and expiry queries as the leader.
    Assignment(Member),
    /// Term numbers. A node increments the last term that it knows, which may not be the latest. Whether the result is below,
    /// equal to or above the latest depends on the gap between them, so small gaps must be preserved.
    Term,
}

/// Returns the new value of a counter, given its kind and its old value.
pub(super) type Renumber<'a> = dyn FnMut(Count, u64) -> u64 + 'a;

/// The longest timeout of the leader's rounds and of elections, and so the least time for which the age of an event matters.
const MEMORY_MIN: Duration = Duration::from_secs(1);

/// Shifts times from `now` to [`Leases::PRESENT`].
#[derive(Clone, Copy, Debug)]
pub(super) struct Shift {
    /// The node's time before the shift.
    pub(super) now: Instant,
    /// Times further in the past than this are equivalent.
    memory: Duration,
    /// The length of this node's lease.
    pub(super) lease: Duration,
}

impl Shift {
    /// Shifts the time of a past or future event.
    pub(super) fn moment(&self, time: &mut Instant) {
        self.moment_within(self.memory, time);
    }

    /// Shifts a time, treating all times more than `memory` ago as equal.
    pub(super) fn moment_within(&self, memory: Duration, time: &mut Instant) {
        if *time == Instant::NEVER {
            return;
        }

        // `since` saturates, so at most one of these is not zero.
        let ago = self.now.since(*time).min(memory);
        let ahead = time.since(self.now);
        *time = Instant(Leases::PRESENT.0 - ago.0) + ahead;
    }

    /// Shifts a deadline, treating all that have passed as equal.
    pub(super) fn deadline(&self, deadline: &mut Instant) {
        if *deadline <= self.now {
            *deadline = Instant::START;
        } else {
            self.moment(deadline);
        }
    }

    /// Whether `time`, which has not been shifted yet, is less than `span` ago.
    pub(super) fn is_within(&self, span: Duration, time: Instant) -> bool {
        self.now.since(time) < span
    }
}

impl Leases {
    /// The current time of a [normalized](Leases::normalized) state. At 60 s, it leaves room for all past times that matter.
    pub const PRESENT: Instant = Instant(60_000_000);

    /// This state shifted so that `now` becomes [`Leases::PRESENT`]. It behaves like the original, except that
    /// [`Leases::changes`] and [`Leases::offers_changed`] are reset.
    ///
    /// States that differ only in what has no effect any more become equal. No timeout is longer than the start-up
    /// silence or one second, so all earlier times are equivalent.
    #[must_use]
    pub fn normalized(&self, now: Instant) -> Self {
        // The start-up silence is the longest grant plus the margin for clock drift.
        let memory = with_drift(self.longest_grant().max(MEMORY_MIN));
        let shift = Shift { now, memory, lease: self.timing.lease };

        let mut node = self.clone();
        // The election compares its times with that of the last heartbeat, so it gets the unshifted one from `self`.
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

        // The state of external placement has no times to shift. `offers_changed` only signals changes to the caller.
        node.external.normalize();
        node.offers_changed = 0;
        node
    }

    /// Replaces every counter in this state by what `map` returns for its kind and value. `map` must preserve zero, the
    /// order within each kind, and small gaps between terms.
    pub fn renumber(&mut self, map: &mut dyn FnMut(Count, u64) -> u64) {
        let me = self.me;

        // The kind of a heartbeat's number names the old incarnation, so the incarnation is replaced afterwards.
        let own_heartbeats = Count::Heartbeat(me, self.incarnation);
        self.heartbeats.renumber(own_heartbeats, map);
        self.lease.renumber(own_heartbeats, map);
        // `sequence` is the last number that this node has given to an assignment or an expiry query.
        self.sequence = map(Count::Assignment(me), self.sequence);
        self.incarnation = map(Count::Incarnation(me), self.incarnation);

        // The number of the accepted assignment is one of the leader's.
        self.holdings.renumber(self.term().leader, map);
        self.election.renumber(me, map);
        self.external.renumber(map);
        self.peers.renumber(map);
        self.grants.renumber(map);
    }
}

impl Message {
    /// Replaces every counter in a message that is on its way from `from` to `to`, as [`Leases::renumber`] does in a node.
    pub fn renumber(&mut self, from: Member, to: Member, map: &mut dyn FnMut(Count, u64) -> u64) {
        // Here too, each heartbeat's number is replaced before the incarnation that it belongs to.
        match self {
            Self::Heartbeat { number, term, report, .. } => {
                *number = map(Count::Heartbeat(from, report.incarnation), *number);
                report.renumber(from, term.leader, map);
                term.renumber(map);
            }
            Self::Grant { number, incarnation, term, .. } => {
                *number = map(Count::Heartbeat(to, *incarnation), *number);
                *incarnation = map(Count::Incarnation(to), *incarnation);
                term.renumber(map);
            }
            Self::Revoked { incarnation } => *incarnation = map(Count::Incarnation(to), *incarnation),
            Self::ExpiryQuery { number, term, .. } | Self::ExpiryConfirmation { number, term, .. } => {
                *number = map(Count::Assignment(term.leader), *number);
                term.renumber(map);
            }
            Self::Candidate { term, .. } | Self::Resigned { term, .. } => term.renumber(map),
            Self::Vote { term, report, .. } => {
                report.renumber(from, term.leader, map);
                term.renumber(map);
            }
            Self::Revocation { node, incarnation, term } => {
                *incarnation = map(Count::Incarnation(*node), *incarnation);
                term.renumber(map);
            }
            Self::ListStored { version } => version.term.renumber(map),
            Self::NodeList { list, .. } => list.version.term.renumber(map),
            Self::ServedElsewhere { .. } => {}
            Self::Assignment { term, incarnation, granted_heartbeat, number, .. } => {
                *granted_heartbeat = map(Count::Heartbeat(to, *incarnation), *granted_heartbeat);
                *incarnation = map(Count::Incarnation(to), *incarnation);
                *number = map(Count::Assignment(term.leader), *number);
                term.renumber(map);
            }
        }
    }
}

impl Term {
    /// Replaces the term's number and its leader's incarnation.
    pub(super) fn renumber(&mut self, map: &mut Renumber<'_>) {
        self.number = map(Count::Term, self.number);
        self.incarnation = map(Count::Incarnation(self.leader), self.incarnation);
    }
}

impl Report {
    /// Replaces the counters in the report that `from` sent while `leader` led.
    pub(super) fn renumber(&mut self, from: Member, leader: Member, map: &mut Renumber<'_>) {
        self.incarnation = map(Count::Incarnation(from), self.incarnation);
        self.assignment = map(Count::Assignment(leader), self.assignment);
    }
}
