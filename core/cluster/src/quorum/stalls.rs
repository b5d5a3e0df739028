//! Measures *stalls*: for how long this node was kept from running. The status compares the longest recent one with what
//! the timing tolerates. Safety does not depend on this, since the fence closes without the daemon.
//!
//! `Pace` (`timing.rs`) owns the `Stalls`. `node/inputs.rs` records through `Pace::record_stall`, and `Pace::timing_status`
//! reads the longest.

use standin_base::time::{Duration, Instant};

/// The length of one period. A stall is remembered for the rest of its period and two more, so for at least a minute.
const PERIOD: Duration = Duration::from_secs(30);

/// The longest recent stall.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Stalls {
    /// The longest stall of the current period, and of each of the two before.
    longest: [Duration; 3],
    period_ends: Instant,
}

impl Stalls {
    /// Records that an input was handled `late` after a heartbeat was due.
    ///
    /// Only this call starts a new period, so old stalls are forgotten only while new ones, however short, are recorded.
    pub(crate) fn record(&mut self, now: Instant, late: Duration) {
        if now >= self.period_ends {
            self.longest = [Duration::ZERO, self.longest[0], self.longest[1]];
            self.period_ends = now + PERIOD;
        }
        self.longest[0] = self.longest[0].max(late);
    }

    /// The longest stall that is still remembered.
    pub(crate) fn longest(&self) -> Duration {
        self.longest.into_iter().max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn a_stall_is_remembered_for_a_minute() {
        let long_stall = Duration::from_millis(40);
        let short_stall = Duration::from_millis(1);
        let mut stalls = Stalls::default();

        // The long stall is in the last second of a period, where it is remembered most briefly.
        let mut remembered = Vec::new();
        for second in 0..200 {
            let late = if second == 29 { long_stall } else { short_stall };
            stalls.record(Instant::START + Duration::from_secs(second), late);
            if stalls.longest() == long_stall {
                remembered.push(second);
            }
        }

        assert_eq!(remembered, Vec::from_iter(29..90));
    }
}
