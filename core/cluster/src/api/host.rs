//! The sans-IO interface of the cluster machine: its jobs, their results, the host's facts and the operator's orders.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::failure::{Ending, Failure};
use standin_base::host;
use standin_base::host::{AddressError, FileError, Placed};
use standin_base::private::Private;
use standin_base::reader::Reader;
use standin_base::time::Duration;

use super::beacon_types::{Beacon, BeaconRecord, GatewayProbe, LinkRoutes};
use super::cause::{Cause, CauseLabel};
use super::claim_types::ClaimAction;
use super::config::{Config, Probe};
use super::control::{Request, RequestId, Response};
use super::failed_drills::FailedDrill;
use super::file_findings::FileFindings;
use super::probe::ProgramProbe;
use super::responders::Responders;
use super::router_types::{RouteFinding, RouteQuery};
use super::service_types::UnitState;
use super::shared_history::HistoryDigest;
use super::startup::DrainRecord;
use super::status::{KeyStatus, OtherHolder};
use super::verdict_types::VerdictCall;

pub use standin_leases::addresses::history::MoveStage;

/// Work for the host. Jobs that name no result may be answered with [`Done::Finished`], or not at all.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Job {
    /// Read the stored node list: [`Done::Read`].
    ReadNodeList,
    /// Replace the stored node list atomically and durably: [`Done::Written`].
    WriteNodeList(String),
    /// Replace the [stored serial](crate::Startup::stored_serial) atomically and durably: [`Done::Written`].
    WriteSerial(String),
    /// Attach the packet fence, closed: [`Done::PacketFence`]. Later changes are reported as [`Fact::PacketFence`].
    AttachPacketFence {
        /// The interfaces that floating addresses may be on.
        interfaces: Vec<String>,
    },
    /// Read and validate the configuration file: [`Done::Config`]. Nothing changes yet.
    LoadConfig,
    /// The configuration that was loaded last is active: apply the options that only concern the host.
    ActivateConfig,
    /// Add an address to an interface: [`Done::Address`]. The kernel's report comes first.
    AddAddress(Placed),
    /// Remove an address from an interface, with every prefix, and destroy its connections: [`Done::Address`].
    /// If they were being watched that ends, and the destroyed ones are reported as opened before the result.
    RemoveAddress(Placed),
    /// Remove an address from an interface while this node serves it on another: [`Done::Address`]. Its connections stay,
    /// but for those that are bound to that link.
    RemoveCopy(Placed),
    /// Announce an address to its neighbours, once: [`Done::AnnouncementDropped`] if it does not leave the host.
    Announce {
        /// The interface that it is on.
        interface: String,
        /// The address.
        address: IpAddr,
    },
    /// Send a bare TCP ACK for each connection, so that its client notices that it is gone.
    Tickle {
        /// The interface that their floating address is on.
        interface: String,
        /// Connections to one floating address.
        connections: Vec<Connection>,
    },
    /// Report the TCP connections of an address as [`Fact::Connections`]: the present ones, and every change.
    WatchConnections(Placed),
    /// Stop reporting the connections of an address.
    UnwatchConnections(IpAddr),
    /// Destroy the connections of an address, which resets their clients if the address is still here. A
    /// [`Job::RemoveAddress`] waits for that briefly.
    CloseConnections(Placed),
    /// Make these the only routes and rules that the daemon has installed: [`Done::Routes`].
    SyncRoutes(Vec<RouteSet>),
    /// Run a health check once: [`Done::Command`]. After finding a process the host watches it for
    /// [`Fact::ProcessExited`].
    Check {
        /// The check's name.
        name: String,
        /// What to test.
        probe: Probe,
        /// When to kill it.
        timeout: Duration,
    },
    /// Run a hook with `/bin/sh -c`: [`Done::Command`].
    Hook {
        /// The option that configures it, such as `address-up`.
        name: String,
        /// The command.
        command: String,
        /// Variables to add to its environment.
        environment: Vec<(String, String)>,
        /// When to kill it.
        timeout: Duration,
    },
    /// Call the claim of an address: [`Done::Command`]. Cancelling the job must kill the command and its children.
    Claim {
        /// The address.
        address: IpAddr,
        /// Its name is the command's last argument.
        action: ClaimAction,
        /// The command.
        command: ProgramProbe,
        /// Variables to add to its environment.
        environment: Vec<(String, String)>,
        /// When to kill it.
        timeout: Duration,
    },
    /// Ask by ARP and neighbour discovery which other hosts answer for these addresses: [`Done::Holders`], in about a
    /// second. No neighbour's table changes.
    FindHolders(Vec<Placed>),
    /// Append to the stored history of moves.
    RecordMoves(Vec<MoveRecord>),
    /// Store atomically and durably the drain that the next daemon resumes, or that there is none: [`Done::Written`].
    StoreDrain(Option<DrainRecord>),
    /// Store the version of the last `pause` or `resume` atomically and durably: [`Done::Written`].
    StorePauseVersion(u64),
    /// Store atomically and durably the longest timing for which this node gives grants: [`Done::Written`].
    StoreGrantLimit {
        /// That timing.
        limit: Duration,
        /// The time that the kernel fence and many addresses add to those grants.
        allowance: Duration,
    },
    /// Answer an [`Order::Request`].
    Respond(RequestId, Response),
    /// Take the bytes of another node's [`Order::Relay`].
    Relayed {
        /// That node.
        from: IpAddr,
        /// Not validated in any way.
        bytes: Vec<u8>,
    },
    /// Receive beacons on these interfaces and no others, as [`Fact::Beacons`], and report [`Fact::BeaconInterfaces`]. A host that
    /// ignores this gets neither beacons to send nor probes of a gateway.
    OpenBeacons {
        /// They need not exist.
        interfaces: Vec<String>,
    },
    /// Send a frame **before the next input**, or drop it.
    SendBeacon(Beacon),
    /// Report all beacons that have arrived by now, and then [`Done::Finished`].
    FlushBeacons,
    /// Reset a systemd unit's failures and restart counter, and start it: [`Done::Command`].
    StartUnit(String),
    /// Stop a unit, or abort its start: [`Done::Command`].
    StopUnit {
        /// Its name.
        unit: String,
        /// The daemon is being stopped, so this must not wait for the daemon's own stop job.
        is_exiting: bool,
    },
    /// Ask systemd about these units: [`Done::Units`].
    QueryUnits(Vec<String>),
    /// Stop these units if the daemon dies, or hangs until its addresses are lost: in this order, waiting at most so long for
    /// each. This replaces the previous list, and must take effect before the starts of the same input.
    GuardUnits(Vec<(String, Duration)>),
    /// Set the hook that the host runs by itself if the daemon ends, or is frozen for longer than it can keep the address.
    /// Starting the hook [`OWN_DOWN`](crate::HookConfig::OWN_DOWN) of that address cancels it. No result.
    ///
    /// With `STANDIN_STATE` in its environment it is that of `on-state`, which is set and cancelled separately.
    SetCleanup {
        /// The address.
        address: IpAddr,
        /// The command; none cancels it.
        command: Option<String>,
        /// Variables to add to its environment.
        environment: Vec<(String, String)>,
        /// When to kill it.
        timeout: Duration,
    },
    /// Remove an address from an interface, with every prefix, and leave its connections: [`Done::Address`]. If they were
    /// being watched, that ends.
    DetachAddress(Placed),
    /// Destroy connections of an address that the host no longer has: [`Done::Finished`]. The destroyed ones are reported as
    /// opened before that.
    DestroyConnections {
        /// Where it was.
        place: Placed,
        /// If false, only those that can send without the address: through NAT, or from a transparent socket.
        all: bool,
    },
    /// The daemon is about to exit: store this for the next one's
    /// [`Startup::kept_connections`](crate::Startup::kept_connections). It need not survive a reboot.
    StoreKeptConnections(BTreeMap<IpAddr, i64>),
    /// The daemon is about to exit: store this for the next one's [`Startup::served_until`](crate::Startup::served_until), also
    /// across a reboot. No result.
    StoreServedUntil(i64),
    /// Store these lines for [`Startup::failed_starts`](crate::Startup::failed_starts). No result.
    StoreFailedStarts(Vec<String>),
    /// Store this for [`Startup::beacon_record`](crate::Startup::beacon_record). No result, and the last one must win.
    StoreBeaconRecord(BeaconRecord),
    /// Store these for [`Startup::last_held`](crate::Startup::last_held). No result, and the last one must win, even if the
    /// daemon exits at once. A guard that sends a death notice must delete them.
    StoreLastHeld(BTreeSet<IpAddr>),
    /// Remember until the host's next boot that the cluster's start-up is over, for
    /// [`Startup::cluster_started`](crate::Startup::cluster_started). No result.
    StoreClusterStarted,
    /// Report the addresses and routes of an interface: [`Done::LinkRoutes`].
    ListRoutes(String),
    /// Ask for a neighbour once, by ARP or neighbour discovery: [`Done::GatewayProbed`], within 0.2 s. The result is `Reached`,
    /// `OtherReached` if a guest of this host has answered, `Silent`, or `Absent` if nothing could be sent.
    AskGateway {
        /// The interface on its link.
        interface: String,
        /// Its address.
        gateway: IpAddr,
        /// The sender's address; the unspecified one if none.
        source: Option<IpAddr>,
    },
    /// Send one packet of a [`Job::Announce`]: [`Done::AnnouncementDropped`] if a request or reply does not leave the host.
    AnnouncePart {
        /// The interface that the address is on.
        interface: String,
        /// The address.
        address: IpAddr,
        /// The packet.
        part: AnnouncementPart,
    },
    /// Look up the route from each address to other networks, and ping the first router where asked: [`Done::Routers`], within
    /// 2.5 s. Not for addresses with `watch-router = false`.
    WatchRouters(Vec<RouteQuery>),
    /// Listen for another host's ARP or neighbour discovery, from or about an address in the networks of these: [`Done::NeighbourHeard`],
    /// at the first such packet or after about a second. A guest of this host does not count.
    AwaitNeighbour(Vec<Placed>),
    /// Put the cluster's verdict into words, and run its hook with `/bin/sh -c`: [`Done::Command`]. It waits for no other hook.
    Verdict(Box<VerdictCall>),
    /// Pass this to [`SharedHistory::peer_reported`](crate::SharedHistory::peer_reported). No result.
    PeerHistory {
        /// The other node.
        peer: IpAddr,
        /// The digest of its history; none if it is lost, or runs a release that shares none.
        digest: Option<HistoryDigest>,
    },
    /// Store these atomically and durably for [`Startup::failed_drills`](crate::Startup::failed_drills): [`Done::Written`].
    /// They have no private text.
    StoreFailedDrills(Vec<FailedDrill>),
}

/// A packet of an announcement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum AnnouncementPart {
    /// A gratuitous ARP request, or a neighbour advertisement.
    Request,
    /// A gratuitous ARP reply. IPv6 has none.
    Reply,
    /// The question whether another host has the address.
    Probe,
}

/// The result of a [`Job`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Done {
    /// The content of a file.
    Read(Result<Vec<u8>, FileError>),
    /// Whether a file is durable.
    Written(Result<(), FileError>),
    /// Whether the packet fence is effective, or why not.
    PacketFence(Result<(), String>),
    /// The configuration, or one line for each error.
    Config(Result<Box<Config>, Vec<String>>),
    /// Whether an address was added or removed.
    Address(Result<(), AddressError>),
    /// Each route or rule that could not be installed.
    Routes(Vec<RouteFailure>),
    /// How a check or hook ended, and the last line that it printed, shortened and without control characters.
    Command(CommandEnd, Private),
    /// The host's own kernel has dropped an announcement of this address.
    AnnouncementDropped(IpAddr),
    /// The other hosts that answer, one for each such address; or why they could not be asked.
    Holders(Result<Vec<OtherHolder>, String>),
    /// A job without a result has ended.
    Finished,
    /// The units whose state is known, in the order of the query.
    Units(Vec<(String, UnitState)>),
    /// What the probe of a gateway has found.
    GatewayProbed(GatewayProbe),
    /// None if the interface does not exist, or the routes cannot be read.
    LinkRoutes(Option<Box<LinkRoutes>>),
    /// A finding for each query of [`Job::WatchRouters`], in their order.
    Routers(Vec<RouteFinding>),
    /// The interface on which [`Job::AwaitNeighbour`] has heard one, if any.
    NeighbourHeard(Option<String>),
}

/// How a check or hook ended.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum CommandEnd {
    /// It exited with this status; 0 is success.
    Exited(u8),
    /// It was ended by this signal.
    Signalled(i32),
    /// It was killed at its timeout.
    TimedOut,
    /// It could not be started, for this reason.
    NotStarted(Private),
    /// The process that a check looks for does not run.
    NoProcess,
    /// A built-in check got a negative answer, such as a refused connection or a wrong status.
    Failed(Private),
}

impl CommandEnd {
    /// Why the command could not run at all, if that is so. A shell reports that with the statuses 126 and 127.
    #[must_use]
    pub fn inability(&self, output: &Private) -> Option<Failure> {
        if let Self::NotStarted(why) = self {
            return Some(Failure::decode(why.for_operator()));
        }
        if matches!(self, Self::Exited(126 | 127)) { self.failure(output) } else { None }
    }

    /// Why the command counts as failed, followed by its `output`; none for a success.
    #[must_use]
    pub fn failure(&self, output: &Private) -> Option<Failure> {
        let after_colon = || output.after_colon(Reader::OPERATOR);
        let ending = match self {
            Self::Exited(0) => return None,
            Self::Exited(status) => Ending::Exited(*status),
            Self::Signalled(signal) => Ending::Signalled(*signal),
            Self::TimedOut => Ending::TimedOut,
            Self::NoProcess => Ending::NoProcess,
            Self::NotStarted(why) => {
                return Some(Failure::private(format!(
                    "cannot be run: {}{}",
                    why.for_operator(),
                    after_colon()
                )));
            }
            // The system's error may be exactly a code, such as "timed out". Peers and snapshots read that as a public
            // ending, and this node must have the same value as they do.
            Self::Failed(why) => {
                return Some(Failure::decode(&format!("{}{}", why.for_operator(), after_colon())));
            }
        };
        Some(Failure { ending: Some(ending), details: output.clone() })
    }
}

/// A hook whose last run has failed on the reporting node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct FailedHook {
    pub(crate) hook: String,
    pub(crate) address: Option<IpAddr>,
    pub(crate) problem: Failure,
    /// How many more have failed.
    pub(crate) others: u32,
}

/// What the host observes.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Fact {
    /// An interface, an address or the clock has changed. The initial state is reported before any job's result.
    Host(host::Fact),
    /// The process that the check of this name last found has exited.
    ProcessExited(String),
    /// The TCP connections of a watched address have changed. A long report is split, since heartbeats wait for it.
    Connections {
        /// The floating address.
        address: IpAddr,
        /// The new connections.
        opened: Vec<Connection>,
        /// Those that have ended.
        closed: Vec<Connection>,
    },
    /// Something has happened that may have removed a route or rule.
    RoutesChanged,
    /// All configured interfaces that clients cannot reach although they may have a carrier, such as a bridge without
    /// its uplink. Each has a reason that follows its name in a sentence: `is a port of br0`.
    InterfaceProblems(BTreeMap<String, String>),
    /// All other devices that currently answer for addresses of this node.
    OtherHolders(Vec<OtherHolder>),
    /// Another host has just answered for a [provisional address](crate::Cluster::provisional_addresses). That is
    /// reported at once, and [`Fact::OtherHolders`] only when it lasts.
    ProvisionalClaimed,
    /// What is known of the cluster key here and on other nodes.
    Key(KeyStatus),
    /// So many log lines have been dropped since the start, because the log was not read or could not be written.
    LogLinesDropped(u64),
    /// The packet fence has failed for this reason and cannot be repaired, or is effective again.
    PacketFence(Result<(), String>),
    /// For each interface of [`Job::OpenBeacons`], whether it can carry beacons while it has a carrier, or why not. Reported again
    /// after each change.
    BeaconInterfaces(BTreeMap<String, Result<(), String>>),
    /// Frames have arrived. The host limits their rate.
    Beacons(Vec<Beacon>),
    /// The interface of this name has another MAC address, so its neighbours' caches are wrong.
    MacChanged(String),
    /// The host is stopping the units of [`Job::GuardUnits`], and has forgotten that list.
    GuardedUnitsStopped,
    /// The host has run the hook of [`Job::SetCleanup`] for this address.
    AddressCleanedUp(IpAddr),
    /// Whether the guard process has ended and could not be replaced.
    GuardMissing(bool),
    /// All interfaces, with their indices, in whose VRF no floating address has been configured since the start.
    OtherVrfs(BTreeMap<String, u32>),
    /// The host has found the interfaces of addresses that have none in the configuration, or whose chosen one has gone.
    InterfacesChosen(BTreeMap<IpAddr, Vec<String>>),
    /// Why the daemon would not return to the cluster after a restart or a reboot, such as a broken file; none if it would.
    /// Other nodes get this text, so it must not quote a file.
    CannotRestart(Option<String>),
    /// The host has run the [`Job::SetCleanup`] of this address's `on-state`.
    StateCleanedUp(IpAddr),
    /// The addresses of other nodes that have acknowledged no TCP data for seconds, each with the number of attempts so far.
    Retransmissions(BTreeMap<IpAddr, u8>),
    /// The state directory and its error, if it cannot be written.
    CannotStore(Option<String>),
    /// Why the flight recorder has stopped, although it is enabled; none if it records again.
    RecorderStopped(Option<String>),
    /// The floating addresses for which another program has added a local route on this host.
    LocalRoutes(Vec<IpAddr>),
    /// Why `holder-endpoint` does not listen; none if it does again, or is no longer configured.
    EndpointFailure(Option<String>),
    /// What the host now finds in its configuration and its state directory.
    Files(FileFindings),
    /// The digest of this host's [`SharedHistory`](crate::SharedHistory), at the start and after each change.
    HistoryDigest(HistoryDigest),
    /// Which of the devices that answer for addresses of this node are holders, and which are proxies. The first one precedes
    /// any [`Fact::OtherHolders`].
    Responders(Responders),
}

/// What the operator asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Order {
    /// Hand addresses over, then exit (SIGTERM). A second one ends the handover.
    Stop,
    /// Reload the configuration file (SIGHUP).
    Reload,
    /// Use this configuration from now on, without reading a file.
    Configure(Box<Config>),
    /// A request of the control protocol. It is answered by exactly one [`Job::Respond`], unless the daemon exits first.
    Request(RequestId, Request),
    /// Send bytes to another node's driver, which gets them as [`Job::Relayed`]. They are dropped if there is no stream to
    /// that node.
    Relay {
        /// The node.
        to: IpAddr,
        /// The machine does not read them.
        bytes: Vec<u8>,
    },
}

/// A TCP connection to a floating address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Connection {
    /// The floating address and the service's port.
    pub server: SocketAddr,
    /// The client's end.
    pub client: SocketAddr,
}

impl Connection {
    /// The connection between these two ends.
    #[must_use]
    pub const fn new(server: SocketAddr, client: SocketAddr) -> Self {
        Self { server, client }
    }
}

/// The routes and rules of one address that this node holds.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct RouteSet {
    /// The address.
    pub address: IpAddr,
    /// The interface that it is on.
    pub interface: String,
    /// Its [`routes`](crate::AddressConfig::routes).
    pub routes: Vec<String>,
    /// Its [`rules`](crate::AddressConfig::rules).
    pub rules: Vec<String>,
    /// The value of `$STANDIN_METRIC`, if one of the routes uses it.
    pub metric: Option<u32>,
}

/// A route or rule that could not be installed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct RouteFailure {
    /// The address that needs it; none if the whole job has failed.
    pub address: Option<IpAddr>,
    /// Which one, and why.
    pub problem: String,
}

impl RouteFailure {
    /// A `problem` with a route or rule of `address`, or with all.
    #[must_use]
    pub const fn new(address: Option<IpAddr>, problem: String) -> Self {
        Self { address, problem }
    }
}

/// One entry in the history of moves.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct MoveRecord {
    /// When the move began, in microseconds since 1970.
    pub unix_micros: i64,
    /// The address.
    pub address: IpAddr,
    /// The number of the node that held it.
    pub from: Option<u32>,
    /// The number of the node that holds it now; the same as `from` after a repair, or an outage without a move.
    pub to: Option<u32>,
    /// The address of the node `from`. Unlike its number, that never means another host.
    pub from_address: Option<IpAddr>,
    /// The same for the node `to`.
    pub to_address: Option<IpAddr>,
    /// The reason.
    pub why: Cause,
    /// The reason as the label `cause` of the metric that counts moves.
    pub cause: CauseLabel,
    /// The downtime that has ended with this entry, if this node knows it.
    pub downtime: Option<Duration>,
    /// The downtime is an upper bound. While it lasts: it may have begun later than `unix_micros`.
    pub at_most: bool,
    /// Whether the entry is provisional, or settles one that was.
    pub stage: MoveStage,
    /// It counts as a move.
    pub is_move: bool,
    /// It counts as an outage: no other node took the address over.
    pub is_outage: bool,
    /// The serial under which `from` held the address, if this node knows it.
    #[cfg_attr(feature = "serde", serde(default))]
    pub from_serial: Option<u64>,
    /// The serial under which `to` holds it; the same as `from_serial` for a repair, or a time without its service.
    #[cfg_attr(feature = "serde", serde(default))]
    pub to_serial: Option<u64>,
    /// This node had a quorum and heard the cluster, from before the address left until this entry ended.
    #[cfg_attr(feature = "serde", serde(default))]
    pub had_quorum: bool,
    /// The downtime is a lower bound: it began before this node could observe it.
    #[cfg_attr(feature = "serde", serde(default))]
    pub at_least: bool,
    /// When this node saw `to` serve the address, or gave up waiting for a holder, in microseconds since 1970.
    #[cfg_attr(feature = "serde", serde(default))]
    pub ended_micros: i64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_has_its_released_string_and_survives_a_snapshot() {
        for (end, output, encoded) in [
            (CommandEnd::Exited(1), "", "exited with status 1"),
            (CommandEnd::Signalled(9), "a: b", "ended by signal 9: a: b"),
            (CommandEnd::TimedOut, "a", "timed out: a"),
            (CommandEnd::NoProcess, "", "no such process is running"),
            (CommandEnd::NotStarted(Private::new("a")), "b", "cannot be run: a: b"),
            (CommandEnd::Failed(Private::new("refused")), "", "refused"),
            (CommandEnd::Failed(Private::new("timed out")), "a", "timed out: a"),
        ] {
            let failure = end.failure(&Private::new(output)).unwrap();

            assert_eq!(failure.encode(), encoded);
            assert_eq!(Failure::decode(encoded), failure);
        }
    }

    #[test]
    fn the_error_of_a_built_in_check_is_public_only_if_it_is_a_code() {
        let failure = |why: &str| CommandEnd::Failed(Private::new(why)).failure(&Private::default());

        assert_eq!(failure("timed out"), Some(Ending::TimedOut.into()));
        assert_eq!(failure("timed out at hunter2"), Some(Failure::private("timed out at hunter2")));
    }
}
