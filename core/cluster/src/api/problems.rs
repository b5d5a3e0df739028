//! The one list of problems that `standin status`, the metric `standin_problem` and the alert rules share.
//!
//! A row is a problem's kind, its variant and its text. A kind raises the alert `StandinAtRisk`, unless
//! `docs/reference/metrics-alerts.yml` gives it to another rule. Kinds are part of the released interface.
//!
//! Write a row's comment for operators, in two paragraphs: the meaning, and the remedy. It becomes a row of
//! `docs/reference/problems.md`.
//!
//! A command for this host comes from the reader, who knows the instance. One for another host is part of the text.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::failure::Failure;
use standin_base::kinds::problems;
use standin_base::private::Private;
use standin_base::reader::{Audience, Reader};
use standin_base::time::Duration;
use standin_leases::addresses::link_problem::LinkProblem;
use standin_leases::addresses::service_fault::ServiceFault;

use super::service_types::MissingService;
use super::status::{NodeName, rounded_up, summarise};

/// For the snapshots in old recordings, whose warnings name no port.
#[cfg(feature = "serde")]
const fn default_port() -> u16 {
    super::config::PORT
}

/// `node A`, `nodes A and B`, or `node A and 2 more`.
pub(super) fn name_nodes(nodes: &[NodeName]) -> String {
    match nodes {
        [] => "no node".into(),
        [only] => format!("node {only}"),
        [one, other] => format!("nodes {one} and {other}"),
        [first, more @ ..] => format!("node {first} and {} more", more.len()),
    }
}

/// `node A`, or `nodes A, B, C`.
pub(super) fn list_nodes(nodes: &[NodeName]) -> String {
    let noun = if nodes.len() == 1 { "node" } else { "nodes" };
    let names: Vec<String> = nodes.iter().map(NodeName::to_string).collect();
    format!("{noun} {}", names.join(", "))
}

/// Whether two failures differ in nothing that the reader may see.
pub(super) fn look_alike(first: &Failure, second: &Failure, reader: Reader<'_>) -> bool {
    first.ending == second.ending
        && (reader.audience != Audience::Operator || first.details == second.details)
}

problems! {
    /// What keeps a node from serving addresses, or some of them.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    #[cfg_attr(feature = "serde", serde(tag = "kind", rename_all = "kebab-case"))]
    pub enum Problem in describe(reader: Reader<'_>) {
        /// No heartbeats arrive from the node. Its host, daemon or network is down, or the daemon was shut down.
        ///
        /// Start the host or its daemon, or repair its network.
        "lost" Lost => "lost: it does not answer";
        /// The node is connected, but does not answer requests. This occurs only with CTDB's protocol.
        ///
        /// Read that node's log, and check its load.
        "no_answer" NoAnswer => "connected, but not responding";
        /// The node's `nodes` differ from this host's, in its file or in its stored node list.
        ///
        /// Give all hosts the same file. `standin status` shows the next step.
        "other_node_list" OtherNodeList => "its `nodes` differ from this host's, in its file or as stored";
        /// The node runs a release that is too old to work with this one.
        ///
        /// Upgrade that node one release at a time, or stop all nodes and upgrade them together.
        "obsolete_version" ObsoleteVersion => "runs a release before 0.8.0: upgrade it to 0.8.0 first, or stop all nodes";
        /// The node's daemon has started, and its health checks have not all run yet.
        ///
        /// Wait. If it lasts, look for a slow check in that node's log.
        "starting" Starting => "still starting";
        /// The node's daemon is handing its addresses over before it exits.
        ///
        /// Wait. If it lasts, look for a slow hook or unit in that node's log.
        "shutting_down" ShuttingDown => "shutting down";
        /// A health check of the whole host is down on the node, or none of its interfaces has a link.
        ///
        /// Repair the service or the link that `standin status` names.
        "unhealthy" Unhealthy {
            /// Which, and what the check printed, if that is known.
            reason: Option<ServiceFault>,
        } => "unhealthy{}", reason.as_ref().map(|reason| format!(": {}", reason.describe(reader))).unwrap_or_default();
        /// An operator has drained the node.
        ///
        /// Run `standin undrain` when the maintenance is done.
        "drained" Drained {
            /// When that ends by itself.
            seconds_left: Option<u32>,
        } => "drained{}", seconds_left.map(|left| format!(" for {} more", rounded_up(left))).unwrap_or_default();
        /// An operator has stopped the node with `ctdb stop`.
        ///
        /// Run `ctdb continue` when the maintenance is done.
        "stopped" Stopped => "stopped by hand (undo with `ctdb continue`)";
        /// The node is banned for a limited time, in a CTDB cluster.
        ///
        /// Read that node's log for the cause.
        "banned" Banned => "temporarily banned, see its log";
        /// The node cannot reach a majority of the nodes, so it has no lease and serves no address.
        ///
        /// Start the missing nodes, or repair the network. If they cannot be started, see `standin force-quorum`.
        "no_majority" NoMajority => "cannot reach a majority";
        /// The node's configuration lacks addresses that other nodes have.
        ///
        /// Run `standin apply` on the host that has the right file.
        "fewer_addresses" FewerAddresses => "its file lacks addresses that other nodes have";
        /// The node's heartbeats arrive, but it receives nothing from any node, so it cannot vote.
        ///
        /// Open the nodes' port on that host, for UDP and TCP.
        "cannot_vote" CannotVote {
            /// The port of the nodes.
            port: u16,
        } => "cannot vote: it sends, but receives nothing on port {port}";
    }

    /// A problem that belongs to no single node or address. Its text includes the remedy.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    #[cfg_attr(feature = "serde", serde(tag = "kind", rename_all = "kebab-case"))]
    pub enum Warning in describe(reader: Reader<'_>) {
        /// The heartbeats of one node reach another by TCP only.
        ///
        /// Open the nodes' UDP port between the two hosts.
        "udp_blocked" UdpBlocked {
            /// Their sender.
            from: NodeName,
            /// Their receiver.
            to: NodeName,
            /// The port of the nodes.
            #[cfg_attr(feature = "serde", serde(default = "default_port"))]
            port: u16,
        } => "heartbeats of node {from} do not arrive at node {to}: open UDP port {port} between them";
        /// One of several heartbeat paths between two nodes is down, in one direction or both. Another path still
        /// works.
        ///
        /// Check the link of that path, and that the nodes' UDP port is open on it.
        "path_down" PathDown {
            /// The two nodes.
            nodes: [NodeName; 2],
            /// Their addresses on that path.
            addresses: [IpAddr; 2],
            /// The port of the nodes.
            #[cfg_attr(feature = "serde", serde(default = "default_port"))]
            port: u16,
        } => "the heartbeat path between {} and {} is down; nodes {} and {} still have another: check its link, \
              and that UDP port {port} is open", addresses[0], addresses[1], nodes[0], nodes[1];
        /// Another device answers for a virtual IP that a node serves, so clients may reach the wrong machine.
        ///
        /// Find the device by the MAC address in the status, and remove the virtual IP there.
        "other_holder" OtherHolder {
            /// The address.
            address: IpAddr,
            /// The device's hardware address.
            mac: String,
            /// The node that serves the address.
            node: NodeName,
        } => "another device, {mac}, answers for {address}, which node {node} serves: find it, and remove the address there";
        /// The `nodes` in this host's file are not active yet, because the cluster has not agreed on them.
        ///
        /// Run `standin apply` here, or `standin reload` on every host that has the file.
        "nodes_pending" NodesPending => "the `nodes` of standin.toml are not active yet: run {} here, or \
            `standin reload` on every host that has the file", reader.command("apply");
        /// The addresses of a group are on several nodes, because one of those nodes cannot serve all of them.
        ///
        /// Read the logs of those nodes for the cause.
        "group_split" GroupSplit {
            /// The group.
            group: String,
            /// The nodes.
            nodes: Vec<NodeName>,
        } => "the addresses of group {group} are on several nodes, {}: one of these cannot serve all of them, see its log",
            nodes.iter().map(NodeName::to_string).collect::<Vec<_>>().join(" and ");
        /// Another node uses a different configuration from this node.
        ///
        /// Run `standin apply` on the host where the file was edited last.
        "config_differs" ConfigDiffers {
            /// That node.
            node: NodeName,
            /// The sections that differ.
            sections: Vec<String>,
        } => "node {node} uses a different standin.toml from this host ({}): run `standin apply` on the host where it was \
            edited last, or copy it by hand and run {}",
            sections.join(", "), reader.command("reload");
        // The driver adds this to a status, since the machine reads no files.
        /// This host's configuration on disk differs from the active one, in more than comments and layout.
        ///
        /// Run `standin apply` or `standin reload` here, or undo the edit. If the file is invalid, `standin check`
        /// shows why.
        "not_reloaded" NotReloaded {
            /// The first file that was changed, added or removed.
            file: Private,
            /// Whether the configuration on disk can be read, and has no errors.
            valid: bool,
        } => "{} has changed on this host and was not reloaded: {}",
            if reader.audience == Audience::Operator { file.for_operator() } else { "the configuration" },
            if *valid {
                format!("run {} here, or {}", reader.command("apply"), reader.command("reload"))
            } else {
                format!("a reload would fail, and {} shows why", reader.command("check"))
            };
        /// A node that is being added has no vote yet. It gets one when it runs and a majority has stored the new node
        /// list.
        ///
        /// Start the new node, and make sure that it reaches the others.
        "not_voting" NotVoting {
            /// That node.
            node: NodeName,
            /// The two voters are still a pair, of which each may serve without a majority.
            pair: bool,
        } => "node {node} has no vote yet: it gets one once it runs and a majority has stored the node list{}",
            if *pair { "; until then the other two are a pair" } else { "" };
        /// A node cannot write the node list to its state directory, which blocks changes of `nodes`.
        ///
        /// Read that node's log, and free space on its disk.
        "node_list_not_stored" NodeListNotStored {
            /// That node.
            node: NodeName,
        } => "node {node} cannot write the node list to its state directory, which blocks changes of `nodes`: see its \
            log, and free space there";
        /// An operator has forced a quorum, and some lost nodes have neither rejoined nor been removed.
        ///
        /// Start the lost hosts where they can reach the survivors, or remove them from `nodes` and keep them off.
        "quorum_forced" QuorumForced {
            /// Those nodes.
            without: Vec<NodeName>,
            /// Those of them that are down are a majority of the earlier voters.
            split_brain_possible: bool,
        } => "the quorum was forced without {} {}: start the lost hosts within reach of this one, or remove them from \
            `nodes` and keep them off{}",
            if without.len() == 1 { "node" } else { "nodes" },
            without.iter().map(NodeName::to_string).collect::<Vec<_>>().join(", "),
            if *split_brain_possible {
                ". If they form a majority and cannot reach the survivors, they serve the addresses too (split brain)"
            } else {
                ""
            };
        /// A node's own kernel has recently dropped its announcements of addresses. The node serves those addresses
        /// only if no other can.
        ///
        /// Look on that host for a filter on outgoing packets, or for a second daemon.
        "announcements_dropped" AnnouncementsDropped {
            /// That node.
            node: NodeName,
            /// The addresses.
            addresses: Vec<IpAddr>,
        } => "node {node} drops its own announcements of {}: look there for a filter on outgoing packets, or a second daemon",
            summarise(addresses.iter().copied()).unwrap_or_default();
        /// A node has recently failed to install the routes or rules of addresses. It serves those addresses only if
        /// no other node can.
        ///
        /// Repair the error that the status shows, then run `standin reload` on that host.
        "routes_failed" RoutesFailed {
            /// That node.
            node: NodeName,
            /// The addresses.
            addresses: Vec<IpAddr>,
            /// What failed for the first of them, and why.
            problem: Private,
        } => "node {node} cannot install the routes and rules of {} ({}): repair that, then run `standin reload` there",
            summarise(addresses.iter().copied()).unwrap_or_default(), problem.show(reader);
        /// The provider refuses a node's `claim` of an address, or does not answer the holder or a standby.
        ///
        /// Repair the error that the status shows, then run `standin reload` on that host.
        "claim_failing" ClaimFailing {
            /// That node.
            node: NodeName,
            /// The addresses.
            addresses: Vec<IpAddr>,
            /// What failed for the first of them, and why.
            problem: Failure,
        } => "the claim of {} fails on node {node} ({}): repair that, then run `standin reload` there",
            summarise(addresses.iter().copied()).unwrap_or_default(), problem.show(reader);
        /// The last run of a hook has failed on a node.
        ///
        /// Repair the hook, then run `standin reload` on that host.
        "hook_failed" HookFailed {
            /// That node.
            node: NodeName,
            /// The option that configures the hook.
            hook: String,
            /// The address that it ran for.
            address: Option<IpAddr>,
            /// How it ended, and the last line that it printed.
            problem: Failure,
            /// How many more hooks have failed there.
            others: u32,
        } => "the hook {hook}{} failed on node {node} ({}){}: repair that, then run `standin reload` there",
            address.map(|address| format!(" for {address}")).unwrap_or_default(), problem.show(reader),
            if *others > 0 { format!(", and so did {others} more") } else { String::new() };
        /// A node's guard process has ended and could not be restarted. If that node's daemon is killed, nothing
        /// removes its addresses.
        ///
        /// Read that node's log for the cause.
        "guard_missing" GuardMissing {
            /// That node.
            node: NodeName,
        } => "node {node} has no guard process, so its addresses stay if its daemon is killed: see its log";
        /// Clients cannot reach an interface of a node. The node serves addresses on that interface only if no other
        /// node can.
        ///
        /// Repair the fault that the status names for the interface.
        "interface_unreachable" InterfaceUnreachable {
            /// That node.
            node: NodeName,
            /// The interface.
            interface: String,
            /// Why.
            problem: LinkProblem,
        } => "on node {node}, {interface} {problem}: clients may not reach an address there";
        /// An operator has paused the moves that health checks, failback and rebalancing cause.
        ///
        /// Run `standin resume` when the maintenance is done.
        "paused" Paused {
            /// The node on which that was requested, unless it has left the cluster.
            by: Option<NodeName>,
            /// How long ago.
            seconds_since: u32,
            /// When it ends by itself.
            seconds_left: Option<u32>,
        } => "the cluster was paused{} {} ago: checks and failback move no addresses {}until {}",
            by.as_ref().map(|node| format!(" from node {node}")).unwrap_or_default(), rounded_up(*seconds_since),
            seconds_left.map(|left| format!("for {} more, or ", rounded_up(left))).unwrap_or_default(),
            reader.command("resume");
        /// A node whose `timing` is a duration has measured a longer stall or round trip than that timing tolerates.
        /// Addresses may move needlessly.
        ///
        /// Choose a longer `timing`.
        "timing_too_short" TimingTooShort {
            /// That node.
            node: NodeName,
            /// Whether it is a stall of the last minute, or else the round trip to another node.
            stall: bool,
            /// Its length.
            measured_ms: u32,
            /// What the timing tolerates.
            tolerated_ms: u32,
        } => "node {node} has measured a {} of {measured_ms} ms, and its `timing` tolerates {tolerated_ms} ms: \
            choose a longer one, or addresses may move needlessly", if *stall { "stall" } else { "round trip" };
        /// This node uses a shorter `timing` than its file has, because not all nodes are ready for the long one.
        ///
        /// Give every node the same `timing` and a writable state directory.
        "timing_pending" TimingPending {
            /// The timing in the file.
            configured_ms: u32,
            /// The timing in use.
            active_ms: u32,
        } => "this node uses a `timing` of {active_ms} ms instead of {configured_ms} ms: every node needs this release, \
            that timing, and a writable state directory";
        /// A check that addresses name is up on no node.
        ///
        /// Repair the service that the check tests.
        "check_down_everywhere" CheckDownEverywhere {
            /// The check.
            check: String,
            /// The addresses that require or weigh it.
            addresses: Vec<IpAddr>,
        } => "check {check}, used by {}, is up on no node: repair the service that it tests",
            summarise(addresses.iter().copied()).unwrap_or_default();
        /// A check that addresses name is down on the node that serves its address, and has neither `alarm` nor
        /// `role`. With `alarm = "any-down"`, it counts on any node.
        ///
        /// Repair the service on the node that the status names.
        "check_down" CheckDown {
            /// The check.
            check: String,
            /// That node.
            node: NodeName,
            /// Why its last run has failed, if that is known.
            failure: Option<Failure>,
        } => "{}", describe_check_down(check, &[*node], failure.as_ref(), reader);
        /// The program of a check is missing on a node, or cannot be executed.
        ///
        /// Install the program on that host, and make it executable.
        "check_cannot_run" CheckCannotRun {
            /// The check.
            check: String,
            /// That node.
            node: NodeName,
            /// How its last run has ended.
            failure: Failure,
        } => "{}", describe_cannot_run(check, &[*node], failure, reader);
        /// A check with `role = true` has passed on several nodes for longer than a switchover takes. A database may
        /// have two primaries.
        ///
        /// Demote the service on all hosts but one.
        "role_conflict" RoleConflict {
            /// The check.
            check: String,
            /// Those nodes.
            nodes: Vec<NodeName>,
        } => "check {check} marks a role, but passes on {}: demote all but one", name_nodes(nodes);
        /// A node's heartbeats arrive here, but it receives none from this node.
        ///
        /// Open the nodes' port on that host, for UDP and TCP, and check its link.
        "unheard" Unheard {
            /// This node.
            from: NodeName,
            /// The node that does not hear it.
            to: NodeName,
            /// The port of the nodes.
            port: u16,
        } => "nothing from node {from} arrives at node {to}, although the other direction works: open port {port} \
              (UDP and TCP) there, and check its link";
        /// A node of another cluster serves an address of this cluster, as its beacons show. So this cluster does not
        /// serve that address.
        ///
        /// If the hosts belong together, let them reach each other. Otherwise change the address in one cluster.
        "other_cluster" OtherCluster {
            /// Its node address.
            holder: IpAddr,
            /// The addresses.
            addresses: Vec<IpAddr>,
        } => "{holder}, a node of another cluster, serves {}, so this cluster does not: let the hosts reach each other if \
              they belong together, or change the address", summarise(addresses.iter().copied()).unwrap_or_default();
        /// A node's heartbeats arrive, but it no longer answers this node on the clients' network. Clients may not
        /// reach one of the two hosts.
        ///
        /// Check the switch ports of both hosts.
        "link_silent" LinkSilent {
            /// That node.
            node: NodeName,
            /// This node's interface on the link.
            interface: String,
        } => "node {node} no longer answers on {interface}, so clients may not reach one of the two hosts: check both \
              switch ports";
        /// Heartbeats pass, but TCP connections to a node do not open, so commands and client resets fail.
        ///
        /// Open the nodes' TCP port on that host.
        "tcp_blocked" TcpBlocked {
            /// The nodes that cannot connect.
            from: Vec<NodeName>,
            /// The node that they dial.
            to: NodeName,
            /// The port of the nodes.
            port: u16,
        } => "{} cannot connect to node {to} by TCP, so commands and client resets fail: open TCP port {port} there",
            name_nodes(from);
        /// Two nodes exchange no heartbeats, although a third node hears both.
        ///
        /// Check the network between the two, and the nodes' port for UDP and TCP.
        "disconnected" Disconnected {
            /// The two nodes.
            nodes: [NodeName; 2],
            /// The port of the nodes.
            port: u16,
        } => "nodes {} and {} both run, but have no contact: check the network between them, and port {port} \
            (UDP and TCP)", nodes[0], nodes[1];
        /// Other nodes accept this node's connections, but nothing that they send arrives here.
        ///
        /// Open the nodes' port on this host, for UDP and TCP.
        "nothing_arrives" NothingArrives {
            /// The port of the nodes.
            port: u16,
        } => "other nodes accept connections, but nothing from them arrives: open port {port} (UDP and TCP) on this host";
        /// A node's interface has no address in the network of the virtual IPs, and does not reach the nodes that have
        /// one.
        ///
        /// Connect the interface to that network, or limit the virtual IPs to the other nodes with their option
        /// `nodes`.
        "other_network" OtherNetwork {
            /// That node.
            node: NodeName,
            /// The interface.
            interface: String,
        } => "on node {node}, {interface} is in another network than its floating addresses: connect it to theirs, or \
            limit them to the other nodes with `nodes` in their [[address]]";
        /// A unit has recently failed on a node, so that node leaves the unit's addresses to others. Or the unit has
        /// failed to stop there.
        ///
        /// See `systemctl status` for the unit on that host, repair it, then run `standin reload` there.
        "unit_failed" UnitFailed {
            /// That node.
            node: NodeName,
            /// The unit.
            unit: String,
            /// How it has failed.
            problem: Failure,
        } => "{}", describe_unit_failed(unit, &[*node], problem, reader);
        /// Another host's beacons show that it serves addresses which this node serves too.
        ///
        /// If the hosts belong together, let them reach each other. Otherwise stop one of them.
        "split_brain" SplitBrain {
            /// Its node address.
            holder: IpAddr,
            /// The addresses.
            addresses: Vec<IpAddr>,
        } => "split brain: both this node and {holder} serve {}. Let the hosts reach each other if they belong together, \
              or stop one of them", summarise(addresses.iter().copied()).unwrap_or_default();
        /// A node has missed a change of `nodes`. Its beacons show that it still acts as half of a two-node cluster,
        /// so it may serve alone.
        ///
        /// Let its heartbeats reach the other nodes, or stop it.
        "former_partner" FormerPartner {
            /// Its node address.
            at: IpAddr,
        } => "{at} has missed the change of `nodes`, and may still serve alone: let its heartbeats pass, or stop it";
        /// This node does not serve addresses that are assigned to it, because other nodes have reserved them for
        /// another daemon.
        ///
        /// Look for a node that still has the addresses, or for a clone of a host.
        "permit_refused" PermitRefused {
            /// The addresses.
            addresses: Vec<IpAddr>,
            /// The node addresses of those voters.
            voters: Vec<IpAddr>,
        } => "this node may not serve {}, which {} reserved for another host: look for a node that still has it, or for a clone",
            summarise(addresses.iter().copied()).unwrap_or_default(), summarise(voters.iter().copied()).unwrap_or_default();
        /// Another program, such as a leftover keepalived, keeps adding virtual IPs on a node that does not hold them.
        ///
        /// Stop and disable that program.
        "address_readded" AddressReadded {
            /// That node.
            node: NodeName,
            /// The addresses.
            addresses: Vec<IpAddr>,
        } => "another program on node {node}, such as a leftover keepalived, keeps adding {}: stop and disable it there",
            summarise(addresses.iter().copied()).unwrap_or_default();
        /// A node cannot serve addresses, because their interface is missing or cannot be chosen.
        ///
        /// Run `standin check` on that host, which shows why.
        "no_interface" NoInterface {
            /// That node.
            node: NodeName,
            /// The addresses.
            addresses: Vec<IpAddr>,
        } => "node {node} has no interface for {}: `standin check` there shows why",
            summarise(addresses.iter().copied()).unwrap_or_default();
        /// A node serves addresses whose service has failed there, or has been starting for ten seconds. Clients get
        /// no service.
        ///
        /// Repair the unit or check that the status names.
        "unavailable" Unavailable {
            /// That node.
            node: NodeName,
            /// The addresses.
            addresses: Vec<IpAddr>,
            /// The unit or check that is missing.
            why: MissingService,
        } => "clients get no service at {}: on node {node}, {why}",
            summarise(addresses.iter().copied()).unwrap_or_default();
        /// This node serves nothing, because it has heard none of the others. Either its file adds nodes to its stored node
        /// list, and without beacons it cannot see whether they serve. Or its stored list may have been cut short, and would
        /// make it a quorum by itself.
        ///
        /// Let the heartbeats of the other nodes reach this host.
        "awaits_contact" AwaitsContact => "this node serves nothing until it hears the others, because its file adds nodes to its \
            stored list, and it cannot see whether they serve: let their heartbeats pass";
        // The driver adds this to a status, since the machine reads no files.
        /// `standin apply` was interrupted on this host, so the hosts may have different files or an old key.
        ///
        /// Run the same command again, with the same `--host`, file and flags.
        "apply_unfinished" ApplyUnfinished => "{} has not finished on this host, so the hosts may have different \
            files or an old key: repeat that command with the same file and flags", reader.command("apply");
        /// Heartbeats pass and TCP connections to a node are open, but no data has got through for six seconds.
        /// Commands and client resets fail.
        ///
        /// Check the MTU of the interfaces, switch ports and tunnels between the hosts, and their firewalls.
        "tcp_stalled" TcpStalled {
            /// The senders.
            from: Vec<NodeName>,
            /// The node that gets nothing.
            to: NodeName,
        } => "nothing gets through by TCP from {} to node {to}, so commands and client resets fail: check the MTU of the \
            interfaces, switch ports and tunnels between them, and their firewalls", name_nodes(from);
        /// A unit is still stopping on a node after its `stop-timeout`. That node can serve the unit's addresses again
        /// when the stop ends.
        ///
        /// Find out on that host why the unit is slow to stop.
        "unit_stopping" UnitStopping {
            /// Its node.
            node: NodeName,
            /// The unit.
            unit: String,
            /// Its `stop-timeout`.
            timeout_ms: u32,
        } => "unit {unit} is still stopping on node {node}, which can serve its addresses again afterwards{}",
            describe_stop_timeout(*timeout_ms);
        // The driver adds this to a status, since the machine reads no files.
        /// `standin drill` was killed on this host, and the pins that it has left prevent failback.
        ///
        /// Run the commands that `standin status` shows on this host.
        "drill_unfinished" DrillUnfinished {
            /// The addresses that it has not returned, each with its first holder.
            moves: Vec<(IpAddr, NodeName)>,
            /// The pins that are not the drill's.
            earlier_pins: Vec<IpAddr>,
        } => "{} has not finished on this host, and its pins prevent failback: run {}",
            reader.command("drill"), describe_undoing(moves, earlier_pins, reader);
        /// In a two-node cluster, the other node's beacons have never arrived. So this node does not take over when
        /// the other falls silent, as after a power loss.
        ///
        /// Add a witness. Or set `beacons = false` and reload, which permits split brain if heartbeats fail.
        "no_beacons" NoBeacons {
            /// This node's interfaces on which that is so.
            interfaces: Vec<String>,
        } => "no beacons have ever passed on {}, so this pair does not fail over when a host falls silent: add a witness, \
            or set `beacons = false` and reload, which permits split brain if heartbeats fail", interfaces.join(", ");
        /// A node's `holder-endpoint` has not been listening for five seconds. The node serves addresses only if no
        /// other node can.
        ///
        /// Free the port on that host, or give the option a port without an address.
        "endpoint_down" EndpointDown {
            /// That node.
            node: NodeName,
            /// The endpoint's address, and the error.
            problem: Private,
        } => "`holder-endpoint` does not listen on node {node} ({}), so a load balancer sends no client there: \
            free the port, or give the option only a port", problem.show(reader);
        /// A device answers for a virtual IP and for unrelated addresses too, as a router with proxy ARP or proxy NDP
        /// does. Clients may learn its MAC address instead of the holder's.
        ///
        /// Exclude the virtual IPs from proxy ARP or proxy NDP on that device. The problem clears within three minutes.
        "proxy_arp" ProxyArp {
            /// The virtual IPs, all of one family.
            addresses: Vec<IpAddr>,
            /// The device's hardware address.
            mac: String,
            /// The node that serves them.
            node: NodeName,
        } => "device {mac} answers for {}, which node {node} serves, and for unrelated addresses too, so clients may learn \
            its MAC address: exclude the virtual IPs from its proxy {}",
            summarise(addresses.iter().copied()).unwrap_or_default(),
            if addresses.iter().any(IpAddr::is_ipv6) { "NDP" } else { "ARP" };
    }
}

#[expect(clippy::wildcard_enum_match_arm, reason = "few warnings are shared by several nodes")]
impl Warning {
    /// Its node, if other nodes often have the same warning; otherwise empty.
    #[must_use]
    pub const fn shared_nodes(&self) -> &[NodeName] {
        match self {
            Self::CheckDown { node, .. }
            | Self::CheckCannotRun { node, .. }
            | Self::UnitFailed { node, .. } => core::slice::from_ref(node),
            _ => &[],
        }
    }

    /// Whether both can be [shared](Self::shared_nodes), and the reader sees no difference but their nodes.
    #[must_use]
    pub fn is_alike(&self, other: &Self, reader: Reader<'_>) -> bool {
        match (self, other) {
            (
                Self::CheckDown { check, failure: None, .. },
                Self::CheckDown { check: other_check, failure: None, .. },
            ) => check == other_check,
            (
                Self::CheckDown { check: name, failure: Some(failure), .. },
                Self::CheckDown { check: other_name, failure: Some(other_failure), .. },
            )
            | (
                Self::CheckCannotRun { check: name, failure, .. },
                Self::CheckCannotRun { check: other_name, failure: other_failure, .. },
            )
            | (
                Self::UnitFailed { unit: name, problem: failure, .. },
                Self::UnitFailed { unit: other_name, problem: other_failure, .. },
            ) => name == other_name && look_alike(failure, other_failure, reader),
            _ => false,
        }
    }

    /// One text for all `nodes` whose warnings are [alike](Self::is_alike). A warning that is never shared ignores them.
    #[must_use]
    pub fn describe_for(&self, nodes: &[NodeName], reader: Reader<'_>) -> String {
        match self {
            Self::CheckDown { check, failure, .. } => {
                describe_check_down(check, nodes, failure.as_ref(), reader)
            }
            Self::CheckCannotRun { check, failure, .. } => describe_cannot_run(check, nodes, failure, reader),
            Self::UnitFailed { unit, problem, .. } => describe_unit_failed(unit, nodes, problem, reader),
            _ => self.describe(reader),
        }
    }
}

fn describe_check_down(
    check: &str,
    nodes: &[NodeName],
    failure: Option<&Failure>,
    reader: Reader<'_>,
) -> String {
    let failure = failure.map_or_default(|failure| format!(": {}", failure.show(reader)));
    format!("check {check} is down on {}{failure}", list_nodes(nodes))
}

fn describe_cannot_run(check: &str, nodes: &[NodeName], failure: &Failure, reader: Reader<'_>) -> String {
    format!(
        "check {check} cannot run on {} ({}): install its program there, and make that executable",
        list_nodes(nodes),
        failure.show(reader)
    )
}

fn describe_unit_failed(unit: &str, nodes: &[NodeName], failure: &Failure, reader: Reader<'_>) -> String {
    format!(
        "unit {unit} has failed on {} ({}): see `systemctl status {unit}` there, repair it, then run `standin reload` there",
        list_nodes(nodes),
        failure.show(reader)
    )
}

fn describe_undoing(moves: &[(IpAddr, NodeName)], earlier_pins: &[IpAddr], reader: Reader<'_>) -> String {
    let mut commands = Vec::new();
    for (address, home) in moves {
        commands.push(reader.command(format_args!("move {address} {}", home.address)).to_string());
    }

    let except = if earlier_pins.is_empty() { "" } else { " --except " };
    let pins: Vec<String> = earlier_pins.iter().map(IpAddr::to_string).collect();
    commands.push(reader.command(format_args!("unpin{except}{}", pins.join(","))).to_string());

    commands.join(", then ")
}

fn describe_stop_timeout(millis: u32) -> String {
    match Duration::from_millis(millis.into()) {
        Duration::ZERO => String::new(),
        time => format!(
            "; each planned move waits {time} for it, which can be downtime for clients: shorten `stop-timeout`"
        ),
    }
}
