//! A manual failover: what the replica waits for, and how long its master holds writes.

use standin_base::time::{Duration, Instant};

use super::super::table::Ix;

/// How long it may take.
const LIMIT: Duration = Duration::from_millis(5_000);
/// How long clients' writes wait at most.
const PAUSE: Duration = Duration::from_millis(10_000);

/// A manual failover under way, at the replica or at its master.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct ManualFailover {
    /// When it is given up.
    deadline: Option<Instant>,
    /// At the replica: the election may begin.
    may_start: bool,
    /// At the replica: how far the master's data go.
    target: Option<u64>,
    /// At the master: the replica that takes over.
    replica: Option<Ix>,
    /// At the master: until when writes wait.
    paused_until: Option<Instant>,
}

impl ManualFailover {
    pub(super) fn reset(&mut self) {
        *self = Self::default();
    }

    /// At the replica that is to take over.
    pub(super) fn at_replica(now: Instant) -> Self {
        Self { deadline: Some(now + LIMIT), ..Self::default() }
    }

    /// At its master.
    pub(super) fn at_master(now: Instant, replica: Ix) -> Self {
        Self { replica: Some(replica), paused_until: Some(now + PAUSE), ..Self::at_replica(now) }
    }

    /// The master's writes wait, and its data go as far as this. Returns whether that was still to be learnt.
    pub(super) const fn learn_target(&mut self, offset: u64) -> bool {
        let waits = self.deadline.is_some() && !self.may_start && self.target.is_none();
        if waits {
            self.target = Some(offset);
        }
        waits
    }

    /// The offset that the replica waits for, once it is known.
    pub(super) fn target(&self) -> Option<u64> {
        self.target.filter(|_| self.deadline.is_some() && !self.may_start)
    }

    /// The election may begin.
    pub(super) const fn start(&mut self) {
        self.may_start = true;
    }

    /// Gives up what has taken too long. Returns whether it has.
    pub(super) fn expire(&mut self, now: Instant) -> bool {
        let late = self.deadline.is_some_and(|deadline| now > deadline);
        if late {
            self.reset();
        }
        late
    }

    pub(super) const fn may_start(&self) -> bool {
        self.deadline.is_some() && self.may_start
    }

    /// Whether our headers say that writes wait.
    pub(super) const fn pauses(&self) -> bool {
        self.deadline.is_some() && self.replica.is_some()
    }

    /// The replica that takes over from us, while it may.
    pub(super) fn replica(&self) -> Option<Ix> {
        self.replica.filter(|_| self.deadline.is_some())
    }

    pub(super) fn is_replica(&self, at: Ix) -> bool {
        self.replica() == Some(at)
    }

    pub(super) fn holds_writes(&self, now: Instant) -> bool {
        self.paused_until.is_some_and(|until| now < until)
    }

    pub(super) fn forget(&mut self, at: Ix) {
        if self.replica == Some(at) {
            self.reset();
        }
    }
}
