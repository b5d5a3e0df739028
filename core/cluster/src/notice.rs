//! The cluster machine's events. Each row of the table is a log line, a trace line and a coverage mark: its name and
//! level, its variant, in brackets the fields that go into a trace's hash, and its text.
//!
//! Names are part of the released interface. New rows go last, because a row's position is hashed too.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::bytes::DecodeError;
use standin_base::host::FileError;
use standin_base::kinds::{notices, words};
use standin_base::machine::{Level, Noticed as _, Why};
use standin_base::time::Duration;
use standin_leases::lists::digest;

use super::config::Fence;
use super::heartbeat::{FlagsCause, NodeFlags};
use super::status::rounded_up;

notices! {
    /// An event of the cluster machine. `node` is a node's number, and `at` its address.
    #[derive(Clone, Debug, PartialEq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    #[expect(missing_docs, reason = "each variant's text shows what its fields are")]
    #[non_exhaustive]
    pub enum Notice;

    /// This node has joined the protocol.
    "listening" Info Listening { node: u32, address: IpAddr } [node, address] => "on {address}";
    /// This node cannot start, and exits.
    "start-refused" Warn StartRefused(reason: String) [reason] => "{reason}";
    /// Which fence this node uses from now on, and why not the packet fence if that was tried. `required`: the file
    /// asks for a fence, or the node has started with another.
    "fence" Info FenceChosen { fence: Fence, packets_failed: Option<String>, required: bool } [fence] =>
        "{}{}", describe(*fence), packets_failed.as_ref().map(|why| format!("; packets cannot be dropped: {why}")).unwrap_or_default();
    /// This node's checks have all run once (`Running`), or it is exiting (`Shutdown`).
    "runstate" Info RunState { to: &'static str } [to] =>
        "this node {}", if *to == "Running" { "is ready" } else { "is shutting down" };
    /// Heartbeats of a node have begun to arrive.
    "node-connected" Info NodeUp { node: u32, at: IpAddr, up: u32, all: u32 } [node] =>
        "node {at}; {up} of {all} nodes connected";
    /// Heartbeats of a node have stopped.
    "node-dead" Warn NodeDown { node: u32, at: IpAddr, up: u32, all: u32 } [node] =>
        "node {at} has stopped sending heartbeats; {up} of {all} nodes connected";
    /// No TCP connection to a node could be opened for a while. Logged once until there is one.
    "node-unreachable" Warn NodeUnreachable { node: u32, at: SocketAddr, since: Duration, why: Why } [node, why] =>
        "no connection to {at} for {}s: {why}", since.as_secs();
    /// A host that is no node has connected.
    "stranger-refused" Warn StrangerRefused { from: IpAddr } [from] => "{from} is not a node of this cluster";
    /// A node's stream cannot be decoded, and is closed.
    "frame-refused" Warn FrameRefused { node: u32, at: IpAddr, error: DecodeError } [node] => "node {at}: {error}";
    /// A node's health or maintenance state has changed.
    "flags-changed" Info FlagsChanged { node: u32, at: IpAddr, from: NodeFlags, to: NodeFlags, cause: FlagsCause }
        [node, from, to] => "node {at} {}", to.describe();
    /// Another node leads, or none.
    "leader" Info LeaderChanged { from: Option<u32>, to: Option<u32>, at: Option<IpAddr> } [from, to] =>
        "{}", at.map_or_else(|| "there is no leader".into(), |at| format!("node {at} is now the leader"));
    /// This node has a lease.
    "lease-taken" Info LeaseAcquired [] => "this node has a lease";
    /// This node's lease has ended.
    "lease-lost" Warn LeaseLost [] => "quorum lost, no majority of nodes is reachable: this node stops serving";
    /// This node has been elected.
    "leases-led" Info Elected [] => "this node now assigns the addresses";
    /// A majority confirms that the lease of a node has ended.
    "lease-ended" Warn LeaseEnded { node: u32, at: IpAddr } [node] =>
        "the lease of node {at} has ended: its addresses fail over";
    /// A node's heartbeats arrive by TCP only. Logged once until one arrives by UDP.
    "heartbeats-missing" Warn HeartbeatsMissing { node: u32, at: SocketAddr } [node] =>
        "heartbeats of node {} arrive by TCP only, which can delay them: open UDP port {} between all nodes", at.ip(), at.port();
    /// A node's clock runs faster than ours by so many millionths, which is more than leases allow for.
    "clock-apart" Warn ClockApart { node: u32, at: IpAddr, millionths: i32 } [node, millionths.cast_unsigned()] =>
        "the clock of node {at} runs {}.{} % {}: leases allow for 1 %, so split brain is possible",
        millionths.unsigned_abs() / 10_000,
        millionths.unsigned_abs() / 1_000 % 10,
        if *millionths < 0 { "slower than this node's, or has stalled" } else { "faster than this node's" };
    /// A node runs a release that this one cannot work with.
    "obsolete-version" Warn ObsoleteVersion { at: IpAddr } [at] =>
        "node {at} runs release 0.2.0, which this release cannot work with: only one side serves addresses. \
         Upgrade all remaining nodes now";
    /// This node waits, because nodes with another node list serve the addresses.
    "served-elsewhere" Warn ServedElsewhere { at: IpAddr } [at] =>
        "{at} uses another node list, and serves the addresses: this node waits until both agree";
    /// The cluster has committed another list of nodes.
    "nodes-reloaded" Info NodesChanged { count: u32, added: u32, removed: u32 } [count, added, removed] =>
        "{count} nodes: {added} added, {removed} removed";
    /// The nodes of this node's file cannot be committed, because another node's file differs.
    "nodes-wait" Warn NodesWait { at: IpAddr } [at] =>
        "the change of `nodes` waits for {at}, whose file names other nodes (expected the same `nodes` in all \
         files, and a reload on each node)";
    /// The node list cannot be stored.
    "nodes-not-kept" Warn NodesNotStored { error: FileError } [error] =>
        "the node list cannot be written: {error}; retrying every second. Meanwhile this node agrees to no change of `nodes`";
    /// The cluster has removed this node.
    "left-cluster" Warn LeftCluster [] => "the other nodes continue without this one: their files do not name it";
    /// An interface for floating addresses is down, has no carrier or does not exist.
    "link-down" Warn LinkDown { interface: String } [interface] => "{interface} is down or has no carrier";
    /// Such an interface is up again.
    "link-up" Info LinkUp { interface: String } [interface] => "{interface}";
    /// This node is adding an address.
    "taking" Info Acquiring { address: IpAddr, interface: String } [address, interface] => "{address} on {interface}";
    /// This node holds an address.
    "taken" Info Acquired { address: IpAddr, interface: String } [address, interface] => "{address} on {interface}";
    /// The kernel has refused an address.
    "take-failed" Warn AcquireFailed { address: IpAddr } [address] => "{address} could not be added to an interface";
    /// This node starts to announce an address.
    "announcing" Debug Announcing { address: IpAddr } [address] => "{address}";
    /// An address is moving between interfaces of this host.
    "updating" Info Relocating { address: IpAddr, from: String, to: String } [address, from, to] => "{address} {from} to {to}";
    /// It has moved.
    "updated" Info Relocated { address: IpAddr, to: String } [address, to] => "{address} on {to}";
    /// An address that this node holds has vanished from the kernel.
    "address-wrong" Warn AddressMissing { address: IpAddr } [address] => "{address} is missing";
    /// This node is removing an address.
    "releasing" Info Releasing { address: IpAddr } [address] => "{address}";
    /// This node no longer holds an address.
    "released" Info Released { address: IpAddr } [address] => "{address}";
    /// Addresses have moved from one node to another for one reason. `unserved` is their longest downtime.
    "moved" Info Moved { addresses: Vec<IpAddr>, from: Option<u32>, to: Option<u32>,
        from_address: Option<IpAddr>, to_address: Option<IpAddr>, unserved: Duration, why: String, text: String }
        [addresses, from, to] => "{text}";
    /// A route or rule cannot be installed.
    "route-failed" Warn RouteFailed { problem: String } [problem] => "{problem}; retrying every second";
    /// A health check is up.
    "check-up" Info CheckUp { check: String } [check] => "check {check} is up";
    /// A health check is down.
    "check-down" Warn CheckDown { check: String, failure: String } [check] => "check {check} is down: {failure}";
    /// A hook has failed, or was dropped because too many were waiting.
    "hook-failed" Warn HookFailed { hook: String, address: Option<IpAddr>, failure: String } [hook] =>
        "the command {hook} failed{}: {failure}", address.map(|address| format!(" for {address}")).unwrap_or_default();
    /// A new configuration is active.
    "reloaded" Info Reloaded { file: String } [] => "{file}";
    /// It has other addresses than the previous one.
    "addresses-reloaded" Info AddressesReloaded { added: u32, removed: u32 } [added, removed] =>
        "{added} added, {removed} removed";
    /// A part of it takes effect only after a restart.
    "restart-needed" Warn RestartNeeded { change: String } [change] => "{change}";
    /// The configuration file has errors.
    "reload-failed" Warn ReloadFailed { errors: Vec<String> } [] =>
        "keeping the previous configuration: {}", errors.first().map_or("", String::as_str);
    /// This node was told to stop.
    "stopping" Info Stopping [] => "on request";
    /// It hands so many addresses over first.
    "leaving" Info HandingOver { held: u32 } [held] => "handing {held} addresses over before exiting";
    /// The handover has timed out.
    "left-late" Warn HandoverTimedOut { held: u32 } [held] => "no other node took {held} addresses in time";
    /// The host was suspended.
    "woke" Info Woke { slept: Duration } [slept] => "after {slept}";
    /// A write of the node list has not ended for so long.
    "disk-stalled" Warn DiskStalled { since: Duration } [since] =>
        "the disk has not stored the node list for {since}; addresses are not affected, but this node agrees to no change \
         of `nodes` meanwhile";
    /// This host's own kernel keeps dropping the announcements of an address.
    "announcements-dropped" Warn AnnouncementsDropped { address: IpAddr, interface: String } [address, interface] =>
        "this host drops its own announcements of {address} on {interface}: leaving the address to other nodes";
    /// Nothing arrives on one of several heartbeat paths to a node. `local` and `remote` are the path's two addresses.
    "path-down" Warn PathDown { node: u32, at: IpAddr, local: IpAddr, remote: IpAddr } [node, remote] =>
        "no heartbeats of node {at} arrive from {remote} at {local}; another path still works";
    /// Heartbeats arrive on that path again.
    "path-up" Info PathUp { node: u32, at: IpAddr, local: IpAddr, remote: IpAddr } [node, remote] =>
        "heartbeats of node {at} arrive from {remote} at {local} again";
    /// A node with several addresses cannot listen on one of them. Logged once.
    "listen-failed" Warn ListenFailed { on: SocketAddr, why: Why } [why] =>
        "cannot listen on {on}: {why}; retrying every second";
    /// The routes or rules of an address keep failing here.
    "routes-missing" Warn RoutesMissing { address: IpAddr } [address] =>
        "{address} lacks routes or rules on this host: leaving the address to other nodes";
    /// Clients cannot reach an interface for floating addresses, although it may have a carrier.
    "interface-unreachable" Warn InterfaceUnreachable { interface: String, problem: String } [interface] =>
        "{interface} {problem}: leaving its addresses to other nodes";
    /// That has ended.
    "interface-reachable" Info InterfaceReachable { interface: String } [interface] => "{interface}";
    /// A floating address is on an interface that the configuration does not name for it.
    "stray-address" Warn StrayAddress { address: IpAddr, interface: String } [address, interface] =>
        "removing {address} from {interface}, where another program has added it: this host would answer for it \
         without a lease";
    /// This node begins to reset the clients of an address's earlier holder.
    "resetting-clients" Info ResettingClients { address: IpAddr, count: u32 } [address, count] =>
        "{count} earlier connections to {address}";
    /// There are more connections than this node can keep. Logged at most every ten minutes.
    "too-many-connections" Warn TooManyConnections { limit: u32 } [limit] =>
        "some clients will not be reset at a failover: each node tracks at most {limit} connections";
    /// A check that addresses name is down on this node, which is no problem while it is up on another.
    "address-check-down" Info AddressCheckDown { check: String, failure: String } [check] =>
        "check {check} is down on this node: {failure}";
    /// Such a check has been up on no node for a few seconds.
    "check-down-everywhere" Warn CheckDownEverywhere { check: String } [check] => "check {check} is up on no node";
    /// A node has exited after a graceful shutdown.
    "node-stopped" Info NodeStopped { node: u32, at: IpAddr, up: u32, all: u32 } [node] =>
        "node {at} has shut down; {up} of {all} nodes connected";
    /// Another node's file differs from this node's.
    "config-differs" Warn ConfigDiffers { at: IpAddr, sections: Vec<String> } [at] =>
        "node {at} uses a different standin.toml from this host ({}): make the files identical, then run `standin reload` \
         on both", sections.join(", ");
    /// Addresses were down, and are served by the same node as before. `unserved` is their longest downtime.
    "outage" Info Outage { addresses: Vec<IpAddr>, at: IpAddr, unserved: Duration, why: String, text: String }
        [addresses, at] => "{text}";
    /// This node has lost sight of the holder of addresses, usually because it has no quorum.
    "holder-unknown" Warn HolderUnknown { addresses: Vec<IpAddr>, why: String, text: String } [addresses] => "{text}";
    /// This node has learnt who serves addresses, and knows of no move.
    "holder-known" Info HolderKnown { addresses: Vec<IpAddr>, at: IpAddr, text: String } [addresses, at] => "{text}";
    /// This node begins to claim an address at its provider.
    "claiming" Info Claiming { address: IpAddr } [address] => "{address}";
    /// The provider has confirmed that it routes an address to this host, which now serves it.
    "claimed" Info Claimed { address: IpAddr, took: Duration } [address] =>
        "{address}: verified after {} ms", took.0.div_ceil(1_000);
    /// The provider no longer routes a served address to this host.
    "claim-lost" Warn ClaimLost { address: IpAddr } [address] =>
        "the provider no longer routes {address} to this host: taking it again";
    /// A call of a claim has failed. Logged once until the calls succeed again.
    "claim-failed" Warn ClaimFailed { address: IpAddr, problem: String } [address] => "{address}: {problem}";
    /// This node has failed to claim an address so often that another should try.
    "claim-refused" Warn ClaimRefused { address: IpAddr, problem: String } [address] =>
        "{address} cannot be claimed for this host ({problem}): leaving the address to other nodes";
    /// A running `take` has been killed, because this node has lost the address or the claim has changed.
    "claim-cancelled" Info ClaimCancelled { address: IpAddr } [address] => "{address}: killed a running `take`";
    /// This node has learnt of a pause, which was given on the node `at`.
    "paused" Info Paused { at: Option<IpAddr>, seconds: Option<u32> } [seconds] =>
        "checks and failback move no addresses {}{}",
        seconds.map_or_else(|| "until `standin resume`".into(), |seconds| format!("for {}", rounded_up(seconds))),
        at.map(|at| format!("; requested on node {at}")).unwrap_or_default();
    /// The pause has ended: by a command on the node `at`, or by itself.
    "resumed" Info Resumed { at: Option<IpAddr> } [] =>
        "the pause is over: checks and failback move addresses again{}",
        at.map(|at| format!("; requested on node {at}")).unwrap_or_default();
    /// This node has started drained, because of `drain --persist`.
    "drain-persists" Info DrainPersists [] => "this node stays drained until `standin undrain`";
    /// A persistent drain, its end, or the version of a pause could not be stored.
    "state-not-stored" Warn StateNotStored { file: &'static str, error: FileError } [file, error] =>
        "cannot update /var/lib/standin/{file}: {error}";
    /// An operator has forced a quorum on this node. `probed`: the network was asked first.
    "quorum-forced" Warn QuorumForced { voters: Vec<IpAddr>, probed: bool } [voters] =>
        "an operator has forced a quorum{}, and the only voters are {}; lost nodes that form a majority and cannot reach \
         them would serve the addresses too", if *probed { "" } else { " without asking the network" }, listed(voters);
    /// This node has begun to use a forced node list: another node's, or the one that it has stored.
    "forced-quorum-joined" Warn ForcedQuorumJoined { voters: Vec<IpAddr> } [voters] =>
        "this node follows a forced quorum, whose voters are {}", listed(voters);
    /// Each node that a force has left without a vote has it back, or was removed.
    "forced-quorum-ended" Info ForcedQuorumEnded [] => "every lost node has rejoined or was removed";
    /// A majority knows the serial number under which this node has acquired these addresses.
    "serial" Debug SerialIssued { addresses: Vec<IpAddr>, serial: u64 } [addresses, serial] =>
        "{serial} for {}", match &addresses[..] { [one] => one.to_string(), all => format!("{} addresses", all.len()) };
    /// The stored serial is damaged or unreadable.
    "serial-not-read" Warn SerialNotRead { problem: String } [] =>
        "cannot use /var/lib/standin/serial: {problem}; continuing with the value that the other nodes know";
    /// The serial cannot be written. Logged once while that lasts.
    "serial-not-stored" Warn SerialNotStored { error: FileError } [error] =>
        "cannot write /var/lib/standin/serial: {error}; serial numbers may repeat after a restart of most nodes";
    /// The serial has passed a multiple of 2^24.
    "metric-carried" Warn MetricCarried { serial: u64 } [serial] =>
        "at serial {serial} the low 24 bits of STANDIN_METRIC start over: where FRR on the hosts makes them the MED, the \
         next failover of each address waits for BGP's hold time";
    /// The metric has reached its minimum.
    "metric-exhausted" Warn MetricExhausted { serial: u64 } [serial] =>
        "at serial {serial} STANDIN_METRIC no longer falls: stop all nodes, remove /var/lib/standin/serial on each, and \
         start them again";
    /// The lease has ended, and an address stays in the kernel behind the packet fence in case it is assigned here again.
    "address-fenced" Info AddressFenced { address: IpAddr } [address] => "{address} is fenced, and will be removed unless it is assigned here again";
    /// The guard of a node has reported that its daemon is dead and its addresses are silent.
    "daemon-died" Warn DaemonDied { node: u32, at: IpAddr } [node] => "the daemon of node {at} has died, as its guard reports";
    /// The file that allows long grants cannot be written.
    "grant-limit-not-stored" Warn GrantLimitNotStored { error: FileError } [error] =>
        "the grant limit cannot be written: {error}; retrying every second. Meanwhile the cluster uses a shorter `timing`";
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
    variant: Why | FileError | Fence => [*variant as u64];
}

impl Notice {
    /// The level for the log, where it depends on the fields.
    #[must_use]
    pub fn severity(&self) -> Level {
        let is_worse = matches!(
            self,
            Self::Moved { to: None, .. } | Self::FenceChosen { packets_failed: Some(_), required: true, .. }
        );
        let is_error = matches!(self, Self::StartRefused(_) | Self::ReloadFailed { .. });
        match (is_error, is_worse) {
            (true, _) => Level::Error,
            (_, true) => Level::Warn,
            _ => self.level(),
        }
    }
}

const fn describe(fence: Fence) -> &'static str {
    match fence {
        Fence::Packets => "the kernel drops packets of addresses without a lease (packets)",
        Fence::Guard => "the guard process removes addresses (guard)",
        Fence::Kernel => "addresses have a lifetime in the kernel (kernel)",
    }
}

fn listed(nodes: &[IpAddr]) -> String {
    nodes.iter().map(IpAddr::to_string).collect::<Vec<_>>().join(", ")
}

fn address_hash(address: IpAddr) -> u64 {
    digest(address.to_string().as_bytes())
}
