//! Limits a recurring pass over thousands of addresses to a twentieth of the daemon's time.

use std::time::{Duration, Instant};

/// A pass may also have been long because the host has stalled.
const PAUSE_MAX: Duration = Duration::from_secs(2);

/// When to look again: the longer it took, the later.
#[derive(Debug, Default)]
pub(crate) struct Pace {
    took: Duration,
    ended: Option<Instant>,
}

impl Pace {
    /// Looks, unless it is too early. What has changed since is seen after the next input then: there are ten a
    /// second at least by leases, and one otherwise.
    pub(crate) fn look(&mut self, look: impl FnOnce()) {
        let began = Instant::now();
        if self.ended.is_some_and(|ended| began < ended + PAUSE_MAX.min(19 * self.took)) {
            return;
        }
        look();
        self.took = began.elapsed();
        self.ended = Some(began + self.took);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_look_is_not_repeated_at_once() {
        let (mut pace, mut looks) = (Pace::default(), 0);
        let began = Instant::now();
        while looks == 0 || began.elapsed() < Duration::from_millis(50) {
            pace.look(|| {
                looks += 1;
                std::thread::sleep(Duration::from_millis(1));
            });
        }
        assert!((1..=3).contains(&looks), "{looks}");
    }
}
