//! When changes of the history are published.
//!
//! Publishing rewrites the files, and sends a new digest to all peers, whose heartbeat threads then check every address.
//! Thousands of addresses move in many small batches, so publishing each batch would slow down the failover itself.

use standin_core::time::{Duration, Instant};

/// The shortest time between two publications.
const INTERVAL: Duration = Duration::from_millis(100);
/// Changes wait for a pause, whose length grows by this with each recent move. So a small cluster hardly waits.
const PAUSE_PER_MOVE: Duration = Duration::from_millis(1);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// If no pause comes, a change waits for the length of so many.
const PAUSES_MAX: u64 = 10;
/// After so long without a move, earlier moves are no longer recent.
const RECENT_FOR: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub(super) struct Pacing {
    recent_moves: u64,
    last_move: Instant,
    unpublished: Option<Changes>,
    not_before: Instant,
}

#[derive(Clone, Copy, Debug)]
struct Changes {
    first: Instant,
    last: Instant,
}

impl Pacing {
    /// This node has recorded so many moves.
    pub(super) fn moved(&mut self, now: Instant, count: usize) {
        if now.since(self.last_move) > RECENT_FOR {
            self.recent_moves = 0;
        }
        self.recent_moves += count as u64;
        self.last_move = now;
    }

    pub(super) fn changed(&mut self, now: Instant) {
        self.unpublished.get_or_insert(Changes { first: now, last: now }).last = now;
    }

    /// None if everything is published.
    pub(super) fn due(&self) -> Option<Instant> {
        let Changes { first, last } = self.unpublished?;
        let pause = PAUSE_PER_MOVE.times(self.recent_moves).min(PAUSE_MAX);

        Some((last + pause).min(first + pause.times(PAUSES_MAX)).max(self.not_before))
    }

    pub(super) fn published(&mut self, now: Instant) {
        self.unpublished = None;
        self.not_before = now + INTERVAL;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(millis: u64) -> Instant {
        Instant::START + Duration::from_millis(millis)
    }

    fn record(pacing: &mut Pacing, millis: u64, count: usize) {
        pacing.moved(at(millis), count);
        pacing.changed(at(millis));
    }

    #[test]
    fn a_single_move_hardly_waits_even_after_an_earlier_mass_failover() {
        let mut pacing = Pacing::default();
        record(&mut pacing, 0, 5_000);
        pacing.published(at(1_000));
        assert_eq!(pacing.due(), None);

        record(&mut pacing, 60_000, 1);

        assert_eq!(pacing.due(), Some(at(60_001)));
    }

    #[test]
    fn a_mass_failover_is_published_after_its_last_batch() {
        let mut pacing = Pacing::default();
        for batch in 0..10 {
            record(&mut pacing, batch * 200, 500);
        }

        assert_eq!(pacing.due(), Some(at(2_800)));
    }

    #[test]
    fn moves_that_never_pause_are_published_after_ten_seconds() {
        let mut pacing = Pacing::default();
        for batch in 0..100 {
            record(&mut pacing, batch * 100, 50);
        }

        assert_eq!(pacing.due(), Some(at(10_000)));
    }
}
