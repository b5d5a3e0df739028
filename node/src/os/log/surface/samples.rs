//! Sample values of every log event. A new event, field or cause needs its name in the table here.

use std::net::{IpAddr, SocketAddr};

use standin_cluster as cluster;
use standin_core::{bytes, host, machine, text, time};
use standin_ctdb as ctdb;
use standin_gossip as gossip;

use crate::recorder::log_event::LogEvent;

/// A type with a list of values, in which each variant occurs, also of nested enums and options.
pub(super) trait Samples: Sized {
    fn samples() -> Vec<Self>;
}

/// Implements [`Samples`] from the names of variants and fields. The compiler infers the fields' types.
macro_rules! enums {
    ($($type:ty => $($variant:ident $(($only:ident))? $({ $($field:ident),* })?),*;)*) => {$(
        impl Samples for $type {
            fn samples() -> Vec<Self> {
                let variants: &[fn(&mut Cursor) -> Self] = &[$(|_cursor| {
                    $(let $only = _cursor.pick();)?
                    Self::$variant $(($only))? $({ $($field: _cursor.pick()),* })?
                }),*];
                variants.iter().flat_map(|variant| Cursor::all(*variant)).collect()
            }
        }
    )*};
}

/// Implements [`Samples`] for types whose values all have the same form in JSON.
macro_rules! values {
    ($($($type:ty)|+ => $value:expr;)*) => {$($(
        impl Samples for $type {
            fn samples() -> Vec<Self> {
                vec![$value]
            }
        }
    )+)*};
}

enums! {
    cluster::Notice => Listening { node, address }, StartRefused { reason, cannot_listen },
        FenceChosen { fence, packets_failed, required }, RunState { to }, NodeUp { node, at, up, all },
        NodeDown { node, at, up, all }, NodeUnreachable { node, at, since, why }, StrangerRefused { from },
        FrameRefused { node, at, error }, FlagsChanged { node, at, from, to, cause }, LeaderChanged { from, to, at },
        LeaseAcquired, LeaseLost, Stalled { length, tolerated }, Elected, LeaseEnded { node, at }, HeartbeatsMissing { node, at },
        ClockApart { node, at, millionths }, ObsoleteVersion { at }, ServedElsewhere { at },
        NodesChanged { count, added, removed }, NodesWait { at }, NodesNotStored { error }, LeftCluster,
        LinkDown { interface }, LinkUp { interface }, Acquiring { address, interface },
        Acquired { address, interface }, AcquireFailed { address }, Announcing { address },
        Relocating { address, from, to }, Relocated { address, to }, AddressMissing { address },
        Releasing { address }, Released { address },
        Moved { addresses, from, to, from_address, to_address, unserved, why, line }, RouteFailed { problem },
        CheckUp { check }, CheckDown { check, failure }, HookFailed { hook, address, failure }, Reloaded { file },
        AddressesReloaded { added, removed }, RestartNeeded { change }, ReloadFailed { errors, can_be_forced }, Stopping,
        HandingOver { held }, HandoverTimedOut { held }, Woke { slept }, DiskStalled { since },
        AnnouncementsDropped { address, interface }, PathDown { node, at, local, remote },
        PathUp { node, at, local, remote }, ListenFailed { on, why }, RoutesMissing { address },
        InterfaceUnreachable { interface, problem }, InterfaceReachable { interface },
        StrayAddress { address, interface }, ResettingClients { address, count }, TooManyConnections { limit },
        AddressCheckDown { check, failure }, CheckDownEverywhere { check }, NodeStopped { node, at, up, all },
        ConfigDiffers { at, sections }, Outage { addresses, at, unserved, why, line },
        HolderUnknown { addresses, why, line }, HolderKnown { addresses, at, line }, Claiming { address },
        Claimed { address, took }, ClaimLost { address }, ClaimFailed { address, problem },
        ClaimRefused { address, problem }, ClaimCancelled { address }, Paused { at, seconds }, Resumed { at },
        DrainPersists { seconds }, StateNotStored { file, error }, QuorumForced { voters, probed }, ForcedQuorumJoined { voters },
        UnitStarted { unit }, UnitStopped { unit }, UnitFailed { unit, problem }, UnitNotStopped { unit, problem },
        StrayUnit { unit },
        ForcedQuorumEnded, SerialIssued { addresses, serial }, SerialNotRead { problem }, SerialNotStored { error },
        MetricCarried { serial }, MetricExhausted { serial }, AddressFenced { address }, DaemonDied { node, at },
        GrantLimitNotStored { error }, PartnerServes { at }, Yielding { addresses, at }, OtherCluster { addresses, at },
        PermitRefused { addresses, at }, PermitLost { addresses }, StopEndsQuorum { left, voters },
        NoRoute { addresses }, RouterSilent { addresses }, RouterRiskEnded { addresses }, FoundingWaits { nodes },
        PromotionWaits { addresses }, DrillFailed { address }, DrillCleared { addresses, passed };
    cluster::Fence => Packets, Guard, Kernel;
    cluster::FlagsCause => Monitor, Ban, BanEnd, Itself, Told(what);
    cluster::RequestOrigin => Client, Node(what);
    LogEvent => InMemory { problem }, Stopped { problem }, RestartNeeded { change }, Saved { file },
        NotSaved { problem };

    ctdb::notice::Notice => Listening { pnn, address }, StartRefused(what), NodeConnected { pnn },
        NodeDead { pnn, cause }, KeepaliveMissed { pnn, missed, limit }, DialFailed { pnn, why },
        StrangerRefused { from }, DuplicateRefused { pnn }, FrameRefused { pnn, error }, PacketRefused { pnn, why },
        VersionClash { pnn, version, uptime }, Stopping(what), FlagsChanged { pnn, from, to, cause },
        NodesReloaded { count, added, deleted, undeleted, changed, removed }, ReloadRefused(what), ReloadFailed(what),
        RequestFailed { pnn, opcode, why }, Woke { slept }, ClientRefused { error }, RunStateReached { to },
        ScriptFailed { event, script, end }, ScriptHung { event, script, limit }, LeaderMissed { last },
        ElectionStarted, LeaderChanged { from, to }, LockTaken, LockDenied(what), LockLost, LockReleased,
        RecoveryModeChanged { to }, RecoveryStarted(what), RecoveryFinished { generation, nodes },
        RecoveryFailed { step, pnn }, VnnMapSet { generation, size }, AddressWrong { address, fault },
        InterfacesChanged { up, down }, TakeoverRequested { by }, TakeoverStarted,
        AddressPlanned { address, from, to }, TakeoverFinished { moved, unassigned }, TakeoverFailed { step, pnn },
        ReleaseRedundant { address, holder }, Releasing { address }, Released { address, holder },
        ReleaseFailed { address }, TakeRedundant { address }, Taking { address, interface },
        Taken { address, interface }, Updating { address, from, to }, Updated { address, to },
        TakeFailed { address, status }, AddressConflict { address, holder }, Announcing { address },
        DroppingAll { cause, held }, Credited { pnn, count, credit }, Banned { seconds, cause }, Unbanned,
        TakeoverRunsDisabled { seconds }, RecoveriesDisabled { seconds }, AddressesReloaded { added, removed },
        AddressesRefused(what), DatabaseRecovered { id, name, records, messages }, DatabaseFailed { id, step, pnn },
        DatabaseTooLarge { id, record, bytes_max, another }, NoLocationMaster { id }, MayLeadAgain,
        TunableSet { name, from, to }, TunablesRefused(what), KeepersMayNotLead, VersionAdopted { pnn, version },
        DatabasesGone, HomeNodesRefused(what), LinkDown { interface }, LinkUp { interface },
        NodeUnreachable { pnn, at, since, why }, NodesDiffer { pnn, at, claims }, Leaving { held }, LeftLate { held },
        NoMajorityPossible { nodes }, LeaseTaken, LeaseLost, LeasesLed, LeaseEnded { pnn },
        HeartbeatsMissing { pnn, at }, ClockApart { pnn, millionths }, VotersEven { nodes },
        VotersInSteps { changes }, ServedByLeases { at }, ServedElsewhere { at }, NodesWait { at },
        NodesNotKept { error }, LeftCluster, LeasesOff { without }, LeasesOn, HandingOver { held, ban },
        LockHangs { lock }, QuorumOff { seconds }, ObsoleteVersion { at }, TakeipQueued { address },
        ReleaseipOverdue { address, pnn, limit }, TooLargeForLeases { addresses, nodes }, StopEndsQuorum { left, voters };
    ctdb::notice::AddRefused => Duplicate, NoInterface, Malformed, TooMany, NodesOwn;
    ctdb::notice::AddressFault => Missing, Foreign, Unassigned, Abandoned, Outdated;
    ctdb::notice::BanCause => Told(what), Conflict, ElectionLock, RecoveryLock;
    ctdb::notice::By => Client, Node(what);
    ctdb::notice::Cause => Silence, LinkOut(what), LinkIn(what), WroteOnOurLink, BadFrame;
    ctdb::notice::Credit => Recovery, Unreachable, Takeover;
    ctdb::notice::DatabaseStep => Name, Attach, Freeze, Begin, SeqNum, Pull, Wipe, Announce, Push, Confirm, Commit,
        Thaw, Cancel;
    ctdb::notice::DropCause => Inactive, RecoveryTooLong;
    ctdb::notice::FileFault => Unreadable(what), Wrong(what), Unfit { address, why, more };
    ctdb::notice::FlagsCause => Monitor, Ban, BanEnd, Itself, Told(what);
    ctdb::notice::LockDenied => Busy, TimedOut, Failed;
    ctdb::notice::Obstacle => Dial(what), HangsUp, NoneBack;
    ctdb::notice::Oddity => Liar { claims }, Payload { opcode }, Unasked, Message { srvid };
    ctdb::notice::RecoveryStep => Begin, Roles, Flags, NodeMaps, Capabilities, Active, Start, VnnMap, Databases,
        Normal, End, Data;
    ctdb::notice::StartRefusal => NoNodesFile, BadNodesFile { problems, line }, NotANode { address },
        CannotListen { address, why }, NoOwnAddress, NoAddressesFile, BadAddressesFile { problems, line },
        NoInterface { address }, Event { name }, BadNodeList { line };
    ctdb::notice::Stop => Ordered, Asked(what), Version, NodesFile, OtherLock;
    ctdb::notice::TakeoverStep => Begin, Known, Available, Release, Take, Reallocated, Prepare;
    ctdb::notice::Trigger => Unfinished, InRecovery(what), NoLock, OtherNodes(what), MapSize { map, masters },
        NotInMap(what), OtherMap(what);
    ctdb::notice::Unanswered => Died, TimedOut;
    ctdb::files::nodes::Refusal => Missing { pnn }, AddressChanged { pnn, from, to }, DeletedButConnected { pnn },
        OtherFile { pnn };

    gossip::notice::Notice => Listening { id, address }, StartRefused(what), Stopping, AddressLearnt { ip },
        Handshake { address, ours }, HandshakeExpired { address }, Met { id, address }, Heard { id, of },
        Forgotten { id, cause }, Connected { id }, Disconnected { id, why }, AddressChanged { id, ip, bus_port },
        WrongNode { expected, answered }, Pfail { id, silent }, PfailCleared { id },
        Fail { id, reports, quorum, told_by }, FailCleared { id }, RoleChanged { id, master },
        EpochLearnt { epoch, of }, EpochTaken { epoch, cause }, EpochsExhausted, SlotsMoved { to, count, epoch },
        SlotsEdited { assigned, freed }, SlotsDirty { count }, StaleClaim { by, owner }, StateChanged { state },
        ElectionPlanned { after, rank, manual }, ElectionStarted { epoch, needed },
        VoteReceived { of, votes, needed }, ElectionExpired { epoch, votes, needed }, ElectionBarred { why },
        VoteGranted { to, epoch }, VoteRefused { to, why }, Promoted { epoch, votes }, Follows { master, cause },
        VoteLost { to }, ManualStarted { how }, ManualPaused { replica }, ManualExpired, SaveFailed { error },
        SaveRecovered, FrameRefused { from, error }, PacketRefused { of, why }, TableFull { nodes }, ClientRefused,
        Replicating { master, offset }, ReplicationLost { master }, Reset { hard }, Woke { slept }, FirstSlotGiven,
        Replicated { by, at, back_to }, NameElsewhere { ip, bus_port }, NotKnown { of, what }, NameTwice { own },
        NotReached { nodes, first }, VoteDetoured { to }, HostnameMissing, PasswordMissing,
        SlotsWithoutKeys { slots }, VoteAtRisk { problem }, VoteCounts, TimeoutAdopted { timeout },
        MeetRepeated { id }, DataNodesMissing { master }, QueryRefused { master }, AccessRevoked { clients },
        ClientDenied { from, local }, SlotRefused { slot, harm }, SlotUnchecked { slot, node },
        SlotAccepted { slot, owner };
    gossip::notice::ClusterState => Ok, Uncovered, Minority, Waiting;
    gossip::notice::EpochCause => Collision, Election, Takeover, Import, Bump, Set;
    gossip::notice::FailoverMode => Default, Force, Takeover;
    gossip::notice::FollowCause => Command, SlotsTaken, Chain, Orphan, Given;
    gossip::notice::ForgetCause => Command, Reset, Twin, Told;
    gossip::notice::NoElectionCause => DataTooOld, NotWanted;
    gossip::notice::NoVote => OldEpoch, Voted, NoReplica, MasterWell, TooSoon, StaleSlots, CannotSave;
    gossip::notice::PacketProblem => Version, Length, Extension, Type(what), FromMyself, OwnMaster;
    gossip::notice::PreviousRole => Replica, Master { slots };
    gossip::notice::StartRefusal => BadState { line, what }, NoState(what), OtherRole { role, was },
        CannotListen { port, why };
    gossip::notice::UnknownFeature => Packet(what), Extension(what), NodeFlag(what), PacketFlag(what);
    gossip::notice::VoteProblem => StateLost, NotJoined, NoSlot, Isolated, NotKnown { node }, CannotSave, SlowDisk,
        NodeTimeout { own, masters }, ExtraSlots { slots }, TooFewMasters, HostMajority { host, votes, all },
        ZoneMajority { host, votes, all }, NoReplica { master }, FullCoverage { node }, ReplicaMigration { node },
        StrayReplica { replica }, SettingsUnknown { node };
    gossip::notice::SlotHarm => Setting(problem), Keys(keys);
    gossip::config::Role => Witness, Replica { stands }, Observer, Register;

    bytes::DecodeError => Short { wanted, left }, Trailing { left }, BadValue { field, value },
        TooLong { length, ceiling }, BadText { field };
    host::FileError => Missing, Denied, Full, Other;
    host::ScriptEnd => Ok, Failed(what), TimedOut, NotStarted;
    machine::Why => Eof, Reset, Refused, TimedOut, Unreachable, NoAddress, InUse, Overflow, System;
}

values! {
    u8 | u16 | u32 | u64 | usize | i32 => 4;
    bool => true;
    &'static str => "text";
    String | Box<str> => "text".into();
    IpAddr => [10, 0, 0, 1].into();
    SocketAddr => ([10, 0, 0, 1], 4379).into();
    time::Duration | gossip::types::Epoch => Self(1);
    ctdb::types::Pnn | ctdb::types::DbId | ctdb::types::Generation | ctdb::types::Opcode | ctdb::types::SrvId => Self(1);
    cluster::NodeFlags | ctdb::types::NodeFlags => Self::BANNED;
    ctdb::types::RecoveryMode => Self::Normal;
    ctdb::types::RunState => Self::Running;
    gossip::types::NodeId => Self::new(&[b'a'; 40]).unwrap();
    cluster::Private => Self::new("text");
    cluster::Failure => Self::private("text");
    cluster::LinkProblem => Self::NoLink;
    cluster::Cause => Self::PartnerUnreachable;
    Box<cluster::MoveLine> => Self::new(cluster::MoveLine {
        addresses: vec![[10, 0, 0, 1].into()], from: None, to: None, why: cluster::Cause::PartnerUnreachable,
        event: cluster::MoveEvent::Moved, unserved: time::Duration(1), downtime: cluster::Downtime::Measured, has_left: false,
    });
    text::Problems => crate::config::parse("nodse = 1\nport = 'x'").unwrap_err();
}

impl Samples for Box<ctdb::notice::BadFile> {
    fn samples() -> Vec<Self> {
        Cursor::all(|cursor| Self::new(ctdb::notice::BadFile { name: cursor.pick(), fault: cursor.pick() }))
    }
}

impl<T: Samples> Samples for Option<T> {
    fn samples() -> Vec<Self> {
        T::samples().into_iter().map(Some).chain([None]).collect()
    }
}

impl<T: Samples> Samples for Vec<T> {
    fn samples() -> Vec<Self> {
        vec![T::samples()]
    }
}

/// Steps through the samples of several fields at once.
pub(super) struct Cursor {
    at: usize,
    end: usize,
}

impl Cursor {
    /// Builds values until each field has had all its samples.
    pub(super) fn all<T>(build: fn(&mut Self) -> T) -> Vec<T> {
        let (mut cursor, mut values) = (Self { at: 0, end: 1 }, Vec::new());
        while cursor.at < cursor.end {
            values.push(build(&mut cursor));
            cursor.at += 1;
        }
        values
    }

    pub(super) fn pick<T: Samples>(&mut self) -> T {
        let mut samples = T::samples();
        self.end = self.end.max(samples.len());
        samples.swap_remove(self.at % samples.len())
    }
}
