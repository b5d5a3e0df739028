//! The public addresses of this node: where each may be, which node holds it in our eyes, and what is
//! being done to it.
//!
//! A leader says TAKEOVER_IP and RELEASE_IP; `take` and `release` say what that means here, the
//! machine runs the event and comes back with its end. `gratuitous_arp` tells the neighbours, `tickles`
//! keeps the clients to be shaken off, `list` answers questions, `change` is for addresses that
//! come and go while we run, and `check` compares the table with the kernel.
//!
//! Whether the kernel has an address is the caller's to know (`have`): never, where failover is
//! switched off.
//!
//! Two things of ctdbd's are built otherwise, and cannot be seen outside. References of an
//! interface are counted when asked for, not kept. And an address is ours exactly while it has an
//! interface here: what loses its interface has no holder, or another one.

mod by_lease;
mod change;
mod check;
mod gratuitous_arp;
mod list;
mod release;
mod take;
#[cfg(test)]
mod tests;
mod tickles;
mod tracked;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedSet;

pub(super) use self::by_lease::Arrived;
pub(super) use self::change::{Deleted, Reloaded};
pub(super) use self::check::{Snapshot, Wrong};
use self::gratuitous_arp::Announcing;
pub(super) use self::release::{Release, Released};
pub(super) use self::take::{Refused, Takeover, Took, Updated};
use self::tickles::{TICKLES_MAX, Tickles};
use self::tracked::Tracked;
use super::files::public_addresses::{PublicAddress, PublicAddresses};
use super::types::Pnn;

/// The addresses and the interfaces they may be on.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Addresses {
    /// The newest first, as ctdbd lists them.
    list: Tracked<Vec<Entry>>,
    /// How many entries each address has behind it in `list`: it stays when others come.
    behind: BTreeMap<IpAddr, usize>,
    /// Counts what changes which addresses this node could serve, but for links.
    offers_changed: u64,
    /// Every interface that an entry names, the newest first.
    links: Tracked<Vec<Link>>,
    /// What takes the place of an address that is to go.
    #[cfg_attr(feature = "serde", serde(default))]
    successors: Vec<PublicAddress>,
}

/// A public address.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Entry {
    address: IpAddr,
    bits: u8,
    /// Where it may be, in the order of the file.
    interfaces: Vec<String>,
    holder: Option<Pnn>,
    /// Which of `interfaces` it is assigned to; exactly if the holder is this node.
    on: Option<usize>,
    changing: Option<Changing>,
    /// The address is to go once it is released, and not offered till then.
    delete_pending: bool,
    /// The leader that said last where it belongs, until a later one is asked whether that holds.
    placed_by: Option<Pnn>,
    announcing: Option<Announcing>,
    tickles: Tickles,
}

/// An interface as CTDB counts it: its link is up until a monitor event says otherwise.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Link {
    name: String,
    up: bool,
    /// That the kernel has it without a link was told.
    #[cfg_attr(feature = "serde", serde(default))]
    told_down: bool,
    /// A tool or a script has declared it dead: it is, whatever the kernel says.
    #[cfg_attr(feature = "serde", serde(default))]
    declared_down: bool,
}

/// The event that is running for an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Changing {
    Take,
    /// Where it was assigned before, if it was.
    Update {
        from: Option<usize>,
    },
    Release,
}

impl Addresses {
    /// The addresses of a file, held by no node. The caller has seen that its interfaces exist.
    pub(super) fn load(file: &PublicAddresses) -> Self {
        let mut fresh = Self::default();
        file.entries().iter().for_each(|entry| fresh.append(entry));
        // They come in the order of the file, and the last is the newest.
        fresh.list.reverse();
        fresh
    }

    /// Puts an address before the others, and so its interfaces.
    fn insert(&mut self, new: &PublicAddress) {
        self.append(new);
        self.list.rotate_right(1);
    }

    /// Puts an address at the wrong end, where that costs nothing.
    fn append(&mut self, new: &PublicAddress) {
        let PublicAddress { address, bits, interfaces } = new;
        self.list_interfaces(interfaces);
        let entry = Entry {
            address: *address,
            bits: *bits,
            interfaces: interfaces.clone(),
            holder: None,
            on: None,
            changing: None,
            delete_pending: false,
            placed_by: None,
            announcing: None,
            tickles: Tickles::default(),
        };
        self.behind.insert(*address, self.list.len());
        self.list.push(entry);
        self.offers_changed += 1;
    }

    /// Takes an address out, and the interfaces that no other names.
    fn remove(&mut self, at: usize) {
        let gone = self.list.remove(at).address;
        if let Some(behind) = self.behind.remove(&gone) {
            self.behind.values_mut().filter(|other| **other > behind).for_each(|other| *other -= 1);
        }
        self.offers_changed += 1;
        let successor = self.successors.iter().position(|new| new.address == gone);
        if let Some(at) = successor {
            let new = self.successors.swap_remove(at);
            self.insert(&new);
        }
        self.unlist_interfaces();
    }

    fn list_interfaces(&mut self, names: &[String]) {
        for name in names {
            if self.link(name).is_none() {
                self.links
                    .insert(0, Link { name: name.clone(), up: true, told_down: false, declared_down: false });
            }
        }
    }

    /// Takes out interfaces that no address names any more.
    fn unlist_interfaces(&mut self) {
        let list = &self.list;
        self.links.retain(|link| list.iter().any(|entry| entry.interfaces.contains(&link.name)));
    }

    /// Grows with each change of an address, and sometimes without one.
    pub(super) const fn changes(&self) -> u64 {
        self.list.accesses()
    }

    /// Grows with what changes [`Addresses::could_serve`], but for links.
    pub(super) const fn offers_changed(&self) -> u64 {
        self.offers_changed
    }

    /// Grows with each change of a link.
    pub(super) const fn link_changes(&self) -> u64 {
        self.links.accesses()
    }

    /// All addresses, in CTDB's order.
    pub(super) fn iter(&self) -> impl ExactSizeIterator<Item = &Entry> {
        self.list.iter()
    }

    /// An address, if it is one of ours.
    pub(super) fn get(&self, address: IpAddr) -> Option<&Entry> {
        self.place(address).map(|at| &self.list[at])
    }

    /// Whether an address may be on an interface.
    pub(super) fn names(&self, interface: &str) -> bool {
        self.link(interface).is_some()
    }

    /// How many addresses are assigned here.
    pub(super) fn held(&self) -> u32 {
        self.list.iter().filter(|entry| entry.is_held()).count() as u32
    }

    /// Another node says that it has these, and no others.
    pub(super) fn heard_of(&mut self, from: Pnn, holds: &SortedSet<IpAddr>) {
        let wrong = |entry: &Entry| {
            !entry.is_held()
                && !entry.is_changing()
                && (entry.holder == Some(from)) != holds.contains(&entry.address)
        };
        if !self.list.iter().any(wrong) {
            return;
        }
        for entry in self.list.iter_mut().filter(|entry| wrong(entry)) {
            entry.holder = holds.contains(&entry.address).then_some(from);
        }
    }

    fn place(&self, address: IpAddr) -> Option<usize> {
        self.behind.get(&address).map(|behind| self.list.len() - 1 - behind)
    }

    fn get_mut(&mut self, address: IpAddr) -> Option<&mut Entry> {
        self.place(address).map(|at| &mut self.list[at])
    }

    /// An address whose event has ended: it cannot have left the list meanwhile.
    fn ended(&mut self, address: IpAddr) -> (usize, Changing) {
        let at = self.place(address).expect("an address under change stays in the list");
        (at, self.list[at].changing.take().expect("what has ended had begun"))
    }

    fn link(&self, name: &str) -> Option<&Link> {
        self.links.iter().find(|link| link.name == name)
    }

    fn is_up(&self, name: &str) -> bool {
        self.link(name).is_some_and(|link| link.up)
    }

    /// How many addresses are assigned to an interface.
    fn references(&self, name: &str) -> usize {
        self.list.iter().filter(|entry| entry.interface() == Some(name)).count()
    }

    /// The interface an address should be on: of those with a link the one with the fewest
    /// addresses, its own counted; the first on ties.
    fn best(&self, entry: &Entry) -> Option<usize> {
        let mut usable = entry.interfaces.iter().enumerate().filter(|(_, name)| self.is_up(name));
        let (first, name) = usable.next()?;
        let Some(second) = usable.next() else { return Some(first) };
        let all = [(first, name), second].into_iter().chain(usable);
        all.min_by_key(|(_, name)| self.references(name)).map(|(place, _)| place)
    }

    /// Looks for broken invariants.
    ///
    /// # Panics
    /// If one is broken. No message of a peer makes this happen.
    pub(super) fn check_invariants(&self, me: Option<Pnn>) {
        // Files are in order mostly, and this is asked after every notice.
        assert_eq!(self.behind.len(), self.list.len(), "each address has its place");
        let mut seen = BTreeSet::new();
        let in_order = self.list.is_sorted_by(|one, next| one.address > next.address);
        for entry in self.list.iter() {
            let address = entry.address;
            assert!(in_order || seen.insert(address), "{address} is listed twice");
            assert!(!entry.interfaces.is_empty(), "{address} can be nowhere");
            for name in &entry.interfaces {
                assert!(self.link(name).is_some(), "{name} is listed, because {address} may be on it");
            }
            let held = me.is_some() && entry.holder == me;
            assert_eq!(entry.is_held(), held, "{address} is held here exactly if it is assigned");
            let from = match entry.changing {
                Some(Changing::Update { from }) => from,
                Some(Changing::Take | Changing::Release) | None => None,
            };
            for place in entry.on.into_iter().chain(from) {
                assert!(place < entry.interfaces.len(), "{address} is on one of its own interfaces");
            }
            assert!(entry.tickles.count() <= TICKLES_MAX, "{address} has few tickles");
        }
        for (at, Link { name, .. }) in self.links.iter().enumerate() {
            assert!(self.links[..at].iter().all(|other| other.name != *name), "{name} is listed twice");
            let named = self.list.iter().any(|entry| entry.interfaces.contains(name));
            assert!(named, "{name} is listed, and an address names it");
        }
    }
}

impl Entry {
    /// The address.
    pub(super) const fn address(&self) -> IpAddr {
        self.address
    }

    /// Network bits.
    pub(super) const fn bits(&self) -> u8 {
        self.bits
    }

    /// The node that holds it in our eyes.
    pub(super) const fn holder(&self) -> Option<Pnn> {
        self.holder
    }

    /// The interface it is assigned to, if it is held here.
    pub(super) fn interface(&self) -> Option<&str> {
        self.on.map(|place| self.name(place))
    }

    /// Whether it is assigned here; the kernel may think otherwise.
    pub(super) const fn is_held(&self) -> bool {
        self.on.is_some()
    }

    /// Whether an event is running for it.
    pub(super) const fn is_changing(&self) -> bool {
        self.changing.is_some()
    }

    fn name(&self, place: usize) -> &str {
        &self.interfaces[place]
    }

    /// The address is ours, on this interface.
    const fn assign(&mut self, me: Pnn, place: usize) {
        self.holder = Some(me);
        self.on = Some(place);
    }

    /// The address has no interface here any more, and if it was ours, no holder.
    const fn forget(&mut self) {
        if self.on.take().is_some() {
            self.holder = None;
        }
    }

    /// Another node holds it, or none. That we do is not for others to say.
    fn give(&mut self, me: Pnn, holder: Option<Pnn>) {
        self.on = None;
        self.holder = holder.filter(|&holder| holder != me);
    }
}
