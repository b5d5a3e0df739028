//! What of a notice a person reads. Names are cut to eight characters.

use core::fmt;

use super::{
    ClusterState, EpochCause, FailoverMode, FollowCause, ForgetCause, NoElectionCause, NoVote, Notice,
    PacketProblem, PreviousRole, StartRefusal, UnknownFeature,
};
use crate::kinds::texts;

const NAME_TWICE: &str = "others connect to this node again and again, as if it were in two places: another process \
                          seems to run with a copy of its state file";

texts! {
    Notice {
        Self::Listening { id, address } => "{id:.8} listens on {address}";
        Self::StartRefused(why) => "cannot start: {why}";
        Self::Stopping => "stops";
        Self::AddressLearnt { ip } => "others reach this node at {ip}";
        Self::Handshake { address, ours: true } => "meets {address}";
        Self::Handshake { address, ours: false } => "is met by {address}";
        Self::HandshakeExpired { address } => "no answer from {address}: handshake given up";
        Self::Met { id, address } => "met {id:.8} at {address}";
        Self::Heard { id, of } => "heard of {id:.8} from {of:.8}";
        Self::Forgotten { id, cause } => "forgot {id:.8}: {cause}";
        Self::Connected { id } => "connected to {id:.8}";
        Self::Disconnected { id, why: Some(why) } => "lost the link to {id:.8}: {why}";
        Self::Disconnected { id, why: None } => "gave up the link to {id:.8}";
        Self::AddressChanged { id, ip, bus_port } => "{id:.8} is now at {ip}@{bus_port}";
        Self::WrongNode { expected, answered } => "{answered:.8} answers at the address of {expected:.8}";
        Self::Pfail { id, silent } => "PFAIL {id:.8}: silent for {silent}";
        Self::PfailCleared { id } => "{id:.8} answers again";
        Self::Fail { id, told_by: Some(by), .. } => "FAIL {id:.8}, told by {by:.8}";
        Self::Fail { id, reports, quorum, told_by: None } => "FAIL {id:.8}: {reports} say so, {quorum} needed";
        Self::FailCleared { id } => "{id:.8} is well again";
        Self::RoleChanged { id, master: None } => "{id:.8} is a master";
        Self::RoleChanged { id, master: Some(of) } => "{id:.8} replicates {of:.8}";
        Self::EpochLearnt { epoch, of } => "epoch {epoch}, says {of:.8}";
        Self::EpochTaken { epoch, cause } => "takes config epoch {epoch}: {cause}";
        Self::EpochsExhausted => "there is no later epoch";
        Self::SlotsMoved { to, count, epoch } => "{count} slots go to {to:.8} by epoch {epoch}";
        Self::SlotsEdited { assigned, freed } => "slots: {assigned} assigned, {freed} freed";
        Self::SlotsDirty { count } => "deletes what {count} lost slots held";
        Self::StaleClaim { by, owner } => "tells {by:.8} that its slots are {owner:.8}'s";
        Self::StateChanged { state } => "cluster {state}";
        Self::ElectionPlanned { manual: true, .. } => "stands for election at once";
        Self::ElectionPlanned { after, rank, manual: false } => "stands for election in {after}, rank {rank}";
        Self::ElectionStarted { epoch, needed } => "asks for {needed} votes in epoch {epoch}";
        Self::VoteReceived { of, votes, needed } => "{of:.8} votes for us: {votes} of {needed}";
        Self::ElectionExpired { epoch, votes, needed } => "lost epoch {epoch}: {votes} of {needed} votes";
        Self::ElectionBarred { why } => "does not stand for election: {why}";
        Self::VoteGranted { to, epoch } => "votes for {to:.8} in epoch {epoch}";
        Self::VoteRefused { to, why } => "no vote for {to:.8}: {why}";
        Self::Promoted { epoch, votes } => "is master by epoch {epoch} with {votes} votes";
        Self::Follows { master, cause } => "replicates {master:.8}: {cause}";
        Self::VoteLost { to } => "has no slot and no vote any more: {to:.8} took the last";
        Self::ManualStarted { how } => "manual failover ({how})";
        Self::ManualPaused { replica } => "holds writes for {replica:.8} to take over";
        Self::ManualExpired => "manual failover not done in time";
        Self::SaveFailed { error } => "cannot save its state: {error}; is silent until it can";
        Self::SaveRecovered => "saves its state again";
        Self::FrameRefused { from: Some(from), error } => "unreadable stream from {from}: {error}";
        Self::FrameRefused { from: None, error } => "unreadable stream: {error}";
        Self::PacketRefused { of: Some(of), why } => "packet of {of:.8} dropped: {why}";
        Self::PacketRefused { of: None, why } => "packet dropped: {why}";
        Self::TableFull { nodes } => "knows {nodes} nodes and takes no more";
        Self::ClientRefused => "a client's stream cannot be read";
        Self::Replicating { master, offset } => "replicates {master:.8} from offset {offset}";
        Self::ReplicationLost { master } => "lost the replication link to {master:.8}";
        Self::Reset { hard: true } => "reset: a new node";
        Self::Reset { hard: false } => "reset: alone";
        Self::Woke { slept } => "the host slept for {slept}";
        Self::FirstSlotGiven =>
            "owns slot 0: some clients ask its owner which commands the cluster has; give this node another slot";
        Self::Replicated { by, at: Some(at), back_to: Some(master) } =>
            "{by:.8} replicates this node, which has no data; send it back: redis-cli -h {} -p {} cluster replicate \
             {master}", at.ip(), at.port();
        Self::Replicated { by, .. } => "{by:.8} replicates this node, which has no data";
        Self::NameTwice { own: Some(ip) } => "{NAME_TWICE}; this one is at {ip}";
        Self::NameTwice { own: None } => "{NAME_TWICE}";
        Self::NameElsewhere { ip, bus_port } =>
            "others find this node's name at {ip}@{bus_port} too: another process runs with a copy of its \
             state file, or `announce-ip` is missing";
        Self::NotReached { nodes, first } =>
            "hears {nodes} of the nodes without reaching them, the first at {first}: behind a proxy, set \
             `cluster-announce-ip` at every node; otherwise open their bus ports to this host";
        Self::VoteDetoured { to } => "{to:.8} does not hear this node: the vote goes back on its own link";
        Self::HostnameMissing =>
            "other nodes have hostnames: set `announce-hostname`. Until then an IPv4 address stands in for it";
        Self::PasswordMissing =>
            "other nodes want a login, and any client may change the cluster through this one: set `requirepass`";
        Self::SlotsWithoutKeys { slots } =>
            "owns {slots} slots and stores no keys, so writes to them fail: move all but one to other \
             masters with `redis-cli --cluster reshard`";
        Self::NotKnown { of, what } =>
            "{of:.8} sends what this version does not know, and it is ignored: {what}";
    }
    ForgetCause {
        Self::Command => "told so";
        Self::Reset => "reset";
        Self::Twin => "known by its own name";
        Self::Told => "another node was told so";
    }
    EpochCause {
        Self::Collision => "another master has the same";
        Self::Election => "elected";
        Self::Takeover => "takeover";
        Self::Import => "slot imported";
        Self::Bump => "told so";
        Self::Set => "told so";
    }
    NoElectionCause {
        Self::DataTooOld => "its data are too old";
        Self::NotWanted => "it is not to";
    }
    NoVote {
        Self::OldEpoch => "asked for in an old epoch";
        Self::Voted => "given in this epoch";
        Self::NoReplica => "no replica of a known master";
        Self::MasterWell => "its master has not failed";
        Self::TooSoon => "another of that master's replicas had it just now";
        Self::StaleSlots => "it claims a slot owned by a later epoch";
    }
    FollowCause {
        Self::Command => "told so";
        Self::SlotsTaken => "it took the last slots";
        Self::Chain => "our master does";
        Self::Orphan => "it had no replica";
        Self::Given => "our last slot was given to it";
    }
    FailoverMode {
        Self::Default => "with the master";
        Self::Force => "without the master";
        Self::Takeover => "without votes";
    }
    ClusterState {
        Self::Ok => "ok";
        Self::Uncovered => "fail: slots without an owner that works";
        Self::Minority => "fail: in a minority";
        Self::Waiting => "fail: waits before it serves again";
    }
    PacketProblem {
        Self::Version => "another version";
        Self::Length => "a length that is not its own";
        Self::Extension => "extensions that do not fit";
        Self::Type(number) => "type {number}";
        Self::FromMyself => "it claims to be ours";
        Self::OwnMaster => "it is its own master";
    }
    UnknownFeature {
        Self::Packet(kind) => "packets of type {kind}";
        Self::Extension(kind) => "ping extension {kind}";
        Self::NodeFlag(bit) => "node flag {:#x}", 1_u32 << bit;
        Self::PacketFlag(bit) => "packet flag {:#x}", 1_u32 << bit;
    }
    PreviousRole {
        Self::Replica => "is a replica";
        Self::Master { slots } => "is a master with slots ({slots})";
    }
}

impl fmt::Display for StartRefusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            // What is wrong says in which line and column.
            Self::BadState { what, .. } => write!(f, "state file, line {what}"),
            Self::NoState(error) => write!(f, "state file: {error}"),
            Self::OtherRole { role, was } => {
                let a = if role.word().starts_with('o') { "an" } else { "a" };
                write!(f, "state file: its node {was}, which {a} {} is not: ", role.word())?;
                let or = match was {
                    PreviousRole::Replica => "",
                    PreviousRole::Master { .. } => {
                        "; or move its slots to another master before the role is changed"
                    }
                };
                write!(
                    f,
                    "set `role` back; or let all others forget the node (CLUSTER FORGET) and start with an \
                     empty `dir`{or}"
                )
            }
            Self::CannotListen { port, why } => write!(f, "port {port}: {why}"),
        }
    }
}
