//! How a notice reads: the words after its kind.

use core::fmt;

use super::super::types::Pnn;
use super::{
    AddRefused, AddressFault, BadFile, BanCause, By, Cause, Credit, DatabaseStep, DropCause, FileFault,
    FlagsCause, LockDenied, Notice, Obstacle, Oddity, RecoveryStep, StartRefusal, Stop, TakeoverStep,
    Trigger, Unanswered,
};
use crate::host::ScriptEnd;
use crate::kinds::texts;
use crate::machine::Why;

texts! {
    /// The words after the kind: `n2 silence`.
    Notice {
        Self::Listening { pnn, address } => "as {pnn} on {address}";
        Self::StartRefused(refusal) => "{refusal}";
        Self::NodeConnected { pnn } | Self::DuplicateRefused { pnn } => "{pnn}";
        Self::NodeDead { pnn, cause } => "{pnn} {cause}";
        Self::KeepaliveMissed { pnn, missed, limit } => "{pnn} {missed}/{limit}";
        Self::DialFailed { pnn, why } => "{pnn} {why}";
        Self::StrangerRefused { from } => "{from}";
        Self::FrameRefused { pnn, error } => "{pnn} {error}";
        Self::PacketRefused { pnn, why } => "{pnn} {why}";
        Self::VersionClash { pnn, version, uptime } => "{pnn} runs {} for {uptime}s", dotted(*version);
        Self::VersionAdopted { pnn, version } => "{}, as {pnn} runs", dotted(*version);
        Self::LinkDown { interface } => "{interface} is down or has no carrier";
        Self::LinkUp { interface } => "{interface}";
        Self::NodeUnreachable { pnn, at, since, why } => "{pnn} at {at} for {}s: {why}", since.as_secs();
        Self::NodesDiffer { pnn, at, claims: None } => "{pnn} at {at} has another nodes file than this node";
        Self::NodesDiffer { pnn, at, claims: Some(claims) } =>
            "{pnn} at {at} has another nodes file than this node, in which it is {claims}";
        Self::Stopping(stop) => "{stop}";
        Self::Leaving { held } => "once others have {held} addresses of this node";
        Self::HeartbeatsMissing { pnn, at } =>
            "{pnn} at {}: its heartbeats arrive by TCP alone, which can hold them up: open UDP port {} \
             between all nodes", at.ip(), at.port();
        Self::ClockApart { pnn, millionths } =>
            "the clock of {pnn} runs {}.{} % {}: leases allow for 1 %, so an address can have two hosts",
            millionths.unsigned_abs() / 10_000,
            millionths.unsigned_abs() / 1_000 % 10,
            if *millionths < 0 { "slower than this node's, or stood still" } else { "faster than this node's" };
        Self::VotersEven { nodes } => "of {nodes} nodes {} may be lost, as of {}; of {} it would be {}",
            nodes / 2 - 1, nodes - 1, nodes + 1, nodes / 2;
        Self::VotersInSteps { changes } =>
            "the nodes file has {changes} changes: nodes get or lose their vote one after the other";
        Self::ServedByLeases { at } =>
            "{at} has another nodes file, and nodes with that one serve addresses by leases: this node gives \
             them up, and offers none until both are the same";
        Self::ServedElsewhere { at } =>
            "{at} has another nodes file, and nodes with that one serve the addresses: this node waits until \
             both are the same, or they stop";
        Self::NodesWait { at } =>
            "the nodes of this file are not in force: {at} runs with a file that names others (expected the \
             same nodes in the files of all, read again by each)";
        Self::NodesNotKept { error } =>
            "the list of nodes in force cannot be written: {error}; after a restart this node has to ask the others";
        Self::LeftCluster => "the others go on without this node: their files do not name it";
        Self::LeftLate { held } => "no other node took {held} addresses in time";
        Self::FlagsChanged { pnn, from, to, cause } => "{pnn} {from} to {to}, {cause}";
        Self::NodesReloaded { count, added, deleted, undeleted, changed, removed } =>
            "{count} nodes:{}", changes([*added, *deleted, *undeleted, *changed, *removed]);
        Self::ReloadRefused(refusal) => "{refusal}";
        Self::ReloadFailed(file) | Self::AddressesRefused(file) => "{file}";
        Self::TunablesRefused(file) | Self::HomeNodesRefused(file) => "{file}";
        Self::RequestFailed { pnn, opcode, why } => "{opcode} to {pnn} {why}";
        Self::Woke { slept } => "after {slept}";
        Self::ClientRefused { error } => "{error}";
        Self::RunStateReached { to } => "{to}";
        Self::ScriptFailed { event, script, end: ScriptEnd::Failed(status) } =>
            "{event}: {script} exited with {status}";
        Self::ScriptFailed { event, script, end: ScriptEnd::TimedOut } => "{event}: {script} hung";
        Self::ScriptFailed { event, script, end: ScriptEnd::Ok | ScriptEnd::NotStarted } =>
            "{event}: {script} cannot be run";
        Self::ScriptHung { event, script, limit } => "{event}: {script} used up {limit}";
        Self::LeaderMissed { last: None } => "no node leads";
        Self::LeaderMissed { last: Some(last) } => "nothing heard of {last}";
        Self::ElectionStarted | Self::LockTaken | Self::LockLost | Self::LockReleased => "";
        Self::TakeoverStarted | Self::Unbanned => "";
        Self::LeaderChanged { from, to } => "{}, was {}", or_nobody(*to), or_nobody(*from);
        Self::LockDenied(why) => "{why}";
        Self::RecoveryModeChanged { to } => "{to}";
        Self::RecoveryStarted(trigger) => "{trigger}";
        Self::RecoveryFinished { generation, nodes } => "generation {generation}, {nodes} nodes";
        Self::RecoveryFailed { step, pnn: Some(pnn) } => "{step} at {pnn}";
        Self::RecoveryFailed { step, pnn: None } => "{step}";
        Self::VnnMapSet { generation, size } => "generation {generation}, {size} masters";
        Self::AddressWrong { address, fault } => "{address} {fault}";
        Self::InterfacesChanged { up, down } => "{up} up, {down} down";
        Self::TakeoverRequested { by } => "by {by}";
        Self::AddressPlanned { address, from, to } => "{address} {} to {}", or_nobody(*from), or_nobody(*to);
        Self::TakeoverFinished { moved, unassigned: 0 } => "{moved} moved";
        Self::TakeoverFinished { moved, unassigned } => "{moved} moved, {unassigned} served by no node";
        Self::TakeoverFailed { step, pnn: Some(pnn) } => "{step} at {pnn}";
        Self::TakeoverFailed { step, pnn: None } => "{step}";
        Self::ReleaseRedundant { address, holder } | Self::Released { address, holder } =>
            "{address} for {}", or_nobody(*holder);
        Self::Releasing { address } | Self::ReleaseFailed { address } => "{address}";
        Self::TakeRedundant { address } | Self::Announcing { address } => "{address}";
        Self::Taking { address, interface } | Self::Taken { address, interface } => "{address} on {interface}";
        Self::Updating { address, from, to } => "{address} {} to {to}", from.as_deref().unwrap_or("somewhere");
        Self::Updated { address, to } => "{address} on {to}";
        Self::TakeFailed { address, status } => "{address} status {status}";
        Self::AddressConflict { address, holder } => "{address} is here, and {holder}'s";
        Self::DroppingAll { cause, held } => "{held} held, {cause}";
        Self::Credited { pnn, count, credit } => "{pnn} has {count}, for {credit}";
        Self::Banned { seconds, cause } => "for {seconds}s, {cause}";
        Self::TakeoverRunsDisabled { seconds: 0 } | Self::RecoveriesDisabled { seconds: 0 } => "on again";
        Self::TakeoverRunsDisabled { seconds } | Self::RecoveriesDisabled { seconds } => "for {seconds}s";
        Self::AddressesReloaded { added, removed } => "{added} added, {removed} removed";
        Self::DatabaseRecovered { id, name, records, messages } =>
            "{} ({id}): {records} records in {messages} messages", name.escape_debug();
        Self::DatabaseFailed { id, step, pnn } => "{id}: {step} at {pnn}";
        Self::DatabaseTooLarge { id, record, bytes_max, another } => "{id} has {} than {bytes_max} bytes: {}",
            if *record { "a record of more" } else { "more" },
            match (another, record) {
                (true, _) => "another node has to lead",
                (false, true) => "and no other node may lead: let one",
                (false, false) => "and no other node may lead: let one, or this one hold more",
            };
        Self::MayLeadAgain => "no node is left that has to, or could";
        Self::DatabasesGone =>
            "no node keeps databases: NFS lock recovery and clustered Samba store nothing until one does";
        Self::KeepersMayNotLead => "who keeps databases may not lead: recovering them here";
        Self::NoLocationMaster { id } => "others keep records in {id}, and we could not say where they are";
        Self::NoMajorityPossible { nodes } =>
            "a majority needs three nodes, and the nodes file has {nodes}: CTDB's rules hold, and in a \
             partition two hosts may serve an address; one of the three may be without public addresses";
        Self::LeasesOff { without: Some(pnn) } =>
            "{pnn} runs without --quorum: until all nodes have it, CTDB's rules hold, and in a partition two \
             hosts may serve an address";
        Self::LeasesOff { without: None } => "a majority of nodes goes by CTDB's rules, and so does this one";
        Self::LeasesOn => "all nodes run with --quorum: no address has two hosts from now on";
        Self::LeaseTaken => "a majority of nodes answers";
        Self::LeaseLost => "no majority of nodes answers: public addresses are taken off";
        Self::LeasesLed => "this node says who serves which address";
        Self::LeaseEnded { pnn } => "{pnn}, as a majority says: others serve its addresses";
        Self::TunableSet { name, from, to } => "{name} {from} to {to}";
    }
    Oddity {
        Self::Liar { claims } => "claims to be {claims}";
        Self::Payload { opcode } => "payload of {opcode} means nothing";
        Self::Message { srvid } => "message to {srvid} means nothing";
        Self::Unasked => "answers nothing we asked";
    }
    Stop {
        Self::Ordered => "ordered";
        Self::Asked(by) => "asked by {by}";
        Self::Version => "as the younger of two versions";
        Self::NodesFile => "the nodes file means nothing";
        Self::OtherLock => "the leader has another cluster lock";
    }
    Unanswered {
        Self::Died => "died";
        Self::TimedOut => "timed-out";
    }
    LockDenied {
        Self::Busy => "another node holds it";
        Self::TimedOut => "the storage does not answer";
        Self::Failed => "it cannot be tried";
    }
    AddressFault {
        Self::Missing => "is missing";
        Self::Foreign => "is not ours";
        Self::Unassigned => "is served by no node";
        Self::Abandoned => "stays with a dead node";
        Self::Outdated => "is where a former leader wanted it";
    }
    DropCause {
        Self::Inactive => "taking no part";
        Self::RecoveryTooLong => "in recovery for too long";
    }
    Credit {
        Self::Recovery => "a recovery";
        Self::Unreachable => "no answer";
        Self::Takeover => "a failed takeover";
    }
    BanCause {
        Self::Told(by) => "told by {by}";
        Self::Conflict => "an address of ours is another's";
        Self::ElectionLock => "no lock after an election";
        Self::RecoveryLock => "no lock in a recovery";
    }
    By {
        Self::Client => "a client here";
        Self::Node(pnn) => "{pnn}";
    }
    FlagsCause {
        Self::Monitor => "by its monitor event";
        Self::Ban => "by its ban";
        Self::BanEnd => "its ban is over";
        Self::Itself => "as it says itself";
        Self::Told(by) => "told by {by}";
    }
    Cause {
        Self::Silence => "silence";
        Self::LinkOut(why) => "our link {why}";
        Self::LinkIn(why) => "its link {why}";
        Self::WroteOnOurLink => "wrote on our link";
        Self::BadFrame => "bad frame";
    }
    Obstacle {
        Self::Dial(Why::Refused) => "refused; its host is up, and no daemon listens there";
        Self::Dial(Why::TimedOut) =>
            "no answer; its host is off, or the network or a firewall keeps us apart";
        Self::Dial(why) => "{why}";
        Self::HangsUp =>
            "it closes each connection at once; most likely its nodes file lacks this node's address";
        Self::NoneBack =>
            "it can be dialled and does not dial back; most likely a firewall keeps it from this node";
    }
    AddRefused {
        Self::Duplicate => "is in the list already, and stays as it is: take it out first";
        Self::NoInterface => "names an interface this host has not";
        Self::Malformed => "is said in a way no line of the file could say it";
        Self::TooMany => "is one more than a node may have";
        Self::NodesOwn => "is a node's own address, and may not move";
    }
    StartRefusal {
        Self::NoNodesFile => "the nodes file cannot be read";
        Self::BadNodesFile { problems, line } =>
            "the nodes file has {}, the first in line {line}", mistakes(*problems);
        Self::NotANode { address } => "{address} is not in the nodes file";
        Self::CannotListen { address, why } => "cannot listen on {address}: {why}";
        Self::NoOwnAddress => "no address of the nodes file is on this host";
        Self::NoAddressesFile => "the public addresses file cannot be read";
        Self::BadAddressesFile { problems, line } =>
            "the public addresses file has {}, the first in line {line}", mistakes(*problems);
        Self::NoInterface { address } => "{address} names an interface this host has not";
        Self::Event { name } => "the {name} event failed";
        Self::BadNodeList { line } =>
            "the list of nodes that was in force cannot be read, or is damaged in line {line} (expected \
             /var/lib/standin/nodes as this node wrote it; without that file it asks the others)";
    }
    Trigger {
        Self::Unfinished => "the last one did not finish";
        Self::InRecovery(pnn) => "{pnn} is in recovery";
        Self::NoLock => "the cluster lock is not held";
        Self::OtherNodes(pnn) => "{pnn} knows other nodes";
        Self::MapSize { map, masters } => "{map} in the map, {masters} masters";
        Self::NotInMap(pnn) => "{pnn} is not in the map";
        Self::OtherMap(pnn) => "{pnn} has another map";
    }
    RecoveryStep {
        Self::Begin => "could not begin";
        Self::Roles => "asking for roles";
        Self::Flags => "passing flags on";
        Self::NodeMaps => "asking for node maps";
        Self::Capabilities => "asking for capabilities";
        Self::Active => "setting recovery mode";
        Self::Start => "starting";
        Self::VnnMap => "setting the map";
        Self::Databases => "a database that this node does not recover";
        Self::Normal => "setting normal mode";
        Self::End => "ending";
        Self::Data => "a database";
    }
    DatabaseStep {
        Self::Name => "asking for its name";
        Self::Attach => "attaching";
        Self::Freeze => "freezing";
        Self::Begin => "beginning to change it";
        Self::SeqNum => "asking for its number";
        Self::Pull => "collecting records";
        Self::Wipe => "emptying";
        Self::Announce => "announcing records";
        Self::Push => "sending records";
        Self::Confirm => "counting records";
        Self::Commit => "committing";
        Self::Thaw => "thawing";
        Self::Cancel => "taking back";
    }
    TakeoverStep {
        Self::Begin => "could not begin";
        Self::Known => "asking for addresses";
        Self::Available => "asking for available addresses";
        Self::Release => "releasing";
        Self::Take => "taking";
        Self::Reallocated => "telling all nodes";
        Self::Prepare => "preparing to move addresses";
    }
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

/// `4.17`.
fn dotted(version: u32) -> impl fmt::Display {
    fmt::from_fn(move |f| write!(f, "{}.{}", version >> 16, version & 0xffff))
}

/// ` 1 added 2 removed`.
fn changes(counts: [u32; 5]) -> impl fmt::Display {
    fmt::from_fn(move |f| {
        if counts == [0; 5] {
            return f.write_str(" no change");
        }
        let named = counts.into_iter().zip(["added", "deleted", "undeleted", "changed", "removed"]);
        named.filter(|(count, _)| *count > 0).try_for_each(|(count, what)| write!(f, " {count} {what}"))
    })
}

/// The node, or the number that prints as `nobody`.
fn or_nobody(pnn: Option<Pnn>) -> Pnn {
    pnn.unwrap_or(Pnn::UNKNOWN)
}
