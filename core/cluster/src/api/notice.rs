//! The cluster machine's events. Each row of the table is a log line, a trace line and a coverage mark: its name and
//! level, its variant, in brackets the fields that go into a trace's hash, and its text.
//!
//! Names are part of the released interface. New rows go last, because a row's position is hashed too.
//! Write a row's comment for operators, with the remedy of a warning: it becomes a row of `docs/reference/log-events.md`.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::fmt;
use core::net::{IpAddr, SocketAddr};

use standin_base::bytes::DecodeError;
use standin_base::failure::Failure;
use standin_base::host::FileError;
use standin_base::kinds::{notices, words};
use standin_base::machine::{Level, Noticed as _, Why};
use standin_base::private::Private;
use standin_base::reader::Reader;
use standin_base::time::Duration;
use standin_leases::addresses::link_problem::LinkProblem;
use standin_leases::lists::digest;

use super::cause::{Cause, MoveLine};
use super::config::Fence;
use super::host_name::HostName;
use super::node_flags::{FlagsCause, NodeFlags};
use super::status::{rounded_up, summarise};

/// Finds the name of the node that has an address.
type Names<'a> = &'a dyn Fn(IpAddr) -> Option<HostName>;

notices! {
    /// An event of the cluster machine. `node` is a node's number, and `at` its address.
    #[derive(Clone, Debug, PartialEq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    #[expect(missing_docs, reason = "each variant's text shows what its fields are")]
    pub enum Notice in describe_named(reader: Reader<'_>, names: Names<'_>);

    /// The daemon has started.
    "listening" Info Listening { node: u32, address: IpAddr } [node, address] => "on {address}";
    /// The daemon cannot start, and exits. The line gives the reason.
    "start-refused" Warn StartRefused {
        #[cfg_attr(feature = "serde", serde(rename = "what"))] reason: String,
        #[cfg_attr(feature = "serde", serde(skip))] cannot_listen: bool }
        [reason] => "{}", for_operator_only(reason, reader);
    /// Which fence this node uses from now on, and why that is not the packet fence. It is a warning if the node has
    /// fallen back on the guard.
    "fence" Info FenceChosen { fence: Fence, packets_failed: Option<Private>, required: bool } [fence] =>
        "{}{}", describe_fence(*fence), packets_failed.as_ref().map(|why| format!("; packets cannot be dropped: {}", why.show(reader))).unwrap_or_default();
    /// This node's checks have all run once, or it is exiting.
    "runstate" Info RunState { to: &'static str } [to] =>
        "this node {}", if *to == "Running" { "is ready" } else { "is shutting down" };
    /// Heartbeats of a node have begun to arrive.
    "node-connected" Info NodeUp { node: u32, at: IpAddr, up: u32, all: u32 } [node] =>
        "node {}; {up} of {all} nodes connected", named(*at, names);
    /// A node's heartbeats have stopped without a graceful shutdown. Its addresses fail over. Check that host, then the
    /// network between the nodes.
    "node-dead" Warn NodeDown { node: u32, at: IpAddr, up: u32, all: u32 } [node] =>
        "node {} has stopped sending heartbeats; {up} of {all} nodes connected", named(*at, names);
    /// No TCP connection to a node can be opened. Start its daemon, or open TCP port 4379.
    "node-unreachable" Warn NodeUnreachable { node: u32, at: SocketAddr, since: Duration, why: Why } [node, why] =>
        "no connection to {} for {}s: {why}", with_name(at, names(at.ip())), since.as_secs();
    /// A host that is not a node tried to connect. If it should be a node, compare `nodes` on both hosts.
    "stranger-refused" Warn StrangerRefused { from: IpAddr } [from] => "{from} is not a node of this cluster";
    /// Data from a node could not be decoded, so the connection was closed. Check what runs on port 4379 of that host.
    "frame-refused" Warn FrameRefused { node: u32, at: IpAddr, error: DecodeError } [node] => "node {}: {error}", named(*at, names);
    /// A node's health or maintenance state has changed.
    "flags-changed" Info FlagsChanged { node: u32, at: IpAddr, from: NodeFlags, to: NodeFlags, cause: FlagsCause }
        [node, from, to] => "node {} {}", named(*at, names), to.describe();
    /// The leader has changed.
    "leader" Info LeaderChanged { from: Option<u32>, to: Option<u32>, at: Option<IpAddr> } [from, to] =>
        "{}", at.map_or_else(|| "there is no leader".into(), |at| format!("node {} is now the leader", named(at, names)));
    /// This node has a lease.
    "lease-taken" Info LeaseAcquired [] => "this node has a lease";
    /// No majority answered in time, so this node stopped serving its addresses. Check the network and the other nodes.
    /// On a busy host, check what is using the CPU.
    "lease-lost" Warn LeaseLost [] => "quorum lost, no majority of nodes is reachable: this node stops serving";
    /// This node has been elected leader.
    "leases-led" Info Elected [] => "this node now assigns the addresses";
    /// A majority has confirmed that a node's lease has expired. Its addresses fail over, unless it is the partner in a pair
    /// and its beacons keep them.
    "lease-ended" Warn LeaseEnded { node: u32, at: IpAddr } [node] => "the lease of node {} has ended", named(*at, names);
    /// A node's heartbeats arrive by TCP only, where one lost packet can delay them long enough to cause a failover.
    /// Open UDP port 4379 between all nodes.
    "heartbeats-missing" Warn HeartbeatsMissing { node: u32, at: SocketAddr } [node] =>
        "heartbeats of node {} arrive by TCP only, which can delay them: open UDP port {} between all nodes",
        named(at.ip(), names), at.port();
    /// A node's clock rate differs from this node's by more than the 1 % that leases tolerate, so split brain is
    /// possible. Check that host's clock source, and whether its virtual machine is being paused.
    "clock-apart" Warn ClockApart { node: u32, at: IpAddr, millionths: i32 } [node, millionths.cast_unsigned()] =>
        "the clock of node {} runs {}.{} % {}: leases allow for 1 %, so split brain is possible", named(*at, names),
        millionths.unsigned_abs() / 10_000,
        millionths.unsigned_abs() / 1_000 % 10,
        if *millionths < 0 { "slower than this node's, or has stalled" } else { "faster than this node's" };
    /// A node runs a release before 0.8.0. Upgrade it to 0.8.0 first, or stop all nodes and upgrade them together.
    "obsolete-version" Warn ObsoleteVersion { at: IpAddr } [at] =>
        "node {} runs a release before 0.8.0, which this release does not support: upgrade it to 0.8.0 first, or stop \
         all nodes and upgrade them together", named(*at, names);
    /// This node is waiting, because nodes with a different node list serve the addresses. Make the file the same on
    /// all hosts, and reload it.
    "served-elsewhere" Warn ServedElsewhere { at: IpAddr } [at] =>
        "{} uses another node list, and serves the addresses: this node waits until both agree", named(*at, names);
    /// The cluster has committed another list of nodes.
    "nodes-reloaded" Info NodesChanged { count: u32, added: u32, removed: u32 } [count, added, removed] =>
        "{count} nodes: {added} added, {removed} removed";
    /// A change of `nodes` is blocked by a node whose file lists different nodes. Update the file on that host, then
    /// run `standin reload` there.
    "nodes-wait" Warn NodesWait { at: IpAddr } [at] =>
        "the change of `nodes` waits for {}, whose file names other nodes (expected the same `nodes` in all \
         files, and a reload on each node)", named(*at, names);
    /// The node list cannot be written to `/var/lib/standin/nodes`. The node retries every second, and accepts no
    /// change of `nodes` until it succeeds. Check whether that directory is full or read-only.
    "nodes-not-kept" Warn NodesNotStored { error: FileError } [error] =>
        "the node list cannot be written: {error}; retrying every second. Meanwhile this node agrees to no change of `nodes`";
    /// The other nodes' files no longer list this host, so it serves nothing. Stop its daemon, or add the node again.
    "left-cluster" Warn LeftCluster [] => "the other nodes continue without this one: their files do not name it";
    /// An interface for virtual IPs is down, has no carrier or does not exist. Check the cable, the switch port
    /// and `ip link`.
    "link-down" Warn LinkDown { interface: String } [interface] => "{interface} is down or has no carrier";
    /// An interface for virtual IPs is up again.
    "link-up" Info LinkUp { interface: String } [interface] => "{interface}";
    /// This node is adding an address.
    "taking" Info Acquiring { address: IpAddr, interface: String } [address, interface] => "{address} on {interface}";
    /// This node holds an address.
    "taken" Info Acquired { address: IpAddr, interface: String } [address, interface] => "{address} on {interface}";
    /// The kernel refused to add an address, so another node gets it. Check the interface with `ip address`.
    "take-failed" Warn AcquireFailed { address: IpAddr } [address] => "{address} could not be added to an interface";
    /// This node starts to announce an address.
    "announcing" Debug Announcing { address: IpAddr } [address] => "{address}";
    /// An address is moving between interfaces of this host.
    "updating" Info Relocating { address: IpAddr, from: String, to: String } [address, from, to] => "{address} {from} to {to}";
    /// An address has moved between interfaces of this host.
    "updated" Info Relocated { address: IpAddr, to: String } [address, to] => "{address} on {to}";
    /// An address vanished from this host, and is being added again. If it repeats, look for another program that
    /// manages addresses.
    "address-wrong" Warn AddressMissing { address: IpAddr } [address] => "{address} is missing";
    /// This node is removing an address.
    "releasing" Info Releasing { address: IpAddr } [address] => "{address}";
    /// This node no longer holds an address.
    "released" Info Released { address: IpAddr } [address] => "{address}";
    /// Addresses have moved. The line has the reason and the downtime, and is a warning if a failure is the cause, or
    /// no node serves them now.
    "moved" Info Moved { addresses: Vec<IpAddr>, from: Option<u32>, to: Option<u32>,
        from_address: Option<IpAddr>, to_address: Option<IpAddr>, unserved: Duration,
        #[cfg_attr(feature = "serde", serde(serialize_with = "super::sentences::cause"))] why: Cause,
        #[cfg_attr(feature = "serde", serde(rename = "text", serialize_with = "super::sentences::move_line"))] line: Box<MoveLine> }
        [addresses, from, to] => "{}", line.describe(reader);
    /// A route or rule cannot be installed. It is retried every second. Check its gateway and interface.
    "route-failed" Warn RouteFailed { problem: Private } [problem] => "{}; retrying every second", problem.show(reader);
    /// A health check is up.
    "check-up" Info CheckUp { check: String } [check] => "check {check} is up";
    /// A health check failed `down-after` times in a row, or on its first run. The line has the exit status and the
    /// last line of output. Repair the service.
    "check-down" Warn CheckDown { check: String, failure: Failure } [check] => "check {check} is down: {}", failure.show(reader);
    /// A hook from `[commands]` failed, or was dropped because 64 were already queued. The address is not affected. Run
    /// the command by hand, with `STANDIN_ADDRESS` set.
    "hook-failed" Warn HookFailed { hook: String, address: Option<IpAddr>, failure: Failure } [hook] =>
        "the command {hook} failed{}: {}", address.map(|address| format!(" for {address}")).unwrap_or_default(),
        failure.show(reader);
    /// A new configuration is active.
    "reloaded" Info Reloaded { file: String } [] => "{}", for_operator_only(file, reader);
    /// A reload has changed the addresses.
    "addresses-reloaded" Info AddressesReloaded { added: u32, removed: u32 } [added, removed] =>
        "{added} added, {removed} removed";
    /// A changed option takes effect only after a restart. Restart one node at a time.
    "restart-needed" Warn RestartNeeded { change: String } [change] => "{}", for_operator_only(change, reader);
    /// The file has errors, which the preceding lines list, or could not be read within 10 s, or one of its checks would
    /// take an address from the last node that can serve it. The previous configuration stays active. Correct the file,
    /// then run `standin reload`.
    "reload-failed" Warn ReloadFailed { errors: Vec<String>,
        #[cfg_attr(feature = "serde", serde(skip))] can_be_forced: bool } [] =>
        "keeping the previous configuration: {}", for_operator_only(errors.first().map_or("", String::as_str), reader);
    /// This node was told to stop.
    "stopping" Info Stopping [] => "on request";
    /// This node hands its addresses over before it exits.
    "leaving" Info HandingOver { held: u32 } [held] => "handing {held} addresses over before exiting";
    /// During a graceful shutdown, no other node acquired the addresses in time. Run `standin status` on another node.
    "left-late" Warn HandoverTimedOut { held: u32 } [held] => "no other node took {held} addresses in time";
    /// The host was suspended.
    "woke" Info Woke { slept: Duration } [slept] => "after {slept}";
    /// A write of `/var/lib/standin/nodes` has not ended for 10 s. Addresses are not affected. Check that disk.
    "disk-stalled" Warn DiskStalled { since: Duration } [since] =>
        "the disk has not stored the node list for {since}; addresses are not affected, but this node agrees to no change \
         of `nodes` meanwhile";
    /// This host's kernel keeps dropping its announcements of an address, so it leaves the address to other nodes. Look
    /// for a filter on outgoing packets, or a second daemon.
    "announcements-dropped" Warn AnnouncementsDropped { address: IpAddr, interface: String } [address, interface] =>
        "this host drops its own announcements of {address} on {interface}: leaving the address to other nodes";
    /// One of several heartbeat paths to a node is silent, until `path-up`. Another still works. Check the link and the
    /// firewall between the two addresses in the line.
    "path-down" Warn PathDown { node: u32, at: IpAddr, local: IpAddr, remote: IpAddr } [node, remote] =>
        "no heartbeats of node {} arrive from {remote} at {local}; another path still works", named(*at, names);
    /// A heartbeat path works again.
    "path-up" Info PathUp { node: u32, at: IpAddr, local: IpAddr, remote: IpAddr } [node, remote] =>
        "heartbeats of node {} arrive from {remote} at {local} again", named(*at, names);
    /// This node has several addresses, and cannot listen on one. It retries every second. Add the address to its
    /// interface, or stop the program that uses port 4379 there.
    "listen-failed" Warn ListenFailed { on: SocketAddr, why: Why } [why] =>
        "cannot listen on {on}: {why}; retrying every second";
    /// The routes or rules of an address still fail after a second, so this node leaves the address to others. Repair
    /// what `route-failed` names, then run `standin reload`.
    "routes-missing" Warn RoutesMissing { address: IpAddr } [address] =>
        "{address} lacks routes or rules on this host: leaving the address to other nodes";
    /// An interface is a bridge or bond without a working uplink, is a port of one, has lost the host's own address or default route, or is
    /// cut off from its network, so this node leaves its addresses to others. Check the uplink, the routes or the switch port.
    /// For a port, name the bridge or bond in `interface`.
    "interface-unreachable" Warn InterfaceUnreachable { interface: String, problem: LinkProblem } [interface] =>
        "{interface} {problem}: leaving its addresses to other nodes";
    /// Clients can reach an interface again.
    "interface-reachable" Info InterfaceReachable { interface: String } [interface] => "{interface}";
    /// Another program has added a virtual IP to an interface that the file does not name for it, or keeps
    /// adding one that this node does not hold. The daemon removes it. Stop that program from adding it.
    /// kube-proxy in IPVS mode does so for a Service's external IPs.
    "stray-address" Warn StrayAddress { address: IpAddr, interface: String } [address, interface] =>
        "removing {address} from {interface}, where another program has added it: this host would answer for it \
         without a lease";
    /// This node begins to reset the clients of an address's earlier holder.
    "resetting-clients" Info ResettingClients { address: IpAddr, count: u32 } [address, count] =>
        "{count} earlier connections to {address}";
    /// There are more TCP connections than a node keeps. The others are not reset at a failover. Spread the clients
    /// over more addresses and hosts.
    "too-many-connections" Warn TooManyConnections { limit: u32 } [limit] =>
        "some clients will not be reset at a failover: each node tracks at most {limit} connections";
    /// A check that addresses name is down on this node, which is no problem while it is up on another.
    "address-check-down" Info AddressCheckDown { check: String, failure: Failure } [check] =>
        "check {check} is down on this node: {}", failure.show(reader);
    /// A check that addresses name has been up on no node for 5 s. `standin status` shows why it fails on each node.
    /// Repair the service.
    "check-down-everywhere" Warn CheckDownEverywhere { check: String } [check] => "check {check} is up on no node";
    /// A node has exited after a graceful shutdown.
    "node-stopped" Info NodeStopped { node: u32, at: IpAddr, up: u32, all: u32 } [node] =>
        "node {} has shut down; {up} of {all} nodes connected", named(*at, names);
    /// Another node uses a file that differs in the named sections. Make the files identical, then run `standin reload`
    /// on both.
    "config-differs" Warn ConfigDiffers { at: IpAddr, sections: Vec<String> } [at] =>
        "node {} uses a different standin.toml from this host ({}): make the files identical, then run `standin reload` \
         on both", named(*at, names), sections.join(", ");
    /// Addresses were down, and are served by the same node as before. It is a warning if a failure is the cause.
    "outage" Info Outage { addresses: Vec<IpAddr>, at: IpAddr, unserved: Duration,
        #[cfg_attr(feature = "serde", serde(serialize_with = "super::sentences::cause"))] why: Cause,
        #[cfg_attr(feature = "serde", serde(rename = "text", serialize_with = "super::sentences::move_line"))] line: Box<MoveLine> }
        [addresses, at] => "{}", line.describe(reader);
    /// For two seconds this node has had no quorum, or no heartbeats from a node that others still reach. The addresses
    /// are down unless a node out of its reach serves them. Run `standin status` on another host.
    "holder-unknown" Warn HolderUnknown { addresses: Vec<IpAddr>,
        #[cfg_attr(feature = "serde", serde(serialize_with = "super::sentences::cause"))] why: Cause,
        #[cfg_attr(feature = "serde", serde(rename = "text", serialize_with = "super::sentences::move_line"))] line: Box<MoveLine> } [addresses] => "{}", line.describe(reader);
    /// This node has learnt who serves addresses, and knows of no move.
    "holder-known" Info HolderKnown { addresses: Vec<IpAddr>, at: IpAddr,
        #[cfg_attr(feature = "serde", serde(rename = "text", serialize_with = "super::sentences::move_line"))] line: Box<MoveLine> } [addresses, at] => "{}", line.describe(reader);
    /// This node begins to claim an address at its provider.
    "claiming" Info Claiming { address: IpAddr } [address] => "{address}";
    /// The provider has confirmed that it routes an address to this host, which now serves it.
    "claimed" Info Claimed { address: IpAddr, took: Duration } [address] =>
        "{address}: verified after {} ms", took.0.div_ceil(1_000);
    /// The provider no longer routes an address to its holder, which takes it again. After a move this is a former
    /// holder's late call. Otherwise find what else assigns the address.
    "claim-lost" Warn ClaimLost { address: IpAddr } [address] =>
        "the provider no longer routes {address} to this host: taking it again";
    /// A call of an address's `claim` was refused, or gave no answer. It is logged once, and the call is retried. The
    /// line has the command's last output. A standby logs its second unanswered `verify`. Check its credentials and the provider's API.
    "claim-failed" Warn ClaimFailed { address: IpAddr, problem: Failure } [address] => "{address}: {}", problem.show(reader);
    /// This node has failed to claim an address three times, so it leaves the address and its group to others. Repair
    /// what the line names, then run `standin reload`.
    "claim-refused" Warn ClaimRefused { address: IpAddr, problem: Failure } [address] =>
        "{address} cannot be claimed for this host ({}): leaving the address to other nodes", problem.show(reader);
    /// A running `take` has been killed, because this node has lost the address or the claim has changed.
    "claim-cancelled" Info ClaimCancelled { address: IpAddr } [address] => "{address}: killed a running `take`";
    /// Automatic moves are paused.
    "paused" Info Paused { at: Option<IpAddr>, seconds: Option<u32> } [seconds] =>
        "checks and failback move no addresses {}{}",
        seconds.map_or_else(|| format!("until {}", reader.command("resume")), |seconds| format!("for {}", rounded_up(seconds))),
        at.map(|at| format!("; requested on node {}", named(at, names))).unwrap_or_default();
    /// The pause has ended.
    "resumed" Info Resumed { at: Option<IpAddr> } [] =>
        "the pause is over: checks and failback move addresses again{}",
        at.map(|at| format!("; requested on node {}", named(at, names))).unwrap_or_default();
    /// This node has started drained, because nobody has ended its drain.
    "drain-persists" Info DrainPersists { seconds: Option<u32> } [] =>
        "this node stays drained {}until {}",
        seconds.map(|seconds| format!("for {} more, or ", rounded_up(seconds))).unwrap_or_default(),
        reader.command("undrain");
    /// A drain, its end, the number of a pause, or the result of a drill cannot be stored. The command is in effect, but a
    /// restart may undo it. Check whether `/var/lib/standin` is full or read-only, then repeat the command.
    "state-not-stored" Warn StateNotStored { file: &'static str, error: FileError } [file, error] =>
        "cannot update {}/{file}: {error}", reader.state_directory();
    /// An operator has run `standin force-quorum` on this host. Start the lost hosts while they can reach this one, or
    /// remove them from `nodes`.
    "quorum-forced" Warn QuorumForced { voters: Vec<IpAddr>, probed: bool } [voters] =>
        "an operator has forced a quorum{}, and the only voters are {}; lost nodes that form a majority and cannot reach \
         them would serve the addresses too", if *probed { "" } else { " without asking the network" }, listed(voters, names);
    /// This node uses a forced node list, until every lost node has rejoined or was removed.
    "forced-quorum-joined" Warn ForcedQuorumJoined { voters: Vec<IpAddr> } [voters] =>
        "this node follows a forced quorum, whose voters are {}", listed(voters, names);
    /// All nodes that a forced quorum left out have rejoined, or were removed.
    "forced-quorum-ended" Info ForcedQuorumEnded [] => "every lost node has rejoined or was removed";
    /// A majority knows the serial number under which this node has acquired these addresses.
    "serial" Debug SerialIssued { addresses: Vec<IpAddr>, serial: u64 } [addresses, serial] =>
        "{serial} for {}", match &addresses[..] { [one] => one.to_string(), all => format!("{} addresses", all.len()) };
    /// The stored serial is damaged or unreadable, so the node continues with the others' value. Check the disk.
    "serial-not-read" Warn SerialNotRead { problem: String } [] =>
        "cannot use {}/serial: {problem}; continuing with the value that the other nodes know", reader.state_directory();
    /// `/var/lib/standin/serial` cannot be written. The node retries every second. Failover is not affected. Repair the
    /// disk before you restart nodes.
    "serial-not-stored" Warn SerialNotStored { error: FileError } [error] =>
        "cannot write {}/serial: {error}; serial numbers may repeat after a restart of most nodes", reader.state_directory();
    /// The serial has passed a multiple of 2^24, which matters with FRR on the hosts. With FRR, `standin move` each
    /// address once.
    "metric-carried" Warn MetricCarried { serial: u64 } [serial] =>
        "at serial {serial} the low 24 bits of STANDIN_METRIC start over: where FRR on the hosts makes them the MED, the \
         next failover of each address waits for BGP's hold time";
    /// `STANDIN_METRIC` has reached its minimum. Stop all nodes, remove `/var/lib/standin/serial` on each, and start
    /// them.
    "metric-exhausted" Warn MetricExhausted { serial: u64 } [serial] =>
        "at serial {serial} STANDIN_METRIC no longer falls: stop all nodes, remove {}/serial on each, and \
         start them again", reader.state_directory();
    /// The lease has ended, and an address stays in the kernel behind the packet fence in case it is assigned here again.
    "address-fenced" Info AddressFenced { address: IpAddr } [address] => "{address} is fenced, and will be removed unless it is assigned here again";
    /// A node's guard process reports that its daemon has died. Its addresses fail over at once. Read that host's log
    /// to see why it ended.
    "daemon-died" Warn DaemonDied { node: u32, at: IpAddr } [node] => "the daemon of node {} has died, as its guard reports", named(*at, names);
    /// `/var/lib/standin/grant-limit` cannot be written, so the cluster cannot use its long `timing`, and a restart
    /// with another `fence` may not wait long enough. The node retries
    /// every second. Check whether that directory is full or read-only.
    "grant-limit-not-stored" Warn GrantLimitNotStored { error: FileError } [error] =>
        "the grant limit cannot be written: {error}; retrying every second. Meanwhile the cluster uses a shorter `timing`";
    /// Heartbeats do not pass in both directions within a pair, but the partner's beacons show that it serves. Its addresses
    /// stay there. Check port 4379, the cluster key and the network between the nodes.
    "partner-serves" Warn PartnerServes { at: IpAddr } [at]
        => "heartbeats do not pass, but the beacons of node {} show that it serves: leaving its addresses there", named(*at, names);
    /// A single node or a node of a pair releases addresses because of another host's beacons: both held them, or
    /// only its partner can serve their whole group. Repair the heartbeats, and check the clients' link.
    "yielding" Warn Yielding { addresses: Vec<IpAddr>, at: IpAddr } [addresses, at]
        => "leaving {} to node {}, whose beacons show the better claim",
           summarise(addresses.iter().copied()).unwrap_or_default(), named(*at, names);
    /// A node of another cluster serves addresses of this one on the same link, so this node does not take them. If the hosts
    /// belong together, let them reach each other on port 4379. Otherwise change the addresses.
    "other-cluster" Warn OtherCluster { addresses: Vec<IpAddr>, at: IpAddr } [addresses, at]
        => "{}, a node of another cluster, serves {}: this node waits until that ends", named(*at, names),
           summarise(addresses.iter().copied()).unwrap_or_default();
    /// systemd has started a unit of an address that this node holds.
    "unit-started" Info UnitStarted { unit: String } [unit] => "{unit}";
    /// systemd has stopped a unit that no address of this node needs.
    "unit-stopped" Info UnitStopped { unit: String } [unit] => "{unit}";
    /// A unit does not start, or has ended, so this node leaves its addresses to others for a while. See the unit's journal.
    /// `standin reload` ends the back-off.
    "unit-failed" Warn UnitFailed { unit: String, problem: Failure } [unit] => "{unit}: {}", problem.show(reader);
    /// A unit may still run although its address has left. Stop it by hand, or raise `stop-timeout`.
    "unit-not-stopped" Warn UnitNotStopped { unit: String, problem: Failure } [unit] => "{unit}: {}", problem.show(reader);
    /// A unit runs that this daemon has not started. If it starts at boot, disable it with `systemctl disable`.
    "stray-unit" Warn StrayUnit { unit: String } [unit] => "{unit} was not started by this daemon: stopping it";
    /// A voter keeps refusing addresses that are assigned to this node, because another daemon's heartbeats still name them.
    /// Look for a node that cannot remove them, or for a clone.
    "permit-refused" Warn PermitRefused { addresses: Vec<IpAddr>, at: IpAddr } [addresses, at]
        => "not serving {}: node {} has reserved that for another host",
           summarise(addresses.iter().copied()).unwrap_or_default(), named(*at, names);
    /// This node releases addresses that are assigned to it, because no majority reserves them for it any more. It acquires
    /// them again when one does. Usually a voter that has missed their last move still reserves them for the previous holder:
    /// check the network between the nodes.
    "permit-lost" Warn PermitLost { addresses: Vec<IpAddr> } [addresses]
        => "releasing {}: no majority of voters reserves that for this node", summarise(addresses.iter().copied()).unwrap_or_default();
    /// This daemon was kept from running until its lease had ended. `lease-lost` follows.
    "stalled" Warn Stalled { length: Duration, tolerated: Duration } [length, tolerated] =>
        "this daemon has {}. That has ended its lease, and not the network: look for a paused or overloaded machine",
        super::timing_status::describe_stall(*length, *tolerated);
    /// The other running nodes are too few for a majority. Start one more, or see "Switch two of three hosts off" in the maintenance guide.
    "stop-ends-quorum" Warn StopEndsQuorum { left: u32, voters: u32 } [left, voters] =>
        "this stop leaves {left} of {voters} voting nodes, which is no majority: no address will be served until another node starts";
    /// This host has had no route from these addresses to other networks for 30 s. Restore the default route or its policy
    /// rule, or move them. If all clients are on the link, set `watch-router = false`.
    "no-route" Warn NoRoute { addresses: Vec<IpAddr> } [addresses] =>
        "there is no route from {} to other networks: clients there may get no answer",
        summarise(addresses.iter().copied()).unwrap_or_default();
    /// The first router has not answered these addresses for 30 s. Run `standin check --router` on this host.
    "router-silent" Warn RouterSilent { addresses: Vec<IpAddr> } [addresses] =>
        "the router does not answer {}: clients in other networks may get no answer",
        summarise(addresses.iter().copied()).unwrap_or_default();
    /// What `no-route` or `router-silent` has reported no longer applies.
    "router-risk-ended" Info RouterRiskEnded { addresses: Vec<IpAddr> } [addresses] =>
        "{}", summarise(addresses.iter().copied()).unwrap_or_default();
    /// This host has no stored node list, and does not found a cluster while one of its nodes is not heard, or has a list.
    "founding-waits" Info FoundingWaits { nodes: Vec<IpAddr> } [nodes] =>
        "this host has no node list, and waits for {}: a new cluster is founded only when all its nodes are heard",
        listed(nodes, &|_| None);
    /// This host of a pair has taken these addresses over, but hears neither its partner nor its gateway, so it may be the one that
    /// is cut off. Their MASTER and own `address-up` wait until it hears another host. Check its switch port.
    "promotion-waits" Warn PromotionWaits { addresses: Vec<IpAddr> } [addresses] =>
        "this host hears neither its partner nor its gateway: the hooks that promote {} wait until it hears another host",
        summarise(addresses.iter().copied()).unwrap_or_default();
    /// An address has failed a drill on this host, which is now a last resort for it. Repair the host and drill again, or run
    /// `standin drill --forget`.
    "drill-failed" Info DrillFailed { address: IpAddr } [address] =>
        "{address} has failed a drill on this host, which is now a last resort for it";
    /// This host no longer remembers a failed drill, because a later one has passed or an operator has cleared it.
    "drill-cleared" Info DrillCleared { addresses: Vec<IpAddr>, passed: bool } [addresses] =>
        "the failed drill of {} is cleared: {}", summarise(addresses.iter().copied()).unwrap_or_default(),
        if *passed { "a drill has passed on this host" } else { "an operator has asked for that" };
}

words! {
    number: u64 => [*number];
    number: u32 => [(*number).into()];
    number: Option<u32> => [number.map_or(u64::MAX, u64::from)];
    span: Duration => [span.0];
    flags: NodeFlags => [flags.bits().into()];
    address: IpAddr => [address_hash(*address)];
    all: Vec<IpAddr> => [all.iter().fold(0, |sum: u64, one| sum.rotate_left(7) ^ address_hash(*one))];
    text: str => [digest(text.as_bytes())];
    text: Private => [digest(text.for_operator().as_bytes())];
    variant: Why | FileError | Fence => [*variant as u64];
}

impl Notice {
    /// Its text, with as much as the reader may see, and without the names of nodes.
    #[must_use]
    pub fn describe(&self, reader: Reader<'_>) -> String {
        self.describe_named(reader, &|_| None)
    }

    /// The level for the log, where it depends on the fields.
    #[must_use]
    pub fn severity(&self) -> Level {
        let is_worse =
            matches!(self, Self::Moved { to: None, .. } | Self::FenceChosen { packets_failed: Some(_), .. });
        let is_error = matches!(self, Self::StartRefused { .. } | Self::ReloadFailed { .. });
        match (is_error, is_worse) {
            (true, _) => Level::Error,
            (_, true) => Level::Warn,
            _ => self.level(),
        }
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.describe(Reader::OPERATOR))
    }
}

/// For a text that may quote the configuration, or its path.
fn for_operator_only(text: &str, reader: Reader<'_>) -> String {
    Private::new(text).show(reader).into_owned()
}

const fn describe_fence(fence: Fence) -> &'static str {
    match fence {
        Fence::Packets => "the kernel drops packets of addresses without a lease (packets)",
        Fence::Guard => "the guard process removes addresses (guard)",
        Fence::Kernel => "addresses have a lifetime in the kernel (kernel)",
    }
}

fn listed(nodes: &[IpAddr], names: Names<'_>) -> String {
    nodes.iter().map(|node| named(*node, names)).collect::<Vec<_>>().join(", ")
}

fn named(node: IpAddr, names: Names<'_>) -> String {
    with_name(node, names(node))
}

/// `web1 (10.0.0.1)`, or the address alone.
fn with_name(address: impl fmt::Display, name: Option<HostName>) -> String {
    match name {
        Some(name) => format!("{name} ({address})"),
        None => address.to_string(),
    }
}

fn address_hash(address: IpAddr) -> u64 {
    digest(address.to_string().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_node_that_an_event_is_about_gets_its_name() {
        let at = IpAddr::from([10, 0, 0, 1]);
        let notice = Notice::PathUp { node: 0, at, local: [10, 0, 0, 2].into(), remote: at };

        let text = notice.describe_named(Reader::OPERATOR, &|_| HostName::new("web1").ok());

        assert_eq!(text.matches("web1").count(), 1, "{text}");
        assert!(text.contains("web1 (10.0.0.1)"), "{text}");
    }

    #[test]
    fn a_named_instance_is_told_its_own_commands_and_files() {
        let reader = Reader { instance: Some("web"), ..Reader::OPERATOR };
        let drained = Notice::DrainPersists { seconds: None };
        let not_stored = Notice::SerialNotStored { error: FileError::Missing };

        assert!(drained.describe(reader).contains("`standin --instance web undrain`"));
        assert!(not_stored.describe(reader).contains("/var/lib/standin/instances/web/serial"));
    }
}
