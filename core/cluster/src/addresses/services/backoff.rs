//! For how long a node leaves addresses to others after their service has failed on it.

use alloc::string::String;

use standin_base::time::{Duration, Instant};

/// The time after the first failure, which doubles up to four times.
const WITHHELD: Duration = Duration::from_secs(30);
/// The same until a unit is started again, if no other node has taken the address.
const RETRY: Duration = Duration::from_secs(2);
/// A service that has recovered on the holder must work this long.
const STABLE: Duration = Duration::from_secs(5);
/// Failures further apart than this are counted anew.
const FORGOTTEN: Duration = Duration::from_secs(1_200);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Backoff {
    doublings: u32,
    failed: Option<Instant>,
    until: Instant,
    /// Set while the addresses are withheld.
    pub(super) problem: Option<String>,
}

impl Backoff {
    /// Counts a failure, and returns when to try again on this node.
    pub(super) fn fail(&mut self, now: Instant, problem: String) -> Instant {
        let is_repeated = self.failed.replace(now).is_some_and(|last| now.since(last) < FORGOTTEN);
        self.doublings = if is_repeated { (self.doublings + 1).min(4) } else { 0 };
        (self.until, self.problem) = (now + WITHHELD.times(1 << self.doublings), Some(problem));
        now + RETRY.times(1 << self.doublings)
    }

    pub(super) fn recover(&mut self, now: Instant) {
        self.until = now + STABLE;
    }

    /// Ends the back-off when it is due, unless the service `is_down` on the holder. Returns when to call again.
    pub(super) fn poll(&mut self, now: Instant, is_down: bool) -> Instant {
        self.problem.take_if(|_| now >= self.until && !is_down);
        if self.problem.is_some() && now < self.until { self.until } else { Instant::NEVER }
    }
}
