//! The maintenance states that operators have put this node in, and when each ends by itself.

use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use crate::api::attribution::Attribution;
use crate::api::control::Maintenance;
use crate::api::node_flags::{FlagsCause, NodeFlags, RequestOrigin};

/// This node's maintenance states.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Drains {
    ends: SortedMap<Maintenance, Instant>,
    /// The other node from which this one was last drained.
    from: Option<IpAddr>,
    /// Who has last drained it.
    #[cfg_attr(feature = "serde", serde(default))]
    by: Option<Attribution>,
    /// Why a state last began or ended.
    cause: FlagsCause,
}

impl Drains {
    /// Enters a state, for a `duration` or until it is [ended](Self::end).
    pub(crate) fn begin(
        &mut self,
        now: Instant,
        state: Maintenance,
        duration: Option<Duration>,
        (origin, from): (RequestOrigin, Option<IpAddr>),
        by: Option<Attribution>,
    ) {
        self.cause = if state == Maintenance::Banned { FlagsCause::Ban } else { FlagsCause::Told(origin) };
        self.ends.insert(state, duration.map_or(Instant::NEVER, |duration| now + duration));
        if state == Maintenance::Drained {
            self.from = from;
            self.by = by;
        }
    }

    pub(crate) fn end(&mut self, state: Maintenance, origin: RequestOrigin) {
        self.cause = FlagsCause::Told(origin);
        self.ends.remove(&state);
    }

    /// Ends the states whose time is over. Returns whether there was one.
    pub(crate) fn poll(&mut self, now: Instant) -> bool {
        if self.ends.is_empty() {
            return false;
        }
        let before = self.ends.len();
        self.ends.retain(|state, end| {
            if now >= *end {
                let is_ban = *state == Maintenance::Banned;
                self.cause =
                    if is_ban { FlagsCause::BanEnd } else { FlagsCause::Told(RequestOrigin::Client) };
            }
            now < *end
        });
        self.ends.len() != before
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.ends.values().copied().min()
    }

    pub(crate) fn flags(&self) -> NodeFlags {
        self.ends.keys().map(|state| NodeFlags::of(*state)).collect()
    }

    /// Why these flags of this node have just changed.
    pub(crate) fn cause_of(&self, changed: NodeFlags) -> FlagsCause {
        if changed == NodeFlags::UNHEALTHY { FlagsCause::Monitor } else { self.cause }
    }

    /// How much is left of a drain that ends by itself.
    pub(crate) fn drain_left(&self, now: Instant) -> Option<Duration> {
        self.ends.get(&Maintenance::Drained).filter(|end| **end != Instant::NEVER).map(|end| end.since(now))
    }

    pub(crate) const fn drained_from(&self) -> Option<IpAddr> {
        self.from
    }

    /// Who has ordered the present drain.
    pub(super) fn drained_by(&self) -> Option<&Attribution> {
        if self.ends.contains_key(&Maintenance::Drained) { self.by.as_ref() } else { None }
    }
}
