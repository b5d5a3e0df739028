//! Notices that an interface has lost the host's own address. Its routes have gone with that, so replies to clients in other
//! networks cannot leave.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use standin_base::time::{Duration, Instant};

use crate::api::config::AddressConfig;

/// A network manager that reconfigures an interface has added the address again by then.
const GRACE: Duration = Duration::from_millis(500);

/// What an address of the host gives an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Reach {
    /// Any network of a family; true for IPv6.
    Family(bool),
    /// This network of floating addresses: its first address, and its prefix length.
    Network(IpAddr, u8),
}

impl Reach {
    fn network(address: IpAddr, bits: u8) -> Self {
        let first = match address {
            IpAddr::V4(v4) => Ipv4Addr::from(v4.to_bits() & !u32::MAX.unbounded_shr(bits.into())).into(),
            IpAddr::V6(v6) => Ipv6Addr::from(v6.to_bits() & !u128::MAX.unbounded_shr(bits.into())).into(),
        };
        Self::Network(first, bits)
    }

    const fn is_ipv6(self) -> bool {
        matches!(self, Self::Family(true) | Self::Network(IpAddr::V6(_), _))
    }

    /// Whether the host has this with an address and its prefix length.
    fn is_given_by(self, address: IpAddr, bits: u8) -> bool {
        match self {
            Self::Family(is_ipv6) => address.is_ipv6() == is_ipv6,
            Self::Network(first, own) => {
                Self::network(first, own.min(bits)) == Self::network(address, own.min(bits))
            }
        }
    }
}

/// Whether an address is in the network that another one has with this prefix length.
pub(crate) fn is_in_network(address: IpAddr, other: IpAddr, bits: u8) -> bool {
    Reach::network(address, bits) == Reach::network(other, bits)
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct OwnAddresses {
    /// Where floating addresses may be, each with the interface's addresses of that family when the host last had an address
    /// there. While one of those remains, the one that has gone may have been another program's floating address.
    #[cfg_attr(feature = "serde", serde(with = "standin_leases::serde_as::pairs"))]
    served: BTreeMap<(String, Reach), Vec<IpAddr>>,
    /// The interfaces that have one now. Where an IPv4 address may be served, only one of IPv4 counts.
    numbered: BTreeSet<String>,
    /// The interfaces that have a link but lack an expected one, with its family, and from when on that counts.
    #[cfg_attr(feature = "serde", serde(default, with = "standin_leases::serde_as::pairs"))]
    lacking: BTreeMap<(String, bool), Instant>,
    due: Option<Instant>,
    /// When each interface last gained or lost any of the host's addresses.
    #[cfg_attr(feature = "serde", serde(default))]
    changes: BTreeMap<String, Instant>,
}

impl OwnAddresses {
    pub(crate) fn new<'a>(floating: impl Iterator<Item = &'a AddressConfig>) -> Self {
        let mut served = BTreeMap::new();
        for one in floating {
            for reach in [Reach::Family(one.address.is_ipv6()), Reach::network(one.address, one.prefix)] {
                served.extend(one.interfaces.iter().map(|name| ((name.clone(), reach), Vec::new())));
            }
        }
        Self { served, ..Self::default() }
    }

    /// Takes in the host's own addresses, with their interfaces and prefix lengths.
    pub(crate) fn follow(
        &mut self,
        now: Instant,
        own: &[(IpAddr, String, u8)],
        is_up: impl Fn(&str) -> bool,
    ) {
        // A DHCP client falls back on such an address, which has no gateway.
        let is_fallback = |address: &IpAddr| matches!(address, IpAddr::V4(v4) if v4.is_link_local());
        let own: Vec<_> = own.iter().filter(|(address, ..)| !is_fallback(address)).collect();
        let serves_ipv4 = |name: &String| self.served.contains_key(&(name.clone(), Reach::Family(false)));
        let numbered = own.iter().filter(|(address, name, _)| address.is_ipv4() || !serves_ipv4(name));
        self.numbered = numbered.map(|(_, name, _)| name.clone()).collect();
        let mut lacking = Vec::new();
        for ((name, reach), known) in &mut self.served {
            let there =
                || own.iter().filter(|(address, on, _)| on == name && address.is_ipv6() == reach.is_ipv6());
            if there().any(|(address, _, bits)| reach.is_given_by(*address, *bits)) {
                *known = there().map(|(address, ..)| *address).collect();
            } else if there().any(|(address, ..)| known.contains(address)) {
                known.clear();
            } else if !known.is_empty() && is_up(name) {
                lacking.push((name.clone(), reach.is_ipv6()));
            }
        }
        let counts_from = |key| self.lacking.get(key).copied().unwrap_or(now + GRACE);
        self.lacking = lacking.iter().map(|key| (key.clone(), counts_from(key))).collect();
        self.due = self.lacking.values().copied().filter(|at| now < *at).min();
    }

    /// The interfaces that have lost an address, each with whether that was of IPv6.
    pub(crate) fn lost(&self, now: Instant) -> impl Iterator<Item = &(String, bool)> {
        self.lacking.iter().filter(move |(_, from)| now >= **from).map(|(key, _)| key)
    }

    /// Whether addresses of both families may float on an interface.
    pub(crate) fn is_dual_stack(&self, interface: &str) -> bool {
        let floats = |is_ipv6| self.served.contains_key(&(interface.into(), Reach::Family(is_ipv6)));
        floats(false) && floats(true)
    }

    pub(crate) fn record_change(&mut self, now: Instant, interface: &str) {
        self.changes.insert(interface.into(), now);
    }

    pub(crate) fn last_change(&self, interface: &str) -> Option<Instant> {
        self.changes.get(interface).copied()
    }

    pub(crate) fn is_numbered(&self, interface: &str) -> bool {
        self.numbered.contains(interface)
    }

    /// When to [`follow`](Self::follow) again.
    pub(crate) const fn next_deadline(&self) -> Option<Instant> {
        self.due
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    /// Whether eth0, which serves 192.0.2.10/24, counts as lost and as numbered after its addresses have been replaced.
    fn after_change(before: &[&str], after: &[&str]) -> (bool, bool) {
        let floating = AddressConfig::new([192, 0, 2, 10].into(), 24, vec!["eth0".into()]);
        let mut own = OwnAddresses::new([&floating].into_iter());
        for addresses in [before, after] {
            let all: Vec<_> =
                addresses.iter().map(|text| (text.parse().unwrap(), "eth0".into(), 24)).collect();
            own.follow(Instant::START, &all, |_| true);
        }
        (own.lost(Instant::START + GRACE).count() == 1, own.is_numbered("eth0"))
    }

    #[test]
    fn only_an_address_that_reaches_as_far_replaces_a_lost_one() {
        assert_eq!(after_change(&["192.0.2.1"], &["192.0.2.2"]), (false, true));
        assert_eq!(after_change(&["192.0.2.1"], &["198.51.100.1"]), (true, true));
        assert_eq!(after_change(&["192.0.2.1", "198.51.100.1"], &["192.0.2.1"]), (false, true));
        assert_eq!(after_change(&["198.51.100.1", "192.0.2.11"], &["198.51.100.1"]), (false, true));
        assert_eq!(after_change(&["198.51.100.1"], &["203.0.113.1"]), (false, true));
        assert_eq!(after_change(&["198.51.100.1"], &["169.254.3.3"]), (true, false));
        assert_eq!(after_change(&[], &["2001:db8::1"]), (false, false));
    }
}
