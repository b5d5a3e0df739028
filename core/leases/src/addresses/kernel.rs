//! This daemon's copy of the kernel's interfaces, and of the addresses on them.
//!
//! The host reports each change as a [`Fact`]. [`Kernel::apply`] updates the copy, and tells the machine what is new. A fact may
//! arrive twice, late, or for something unknown; the last one about each interface and address counts.
//!
//! The machine compares this copy with its assignment to find out what it has to add or remove. One address can be in several
//! *places*: on several interfaces, and with IPv4 also on one interface with several prefix lengths.
//!
//! `Fact` and `Placed` (an address with its interface and prefix length) are from `standin_base::host`. The copy is fed by
//! `addresses/local.rs` in `core/cluster` and by `machine/kernel_events.rs` in `core/ctdb`. The CTDB machine also applies
//! facts of its own when it has added or removed an address, so the host's report may then be a repetition.

use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::address_map::AddressMap;
use standin_base::host::{Fact, Placed};
use standin_base::sorted::SortedMap;

/// The kernel's interfaces and addresses, as last reported.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Kernel {
    /// The interfaces by name.
    interfaces: SortedMap<String, Interface>,
    /// The places of each address, in the order in which they were reported. No list is empty.
    addresses: AddressMap<Vec<Place>>,
    /// In CTDB's test mode no kernel is watched. Every interface then counts as present and up, and every address as local.
    blind: bool,
}

/// What is known of one interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Interface {
    /// The kernel's number for the interface. It changes if the interface is deleted and created again.
    index: u32,
    /// Whether the interface is up and has a carrier.
    up: bool,
}

/// One place of an address.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Place {
    interface: String,
    /// The prefix length.
    prefix: u8,
}

impl Place {
    /// Whether a fact is about this place. The kernel tells IPv4 addresses apart by their prefix length too, but not IPv6 ones.
    fn matches(&self, placed: &Placed) -> bool {
        self.interface == placed.interface && (placed.address.is_ipv6() || self.prefix == placed.prefix)
    }
}

/// What a fact has changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change<'f> {
    /// Nothing that the machine must react to: the fact was known, is about something else, or concerns only a further place of
    /// an address.
    Nothing,
    /// An interface is new, or has gone up or down.
    InterfaceChanged {
        /// The name of the interface.
        name: &'f str,
        /// Whether it has a link.
        up: bool,
        /// If it replaces an interface of the same name whose removal was not reported: the addresses that were only on that one.
        lost: Vec<IpAddr>,
    },
    /// An interface has been removed.
    InterfaceGone {
        /// The name of the interface.
        name: &'f str,
        /// The addresses that were only on this interface.
        lost: Vec<IpAddr>,
    },
    /// An address that was on no interface is on one.
    Appeared(IpAddr),
    /// An address is on no interface any more.
    Vanished(IpAddr),
}

impl Kernel {
    /// A kernel that is not watched, for CTDB's test mode.
    pub fn blind() -> Self {
        Self { blind: true, ..Self::default() }
    }

    /// Updates the copy with a fact, and returns what that has changed.
    pub fn apply<'f>(&mut self, fact: &'f Fact) -> Change<'f> {
        match fact {
            Fact::Interface { name, index, up } => {
                self.update_interface(name, Interface { index: *index, up: *up })
            }
            Fact::InterfaceGone { name } => self.remove_interface(name),
            Fact::Appeared(placed) => self.add_place(placed),
            Fact::Vanished(placed) => self.remove_place(placed),
            Fact::TimeOfDay { .. } | Fact::Woke { .. } | Fact::Spent(_) => Change::Nothing,
        }
    }

    fn update_interface<'f>(&mut self, name: &'f str, interface: Interface) -> Change<'f> {
        let previous = self.interfaces.insert(name.into(), interface);
        if previous == Some(interface) {
            return Change::Nothing;
        }

        // Another index means another interface of the same name, which has none of the old one's addresses.
        let is_replaced = previous.is_some_and(|previous| previous.index != interface.index);
        let lost = if is_replaced { self.remove_places_on(name) } else { Vec::new() };
        Change::InterfaceChanged { name, up: interface.up, lost }
    }

    fn remove_interface<'f>(&mut self, name: &'f str) -> Change<'f> {
        let was_known = self.interfaces.remove(name).is_some();
        let lost = self.remove_places_on(name);
        if was_known || !lost.is_empty() { Change::InterfaceGone { name, lost } } else { Change::Nothing }
    }

    /// Removes all addresses from an interface. Returns those that are on no other.
    fn remove_places_on(&mut self, interface: &str) -> Vec<IpAddr> {
        let mut lost = Vec::new();
        self.addresses.retain(|&address, places| {
            places.retain(|place| place.interface != interface);
            if places.is_empty() {
                lost.push(address);
            }
            !places.is_empty()
        });
        lost
    }

    fn add_place(&mut self, placed: &Placed) -> Change<'static> {
        let places = self.addresses.get_or_insert_with(placed.address, Vec::new);
        let is_first = places.is_empty();

        match places.iter_mut().find(|place| place.matches(placed)) {
            // The prefix length of an IPv6 address can change in place.
            Some(place) => place.prefix = placed.prefix,
            None => places.push(Place { interface: placed.interface.clone(), prefix: placed.prefix }),
        }
        if is_first { Change::Appeared(placed.address) } else { Change::Nothing }
    }

    fn remove_place(&mut self, placed: &Placed) -> Change<'static> {
        let Some(places) = self.addresses.get_mut(&placed.address) else { return Change::Nothing };
        places.retain(|place| !place.matches(placed));
        if !places.is_empty() {
            return Change::Nothing;
        }

        self.addresses.remove(&placed.address);
        Change::Vanished(placed.address)
    }

    /// Whether an address is this host's own: on an interface, or a loopback address. In test
    /// mode, where no kernel is watched, any may be.
    pub fn is_local(&self, address: IpAddr) -> bool {
        self.blind || address.is_loopback() || self.holds(address)
    }

    /// Whether an address is on any interface.
    pub fn holds(&self, address: IpAddr) -> bool {
        self.addresses.contains_key(&address)
    }

    /// A filter that quickly rules out most of the addresses that the kernel does not [hold](Self::holds).
    ///
    /// It is a snapshot, and does not follow later facts.
    pub fn rough(&self) -> Rough {
        Rough(self.addresses.keys().fold(0, |bits, address| bits | bit(*address)))
    }

    /// The result of [`interfaces_of`](Self::interfaces_of), as owned values.
    pub fn places_of(&self, address: IpAddr) -> Vec<Placed> {
        self.interfaces_of(address)
            .map(|(name, prefix)| Placed { interface: name.clone(), address, prefix })
            .collect()
    }

    /// The name of each interface that an address is on, with its prefix length there, in the order in which they were reported.
    /// If an interface has the address with several prefix lengths, only the first counts.
    pub fn interfaces_of(&self, address: IpAddr) -> impl Iterator<Item = (&String, u8)> {
        let places: &[Place] = self.addresses.get(&address).map_or(&[], Vec::as_slice);
        let first_on_each_interface = places.iter().enumerate().filter(move |(index, place)| {
            places[..*index].iter().all(|earlier| earlier.interface != place.interface)
        });
        first_on_each_interface.map(|(_, place)| (&place.interface, place.prefix))
    }

    /// All addresses of the host.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.keys().copied()
    }

    /// Whether there is an interface of this name.
    pub fn has_interface(&self, name: &str) -> bool {
        self.blind || self.interfaces.contains_key(name)
    }

    /// The kernel's number for an interface.
    pub fn index_of(&self, name: &str) -> Option<u32> {
        self.interfaces.get(name).map(|interface| interface.index)
    }

    /// Whether an interface exists, is up and has a carrier.
    pub fn is_up(&self, name: &str) -> bool {
        self.blind || self.interfaces.get(name).is_some_and(|interface| interface.up)
    }
}

/// A filter for the kernel's addresses, like a Bloom filter with one hash: each address sets one of 64 bits. A node knows every
/// public address of the cluster and holds few of them, so a clear bit mostly spares it the search.
#[derive(Clone, Copy, Debug)]
pub struct Rough(u64);

impl Rough {
    /// False if the address is certainly on no interface. True proves nothing.
    pub const fn may_hold(self, address: IpAddr) -> bool {
        self.0 & bit(address) != 0
    }
}

/// An address's bit in [`Rough`]: its value modulo the 64 bits of the filter. Adjacent addresses get different bits.
const fn bit(address: IpAddr) -> u64 {
    let low = match address {
        IpAddr::V4(address) => address.to_bits() % 64,
        IpAddr::V6(address) => (address.to_bits() % 64) as u32,
    };
    1 << low
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use standin_base::sorted::SortedSet;
    use standin_base::time::Duration;
    use standin_test_codecs::few;

    use super::*;

    fn interface(name: &str, index: u32, up: bool) -> Fact {
        Fact::Interface { name: name.into(), index, up }
    }

    fn gone(name: &str) -> Fact {
        Fact::InterfaceGone { name: name.into() }
    }

    fn placed(address: &str, interface: &str, prefix: u8) -> Placed {
        Placed { interface: interface.into(), address: address.parse().unwrap(), prefix }
    }

    const ADDRESS: &str = "10.0.0.1";

    #[test]
    fn an_address_has_vanished_once_no_interface_has_it() {
        let address: IpAddr = ADDRESS.parse().unwrap();
        let mut kernel = Kernel::default();
        for (fact, change) in [
            (Fact::Appeared(placed(ADDRESS, "eth0", 24)), Change::Appeared(address)),
            (Fact::Appeared(placed(ADDRESS, "eth0", 24)), Change::Nothing),
            (Fact::Appeared(placed(ADDRESS, "eth1", 24)), Change::Nothing),
            (Fact::Appeared(placed(ADDRESS, "eth1", 32)), Change::Nothing),
            (Fact::Vanished(placed(ADDRESS, "eth0", 16)), Change::Nothing),
            (Fact::Vanished(placed(ADDRESS, "eth0", 24)), Change::Nothing),
            (Fact::Vanished(placed(ADDRESS, "eth0", 24)), Change::Nothing),
            (Fact::Vanished(placed(ADDRESS, "eth1", 24)), Change::Nothing),
            (Fact::Vanished(placed(ADDRESS, "eth1", 32)), Change::Vanished(address)),
            (Fact::Vanished(placed(ADDRESS, "eth1", 32)), Change::Nothing),
        ] {
            assert_eq!(kernel.apply(&fact), change, "{fact:?}");
        }
        assert!(!kernel.holds(address));
    }

    #[test]
    fn ipv6_tells_addresses_apart_by_address_alone() {
        let mut kernel = Kernel::default();
        let address = "fd00::1".parse().unwrap();
        kernel.apply(&Fact::Appeared(placed("fd00::1", "eth0", 64)));
        assert_eq!(kernel.apply(&Fact::Appeared(placed("fd00::1", "eth0", 128))), Change::Nothing);
        assert_eq!(kernel.places_of(address), [placed("fd00::1", "eth0", 128)]);

        let fact = Fact::Vanished(placed("fd00::1", "eth0", 64));
        assert_eq!(kernel.apply(&fact), Change::Vanished(address));
    }

    #[test]
    fn an_address_has_one_place_on_each_interface() {
        let mut kernel = Kernel::default();
        let address = ADDRESS.parse().unwrap();
        assert_eq!(kernel.places_of(address), []);

        for (interface, prefix) in [("eth1", 24), ("eth0", 16), ("eth1", 32)] {
            kernel.apply(&Fact::Appeared(placed(ADDRESS, interface, prefix)));
        }
        assert_eq!(kernel.places_of(address), [placed(ADDRESS, "eth1", 24), placed(ADDRESS, "eth0", 16)]);

        kernel.apply(&Fact::Vanished(placed(ADDRESS, "eth1", 24)));
        assert_eq!(kernel.places_of(address), [placed(ADDRESS, "eth0", 16), placed(ADDRESS, "eth1", 32)]);
    }

    #[test]
    fn an_interface_takes_its_addresses_along() {
        let address: IpAddr = ADDRESS.parse().unwrap();
        let mut kernel = Kernel::default();
        let changed = |up, lost| Change::InterfaceChanged { name: "eth0", up, lost };
        for (fact, change) in [
            (interface("eth0", 2, false), changed(false, Vec::new())),
            (interface("eth0", 2, false), Change::Nothing),
            (interface("eth0", 2, true), changed(true, Vec::new())),
            (Fact::Appeared(placed(ADDRESS, "eth0", 24)), Change::Appeared(address)),
            (interface("eth0", 2, false), changed(false, Vec::new())),
            // The interface was removed and is back, and the removal was not reported.
            (interface("eth0", 5, true), changed(true, Vec::from([address]))),
            (Fact::Appeared(placed(ADDRESS, "eth0", 24)), Change::Appeared(address)),
            (gone("eth0"), Change::InterfaceGone { name: "eth0", lost: Vec::from([address]) }),
            (gone("eth0"), Change::Nothing),
            (Fact::Vanished(placed(ADDRESS, "eth0", 24)), Change::Nothing),
            (Fact::TimeOfDay { offset: 1 }, Change::Nothing),
            (Fact::Woke { slept: Duration::from_secs(1) }, Change::Nothing),
        ] {
            assert_eq!(kernel.apply(&fact), change, "{fact:?}");
            assert_eq!(kernel.has_interface("eth0"), kernel.interfaces.contains_key("eth0"));
        }

        assert!(!kernel.has_interface("eth0"));
        assert!(!kernel.is_up("eth0"));
        assert!(!kernel.holds(address));
    }

    #[test]
    fn an_interface_is_up_as_last_reported() {
        let mut kernel = Kernel::default();
        assert!(!kernel.is_up("eth0"));

        kernel.apply(&interface("eth0", 2, true));
        assert!(kernel.is_up("eth0"));
        assert!(kernel.has_interface("eth0"));

        kernel.apply(&interface("eth0", 2, false));
        assert!(!kernel.is_up("eth0"));
        assert!(kernel.has_interface("eth0"));
    }

    #[test]
    fn loopback_addresses_are_local_and_so_is_every_address_that_an_interface_has() {
        let mut kernel = Kernel::default();
        kernel.apply(&Fact::Appeared(placed(ADDRESS, "eth0", 24)));
        for (address, local) in [(ADDRESS, true), ("127.0.0.3", true), ("::1", true), ("10.0.0.2", false)] {
            let address = address.parse().unwrap();
            assert_eq!(kernel.is_local(address), local, "{address}");
            assert!(Kernel::blind().is_local(address));
        }
    }

    fn any_fact() -> impl Strategy<Value = Fact> {
        let name = prop_oneof![Just("eth0"), Just("eth1")];
        let address = prop_oneof![Just(ADDRESS), Just("10.0.0.2"), Just("fd00::1")];
        let place = (address, name.clone(), prop_oneof![Just(24_u8), Just(32)]);
        let place = place.prop_map(|(address, name, prefix)| placed(address, name, prefix));
        prop_oneof![
            (name.clone(), 2_u32..4, any::<bool>()).prop_map(|(name, index, up)| interface(name, index, up)),
            name.prop_map(gone),
            place.clone().prop_map(Fact::Appeared),
            place.prop_map(Fact::Vanished),
        ]
    }

    proptest! {
        #![proptest_config(few())]

        #[test]
        fn the_changes_told_are_what_is_held(facts in proptest::collection::vec(any_fact(), 0..40)) {
            let mut kernel = Kernel::default();
            let mut reported = SortedSet::new();
            for fact in &facts {
                match kernel.apply(fact) {
                    Change::Nothing => {}
                    Change::Appeared(address) => prop_assert!(reported.insert(address)),
                    Change::Vanished(address) => prop_assert!(reported.remove(&address)),
                    Change::InterfaceChanged { lost, .. } | Change::InterfaceGone { lost, .. } => {
                        for address in lost {
                            prop_assert!(reported.remove(&address));
                        }
                    }
                }
                prop_assert!(kernel.addresses.keys().eq(reported.iter()));

                let before_repetition = kernel.clone();
                prop_assert_eq!(kernel.apply(fact), Change::Nothing, "repeated: {:?}", before_repetition);
            }
        }
    }
}
