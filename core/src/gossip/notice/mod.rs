//! Every transition worth a line: trace, log, counter and coverage mark at once.

mod display;
mod trace_words;

use core::net::{IpAddr, SocketAddr};

use super::config::Role;
use super::types::{Epoch, NodeId};
use crate::bytes::DecodeError;
pub use crate::former_names::gossip_notice::*;
use crate::host::FileError;
use crate::kinds::kinds;
use crate::machine::Why;
use crate::time::Duration;

/// Something a gossip machine noticed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[expect(missing_docs, reason = "each variant's sentence says what its fields are")]
pub enum Notice {
    /// The node is up under this name.
    Listening { id: NodeId, address: SocketAddr },
    /// The node cannot start and ends.
    StartRefused(StartRefusal),
    /// The node stops.
    Stopping,
    /// The address others see was learnt from a socket.
    AddressLearnt { ip: IpAddr },
    /// A handshake with an address began: ours if we were told to meet it, else theirs.
    Handshake { address: SocketAddr, ours: bool },
    /// No answer from that address in time.
    HandshakeExpired { address: SocketAddr },
    /// A handshake ended well.
    Met { id: NodeId, address: SocketAddr },
    /// Gossip named an unknown node.
    Heard { id: NodeId, of: NodeId },
    /// A node is no longer known.
    Forgotten { id: NodeId, cause: ForgetCause },
    /// The link to a node is up.
    Connected { id: NodeId },
    /// The link to a node is down.
    Disconnected { id: NodeId, why: Option<Why> },
    /// A node lives elsewhere now.
    AddressChanged { id: NodeId, ip: IpAddr, bus_port: u16 },
    /// Another answers at a node's address.
    WrongNode { expected: NodeId, answered: NodeId },
    /// A node has not answered for the node timeout.
    Pfail { id: NodeId, silent: Duration },
    /// A suspected node answers again.
    PfailCleared { id: NodeId },
    /// A node failed: so many masters of those needed say so, or one of us was told.
    Fail { id: NodeId, reports: u32, quorum: u32, told_by: Option<NodeId> },
    /// A failed node is well again.
    FailCleared { id: NodeId },
    /// A node is a master now, or replicates another.
    RoleChanged { id: NodeId, master: Option<NodeId> },
    /// Another node's message had a later epoch.
    EpochLearnt { epoch: Epoch, of: NodeId },
    /// Our claim to our slots has a new version.
    EpochTaken { epoch: Epoch, cause: EpochCause },
    /// There is no later epoch: nothing that needs one can be done. A peer sent the last there is.
    EpochsExhausted,
    /// Slots changed hands, in our table.
    SlotsMoved { to: NodeId, count: u32, epoch: Epoch },
    /// Slots were assigned or freed here by command.
    SlotsEdited { assigned: u32, freed: u32 },
    /// Keys were deleted because their slots went to another.
    SlotsDirty { count: u32 },
    /// A node claims slots that another owns by a later epoch, and was told so.
    StaleClaim { by: NodeId, owner: NodeId },
    /// The cluster is served again, or no more.
    StateChanged { state: ClusterState },
    /// We will stand for election.
    ElectionPlanned { after: Duration, rank: u32, manual: bool },
    /// We stand for election.
    ElectionStarted { epoch: Epoch, needed: u32 },
    /// We were given a vote.
    VoteReceived { of: NodeId, votes: u32, needed: u32 },
    /// Too few votes came in time.
    ElectionExpired { epoch: Epoch, votes: u32, needed: u32 },
    /// We do not stand although our master failed.
    ElectionBarred { why: NoElectionCause },
    /// We gave our vote.
    VoteGranted { to: NodeId, epoch: Epoch },
    /// We did not.
    VoteRefused { to: NodeId, why: NoVote },
    /// We are a master now, with our master's slots.
    Promoted { epoch: Epoch, votes: u32 },
    /// We replicate a master now.
    Follows { master: NodeId, cause: FollowCause },
    /// We own no slot any more, and so have no vote.
    VoteLost { to: NodeId },
    /// A manual failover began here.
    ManualStarted { how: FailoverMode },
    /// Our replica takes over: clients' writes wait.
    ManualPaused { replica: NodeId },
    /// A manual failover was not done in time.
    ManualExpired,
    /// The state file could not be written; nothing leaves until it can.
    SaveFailed { error: FileError },
    /// The state file can be written again.
    SaveRecovered,
    /// A stream on the bus cannot be read; it is closed.
    FrameRefused { from: Option<IpAddr>, error: DecodeError },
    /// A packet says something it may not; it is dropped.
    PacketRefused { of: Option<NodeId>, why: PacketProblem },
    /// No more nodes are taken in.
    TableFull { nodes: u32 },
    /// A client's stream cannot be read; it is closed.
    ClientRefused,
    /// Replication from our master began.
    Replicating { master: NodeId, offset: u64 },
    /// Replication from our master ended.
    ReplicationLost { master: NodeId },
    /// The node was reset by command.
    Reset { hard: bool },
    /// The clock jumped: the host slept.
    Woke { slept: Duration },
    /// An operator gave slot 0 to a witness, whose list of commands some clients take for the cluster's.
    FirstSlotGiven,
    /// A node replicates this one, which has no data. Where it is, and which master to send it back to.
    Replicated { by: NodeId, at: Option<SocketAddr>, back_to: Option<NodeId> },
    /// Other nodes keep finding this node's name at another address.
    NameElsewhere { ip: IpAddr, bus_port: u16 },
    /// A member sends what this version does not know; it is ignored. Told once for each kind.
    NotKnown { of: NodeId, what: UnknownFeature },
    /// Another node dials this one again and again, as if it were in two places. Where this one is.
    NameTwice { own: Option<IpAddr> },
    /// So many nodes are heard, and do not answer where this one dials them; where the first is dialled.
    NotReached { nodes: u32, first: SocketAddr },
    /// A vote goes back on the candidate's own link, since ours does not reach it.
    VoteDetoured { to: NodeId },
    /// Other nodes have hostnames, and this one has none.
    HostnameMissing,
    /// Other nodes want a login, and this one is open to all.
    PasswordMissing,
    /// This witness owns more slots than the one that it votes with.
    SlotsWithoutKeys { slots: u32 },
}

/// Why a node cannot start.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub enum StartRefusal {
    /// The state file says something it cannot; the line, from 1.
    BadState {
        /// Where.
        line: u32,
        /// What is wrong there.
        what: alloc::boxed::Box<str>,
    },
    /// The state file cannot be read.
    NoState(FileError),
    /// The state file's node is what one of this role must not be.
    OtherRole {
        /// The role it is to have.
        role: Role,
        /// What it is.
        was: PreviousRole,
    },
    /// A port cannot be opened.
    CannotListen {
        /// Which.
        port: u16,
        /// Why.
        why: Why,
    },
}

/// What the node of a state file is on the bus.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub enum PreviousRole {
    /// A replica.
    Replica,
    /// A master that owns slots.
    Master {
        /// How many.
        slots: u16,
    },
}

/// Why a node is no longer known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub enum ForgetCause {
    /// `CLUSTER FORGET`.
    Command,
    /// `CLUSTER RESET`.
    Reset,
    /// The node was known already under its own name.
    Twin,
    /// `CLUSTER FORGET` at another node, which tells all others.
    Told,
}

/// Why our claim has a new version.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub enum EpochCause {
    /// Another master has the same, and the greater name.
    Collision,
    /// We won an election.
    Election,
    /// `CLUSTER FAILOVER TAKEOVER`.
    Takeover,
    /// A slot was imported.
    Import,
    /// `CLUSTER BUMPEPOCH`.
    Bump,
    /// `CLUSTER SET-CONFIG-EPOCH`.
    Set,
}

/// Why a replica does not stand for election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum NoElectionCause {
    /// This replica's data are too old.
    DataTooOld,
    /// This replica was told not to (`cluster-replica-no-failover`), or has no data and was not told to.
    NotWanted,
}

/// Why a vote was not given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub enum NoVote {
    /// The vote was asked for in an epoch that is over.
    OldEpoch,
    /// We gave our vote in this epoch.
    Voted,
    /// The candidate is no replica of a master we know.
    NoReplica,
    /// The candidate's master has not failed.
    MasterWell,
    /// Another replica of its master got our vote less than two node timeouts ago: a rule of Redis up to 8
    /// that this node does not have.
    TooSoon,
    /// The candidate claims a slot that another node owns by a later epoch.
    StaleSlots,
}

/// Why we replicate a master.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub enum FollowCause {
    /// Told so.
    Command,
    /// The new master took our last slots, or our master's.
    SlotsTaken,
    /// Our master replicates it.
    Chain,
    /// The new master had no replica left.
    Orphan,
    /// Our last slot was given to it by command.
    Given,
}

/// Which manual failover.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub enum FailoverMode {
    /// The master waits until we have all of its data.
    Default,
    /// Without the master.
    Force,
    /// Without votes.
    Takeover,
}

/// Whether the cluster is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum ClusterState {
    /// The cluster is served.
    Ok,
    /// Slots have no owner, or one that failed.
    Uncovered,
    /// Too few owners of slots can be reached.
    Minority,
    /// The cluster could be served, and a delay is kept.
    Waiting,
}

impl ClusterState {
    /// Whether clients are served.
    #[must_use]
    pub const fn is_ok(self) -> bool {
        matches!(self, Self::Ok)
    }
}

/// What a packet may not say.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub enum PacketProblem {
    /// Another protocol version, or a length below a header's beginning.
    Version,
    /// The packet's length is not what its type and counts make.
    Length,
    /// The packet's extensions do not fit.
    Extension,
    /// An unknown type.
    Type(u16),
    /// The packet claims to come from us.
    FromMyself,
    /// The sender names itself as its own master.
    OwnMaster,
}

/// What a member of a later version sends that this one does not know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum UnknownFeature {
    /// A packet of this type.
    Packet(u16),
    /// An extension of this type behind its gossip.
    Extension(u16),
    /// This bit among the flags of a node.
    NodeFlag(u8),
    /// This bit among the flags of a packet.
    PacketFlag(u8),
}

kinds! {
    "listening" Info Self::Listening { .. },
    "start-refused" Warn Self::StartRefused(_),
    "stopping" Info Self::Stopping,
    "address-learnt" Info Self::AddressLearnt { .. },
    "handshake" Info Self::Handshake { .. },
    "handshake-expired" Info Self::HandshakeExpired { .. },
    "met" Info Self::Met { .. },
    "heard" Info Self::Heard { .. },
    "forgotten" Info Self::Forgotten { .. },
    "connected" Debug Self::Connected { .. },
    "disconnected" Debug Self::Disconnected { .. },
    "address-changed" Info Self::AddressChanged { .. },
    "wrong-node" Warn Self::WrongNode { .. },
    "pfail" Info Self::Pfail { .. },
    "pfail-cleared" Info Self::PfailCleared { .. },
    "fail" Warn Self::Fail { .. },
    "fail-cleared" Info Self::FailCleared { .. },
    "role" Info Self::RoleChanged { .. },
    "epoch-learnt" Debug Self::EpochLearnt { .. },
    "epoch-taken" Info Self::EpochTaken { .. },
    "epochs-exhausted" Warn Self::EpochsExhausted,
    "slots-moved" Info Self::SlotsMoved { .. },
    "slots-edited" Info Self::SlotsEdited { .. },
    "slots-dirty" Warn Self::SlotsDirty { .. },
    "stale-claim" Info Self::StaleClaim { .. },
    "state" Warn Self::StateChanged { .. },
    "election-planned" Info Self::ElectionPlanned { .. },
    "election" Info Self::ElectionStarted { .. },
    "vote-received" Info Self::VoteReceived { .. },
    "election-expired" Warn Self::ElectionExpired { .. },
    "election-barred" Info Self::ElectionBarred { .. },
    "vote" Info Self::VoteGranted { .. },
    "vote-refused" Info Self::VoteRefused { .. },
    "promoted" Info Self::Promoted { .. },
    "follows" Info Self::Follows { .. },
    "vote-lost" Warn Self::VoteLost { .. },
    "manual" Info Self::ManualStarted { .. },
    "manual-paused" Info Self::ManualPaused { .. },
    "manual-expired" Warn Self::ManualExpired,
    "save-failed" Warn Self::SaveFailed { .. },
    "save-recovered" Info Self::SaveRecovered,
    "frame-refused" Warn Self::FrameRefused { .. },
    "packet-refused" Debug Self::PacketRefused { .. },
    "table-full" Warn Self::TableFull { .. },
    "client-refused" Info Self::ClientRefused,
    "replicating" Info Self::Replicating { .. },
    "replication-lost" Info Self::ReplicationLost { .. },
    "reset" Info Self::Reset { .. },
    "woke" Info Self::Woke { .. },
    "first-slot" Warn Self::FirstSlotGiven,
    "replicated" Warn Self::Replicated { .. },
    "name-elsewhere" Warn Self::NameElsewhere { .. },
    "not-known" Info Self::NotKnown { .. },
    "name-twice" Warn Self::NameTwice { .. },
    "not-reached" Warn Self::NotReached { .. },
    "vote-detoured" Warn Self::VoteDetoured { .. },
    "hostname-missing" Warn Self::HostnameMissing,
    "password-missing" Warn Self::PasswordMissing,
    "slots-without-keys" Warn Self::SlotsWithoutKeys { .. },
}
