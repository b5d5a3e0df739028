//! For how long this node has been able to see the cluster, and so to confirm the end of the history.

use standin_core::time::{Duration, Instant};

/// A running machine has an input more often than this.
const STALLED_AFTER: Duration = Duration::from_secs(2);
/// A node that has seen the cluster for so long has recorded what it had missed.
const CAUGHT_UP_AFTER: Duration = Duration::from_secs(3);

/// What this node can say of the time since the history's last event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Seen {
    /// It has seen the cluster for so long without a gap, and still does.
    For(Duration),
    /// It saw the cluster until so long ago.
    Ago(Duration),
    Never,
}

/// The latest time in which this node has had a lease, and has not stalled.
#[derive(Clone, Copy, Debug)]
pub(in crate::daemon::cluster) struct Sight {
    since: Instant,
    /// Another input may extend it.
    until: Instant,
    /// The last turn in which it had caught up.
    last_seen: Option<Instant>,
}

impl Sight {
    pub(super) const NONE: Self = Self { since: Instant::START, until: Instant::START, last_seen: None };

    /// To be called after each turn, with the time of its last input.
    pub(in crate::daemon::cluster) fn follow_lease(&mut self, now: Instant, lease_end: Option<Instant>) {
        if now >= self.until {
            self.since = now;
        }
        self.until = lease_end.map_or(Instant::START, |end| end.min(now + STALLED_AFTER));

        if self.has_caught_up(now) {
            self.last_seen = Some(now);
        }
    }

    pub(super) fn seen(self, now: Instant) -> Seen {
        if self.has_caught_up(now) {
            Seen::For(now.since(self.since))
        } else {
            self.last_seen.map_or(Seen::Never, |last| Seen::Ago(now.since(last)))
        }
    }

    fn has_caught_up(self, now: Instant) -> bool {
        now < self.until && now.since(self.since) >= CAUGHT_UP_AFTER
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant(seconds * 1_000_000)
    }

    /// What is seen in the last of these seconds. Each has a turn, with a lease if it is in `leased`.
    fn seen_after(turns: &[u64], leased: Range<u64>) -> Seen {
        let mut sight = Sight::NONE;
        for now in turns {
            sight.follow_lease(at(*now), leased.contains(now).then_some(at(99)));
        }
        sight.seen(at(turns[turns.len() - 1]))
    }

    #[test]
    fn it_counts_from_the_first_lease_once_the_node_has_caught_up() {
        assert_eq!(seen_after(&[1, 2, 3, 4], 2..99), Seen::Never);
        assert_eq!(seen_after(&[1, 2, 3, 4, 5], 2..99), Seen::For(Duration::from_secs(3)));
    }

    #[test]
    fn it_ends_with_the_lease() {
        assert_eq!(seen_after(&[1, 2, 3, 4, 5, 6], 1..5), Seen::Ago(Duration::from_secs(2)));
    }

    #[test]
    fn it_ends_with_a_stall() {
        assert_eq!(seen_after(&[1, 2, 3, 4, 9, 10], 1..99), Seen::Ago(Duration::from_secs(6)));
    }
}
