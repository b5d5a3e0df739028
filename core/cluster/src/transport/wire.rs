//! The messages on the stream from one node to another.
//!
//! A frame is the magic, a u32 length of the whole frame, a u8 kind and the message's fields, little-endian. Frames of
//! an unknown kind and bytes after the last field are ignored, so later releases can add both.
//!
//! # Layout
//!
//! The magic is `STDN`, a frame has at most 4 MiB, and times are microseconds. A frame that cannot be decoded closes the
//! connection, and is logged.
//!
//! | kind | sent | fields |
//! |---|---|---|
//! | 1 details | when the stream opens, and after each change | DETAILS |
//! | 2 lease | with each datagram above 460 bytes, which may need IP fragments; with every datagram, once either side has received none for half a lease | flag: the sender is not receiving datagrams; list of u8: the datagram |
//! | 3 command | for an operator's request that concerns the receiver | u64 id, COMMAND, u64 when it expires; then, if either is needed, a flag: a drain with seconds is to be stored; and BY, if that is known |
//! | 4 result | in reply to a command | u64 id, optional text: the error |
//! | 5 connections | when a client connection is registered or closed | flag: open; list of records (server ENDPOINT, client ENDPOINT) |
//! | 6 repaired | when the sender has restored a missing address, or moved one to another interface | ADDRESS, text: old interface, text: new interface, u64 downtime |
//! | 7 tunnel | for a request of the `ctdb` tool that concerns the receiver | list of u8: a CTDB packet |
//! | 8 copy | in place of all kinds but 2, to a peer with several paths | u64 run, which differs at each start; u64 number, which grows; list of u8: the frame. It is ignored if its number has arrived before in this run or is 64 below the highest, and so are details that were overtaken |
//! | 9 clients | when the holder's connections change; whole, when the stream opens and in reply to kind 11 | LIST, flag: empty the list first; list of CLIENT: opened; list of CLIENT: closed. At most 1,024 clients |
//! | 10 clients offered | to a node that has begun to serve the list's address | LIST, u64 digest of the sender's copy |
//! | 11 clients wanted | in reply, if the receiver's copy differs | LIST |
//! | 12 clients reset | by the holder, after its last round of tickles: all nodes drop the list | LIST |
//! | 40 serials | when the stream opens, and when the sender has acquired addresses | list of records (ADDRESS, u64 serial), for all that it holds |
//! | 50 standby query | when a check of a reloaded file would make the sender ineligible for an address | u64 id |
//! | 51 standby reply | in answer | u64 id, list of ADDRESS: what the sender can serve, without what its own pending reload would take from it |
//! | 100 relay | while `standin incident` collects recordings, or histories differ | list of u8: a message of the flight recorder, or a part of the history |
//!
//! | type | encoding |
//! |---|---|
//! | flag | u8, 0 or 1 |
//! | optional | a flag, then the value if it is 1 |
//! | list, text | u32 count, then the items, or the bytes in UTF-8. The receiver replaces control characters in text |
//! | record | u32 length, then the fields; further fields are ignored |
//! | ADDRESS, ENDPOINT | flag: IPv6, then 4 or 16 bytes; an endpoint adds a u16 port |
//! | COMMAND | u8 1 (drain): STATE, optional u32 seconds; 2 (undrain): STATE; 3 (move here): ADDRESS; 10 (drain persistently); 11 (pin) and 12 (unpin): list of ADDRESS; 13 (drill failed): ADDRESS, STAGE, text: the problem; 14 (drill passed): list of ADDRESS, flag: with a test; 15 (forget drills): optional ADDRESS |
//! | BY | a record: text: the user; text: the reason; flag: a drill. The receiver cuts the texts to 64 and 200 characters |
//! | LIST | a record: floating ADDRESS, ADDRESS of the node that has held it, u64 serial. A node begins a new list each time it acquires the address |
//! | CLIENT | a record: its ADDRESS, u16 its port, u16 the server's port |
//! | STATE | u8 1 (drained), 2 (stopped) or 3 (banned) |
//! | STAGE | u8 1 (takeover) or 2 (test) |
//! | DETAILS | a record with the state of the sender's checks, interfaces, fence, claims, units and hooks. The table `layouts!` below lists its fields in order. The last, a list of failed drills, is left out if it is empty |

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::bytes::layout::{By, Form, layouts, numbers, variants};
use standin_base::bytes::{DecodeError, Framing, Reader, Writer};
use standin_base::failure::Failure;
use standin_base::private::Private;
use standin_leases::addresses::link_problem::LinkProblem;

use super::orders::{MoveOrder, Orders, PauseOrder};
use crate::api::attribution::Attribution;
use crate::api::config::Fence;
use crate::api::control::Maintenance;
use crate::api::failed_drills::{DrillStage, FailedDrill};
use crate::api::host::Connection;
use crate::api::host::FailedHook;
use crate::api::level::Level;
use crate::api::responders::{ArpProxy, Responders};
use crate::api::service_types::{Remark, RemarkKind, ServiceState, ServiceStatus};
use crate::api::status::{CheckStatus, InterfaceStatus, OtherHolder};
use crate::api::timing_status::Misfit;
use crate::api::verdict_types::{SeenOutage, VerdictReport, VerdictStamp};

pub(crate) const MAGIC: [u8; 4] = *b"STDN";

/// How the stream is cut into frames.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Frames;

impl Framing for Frames {
    const HEAD: usize = 8;
    const CEILING: usize = 4 << 20;

    fn frame_length(head: &[u8]) -> Result<usize, DecodeError> {
        let mut from = Reader::new(head);
        let magic = from.u32_le()?;
        if magic.to_le_bytes() != MAGIC {
            return Err(DecodeError::BadValue { field: "magic", value: magic.into() });
        }
        Ok(from.u32_le()? as usize)
    }
}

/// What a node reports of itself beyond its heartbeats. Sent when a stream opens, and after each change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Details {
    pub(crate) checks: Vec<CheckStatus>,
    pub(crate) interfaces: Vec<InterfaceStatus>,
    /// How many addresses its configuration has.
    pub(crate) addresses: u32,
    pub(crate) sections: BTreeMap<String, String>,
    /// When its drain ends, in microseconds from the sending of this message.
    pub(crate) drain_left: Option<u64>,
    /// The other node from which it was drained.
    pub(crate) drained_from: Option<IpAddr>,
    /// The nodes whose heartbeats reach it by TCP only.
    pub(crate) udp_blocked: Vec<IpAddr>,
    pub(crate) other_holders: Vec<OtherHolder>,
    /// The fence that it relies on, and why that is not the packet fence.
    pub(crate) fence: Option<Fence>,
    pub(crate) fence_fallback: Option<Private>,
    /// The addresses that it withholds because its kernel has dropped their announcements.
    pub(crate) unannounced: Vec<IpAddr>,
    pub(crate) silent_paths: Vec<SilentPath>,
    /// The addresses that it withholds because their routes or rules have failed, and why for the first.
    pub(crate) unrouted: Vec<IpAddr>,
    pub(crate) route_problem: Private,
    pub(crate) failed_checks: Vec<FailedCheck>,
    pub(crate) claims: Vec<ClaimFailure>,
    pub(crate) timing_misfit: Option<Misfit>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) blocked_streams: Vec<BlockedStream>,
    /// Sent empty, and never read. Release 0.8.0 lists the checks that it has seen pass on several nodes at once.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) shared_checks: Vec<String>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) links: Vec<LinkReport>,
    /// Always true: it dials again if another node reports its stream as blocked. Release 0.8.0 reads this field.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) redials: bool,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) services: Vec<ServiceStatus>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) failed_hook: Option<FailedHook>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) lacks_guard: bool,
    /// The addresses for which it has no interface.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) unplaced: Vec<IpAddr>,
    /// Those that another program keeps adding there.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) readded: Vec<IpAddr>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) cannot_restart: Option<Private>,
    /// The addresses whose permits it has just lost, in ascending order.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) withdrawn: Vec<IpAddr>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) retries: Vec<Retry>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) remarks: Vec<Remark>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) last_stall: Option<Stall>,
    /// Its daemon's version.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) version: String,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) cannot_store: Option<Private>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) recorder_stopped: Option<Private>,
    /// The findings of `router_watch`. They stay encoded, so that nothing that places addresses can read them.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) router_watch: Vec<u8>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) local_routes: Vec<IpAddr>,
    /// Why its `holder-endpoint` has not listened for some seconds.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) endpoint_failure: Option<Private>,
    /// The addresses that it serves although their last `verify` was unknown, and how many such results it has had.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) doubted_claims: Vec<IpAddr>,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) unknown_verifies: u32,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) orders: Orders,
    /// Always true: it takes note of who has given a command. Release 0.8.0 does not, and leaves this out.
    #[cfg_attr(feature = "serde", serde(default = "keeps_orders"))]
    pub(crate) keeps_orders: bool,
    /// None without the hook `verdict`.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) verdict: Option<VerdictReport>,
    /// The digest of its shared history.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) history: Option<u64>,
    /// The status shows these instead of `other_holders`, which include proxies. Release 0.8.0 leaves this out.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) responders: Option<Responders>,
    /// The newest first.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) failed_drills: LastList,
}

/// The list at the end of the details, which takes no bytes while it is empty. It must become a `Vec` when a field is appended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct LastList(pub(crate) Vec<FailedDrill>);

/// In a snapshot of release 0.8.0. Otherwise a replay would find the node's own details changed, and send them.
#[cfg(feature = "serde")]
const fn keeps_orders() -> bool {
    true
}

/// A stall that has ended the reporting node's lease, in microseconds. It `ended` by the clock in that node's heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Stall {
    pub(crate) ended: u64,
    pub(crate) length: u64,
    pub(crate) tolerated: u64,
}

/// A unit or holder's check that has failed on the reporting node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Retry {
    pub(crate) name: String,
    pub(crate) is_check: bool,
    /// When its next start is due, in microseconds by the clock in that node's heartbeats.
    pub(crate) due: u64,
    /// Its start has only taken too long and may still finish, or a second one is to follow.
    pub(crate) keeps_turn: bool,
}

/// A stream to or from the reporting node that does not open, although heartbeats arrive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct BlockedStream {
    pub(crate) from: IpAddr,
    pub(crate) to: IpAddr,
}

/// Where one of the reporting node's interfaces for floating addresses leads.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct LinkReport {
    pub(crate) interface: String,
    /// Whether the host has had the interface since the daemon started.
    pub(crate) has_existed: bool,
    /// Whether an address of the host there is in the network of a floating address; none if it has none to compare.
    pub(crate) in_network: Option<bool>,
    /// If none is: the nodes that have answered beacons there nevertheless.
    pub(crate) reached: Vec<IpAddr>,
    /// The nodes that no longer answer there.
    pub(crate) lost: Vec<IpAddr>,
    /// Its floating addresses that not every node has on an interface of this name, in ascending order.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) addresses: Vec<IpAddr>,
}

/// An address whose claim fails on the reporting node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct ClaimFailure {
    pub(crate) address: IpAddr,
    /// The node has failed to take it, and leaves it to others.
    pub(crate) withheld: bool,
    pub(crate) problem: Failure,
}

/// The last time that a check went down, in microseconds by the clock in the reporting node's heartbeats.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct FailedCheck {
    pub(crate) name: String,
    /// When its service was last known to work.
    pub(crate) passed: u64,
    /// When it counted as down.
    pub(crate) down: u64,
}

/// A path on which nothing of `node` arrives, although another works. `local` is the reporting node's end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct SilentPath {
    pub(crate) node: IpAddr,
    pub(crate) local: IpAddr,
    pub(crate) remote: IpAddr,
}

/// The serial under which a node holds an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct AddressSerial {
    pub(crate) address: IpAddr,
    pub(crate) serial: u64,
}

/// An operator's request, as the node that carries it out gets it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Command {
    Drain {
        state: Maintenance,
        seconds: Option<u32>,
        /// The drain outlasts restarts.
        #[cfg_attr(feature = "serde", serde(default))]
        persists: bool,
    },
    Undrain {
        state: Maintenance,
    },
    MoveHere {
        address: IpAddr,
    },
    DrainPersistently,
    Pin {
        addresses: Vec<IpAddr>,
    },
    Unpin {
        addresses: Vec<IpAddr>,
    },
    DrillFailed {
        address: IpAddr,
        stage: DrillStage,
        problem: Failure,
    },
    DrillPassed {
        addresses: Vec<IpAddr>,
        tested: bool,
    },
    ForgetDrills {
        address: Option<IpAddr>,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Message {
    Details {
        details: Box<Details>,
    },
    /// A lease datagram, where UDP does not pass. `misses_udp`: the sender receives no datagrams from the receiver.
    Lease {
        misses_udp: bool,
        datagram: Vec<u8>,
    },
    Command {
        id: u64,
        command: Command,
        /// When the sender stops waiting, in microseconds by the clock in its heartbeats.
        expires: u64,
        by: Option<Attribution>,
    },
    /// Answers the command with this id.
    CommandResult {
        id: u64,
        error: Option<String>,
    },
    /// Connections have been registered, or closed.
    Connections {
        open: bool,
        connections: Vec<Connection>,
    },
    /// Changes of a list of connections. With `replace` the receiver empties its copy first.
    Clients {
        list: ListId,
        replace: bool,
        opened: Vec<Client>,
        closed: Vec<Client>,
    },
    /// The sender has a copy of a list whose address the receiver serves.
    ClientsOffered {
        list: ListId,
        digest: u64,
    },
    /// Requests an offered list.
    ClientsWanted {
        list: ListId,
    },
    /// A list is no longer needed.
    ClientsReset {
        list: ListId,
    },
    /// The sender has restored an address, or moved it between its interfaces, after so many microseconds.
    Repaired {
        address: IpAddr,
        from: String,
        to: String,
        downtime: u64,
    },
    /// The serials of all addresses of the sender.
    Serials {
        serials: Vec<AddressSerial>,
    },
    /// A reload would make the sender ineligible for addresses: it asks which the receiver can serve.
    StandbyQuery {
        id: u64,
    },
    /// Answers the query with this id, without the addresses that the sender is about to give up itself.
    StandbyReply {
        id: u64,
        addresses: Vec<IpAddr>,
    },
    /// Bytes between adapters that wrap the machine.
    Tunnel {
        bytes: Vec<u8>,
    },
    /// Bytes between the drivers of two nodes.
    Relay {
        bytes: Vec<u8>,
    },
    /// The frame of a message that is sent on several paths. `number` grows with each message of one `run` of the daemon.
    Copy {
        run: u64,
        number: u64,
        frame: Vec<u8>,
    },
}

impl Message {
    /// Appends the message's frame.
    pub(crate) fn encode(&self, bytes: &mut Vec<u8>) {
        let mut out = Writer::new(bytes);
        out.bytes(&MAGIC);
        out.u32_le(0);
        OnStream.put(&mut out, self);
        if let Self::Command { command, by, .. } = self {
            let persists = matches!(command, Command::Drain { persists: true, .. });
            if persists || by.is_some() {
                OnStream.put(&mut out, &persists);
            }
            if let Some(by) = by {
                OnStream.put(&mut out, by);
            }
        }
        out.patch_count_le(MAGIC.len(), out.position());
    }

    /// Decodes a whole frame; none if a later release has defined it.
    pub(crate) fn decode(frame: &[u8]) -> Result<Option<Self>, DecodeError> {
        let mut from = Reader::new(frame);
        from.skip(Frames::HEAD)?;
        let mut message: Self = match OnStream.take(&mut from) {
            Err(DecodeError::BadValue { field: "variant", .. }) => return Ok(None),
            decoded => decoded?,
        };
        if let Self::Command { command, by, .. } = &mut message {
            let is_stored = from.u8() == Ok(1);
            if let Command::Drain { persists, .. } = command {
                *persists = is_stored;
            }
            *by = Form::<Attribution>::take(&OnStream, &mut from).ok();
        }
        Ok(Some(message))
    }
}

/// The form of all values on the stream. Each takes at least one byte.
struct OnStream;

/// The form of a field that follows the whole message instead, where release 0.8.0 ignores it.
struct AfterMessage;

impl<T: Default> Form<T> for AfterMessage {
    fn put(&self, _: &mut Writer<'_>, _: &T) {}

    fn take(&self, _: &mut Reader<'_>) -> Result<T, DecodeError> {
        Ok(T::default())
    }
}

layouts! {
    counted in OnStream;
    Details { checks, interfaces, addresses, sections, drain_left, drained_from, udp_blocked, other_holders,
        fence, fence_fallback, unannounced, silent_paths, unrouted, route_problem, claims, failed_checks
        + timing_misfit + blocked_streams + shared_checks + links + redials + services + failed_hook + lacks_guard
        + unplaced + readded + cannot_restart + withdrawn + retries + remarks + last_stall + version + cannot_store
        + recorder_stopped + router_watch + local_routes + endpoint_failure + doubted_claims + unknown_verifies
        + orders + keeps_orders + verdict + history + responders + failed_drills }
    FailedDrill { address, unix_micros, stage, problem }
    VerdictReport { level, kinds, has_quorum, goes_last, owes_outage, seen_outage, stamp }
    SeenOutage { micros, is_partial }
    VerdictStamp { version, by, level, kinds }
    Orders { drain, moves, pause }
    MoveOrder { addresses, by }
    PauseOrder { version, node, by }
    Stall { ended, length, tolerated }
    Retry { name, is_check, due, keeps_turn }
    Remark { name, is_check, kind, detail }
    FailedHook { hook, address, problem, others }
    BlockedStream { from, to }
    ServiceStatus { name, is_check, state, problem; node }
    LinkReport { interface, has_existed, in_network, reached, lost, addresses }
    ClaimFailure { address, withheld, problem }
    Misfit { stall, measured_ms, tolerated_ms }
    SilentPath { node, local, remote }
    FailedCheck { name, passed, down }
    CheckStatus { name, up, serves_last, failures, successes, failure; for_addresses }
    InterfaceStatus { name, up, problem }
    OtherHolder { address, mac }
    Responders { holders, proxies }
    ArpProxy { mac, addresses }
    AddressSerial { address, serial }
    Connection { server, client }
    ListId { address, node, serial }
    Client { address, port, server_port }
}

variants! {
    impl OnStream for Message by "variant" as u8, fields OnStream;
    1 => Details { details };
    2 => Lease { misses_udp, datagram: BYTES };
    3 => Command { id, command, expires, by: AfterMessage };
    4 => CommandResult { id, error };
    5 => Connections { open, connections };
    6 => Repaired { address, from, to, downtime };
    7 => Tunnel { bytes };
    8 => Copy { run, number, frame };
    9 => Clients { list, replace, opened, closed };
    10 => ClientsOffered { list, digest };
    11 => ClientsWanted { list };
    12 => ClientsReset { list };
    40 => Serials { serials };
    50 => StandbyQuery { id };
    51 => StandbyReply { id, addresses };
    100 => Relay { bytes };
}

variants! {
    impl OnStream for Command by "variant" as u8, fields OnStream;
    1 => Drain { state, seconds, persists: AfterMessage };
    2 => Undrain { state };
    3 => MoveHere { address };
    10 => DrainPersistently {};
    11 => Pin { addresses };
    12 => Unpin { addresses };
    13 => DrillFailed { address, stage, problem };
    14 => DrillPassed { addresses, tested };
    15 => ForgetDrills { address };
}

variants! {
    impl OnStream for Fence by "variant" as u8, fields OnStream;
    1 => Packets {};
    2 => Guard {};
    3 => Kernel {};
}

variants! {
    impl OnStream for Maintenance by "variant" as u8, fields OnStream;
    1 => Drained {};
    2 => Stopped {};
    3 => Banned {};
}

variants! {
    impl OnStream for ServiceState by "variant" as u8, fields OnStream;
    1 => Starting {};
    2 => Up {};
    3 => Stopping {};
    4 => Failed {};
}

variants! {
    impl OnStream for RemarkKind by "variant" as u8, fields OnStream;
    1 => FailedStart {};
    2 => CannotRun {};
    3 => Exited {};
    4 => PartFailed {};
}

numbers! { in OnStream; u8: u8, u16: u16_le, u32: u32_le, u64: u64_le, i64: i64_le }

impl Form<bool> for OnStream {
    fn put(&self, out: &mut Writer<'_>, value: &bool) {
        out.u8((*value).into());
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<bool, DecodeError> {
        Ok(from.u8()? != 0)
    }
}

/// A peer's text ends up in logs and terminals: control characters are replaced.
impl Form<String> for OnStream {
    fn put(&self, out: &mut Writer<'_>, text: &String) {
        out.count_le(text.len());
        out.bytes(text.as_bytes());
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<String, DecodeError> {
        Ok(String::from_utf8_lossy(from.counted_le()?).replace(char::is_control, "\u{fffd}"))
    }
}

impl Form<Private> for OnStream {
    fn put(&self, out: &mut Writer<'_>, text: &Private) {
        out.counted_le(text.for_operator().as_bytes());
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<Private, DecodeError> {
        Form::<String>::take(self, from).map(Private::new)
    }
}

impl Form<Attribution> for OnStream {
    fn put(&self, out: &mut Writer<'_>, by: &Attribution) {
        let mut record = Vec::new();
        let fields = &mut Writer::new(&mut record);
        self.put(fields, &by.user);
        self.put(fields, &by.reason);
        self.put(fields, &by.is_drill);
        out.counted_le(&record);
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<Attribution, DecodeError> {
        let fields = &mut Reader::new(from.counted_le()?);
        let user: String = self.take(fields)?;
        let reason: String = self.take(fields)?;
        Ok(Attribution { is_drill: self.take(fields)?, ..Attribution::new(&user, &reason) })
    }
}

impl Form<Failure> for OnStream {
    fn put(&self, out: &mut Writer<'_>, failure: &Failure) {
        self.put(out, &failure.encode());
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<Failure, DecodeError> {
        Form::<String>::take(self, from).map(|encoded| Failure::decode(&encoded))
    }
}

/// A level of a later release counts for nothing, and does not cost the rest of the message.
impl Form<Level> for OnStream {
    fn put(&self, out: &mut Writer<'_>, level: &Level) {
        out.u8(match level {
            Level::Healthy => 1,
            Level::Starting => 2,
            Level::Maintenance => 3,
            Level::Risk => 4,
            Level::Unknown => 5,
            Level::Outage => 6,
        });
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<Level, DecodeError> {
        Ok(match from.u8()? {
            2 => Level::Starting,
            3 => Level::Maintenance,
            4 => Level::Risk,
            5 => Level::Unknown,
            6 => Level::Outage,
            _ => Level::Healthy,
        })
    }
}

/// A stage of a later release counts as a test, and does not cost the rest of the message.
impl Form<DrillStage> for OnStream {
    fn put(&self, out: &mut Writer<'_>, stage: &DrillStage) {
        out.u8(match stage {
            DrillStage::Takeover => 1,
            DrillStage::Test => 2,
        });
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<DrillStage, DecodeError> {
        Ok(if from.u8()? == 1 { DrillStage::Takeover } else { DrillStage::Test })
    }
}

impl Form<LastList> for OnStream {
    fn put(&self, out: &mut Writer<'_>, LastList(drills): &LastList) {
        if !drills.is_empty() {
            self.put(out, drills);
        }
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<LastList, DecodeError> {
        Form::<Vec<FailedDrill>>::take(self, from).map(LastList)
    }
}

impl Form<LinkProblem> for OnStream {
    fn put(&self, out: &mut Writer<'_>, problem: &LinkProblem) {
        self.put(out, &String::from(problem.clone()));
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<LinkProblem, DecodeError> {
        Form::<String>::take(self, from).map(LinkProblem::from)
    }
}

impl Form<IpAddr> for OnStream {
    fn put(&self, out: &mut Writer<'_>, address: &IpAddr) {
        out.u8(address.is_ipv6().into());
        match address {
            IpAddr::V4(address) => out.bytes(&address.octets()),
            IpAddr::V6(address) => out.bytes(&address.octets()),
        }
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<IpAddr, DecodeError> {
        Ok(if from.u8()? == 0 { (*from.array::<4>()?).into() } else { (*from.array::<16>()?).into() })
    }
}

impl Form<SocketAddr> for OnStream {
    fn put(&self, out: &mut Writer<'_>, end: &SocketAddr) {
        self.put(out, &end.ip());
        out.u16_le(end.port());
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<SocketAddr, DecodeError> {
        Ok(SocketAddr::new(self.take(from)?, from.u16_le()?))
    }
}

impl Form<Box<Details>> for OnStream {
    fn put(&self, out: &mut Writer<'_>, details: &Box<Details>) {
        self.put(out, &**details);
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<Box<Details>, DecodeError> {
        Form::<Details>::take(self, from).map(Box::new)
    }
}

impl<T> Form<Option<T>> for OnStream
where
    Self: Form<T>,
{
    fn put(&self, out: &mut Writer<'_>, value: &Option<T>) {
        out.u8(value.is_some().into());
        value.iter().for_each(|value| self.put(out, value));
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<Option<T>, DecodeError> {
        (from.u8()? != 0).then(|| self.take(from)).transpose()
    }
}

impl<T> Form<Vec<T>> for OnStream
where
    Self: Form<T>,
{
    fn put(&self, out: &mut Writer<'_>, values: &Vec<T>) {
        out.count_le(values.len());
        values.iter().for_each(|value| self.put(out, value));
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<Vec<T>, DecodeError> {
        (0..from.u32_le()?).map(|_| Form::<T>::take(self, from)).collect()
    }
}

/// Like any list, also in its error, but copied at once.
const BYTES: By<Vec<u8>> = By(
    |out, bytes| out.counted_le(bytes),
    |from| {
        let count = from.u32_le()? as usize;
        from.bytes(count).map(<[u8]>::to_vec).or(Err(DecodeError::Short { wanted: 1, left: 0 }))
    },
);

impl Form<BTreeMap<String, String>> for OnStream {
    fn put(&self, out: &mut Writer<'_>, map: &BTreeMap<String, String>) {
        out.count_le(map.len());
        map.iter().flat_map(<[_; 2]>::from).for_each(|text| self.put(out, text));
    }

    fn take(&self, from: &mut Reader<'_>) -> Result<BTreeMap<String, String>, DecodeError> {
        (0..from.u32_le()?).map(|_| Ok((self.take(from)?, self.take(from)?))).collect()
    }
}

/// Names the connections that one node has had while it held an address once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct ListId {
    pub(crate) address: IpAddr,
    pub(crate) node: IpAddr,
    /// Unique for that node, also across restarts.
    pub(crate) serial: u64,
}

/// A [`Connection`] without its floating address, in a third of the memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Client {
    pub(crate) port: u16,
    pub(crate) server_port: u16,
    pub(crate) address: IpAddr,
}

impl Client {
    pub(crate) const fn of(Connection { server, client }: &Connection) -> Self {
        Self { port: client.port(), server_port: server.port(), address: client.ip() }
    }

    pub(crate) const fn connection_to(self, server: IpAddr) -> Connection {
        Connection::new(SocketAddr::new(server, self.server_port), SocketAddr::new(self.address, self.port))
    }
}

#[cfg(test)]
mod tests;
