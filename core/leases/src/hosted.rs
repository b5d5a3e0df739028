//! The addresses that the host has or may have, each with its state.
//!
//! The host adds and removes addresses asynchronously. An address is in this table from the moment when the host is
//! asked to add it, until the host has removed it. One that is being released also leaves the table once the *fence*,
//! which silences all addresses when this node's lease ends, has surely acted. A `Kept` address stays although it is
//! silenced. So the table includes every address that may answer.
//!
//! This file only stores the states. [`holdings`](super::holdings), its only owner, changes them, and has their diagram.

use core::net::IpAddr;

use standin_base::address_map::AddressMap;

/// The state of an address on the host.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum State {
    /// The host was asked to add the address, and has not reported that yet.
    Acquiring,
    /// The host has added the address.
    Held,
    /// The host was asked to remove the address, and has not reported that yet.
    Releasing,
    /// The lease has expired, but the address stays on the host in case this node gets it back (`lapse.rs`). The packet
    /// fence, a filter in the kernel, silences it meanwhile.
    Kept,
}

impl State {
    /// The number of variants. `Hosted::counts` is indexed by `state as usize`, and recordings store it in that order.
    const COUNT: usize = 4;

    /// Whether this node is meant to serve an address in this state.
    pub(super) const fn is_served(self) -> bool {
        matches!(self, Self::Acquiring | Self::Held)
    }
}

/// A map from addresses to their states.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Hosted {
    all: AddressMap<State>,
    /// How many addresses are in each state. This is cached, because thousands of addresses may change one at a time.
    counts: [usize; State::COUNT],
}

impl Hosted {
    pub(super) fn get(&self, address: IpAddr) -> Option<State> {
        self.all.get(&address).copied()
    }

    /// Whether an address is held or being acquired.
    pub(super) fn is_served(&self, address: IpAddr) -> bool {
        self.get(address).is_some_and(State::is_served)
    }

    pub(super) fn len(&self) -> usize {
        self.all.len()
    }

    /// Whether any address is in this state.
    pub(super) const fn any(&self, state: State) -> bool {
        self.counts[state as usize] > 0
    }

    /// Adds an address, or changes its state.
    pub(super) fn set(&mut self, address: IpAddr, state: State) {
        self.counts[state as usize] += 1;
        if let Some(previous) = self.all.insert(address, state) {
            self.counts[previous as usize] -= 1;
        }
    }

    pub(super) fn remove(&mut self, address: IpAddr) {
        if let Some(previous) = self.all.remove(&address) {
            self.counts[previous as usize] -= 1;
        }
    }

    /// All addresses with their states, in ascending order of the addresses.
    pub(super) fn iter(&self) -> impl Iterator<Item = (IpAddr, State)> {
        self.all.iter().map(|(address, state)| (*address, *state))
    }

    /// The addresses in the `wanted` state, in ascending order.
    pub(super) fn all_in(&self, wanted: State) -> impl Iterator<Item = IpAddr> {
        self.iter().filter(move |(_, state)| *state == wanted).map(|(address, _)| address)
    }

    /// Checks that the cached counts are right.
    pub(super) fn check(&self) {
        let mut counts = [0; State::COUNT];
        for state in self.all.values() {
            counts[*state as usize] += 1;
        }

        assert_eq!(counts, self.counts, "addresses are counted by their state");
    }
}

impl FromIterator<(IpAddr, State)> for Hosted {
    fn from_iter<I: IntoIterator<Item = (IpAddr, State)>>(entries: I) -> Self {
        let mut hosted = Self::default();
        for (address, state) in entries {
            hosted.set(address, state);
        }
        hosted
    }
}
