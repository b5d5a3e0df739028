//! A host's kernel, as far as its network goes: interfaces, the addresses on them, and what it
//! reports of every change. The rules are Linux':
//!
//! - The first IPv4 address of a subnet on an interface is its primary; later ones are secondary
//!   and vanish with it, unless the kernel promotes the first of them in its stead.
//! - Setting an interface down drops its IPv6 addresses and keeps the IPv4 ones, which stay
//!   local: they can be bound, but do not answer the network.
//! - An interface that was removed and comes back has a new index and no addresses.
//! - IPv4 tells addresses apart by address and prefix, IPv6 by address alone; taking one off needs
//!   the right prefix for both.
//! - An IPv6 address may first be looked for on other hosts: until then it is tentative, which is as if it were not there.
//! - The addresses of an IPv6 network share its route (`routes`). An address may have an end (`lifetimes`).
//! - `lo` has index 1, is not listed here, and holds 127/8 and `::1`.
//!
//! `tests/kernel_addresses.txt` says it step by step; Linux itself is held to it, too.

mod lifetimes;
mod routes;

use std::net::IpAddr;

use standin_base::address_options::AddressOptions;
use standin_base::host::{AddressError, Fact, Placed};

use self::routes::PrefixRoute;
use super::ids::Net;
use super::time::Moment;

/// The network side of one host's kernel. A host that boots gets a new one.
#[derive(Clone, Debug)]
pub struct Kernel {
    /// Whether a primary's first secondary takes its place (`promote_secondaries`).
    pub promote_secondaries: bool,
    /// Whether addresses that no interface has can be bound too (`ip_nonlocal_bind`).
    pub nonlocal_bind: bool,
    /// Whether it takes no further address.
    pub refuses_addresses: bool,
    /// Whether it looks for other hosts with a new IPv6 address, where that is wanted (`accept_dad`).
    pub duplicate_detection: bool,
    /// In the order of their indexes.
    interfaces: Vec<Interface>,
    next_index: u32,
    now: Moment,
    /// Grows with whatever is done to interfaces and addresses.
    changes: u64,
}

/// A network interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Interface {
    /// Its name.
    pub name: String,
    /// The kernel's number for it; never used again.
    pub index: u32,
    /// The network it is plugged into.
    pub net: Net,
    /// Its hardware address.
    pub mac: [u8; 6],
    /// Set up by the administrator.
    pub admin_up: bool,
    /// The link partner is there.
    pub carrier: bool,
    /// Its addresses: IPv4 primaries, their secondaries, IPv6, each in the order they came.
    pub addresses: Vec<InterfaceAddress>,
    /// Its routes to IPv6 networks.
    routes: Vec<PrefixRoute>,
}

/// An address on an interface.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct InterfaceAddress {
    /// The address.
    pub address: IpAddr,
    /// Network bits.
    pub prefix: u8,
    /// Vanishes with the primary of its subnet. Never so for IPv6.
    pub secondary: bool,
    /// The host connects from it only where it has no other.
    pub deprecated: bool,
    /// Until then the kernel looks for other hosts with it: it neither answers nor can be bound.
    pub tentative_until: Option<Moment>,
    /// When the kernel takes it off.
    pub ends: Option<Moment>,
    /// The route to its network ends with it, unless others need that.
    pub prefix_route: bool,
}

/// What a network restart did.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restarted {
    /// What the kernel reported, in order.
    pub facts: Vec<Fact>,
    /// What was on the interface before, to put some of it back.
    pub had: Vec<Placed>,
}

impl Kernel {
    /// A kernel that knows `lo` alone.
    #[must_use]
    pub const fn new() -> Self {
        Self {
            promote_secondaries: false,
            nonlocal_bind: false,
            refuses_addresses: false,
            duplicate_detection: false,
            interfaces: Vec::new(),
            next_index: 2,
            now: Moment::START,
            changes: 0,
        }
    }

    /// With one more interface, up, with an address of the host's own: for building worlds.
    ///
    /// # Panics
    /// If there is an interface of that name, or the prefix is longer than the address.
    #[must_use]
    pub fn plugged(mut self, name: &str, net: Net, address: IpAddr, prefix: u8) -> Self {
        let [a, b, c, d] = match address {
            IpAddr::V4(address) => address.octets(),
            IpAddr::V6(address) => (address.to_bits() as u32).to_be_bytes(),
        };
        let mac = [2, net as u8, a, b, c, d];
        self.add_interface(name, net, mac);
        let placed = Placed { interface: name.to_owned(), address, prefix };
        let wired = self.set_admin(name, true).and_then(|_| self.add_address(&placed));
        assert!(wired.is_ok(), "a fresh interface takes an address");
        self
    }

    /// The host boots: as `fresh` is, and nothing of what was.
    pub fn boot(&mut self, fresh: &Self) {
        let changes = self.changes + 1;
        *self = Self { changes, ..fresh.clone() };
    }

    /// A number that differs whenever interfaces or addresses may differ from what they were.
    #[must_use]
    pub const fn changes(&self) -> u64 {
        self.changes
    }

    /// Something else has changed which addresses answer.
    pub(super) const fn touch(&mut self) {
        self.changes += 1;
    }

    /// A new interface: plugged in, with carrier, but down until [`set_admin`](Self::set_admin).
    ///
    /// # Panics
    /// If the name is taken.
    pub fn add_interface(&mut self, name: &str, net: Net, mac: [u8; 6]) -> Vec<Fact> {
        assert!(self.find(name).is_err(), "there are two interfaces called {name}");
        self.changes += 1;
        let index = self.next_index;
        self.next_index += 1;
        let name = name.to_owned();
        let (addresses, routes) = (Vec::new(), Vec::new());
        let interface =
            Interface { name, index, net, mac, admin_up: false, carrier: true, addresses, routes };
        let facts = vec![interface.fact()];
        self.interfaces.push(interface);
        facts
    }

    /// Removes an interface and all that is on it.
    ///
    /// # Errors
    /// `NoInterface`.
    pub fn remove_interface(&mut self, name: &str) -> Result<Vec<Fact>, AddressError> {
        let mut facts = self.set_admin(name, false)?;
        let interface = self.interfaces.remove(self.find(name)?);
        facts.extend(interface.addresses.iter().filter_map(|held| interface.vanished(held)));
        facts.push(Fact::InterfaceGone { name: interface.name });
        Ok(facts)
    }

    /// Gives an interface another name. It keeps its addresses, which are reported as those of a new interface.
    pub(super) fn rename_interface(&mut self, old: &str, new: &str) -> Vec<Fact> {
        let Ok(interface) = self.find_mut(old) else { return Vec::new() };
        let usable = |interface: &Interface| {
            let all = interface.addresses.iter().filter(|held| interface.vanished(held).is_some());
            Vec::from_iter(all.map(|held| interface.placed(held)))
        };
        let mut facts = Vec::from_iter(usable(interface).into_iter().map(Fact::Vanished));
        new.clone_into(&mut interface.name);
        facts.extend([Fact::InterfaceGone { name: old.to_owned() }, interface.fact()]);
        facts.extend(usable(interface).into_iter().map(Fact::Appeared));
        self.changes += 1;
        facts
    }

    /// The administrator sets an interface up or down.
    ///
    /// # Errors
    /// `NoInterface`.
    pub fn set_admin(&mut self, name: &str, up: bool) -> Result<Vec<Fact>, AddressError> {
        let interface = self.find_mut(name)?;
        if interface.admin_up == up {
            return Ok(Vec::new());
        }
        interface.admin_up = up;
        let mut facts = vec![interface.fact()];
        if !up {
            let (stay, go) = interface.addresses.iter().partition::<Vec<_>, _>(|held| held.address.is_ipv4());
            facts.extend(go.iter().filter_map(|held| interface.vanished(held)));
            interface.addresses = stay;
            interface.routes.clear();
        }
        Ok(facts)
    }

    /// The cable is pulled or plugged in. No report while the interface is set down.
    ///
    /// # Errors
    /// `NoInterface`.
    pub fn set_carrier(&mut self, name: &str, carrier: bool) -> Result<Vec<Fact>, AddressError> {
        let interface = self.find_mut(name)?;
        let seen = interface.carrier != carrier && interface.admin_up;
        interface.carrier = carrier;
        Ok(if seen { vec![interface.fact()] } else { Vec::new() })
    }

    /// Puts an address on an interface, as the host's network service does.
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub fn add_address(&mut self, placed: &Placed) -> Result<Vec<Fact>, AddressError> {
        self.put(placed, AddressOptions::OWN)
    }

    /// Takes an address off an interface, and with a primary its secondaries.
    ///
    /// # Errors
    /// `NoInterface`; `Unchanged` if it is not there with this prefix.
    pub fn drop_address(&mut self, placed: &Placed) -> Result<Vec<Fact>, AddressError> {
        self.drop_promoting(placed, self.promote_secondaries)
    }

    /// [`drop_address`](Self::drop_address), as if `promote_secondaries` were `promote`.
    pub(super) fn drop_promoting(
        &mut self,
        placed: &Placed,
        promote: bool,
    ) -> Result<Vec<Fact>, AddressError> {
        let interface = self.find_mut(&placed.interface)?;
        let matches =
            |held: &InterfaceAddress| held.address == placed.address && held.prefix == placed.prefix;
        let at = interface.addresses.iter().position(matches).ok_or(AddressError::Unchanged)?;
        let gone = interface.addresses.remove(at);
        interface.leave_route(&gone);
        // What is left of a primary's subnet are its secondaries, and of theirs also the primary.
        let is_orphan = |held: &InterfaceAddress| !gone.secondary && same_subnet(held, &gone);
        let mut facts = Vec::new();
        if promote {
            facts.extend(interface.vanished(&gone));
            if let Some(at) = interface.addresses.iter().position(is_orphan) {
                let promoted = InterfaceAddress { secondary: false, ..interface.addresses.remove(at) };
                facts.push(Fact::Appeared(interface.placed(&promoted)));
                interface.insert(promoted);
            }
        } else {
            let (orphans, stay) =
                interface.addresses.iter().copied().partition::<Vec<_>, _>(|held| is_orphan(held));
            facts.extend(orphans.iter().map(|held| Fact::Vanished(interface.placed(held))));
            facts.extend(interface.vanished(&gone));
            interface.addresses = stay;
        }
        Ok(facts)
    }

    /// Takes an address off an interface, whatever prefix it is there with, and with each if it is
    /// there with several, as a daemon does: the secondaries of a primary stay.
    ///
    /// # Errors
    /// `NoInterface`; `Unchanged` if it is not there.
    pub fn take_off(&mut self, name: &str, address: IpAddr) -> Result<Vec<Fact>, AddressError> {
        let interface = &self.interfaces[self.find(name)?];
        let there = interface.addresses.iter().filter(|held| held.address == address);
        let there: Vec<Placed> = there.map(|held| interface.placed(held)).collect();
        if there.is_empty() {
            return Err(AddressError::Unchanged);
        }
        Ok(there.iter().flat_map(|placed| self.drop_promoting(placed, true).unwrap_or_default()).collect())
    }

    /// Takes every address off an interface, one after the other.
    ///
    /// # Errors
    /// `NoInterface`.
    pub fn flush(&mut self, name: &str) -> Result<Vec<Fact>, AddressError> {
        let mut facts = Vec::new();
        loop {
            let interface = &self.interfaces[self.find(name)?];
            let Some(first) = interface.addresses.first() else { return Ok(facts) };
            let first = interface.placed(first);
            facts.extend(self.drop_address(&first).expect("the first address is there"));
        }
    }

    /// A restart of the host's network: flushed, set down, removed, made again with a new index,
    /// set up. Nothing of what was on it comes back by itself.
    ///
    /// # Errors
    /// `NoInterface`.
    pub fn network_restart(&mut self, name: &str) -> Result<Restarted, AddressError> {
        let before = self.interfaces[self.find(name)?].clone();
        let had = before.addresses.iter().map(|held| before.placed(held)).collect();
        let mut facts = self.flush(name)?;
        facts.extend(self.remove_interface(name)?);
        facts.extend(self.add_interface(name, before.net, before.mac));
        facts.extend(self.set_carrier(name, before.carrier)?);
        facts.extend(self.set_admin(name, true)?);
        Ok(Restarted { facts, had })
    }

    /// Whether a process can bind an address.
    #[must_use]
    pub fn can_bind(&self, address: IpAddr) -> bool {
        self.nonlocal_bind || address.is_unspecified() || self.holds(address)
    }

    /// Whether an address is local.
    #[must_use]
    pub fn holds(&self, address: IpAddr) -> bool {
        address.is_loopback() || self.interface_of(address).is_some()
    }

    /// Whether an address is on an interface that is up with carrier: others can get an answer.
    #[must_use]
    pub fn usable(&self, address: IpAddr) -> bool {
        self.with(address).any(Interface::is_up)
    }

    /// The interface an address is on; if on several, one that is up, else the oldest.
    #[must_use]
    pub fn interface_of(&self, address: IpAddr) -> Option<&Interface> {
        self.with(address).find(|interface| interface.is_up()).or_else(|| self.with(address).next())
    }

    /// The network an address's interface is plugged into.
    #[must_use]
    pub fn net_of(&self, address: IpAddr) -> Option<Net> {
        self.interface_of(address).map(|interface| interface.net)
    }

    /// An interface by name.
    #[must_use]
    pub fn interface(&self, name: &str) -> Option<&Interface> {
        self.interfaces.iter().find(|interface| interface.name == name)
    }

    /// The interfaces in the order of their indexes.
    #[must_use]
    pub fn interfaces(&self) -> &[Interface] {
        &self.interfaces
    }

    /// The addresses that neighbours on a network get an answer for.
    pub fn answers_on(&self, net: Net) -> impl Iterator<Item = IpAddr> {
        let on = self.interfaces.iter().filter(move |interface| interface.net == net && interface.is_up());
        let answers = |held: &&InterfaceAddress| held.tentative_until.is_none();
        on.flat_map(move |interface| interface.addresses.iter().filter(answers).map(|held| held.address))
    }

    /// The addresses on all interfaces, interface by interface, tentative ones too.
    pub fn addresses(&self) -> impl Iterator<Item = Placed> {
        self.held().map(|(interface, held)| interface.placed(held))
    }

    /// What the kernel says of its addresses when asked: nothing of tentative ones.
    pub fn address_facts(&self) -> impl Iterator<Item = Fact> {
        let usable = self.held().filter(|(_, held)| held.tentative_until.is_none());
        usable.map(|(interface, held)| Fact::Appeared(interface.placed(held)))
    }

    fn held(&self) -> impl Iterator<Item = (&Interface, &InterfaceAddress)> {
        self.interfaces.iter().flat_map(|on| on.addresses.iter().map(move |held| (on, held)))
    }

    fn with(&self, address: IpAddr) -> impl Iterator<Item = &Interface> {
        let is_it = move |held: &InterfaceAddress| held.address == address && held.tentative_until.is_none();
        let holds = move |interface: &&Interface| interface.addresses.iter().any(is_it);
        self.interfaces.iter().filter(holds)
    }

    fn find(&self, name: &str) -> Result<usize, AddressError> {
        let found = self.interfaces.iter().position(|interface| interface.name == name);
        found.ok_or(AddressError::NoInterface)
    }

    fn find_mut(&mut self, name: &str) -> Result<&mut Interface, AddressError> {
        let at = self.find(name)?;
        self.changes += 1;
        Ok(&mut self.interfaces[at])
    }
}

impl Default for Kernel {
    fn default() -> Self {
        Self::new()
    }
}

impl Interface {
    /// Administratively up and with carrier.
    #[must_use]
    pub const fn is_up(&self) -> bool {
        self.admin_up && self.carrier
    }

    /// What the kernel says of it when asked, or when it changed.
    #[must_use]
    pub fn fact(&self) -> Fact {
        Fact::Interface { name: self.name.clone(), index: self.index, up: self.is_up() }
    }

    fn placed(&self, held: &InterfaceAddress) -> Placed {
        Placed { interface: self.name.clone(), address: held.address, prefix: held.prefix }
    }

    /// What is told when an address has gone: nothing of one that was tentative.
    fn vanished(&self, held: &InterfaceAddress) -> Option<Fact> {
        held.tentative_until.is_none().then(|| Fact::Vanished(self.placed(held)))
    }

    /// Keeps the order: IPv4 primaries, secondaries, IPv6.
    fn insert(&mut self, held: InterfaceAddress) {
        let rank = |held: &InterfaceAddress| (held.address.is_ipv6(), held.secondary);
        let at = self.addresses.partition_point(|other| rank(other) <= rank(&held));
        self.addresses.insert(at, held);
    }
}

/// Whether two addresses share an IPv4 subnet: the same prefix length, the same network bits.
fn same_subnet(one: &InterfaceAddress, other: &InterfaceAddress) -> bool {
    let (IpAddr::V4(a), IpAddr::V4(b)) = (one.address, other.address) else { return false };
    let mask = u32::MAX.checked_shl(32 - u32::from(one.prefix)).unwrap_or(0);
    one.prefix == other.prefix && (a.to_bits() ^ b.to_bits()) & mask == 0
}

#[cfg(test)]
mod tests;
