//! Detects a peer whose clock runs too fast or too slow. Leases are safe only while clocks keep their rate, so the
//! caller warns if two differ by more than 1 %. No decision of the protocol depends on this file.
//!
//! Each node sends the reading of its clock at least once a minute. A *sample* is the difference between the receiver's
//! clock and that reading, and its change over time gives the rate. A sample also includes the message's delay, which
//! can reach a minute. So samples are taken in batches of three, and only the least delayed one of each batch counts.
//!
//! # Context
//!
//! The callers keep one `ClockRate` for each peer: see `transport/peers.rs` in `core/cluster`, and
//! `machine/who_serves/which_rules.rs` in `core/ctdb`. The field `.0` of an `Instant` or a `Duration` is in microseconds.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

/// How often a node sends the reading of its clock.
pub const READING_INTERVAL: Duration = Duration::from_secs(60);
/// A reading that arrives sooner after the last sample is ignored. It would mostly measure the messages' delays.
const SAMPLE_INTERVAL_MIN: Duration = Duration::from_secs(30);
/// How many samples compete for being the least delayed one.
const BATCH_SIZE: usize = 3;
/// The largest difference between the rates of two clocks that is not reported, in parts per million.
///
/// This is 1 %, the drift that the margin of a grant allows each clock (`with_drift` in `timing.rs`).
const TOLERATED_PPM: u32 = 10_000;

/// One comparison of a peer's clock with this node's.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Sample {
    received_at: Instant,
    /// How far the peer's reading was behind this node's clock, in microseconds. The message's delay adds to this.
    lag: i64,
}

/// Measures the rate of one peer's clock, for as long as that peer stays connected.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ClockRate {
    /// The least delayed sample of the last complete batch.
    #[cfg_attr(feature = "serde", serde(alias = "before"))]
    baseline: Option<Sample>,
    /// The samples since that batch.
    #[cfg_attr(feature = "serde", serde(alias = "words"))]
    batch: Vec<Sample>,
    /// Whether a wrong rate has been returned already.
    #[cfg_attr(feature = "serde", serde(alias = "told"))]
    is_reported: bool,
}

impl ClockRate {
    /// Records a reading of the peer's clock, in microseconds.
    ///
    /// The first time that the rates differ too much, returns by how many parts per million the peer's clock runs fast.
    /// The result is negative for a clock that runs slow, or that has stalled for a while.
    pub fn record_reading(&mut self, now: Instant, peer_clock: u64) -> Option<i32> {
        let last_sample = self.batch.last().or(self.baseline.as_ref());
        if last_sample.is_some_and(|sample| now.since(sample.received_at) < SAMPLE_INTERVAL_MIN) {
            return None;
        }

        // The clocks count from different moments, so either may be ahead.
        let lag = now.0.wrapping_sub(peer_clock).cast_signed();
        self.batch.push(Sample { received_at: now, lag });
        if self.batch.len() < BATCH_SIZE {
            return None;
        }

        // The first batch only sets the baseline.
        let least_delayed = self.batch.drain(..).min_by_key(|sample| sample.lag)?;
        let previous_baseline = self.baseline.replace(least_delayed)?;

        let gain = gain_ppm(previous_baseline, least_delayed)?;
        if gain.unsigned_abs() <= TOLERATED_PPM || self.is_reported {
            return None;
        }

        self.is_reported = true;
        Some(gain)
    }
}

/// By how many parts per million the peer's clock has gained on this node's between two samples; `None` if the time
/// between them does not fit into an `i64`. The arithmetic saturates, because a peer can send any reading.
fn gain_ppm(earlier: Sample, later: Sample) -> Option<i32> {
    let elapsed = later.received_at.since(earlier.received_at);
    let elapsed_micros = i64::try_from(elapsed.0).ok()?.max(1);
    // A clock that runs fast falls less and less behind, so its lag shrinks.
    let gained_micros = earlier.lag.saturating_sub(later.lag);

    let ppm = gained_micros.saturating_mul(1_000_000) / elapsed_micros;
    Some(ppm.clamp(i32::MIN.into(), i32::MAX.into()) as i32)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rates that are reported for a clock that is right for `correct_minutes`, and then gains `ppm`. The peer
    /// sends a reading every minute, one for each of the delays.
    fn reported_rates(correct_minutes: u64, ppm: i64, delays_in_millis: &[u64]) -> Vec<i32> {
        let wrong_from = correct_minutes * READING_INTERVAL.0;
        // Any value will do: a constant difference between the clocks must not matter.
        let initial_offset = 77;
        let mut rate = ClockRate::default();
        let mut reported = Vec::new();

        for (minute, delay) in delays_in_millis.iter().enumerate() {
            let sent_at = minute as u64 * READING_INTERVAL.0;
            let gained = sent_at.saturating_sub(wrong_from) as i64 * ppm / 1_000_000;
            let peer_clock = sent_at.saturating_add_signed(gained) + initial_offset;

            if let Some(gain) = rate.record_reading(Instant(sent_at + delay * 1_000), peer_clock) {
                reported.push(gain);
            }
        }
        reported
    }

    #[test]
    fn a_clock_that_runs_too_fast_or_too_slow_is_reported_once() {
        assert_eq!(reported_rates(0, 20_000, &[1; 20]), [20_000]);
        assert_eq!(reported_rates(0, -30_000, &[1; 20]), [-30_000]);
    }

    #[test]
    fn a_clock_that_goes_wrong_after_a_week_is_reported() {
        assert_eq!(reported_rates(9_999, 50_000, &[1; 10_020]).len(), 1);
    }

    #[test]
    fn a_clock_within_the_tolerance_is_not_reported() {
        assert!(reported_rates(0, 9_000, &[1; 30]).is_empty());
    }

    #[test]
    fn long_delays_of_two_readings_in_three_are_not_taken_for_a_wrong_rate() {
        let delays = [25_000, 1, 20_000, 29_000, 15_000, 1, 29_000, 29_000, 2];
        assert!(reported_rates(0, 0, &delays).is_empty());
    }

    #[test]
    fn a_clock_that_shows_anything_breaks_nothing() {
        let readings = [0, u64::MAX, 1, u64::MAX / 2, 0, 1 << 62, 7, 3 << 62];

        for interval in [0, 1, SAMPLE_INTERVAL_MIN.0, u64::MAX / 8] {
            let mut rate = ClockRate::default();
            for (index, peer_clock) in readings.into_iter().enumerate() {
                rate.record_reading(Instant(index as u64 * interval), peer_clock);
            }
        }
    }
}
