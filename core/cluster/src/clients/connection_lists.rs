//! The TCP connections that the holders of floating addresses have found in their kernels.
//!
//! Each time a node acquires an address it begins a new list, so a late message about an earlier holder's connections
//! never changes the present holder's.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr};

use standin_base::time::Instant;

use crate::transport::wire::{Client, ListId};

/// The most connections that a node keeps in all lists together.
const KEPT_MAX: usize = 500_000;

impl Client {
    /// Whether a connection between this client and `server` can exist. A peer's list must not make us send multicasts.
    fn can_connect_to(self, server: IpAddr) -> bool {
        self.address.is_ipv4() == server.is_ipv4()
            && !(self.address.is_multicast() || self.address.is_unspecified())
    }

    fn digest(self) -> u64 {
        let address = match self.address {
            IpAddr::V4(address) => address.to_bits().into(),
            IpAddr::V6(address) => address.to_bits(),
        };
        let words = [(address >> 64) as u64, address as u64, self.port.into(), self.server_port.into()];
        words
            .iter()
            .fold(0, |sum: u64, word| (sum ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(29))
    }
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct List {
    clients: BTreeSet<Client>,
    /// The sum of the clients' digests.
    digest: u64,
    #[cfg_attr(feature = "serde", serde(default))]
    tickles: Option<Tickles>,
}

/// The rounds in which this node has tickled the clients of a list, in all its tenures of the address.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Tickles {
    /// The time of the first.
    pub(super) since: Instant,
    pub(super) rounds: usize,
}

/// The lists that this node knows: its own and its peers'.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct ClientLists {
    /// None is empty.
    #[cfg_attr(feature = "serde", serde(with = "standin_leases::serde_as::pairs"))]
    lists: BTreeMap<ListId, List>,
    total: usize,
}

impl ClientLists {
    /// Adds at most `room` clients to a list, and leaves only those in `clients` that were added. Returns how many did not fit.
    pub(super) fn add(&mut self, id: ListId, clients: &mut Vec<Client>, room: usize) -> usize {
        let (mut room, mut refused) = (room.min(KEPT_MAX - self.total), 0);
        let list = self.lists.entry(id).or_default();
        clients.retain(|client| {
            refused += usize::from(room == 0 && !list.clients.contains(client));
            let is_added = room > 0 && client.can_connect_to(id.address) && list.clients.insert(*client);
            if is_added {
                room -= 1;
                list.digest = list.digest.wrapping_add(client.digest());
            }
            is_added
        });
        self.total += clients.len();
        self.remove_if_empty(id);
        refused
    }

    /// Removes clients from a list, and leaves only those in `clients` that were in it.
    pub(super) fn remove(&mut self, id: ListId, clients: &mut Vec<Client>) {
        let Some(list) = self.lists.get_mut(&id) else { return clients.clear() };
        clients.retain(|client| list.clients.remove(client));
        list.digest = clients.iter().fold(list.digest, |sum, client| sum.wrapping_sub(client.digest()));
        self.total -= clients.len();
        self.remove_if_empty(id);
    }

    fn remove_if_empty(&mut self, id: ListId) {
        if self.len_of(id) == 0 {
            self.lists.remove(&id);
        }
    }

    pub(super) fn forget(&mut self, id: ListId) {
        self.total -= self.lists.remove(&id).map_or(0, |list| list.clients.len());
    }

    pub(super) fn tickles(&self, id: ListId) -> Option<Tickles> {
        self.lists.get(&id)?.tickles
    }

    /// Counts a round of tickles, and returns all so far.
    pub(super) fn count_round(&mut self, id: ListId, now: Instant) -> Option<Tickles> {
        let tickles = self.lists.get_mut(&id)?.tickles.get_or_insert(Tickles { since: now, rounds: 0 });
        tickles.rounds += 1;
        Some(*tickles)
    }

    pub(super) fn forget_tickles(&mut self, id: ListId) {
        self.lists.entry(id).and_modify(|list| list.tickles = None);
    }

    pub(super) fn clients(&self, id: ListId) -> impl Iterator<Item = Client> {
        self.lists.get(&id).into_iter().flat_map(|list| &list.clients).copied()
    }

    pub(super) fn len_of(&self, id: ListId) -> usize {
        self.lists.get(&id).map_or(0, |list| list.clients.len())
    }

    /// Equal for two copies of a list that have the same clients.
    pub(super) fn digest(&self, id: ListId) -> u64 {
        self.lists.get(&id).map_or(0, |list| list.digest)
    }

    pub(super) fn ids(&self) -> impl Iterator<Item = ListId> {
        self.lists.keys().copied()
    }

    pub(super) fn ids_of(&self, address: IpAddr) -> impl Iterator<Item = ListId> {
        let first = ListId { address, node: Ipv4Addr::UNSPECIFIED.into(), serial: 0 };
        self.lists.range(first..).map(|(id, _)| *id).take_while(move |id| id.address == address)
    }

    pub(super) const fn total(&self) -> usize {
        self.total
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const ID: ListId = ListId {
        address: IpAddr::V4(Ipv4Addr::new(192, 0, 2, 10)),
        node: IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1)),
        serial: 1,
    };

    fn client(port: u16) -> Client {
        Client { port, server_port: 445, address: [192, 0, 2, 99].into() }
    }

    #[test]
    fn clients_beyond_the_limit_are_counted_and_impossible_ones_ignored() {
        let mut lists = ClientLists::default();
        let at = |address: &str| Client { address: address.parse().expect("an address"), ..client(9) };
        let mut clients: Vec<_> =
            [at("224.0.0.1"), at("fd00::1")].into_iter().chain([1, 2, 2, 3].map(client)).collect();
        assert_eq!(lists.add(ID, &mut clients, 2), 1);
        assert_eq!(clients, [1, 2].map(client));
    }

    proptest! {
        #[test]
        fn the_digest_and_the_total_depend_only_on_the_content(changes: Vec<(bool, u8)>) {
            let (mut changed, mut direct) = (ClientLists::default(), ClientLists::default());
            for (adds, port) in changes {
                let clients = &mut Vec::from([client((port % 8).into())]);
                if adds { changed.add(ID, clients, 9); } else { changed.remove(ID, clients); }
            }
            direct.add(ID, &mut changed.clients(ID).collect(), 9);
            prop_assert_eq!((changed.digest(ID), changed.total()), (direct.digest(ID), direct.total()));
            prop_assert_eq!(changed.ids_of(ID.address).count(), changed.total().min(1));
        }
    }
}
