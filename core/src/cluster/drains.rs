//! The maintenance states that operators have put this node in, and when each ends by itself.

use core::net::IpAddr;

use super::control::Maintenance;
use super::heartbeat::NodeFlags;
use crate::sorted::SortedMap;
use crate::time::{Duration, Instant};

/// This node's maintenance states.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Drains {
    ends: SortedMap<Maintenance, Instant>,
    /// The other node from which this one was last drained.
    from: Option<IpAddr>,
}

impl Drains {
    /// Enters a state, for a `duration` or until it is [ended](Self::end).
    pub(super) fn begin(
        &mut self,
        now: Instant,
        state: Maintenance,
        duration: Option<Duration>,
        from: Option<IpAddr>,
    ) {
        self.ends.insert(state, duration.map_or(Instant::NEVER, |duration| now + duration));
        if state == Maintenance::Drained {
            self.from = from;
        }
    }

    pub(super) fn end(&mut self, state: Maintenance) {
        self.ends.remove(&state);
    }

    /// Ends the states whose time is over. Returns whether there was one.
    pub(super) fn poll(&mut self, now: Instant) -> bool {
        let before = self.ends.len();
        self.ends.retain(|_, end| now < *end);
        self.ends.len() != before
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.ends.values().copied().min()
    }

    pub(super) fn flags(&self) -> NodeFlags {
        self.ends.keys().map(|state| NodeFlags::of(*state)).collect()
    }

    /// How much is left of a drain that ends by itself.
    pub(super) fn drain_left(&self, now: Instant) -> Option<Duration> {
        self.ends.get(&Maintenance::Drained).filter(|end| **end != Instant::NEVER).map(|end| end.since(now))
    }

    pub(super) const fn drained_from(&self) -> Option<IpAddr> {
        self.from
    }
}
