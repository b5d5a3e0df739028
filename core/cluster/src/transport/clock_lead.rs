//! Notices when a peer's clock leaps ahead of this node's. All do when this host resumes from a pause that its own clock has
//! not counted, as a virtual machine may.

use standin_base::time::{Duration, Instant};

/// A leap is at least this long, in microseconds.
const LEAP: i64 = 300_000;
/// The estimate follows the samples by one part in so many of the time that passes: enough for drift, but not for a queue.
const SLEW: u64 = 50;
/// Samples that stay a leap below the estimate for so long show that the peer's clock has stood still. Those from a queue rise.
const LAG_CONFIRMED: Duration = Duration::from_secs(2);

/// How far a peer's clock is ahead of this node's.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct ClockLead {
    /// When the last sample arrived, and the estimate in microseconds.
    estimate: Option<(Instant, i64)>,
    /// The first of a series of similar samples far below the estimate, and when it arrived.
    #[cfg_attr(feature = "serde", serde(default))]
    lag: Option<(Instant, i64)>,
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
        let similar = self.lag.filter(|(_, first)| first.abs_diff(sample) < LEAP.unsigned_abs());
        self.lag = (lead.saturating_sub(sample) >= LEAP).then(|| similar.unwrap_or((now, sample)));
        if self.lag.take_if(|(since, _)| now.since(*since) >= LAG_CONFIRMED).is_some() {
            lead = sample;
        }
        self.estimate = Some((now, lead));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The local time of the peer's second 100, after heartbeats that were sent and read in these seconds.
    fn second_100(heartbeats: &[(u64, u64)]) -> u64 {
        let mut lead = ClockLead::default();
        heartbeats.iter().for_each(|(sent, read)| lead.sample(Instant(read * 1_000_000), sent * 1_000_000));
        lead.local_time(100_000_000).unwrap().0 / 1_000_000
    }

    #[test]
    fn a_clock_that_has_stood_still_is_followed_but_a_queue_is_not() {
        assert_eq!(second_100(&[(1, 1), (2, 42), (3, 43)]), 100);
        assert_eq!(second_100(&[(1, 1), (2, 42), (3, 43), (4, 44)]), 140);
        // This node stalls again while it reads the heartbeats that have waited.
        assert_eq!(second_100(&[(1, 1), (2, 22), (3, 42), (4, 42)]), 100);
    }
}
