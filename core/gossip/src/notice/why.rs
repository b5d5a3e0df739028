//! The causes that notices name, each with its text.

use alloc::boxed::Box;

use standin_base::host::FileError;
use standin_base::kinds::with_texts;
use standin_base::machine::Why;

use super::super::config::Role;

with_texts! {
    /// Why a node cannot start.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum StartRefusal {
        /// The state file says something it cannot; the line, from 1.
        BadState {
            /// Where.
            line: u32,
            /// What is wrong there; it begins with the line and the column.
            what: Box<str>,
        } => "state file, line {what}";
        /// The state file cannot be read.
        NoState(error: FileError) => "state file: {error}";
        /// The state file's node is what one of this role must not be.
        OtherRole {
            /// The role it is to have.
            role: Role,
            /// What it is.
            was: PreviousRole,
        } => "state file: its node {was}, which {} {} is not: set `role` back; or let all others forget the \
              node (CLUSTER FORGET) and start with an empty `dir`{}",
            article(role.word()), role.word(), other_way(*was);
        /// A port cannot be opened.
        CannotListen {
            /// Which.
            port: u16,
            /// Why.
            why: Why,
        } => "port {port}: {why}";
    }

    /// What the node of a state file is on the bus.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum PreviousRole {
        /// A replica.
        Replica => "is a replica";
        /// A master that owns slots.
        Master {
            /// How many.
            slots: u16,
        } => "is a master with slots ({slots})";
    }

    /// Why a node is no longer known.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum ForgetCause {
        /// `CLUSTER FORGET`.
        Command => "told so";
        /// `CLUSTER RESET`.
        Reset => "reset";
        /// The node was known already under its own name.
        Twin => "known by its own name";
        /// `CLUSTER FORGET` at another node, which tells all others.
        Told => "another node was told so";
    }

    /// Why our claim has a new version.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum EpochCause {
        /// Another master has the same, and the greater name.
        Collision => "another master has the same";
        /// We won an election.
        Election => "elected";
        /// `CLUSTER FAILOVER TAKEOVER`.
        Takeover => "takeover";
        /// A slot was imported.
        Import => "slot imported";
        /// `CLUSTER BUMPEPOCH`.
        Bump => "told so";
        /// `CLUSTER SET-CONFIG-EPOCH`.
        Set => "told so";
    }

    /// Why a replica does not stand for election.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub enum NoElectionCause {
        /// This replica's data are too old.
        DataTooOld => "its data are too old";
        /// This replica was told not to (`cluster-replica-no-failover`), or has no data and was not told to.
        NotWanted => "it is not to";
    }

    /// Why a vote was not given.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum NoVote {
        /// The vote was asked for in an epoch that is over.
        OldEpoch => "asked for in an old epoch";
        /// We gave our vote in this epoch.
        Voted => "given in this epoch";
        /// The candidate is no replica of a master we know.
        NoReplica => "no replica of a known master";
        /// The candidate's master has not failed.
        MasterWell => "its master has not failed";
        /// Another replica of its master got our vote less than two node timeouts ago: a rule of Redis up to 8
        /// that this node does not have.
        TooSoon => "another of that master's replicas had it just now";
        /// The candidate claims a slot that another node owns by a later epoch.
        StaleSlots => "it claims a slot owned by a later epoch";
        /// The vote could not be written to the state file.
        CannotSave => "the state file cannot be written";
    }

    /// Why we replicate a master.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum FollowCause {
        /// Told so.
        Command => "told so";
        /// The new master took our last slots, or our master's.
        SlotsTaken => "it took the last slots";
        /// Our master replicates it.
        Chain => "our master does";
        /// The new master had no replica left.
        Orphan => "it had no replica";
        /// Our last slot was given to it by command.
        Given => "our last slot was given to it";
    }

    /// Which manual failover.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum FailoverMode {
        /// The master waits until we have all of its data.
        Default => "with the master";
        /// Without the master.
        Force => "without the master";
        /// Without votes.
        Takeover => "without votes";
    }

    /// Whether the cluster is served.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub enum ClusterState {
        /// The cluster is served.
        Ok => "ok";
        /// Slots have no owner, or one that failed.
        Uncovered => "fail: slots without an owner that works";
        /// Too few owners of slots can be reached.
        Minority => "fail: in a minority";
        /// The cluster could be served, and a delay is kept.
        Waiting => "fail: waits before it serves again";
    }

    /// What a packet may not say.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum PacketProblem {
        /// Another protocol version, or a length below a header's beginning.
        Version => "another version";
        /// The packet's length is not what its type and counts make.
        Length => "a length that is not its own";
        /// The packet's extensions do not fit.
        Extension => "extensions that do not fit";
        /// An unknown type.
        Type(number: u16) => "type {number}";
        /// The packet claims to come from us.
        FromMyself => "it claims to be ours";
        /// The sender names itself as its own master.
        OwnMaster => "it is its own master";
    }

    /// What a member of a later version sends that this one does not know.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub enum UnknownFeature {
        /// A packet of this type.
        Packet(kind: u16) => "packets of type {kind}";
        /// An extension of this type behind its gossip.
        Extension(kind: u16) => "ping extension {kind}";
        /// This bit among the flags of a node.
        NodeFlag(bit: u8) => "node flag {:#x}", 1_u32 << bit;
        /// This bit among the flags of a packet.
        PacketFlag(bit: u8) => "packet flag {:#x}", 1_u32 << bit;
    }
}

impl ClusterState {
    /// Whether clients are served.
    #[must_use]
    pub const fn is_ok(self) -> bool {
        matches!(self, Self::Ok)
    }
}

fn article(word: &str) -> &'static str {
    if word.starts_with('o') { "an" } else { "a" }
}

/// What else an operator can do about a node that has another role in its state file.
const fn other_way(was: PreviousRole) -> &'static str {
    match was {
        PreviousRole::Replica => "",
        PreviousRole::Master { .. } => "; or move its slots to another master before the role is changed",
    }
}
