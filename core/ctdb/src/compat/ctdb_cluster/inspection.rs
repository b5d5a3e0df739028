//! The accessors of [`Ctdb`], answered from the cluster machine's status. Each has the name of the one that it serves.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_cluster::{self as cluster, Cluster, NodeStatus, Problem, Status};
use standin_leases::message::Lists;
use standin_leases::{Leases, Member};

use super::Embedded;
use crate::config::{Config, Timing};
use crate::files::public_addresses::PublicAddress;
use crate::types::{NodeFlags, Pnn, RunState};
use crate::{Ctdb, PublicView};

/// The cluster machine's state as of its last input.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Snapshot {
    status: Status,
    /// The machine's revision of `status`.
    revision: Option<u64>,
    /// Count the snapshots, and the changes of the configuration.
    changes: u64,
    configurations: u64,
    /// The interface of each address that this node holds.
    held: BTreeMap<IpAddr, String>,
    /// Where operators have moved addresses, and when that was first seen.
    manual: BTreeMap<IpAddr, (u32, Instant)>,
    /// How many datagrams each node has sent.
    datagrams: BTreeMap<IpAddr, u64>,
    running: bool,
    stopping: bool,
}

impl Snapshot {
    pub(super) fn refresh(&mut self, now: Instant, cluster: &Cluster) {
        let revision = cluster.node_list().map(|_| cluster.status_revision());
        if core::mem::replace(&mut self.revision, revision) == revision {
            return;
        }
        self.status = cluster.status(now);
        self.changes += 1;
        self.held = cluster.held_addresses().map(|place| (place.address, place.interface.clone())).collect();
        let moved = self.status.addresses.iter().filter(|one| one.moved_by_hand);
        let since = |(address, node): (IpAddr, u32)| {
            (address, self.manual.get(&address).copied().filter(|(to, _)| *to == node).unwrap_or((node, now)))
        };
        self.manual = moved.filter_map(|one| Some((one.address, one.node?))).map(since).collect();
    }

    pub(super) fn noticed(&mut self, notice: &cluster::Notice) {
        self.running |= *notice == cluster::Notice::RunState { to: "Running" };
        self.stopping |= *notice == cluster::Notice::Stopping;
    }

    pub(super) const fn configuration_changed(&mut self) {
        self.configurations += 1;
        self.revision = None;
    }

    pub(super) fn count_datagram(&mut self, from: IpAddr) {
        if self.status.nodes.iter().any(|node| node.address == from) {
            *self.datagrams.entry(from).or_default() += 1;
        }
    }
}

impl Ctdb {
    /// Whether this node is one of two with [`Config::cluster`], of which either serves without the other.
    #[deprecated(note = "use `cluster::Cluster::node_list`")]
    #[must_use]
    pub fn is_one_of_a_pair(&self) -> bool {
        self.embedded().and_then(Embedded::leases).is_some_and(|leases| leases.voters().len() == 2)
    }
}

impl Embedded {
    pub(crate) const fn config(&self) -> &Config {
        &self.config
    }

    pub(crate) const fn pnn(&self) -> Option<Pnn> {
        if self.snapshot.status.nodes.is_empty() { None } else { Some(Pnn(self.snapshot.status.this_node)) }
    }

    pub(crate) const fn leader(&self) -> Option<Pnn> {
        if let Some(leader) = self.snapshot.status.leader { Some(Pnn(leader)) } else { None }
    }

    pub(crate) const fn runstate(&self) -> RunState {
        match self.snapshot {
            _ if matches!(self.stage, super::Stage::Exited) => RunState::Shutdown,
            Snapshot { running: true, .. } => RunState::Running,
            Snapshot { revision: Some(_), .. } => RunState::Startup,
            _ => RunState::Init,
        }
    }

    pub(crate) const fn gives_away(&self) -> bool {
        self.snapshot.stopping
    }

    pub(crate) fn lease_end(&self) -> Option<Instant> {
        self.cluster()?.lease_end()
    }

    pub(crate) fn leases_in_force(&self) -> Option<Timing> {
        let cluster = self.cluster()?;
        Some(cluster.config().lease_timing(cluster.address(), cluster.fence()?))
    }

    pub(crate) fn failback_delay(&self) -> Duration {
        self.cluster().map_or(Duration::ZERO, |cluster| cluster.config().return_home_after)
    }

    pub(crate) fn node_count(&self) -> u32 {
        self.snapshot.status.nodes.last().map_or(0, |node| node.number + 1)
    }

    pub(crate) fn find(&self, address: IpAddr) -> Option<Pnn> {
        self.snapshot.status.nodes.iter().find(|node| node.address == address).map(|node| Pnn(node.number))
    }

    pub(crate) fn address(&self, pnn: Pnn) -> Option<IpAddr> {
        self.node(pnn).map(|node| node.address)
    }

    pub(crate) fn flags(&self, pnn: Pnn) -> Option<NodeFlags> {
        let Some(node) = self.node(pnn) else {
            return (pnn.0 < self.node_count()).then_some(NodeFlags::DELETED);
        };
        #[expect(clippy::wildcard_enum_match_arm, reason = "CTDB has no flag for the other problems")]
        let flag = |problem: &Problem| match problem {
            Problem::Starting | Problem::Unhealthy { .. } => NodeFlags::UNHEALTHY,
            Problem::Drained { .. } => NodeFlags::PERMANENTLY_DISABLED,
            Problem::Stopped => NodeFlags::STOPPED,
            Problem::Banned => NodeFlags::BANNED,
            _ => NodeFlags::empty(),
        };
        Some(if node.up {
            node.problems.iter().map(flag).collect()
        } else {
            NodeFlags::DISCONNECTED | NodeFlags::UNHEALTHY
        })
    }

    pub(crate) fn is_connected(&self, pnn: Pnn) -> bool {
        self.node(pnn).is_some_and(|node| node.up)
    }

    pub(crate) fn silence(&self, now: Instant, of: Pnn) -> Option<Duration> {
        self.leases()?.silence(now, Member(of.0))
    }

    pub(crate) fn heartbeats(&self, from: Pnn) -> u64 {
        self.address(from).and_then(|address| self.snapshot.datagrams.get(&address)).copied().unwrap_or(0)
    }

    /// The address lists that a node last reported.
    pub(crate) fn lists_of(&self, node: Pnn) -> Option<alloc::sync::Arc<Lists>> {
        let leases = self.leases()?;
        if self.pnn() == Some(node) {
            Some(leases.lists())
        } else {
            leases.report_of(Member(node.0))?.lists.clone()
        }
    }

    pub(crate) fn public_addresses(&self) -> Vec<PublicView<'_>> {
        let view = |one: &PublicAddress| PublicView {
            address: one.address,
            bits: one.bits,
            holder: self.holder_of(one.address),
            interface: self.snapshot.held.get(&one.address).map(String::as_str),
        };
        self.configured().iter().rev().map(view).collect()
    }

    pub(crate) const fn public_address_changes(&self) -> u64 {
        self.snapshot.changes
    }

    pub(crate) const fn public_address_list_changes(&self) -> u64 {
        self.snapshot.configurations + 1
    }

    pub(crate) fn knows_public_address(&self, address: IpAddr) -> bool {
        self.configured().iter().any(|one| one.address == address)
    }

    pub(crate) fn holder_of(&self, address: IpAddr) -> Option<Pnn> {
        self.snapshot.status.holder(address).map(Pnn)
    }

    pub(crate) fn ordered_by_hand(&self, address: IpAddr) -> Option<(Pnn, Instant)> {
        self.snapshot.manual.get(&address).map(|(to, at)| (Pnn(*to), *at))
    }

    pub(crate) fn leased_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.cluster().into_iter().flat_map(Cluster::assigned_addresses)
    }

    pub(crate) fn unwanted_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.cluster().into_iter().flat_map(Cluster::guarded_addresses).filter(|one| self.is_unwanted(*one))
    }

    pub(crate) fn is_unwanted(&self, address: IpAddr) -> bool {
        self.cluster().is_some_and(|cluster| cluster.is_unwanted(address))
    }

    pub(crate) fn is_changing(&self, address: IpAddr) -> bool {
        let assigned = self.leases().is_some_and(|leases| leases.serves(address));
        assigned && !self.snapshot.held.contains_key(&address) || self.is_unwanted(address)
    }

    pub(crate) fn could_serve(&self) -> impl Iterator<Item = IpAddr> {
        let Status { addresses, this_node, .. } = &self.snapshot.status;
        addresses.iter().filter(|one| one.eligible.contains(this_node)).map(|one| one.address)
    }

    pub(crate) fn may_serve(&self) -> bool {
        let offers = |lists: alloc::sync::Arc<Lists>| !lists.offers.is_empty() || !lists.failed.is_empty();
        self.lease_end().is_some() && self.leases().map(Leases::lists).is_some_and(offers)
    }

    pub(crate) fn links(&self) -> impl Iterator<Item = (&str, bool)> {
        let own = self.pnn().and_then(|own| self.node(own));
        own.into_iter()
            .flat_map(|node| &node.interfaces)
            .map(|interface| (interface.name.as_str(), interface.up))
    }

    pub(crate) fn has_no_link_for(&self, address: IpAddr) -> bool {
        let is_up = |name: &String| self.links().any(|link| link == (name, true));
        self.configured().iter().any(|one| one.address == address && !one.interfaces.iter().any(is_up))
    }

    fn leases(&self) -> Option<&Leases> {
        self.cluster()?.leases()
    }

    fn node(&self, pnn: Pnn) -> Option<&NodeStatus> {
        self.snapshot.status.node(pnn.0)
    }

    fn configured(&self) -> &[PublicAddress] {
        self.config.cluster.as_ref().map_or(&[], |cluster| cluster.addresses.entries())
    }
}
