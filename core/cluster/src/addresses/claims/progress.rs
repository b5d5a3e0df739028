//! The claim of one address that this node holds: which call is next and when, given the results so far.

use alloc::format;
use alloc::string::String;

use standin_base::time::{Duration, Instant};

use crate::api::claim_types::{ClaimAction, ClaimOptions, ClaimResult};

/// For this long after a move, a call of a former holder is likely to arrive late. It is a minute, with a margin.
const WATCH_FOR: Duration = Duration::from_secs(65);
/// The time from one verification's start to the next meanwhile. With a `verify` and a `take` of 1.5 s each, a late call is
/// repaired within 5 s.
const WATCH_EVERY: Duration = Duration::from_millis(1_500);
/// If the provider has not applied an accepted `take` after this, it is repeated: a late call may have undone it.
const RETAKE_AFTER: Duration = Duration::from_secs(2);
const AFTER_REFUSAL: Duration = Duration::from_millis(500);
const AFTER_UNKNOWN: Duration = Duration::from_secs(1);
/// The three pauses above double up to this.
const PAUSE_MAX: Duration = Duration::from_secs(15);
/// After so many failures of `take` another node should try.
const TRIES: u32 = 3;
/// If their results are unknown, they must also have lasted this long.
const UNKNOWN_FOR: Duration = Duration::from_secs(30);

/// `first`, doubled for each time after the first, but at most `limit`.
pub(super) fn doubled(first: Duration, times: u32, limit: Duration) -> Duration {
    first.times(1 << times.saturating_sub(1).min(16)).min(limit)
}

/// What a result means beyond the next call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Event {
    Verified,
    /// The provider no longer routes a served address here.
    Lost,
    /// The provider keeps refusing `take`, or does not apply it.
    Refused,
    /// No `take` has had an answer for a long time, and nothing suggests that the provider routes the address here.
    Unanswered,
}

/// What has happened since the address was last verified.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Attempt {
    refused: u32,
    accepted: u32,
    /// When the first accepted `take` ended, and when the last one started.
    first_accepted: Option<Instant>,
    last_accepted: Instant,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Progress {
    /// The next call, or the running one.
    pub(super) action: ClaimAction,
    pub(super) due: Instant,
    pub(super) is_verified: bool,
    /// Since when it has not been verified.
    pub(super) since: Instant,
    /// How the last call that counts has failed.
    pub(super) problem: Option<String>,
    /// The provider may route the address here, although that is not verified.
    may_be_served: bool,
    attempt: Attempt,
    /// Unknown results in a row, and when the first of those calls started.
    unknown: u32,
    unknown_since: Instant,
    /// Until when it is verified often; none before the first verification.
    watch_until: Option<Instant>,
    /// How long the last accepted `take` has run.
    take_lasts: Duration,
}

impl Progress {
    /// `was_served`: the address has been here with another claim, or without one.
    pub(super) fn new(now: Instant, was_served: bool) -> Self {
        Self {
            action: ClaimAction::Take,
            due: now,
            is_verified: false,
            since: now,
            problem: None,
            may_be_served: was_served,
            attempt: Attempt::default(),
            unknown: 0,
            unknown_since: now,
            watch_until: None,
            take_lasts: Duration::ZERO,
        }
    }

    pub(super) const fn may_be_served(&self) -> bool {
        self.may_be_served
    }

    /// Another node may have made a call just now.
    pub(super) fn watch(&mut self, now: Instant) {
        if self.watch_until.is_some() {
            self.watch_until = Some(now + WATCH_FOR);
        }
        if self.is_verified && self.unknown == 0 {
            self.due = self.due.min(now);
        }
    }

    /// The file was reloaded: the operator may have repaired the cause of a failure, or shortened the interval.
    pub(super) fn reloaded(&mut self, now: Instant, options: &ClaimOptions) {
        let pause = if self.is_verified && self.unknown == 0 { options.verify_every } else { Duration::ZERO };
        (self.due, self.attempt, self.unknown) = (self.due.min(now + pause), Attempt::default(), 0);
    }

    /// Takes in the result of the call that `started` then, with its `failure` in words, and schedules the next.
    pub(super) fn finished(
        &mut self,
        (started, now): (Instant, Instant),
        (result, failure): (ClaimResult, Option<String>),
        options: &ClaimOptions,
    ) -> Option<Event> {
        let failure = failure.map(|failure| format!("`{}` {failure}", self.action.name()));
        if result != ClaimResult::Unknown
            && core::mem::take(&mut self.unknown) > 0
            && self.attempt.refused == 0
        {
            self.problem = None;
        }
        match (self.action == ClaimAction::Take, result) {
            (_, ClaimResult::Unknown) => self.unanswered((started, now), failure, options),
            (true, ClaimResult::Yes) => {
                self.attempt.accepted = self.attempt.accepted.saturating_add(1);
                self.attempt.first_accepted.get_or_insert(now);
                (self.attempt.last_accepted, self.take_lasts) = (started, now.since(started));
                (self.action, self.due, self.may_be_served) = (ClaimAction::Verify, now, true);
                None
            }
            (true, ClaimResult::No) => {
                self.attempt.refused = self.attempt.refused.saturating_add(1);
                self.due = now + doubled(AFTER_REFUSAL, self.attempt.refused, PAUSE_MAX);
                self.problem = failure;
                (self.attempt.refused >= TRIES).then_some(Event::Refused)
            }
            (false, ClaimResult::Yes) => {
                self.watch_until.get_or_insert(now + WATCH_FOR);
                (self.attempt, self.problem, self.may_be_served) = (Attempt::default(), None, true);
                self.due = started + self.interval((started, now), options);
                (!core::mem::replace(&mut self.is_verified, true)).then_some(Event::Verified)
            }
            (false, ClaimResult::No) => self.routed_elsewhere(now, options),
        }
    }

    fn unanswered(
        &mut self,
        (started, now): (Instant, Instant),
        failure: Option<String>,
        options: &ClaimOptions,
    ) -> Option<Event> {
        if self.unknown == 0 {
            self.unknown_since = started;
        }
        self.unknown = self.unknown.saturating_add(1);
        self.due = now + doubled(AFTER_UNKNOWN, self.unknown, PAUSE_MAX);
        if self.is_verified {
            self.due = self.due.max(started + self.interval((started, now), options));
        }
        // One throttled verification is no news.
        if !self.is_verified || self.unknown > 1 {
            self.problem = failure;
        }
        let is_hopeless = self.unknown >= TRIES && now.since(self.unknown_since) >= UNKNOWN_FOR;
        (is_hopeless && !self.may_be_served).then_some(Event::Unanswered)
    }

    /// `verify` has said no.
    fn routed_elsewhere(&mut self, now: Instant, options: &ClaimOptions) -> Option<Event> {
        self.may_be_served = false;
        if core::mem::take(&mut self.is_verified) {
            (self.action, self.due, self.since) = (ClaimAction::Take, now, now);
            return Some(Event::Lost);
        }
        // The provider may apply calls asynchronously.
        let Attempt { accepted, first_accepted, last_accepted, .. } = self.attempt;
        let patience = doubled(RETAKE_AFTER, accepted, PAUSE_MAX);
        if now.since(last_accepted) >= patience {
            (self.action, self.due) = (ClaimAction::Take, now);
        } else {
            self.due = now + Duration(patience.0 / 4);
        }
        let is_overdue =
            accepted >= TRIES && first_accepted.is_some_and(|at| now.since(at) >= options.timeout);
        is_overdue.then(|| {
            self.problem =
                Some(format!("`take` succeeds, but `verify` still says no after {}", options.timeout));
            Event::Refused
        })
    }

    /// The time from the start of a verification to the next. It leaves room for the two calls of a repair.
    fn interval(&self, (started, now): (Instant, Instant), options: &ClaimOptions) -> Duration {
        let (every, repair) = (options.verify_every.0, now.since(started) + self.take_lasts);
        let usual = Duration(every.saturating_sub(repair.0 + every / 50).max(every / 2));
        if self.watch_until.is_some_and(|until| started < until) { usual.min(WATCH_EVERY) } else { usual }
    }
}
