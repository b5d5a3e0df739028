//! Measures this node's stalls and its round trips to the others, to compare them with what its timing tolerates.

use standin_base::time::{Duration, Instant};
use standin_leases::timing::Timing;

use super::config::Fence;

/// A stall is remembered for this long, unless a longer one follows.
const STALL_MEMORY: Duration = Duration::from_secs(60);
/// A round trip is the shortest of this many, so that a stall does not count as one.
const SAMPLES: u8 = 20;

/// The longest recent stall.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Stalls {
    /// The longest stall of this half of the memory, and of the two before.
    longest: [Duration; 3],
    period_ends: Instant,
}

impl Stalls {
    /// An input was handled so much later than a heartbeat was due.
    pub(super) fn record(&mut self, now: Instant, late: Duration) {
        if now >= self.period_ends {
            self.longest = [Duration::ZERO, self.longest[0], self.longest[1]];
            self.period_ends = now + Duration(STALL_MEMORY.0 / 2);
        }
        self.longest[0] = self.longest[0].max(late);
    }

    pub(super) fn longest(&self) -> Duration {
        self.longest.into_iter().max().unwrap_or_default()
    }
}

/// The round trip to one peer.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct RoundTrip {
    /// The shortest of the last complete series of samples, or any shorter one since.
    pub(super) time: Duration,
    shortest: Duration,
    samples: u8,
}

impl RoundTrip {
    pub(super) fn record(&mut self, time: Duration) {
        self.shortest = if self.samples == 0 { time } else { self.shortest.min(time) };
        self.samples = (self.samples + 1) % SAMPLES;
        self.time = if self.samples == 0 { self.shortest } else { self.time.min(time) };
    }
}

/// What a node's timing tolerates, and what the node has measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
#[non_exhaustive]
pub struct TimingStatus {
    /// The length of its lease.
    pub lease_ms: u32,
    /// The longest stall that costs neither its lease nor its addresses.
    pub tolerated_stall_ms: u32,
    /// The longest time by which it was late for a heartbeat in the last 60 to 90 seconds.
    pub longest_stall_ms: u32,
    /// The longest round trip with which the protocol works.
    pub tolerated_round_trip_ms: u32,
    /// The round trip to the most distant node that is up.
    pub round_trip_ms: u32,
}

impl TimingStatus {
    pub(super) fn new(timing: &Timing, fence: Fence, stall: Duration, round_trip: Duration) -> Self {
        Self {
            lease_ms: millis(timing.lease),
            tolerated_stall_ms: millis(fence.tolerated_stall(timing)),
            longest_stall_ms: millis(stall),
            tolerated_round_trip_ms: millis(timing.tolerated_round_trip()),
            round_trip_ms: millis(round_trip),
        }
    }

    /// Whether the timing tolerates what was measured.
    #[must_use]
    pub fn fits(&self) -> bool {
        self.misfit().is_none()
    }

    pub(super) fn misfit(&self) -> Option<Misfit> {
        let all = [
            Misfit {
                stall: false,
                measured_ms: self.round_trip_ms,
                tolerated_ms: self.tolerated_round_trip_ms,
            },
            Misfit { stall: true, measured_ms: self.longest_stall_ms, tolerated_ms: self.tolerated_stall_ms },
        ];
        all.into_iter().find(|one| one.measured_ms > one.tolerated_ms)
    }
}

/// A stall, or else a round trip, that is longer than the timing tolerates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Misfit {
    pub(super) stall: bool,
    pub(super) measured_ms: u32,
    pub(super) tolerated_ms: u32,
}

pub(super) fn millis(span: Duration) -> u32 {
    u32::try_from(span.0 / 1_000).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::TimingProfile;

    #[test]
    fn a_stall_is_remembered_for_a_minute() {
        let (mut stalls, second) = (Stalls::default(), |at: u64| Instant(at * 1_000_000));
        let remembered = (0..200).filter(|at| {
            stalls.record(second(*at), Duration::from_millis(if *at == 29 { 40 } else { 1 }));
            stalls.longest() == Duration::from_millis(40)
        });
        assert_eq!(remembered.collect::<Vec<_>>(), (29..90).collect::<Vec<_>>());
    }

    #[test]
    fn address_lifetimes_limit_the_stall_that_a_long_timing_tolerates() {
        let timing = TimingProfile::Failover(Duration::from_secs(5)).timing();
        let status = |fence| TimingStatus::new(&timing, fence, Duration::from_secs(1), Duration::ZERO);
        assert!(status(Fence::Packets).fits() && status(Fence::Guard).fits());
        assert_eq!(status(Fence::Kernel).tolerated_stall_ms, 500);
        assert!(!status(Fence::Kernel).fits());
    }

    #[test]
    fn only_a_lasting_delay_is_a_round_trip() {
        let (mut trip, ms) = (RoundTrip::default(), Duration::from_millis);
        (0..SAMPLES * 2).for_each(|index| trip.record(ms(if index % 10 == 0 { 1 } else { 90 })));
        assert_eq!(trip.time, ms(1));
        (0..SAMPLES).for_each(|_| trip.record(ms(90)));
        assert_eq!(trip.time, ms(90));
    }
}
