//! The addresses in their order, which nodes could serve each and which node does.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::net::IpAddr;

/// Addresses and nodes are indices here: an address's into the list, a node's its number.
#[derive(Debug)]
pub struct Board {
    /// By key, descending.
    keys: Vec<u128>,
    addresses: Vec<IpAddr>,
    holders: Vec<Option<usize>>,
    /// Addresses held, by node.
    coverage: Vec<usize>,
    /// Whether a node could serve an address: a row of nodes for each address.
    can: Vec<bool>,
    /// Whether addresses are given at all.
    giving: bool,
    /// The place of the address that was last claimed or offered.
    last: usize,
}

/// An address as CTDB compares it: IPv4 in the low 32 bits.
pub(crate) fn key(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

impl Board {
    /// A board for `nodes` nodes on which no address is held or offered yet. Duplicates count once.
    pub fn new(nodes: usize, addresses: impl Iterator<Item = IpAddr>, giving: bool) -> Self {
        let mut list: Vec<(u128, IpAddr)> = addresses.map(|address| (key(address), address)).collect();
        list.sort_by_key(|&(key, _)| Reverse(key));
        list.dedup_by_key(|&mut (key, _)| key);
        let (keys, addresses): (Vec<u128>, Vec<IpAddr>) = list.into_iter().unzip();
        Self {
            holders: vec![None; keys.len()],
            coverage: vec![0; nodes],
            can: vec![false; keys.len() * nodes],
            giving,
            last: 0,
            keys,
            addresses,
        }
    }

    /// Records that a node holds an address. The last claim wins.
    pub fn claim(&mut self, node: usize, address: IpAddr) {
        if let Some(at) = self.find_next(address) {
            self.give(at, Some(node));
        }
    }

    /// Records that a node could serve an address.
    pub fn offer(&mut self, node: usize, address: IpAddr) {
        if let Some(at) = self.find_next(address) {
            let nodes = self.nodes();
            self.can[at * nodes + node] = true;
        }
    }

    /// An address's place in the list.
    pub(crate) fn find(&self, address: IpAddr) -> Option<usize> {
        self.keys.binary_search_by_key(&Reverse(key(address)), |&key| Reverse(key)).ok()
    }

    /// As [`find`](Self::find), but without a search if addresses are named in ascending order.
    fn find_next(&mut self, address: IpAddr) -> Option<usize> {
        let next = self.last.checked_sub(1).filter(|next| self.keys[*next] == key(address));
        self.last = next.or_else(|| self.find(address))?;
        Some(self.last)
    }

    /// The addresses' keys, descending.
    pub(crate) fn keys(&self) -> &[u128] {
        &self.keys
    }

    /// How many nodes there are.
    pub(crate) fn nodes(&self) -> usize {
        self.coverage.len()
    }

    /// The node that holds an address.
    pub(crate) fn holder(&self, at: usize) -> Option<usize> {
        self.holders[at]
    }

    /// How many addresses a node holds.
    pub(crate) fn coverage(&self, node: usize) -> usize {
        self.coverage[node]
    }

    /// Whether each node could be given an address.
    pub(crate) fn takers(&self, at: usize) -> impl Iterator<Item = usize> {
        let row = &self.can[at * self.nodes()..][..self.nodes()];
        row.iter().enumerate().filter(|&(_, &can)| can && self.giving).map(|(node, _)| node)
    }

    /// Whether a node could be given an address.
    pub(crate) fn takes(&self, node: usize, at: usize) -> bool {
        self.giving && self.can[at * self.nodes() + node]
    }

    /// Changes which node holds an address.
    pub(crate) fn give(&mut self, at: usize, node: Option<usize>) {
        if let Some(before) = self.holders[at] {
            self.coverage[before] -= 1;
        }
        if let Some(after) = node {
            self.coverage[after] += 1;
        }
        self.holders[at] = node;
    }

    /// Takes addresses from holders that cannot serve them.
    pub(crate) fn unassign_unsuitable(&mut self) {
        for at in 0..self.keys.len() {
            if self.holders[at].is_some_and(|holder| !self.can[at * self.nodes() + holder]) {
                self.give(at, None);
            }
        }
    }

    /// Gives an address to the node that holds the fewest of those that can take it.
    pub(crate) fn give_to_best(&mut self, at: usize) {
        if let Some(best) = self.takers(at).min_by_key(|&node| self.coverage[node]) {
            self.give(at, Some(best));
        }
    }

    /// Gives each address that no node holds to its best node.
    pub(crate) fn give_unassigned_to_best(&mut self) {
        for at in 0..self.keys.len() {
            if self.holders[at].is_none() {
                self.give_to_best(at);
            }
        }
    }

    /// Each address with its holder, IPv6 before IPv4 and high before low.
    pub fn into_holders(self) -> impl Iterator<Item = (IpAddr, Option<usize>)> {
        self.addresses.into_iter().zip(self.holders)
    }
}
