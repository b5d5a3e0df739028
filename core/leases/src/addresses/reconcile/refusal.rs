//! The back-off for one address that this host could not serve, because its kernel or an event script has *refused* it.
//!
//! A failure that *counts* starts up to three periods, which double with each failure, `DOUBLINGS_MAX` times at most:
//!
//! | until | effect | ended early by |
//! |---|---|---|
//! | `retry_at` | the address is not retried | `bring_retry_forward`, `end_backoff` |
//! | `useless_until`, the regular retry | if withheld, it has the lowest rank | `end_backoff` |
//! | `withheld_until`, ten times as long | it is *withheld*: its rank is lowered | `stop_withholding`, `end_backoff` |
//!
//! The leader gives an address to a host with the highest [rank](crate::ranks) for it. From the top, those used here are
//! `LastResort`, `Impaired` and `Useless`. A rank only influences that choice, and never removes an address.
//!
//! `Reconciler` (`reconcile.rs`) keeps one `Refusal` for each such address until it is accepted, and polls it at its
//! `next_deadline`. Recordings store the fields, which is why two of them use [`Instant::NEVER`] and not `None`.
//!
//! At first the host is useless for 1 s and impaired until 10 s have passed; at most, for 16 s and 160 s. Once it has added the
//! address, the back-off ends for the rest of the address's group too.

use standin_base::time::{Duration, Instant};

use super::Gate;
use crate::ranks::Rank;

/// For how long a refused address is withheld, the first time.
const WITHHELD: Duration = Duration::from_secs(10);
/// How soon a refused address is retried if it stays assigned here, the first time.
pub(super) const RETRY: Duration = Duration::from_secs(1);
/// How often [`WITHHELD`] and [`RETRY`] double.
const DOUBLINGS_MAX: u32 = 4;
/// How long after its last failure the host may get a *turn*: it stops withholding the address early, to find out whether the
/// fault is repaired. This equals the longest wait for a regular retry.
const TURN_AFTER: Duration = RETRY.times(1 << DOUBLINGS_MAX);
/// The kernel's first failure is retried after this, and does not count: an interface may just have come or gone.
pub(super) const QUICK_RETRY: Duration = Duration::from_millis(10);

/// An address that this host could not serve.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Refusal {
    /// True if the kernel has the address but a script has failed, false if the kernel has refused it.
    by_script: bool,
    /// Until when the address is withheld, or [`Instant::NEVER`] if it is not withheld.
    #[cfg_attr(feature = "serde", serde(alias = "until"))]
    withheld_until: Instant,
    /// When the address is retried if it stays assigned here, or [`Instant::NEVER`] if it may be tried now.
    #[cfg_attr(feature = "serde", serde(alias = "retry"))]
    retry_at: Instant,
    /// How many failures have counted.
    count: u32,
    /// A failure before this does not count. Once the retry has been brought forward, this is its regular time.
    #[cfg_attr(feature = "serde", serde(default))]
    counts_from: Instant,
    /// Until its back-off allows another attempt, the host is useless for the address. Attempts that are brought forward do
    /// not end that, or hosts that all refuse it would trade it every second.
    #[cfg_attr(feature = "serde", serde(default))]
    useless_until: Option<Instant>,
    /// The host gets no [turn](TURN_AFTER) before this.
    #[cfg_attr(feature = "serde", serde(default, alias = "turn"))]
    earliest_turn: Instant,
    /// The time of the last failure that has counted.
    #[cfg_attr(feature = "serde", serde(default, alias = "failed"))]
    failed_at: Instant,
}

impl Refusal {
    /// The kernel's first failure does not count, and withholds nothing.
    pub(super) fn after_first_kernel_failure(now: Instant) -> Self {
        Self {
            by_script: false,
            withheld_until: Instant::NEVER,
            retry_at: now + QUICK_RETRY,
            count: 0,
            counts_from: now,
            useless_until: None,
            earliest_turn: now,
            failed_at: now,
        }
    }

    /// A failure at `gate` that counts. It replaces the `earlier` refusal of the address, and starts all periods anew.
    pub(super) fn after_counted_failure(now: Instant, earlier: Option<&Self>, gate: Gate) -> Self {
        let by_script = gate == Gate::Script;
        let earlier_count = earlier.map_or(0, |refusal| refusal.count);
        let factor = 1 << earlier_count.min(DOUBLINGS_MAX);
        let retry_at = now + RETRY.times(factor);
        Self {
            by_script,
            withheld_until: now + WITHHELD.times(factor),
            retry_at,
            count: earlier_count.saturating_add(1),
            counts_from: now,
            // A host whose script has failed still has the address, and may serve some clients.
            useless_until: if by_script { None } else { Some(retry_at) },
            earliest_turn: now,
            failed_at: now,
        }
    }

    /// What has refused the address.
    pub(super) const fn gate(&self) -> Gate {
        if self.by_script { Gate::Script } else { Gate::Kernel }
    }

    /// When the next of the three periods ends; `None` if all have ended.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let deadline =
            self.withheld_until.min(self.retry_at).min(self.useless_until.unwrap_or(Instant::NEVER));
        (deadline != Instant::NEVER).then_some(deadline)
    }

    /// Ends all three periods. The count stays, so a further failure has a longer back-off.
    pub(super) fn end_backoff(&mut self, now: Instant) {
        self.withheld_until = Instant::NEVER;
        self.useless_until = None;
        self.retry_at = self.retry_at.min(now);
        // Otherwise the next failure could go uncounted, and this host would keep an address that it cannot add.
        self.counts_from = self.counts_from.min(now);
    }
}

/// Retries.
impl Refusal {
    /// Whether the address must not be added before its retry is due.
    pub(super) fn delays_adding(&self) -> bool {
        !self.by_script && self.retry_at != Instant::NEVER
    }

    /// Returns true once when the retry is due. From then on the address may be tried at any time.
    pub(super) fn take_due_retry(&mut self, now: Instant) -> bool {
        let is_due = now >= self.retry_at;
        if is_due {
            self.retry_at = Instant::NEVER;
        }
        is_due
    }

    /// Makes the retry due within [`RETRY`], and returns its time.
    ///
    /// Call it only once, right after a failure: `retry_at` must be the regular time, not an earlier one or `Instant::NEVER`.
    pub(super) fn bring_retry_forward(&mut self, now: Instant) -> Instant {
        self.counts_from = self.retry_at;
        self.retry_at = self.retry_at.min(now + RETRY);
        self.retry_at
    }

    /// Whether the retry has been brought forward, and its regular time has not come yet. A failure then does not count.
    pub(super) fn is_before_regular_retry(&self, now: Instant) -> bool {
        now < self.counts_from
    }

    /// An attempt that was brought forward has failed, so the retry returns to its regular time.
    pub(super) const fn after_failed_early_retry(&self) -> Self {
        Self { retry_at: self.counts_from, ..*self }
    }
}

/// The lowered rank.
impl Refusal {
    pub(super) fn is_withheld(&self) -> bool {
        self.withheld_until != Instant::NEVER
    }

    /// Whether the address is withheld, and not because of a script.
    pub(super) fn is_withheld_for_kernel_failure(&self) -> bool {
        !self.by_script && self.is_withheld()
    }

    /// The host's highest rank for the address, for as long as it [is withheld](Self::is_withheld).
    pub(super) const fn rank_while_withheld(&self) -> Rank {
        if self.useless_until.is_some() {
            Rank::Useless
        } else if self.by_script {
            Rank::LastResort
        } else {
            Rank::Impaired
        }
    }

    /// Ends the two periods that lower the rank, as far as they are over. Returns how many have ended.
    pub(super) fn end_due_rank_periods(&mut self, now: Instant) -> u64 {
        let mut ended = 0;
        if self.useless_until.is_some_and(|until| now >= until) {
            self.useless_until = None;
            ended += 1;
        }
        if now >= self.withheld_until {
            self.stop_withholding();
            ended += 1;
        }
        ended
    }

    /// Gives the host no [turn](TURN_AFTER) before `until`.
    pub(super) const fn postpone_turn(&mut self, until: Instant) {
        self.earliest_turn = until;
    }

    /// Whether the host may have its [turn](TURN_AFTER) now.
    pub(super) fn is_turn_due(&self, now: Instant) -> bool {
        now >= self.earliest_turn && now >= self.failed_at + TURN_AFTER
    }

    /// Restores the rank. The retry and the count stay as they are.
    pub(super) const fn stop_withholding(&mut self) {
        self.withheld_until = Instant::NEVER;
    }
}
