//! Keeps the recorder's threads off the processors while the daemon handles a burst of inputs, such as the failover of
//! thousands of addresses. A low priority is not enough: cores share caches and execution units.

use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

/// A burst is over after this time without a full batch of records.
const QUIET: Duration = Duration::from_millis(250);
const WAIT_MAX: Duration = Duration::from_secs(5);
/// An idle daemon also fills a batch every few seconds, and pays for these wake-ups each time.
const POLL_EVERY: Duration = Duration::from_millis(125);

/// Shared by the heartbeat thread, which never waits for it, and the recorder's threads.
pub(super) struct Burst {
    origin: Instant,
    /// Milliseconds after `origin`.
    ends: AtomicU64,
    bytes: AtomicU64,
}

impl Burst {
    pub(super) fn new() -> Self {
        Self { origin: Instant::now(), ends: AtomicU64::new(0), bytes: AtomicU64::new(0) }
    }

    /// A batch of records has filled up.
    pub(super) fn extend(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        self.ends.store((self.origin.elapsed() + QUIET).as_millis() as u64, Ordering::Relaxed);
    }

    /// The bytes that bursts have added to the ring.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns when the burst is over, when [`bytes`](Self::bytes) reaches `limit`, or when the work `is_urgent`.
    pub(super) fn wait(&self, limit: u64, is_urgent: impl Fn() -> bool) {
        let began = Instant::now();
        while self.origin.elapsed() < Duration::from_millis(self.ends.load(Ordering::Relaxed))
            && self.bytes() < limit
            && began.elapsed() < WAIT_MAX
            && !is_urgent()
        {
            thread::sleep(POLL_EVERY);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// The number of polls, in each of which the burst goes on.
    fn polls(burst: &Burst, room: u64, urgent_at: u32) -> u32 {
        let polls = Cell::new(0);
        burst.wait(burst.bytes() + room, || {
            burst.bytes.fetch_add(100, Ordering::Relaxed);
            polls.set(polls.get() + 1);
            polls.get() == urgent_at
        });
        polls.get()
    }

    #[test]
    fn work_waits_only_during_a_burst_and_while_the_ring_has_room() {
        let burst = Burst::new();
        assert_eq!(polls(&burst, 300, 9), 0);
        burst.ends.store(u64::from(u32::MAX), Ordering::Relaxed);
        assert_eq!(polls(&burst, 300, 9), 3);
        assert_eq!(polls(&burst, 300, 2), 2);
    }
}
