//! The addresses that this host has, or may have.

use alloc::collections::BTreeMap;
use core::net::IpAddr;

/// How an address stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum State {
    /// The address is to be put on.
    Comes,
    /// The address is on.
    On,
    /// The address is to go.
    Leaves,
}

/// Each address, and how many there are of each state: thousands may change one after the other.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Hosted {
    all: BTreeMap<IpAddr, State>,
    counts: [usize; 3],
}

impl Hosted {
    pub(super) fn get(&self, address: IpAddr) -> Option<State> {
        self.all.get(&address).copied()
    }

    /// Whether an address is in any of these states.
    pub(super) const fn has(&self, state: State) -> bool {
        self.counts[state as usize] > 0
    }

    pub(super) fn set(&mut self, address: IpAddr, state: State) {
        self.counts[state as usize] += 1;
        if let Some(before) = self.all.insert(address, state) {
            self.counts[before as usize] -= 1;
        }
    }

    pub(super) fn remove(&mut self, address: IpAddr) {
        if let Some(before) = self.all.remove(&address) {
            self.counts[before as usize] -= 1;
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (IpAddr, State)> {
        self.all.iter().map(|(address, state)| (*address, *state))
    }

    pub(super) fn check(&self) {
        let mut counts = [0; 3];
        self.all.values().for_each(|state| counts[*state as usize] += 1);
        assert_eq!(counts, self.counts, "addresses are counted by their state");
    }
}

impl FromIterator<(IpAddr, State)> for Hosted {
    fn from_iter<I: IntoIterator<Item = (IpAddr, State)>>(all: I) -> Self {
        let mut hosted = Self::default();
        for (address, state) in all {
            hosted.set(address, state);
        }
        hosted
    }
}

impl super::Leases {
    /// Addresses that the host has on or is to put on, those that are to go included.
    pub(crate) fn hosted_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.hosted.iter().map(|(address, _)| address)
    }
}
