//! Notices that an interface has lost the host's own address. Its routes have gone with that, so replies to clients in other
//! networks cannot leave.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;

use standin_base::time::{Duration, Instant};

/// A network manager that reconfigures an interface has added the address again by then.
const GRACE: Duration = Duration::from_millis(500);

/// An interface, and whether the family is IPv6.
pub(super) type Network = (String, bool);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct OwnAddresses {
    /// Where floating addresses may be.
    served: BTreeSet<Network>,
    /// Those of them in which the host has had an address since the last reload.
    expected: BTreeSet<Network>,
    /// The interfaces that have one now, of any family.
    numbered: BTreeSet<String>,
    /// The interfaces that have a link but lack an expected one, and from when on that counts.
    missing: BTreeMap<String, Instant>,
    due: Option<Instant>,
}

impl OwnAddresses {
    pub(super) fn new(served: BTreeSet<Network>) -> Self {
        Self { served, ..Self::default() }
    }

    /// Takes in where the host has addresses of its own now.
    pub(super) fn follow(&mut self, now: Instant, present: &BTreeSet<Network>, is_up: impl Fn(&str) -> bool) {
        self.expected.extend(present.intersection(&self.served).cloned());
        self.numbered = present.iter().map(|(name, _)| name.clone()).collect();
        let missing = self.expected.difference(present).map(|(name, _)| name).filter(|name| is_up(name));
        let counts_from = |name| self.missing.get(name).copied().unwrap_or(now + GRACE);
        self.missing = missing.map(|name| (name.clone(), counts_from(name))).collect();
        self.due = self.missing.values().copied().filter(|at| now < *at).min();
    }

    pub(super) fn lost(&self, now: Instant) -> impl Iterator<Item = &String> {
        self.missing.iter().filter(move |(_, from)| now >= **from).map(|(name, _)| name)
    }

    pub(super) fn is_numbered(&self, interface: &str) -> bool {
        self.numbered.contains(interface)
    }

    /// When to [`follow`](Self::follow) again.
    pub(super) const fn next_deadline(&self) -> Option<Instant> {
        self.due
    }
}
