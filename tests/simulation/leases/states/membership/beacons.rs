//! Beacons that always pass, reduced to what they tell a node: who else holds an address, and whether to leave it there.
//!
//! This follows `Senders` and `Rivals` in `core/cluster`, with no delay and no loss. It leaves the race between two nodes
//! that want an address at the same moment to the model of the [pair rule](crate::pair_rule). Permits are left out too,
//! since a lease that a pair's node has granted itself has none.

use std::net::IpAddr;

use standin_leases::node_list::ListVersion;

use super::hosts::{ADDRESSES, Daemon, Hosts};

/// What a host's last beacon has said of its node list.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Beacon {
    version: ListVersion,
    is_paired: bool,
}

impl Beacon {
    pub(super) fn of(daemon: &Daemon) -> Self {
        Self { version: daemon.membership.list().version, is_paired: daemon.membership.is_pair() }
    }
}

impl Hosts {
    /// Whether the beacons of `holder` keep `receiver` from the addresses that they hold.
    fn binds(&self, holder: usize, receiver: usize) -> bool {
        let [its, own] = [holder, receiver].map(|at| self.hosts[at].beacon);
        // A pair respects every holder, and a majority only a former partner.
        own.is_paired || its.is_paired && its.version != own.version
    }

    /// A binding beacon counts until the lease ends that its sender had then, whichever list that host uses later.
    pub(super) fn send_beacons(&mut self, from: usize) {
        for to in (0..self.hosts.len()).filter(|to| *to != from) {
            if self.binds(from, to) {
                self.hosts[to].respects_until[from] = self.hosts[from].fenced_at;
            }
        }
    }

    /// The addresses that the nodes of a majority do not offer, because beacons bar them.
    pub(super) fn withheld(&self) -> Vec<(usize, IpAddr)> {
        let hosts = (0..self.hosts.len()).filter(|at| self.has_beacons && !self.hosts[*at].beacon.is_paired);
        let all = hosts.flat_map(|at| ADDRESSES.map(|address| (at, address)));
        all.filter(|(at, address)| self.is_barred(*at, *address)).collect()
    }

    /// Whether beacons keep a host from acquiring an address.
    pub(super) fn is_barred(&self, at: usize, address: IpAddr) -> bool {
        let holds = |other: &usize| *other != at && self.hosts[*other].holds.contains(&address);
        let is_respected = |other| self.binds(other, at) || self.now < self.hosts[at].respects_until[other];
        (0..self.hosts.len()).filter(holds).any(is_respected)
    }
}
