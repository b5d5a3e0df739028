//! The event queue. Events leave in the order of their times, and those of one time in the order in which they were pushed.

use std::cmp::{Ordering, Reverse};
use std::collections::BinaryHeap;

use super::time::Moment;

/// Future events, the earliest first.
#[derive(Clone, Debug)]
pub struct Schedule<E> {
    /// The time of the last event taken. Nothing may be pushed before it.
    last: Moment,
    /// How many events have been pushed, and how many of them taken.
    pushed: u64,
    taken: u64,
    entries: BinaryHeap<Reverse<Entry<E>>>,
}

#[derive(Clone, Debug)]
struct Entry<E> {
    time: Moment,
    /// Orders the events of one time.
    sequence: u64,
    event: E,
}

impl<E> Schedule<E> {
    /// An empty schedule at the beginning of time.
    #[must_use]
    pub fn new() -> Self {
        Self { last: Moment::START, pushed: 0, taken: 0, entries: BinaryHeap::new() }
    }

    /// Puts an event at `at`, behind those that are already there.
    ///
    /// # Panics
    /// If `at` lies before the last event taken.
    pub fn push(&mut self, at: Moment, event: E) {
        assert!(at >= self.last, "an event for {at}, but it is {} already", self.last);
        self.entries.push(Reverse(Entry { time: at, sequence: self.pushed, event }));
        self.pushed += 1;
    }

    /// Takes the next event.
    pub fn pop(&mut self) -> Option<(Moment, E)> {
        self.pop_until(Moment::NEVER)
    }

    /// Takes the next event if its time is `until` or earlier.
    pub fn pop_until(&mut self, until: Moment) -> Option<(Moment, E)> {
        if self.peek()? > until {
            return None;
        }

        let Reverse(entry) = self.entries.pop()?;
        self.last = entry.time;
        self.taken += 1;
        Some((entry.time, entry.event))
    }

    /// The time of the next event. Later pushes may still come before it.
    #[must_use]
    pub fn peek(&self) -> Option<Moment> {
        self.entries.peek().map(|Reverse(entry)| entry.time)
    }

    /// The event that comes next if none is pushed before it.
    #[must_use]
    pub fn ahead(&self) -> Option<&E> {
        self.entries.peek().map(|Reverse(entry)| &entry.event)
    }

    /// How many events are to come.
    #[must_use]
    pub const fn len(&self) -> usize {
        (self.pushed - self.taken) as usize
    }

    /// Whether no event is to come.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

impl<E> Default for Schedule<E> {
    fn default() -> Self {
        Self::new()
    }
}

impl<E> Ord for Entry<E> {
    fn cmp(&self, other: &Self) -> Ordering {
        (self.time, self.sequence).cmp(&(other.time, other.sequence))
    }
}

impl<E> PartialOrd for Entry<E> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<E> PartialEq for Entry<E> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl<E> Eq for Entry<E> {}

#[cfg(test)]
mod tests;
