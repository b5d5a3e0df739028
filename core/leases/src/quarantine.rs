//! The start-up silence. Grants and votes are not stored, so a node that starts gives none until all that it may have
//! given before have expired. The silence is extended while nodes with a foreign voter list are serving.
//!
//! A node's first incarnation is the time of day in microseconds. If a peer knows a later one, the node continues at
//! least a million beyond that: a peer would take the heartbeats of a reused incarnation for duplicates, and answer
//! them without renewing its grant.

use standin_base::time::{Duration, Instant};

use super::relative::Shift;
use super::timing::{Timing, with_drift};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Quarantine {
    /// When this node started, or started over with another voter list.
    started_at: Instant,
    /// When the silence counts from: `started_at`, or the last stall or news of a foreign list during the silence.
    counts_from: Instant,
    /// Until when a node without a lease is silent because of a foreign list.
    defer_until: Instant,
    /// When this node last learnt first-hand that nodes with a foreign list are serving.
    foreign_seen_at: Option<Instant>,
    /// How much longer than usual the silence lasts, because of [long grants](super::long_grants).
    extension: Duration,
    /// The same for the next silence.
    next_extension: Duration,
    /// Whether this node has no committed list, so that the silence is also its time to hear of an existing cluster.
    #[cfg_attr(feature = "serde", serde(default))]
    is_blank: bool,
}

impl Quarantine {
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            started_at: now,
            counts_from: now,
            defer_until: Instant::START,
            foreign_seen_at: None,
            extension: Duration::ZERO,
            next_extension: Duration::ZERO,
            is_blank: false,
        }
    }

    pub(super) const fn set_blank(&mut self, is_blank: bool) {
        self.is_blank = is_blank;
    }

    /// This node has read no messages from `since` until now. If it is blank and was still silent, it begins again.
    pub(super) fn stalled(&mut self, since: Instant, now: Instant, timing: &Timing) {
        if self.is_blank && self.is_starting(since, timing) {
            self.counts_from = now;
        }
    }

    /// Lengthens the silence unless it is over, and sets the length of later ones.
    pub(super) fn extend(&mut self, now: Instant, timing: &Timing, extension: Duration) {
        self.next_extension = extension;
        if self.is_starting(now, timing) {
            self.extension = self.extension.max(extension);
        }
    }

    /// Whether this node has to be silent.
    pub(super) fn applies(&self, now: Instant, timing: &Timing, has_lease: bool) -> bool {
        self.is_starting(now, timing) || !has_lease && now < self.defer_until
    }

    /// Whether a foreign list was seen serving first-hand within `span`.
    pub(super) fn saw_foreign_within(&self, now: Instant, span: Duration) -> bool {
        self.foreign_seen_at.is_some_and(|at| now < at + span)
    }

    /// Starts the silence again.
    pub(super) const fn restart(&mut self, now: Instant) {
        (self.started_at, self.counts_from) = (now, now);
        if self.next_extension.0 > self.extension.0 {
            self.extension = self.next_extension;
        }
    }

    /// Starts the silence again, after losing a conflict with a foreign list.
    pub(super) const fn restart_behind_foreign(&mut self, now: Instant) {
        self.restart(now);
        self.foreign_seen_at = Some(now);
    }

    /// Nodes with a foreign list are serving: a start-up silence begins again, any other lasts half a lease.
    pub(super) fn defer(&mut self, now: Instant, timing: &Timing, first_hand: bool) {
        if self.is_starting(now, timing) {
            self.counts_from = now;
        }
        self.defer_until = now + Duration(timing.lease.0 / 2);
        if first_hand {
            self.foreign_seen_at = Some(now);
        }
    }

    /// The nodes that serve use this node's list: drops what foreign lists have added to the silence.
    pub(super) const fn stop_deferring(&mut self) {
        (self.counts_from, self.defer_until, self.foreign_seen_at) = (self.started_at, Instant::START, None);
    }

    /// Whether the start-up silence lasts.
    pub(super) fn is_starting(&self, now: Instant, timing: &Timing) -> bool {
        now < self.end(timing)
    }

    pub(super) fn end(&self, timing: &Timing) -> Instant {
        self.counts_from + with_drift(timing.longest() + self.extension)
    }

    /// For the model checker: see [`relative`](super::relative).
    pub(super) fn shift(&mut self, shift: &Shift) {
        shift.moment(&mut self.started_at);
        shift.moment(&mut self.counts_from);
        shift.deadline(&mut self.defer_until);
        self.foreign_seen_at.iter_mut().for_each(|at| shift.moment(at));
    }
}
