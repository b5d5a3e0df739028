//! The start-up silence, during which a node does not grant, vote, confirm an expiry or campaign. It still sends
//! heartbeats, and can obtain a lease.
//!
//! This file's part of the guarantee: grants and votes are not stored, so a node that restarts has forgotten them. It
//! could confirm that a grant has expired while a peer's lease still rests on it. The silence prevents that by lasting
//! as long as the longest grant, plus the margin for clock drift.
//!
//! A node also *defers* to nodes that serve under a *foreign list*, which is another list of voters than its own. Their
//! majority need not overlap with this node's, so it stays silent for as long as it keeps hearing of them. See
//! [`foreign_lists`](super::foreign_lists).
//!
//! `Leases::is_quarantined` combines the two reasons to be silent, `is_starting` and `is_deferring`. This file only keeps
//! the times, which these files change:
//!
//! - `voters.rs` and `admission.rs` restart the silence, and `long_grants.rs` extends it.
//! - `foreign_lists.rs` defers, and `heartbeat/answers.rs` stops that when a node with the same list holds addresses.
//! - `membership.rs` sets `is_blank`, and `lapse.rs` records stalls.

use standin_base::time::{Duration, Instant};

use super::relative::Shift;
use super::timing::{Timing, with_drift};

/// How this node knows that nodes with a foreign list are serving.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Knowledge {
    /// It has heard one of those nodes. Only then does it warn others, so that warnings cannot echo.
    FirstHand,
    /// Another node has passed a warning on, or the caller only suspects it.
    Indirect,
}

/// The times that determine until when this node is silent.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Quarantine {
    /// When this node started, or started over with another voter list.
    started_at: Instant,
    /// When the start-up silence counts from. This is `started_at`, unless a stall or a foreign list has made it begin
    /// again.
    counts_from: Instant,
    /// Until when this node is silent because of a foreign list, unless it has a lease from a majority.
    /// `Instant::START`, which is never in the future, if it does not defer.
    defer_until: Instant,
    /// When this node last learnt first-hand that nodes with a foreign list are serving.
    foreign_seen_at: Option<Instant>,
    /// How much longer than usual the current silence lasts, because of [long grants](super::long_grants).
    extension: Duration,
    /// The extension that the next silence needs at least. `restart` applies it, because raising `extension` after a silence
    /// has ended could make that silence begin again.
    next_extension: Duration,
    /// Whether this node is *blank*: it has no voter list that a cluster has agreed on. Its silence is then also its time to
    /// hear of an existing cluster.
    #[cfg_attr(feature = "serde", serde(default))]
    is_blank: bool,
}

impl Quarantine {
    /// A start-up silence that begins now.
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

    /// Whether the start-up silence still lasts.
    pub(super) fn is_starting(&self, now: Instant, timing: &Timing) -> bool {
        now < self.end(timing)
    }

    /// When the start-up silence ends.
    pub(super) fn end(&self, timing: &Timing) -> Instant {
        let longest_grant = timing.longest() + self.extension;
        self.counts_from + with_drift(longest_grant)
    }

    /// Begins the start-up silence again, as if this node had just started.
    pub(super) const fn restart(&mut self, now: Instant) {
        self.started_at = now;
        self.counts_from = now;

        // This compares the raw values, because `Ord::max` is not available in a constant function.
        if self.next_extension.0 > self.extension.0 {
            self.extension = self.next_extension;
        }
    }

    /// Sets the extension for later silences, and lengthens the current one unless it is over.
    pub(super) fn extend(&mut self, now: Instant, timing: &Timing, extension: Duration) {
        self.next_extension = extension;

        if self.is_starting(now, timing) {
            self.extension = self.extension.max(extension);
        }
    }

    /// Sets whether this node lacks a committed voter list.
    pub(super) const fn set_blank(&mut self, is_blank: bool) {
        self.is_blank = is_blank;
    }

    /// Records that this node has read no messages from `stalled_at` until now.
    pub(super) fn record_stall(&mut self, stalled_at: Instant, now: Instant, timing: &Timing) {
        // A blank node that stalled during its silence may have missed an existing cluster, so it listens again.
        if self.is_blank && self.is_starting(stalled_at, timing) {
            self.counts_from = now;
        }
    }
}

/// Deferring to foreign lists.
impl Quarantine {
    /// Whether this node has recently been told to [defer](Self::defer).
    pub(super) fn is_deferring(&self, now: Instant) -> bool {
        now < self.defer_until
    }

    /// Records that nodes with a foreign list are serving. This node defers for half a lease, and a start-up silence that
    /// still lasts begins again.
    pub(super) fn defer(&mut self, now: Instant, timing: &Timing, knowledge: Knowledge) {
        if self.is_starting(now, timing) {
            self.counts_from = now;
        }
        self.defer_until = now + Duration(timing.lease.0 / 2);

        if knowledge == Knowledge::FirstHand {
            self.foreign_seen_at = Some(now);
        }
    }

    /// Begins the start-up silence again, because this node has lost a conflict with a foreign list.
    pub(super) const fn restart_behind_foreign(&mut self, now: Instant) {
        self.restart(now);
        self.foreign_seen_at = Some(now);
    }

    /// Drops what foreign lists have added to the silence, because the nodes that serve use this node's list.
    pub(super) const fn stop_deferring(&mut self) {
        self.counts_from = self.started_at;
        self.defer_until = Instant::START;
        self.foreign_seen_at = None;
    }

    /// Whether this node has learnt first-hand, within the last `window`, that nodes with a foreign list are serving.
    pub(super) fn saw_foreign_within(&self, now: Instant, window: Duration) -> bool {
        self.foreign_seen_at.is_some_and(|seen_at| now < seen_at + window)
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Quarantine {
    /// Moves the times to the checker's fixed present. A `moment` keeps its age, while all past `deadline`s become equal.
    pub(super) fn shift(&mut self, shift: &Shift) {
        shift.moment(&mut self.started_at);
        shift.moment(&mut self.counts_from);
        shift.deadline(&mut self.defer_until);
        if let Some(seen_at) = &mut self.foreign_seen_at {
            shift.moment(seen_at);
        }
    }
}
