//! A node's stalls and round trips, compared with what its timing tolerates.

use standin_base::time::Duration;
use standin_leases::timing::Timing;

use super::config::Fence;

/// What a node's timing tolerates, and what the node has measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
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
    pub(crate) fn new(timing: &Timing, fence: Fence, stall: Duration, round_trip: Duration) -> Self {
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

    pub(crate) fn misfit(&self) -> Option<Misfit> {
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
pub(crate) struct Misfit {
    pub(crate) stall: bool,
    pub(crate) measured_ms: u32,
    pub(crate) tolerated_ms: u32,
}

pub(crate) fn millis(span: Duration) -> u32 {
    u32::try_from(span.0 / 1_000).unwrap_or(u32::MAX)
}

/// Continues a sentence about the node that has stalled.
pub(crate) fn describe_stall(length: Duration, tolerated: Duration) -> alloc::string::String {
    let seconds = |time: Duration| alloc::format!("{}.{:02} s", time.as_secs(), time.0 % 1_000_000 / 10_000);
    alloc::format!("stalled for {}; `timing` tolerates {}", seconds(length), seconds(tolerated))
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::api::config::TimingProfile;

    #[test]
    fn address_lifetimes_limit_the_stall_that_a_long_timing_tolerates() {
        let timing = TimingProfile::Failover(Duration::from_secs(5)).timing();
        let status = |fence| TimingStatus::new(&timing, fence, Duration::from_secs(1), Duration::ZERO);
        assert!(status(Fence::Packets).fits() && status(Fence::Guard).fits());
        assert_eq!(status(Fence::Kernel).tolerated_stall_ms, 500);
        assert!(!status(Fence::Kernel).fits());
    }
}
