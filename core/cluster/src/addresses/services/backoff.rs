//! What a node remembers of the failures of one unit or holder's check.
//!
//! | | begins with | ends with |
//! |---|---|---|
//! | back-off | any failure | 30 s to 8 minutes, a reload, or a `move` to this node |
//! | failed start | a failure before the service has been available for ten seconds | those ten seconds, or an operator's reload |
//!
//! The *retry* is when the node may start the service again if no healthy node is left: 2 s after a crash, and 2 to 32 s after
//! a failed start, doubling with the back-off. A start that exceeds `start-timeout` or `start-within` may merely be slow, so
//! that node waits for its whole back-off, and so do the other nodes that have a failed start.
//!
//! A failure during a pause or a shutdown is no failed start. Changing what a failed check tests also clears its failed start.

use standin_base::failure::Failure;
use standin_base::time::{Duration, Instant};

use crate::api::service_types::RemarkKind;

/// The time after the first failure, which doubles up to four times.
const WITHHELD: Duration = Duration::from_secs(30);
/// Until the next start on this node, if the service has failed on all others too. It doubles only for starts that fail.
const RETRY: Duration = Duration::from_secs(2);
/// A service that has recovered on the holder must work this long.
const STABLE: Duration = Duration::from_secs(5);
/// Failures further apart than this are counted anew.
const FORGOTTEN: Duration = Duration::from_secs(1_200);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub(super) struct Backoff {
    doublings: u32,
    failed: Option<Instant>,
    until: Instant,
    /// Set while the addresses are withheld.
    pub(super) problem: Option<Failure>,
    /// From when on the address may come back for another start.
    retry: Instant,
    /// Its last failure was a start that took too long, and may still finish.
    pub(super) is_slow: bool,
    /// When it last came up.
    pub(super) recovered: Instant,
    /// Its last start has not succeeded yet.
    pub(super) is_on_trial: bool,
    /// How a start has failed, if none has succeeded since.
    pub(super) failed_start: Option<Failure>,
}

/// One unit or check of a service, as the rules for failures see it.
#[derive(Clone, Copy)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts")]
pub(super) struct Member<'a> {
    pub(super) name: &'a str,
    pub(super) is_check: bool,
    pub(super) backoff: &'a Backoff,
    pub(super) is_up: bool,
    /// It should be up, has failed, and is not being started again.
    pub(super) is_down: bool,
    /// It has had only one start since its address arrived. What hooks prepare for it may not have been ready then.
    pub(super) awaits_second_start: bool,
    /// It is not installed, or does not stop.
    pub(super) cannot_start: bool,
    pub(super) remark: Option<(RemarkKind, &'a Failure)>,
}

impl Member<'_> {
    /// When its next start is due, unless nothing speaks against this node.
    pub(super) fn retry(self) -> Option<Instant> {
        if self.cannot_start { Some(Instant::NEVER) } else { self.backoff.retry() }
    }

    /// Whether it is in its back-off.
    pub(super) const fn has_failed(self) -> bool {
        self.cannot_start || self.backoff.problem.is_some()
    }
}

impl Backoff {
    /// Counts a failure, and returns when to try again on this node. `may_mark`: it can count as a failed start.
    pub(super) fn fail(&mut self, now: Instant, problem: Failure, may_mark: bool) -> Instant {
        let is_repeated = self.has_failed_lately(now);
        self.failed = Some(now);
        self.doublings = if is_repeated { (self.doublings + 1).min(4) } else { 0 };
        self.until = now + WITHHELD.times(1 << self.doublings);
        self.retry = now + if self.is_on_trial { RETRY.times(1 << self.doublings) } else { RETRY };
        self.is_slow = false;
        if may_mark && self.is_on_trial {
            self.failed_start = Some(problem.clone());
        }
        self.problem = Some(problem);
        self.retry
    }

    /// Whether a failure now would count as a repeated one.
    pub(super) fn has_failed_lately(&self, now: Instant) -> bool {
        self.failed.is_some_and(|last| now.since(last) < FORGOTTEN)
    }

    /// The failure was a start that took too long. If it is slow on all nodes, quick turns would let none of them finish.
    pub(super) const fn count_as_slow(&mut self) {
        self.is_slow = true;
        self.retry = self.until;
    }

    pub(super) fn recover(&mut self, now: Instant) {
        self.recovered = now;
        self.is_slow = false;
        self.until = now + STABLE;
    }

    /// The whole service has been available for long enough.
    pub(super) fn succeed(&mut self) {
        self.is_on_trial = false;
        self.failed_start = None;
    }

    /// Ends the back-off. A failed start is not forgotten.
    pub(super) fn end(&mut self, now: Instant) {
        self.problem = None;
        self.retry = self.retry.min(now);
    }

    /// The same, and the next failure counts as the first.
    pub(super) fn reset(&mut self, now: Instant) {
        self.end(now);
        self.failed = None;
    }

    fn retry(&self) -> Option<Instant> {
        (self.problem.is_some() || self.failed_start.is_some()).then_some(self.retry)
    }

    /// Ends the back-off when it is due, unless the service `is_down` on the holder. Returns when to call again.
    pub(super) fn poll(&mut self, now: Instant, is_down: bool) -> Instant {
        if now >= self.until && !is_down {
            self.end(now);
        }
        let until = self.problem.as_ref().map(|_| self.until);
        until.into_iter().chain(self.retry()).filter(|due| now < *due).min().unwrap_or(Instant::NEVER)
    }
}
