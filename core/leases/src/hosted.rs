//! The addresses that the host has or may have, each with its state.

use core::net::IpAddr;

use standin_base::address_map::AddressMap;

/// The state of an address on the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum State {
    /// The host was asked to add it.
    Acquiring,
    /// The host has it.
    Held,
    /// The host has to remove it, and has not reported that yet.
    Releasing,
    /// The host has it from a lease that has lapsed, behind the packet fence.
    Kept,
}

impl State {
    /// Whether the address may answer.
    pub(super) const fn is_served(self) -> bool {
        matches!(self, Self::Acquiring | Self::Held)
    }
}

/// The counts per state are cached, because thousands of addresses may change one at a time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Hosted {
    all: AddressMap<State>,
    counts: [usize; 4],
}

impl Hosted {
    pub(super) fn get(&self, address: IpAddr) -> Option<State> {
        self.all.get(&address).copied()
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// Whether any address is in this state.
    pub(super) const fn any(&self, state: State) -> bool {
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

    /// The addresses in this state.
    pub(super) fn all_in(&self, state: State) -> impl Iterator<Item = IpAddr> {
        self.iter().filter(move |(_, other)| *other == state).map(|(address, _)| address)
    }

    pub(super) fn check(&self) {
        let mut counts = [0; 4];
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
