//! Timers of one machine: a closed set of kinds, keyed by peer where peers have their own.
//!
//! They fire in time order, ties in the order of their keys, never in the order of an enum or
//! an array.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::machine::Deadline;
use crate::time::Instant;

/// A timer's key: an enum of the machine, perhaps with a peer in it.
pub trait Timer: Copy + Ord {
    /// The timer's name, for [`Deadline::why`].
    fn why(&self) -> &'static str;
}

/// At most one deadline a key; the earliest is always at hand. Keys of which there may be thousands have a place of
/// their own: to [remove](Self::remove) one takes the time that it was [added](Self::add) with.
#[derive(Clone, Debug)]
#[cfg_attr(
    feature = "serde",
    derive(serde::Serialize, serde::Deserialize),
    serde(bound(deserialize = "K: serde::Deserialize<'de> + Ord"))
)]
pub struct Timers<K> {
    /// Sorted, the earliest last.
    due: Vec<(Instant, K)>,
    many: BTreeSet<(Instant, K)>,
}

// Released. Its `BTreeSet` would ask for `K: RefUnwindSafe` as well, although it owns its keys.
impl<K: core::panic::UnwindSafe> core::panic::UnwindSafe for Timers<K> {}

impl<K: Timer> Timers<K> {
    /// No timer set.
    #[must_use]
    pub const fn new() -> Self {
        Self { due: Vec::new(), many: BTreeSet::new() }
    }

    /// Sets (or moves) the timer `key` to `at`.
    pub fn set(&mut self, key: K, at: Instant) {
        self.cancel(key);
        let place = self.due.partition_point(|&(due, held)| due > at || due == at && held > key);
        self.due.insert(place, (at, key));
    }

    /// Forgets the timer `key`; nothing happens if it is not set.
    pub fn cancel(&mut self, key: K) {
        if let Some(place) = self.due.iter().position(|&(_, held)| held == key) {
            self.due.remove(place);
        }
    }

    /// When the timer `key` is due, if set.
    #[must_use]
    pub fn at(&self, key: K) -> Option<Instant> {
        self.due.iter().find(|&&(_, held)| held == key).map(|&(at, _)| at)
    }

    /// Sets one of many timers.
    pub fn add(&mut self, key: K, at: Instant) {
        self.many.insert((at, key));
    }

    /// Forgets one that was [added](Self::add) for this time.
    pub fn remove(&mut self, key: K, at: Instant) {
        self.many.remove(&(at, key));
    }

    /// Takes out the earliest timer that is due at `now`.
    pub fn pop_due(&mut self, now: Instant) -> Option<K> {
        let (at, key) = self.earliest().filter(|(at, _)| *at <= now)?;
        if self.due.last() == Some(&(at, key)) {
            self.due.pop();
        } else {
            self.many.pop_first();
        }
        Some(key)
    }

    /// Whether one was [added](Self::add) for this time and has not fired.
    #[must_use]
    pub fn has(&self, key: K, at: Instant) -> bool {
        self.many.contains(&(at, key))
    }

    /// How many timers were [added](Self::add) and have not fired.
    #[must_use]
    pub fn added(&self) -> usize {
        self.many.len()
    }

    fn earliest(&self) -> Option<(Instant, K)> {
        let both = self.due.last().into_iter().chain(self.many.first());
        both.min().copied()
    }

    /// The earliest deadline and its timer's name.
    #[must_use]
    pub fn next(&self) -> Option<Deadline> {
        self.earliest().map(|(at, key)| Deadline { at, why: key.why() })
    }
}

impl<K: Timer> Default for Timers<K> {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
    enum Kind {
        Late,
        Early(u32),
    }
    impl Timer for Kind {
        fn why(&self) -> &'static str {
            "test"
        }
    }

    #[test]
    fn timers_fire_in_time_order_and_ties_by_key() {
        let mut timers = Timers::new();
        timers.set(Kind::Early(2), Instant(5));
        timers.set(Kind::Late, Instant(9));
        timers.set(Kind::Early(1), Instant(5));
        timers.add(Kind::Early(0), Instant(5));
        timers.add(Kind::Early(3), Instant(5));
        timers.add(Kind::Early(4), Instant(5));
        timers.remove(Kind::Early(4), Instant(5));
        assert_eq!(timers.next().map(|next| next.at), Some(Instant(5)));
        assert_eq!(timers.pop_due(Instant(4)), None);
        for early in 0..4 {
            assert_eq!(timers.pop_due(Instant(9)), Some(Kind::Early(early)));
        }
        assert_eq!(timers.pop_due(Instant(9)), Some(Kind::Late));
        assert_eq!(timers.next(), None);
    }

    #[test]
    fn setting_again_moves_and_cancelling_forgets() {
        let mut timers = Timers::new();
        timers.set(Kind::Late, Instant(3));
        timers.set(Kind::Late, Instant(7));
        assert_eq!(timers.at(Kind::Late), Some(Instant(7)));
        timers.cancel(Kind::Late);
        assert_eq!(timers.at(Kind::Late), None);
        assert_eq!(timers.pop_due(Instant(100)), None);
    }
}
