//! The state of a cluster as one node sees it. `standin status`, `watch`, the metrics and systemd's status line are all
//! views of this one value.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::private::Private;
use standin_leases::addresses::link_problem::LinkProblem;

use super::attribution::Attribution;
use super::beacon_types::BeaconStatus;
use super::cause::{Cause, LastMove};
use super::claim_types::ClaimStatus;
use super::config::Fence;
use super::failed_drills::FailedDrillStatus;
pub use super::held_back::{HeldBack, SharedFailure};
use super::hook_types::PendingHook;
use super::host_name::HostName;
pub use super::key_status::{KeyStatus, PeerKey};
use super::router_types::RouterStatus;
use super::service_types::{Remark, ServiceOutage, ServiceStatus};
use super::timing_status::TimingStatus;

pub use super::problems::{Problem, Warning};

/// A snapshot of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub struct Status {
    /// The number of the node that took the snapshot.
    pub this_node: u32,
    /// The number of the leader.
    pub leader: Option<u32>,
    /// Whether this node has a lease from a majority; none under CTDB's rules, which need no majority.
    pub majority: Option<bool>,
    /// Under CTDB's rules: why this node uses no leases, so that split brain is possible.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub no_leases: Option<String>,
    /// Whether no node has a majority, as far as this one can tell, so that a quorum could be forced.
    pub quorum_lost: bool,
    /// Whether this node may serve without hearing its only fellow voter; none if the daemon does not say.
    pub pair: Option<bool>,
    /// All nodes, by number.
    pub nodes: Vec<NodeStatus>,
    /// All floating addresses that any reachable node knows, in ascending order.
    pub addresses: Vec<AddressStatus>,
    /// Problems that belong to no single node or address.
    pub warnings: Vec<Warning>,
    /// The path of this node's configuration file.
    pub config_file: Option<String>,
    /// The fence that this node uses.
    pub fence: Option<Fence>,
    /// The option `fence` as it was when this node started.
    pub configured_fence: Option<Fence>,
    /// The option `port` as it was when this node started.
    pub configured_port: Option<u16>,
    /// What this node knows of the cluster key.
    pub key: Option<KeyStatus>,
    /// How many log lines this node has dropped since it started.
    pub log_lines_dropped: u64,
    /// What this node's timing tolerates, and what it has measured.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub timing: Option<TimingStatus>,
    /// The edit of [`Warning::NotReloaded`] is valid and less than a minute old, so its reload is probably under way.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "core::ops::Not::not"))]
    pub reload_expected: bool,
    /// The node lists of this host, first, and of the file's other nodes that answer. Empty if all use one list.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    pub node_lists: Vec<HostList>,
    /// This node has no stored node list, and `new-cluster = false` makes it wait for an active cluster.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "core::ops::Not::not"))]
    pub waits_to_join: bool,
    /// This node has no stored node list, and founds no cluster until it hears these nodes, and none of them has a list.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    pub missing_founders: Vec<IpAddr>,
    /// In a pair: whether beacons pass in both directions on the link of every address, which rules out split brain.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub protected: Option<bool>,
    /// This node's interfaces for floating addresses; none with `beacons = false`.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    pub beacons: Vec<BeaconStatus>,
    /// The nodes that get no failback yet, by this node's clocks. The leader's decide.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    pub held_back: Vec<HeldBack>,
    /// The same, including those to which only another configuration would move an address.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub recent_offers: Vec<HeldBack>,
    /// The nodes that get no addresses yet, because they have had the same failure as the holder.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    pub shared_failures: Vec<SharedFailure>,
    /// If the file has `units`: the checks that have passed on a standby, and so do not test those.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Vec::is_empty"))]
    pub standby_checks: Vec<String>,
    /// Whether this daemon accepts `seconds` in a [`Request::DrainPersistently`](crate::Request::DrainPersistently).
    pub stores_timed_drains: bool,
    /// Whether this daemon accepts `by` in the requests that drain, pause and move.
    pub accepts_by: bool,
    /// Who has ordered the pause of [`Warning::Paused`], and why.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "Option::is_none"))]
    pub paused_by: Option<Attribution>,
}

/// The latest node list that a host knows.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HostList {
    /// The host's node address.
    pub address: IpAddr,
    /// The list's voters.
    pub voters: Vec<IpAddr>,
    /// Whether a cluster has agreed on it. Otherwise the host has only its file.
    pub committed: bool,
    /// When that cluster was founded, in seconds since 1970.
    pub founded: Option<u64>,
    /// Whether the list omits the host itself.
    pub removed: bool,
    /// Whether the host is known to have a quorum under it.
    pub active: bool,
}

/// One node. Of a node that is down only its identity, `witness`, `votes`, `problems` and `paths` are known.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct NodeStatus {
    /// Its number, which stays the same while other nodes come and go.
    pub number: u32,
    /// Its own address.
    pub address: IpAddr,
    /// Its name, if the configuration gives it one.
    #[cfg_attr(feature = "serde", serde(rename = "name", default, skip_serializing_if = "Option::is_none"))]
    pub host_name: Option<HostName>,
    /// Whether its heartbeats arrive.
    pub up: bool,
    /// Whether it only votes.
    pub witness: bool,
    /// Whether it counts towards a majority. A node that is being added does not yet.
    pub votes: bool,
    /// Whether the checks that count for the whole node pass, and one of its interfaces has a link.
    pub healthy: Option<bool>,
    /// What keeps it from serving addresses.
    pub problems: Vec<Problem>,
    /// Its health checks.
    pub checks: Vec<CheckStatus>,
    /// The interfaces that its floating addresses may be on.
    pub interfaces: Vec<InterfaceStatus>,
    /// The fence that it relies on now.
    pub fence: Option<Fence>,
    /// Why it relies on the guard although it would use the packet fence.
    pub fence_fallback: Option<Private>,
    /// The heartbeat paths to it from the node that took the snapshot; empty unless there are several.
    #[cfg_attr(feature = "serde", serde(default))]
    pub paths: Vec<PathStatus>,
    /// Whether its next daemon starts drained.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    pub drain_persists: bool,
    /// When that drain began, in microseconds since 1970 by that node's clock.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub drained_since_unix_micros: Option<i64>,
    /// Who has drained it, and why.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub drained_by: Option<Attribution>,
    /// It does not record who drains it or moves an address to it, because it runs release 0.8.0.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    pub ignores_by: bool,
    /// If it is down after a graceful shutdown, and nothing shows that a daemon runs there again: when it was last heard, in
    /// microseconds since 1970.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub shut_down_unix_micros: Option<i64>,
    /// Since that shutdown its host was away, as in a reboot, and has been back for a minute without a daemon.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    pub back_without_daemon: bool,
    /// Why its daemon would not return to the cluster after a restart or a reboot.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub cannot_restart: Option<Private>,
    /// Its state directory and the error, if that cannot be written.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub cannot_store: Option<Private>,
    /// Why its flight recorder has stopped, if it has.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub recorder_stopped: Option<Private>,
    /// What it runs as root although another user can change it, with the remedy. The driver adds this to its own node, since the
    /// machine reads no files.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub unsafe_files: Option<Private>,
    /// The floating addresses for which another program has added a local route there.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub local_routes: Vec<IpAddr>,
    /// What it reports of its units and checks, apart from their states.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub remarks: Vec<Remark>,
    /// The drills that have failed there, the newest first.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub failed_drills: Vec<FailedDrillStatus>,
    /// The version of its daemon; none if it has not reported one.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub version: Option<String>,
}

impl NodeStatus {
    /// A node that is down, for no stated reason.
    #[must_use]
    pub const fn new(number: u32, address: IpAddr) -> Self {
        Self {
            number,
            address,
            host_name: None,
            up: false,
            witness: false,
            votes: true,
            healthy: None,
            problems: Vec::new(),
            checks: Vec::new(),
            interfaces: Vec::new(),
            fence: None,
            fence_fallback: None,
            paths: Vec::new(),
            drain_persists: false,
            drained_since_unix_micros: None,
            drained_by: None,
            ignores_by: false,
            shut_down_unix_micros: None,
            back_without_daemon: false,
            cannot_restart: None,
            cannot_store: None,
            recorder_stopped: None,
            unsafe_files: None,
            local_routes: Vec::new(),
            remarks: Vec::new(),
            failed_drills: Vec::new(),
            version: None,
        }
    }

    /// Whether it is up and answers.
    #[must_use]
    pub fn answers(&self) -> bool {
        self.up && !self.problems.contains(&Problem::NoAnswer)
    }

    /// Whether it is drained, and if so in how many seconds that ends by itself.
    #[must_use]
    pub fn drained(&self) -> Option<Option<u32>> {
        self.problems.iter().find_map(|problem| {
            let Problem::Drained { seconds_left } = problem else { return None };
            Some(*seconds_left)
        })
    }

    /// Its number, address and name.
    #[must_use]
    pub const fn name(&self) -> NodeName {
        NodeName { number: self.number, address: self.address, host_name: self.host_name }
    }
}

/// A node's identity. Prints as `web3 (10.0.0.3)`, or as `2 (10.0.0.3)` without a name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct NodeName {
    /// Its number.
    pub number: u32,
    /// Its own address.
    pub address: IpAddr,
    /// Its name, if the configuration gives it one.
    #[cfg_attr(feature = "serde", serde(rename = "name", default, skip_serializing_if = "Option::is_none"))]
    pub host_name: Option<HostName>,
}

impl fmt::Display for NodeName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.host_name {
            Some(name) => write!(f, "{name} ({})", self.address),
            None => write!(f, "{} ({})", self.number, self.address),
        }
    }
}

/// One floating address.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct AddressStatus {
    /// The address.
    pub address: IpAddr,
    /// The node whose kernel has it, and whose claim is verified if it has one; none if it is not served.
    pub node: Option<u32>,
    /// The serial number under which that node serves it. It rises with every move.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub serial: Option<u64>,
    /// An operator has moved it there: it stays until that node is lost or cannot serve it.
    pub moved_by_hand: bool,
    /// Who has done that, and why.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub moved_by: Option<Attribution>,
    /// The nodes to which the configuration limits it, if it does.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub nodes: Option<Vec<u32>>,
    /// Its group, if it has one.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub group: Option<String>,
    /// A node that it would fail back to by its `prefer` or its scores, but has not yet.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub fails_back_to: Option<u32>,
    /// The nodes that could serve it now.
    pub eligible: Vec<u32>,
    /// The nodes that would serve it if no other could.
    pub last_resort: Vec<u32>,
    /// The checks that must be up on its node.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub checks: Vec<String>,
    /// The healthy nodes on which one of those is down, such as the replicas for the address of a primary.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub standby: Vec<u32>,
    /// The nodes' scores, if it has priorities or weights.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub scores: Vec<Score>,
    /// The state of its claim, if it has one.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub claim: Option<ClaimStatus>,
    /// One of its checks has `role = true`, or an `alarm` that lets it be down on the standbys. Another node can take over
    /// only once that check passes there.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    pub follows_role: bool,
    /// Its required and weighted checks that are down, except those that mark a role and can run.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub failing_checks: Vec<FailingCheck>,
    /// Its unplanned moves and outages of the last ten minutes.
    #[cfg_attr(feature = "serde", serde(default))]
    pub recent_failovers: u32,
    /// The reason for the last of those.
    #[cfg_attr(feature = "serde", serde(flatten, with = "super::cause::json::recent_failure"))]
    pub recent_failure: Option<Cause>,
    /// Its last move or outage since this node's daemon started.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub last_move: Option<LastMove>,
    /// Its units and holder's checks, on each node where they run or have failed.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Vec::is_empty"))]
    pub services: Vec<ServiceStatus>,
    /// Why it is not [available](Self::is_available) on the node that serves it.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub service_outage: Option<ServiceOutage>,
    /// What its holder knows of the way to clients in other networks; none if it has not reported that.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub router: Option<RouterStatus>,
    /// The hook that has yet to promote its service on its holder.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "Option::is_none"))]
    pub pending_hook: Option<PendingHook>,
}

/// A check of an address that is down on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct FailingCheck {
    /// The node.
    pub node: NodeName,
    /// The check's name.
    pub check: String,
    /// It passes on exactly one node and has no `alarm`, so the file may only lack `role = true`.
    #[cfg_attr(feature = "serde", serde(default, skip_serializing_if = "core::ops::Not::not"))]
    pub may_be_role: bool,
}

/// How much a node is preferred for an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Score {
    /// The node's number.
    pub node: u32,
    /// Its priority plus the weights of its checks.
    pub score: u8,
}

impl AddressStatus {
    /// An address that no node serves, or could.
    #[must_use]
    pub const fn new(address: IpAddr) -> Self {
        Self {
            address,
            node: None,
            serial: None,
            moved_by_hand: false,
            moved_by: None,
            nodes: None,
            group: None,
            fails_back_to: None,
            eligible: Vec::new(),
            last_resort: Vec::new(),
            checks: Vec::new(),
            standby: Vec::new(),
            scores: Vec::new(),
            claim: None,
            follows_role: false,
            failing_checks: Vec::new(),
            recent_failovers: 0,
            recent_failure: None,
            last_move: None,
            services: Vec::new(),
            service_outage: None,
            router: None,
            pending_hook: None,
        }
    }

    /// Whether a node serves it on which its units are active, its holder's checks have passed, and no required check is down.
    #[must_use]
    pub const fn is_available(&self) -> bool {
        self.node.is_some() && self.service_outage.is_none()
    }

    /// Whether it has a holder, but its service has failed or has been starting for too long. A start has no grace
    /// after a failure on any node.
    #[must_use]
    pub fn lacks_service(&self) -> bool {
        self.service_outage
            .as_ref()
            .is_some_and(|outage| outage.is_problem() || self.services.iter().any(ServiceStatus::has_failed))
    }

    /// Whether its [`nodes`](Self::nodes) leave it to a node.
    #[must_use]
    pub fn permits(&self, node: u32) -> bool {
        self.nodes.as_ref().is_none_or(|nodes| nodes.contains(&node))
    }

    /// The node that serves it, or is claiming it.
    #[must_use]
    pub fn assigned_to(&self) -> Option<u32> {
        self.node.or_else(|| self.claim.as_ref()?.node)
    }
}

/// The state of one health check.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub struct CheckStatus {
    /// Its name.
    pub name: String,
    /// Whether it is up; unknown until its first run has ended.
    pub up: Option<bool>,
    /// While it is down the node still serves what no other can.
    pub serves_last: bool,
    /// Consecutive failures, counted up to `down-after`.
    pub failures: u32,
    /// Consecutive successes, counted up to `up-after`.
    pub successes: u32,
    /// Why the last run failed, and the last line that it printed; empty after a success.
    pub failure: Failure,
    /// Addresses name it, so it counts for those and not for the node.
    #[cfg_attr(feature = "serde", serde(skip_serializing_if = "core::ops::Not::not"))]
    pub for_addresses: bool,
}

impl CheckStatus {
    /// Whether it counts for the whole node, and is down.
    #[must_use]
    pub fn makes_unhealthy(&self) -> bool {
        self.up == Some(false) && !self.for_addresses
    }
}

/// An interface that floating addresses may be on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize), serde(default))]
pub struct InterfaceStatus {
    /// Its name.
    pub name: String,
    /// Whether it exists, is up and has a carrier.
    pub up: bool,
    /// Why clients cannot reach it although it is up.
    pub problem: Option<LinkProblem>,
}

/// One of several heartbeat paths to another node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct PathStatus {
    /// This node's address on the path.
    pub local: IpAddr,
    /// The other node's.
    pub remote: IpAddr,
    /// Whether heartbeats pass in both directions.
    pub up: bool,
}

/// Another device that answers for an address of this node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct OtherHolder {
    /// The floating address.
    pub address: IpAddr,
    /// The device's hardware address.
    pub mac: String,
}

impl OtherHolder {
    /// The device `mac` answers for `address`.
    #[must_use]
    pub const fn new(address: IpAddr, mac: String) -> Self {
        Self { address, mac }
    }
}

impl Status {
    /// The node with this number.
    #[must_use]
    pub fn node(&self, number: u32) -> Option<&NodeStatus> {
        self.nodes.iter().find(|node| node.number == number)
    }

    /// The state of an address.
    #[must_use]
    pub fn address(&self, address: IpAddr) -> Option<&AddressStatus> {
        self.addresses.binary_search_by_key(&address, |one| one.address).ok().map(|at| &self.addresses[at])
    }

    /// The number of the node that serves an address.
    #[must_use]
    pub fn holder(&self, address: IpAddr) -> Option<u32> {
        self.address(address)?.node
    }

    /// The addresses that a node serves.
    pub fn served_by(&self, node: u32) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().filter(move |one| one.node == Some(node)).map(|one| one.address)
    }

    /// The addresses that no node serves.
    pub fn unserved(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().filter(|one| one.node.is_none()).map(|one| one.address)
    }

    /// The addresses that are not [available](AddressStatus::is_available), including those that no node serves.
    pub fn unavailable(&self) -> impl Iterator<Item = IpAddr> {
        self.addresses.iter().filter(|one| !one.is_available()).map(|one| one.address)
    }

    /// The addresses that a node serves or claims, and that no other node could serve.
    pub fn only_on(&self, node: u32) -> impl Iterator<Item = IpAddr> {
        let has_other = move |one: &AddressStatus| {
            one.eligible.iter().chain(&one.last_resort).any(|other| *other != node)
        };
        self.addresses
            .iter()
            .filter(move |one| one.assigned_to() == Some(node) && !has_other(one))
            .map(|one| one.address)
    }

    /// For each group, the nodes that `can_serve` all its addresses. An address that no node offers does not count.
    pub(crate) fn group_candidates(
        &self,
        can_serve: impl Fn(&AddressStatus, u32) -> bool,
    ) -> BTreeMap<&String, Vec<u32>> {
        let mut groups: BTreeMap<&String, Vec<u32>> = BTreeMap::new();
        for one in self.addresses.iter().filter(|one| !one.eligible.is_empty() || !one.last_resort.is_empty())
        {
            if let Some(group) = &one.group {
                let nodes =
                    groups.entry(group).or_insert_with(|| self.nodes.iter().map(|it| it.number).collect());
                nodes.retain(|node| can_serve(one, *node));
            }
        }
        groups
    }

    /// Why a node must not be drained unless that is forced: some address or whole group has no other node, or only
    /// nodes on which it has failed a drill.
    #[must_use]
    pub fn drain_refusal(&self, node: u32) -> Option<String> {
        if let Some(last) = summarise(self.only_on(node)) {
            return Some(format!("no other node can serve {last} now"));
        }
        if let Some(doubtful) = summarise(self.only_after_failed_drills(node)) {
            return Some(format!("{doubtful} could only move to a node on which it has failed a drill"));
        }
        let mut groups = self
            .group_candidates(|one, other| one.eligible.contains(&other) || one.last_resort.contains(&other));
        // A group that is elsewhere, or is split already, is no reason.
        for one in self.addresses.iter().filter(|one| one.assigned_to().is_some_and(|holder| holder != node))
        {
            one.group.iter().for_each(|group| drop(groups.remove(group)));
        }
        let (group, _) = groups.into_iter().find(|(_, nodes)| nodes.iter().all(|other| *other == node))?;
        let is_held = |one: &AddressStatus| one.group.as_ref() == Some(group) && one.assigned_to().is_some();
        self.addresses
            .iter()
            .any(is_held)
            .then(|| format!("no other node can serve all addresses of group {group} now"))
    }

    /// Whether all addresses are served, and there is no problem or warning other than an expected reload.
    #[must_use]
    pub fn is_healthy(&self) -> bool {
        self.majority != Some(false)
            && self.unserved().next().is_none()
            && self
                .warnings
                .iter()
                .all(|one| self.reload_expected && matches!(one, Warning::NotReloaded { .. }))
            && self.nodes.iter().all(|node| node.problems.is_empty())
    }
}

/// `192.0.2.10 and 2 more`; none without an address.
#[must_use]
pub fn summarise(mut addresses: impl Iterator<Item = IpAddr>) -> Option<String> {
    let first = addresses.next()?;
    Some(match addresses.count() {
        0 => first.to_string(),
        more => format!("{first} and {more} more"),
    })
}

/// So many seconds as `45 s`, `9 min` or `3 h`, rounded up.
#[must_use]
pub fn rounded_up(seconds: u32) -> String {
    match seconds {
        0..=90 => format!("{seconds} s"),
        91..=5400 => format!("{} min", seconds.div_ceil(60)),
        _ => format!("{} h", seconds.div_ceil(3600)),
    }
}
