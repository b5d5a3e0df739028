//! Notices when a peer's clock leaps ahead of this node's. All do when this host resumes from a pause that its own clock has
//! not counted, as a virtual machine may.

use standin_base::time::Instant;

/// A leap is at least this long, in microseconds.
const LEAP: i64 = 300_000;
/// The estimate follows the samples by one part in so many of the time that passes: enough for drift, but not for a queue.
const SLEW: u64 = 50;

/// How far a peer's clock is ahead of this node's.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct ClockLead {
    /// When the last sample arrived, and the estimate in microseconds.
    estimate: Option<(Instant, i64)>,
    pub(crate) last_leap: Option<Instant>,
}

impl ClockLead {
    /// A reading of the peer's clock as one of this node's. Heartbeats that have waited in a queue hardly shift it.
    pub(crate) fn local_time(&self, micros: u64) -> Option<Instant> {
        let (_, lead) = self.estimate?;
        Some(Instant(micros.saturating_add_signed(lead.saturating_neg())))
    }

    /// A heartbeat has arrived that was `sent` then by the peer's clock.
    pub(super) fn sample(&mut self, now: Instant, sent: u64) {
        let sample = sent.wrapping_sub(now.0).cast_signed();
        let (at, before) = self.estimate.unwrap_or((now, sample));
        let slew = (now.since(at).0 / SLEW).cast_signed();
        let mut lead = sample.clamp(before.saturating_sub(slew), before.saturating_add(slew));
        if sample.saturating_sub(lead) >= LEAP {
            (lead, self.last_leap) = (sample, Some(now));
        }
        self.estimate = Some((now, lead));
    }
}
