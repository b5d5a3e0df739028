//! The invariants of a cluster. They follow the manual and the hosts' files, and observe kernels and networks; none relies
//! on a machine's own idea of its leases or voters.

mod one_holder;
mod recovery;
mod status;

use std::rc::Rc;

use standin_core::cluster::Cluster;

use super::settings::Layout;
use crate::check::{Checker, Promise};
use crate::world::World;
use crate::world::ids::{HostId, Net};
use crate::world::network::Weather;

/// Every invariant: its name, its checker, and where the manual promises it.
pub(super) const PROMISES: &[Promise] = &[
    ("no-split-brain", "one-holder", "docs/quorum.md, What it promises"),
    ("served-after-heal", "recovery", "docs/quorum.md, What it promises"),
    ("group-on-one-node", "recovery", "docs/cluster-file.md, All options"),
    ("routes-follow-address", "recovery", "docs/cluster-file.md, Routes, rules and a label"),
    ("request-is-answered", "recovery", "docs/cluster-file.md, Change the file"),
    ("status-matches-kernels", "status", "docs/cluster-file.md, A first cluster"),
];

pub(super) fn all(layout: &Rc<Layout>) -> Vec<Box<dyn Checker<Cluster>>> {
    vec![
        Box::new(one_holder::OneHolder::new(layout.clone())),
        Box::new(recovery::Recovery::new(layout.clone())),
        Box::new(status::TrueStatus::new(layout.clone())),
    ]
}

/// Whether something keeps the daemons of two hosts from hearing each other in time. A host without a daemon is not cut
/// off: it has nothing to say.
fn is_partitioned(layout: &Layout, world: &World<Cluster>, one: HostId, other: HostId) -> bool {
    let is_impaired = |host: HostId| {
        let there = world.host(host);
        let stalls = there.runs() && !there.brisk();
        there.powered && (stalls || there.has_datagram_fault() || !there.kernel.usable(layout.address(host)))
    };
    let network = world.network();
    is_impaired(one)
        || is_impaired(other)
        || !network.open(Net::Private, one, other)
        || !network.open(Net::Private, other, one)
        || network.weather(Net::Private, one, other) != Weather::CALM
}
