//! A host that boots from a copy of another's disk, with the same addresses.
//!
//! A packet for such an address goes to the original. It goes to the clone if the original is off, or the way to it is cut.

use std::net::IpAddr;

use standin_base::machine::Machine;

use super::World;
use super::disk::Disk;
use super::fault::{Fault, Target};
use super::host::Host;
use super::ids::{HostId, Net};
use super::kernel::Kernel;
use super::network::Network;

/// A host that is a clone, and what it was before.
#[derive(Clone, Debug)]
pub(super) struct Cloned {
    host: HostId,
    original: HostId,
    wiring: Kernel,
    disk: Disk,
}

impl<M: Machine> World<M> {
    /// Powers a host off, and gives it the files and addresses of `original`. Returns false and does nothing if they are
    /// the same host, or if either is or has a clone already.
    #[doc(hidden, alias = "internal")]
    pub fn make_clone(&mut self, original: HostId, host: HostId) -> bool {
        let mut taken = self.clones.iter().flat_map(|it| [it.host, it.original]);
        if host == original || taken.any(|one| one == host || one == original) {
            return false;
        }
        self.inject(&Fault::PowerOff(Target::One(host)));
        let (mut wiring, mut disk) = (self.host(original).wiring.clone(), self.host(original).disk.clone());
        self.swap_identity(host, &mut wiring, &mut disk);
        self.hosts[host.index()].original = Some(original);
        self.clones.push(Cloned { host, original, wiring, disk });
        true
    }

    /// Reboots a clone with its own files and addresses. Does nothing to other hosts.
    #[doc(hidden, alias = "internal")]
    pub fn undo_clone(&mut self, host: HostId) {
        let Some(at) = self.clones.iter().position(|it| it.host == host) else { return };
        self.inject(&Fault::PowerOff(Target::One(host)));
        let Cloned { mut wiring, mut disk, .. } = self.clones.remove(at);
        self.hosts[host.index()].original = None;
        self.swap_identity(host, &mut wiring, &mut disk);
        self.inject(&Fault::PowerOn(Target::One(host)));
    }

    /// The host of which this one is a clone.
    #[doc(hidden, alias = "internal")]
    pub fn original_of(&self, host: HostId) -> Option<HostId> {
        self.host(host).original
    }

    /// The host that is a clone of this one.
    #[doc(hidden, alias = "internal")]
    pub fn clone_of(&self, original: HostId) -> Option<HostId> {
        self.clones.iter().find(|it| it.original == original).map(|it| it.host)
    }

    /// The host that gets the packets which `from` sends to an address.
    pub(super) fn destination(&mut self, from: HostId, address: IpAddr) -> Option<HostId> {
        let shared = self.clones.iter().find_map(|it| {
            let net = self.host(it.host).wiring.net_of(address)?;
            Some(if is_shadowed(&self.hosts, &self.network, net, from, it.host) {
                it.original
            } else {
                it.host
            })
        });
        shared.or_else(|| self.home(address))
    }

    fn swap_identity(&mut self, host: HostId, wiring: &mut Kernel, disk: &mut Disk) {
        let there = &mut self.hosts[host.index()];
        std::mem::swap(&mut there.wiring, wiring);
        there.disk.swap_files(disk);
    }
}

/// Whether `to` is a clone whose original gets the packets of `from`.
pub(super) fn is_shadowed<M: Machine>(
    hosts: &[Host<M>],
    network: &Network,
    net: Net,
    from: HostId,
    to: HostId,
) -> bool {
    hosts[to.index()]
        .original
        .is_some_and(|original| hosts[original.index()].powered && network.open(net, from, original))
}
