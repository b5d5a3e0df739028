//! Why things are noticed, and how each cause reads.

use alloc::boxed::Box;
use core::fmt;
use core::net::IpAddr;

use standin_base::host::{FileError, LockNews};
use standin_base::kinds::with_texts;
use standin_base::machine::Why;
use standin_base::text::Problems;

use super::super::types::{Opcode, Pnn, SrvId};

with_texts! {
    /// Where an order came from.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub enum By {
        /// A client of ours: as a rule the tool.
        Client => "a client here";
        /// A node: of its own accord, or for a client of its own.
        Node(pnn: Pnn) => "{pnn}";
    }

    /// Why a node's flags are not what they were.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum FlagsCause {
        /// Our monitor event says so.
        Monitor => "by its monitor event";
        /// Our ban begins.
        Ban => "by its ban";
        /// Our ban is over.
        BanEnd => "its ban is over";
        /// We, the leader, saw it in the node's own map.
        Itself => "as it says itself";
        /// We were told.
        Told(by: By) => "told by {by}";
    }

    /// Why a node is lost.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum Cause {
        /// Nothing came for `KeepaliveLimit` intervals.
        Silence => "silence";
        /// The link we opened is no more.
        LinkOut(why: Why) => "our link {why}";
        /// The link it opened is no more.
        LinkIn(why: Why) => "its link {why}";
        /// The node wrote on the link that is ours to write on.
        WroteOnOurLink => "wrote on our link";
        /// The node's stream cannot be read.
        BadFrame => "bad frame";
    }

    /// Why there is no connection with a node.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub enum Obstacle {
        /// The node cannot be dialled.
        Dial(why: Why) => "{}", dial_failed(*why);
        /// The node closes each connection of ours at once.
        HangsUp => "it closes each connection at once; most likely its nodes file lacks this node's address";
        /// The node keeps our connection and opens none to us.
        NoneBack =>
            "it can be dialled and does not dial back; most likely a firewall keeps it from this node";
    }

    /// Why a node cannot start.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    #[expect(missing_docs, reason = "each variant's sentence says what its fields are")]
    pub enum StartRefusal {
        /// The nodes file could not be read.
        NoNodesFile => "the nodes file cannot be read";
        /// The nodes file has this many mistakes, the first in this line.
        BadNodesFile { problems: u32, line: u32 } =>
            "the nodes file has {}, the first in line {line}", mistakes(*problems);
        /// The configured node address is not in the nodes file.
        NotANode { address: IpAddr } => "{address} is not in the nodes file";
        /// The configured node address cannot be listened on.
        CannotListen { address: IpAddr, why: Why } => "cannot listen on {address}: {why}";
        /// No address of the nodes file is ours.
        NoOwnAddress => "no address of the nodes file is on this host";
        /// The public addresses file could not be read, though there is one.
        NoAddressesFile => "the public addresses file cannot be read";
        /// The public addresses file has this many mistakes, the first in this line.
        BadAddressesFile { problems: u32, line: u32 } =>
            "the public addresses file has {}, the first in line {line}", mistakes(*problems);
        /// A public address names an interface this host does not have: its place in the file.
        NoInterface { address: IpAddr } => "{address} names an interface that this host does not have";
        /// The scripts of this event ended badly.
        Event { name: &'static str } => "the {name} event failed";
        /// The list of nodes that this node kept is damaged in this line.
        BadNodeList { line: u32 } =>
            "the stored node list cannot be read, or is damaged in line {line} (expected \
             /var/lib/standin/nodes as this node wrote it; without that file it asks the others)";
    }

    /// Why a public address is not added: status -1.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum AddRefused {
        /// The address is in the list, be it to be deleted.
        Duplicate => "is already in the list and was not changed: remove it first";
        /// This host has no such interface.
        NoInterface => "names an interface that this host does not have";
        /// A line of the public addresses file could not say this.
        Malformed => "cannot be expressed as a line of the file";
        /// There are as many as a node may have.
        TooMany => "exceeds the number of addresses that a node may have";
        /// A node has it for its own: it would leave its node, and the cluster fall apart.
        NodesOwn => "is a node's own address, and may not move";
    }

    /// What is odd about a packet.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    #[expect(missing_docs, reason = "each variant's sentence says what its fields are")]
    pub enum Oddity {
        /// The packet claims to come from another node.
        Liar { claims: Pnn } => "claims to be {claims}";
        /// Its payload does not fit its opcode.
        Payload { opcode: Opcode } => "payload of {opcode} is invalid";
        /// The packet answers no pending request.
        Unasked => "answers no pending request";
        /// A message's payload does not fit its server id.
        Message { srvid: SrvId } => "message to {srvid} is invalid";
    }

    /// Why the node stops.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum Stop {
        /// The operator's side said so.
        Ordered => "ordered";
        /// A control said so.
        Asked(by: By) => "asked by {by}";
        /// Another version is in the cluster and we are the younger.
        Version => "as the younger of two versions";
        /// The nodes file means nothing any more.
        NodesFile => "the nodes file is invalid";
        /// The leader's cluster lock is not ours.
        OtherLock => "the leader has another cluster lock";
    }

    /// Why a question was not answered.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum Unanswered {
        /// The node died before it answered.
        Died => "died";
        /// `ControlTimeout` passed.
        TimedOut => "timed-out";
    }

    /// Why the cluster lock is not ours.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum LockDenied {
        /// Another node holds it.
        Busy => "another node holds it";
        /// The storage did not answer.
        TimedOut => "the storage does not answer";
        /// The lock could not be tried.
        Failed => "it cannot be tried";
    }

    /// What makes a leader begin a recovery (ctdbd's table of triggers), and whose fault it is.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub enum Trigger {
        /// The last recovery did not finish.
        Unfinished => "the last one did not finish";
        /// A node says it is in recovery.
        InRecovery(pnn: Pnn) => "{pnn} is in recovery";
        /// The cluster lock is configured and not held.
        NoLock => "the cluster lock is not held";
        /// A node's nodes file has another length, or other numbers.
        OtherNodes(pnn: Pnn) => "{pnn} knows other nodes";
        /// The map has another size than there are location masters.
        MapSize {
            /// Entries in the map.
            map: u32,
            /// Active nodes with the capability.
            masters: u32,
        } => "{map} in the map, {masters} masters";
        /// A location master is not in the map.
        NotInMap(pnn: Pnn) => "{pnn} is not in the map";
        /// A node has another generation or map.
        OtherMap(pnn: Pnn) => "{pnn} has another map";
    }

    /// A step of a recovery.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub enum RecoveryStep {
        /// Nothing was asked yet: not leader, off, or an election.
        Begin => "could not begin";
        /// GET_CAPABILITIES, first of all.
        Roles => "asking for roles";
        /// MODIFY_FLAGS to all nodes.
        Flags => "passing flags on";
        /// GET_NODEMAP.
        NodeMaps => "asking for node maps";
        /// GET_CAPABILITIES and GET_DBMAP.
        Capabilities => "asking for capabilities";
        /// SET_RECMODE to active.
        Active => "setting recovery mode";
        /// START_RECOVERY.
        Start => "starting";
        /// SETVNNMAP.
        VnnMap => "setting the map";
        /// A node has a database, and we keep none.
        Databases => "a database that this node does not recover";
        /// SET_RECMODE to normal.
        Normal => "setting normal mode";
        /// END_RECOVERY.
        End => "ending";
        /// The databases, one after the other; [`DatabaseStep`] says more.
        Data => "a database";
    }

    /// A step of the recovery of one database, asked of every node that takes part.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub enum DatabaseStep {
        /// GET_DBNAME, of those that have it.
        #[default]
        Name => "asking for its name";
        /// DB_ATTACH or its kin, of those that do not.
        Attach => "attaching";
        /// DB_FREEZE.
        Freeze => "freezing";
        /// DB_TRANSACTION_START.
        Begin => "beginning to change it";
        /// GET_DB_SEQNUM, unless it is volatile.
        SeqNum => "asking for its number";
        /// DB_PULL: of all if it is volatile, else of the one with the highest sequence number.
        Pull => "collecting records";
        /// WIPE_DATABASE.
        Wipe => "emptying";
        /// DB_PUSH_START.
        Announce => "announcing records";
        /// The records, and GET_RUNSTATE between two messages of them: no node has more than one to read.
        Push => "sending records";
        /// DB_PUSH_CONFIRM.
        Confirm => "counting records";
        /// DB_TRANSACTION_COMMIT.
        Commit => "committing";
        /// DB_THAW.
        Thaw => "thawing";
        /// DB_TRANSACTION_CANCEL: this attempt came to nothing.
        Cancel => "taking back";
    }

    /// A step of a takeover run.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub enum TakeoverStep {
        /// Nothing was asked yet: it is switched off, or another is under way.
        Begin => "could not begin";
        /// GET_PUBLIC_IPS.
        Known => "asking for addresses";
        /// GET_PUBLIC_IPS, available ones.
        Available => "asking for available addresses";
        /// RELEASE_IP.
        Release => "releasing";
        /// TAKEOVER_IP.
        Take => "taking";
        /// IPREALLOCATED.
        Reallocated => "telling all nodes";
        /// START_IPREALLOCATE, before the first release.
        Prepare => "preparing to move addresses";
    }

    /// What is wrong with an address in the eyes of the local check.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum AddressFault {
        /// We hold it and our kernel does not.
        Missing => "is missing";
        /// Our kernel has it and we do not hold it.
        Foreign => "is not ours";
        /// No node holds it and we could.
        Unassigned => "is served by no node";
        /// We lost its holder, the leader has had time to give it to another, and we could serve it.
        /// (Ours: ctdbd does not look.)
        Abandoned => "stays with a dead node";
        /// The address is where a former leader wanted it, and the present leader has not said so
        /// since: an order may have come late. (Ours: ctdbd does not look.)
        Outdated => "is where a former leader wanted it";
    }

    /// Why all addresses are given up.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub enum DropCause {
        /// The node takes no part any more.
        Inactive => "taking no part";
        /// The recovery has gone on for `RecoveryDropAllIPs`.
        RecoveryTooLong => "in recovery for too long";
    }

    /// Why a node is banned.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum BanCause {
        /// A leader or an operator said so.
        Told(by: By) => "told by {by}";
        /// An address of ours is another node's.
        Conflict => "another node holds one of this node's addresses";
        /// We won an election and could not have the lock.
        ElectionLock => "no lock after an election";
        /// We began a recovery without the lock.
        RecoveryLock => "no lock in a recovery";
    }

    /// What a node gets a credit towards its ban for.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    pub enum Credit {
        /// The node caused a recovery.
        Recovery => "a recovery";
        /// The node does not answer.
        Unreachable => "no answer";
        /// The node made takeover runs fail.
        Takeover => "a failed takeover";
    }
}

impl LockDenied {
    /// As the host says it; none if the lock was got.
    #[must_use]
    pub const fn of(news: LockNews) -> Option<Self> {
        match news {
            LockNews::Busy => Some(Self::Busy),
            LockNews::TimedOut => Some(Self::TimedOut),
            LockNews::Failed => Some(Self::Failed),
            LockNews::Held | LockNews::Lost => None,
        }
    }
}

/// A file that cannot be taken over, or not all of it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
pub struct BadFile {
    /// Its name.
    pub name: Box<str>,
    /// What is wrong with it.
    pub fault: FileFault,
}

impl BadFile {
    /// How many things are wrong with it.
    pub(super) fn problems(&self) -> u32 {
        match &self.fault {
            FileFault::Unreadable(_) => 1,
            FileFault::Wrong(problems) => problems.len() as u32,
            FileFault::Unfit { more, .. } => more + 1,
        }
    }
}

/// What is wrong with a file.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[expect(missing_docs, reason = "each variant's sentence says what its fields are")]
pub enum FileFault {
    /// The file could not be read.
    Unreadable(FileError),
    /// The file has lines that mean nothing.
    Wrong(Problems),
    /// This address of it cannot be had, for this reason, nor so many more.
    Unfit { address: IpAddr, why: AddRefused, more: u32 },
}

impl fmt::Display for BadFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, fault } = self;
        let more = match fault {
            FileFault::Unreadable(error) => {
                write!(f, "{name}: {error}")?;
                0
            }
            FileFault::Wrong(problems) => {
                if let Some(first) = problems.iter().next() {
                    write!(f, "{name}:{first}")?;
                }
                self.problems().saturating_sub(1)
            }
            FileFault::Unfit { address, why, more } => {
                write!(f, "{name}: {address} {why}")?;
                *more
            }
        };
        if more > 0 { write!(f, ", and {} more", mistakes(more)) } else { Ok(()) }
    }
}

/// `1 mistake`, `2 mistakes`.
fn mistakes(count: u32) -> impl fmt::Display {
    fmt::from_fn(move |f| write!(f, "{count} mistake{}", if count == 1 { "" } else { "s" }))
}

fn dial_failed(why: Why) -> &'static str {
    if why == Why::Refused {
        "refused; its host is up, and no daemon listens there"
    } else if why == Why::TimedOut {
        "no answer; its host is off, or the network or a firewall blocks the connection"
    } else {
        why.word()
    }
}
