//! Notices that an interface has lost the host's own address. Its routes have gone with that, so replies to clients in other
//! networks cannot leave.
//!
//! An address in a network of floating ones is always expected to stay. Any other may be passing, and *counts* only if it was there
//! at the start or last reload, is a node's address, or has a next hop in its subnet. An autoconfigured one never does.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use standin_base::time::{Duration, Instant};

use super::family::Family;
use crate::api::beacon_types::LinkRoutes;
use crate::api::config::AddressConfig;

/// A network manager that reconfigures an interface has added the address again by then.
const GRACE: Duration = Duration::from_millis(500);
/// When the routes are listed after an address has come or gone. A DHCP client adds its route later than its address.
const LISTINGS_AFTER: [Duration; 3] = [Duration::ZERO, Duration::from_secs(1), Duration::from_secs(10)];

/// One of the host's own addresses, with its interface and prefix length.
pub(crate) type Own = (IpAddr, String, u8);

/// What an address of the host gives an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Reach {
    /// Any network of a family.
    Family(Family),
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

    fn family(self) -> Family {
        match self {
            Self::Family(family) => family,
            Self::Network(first, _) => Family::of(first),
        }
    }

    /// Whether the host has this with an address and its prefix length.
    fn is_given_by(self, address: IpAddr, bits: u8) -> bool {
        match self {
            Self::Family(family) => Family::of(address) == family,
            Self::Network(first, own) => {
                Self::network(first, own.min(bits)) == Self::network(address, own.min(bits))
            }
        }
    }
}

/// The interfaces of these addresses, each with the address's family.
fn families<'a>(own: impl Iterator<Item = &'a Own>) -> BTreeSet<(String, Family)> {
    own.map(|(address, name, _)| (name.clone(), Family::of(*address))).collect()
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
    lacking: BTreeMap<(String, Family), Instant>,
    /// The same with or without a link, each with whether the address went while the link was down.
    #[cfg_attr(feature = "serde", serde(default, with = "standin_leases::serde_as::pairs"))]
    missing: BTreeMap<(String, Family), bool>,
    due: Option<Instant>,
    /// The interfaces and families of which the host has an address now.
    #[cfg_attr(feature = "serde", serde(default))]
    present: BTreeSet<(String, Family)>,
    /// When each interface last got its first address of a family.
    #[cfg_attr(feature = "serde", serde(default))]
    first_addresses: BTreeMap<String, Instant>,
    /// When each interface last gained or lost any of the host's addresses.
    #[cfg_attr(feature = "serde", serde(default))]
    changes: BTreeMap<String, Instant>,
    /// The addresses that count although they may be outside the floating networks.
    #[cfg_attr(feature = "serde", serde(default))]
    counted: BTreeSet<IpAddr>,
    /// The IPv6 addresses that were there at the last reload. They count unless a listing shows that they are autoconfigured.
    #[cfg_attr(feature = "serde", serde(default))]
    unconfirmed: BTreeSet<IpAddr>,
    /// When to list the routes of which interface.
    #[cfg_attr(feature = "serde", serde(default))]
    listings: BTreeSet<(Instant, String)>,
}

impl OwnAddresses {
    pub(crate) fn new<'a>(floating: impl Iterator<Item = &'a AddressConfig>) -> Self {
        let mut served = BTreeMap::new();
        for one in floating {
            for reach in [Reach::Family(Family::of(one.address)), Reach::network(one.address, one.prefix)] {
                served.extend(one.interfaces.iter().map(|name| ((name.clone(), reach), Vec::new())));
            }
        }
        Self { served, ..Self::default() }
    }

    /// Counts the addresses that the host has as the configuration is loaded, and those that it has as a node.
    pub(crate) fn count_initial(&mut self, now: Instant, own: &[Own], of_node: impl Iterator<Item = IpAddr>) {
        self.present = families(own.iter());
        self.counted.extend(of_node);
        for (address, name, _) in own {
            if address.is_ipv6() {
                self.unconfirmed.insert(*address);
                self.listings.insert((now, name.clone()));
            } else {
                self.counted.insert(*address);
            }
        }
    }

    /// Goes on expecting what was missing `before` a reload, unless the interface has been renumbered: it has another address of
    /// that family, or none of its floating networks is the same.
    pub(crate) fn keep_losses(&mut self, before: &Self) {
        let is_kept_network =
            |key: &&(String, Reach)| matches!(key.1, Reach::Network(..)) && before.served.contains_key(key);
        let networks = self.served.keys().filter(is_kept_network);
        let mut families: BTreeSet<_> =
            networks.map(|(name, reach)| (name.clone(), reach.family())).collect();
        families.retain(|family| !before.present.contains(family));
        for (key, known) in &mut self.served {
            if families.contains(&(key.0.clone(), key.1.family())) {
                *known = before.served.get(key).cloned().unwrap_or_default();
            }
        }
        self.lacking.clone_from(&before.lacking);
        self.missing.clone_from(&before.missing);
    }

    /// Has the routes of all interfaces with an own address listed.
    pub(crate) fn list_routes(&mut self, now: Instant) {
        self.listings.extend(self.present.iter().map(|(name, _)| (now, name.clone())));
    }

    /// An interface whose routes are to be listed now.
    pub(crate) fn take_due_listing(&mut self, now: Instant) -> Option<String> {
        let (due, _) = self.listings.first()?;
        if now < *due {
            return None;
        }
        self.listings.pop_first().map(|(_, name)| name)
    }

    /// Counts the addresses that a listing shows to be more than passing. [`follow`](Self::follow) is to be called next.
    pub(crate) fn count_listed(&mut self, interface: &str, routes: &LinkRoutes) {
        for (&address, &bits) in &routes.addresses {
            let family = self.served.get(&(interface.into(), Reach::Family(Family::of(address))));
            let is_first = family.is_some_and(Vec::is_empty);
            // The gateway of a /32, as from a cloud's DHCP server, is outside its subnet.
            let is_single = address.is_ipv4() && bits == 32;
            let is_near = |hop: &IpAddr| is_in_network(*hop, address, bits) || is_single && hop.is_ipv4();
            let has_next_hop = routes.next_hops.iter().any(is_near);
            let is_lasting = has_next_hop || self.unconfirmed.contains(&address);
            if is_first && is_lasting && !routes.autoconfigured.contains(&address) {
                self.counted.insert(address);
            }
        }
    }

    /// Whether an address makes the interface expect one of its family from now on.
    fn counts(&self, (address, interface, bits): &Own) -> bool {
        let mut reaches = self.served.keys().filter(|(name, _)| name == interface);
        self.counted.contains(address)
            || reaches
                .any(|(_, reach)| matches!(reach, Reach::Network(..)) && reach.is_given_by(*address, *bits))
    }

    /// Takes in the host's own addresses.
    pub(crate) fn follow(&mut self, now: Instant, own: &[Own], is_up: impl Fn(&str) -> bool) {
        // A DHCP client falls back on such an address, which has no gateway.
        let is_fallback = |address: &IpAddr| matches!(address, IpAddr::V4(v4) if v4.is_link_local());
        let own: Vec<_> = own.iter().filter(|(address, ..)| !is_fallback(address)).collect();
        let serves_ipv4 =
            |name: &String| self.served.contains_key(&(name.clone(), Reach::Family(Family::V4)));
        let numbered = own.iter().filter(|(address, name, _)| address.is_ipv4() || !serves_ipv4(name));
        self.numbered = numbered.map(|(_, name, _)| name.clone()).collect();
        let present = families(own.iter().copied());
        for (name, _) in present.difference(&self.present) {
            self.first_addresses.insert(name.clone(), now);
        }
        self.present = present;
        let counting: BTreeSet<IpAddr> = own.iter().filter(|one| self.counts(one)).map(|one| one.0).collect();
        let mut missing = BTreeMap::new();
        for ((name, reach), known) in &mut self.served {
            let there =
                || own.iter().filter(|(address, on, _)| on == name && Family::of(*address) == reach.family());
            if there()
                .any(|(address, _, bits)| reach.is_given_by(*address, *bits) && counting.contains(address))
            {
                *known = there().map(|(address, ..)| *address).collect();
            } else if there().any(|(address, ..)| known.contains(address)) {
                known.clear();
            } else if matches!(reach, Reach::Family(_)) && there().next().is_some() {
                // A new address has replaced the expected one, and may not have its route yet.
            } else if !known.is_empty() {
                let key = (name.clone(), reach.family());
                let before = self.missing.get(&key).copied();
                // The host may report the loss just before the link's.
                let is_new = before.is_none() || self.lacking.get(&key).is_some_and(|from| now < *from);
                let went_with_link = before == Some(true) || is_new && !is_up(name);
                missing.insert(key, went_with_link);
            }
        }
        self.missing = missing;
        let lacking = self.missing.keys().filter(|(name, _)| is_up(name));
        let counts_from = |key| self.lacking.get(key).copied().unwrap_or(now + GRACE);
        self.lacking = lacking.map(|key| (key.clone(), counts_from(key))).collect();
        self.due = self.lacking.values().copied().filter(|at| now < *at).min();
    }

    /// The interfaces that have lost an address, each with its family.
    pub(crate) fn lost(&self, now: Instant) -> impl Iterator<Item = &(String, Family)> {
        self.lacking.iter().filter(move |(_, from)| now >= **from).map(|(key, _)| key)
    }

    /// Whether the loss of an address leaves the other family usable. A link that goes down takes the routes of both along, and
    /// without an own address of the other family, nothing shows that it has kept its routes.
    pub(crate) fn spares_other_family(&self, interface: &str, family: Family) -> bool {
        self.is_dual_stack(interface)
            && self.present.contains(&(interface.into(), family.other()))
            && self.missing.get(&(interface.into(), family)) == Some(&false)
    }

    /// Whether addresses of both families may float on an interface.
    pub(crate) fn is_dual_stack(&self, interface: &str) -> bool {
        let floats = |family| self.served.contains_key(&(interface.into(), Reach::Family(family)));
        floats(Family::V4) && floats(Family::V6)
    }

    pub(crate) fn record_change(&mut self, now: Instant, interface: &str) {
        self.changes.insert(interface.into(), now);
        self.listings.retain(|(_, name)| name != interface);
        self.listings.extend(LISTINGS_AFTER.map(|delay| (now + delay, interface.into())));
    }

    pub(crate) fn last_change(&self, interface: &str) -> Option<Instant> {
        self.changes.get(interface).copied()
    }

    pub(crate) fn last_first_address(&self, interface: &str) -> Option<Instant> {
        self.first_addresses.get(interface).copied()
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

    fn on_eth0(addresses: &[&str]) -> Vec<Own> {
        addresses.iter().map(|text| (text.parse().unwrap(), "eth0".into(), 24)).collect()
    }

    /// A host whose eth0 serves 192.0.2.10/24 and fd00::53/64, and that has started with these addresses.
    fn started_with(addresses: &[&str]) -> OwnAddresses {
        let floating = [("192.0.2.10", 24), ("fd00::53", 64)]
            .map(|(address, bits)| AddressConfig::new(address.parse().unwrap(), bits, vec!["eth0".into()]));
        let mut own = OwnAddresses::new(floating.iter());
        own.count_initial(Instant::START, &on_eth0(addresses), [[10, 0, 0, 1].into()].into_iter());
        change_to(&mut own, addresses);
        own
    }

    /// Returns whether an address then counts as lost.
    fn change_to(own: &mut OwnAddresses, addresses: &[&str]) -> bool {
        own.follow(Instant::START, &on_eth0(addresses), |_| true);
        own.lost(Instant::START + GRACE).count() > 0
    }

    /// Whether eth0 counts as lost and as numbered after its addresses have been replaced.
    fn after_change(before: &[&str], after: &[&str]) -> (bool, bool) {
        let mut own = started_with(before);
        (change_to(&mut own, after), own.is_numbered("eth0"))
    }

    #[test]
    fn a_late_single_address_counts_if_its_link_has_a_gateway() {
        let address: IpAddr = [198, 51, 100, 1].into();
        let mut own = started_with(&[]);
        let mut routes = LinkRoutes::default();
        routes.addresses.insert(address, 32);
        routes.next_hops.extend([IpAddr::from([172, 31, 1, 1])]);
        own.count_listed("eth0", &routes);
        own.follow(Instant::START, &[(address, "eth0".into(), 32)], |_| true);
        assert!(change_to(&mut own, &[]));
    }

    #[test]
    fn a_loss_just_before_that_of_the_link_affects_both_families() {
        for (link_lost, is_spared) in [(Instant::START, false), (Instant::START + GRACE, true)] {
            let mut own = started_with(&["192.0.2.1", "fd00::1"]);
            let left = on_eth0(&["192.0.2.1"]);
            own.follow(Instant::START, &left, |_| true);
            for is_up in [false, false, true] {
                own.follow(link_lost, &left, |_| is_up);
            }
            assert_eq!(own.spares_other_family("eth0", Family::V6), is_spared);
        }
    }

    #[test]
    fn a_loss_spares_the_other_family_only_if_the_host_has_an_address_of_that() {
        for (left, is_spared) in [(&["fd00::1"][..], true), (&[], false)] {
            let mut own = started_with(&[left, &["192.0.2.1"]].concat());
            assert!(change_to(&mut own, left));
            assert_eq!(own.spares_other_family("eth0", Family::V4), is_spared);
        }
    }

    #[test]
    fn an_address_outside_the_floating_networks_counts_only_if_it_is_more_than_passing() {
        for (address, is_initial, next_hop, is_autoconfigured, counts) in [
            ("192.0.2.1", false, None, false, true),
            ("198.51.100.1", false, None, false, false),
            ("198.51.100.1", true, None, false, true),
            ("198.51.100.1", false, Some("198.51.100.254"), false, true),
            ("198.51.100.1", false, Some("192.0.2.254"), false, false),
            ("10.0.0.1", false, None, false, true),
            ("2001:db8::1", true, None, false, true),
            ("2001:db8::1", true, Some("2001:db8::2"), true, false),
            ("fd00::1", false, None, true, true),
        ] {
            let all = [address];
            let mut own = started_with(if is_initial { &all } else { &[] });
            let mut routes = LinkRoutes::default();
            routes.addresses.insert(address.parse().unwrap(), 24);
            routes.next_hops.extend(next_hop.map(|hop| hop.parse::<IpAddr>().unwrap()));
            if is_autoconfigured {
                routes.autoconfigured.insert(address.parse().unwrap());
            }
            own.count_listed("eth0", &routes);
            change_to(&mut own, &all);
            assert_eq!(change_to(&mut own, &[]), counts, "{address}, {is_initial}, {next_hop:?}");
        }
    }

    #[test]
    fn a_reload_keeps_a_loss_unless_the_interface_is_renumbered() {
        for (left, floating, is_lost) in [
            (&[][..], [192, 0, 2, 20], true),
            (&["169.254.3.3"], [192, 0, 2, 10], true),
            (&["198.51.100.1"], [192, 0, 2, 10], false),
            (&[], [198, 51, 100, 10], false),
        ] {
            let mut before = started_with(&["192.0.2.1"]);
            assert!(change_to(&mut before, left));
            let floating = AddressConfig::new(floating.into(), 24, vec!["eth0".into()]);
            let mut own = OwnAddresses::new([&floating].into_iter());
            own.keep_losses(&before);
            assert_eq!(change_to(&mut own, left), is_lost, "{left:?}, {}", floating.address);
        }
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
