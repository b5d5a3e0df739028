//! The claim of one address that this node holds: which call is next and when, given the results so far.
//!
//! The address is added to the kernel first, and hooks and routes do not wait for the claim. Client resets do.
//! The claim in turn waits, for up to 2 s, only for units that have lately failed here. If they fail again, the provider
//! still routes the address to the former holder.
//!
//! | call | yes | no | unknown |
//! |---|---|---|---|
//! | `take` | `verify` at once | a refusal: retry after 0.5 s | retry after 1 s |
//! | `verify`, not yet served | served | the provider may be asynchronous: ask again after 0.5 s, and repeat `take` after 2 s | retry after 1 s |
//! | `verify`, served | next verification | not served: `take` at once | still served: retry after 1 s, but no sooner than usual |
//!
//! Pauses double with each repetition, up to 15 s. A served address is verified every 1.5 s for 65 s. That period
//! begins again when another node has had the address too, as in a pair that reunites. Afterwards the interval is
//! `verify-every`, less the time of the last `verify` and `take`, so that a repair ends within it. If
//! `verify-after-move` is raised, the pauses of the first minute grow up to it, and so do those while a move is
//! awaited.
//!
//! A failed `take` is followed by a `verify` if an earlier one was accepted, or if it has timed out after another
//! unknown result: the provider may have made the move anyway. The first refusal is followed by one too.
//!
//! An unverified address stays in the heartbeat's list of addresses that are still *coming*. Other nodes therefore do
//! not count it as served in their status, history or handover. The details of failing calls travel on the streams.

use alloc::format;

use standin_base::failure::Failure;
use standin_base::time::{Duration, Instant};

use crate::api::claim_types::{ClaimAction, ClaimOptions, ClaimResult};

/// For this long after a move, a call of a former holder is likely to arrive late. It is a minute, with a margin.
const WATCH_FOR: Duration = Duration::from_secs(65);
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
/// The longest that a node waits for the provider before another one tries.
const WAIT_MAX: Duration = Duration::from_secs(3_600);
/// A move that took longer than this has probably met an outage of the provider.
const LAST_MOVE_MAX: Duration = Duration::from_secs(300);
/// The longest that the first `take` waits for units which have failed here before. They may need the claim to start.
const START_AWAITED_FOR: Duration = Duration::from_secs(2);
const START_POLLED_EVERY: Duration = Duration::from_millis(20);
/// A claim that is lost again within this time, plus two verifications, is being taken by another holder.
const CONTESTED_WITHIN: Duration = Duration::from_secs(2);
/// It is shorter than [`WATCH_FOR`], so the partner notices the next `take` at once.
const IMPAIRED_PAUSE_MAX: Duration = Duration::from_secs(60);

/// A host of a divided pair, in which both keep taking a claim.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Contender {
    /// The earlier one in the node list. It never pauses.
    First,
    Second,
    /// It knows that it cannot serve all clients.
    Impaired,
}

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
    /// No call has had an answer for a long time, and the provider has never confirmed that it routes the address here.
    Unanswered,
}

/// What suggests that the provider is slow. A node that gives up too early has the next one undo its move, so each of
/// these makes it wait longer.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Experience {
    /// How often this node has given the address up since it last verified it.
    pub(super) own_failures: u32,
    pub(super) other_node_failed: bool,
    /// How long the provider needed for this node's last move.
    pub(super) last_move: Duration,
}

impl Experience {
    /// How long to wait in place of `first`.
    fn extend(self, first: Duration) -> Duration {
        let times = self.own_failures.saturating_add(if self.other_node_failed { 3 } else { 1 });
        doubled(first, times, WAIT_MAX)
    }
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
    pub(super) problem: Option<Failure>,
    /// The provider may route the address here, although that is not verified.
    may_be_served: bool,
    attempt: Attempt,
    /// Unknown results in a row, and when the first of those calls started.
    pub(super) unknown: u32,
    unknown_since: Instant,
    /// Until when it is verified often; none before the first verification.
    watch_until: Option<Instant>,
    /// How long the last accepted `take` has run.
    take_lasts: Duration,
    /// When a failed `take` is repeated, while a `verify` finds out whether an earlier one has been applied.
    #[cfg_attr(feature = "serde", serde(default))]
    retake_at: Option<Instant>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) experience: Experience,
    /// How often in a row the claim has been lost soon after its repair, and when it was last repaired.
    #[cfg_attr(feature = "serde", serde(default))]
    losses: u32,
    #[cfg_attr(feature = "serde", serde(default))]
    repaired: Instant,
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
            retake_at: None,
            experience: Experience::default(),
            losses: 0,
            repaired: now,
        }
    }

    pub(super) const fn may_be_served(&self) -> bool {
        self.may_be_served
    }

    /// For how long the provider has had an accepted `take` that is not verified yet.
    pub(super) fn pending_for(&self, now: Instant) -> Option<Duration> {
        self.attempt.first_accepted.map(|at| now.since(at))
    }

    /// Delays the `take` that is due because a verified address was lost.
    pub(super) fn postpone_repair(&mut self, now: Instant) {
        if self.action == ClaimAction::Take && self.watch_until.is_some() && self.due <= now {
            self.due = now + AFTER_UNKNOWN;
        }
    }

    /// Whether the provider has refused `take` often enough, and has accepted none.
    pub(super) const fn is_refused(&self) -> bool {
        self.attempt.refused >= TRIES && self.attempt.accepted == 0 && !self.may_be_served
    }

    /// Whether a verified address was lost, and is not verified again yet.
    pub(super) const fn is_lost(&self) -> bool {
        self.losses > 0 && !self.is_verified
    }

    /// Whether the address was lost repeatedly, and the pause that doubles with each of those losses is not over.
    pub(super) fn is_contested(&self, now: Instant, contender: Contender) -> bool {
        let pause = match contender {
            Contender::First => return false,
            Contender::Second => doubled(RETAKE_AFTER, self.losses, PAUSE_MAX),
            Contender::Impaired => doubled(PAUSE_MAX, self.losses, IMPAIRED_PAUSE_MAX),
        };
        self.losses > 1 && now.since(self.since) < pause
    }

    /// Delays the first `take` for a moment, unless it has waited for long enough.
    pub(super) fn postpone_first_take(&mut self, now: Instant) {
        if self.due <= now && now.since(self.since) < START_AWAITED_FOR {
            self.due = now + START_POLLED_EVERY;
        }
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

    /// Takes in the result of the call that `started` then, with its `failure`, and schedules the next.
    pub(super) fn finished(
        &mut self,
        (started, now): (Instant, Instant),
        (result, failure): (ClaimResult, Option<Failure>),
        options: &ClaimOptions,
    ) -> Option<Event> {
        if let Some(due) = self.retake_at.take().filter(|_| result != ClaimResult::Yes) {
            (self.action, self.due) = (ClaimAction::Take, due.max(now));
            return self.judge_delay(now, options).filter(|_| result == ClaimResult::No);
        }
        let take_failed = self.action == ClaimAction::Take && result != ClaimResult::Yes;
        let failure = failure.map(|failure| failure.of_call(self.action.name()));
        if result != ClaimResult::Unknown
            && core::mem::take(&mut self.unknown) > 0
            && self.attempt.refused == 0
        {
            self.problem = None;
        }
        let event = match (self.action == ClaimAction::Take, result) {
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
                if !self.is_verified {
                    self.repaired = now;
                }
                (self.attempt, self.problem, self.may_be_served) = (Attempt::default(), None, true);
                self.due = started + self.interval((started, now), options);
                (!core::mem::replace(&mut self.is_verified, true)).then_some(Event::Verified)
            }
            (false, ClaimResult::No) => self.routed_elsewhere(now, options),
        };
        // A provider may reject further calls during a move, or finish one whose call was killed.
        let is_pending = self.attempt.first_accepted.is_some();
        let has_timed_out = self.unknown > 1 && now.since(started) >= options.timeout;
        // It may also route the address here already, although this node has lost the right to change that.
        let is_first_refusal = result == ClaimResult::No && self.attempt.refused == 1;
        if take_failed && (is_pending || has_timed_out || is_first_refusal) {
            self.retake_at = Some(self.due.max(now + self.spacing(now, options)));
            (self.action, self.due) = (ClaimAction::Verify, now);
        }
        if is_pending && matches!(event, Some(Event::Refused | Event::Unanswered)) {
            let problem = self.problem.clone();
            let is_overdue = self.judge_delay(now, options);
            if self.may_be_served && event == Some(Event::Unanswered) {
                // `verify` has not said no.
                self.problem = problem;
            }
            return is_overdue.and(event);
        }
        event
    }

    /// Reports a provider that has not applied an accepted `take` in time, and later gives up on it.
    fn judge_delay(&mut self, now: Instant, options: &ClaimOptions) -> Option<Event> {
        let waited = self.pending_for(now)?;
        if waited < options.timeout || self.attempt.accepted < TRIES && waited < UNKNOWN_FOR {
            return None;
        }
        self.problem = Some(Failure::private(format!(
            "`take` succeeded, but `verify` still says no after {}; if the provider is that slow, raise `timeout` in [claims]",
            options.timeout
        )));
        let first = options.move_timeout().max(self.experience.last_move.min(LAST_MOVE_MAX).times(2));
        (waited >= self.experience.extend(first)).then_some(Event::Refused)
    }

    fn unanswered(
        &mut self,
        (started, now): (Instant, Instant),
        failure: Option<Failure>,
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
        let is_hopeless =
            self.unknown >= TRIES && now.since(self.unknown_since) >= self.experience.extend(UNKNOWN_FOR);
        let is_unconfirmed = !self.may_be_served || self.attempt.first_accepted.is_some();
        (is_hopeless && is_unconfirmed).then_some(Event::Unanswered)
    }

    /// `verify` has said no.
    fn routed_elsewhere(&mut self, now: Instant, options: &ClaimOptions) -> Option<Event> {
        self.may_be_served = false;
        if core::mem::take(&mut self.is_verified) {
            let is_repeated =
                now.since(self.repaired) < CONTESTED_WITHIN + options.verify_after_move.times(2);
            self.losses = if is_repeated { self.losses.saturating_add(1) } else { 1 };
            (self.action, self.due, self.since) = (ClaimAction::Take, now, now);
            return Some(Event::Lost);
        }
        // The provider may apply calls asynchronously.
        let Attempt { accepted, last_accepted, .. } = self.attempt;
        let (pause, spacing) = (doubled(RETAKE_AFTER, accepted, PAUSE_MAX), self.spacing(now, options));
        if now.since(last_accepted) >= pause.max(spacing.times(2)) {
            (self.action, self.due) = (ClaimAction::Take, now);
        } else {
            self.due = now + Duration(pause.0 / 4).max(spacing);
        }
        self.judge_delay(now, options)
    }

    /// The least pause between calls while a move is awaited. It grows, so that a quick move is still noticed soon.
    fn spacing(&self, now: Instant, options: &ClaimOptions) -> Duration {
        options.spacing().unwrap_or_default().min(Duration(now.since(self.since).0 / 2))
    }

    /// The time from the start of a verification to the next. It leaves room for the two calls of a repair.
    fn interval(&self, (started, now): (Instant, Instant), options: &ClaimOptions) -> Duration {
        let (every, repair) = (options.verify_every.0, now.since(started) + self.take_lasts);
        let usual = Duration(every.saturating_sub(repair.0 + every / 50).max(every / 2));
        let Some(until) = self.watch_until.filter(|until| started < *until) else { return usual };
        // Most late calls arrive just after the move, so the first pauses are short even with a quota.
        let watched = Duration(WATCH_FOR.0.saturating_sub(until.since(started).0));
        let growing = watched.times(2).max(ClaimOptions::default().verify_after_move);
        usual.min(growing).min(options.verify_after_move)
    }
}
