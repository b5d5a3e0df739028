//! Measures for how long this node was kept from running.

use standin_base::time::{Duration, Instant};

/// A stall is remembered for this long, unless a longer one follows.
const STALL_MEMORY: Duration = Duration::from_secs(60);

/// The longest recent stall.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Stalls {
    /// The longest stall of this half of the memory, and of the two before.
    longest: [Duration; 3],
    period_ends: Instant,
}

impl Stalls {
    /// An input was handled so much later than a heartbeat was due.
    pub(crate) fn record(&mut self, now: Instant, late: Duration) {
        if now >= self.period_ends {
            self.longest = [Duration::ZERO, self.longest[0], self.longest[1]];
            self.period_ends = now + Duration(STALL_MEMORY.0 / 2);
        }
        self.longest[0] = self.longest[0].max(late);
    }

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
        let (mut stalls, second) = (Stalls::default(), |at: u64| Instant(at * 1_000_000));
        let remembered = (0..200).filter(|at| {
            stalls.record(second(*at), Duration::from_millis(if *at == 29 { 40 } else { 1 }));
            stalls.longest() == Duration::from_millis(40)
        });
        assert_eq!(remembered.collect::<Vec<_>>(), (29..90).collect::<Vec<_>>());
    }
}
