//! The table on which the spreading algorithms work: which node holds each address, and which nodes could.
//!
//! A node is identified by its number, and an address by its *index* in CTDB's order, in which the highest address comes first.
//! A *taker* of an address is a node that may be given it: the node offers it, and takeover is enabled.
//!
//! `Policy::board` (`placement.rs`) and `ipalloc` in `core/ctdb` fill a board with `new`, `claim` and `offer`. One of the
//! algorithms in this directory then changes its holders, and `into_holders` returns the result. That is only a plan: no
//! address moves here. Node numbers must be below the count given to `new`.

use alloc::vec;
use alloc::vec::Vec;
use core::cmp::Reverse;
use core::net::IpAddr;

/// The holder of each address, and the nodes that offer it.
#[derive(Debug)]
pub struct Board {
    /// The [`key`] of each address, in descending order.
    keys: Vec<u128>,
    /// The addresses, by index.
    addresses: Vec<IpAddr>,
    /// The holder of each address, by index.
    holders: Vec<Option<usize>>,
    /// How many addresses each node holds. `set_holder` keeps this in step with `holders`, so nothing else may write either.
    loads: Vec<usize>,
    /// Whether a node offers an address. This is a table with a row for each address and a column for each node.
    offers: Vec<bool>,
    /// Whether any node may be given an address that it does not hold.
    takeover: bool,
    /// The index of the address that was last claimed or offered. It only speeds up `index_of_next`.
    last_found: usize,
}

/// An address as the number by which CTDB compares it. An IPv4 address is in the low 32 bits.
fn key(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

impl Board {
    /// A board for `nodes` nodes on which no address is held or offered yet. Duplicates count once. Without `takeover`, no
    /// address has a taker.
    pub fn new(nodes: usize, addresses: impl Iterator<Item = IpAddr>, takeover: bool) -> Self {
        let mut keyed: Vec<(u128, IpAddr)> = addresses.map(|address| (key(address), address)).collect();
        keyed.sort_by_key(|&(key, _)| Reverse(key));
        keyed.dedup_by_key(|&mut (key, _)| key);
        let (keys, addresses): (Vec<u128>, Vec<IpAddr>) = keyed.into_iter().unzip();

        Self {
            holders: vec![None; keys.len()],
            loads: vec![0; nodes],
            offers: vec![false; keys.len() * nodes],
            takeover,
            last_found: 0,
            keys,
            addresses,
        }
    }

    /// Records that a node holds an address. If several nodes claim an address, the last one holds it.
    pub fn claim(&mut self, node: usize, address: IpAddr) {
        if let Some(index) = self.index_of_next(address) {
            self.set_holder(index, Some(node));
        }
    }

    /// Records that a node could serve an address.
    pub fn offer(&mut self, node: usize, address: IpAddr) {
        if let Some(index) = self.index_of_next(address) {
            let cell = self.offer_cell(node, index);
            self.offers[cell] = true;
        }
    }

    /// The index of an address.
    pub(crate) fn index_of(&self, address: IpAddr) -> Option<usize> {
        self.keys.binary_search_by_key(&Reverse(key(address)), |&key| Reverse(key)).ok()
    }

    /// Like [`index_of`](Self::index_of), but remembers the result, and so needs no search if the caller names the addresses in
    /// ascending order.
    fn index_of_next(&mut self, address: IpAddr) -> Option<usize> {
        // The keys descend, so the next higher address has the previous index.
        let index = match self.last_found.checked_sub(1) {
            Some(next_higher) if self.keys[next_higher] == key(address) => next_higher,
            _ => self.index_of(address)?,
        };
        self.last_found = index;
        Some(index)
    }

    /// The addresses as numbers, by index.
    pub(crate) fn addresses_as_numbers(&self) -> &[u128] {
        &self.keys
    }

    /// How many addresses there are.
    pub(crate) fn address_count(&self) -> usize {
        self.keys.len()
    }

    /// How many nodes there are.
    pub(crate) fn node_count(&self) -> usize {
        self.loads.len()
    }

    /// The node that holds an address.
    pub(crate) fn holder(&self, index: usize) -> Option<usize> {
        self.holders[index]
    }

    /// How many addresses a node holds. CTDB calls this its coverage.
    pub(crate) fn load(&self, node: usize) -> usize {
        self.loads[node]
    }

    /// The nodes that may be given an address, in ascending order.
    pub(crate) fn takers(&self, index: usize) -> impl Iterator<Item = usize> {
        let nodes = self.node_count();
        let row = &self.offers[index * nodes..(index + 1) * nodes];
        row.iter().enumerate().filter(|&(_, &offers)| offers && self.takeover).map(|(node, _)| node)
    }

    /// Whether a node may be given an address.
    pub(crate) fn is_taker(&self, node: usize, index: usize) -> bool {
        self.takeover && self.is_offered_by(node, index)
    }

    fn is_offered_by(&self, node: usize, index: usize) -> bool {
        self.offers[self.offer_cell(node, index)]
    }

    /// Where `offers` records whether a node offers an address.
    fn offer_cell(&self, node: usize, index: usize) -> usize {
        index * self.node_count() + node
    }

    /// Changes which node holds an address.
    pub(crate) fn set_holder(&mut self, index: usize, holder: Option<usize>) {
        if let Some(former) = self.holders[index] {
            self.loads[former] -= 1;
        }
        if let Some(new) = holder {
            self.loads[new] += 1;
        }
        self.holders[index] = holder;
    }

    /// Takes each address from its holder if that does not offer it.
    ///
    /// This ignores `takeover`: without it a node gets no address, but keeps those that it offers.
    pub(crate) fn unassign_where_holder_does_not_offer(&mut self) {
        for index in 0..self.address_count() {
            if self.holders[index].is_some_and(|holder| !self.is_offered_by(holder, index)) {
                self.set_holder(index, None);
            }
        }
    }

    /// Gives an address to the taker that holds the fewest addresses. Of equals, the one with the lowest number gets it.
    pub(crate) fn give_to_least_loaded(&mut self, index: usize) {
        if let Some(taker) = self.takers(index).min_by_key(|&node| self.loads[node]) {
            self.set_holder(index, Some(taker));
        }
    }

    /// Gives each address that no node holds to its least loaded taker.
    pub(crate) fn give_unheld_to_least_loaded(&mut self) {
        for index in 0..self.address_count() {
            if self.holders[index].is_none() {
                self.give_to_least_loaded(index);
            }
        }
    }

    /// Each address with its holder, IPv6 before IPv4 and high before low.
    pub fn into_holders(self) -> impl Iterator<Item = (IpAddr, Option<usize>)> {
        self.addresses.into_iter().zip(self.holders)
    }
}
