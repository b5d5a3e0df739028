//! The cluster machine: one node of a cluster that `standin.toml` configures.
//!
//! It holds floating addresses by [majority leases](standin_leases), and makes every decision of the daemon: when checks
//! run and what their results mean, the order of hooks, which fence is used, what a reload changes, and when routes are
//! retried. A driver only carries out [`Job`]s and reports [`Fact`]s.
//!
//! | module | job | state |
//! |---|---|---|
//! | `api/` | the public types: configuration, jobs, requests, status, problems, log events | |
//! | `context` `changes` `settings` `host_facts` `stored` | what all parts share | `ChangeTracker` `Settings` `HostFacts` |
//! | `transport/` | wire formats, heartbeat paths, TCP streams; which peers are up or lost | `Transport` `Peers` |
//! | `quorum/` | this node's lease and node list; its timing and its fence | `Quorum` `Pace` |
//! | `health/` | health checks, and the scores of single addresses | `HealthChecks` |
//! | `shutdown` | the stages of a graceful stop | `Shutdown` |
//! | `reachability/` | whether clients reach this host: the rules for own addresses, routes and gateways | in the next two |
//! | `addresses/` | addresses on this host: their life cycle, announcements, routes, claims, systemd units, failed drills, serial numbers | `Addresses` |
//! | `beacons/` | evidence from the clients' link: a pair's rule, other clusters, dead ports | `Beacons` |
//! | `hooks` | the order in which hooks run | `Hooks` |
//! | `clients/` | the connections of clients, which the next holder resets | `Clients` |
//! | `maintenance/` | `drain` and `pause` | `MaintenanceState` |
//! | `placement/` | what this node offers, what the leader assigns, and the dry run `plan` | `OwnReport` `Assignment` |
//! | `report/` | the status, its warnings, why a node does not serve, log levels | `Alerts` |
//! | `history/` | the record of moves and their downtime | `Moves` |
//! | `commands/` | `move`, `force-quorum`, `reload`, and forwarding to another node | `Commands` |
//! | `router_watch/` | reports an address whose route or router is missing; only `node/` may use it | `RouterWatch` |
//! | `verdict/` | when the hook `verdict` runs, and on which node | `Verdicts` |
//! | `node/` | the running node: routes each input to a part, then settles what follows from it | `Node` |
//! | `boot` | from the first input until the node takes part | `Boot` |
//! | `fence_instructor` | what a host tells its packet fence and its guard after each input | `FenceInstructor` |
//! | `dead_service/` | whether a service has died, given systemd's properties of its units; the driver calls it | |
//! | `redaction` | removes the text and output of commands from inputs, for the flight recorder | |
//! | `wire_text` | messages in a few words, for traces and pages | |
//!
//! A module uses only those above it in this table; only `reachability/withholding.rs` reads the addresses.
//! A part owns its state, takes the other parts that it needs as arguments,
//! and never receives `Node`. If it changes something that is reported, it returns `Changed`, which `Node` records.
//! The exceptions are `LocalAddresses`, which counts its revisions, and the pins of `OwnReport`, which outdate its offers.
//!
//! **This crate is internal, and promises no stability.**
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

mod addresses;
mod api;
mod beacons;
mod boot;
mod changes;
mod clients;
mod commands;
mod context;
pub mod dead_service;
mod fence_instructor;
mod health;
mod history;
mod hooks;
mod host_facts;
mod maintenance;
mod node;
mod placement;
mod quorum;
mod reachability;
mod redaction;
mod report;
mod router_watch;
mod settings;
mod shutdown;
mod stored;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod transport;
mod verdict;
pub mod wire_text;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::defence;
pub use standin_base::failure::{Ending, Failure};
use standin_base::host::Placed;
use standin_base::machine::{
    AddressLease, Datagram, DatagramPath, Deadline, Depth, Input, Level as LogLevel, Machine, Outbox, PortId,
};
pub use standin_base::private::{Private, WITHHELD};
pub use standin_base::reader::{Audience, Reader, STATE_DIRECTORY, Suggested};
use standin_base::time::{Duration, Instant};
pub use standin_leases::addresses::family::Family;
pub use standin_leases::addresses::link_problem::{LinkProblem, Verdict};
pub use standin_leases::addresses::reason::{CauseLabel, Obstacle, Reason};
pub use standin_leases::addresses::service_fault::ServiceFault;
use standin_leases::node_list::NodeList;
use standin_leases::{Leases, Plant};

pub use self::addresses::life_cycle::AddressState;
pub use self::api::attribution::{Attribution, UnfitText};
pub use self::api::beacon_types::{
    BEACON_BYTES_MAX, BEACON_ETHER_TYPE, BEACON_MAGIC, Beacon, BeaconRecord, BeaconStatus, GatewayProbe,
    LinkRoutes, Passage,
};
pub use self::api::cause::{
    Blindness, Cause, CauseNode, Downtime, LastMove, Mismatch, MoveEvent, MoveLine, Silence, StoredCause,
    UnixMicros,
};
pub use self::api::claim_types::{ClaimAction, ClaimOptions, ClaimResult, ClaimState, ClaimStatus};
pub use self::api::config::{
    AddressConfig, Alarm, CheckConfig, Config, Fence, HookConfig, HostContext, LinkConfig, PATHS_MAX, PORT,
    PRIORITY_DEFAULT, Probe, SCORES, TimingProfile,
};
pub use self::api::control::{Maintenance, Request, RequestId, Response};
pub use self::api::failed_drills::{DrillStage, FailedDrill, FailedDrillStatus};
pub use self::api::file_findings::{DrillPins, FileFindings, UnloadedEdit};
pub use self::api::hook_types::{HookWait, PendingHook};
pub use self::api::host::{
    AnnouncementPart, CommandEnd, Connection, Done, Fact, Job, MoveRecord, MoveStage, Order, RouteFailure,
    RouteSet,
};
pub use self::api::host_name::HostName;
pub use self::api::level::Level;
pub use self::api::node_flags::{FlagsCause, NodeFlags, RequestOrigin};
pub use self::api::notice::Notice;
pub use self::api::probe::{FileProbe, HttpProbe, ProgramProbe};
pub use self::api::problem_counts::problem_kinds;
pub use self::api::responders::{ArpProxy, Responders};
pub use self::api::risks::Risk;
pub use self::api::router_types::{RouteFinding, RouteQuery, RouterState, RouterStatus};
pub use self::api::scenario_settings::ScenarioSettings;
pub use self::api::service_types::{
    HolderCheckConfig, MissingService, Remark, RemarkKind, START_PROVEN_AFTER, ServiceOutage, ServiceState,
    ServiceStatus, UnitState,
};
pub use self::api::shared_history::account::spans::{AddressSpan, SpanState, TotalDowntime};
pub use self::api::shared_history::account::{Account, AccountEvent, EventDowntime};
pub use self::api::shared_history::address_set::AddressSet;
pub use self::api::shared_history::exchange::{
    HISTORY_MESSAGE_BYTES_MAX, HistoryFetch, HistoryReply, HistoryRequest,
};
pub use self::api::shared_history::{HISTORY_FILE_BYTES_MAX, HistoryDigest, SharedHistory, StoredHistory};
pub use self::api::startup::{DrainEnd, DrainRecord, Startup};
pub use self::api::status::{
    AddressStatus, CheckStatus, FailingCheck, HeldBack, HostList, InterfaceStatus, KeyStatus, NodeName,
    NodeStatus, OtherHolder, PathStatus, PeerKey, Problem, Score, SharedFailure, Status, Warning, rounded_up,
    summarise,
};
pub use self::api::timing_status::TimingStatus;
pub use self::api::verdict_types::{Occasion, OutageLength, VerdictCall};
use self::boot::Boot;
pub use self::clients::resets::{CONNECTIONS_MAX, ConnectionCounts};
pub use self::commands::renumbering::Renumbering;
use self::context::{Context, Jobs};
pub use self::fence_instructor::FenceInstructor;
use self::node::Node;
pub use self::placement::plan::{PlannedWait, plan, planned_waits};
pub use self::redaction::Redactor;
pub use self::report::holder_answer::HolderAnswer;
pub use self::transport::datagram::finish as finish_datagram;

/// For the model checker.
pub mod pair_rule {
    pub use standin_leases::ranks::Rank;

    pub use crate::beacons::frame::Mark;
    pub use crate::beacons::pair_rule::{Heard, PairRule, Situation, Steps, Times};
}

/// The port on which the machine accepts other nodes' streams at its first address.
pub const PEER_PORT: PortId = PortId(0);

/// Whether a port is one on which the machine accepts other nodes' streams, at any of its addresses.
#[must_use]
pub const fn is_peer_port(port: PortId) -> bool {
    port.0 == PEER_PORT.0 || port.0 >= transport::listeners::FIRST_ADDITIONAL_PORT
}

/// One node of a cluster that `standin.toml` configures.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Cluster {
    jobs: Jobs,
    stage: Stage,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Stage {
    Booting(Box<Boot>),
    Running(Box<Node>),
}

impl Cluster {
    /// A node that has not started yet.
    #[must_use]
    pub fn new(startup: Startup) -> Self {
        Self { jobs: Jobs::default(), stage: Stage::Booting(Box::new(Boot::new(startup))) }
    }

    /// The active configuration.
    #[must_use]
    pub fn config(&self) -> &Config {
        match &self.stage {
            Stage::Booting(boot) => &boot.startup().config,
            Stage::Running(node) => node.config(),
        }
    }

    /// This node's own address.
    #[must_use]
    pub fn address(&self) -> IpAddr {
        match &self.stage {
            Stage::Booting(boot) => boot.startup().address,
            Stage::Running(node) => node.endpoint().ip(),
        }
    }

    /// A snapshot of the cluster; without nodes until this one takes part. Its cost grows with nodes times addresses.
    #[must_use]
    pub fn status(&self, now: Instant) -> Status {
        self.node().map(|node| node.status(now)).unwrap_or_default()
    }

    /// Grows whenever [`status`](Self::status) may have changed, other than by the passing of time.
    #[must_use]
    pub fn status_revision(&self) -> u64 {
        self.node().map_or(0, Node::status_revision)
    }

    /// The list of nodes that this node uses.
    #[must_use]
    pub fn node_list(&self) -> Option<&NodeList> {
        self.node().map(|node| node.quorum().membership().list())
    }

    /// When this node's lease ends; none without one.
    #[must_use]
    pub fn lease_end(&self) -> Option<Instant> {
        self.node()?.lease_end()
    }

    /// Another host's claim to an address may be contradicted only if it arrived before this time, when the heartbeat that
    /// last renewed the lease was sent. A later one may be the successor's, if this host was paused together with its clock.
    /// None without a lease; [`Instant::NEVER`] if this node is a quorum alone, since its lease then proves nothing.
    #[must_use]
    pub fn lease_confirmed_at(&self) -> Option<Instant> {
        let node = self.node()?;
        let sent = Instant(node.lease_end()?.0.saturating_sub(node.timing().lease.0));
        Some(if node.quorum().mode().is_quorum_alone() { Instant::NEVER } else { sent })
    }

    /// Whether this node assigns the addresses.
    #[must_use]
    pub fn is_leader(&self) -> bool {
        self.node().map(Node::quorum).is_some_and(|quorum| quorum.leader() == Some(quorum.me()))
    }

    /// When the last heartbeat of each other node has arrived, by UDP or TCP.
    pub fn last_heard(&self) -> impl Iterator<Item = (IpAddr, Instant)> {
        self.node().into_iter().flat_map(Node::last_heard)
    }

    /// Whether this node knows of a pause of automatic moves.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.node().is_some_and(Node::is_paused)
    }

    /// The fence that this node relies on now; none until it takes part.
    #[must_use]
    pub fn fence(&self) -> Option<Fence> {
        self.node().map(Node::fence)
    }

    /// Why this node relies on the guard although it would use the packet fence.
    #[must_use]
    pub fn fence_fallback(&self) -> Option<&Private> {
        self.node()?.fence_fallback()
    }

    /// The addresses that the guard and the packet fence must know before any job of this input runs.
    pub fn guarded_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.node().into_iter().flat_map(|node| node.local().guarded())
    }

    /// The guarded addresses that are link-local, each with the indices of its interfaces. On any other interface the
    /// same address is the host's own, and must not be fenced.
    pub fn link_scopes(&self) -> impl Iterator<Item = (IpAddr, Vec<u32>)> {
        self.node().into_iter().flat_map(|node| node.local().link_scopes())
    }

    /// Grows whenever [`guarded_addresses`](Self::guarded_addresses) or [`link_scopes`](Self::link_scopes) changes.
    #[must_use]
    pub fn guarded_revision(&self) -> u64 {
        self.node().map_or(0, |node| node.local().guarded_revision())
    }

    /// How long after the end of the lease the guard must leave the addresses in the kernel, provided that the daemon lives
    /// and the packet fence works. They keep their connections, and may be served again.
    #[must_use]
    pub fn keeps_addresses_for(&self) -> Duration {
        self.leases().map_or(Duration::ZERO, Leases::keeps_for)
    }

    /// The datagrams that let the other nodes take over at once, one for each path to each. They may be sent only after this
    /// process has ended, and none of its addresses can answer any more. Outdated ones do no harm.
    #[must_use]
    pub fn death_notice(&self) -> Vec<Datagram> {
        self.node().map(Node::death_notice).unwrap_or_default()
    }

    /// Changes whenever [`death_notice`](Self::death_notice) does.
    #[must_use]
    pub fn death_notice_revision(&self) -> u64 {
        self.node().map_or(0, Node::death_notice_revision)
    }

    /// Addresses left from an earlier lease. Another node may serve them by now, so the packet fence must keep them
    /// blocked although it is open.
    #[must_use]
    pub fn blocked_addresses(&self) -> &BTreeSet<IpAddr> {
        static NONE: BTreeSet<IpAddr> = BTreeSet::new();
        self.node().map_or(&NONE, Node::blocked)
    }

    /// Grows whenever [`blocked_addresses`](Self::blocked_addresses) changes.
    #[must_use]
    pub fn blocked_revision(&self) -> u64 {
        self.node().map_or(0, Node::blocked_revision)
    }

    /// The addresses that this node of a pair has taken over without hearing its partner, which may still serve them.
    /// The driver must not answer another host's announcements of these.
    #[must_use]
    pub fn provisional_addresses(&self) -> &BTreeSet<IpAddr> {
        static NONE: BTreeSet<IpAddr> = BTreeSet::new();
        self.node().map_or(&NONE, Node::provisional)
    }

    /// The addresses that the leader has assigned to this node, whether the kernel has them yet or not.
    pub fn assigned_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.node().into_iter().flat_map(|node| node.quorum().leases().serving())
    }

    /// The addresses that this node has acquired and not released.
    pub fn held_addresses(&self) -> impl Iterator<Item = &Placed> {
        self.node().into_iter().flat_map(|node| node.local().held())
    }

    /// The same, with an entry for each interface of an address that is on several.
    pub fn held_places(&self) -> impl Iterator<Item = Placed> {
        let local = self.node().map(Node::local).into_iter();
        local.flat_map(|local| local.held().flat_map(|place| local.held_places(place.address)))
    }

    /// Grows whenever [`held_addresses`](Self::held_addresses) or [`held_places`](Self::held_places) changes.
    #[must_use]
    pub fn held_revision(&self) -> u64 {
        self.node().map_or(0, |node| node.local().held_revision())
    }

    /// The held places that are defended against other hosts. A cloud's router may answer ARP for any address, so an
    /// answer for a claimed one proves nothing. A blocked address may have its next holder already.
    #[must_use]
    pub fn defended_places(&self) -> Vec<Placed> {
        let claimed = self.config().addresses.iter().filter(|one| one.claim.is_some());
        let ignored: BTreeSet<&IpAddr> =
            claimed.map(|one| &one.address).chain(self.blocked_addresses()).collect();
        self.held_places().filter(|place| !ignored.contains(&place.address)).collect()
    }

    /// Changes whenever those do.
    #[must_use]
    pub fn defended_revision(&self) -> [u64; 3] {
        [self.guarded_revision(), self.held_revision(), self.blocked_revision()]
    }

    /// The lease under which they are defended.
    #[must_use]
    pub fn defence_lease(&self) -> defence::Lease {
        let [end, confirmed] =
            [self.lease_end(), self.lease_confirmed_at()].map(|at| at.unwrap_or(Instant::START));
        defence::Lease { end, confirmed }
    }

    /// How many client connections this node knows, and has reset.
    #[must_use]
    pub fn connection_counts(&self) -> ConnectionCounts {
        self.node().map(Node::connection_counts).unwrap_or_default()
    }

    /// This node's health checks, in the order of the file.
    pub fn checks(&self) -> impl Iterator<Item = &CheckStatus> {
        self.node().into_iter().flat_map(Node::checks)
    }

    /// Whether the next node may be restarted: this one is healthy, has a lease and grants leases to others. After ten
    /// seconds it counts as ready anyway, since it may be the first of its cluster.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        self.node().is_some_and(Node::is_ready)
    }

    /// The level at which to log a notice of the last input. What is a step of an ordinary procedure is no warning, such as
    /// a missing node that has not been started yet. If it lasts too long, the notice is repeated as a warning.
    /// A move that a failure has caused is a warning.
    #[must_use]
    pub fn log_level(&self, notice: &Notice) -> LogLevel {
        self.node().map_or_else(|| notice.severity(), |node| node.log_level(notice))
    }

    fn heartbeat_number(&self) -> u64 {
        self.node().map_or(0, |node| node.quorum().leases().heartbeat_number())
    }

    fn has_plant(&self, plant: Plant) -> bool {
        self.node().is_some_and(|node| node.quorum().leases().plants().has(plant))
    }

    fn renewed_addresses(&self) -> Vec<IpAddr> {
        self.node().map(Node::renewed_addresses).unwrap_or_default()
    }

    fn node(&self) -> Option<&Node> {
        match &self.stage {
            Stage::Booting(_) => None,
            Stage::Running(node) => Some(node),
        }
    }

    /// Gives the running node one input, and settles what follows from it.
    fn turn<R>(
        &mut self,
        now: Instant,
        out: &mut Outbox<Self>,
        input: impl FnOnce(&mut Node, &mut Context<'_>) -> R,
    ) -> Option<R> {
        let Stage::Running(node) = &mut self.stage else { return None };
        node.turn(&mut Context { now, out, jobs: &mut self.jobs }, input)
    }
}

/// For adapters that wrap the machine.
impl Cluster {
    /// This node's state in the lease protocol.
    pub fn leases(&self) -> Option<&Leases> {
        self.node().map(|node| node.quorum().leases())
    }

    /// Where an address is in its life cycle on this host.
    pub fn address_state(&self, address: IpAddr) -> AddressState {
        self.node().map_or(AddressState::Absent, |node| node.address_state(address))
    }

    /// What `holder-endpoint` answers for an address until the [lease ends](Self::lease_end).
    pub fn holder_answer(&self, address: IpAddr) -> HolderAnswer {
        self.node().map_or(HolderAnswer::Standby, |node| node.holder_answer(address))
    }

    /// Changes whenever such an answer does.
    pub fn holder_revision(&self) -> u64 {
        self.node().map_or(0, Node::holder_revision)
    }

    /// Whether a permit for an address limits the fence's deadline; none while this node needs no permits.
    pub fn has_permit(&self, address: IpAddr) -> Option<bool> {
        self.node()?.quorum().has_permit(address)
    }

    /// Whether the sockets of a released address may still exist.
    pub fn keeps_sockets_of(&self, address: IpAddr) -> bool {
        self.node().is_some_and(|node| node.keeps_sockets_of(address))
    }

    /// Whether the host has, or may have, an address that is not assigned to this node.
    pub fn is_unwanted(&self, address: IpAddr) -> bool {
        self.node().is_some_and(|node| node.is_unwanted(address))
    }

    /// Sends bytes to the adapter on another node. Returns false if there is no stream to it.
    pub fn send_tunnel(&mut self, now: Instant, to: IpAddr, bytes: Vec<u8>, out: &mut Outbox<Self>) -> bool {
        self.turn(now, out, |node, cx| node.send_tunnel(cx, to, bytes)) == Some(true)
    }

    /// What the adapters of other nodes have sent with the last input.
    pub fn take_tunneled(&mut self) -> Vec<(IpAddr, Vec<u8>)> {
        match &mut self.stage {
            Stage::Booting(_) => Vec::new(),
            Stage::Running(node) => node.take_tunneled(),
        }
    }
}

impl AsRef<Self> for Cluster {
    fn as_ref(&self) -> &Self {
        self
    }
}

impl Machine for Cluster {
    type Job = Job;
    type Done = Done;
    type Fact = Fact;
    type Order = Order;
    type Notice = Notice;

    fn handle(&mut self, now: Instant, input: Input<'_, Self>, out: &mut Outbox<Self>) {
        if let Stage::Booting(boot) = &mut self.stage {
            if let Some(node) = boot.handle(&mut Context { now, out, jobs: &mut self.jobs }, input) {
                self.stage = Stage::Running(Box::new(node));
            }
        } else {
            self.turn(now, out, |node, cx| node.input(cx, input));
        }
    }

    fn datagrams_at(&self) -> Option<SocketAddr> {
        self.node().map(Node::endpoint)
    }

    fn datagram_paths(&self) -> &[DatagramPath] {
        self.node().map_or(&[], Node::additional_paths)
    }

    fn datagram(&mut self, now: Instant, datagram: &Datagram, out: &mut Outbox<Self>) {
        self.turn(now, out, |node, cx| node.lease_by_udp(cx, datagram));
    }

    fn address_lease(&self) -> Option<AddressLease> {
        Some(AddressLease { end: self.lease_end()?, fence: self.node()?.timing().fence })
    }

    fn next_deadline(&self) -> Option<Deadline> {
        match &self.stage {
            Stage::Booting(boot) => boot.next_deadline(),
            Stage::Running(node) => node.next_deadline(),
        }
    }

    fn check(&self, depth: Depth) {
        if let (Depth::Whole, Some(node)) = (depth, self.node()) {
            node.check();
        }
    }
}
