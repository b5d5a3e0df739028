//! Every transition worth a line: trace, log, counter and coverage mark at once.
//!
//! A row of the table is a notice: its name and level, its variant, in brackets what of it goes into the hash of a
//! trace, and its text after the name (`n2 silence`). A row's place is its kind's number, which is hashed too.
//! `why` has the causes, and `words` says how each type is hashed.
//!
//! Write a warning's comment for operators, with its remedy: it becomes a row of `docs/ctdb/log-events.md`.

mod why;
mod words;

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use core::fmt;
use core::net::{IpAddr, SocketAddr};

use standin_base::bytes::DecodeError;
use standin_base::host::{FileError, ScriptEnd};
use standin_base::kinds::notices;
use standin_base::machine::Why;
use standin_base::time::Duration;

pub use self::why::{
    AddRefused, AddressFault, BadFile, BanCause, By, Cause, Credit, DatabaseStep, DropCause, FileFault,
    FlagsCause, LockDenied, Obstacle, Oddity, RecoveryStep, StartRefusal, Stop, TakeoverStep, Trigger,
    Unanswered,
};
use self::words::Hashed as _;
pub(super) use self::words::address_word;
use super::files::nodes::Refusal;
use super::types::{DbId, Generation, NodeFlags, Opcode, Pnn, RecoveryMode, RunState};

notices! {
    /// Something a CTDB machine noticed.
    #[derive(Clone, Debug, PartialEq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    #[expect(missing_docs, reason = "each variant's sentence says what its fields are")]
    pub enum Notice;

    /// The node knows its number and takes part.
    "listening" Info Listening { pnn: Pnn, address: IpAddr } [pnn, address] => "as {pnn} on {address}";
    /// The daemon cannot start. The line gives the reason.
    "start-refused" Warn StartRefused(refusal: StartRefusal) [refusal] => "{refusal}";
    /// Both links to a node are up.
    "node-connected" Info NodeConnected { pnn: Pnn } [pnn] => "{pnn}";
    /// A node is lost. Check that host and the network.
    "node-dead" Warn NodeDead { pnn: Pnn, cause: Cause } [pnn, cause] => "{pnn} {cause}";
    /// Nothing came from a node for this many intervals.
    "keepalive-missed" Debug KeepaliveMissed { pnn: Pnn, missed: u32, limit: u32 }
        [pnn, missed] => "{pnn} {missed}/{limit}";
    /// A node could not be reached; said once until it could.
    "dial-failed" Debug DialFailed { pnn: Pnn, why: Why } [pnn, why] => "{pnn} {why}";
    /// A host that is not in `nodes` tried to connect.
    "stranger-refused" Warn StrangerRefused { from: IpAddr } [from] => "{from}";
    /// A node that has a link to us opened another.
    "duplicate-refused" Info DuplicateRefused { pnn: Pnn } [pnn] => "{pnn}";
    /// A node sent invalid data, and was disconnected.
    "frame-refused" Warn FrameRefused { pnn: Pnn, error: DecodeError } [pnn, error] => "{pnn} {error}";
    /// A node's packet says something it may not; it is dropped.
    "packet-refused" Debug PacketRefused { pnn: Pnn, why: Oddity } [pnn, why] => "{pnn} {why}";
    /// Another node runs a different version. Set `--ctdb-version`.
    "version-clash" Warn VersionClash { pnn: Pnn, version: u32, uptime: u32 }
        [pnn, version, uptime] => "{pnn} runs {} for {uptime}s", dotted(*version);
    /// The node stops.
    "stopping" Info Stopping(stop: Stop) [stop] => "{stop}";
    /// A node's flags are not what they were.
    "flags-changed" Info FlagsChanged { pnn: Pnn, from: NodeFlags, to: NodeFlags, cause: FlagsCause }
        [pnn, from, to] => "{pnn} {from} to {to}, {cause}";
    /// A new nodes file is in force.
    "nodes-reloaded" Info
    NodesReloaded { count: u32, added: u32, deleted: u32, undeleted: u32, changed: u32, removed: u32 }
        [count, added, deleted, undeleted, changed, removed] =>
            "{count} nodes:{}", changes([*added, *deleted, *undeleted, *changed, *removed]);
    /// A new `nodes` file was refused. Correct it on all hosts, and run `ctdb reloadnodes`.
    "reload-refused" Warn ReloadRefused(refusal: Refusal) [refusal] => "{refusal}";
    /// The `nodes` file is unreadable or invalid.
    "reload-failed" Warn ReloadFailed(file: Box<BadFile>) [file] => "{file}";
    /// A question to a node was not answered.
    "request-failed" Info RequestFailed { pnn: Pnn, opcode: Opcode, why: Unanswered }
        [pnn, opcode, why] => "{opcode} to {pnn} {why}";
    /// The clock jumped: the host slept.
    "woke" Info Woke { slept: Duration } [slept] => "after {slept}";
    /// A local client's stream cannot be read; it is closed.
    "client-refused" Info ClientRefused { error: DecodeError } [error] => "{error}";
    /// The daemon has come this far.
    "runstate" Info RunStateReached { to: RunState } [to] => "{to}";
    /// An event script failed. See `ctdb event status legacy monitor`.
    "script-failed" Warn ScriptFailed { event: &'static str, script: Box<str>, end: ScriptEnd }
        [event, script, end] => "{event}: {script} {}", how_it_ended(*end);
    /// An event script exceeded `EventScriptTimeout`.
    "script-hung" Warn ScriptHung { event: &'static str, script: Box<str>, limit: Duration }
        [event, script, limit] => "{event}: {script} used up {limit}";
    /// The leader has fallen silent, and an election follows.
    "leader-missed" Warn LeaderMissed { last: Option<Pnn> }
        [last] => "{}", last.map_or("there is no leader".into(), |last| format!("nothing heard of {last}"));
    /// An election has begun: forced by us, or told by another.
    "election" Info ElectionStarted [] => "";
    /// Another node leads, or none.
    "leader" Info LeaderChanged { from: Option<Pnn>, to: Option<Pnn> }
        [from, to] => "{}, was {}", or_unknown(*to), or_unknown(*from);
    /// The cluster lock is ours.
    "lock-taken" Info LockTaken [] => "";
    /// The cluster lock is not ours.
    "lock-denied" Info LockDenied(why: LockDenied) [why] => "{why}";
    /// This node has lost the cluster lock. Check its file system or helper.
    "lock-lost" Warn LockLost [] => "";
    /// We gave the cluster lock up.
    "lock-released" Info LockReleased [] => "";
    /// The recovery mode of this node is another one.
    "recovery-mode" Info RecoveryModeChanged { to: RecoveryMode } [to] => "{to}";
    /// We, the leader, begin a recovery.
    "recovery" Info RecoveryStarted(trigger: Trigger) [trigger] => "{trigger}";
    /// The recovery is over; these many nodes have this generation.
    "recovered" Info RecoveryFinished { generation: Generation, nodes: u32 }
        [generation, nodes] => "generation {generation}, {nodes} nodes";
    /// The leader will retry the recovery. Check the named node, or `ctdb stop` it.
    "recovery-failed" Warn RecoveryFailed { step: RecoveryStep, pnn: Option<Pnn> }
        [step, pnn] => "{step}{}", if_any(" at ", *pnn);
    /// A leader gave this node a generation and a list of location masters.
    "vnn-map" Debug VnnMapSet { generation: Generation, size: u32 }
        [generation, size] => "generation {generation}, {size} masters";
    /// An address is not where it belongs. Look for another program that manages addresses.
    "address-wrong" Warn AddressWrong { address: IpAddr, fault: AddressFault }
        [address, fault] => "{address} {fault}";
    /// The local check found interfaces that are not what they were.
    "interfaces" Info InterfacesChanged { up: u32, down: u32 } [up, down] => "{up} up, {down} down";
    /// We, the leader, were asked for a takeover run.
    "takeover-asked" Info TakeoverRequested { by: Pnn } [by] => "by {by}";
    /// We, the leader, begin a takeover run.
    "takeover" Info TakeoverStarted [] => "";
    /// An address is to move.
    "planned" Info AddressPlanned { address: IpAddr, from: Option<Pnn>, to: Option<Pnn> }
        [address, from, to] => "{address} {} to {}", or_unknown(*from), or_unknown(*to);
    /// The takeover run is over; so many addresses were to move.
    "taken-over" Info TakeoverFinished { moved: u32, unassigned: u32 }
        [moved, unassigned] => "{moved} moved{}",
            if *unassigned == 0 { String::new() } else { format!(", {unassigned} served by no node") };
    /// The leader will retry the takeover run. Check the named node.
    "takeover-failed" Warn TakeoverFailed { step: TakeoverStep, pnn: Option<Pnn> }
        [step, pnn] => "{step}{}", if_any(" at ", *pnn);
    /// We were told to release an address we do not have.
    "release-redundant" Debug ReleaseRedundant { address: IpAddr, holder: Option<Pnn> }
        [address, holder] => "{address} for {}", or_unknown(*holder);
    /// We release an address.
    "releasing" Info Releasing { address: IpAddr } [address] => "{address}";
    /// An address is released.
    "released" Info Released { address: IpAddr, holder: Option<Pnn> }
        [address, holder] => "{address} for {}", or_unknown(*holder);
    /// An address could not be removed. The script's output precedes this line.
    "release-failed" Warn ReleaseFailed { address: IpAddr } [address] => "{address}";
    /// We were told to take an address we hold already.
    "take-redundant" Debug TakeRedundant { address: IpAddr } [address] => "{address}";
    /// We take an address.
    "taking" Info Taking { address: IpAddr, interface: Box<str> }
        [address, interface] => "{address} on {interface}";
    /// We hold an address.
    "taken" Info Taken { address: IpAddr, interface: Box<str> }
        [address, interface] => "{address} on {interface}";
    /// An address moves between our interfaces.
    "updating" Info Updating { address: IpAddr, from: Option<Box<str>>, to: Box<str> }
        [address, from, to] => "{address} {} to {to}", from.as_deref().unwrap_or("somewhere");
    /// An address has moved between our interfaces.
    "updated" Info Updated { address: IpAddr, to: Box<str> } [address, to] => "{address} on {to}";
    /// An address could not be added. The script's output precedes this line.
    "take-failed" Warn TakeFailed { address: IpAddr, status: i32 }
        [address, status.cast_unsigned()] => "{address} status {status}";
    /// This host had another node's address. Look for another program that manages addresses.
    "address-conflict" Warn AddressConflict { address: IpAddr, holder: Pnn }
        [address, holder] => "{address} is here, and {holder}'s";
    /// An address is announced to the neighbours, three times.
    "announcing" Debug Announcing { address: IpAddr } [address] => "{address}";
    /// This node releases all addresses: it is banned, stopped, or has been in recovery for too long.
    "dropping-all" Warn DroppingAll { cause: DropCause, held: u32 } [cause, held] => "{held} held, {cause}";
    /// The leader counts something against a node.
    "credit" Info Credited { pnn: Pnn, count: u32, credit: Credit }
        [pnn, count, credit] => "{pnn} has {count}, for {credit}";
    /// This node serves nothing for a while. Check the cluster lock, or search the leader's log for `credit`. Then run
    /// `ctdb unban`.
    "banned" Warn Banned { seconds: u32, cause: BanCause } [seconds, cause] => "for {seconds}s, {cause}";
    /// Our ban is over.
    "unbanned" Info Unbanned [] => "";
    /// Takeover runs are off for so many seconds; 0: on again.
    "takeover-runs-off" Info TakeoverRunsDisabled { seconds: u32 } [seconds] => "{}", off_for(*seconds);
    /// Recoveries are off for so many seconds; 0: on again.
    "recoveries-off" Info RecoveriesDisabled { seconds: u32 } [seconds] => "{}", off_for(*seconds);
    /// The list of public addresses is another one.
    "addresses-reloaded" Info AddressesReloaded { added: u32, removed: u32 }
        [added, removed] => "{added} added, {removed} removed";
    /// `public_addresses` is unreadable or invalid.
    "addresses-refused" Warn AddressesRefused(file: Box<BadFile>) [file] => "{file}";
    /// We, the leader, have recovered a database: every node has these records, sent in so many
    /// messages to each.
    "database" Info DatabaseRecovered { id: DbId, name: Box<str>, records: u32, messages: u32 }
        [id, records, messages] => "{} ({id}): {records} records in {messages} messages", name.escape_debug();
    /// A database could not be recovered. Check the named node.
    "database-failed" Warn DatabaseFailed { id: DbId, step: DatabaseStep, pnn: Pnn }
        [id, step, pnn] => "{id}: {step} at {pnn}";
    /// A database is too large to recover here. Let a ctdbd lead, or raise `--database-mib`.
    "database-too-large" Warn DatabaseTooLarge { id: DbId, record: bool, bytes_max: u64, another: bool }
        [id, bytes_max, u64::from(*another) | u64::from(*record) << 1] =>
            "{id} has {} than {bytes_max} bytes: {}",
            if *record { "a record of more" } else { "more" },
            match (another, record) {
                (true, _) => "another node has to lead",
                (false, true) => "and no other node may lead: let one",
                (false, false) => "and no other node may lead: let one, or this one hold more",
            };
    /// Another node has this volatile database: we, without storage, are no location master for
    /// the rest of our life.
    "no-lmaster" Info NoLocationMaster { id: DbId }
        [id] => "others keep records in {id}, which this node cannot locate";
    /// The nodes we left leading to are gone, or may not lead any more: we may lead again.
    "may-lead" Info MayLeadAgain [] => "no node is left that has to, or could";
    /// A tunable has another value.
    "tunable-set" Info TunableSet { name: &'static str, from: u32, to: u32 }
        [name, from, to] => "{name} {from} to {to}";
    /// The tunables file is unreadable or invalid.
    "tunables-refused" Warn TunablesRefused(file: Box<BadFile>) [file] => "{file}";
    /// No ctdbd may lead, so this node recovers the databases.
    "keepers-may-not-lead" Warn KeepersMayNotLead
        [] => "no node with databases may lead: recovering them here";
    /// A node that has run longer is of another version, which we say from now on.
    "version-adopted" Info VersionAdopted { pnn: Pnn, version: u32 }
        [pnn, version] => "{}, as {pnn} runs", dotted(*version);
    /// The last ctdbd has left, so Samba and NFS can store nothing.
    "databases-gone" Warn DatabasesGone
        [] => "no node keeps databases: NFS lock recovery and clustered Samba store nothing until one does";
    /// `home_nodes` is invalid.
    "home-nodes-refused" Warn HomeNodesRefused(file: Box<BadFile>) [file] => "{file}";
    /// A public interface is down, has no carrier or does not exist.
    "link-down" Warn LinkDown { interface: Box<str> } [interface] => "{interface} is down or has no carrier";
    /// Such an interface is up again.
    "link-up" Info LinkUp { interface: Box<str> } [interface] => "{interface}";
    /// A node accepts no connection. Start its daemon, or open TCP port 4379.
    "node-unreachable" Warn NodeUnreachable { pnn: Pnn, at: SocketAddr, since: Duration, why: Obstacle }
        [pnn, since, why] => "{pnn} at {at} for {}s: {why}", since.as_secs();
    /// A node has another `nodes` file. Make them identical, and run `ctdb reloadnodes`.
    "nodes-differ" Warn NodesDiffer { pnn: Pnn, at: IpAddr, claims: Option<Pnn> } [pnn, claims] =>
        "{pnn} at {at} has a different nodes file from this node{}", if_any(", in which it is ", *claims);
    /// We were told to stop: first so many addresses go to other nodes, and the lead.
    "leaving" Info Leaving { held: u32 } [held] => "once others have {held} addresses of this node";
    /// During a shutdown, no other node acquired the addresses in time.
    "left-late" Warn LeftLate { held: u32 } [held] => "no other node took {held} addresses in time";
    /// Leases need three nodes, so split brain is possible.
    "no-majority-possible" Warn NoMajorityPossible { nodes: u32 } [nodes] =>
        "a majority needs three nodes, and the nodes file has {nodes}: CTDB's rules apply, and a partition can \
         cause split brain; one of the three may be without public addresses";
    /// A majority of nodes answers: this node may have public addresses.
    "lease-taken" Info LeaseTaken [] => "this node has a lease";
    /// No majority answered in time, so this node releases its addresses.
    "lease-lost" Warn LeaseLost [] => "quorum lost, no majority of nodes is reachable: releasing all addresses";
    /// This node says from now on which node serves which address.
    "leases-led" Info LeasesLed [] => "this node now assigns the addresses";
    /// A node's lease has expired, so its addresses fail over.
    "lease-ended" Warn LeaseEnded { pnn: Pnn }
        [pnn] => "{pnn}, confirmed by a majority: its addresses fail over";
    /// A connected node's heartbeats do not arrive. Open UDP port 4379.
    "heartbeats-missing" Warn HeartbeatsMissing { pnn: Pnn, at: SocketAddr } [pnn] =>
        "{pnn} at {}: its heartbeats arrive by TCP only, which can delay them: open UDP port {} \
         between all nodes", at.ip(), at.port();
    /// A node's clock rate differs by more than leases tolerate. Check its clock source.
    "clock-apart" Warn ClockApart { pnn: Pnn, millionths: i32 }
        [pnn, i64::from(*millionths).cast_unsigned()] =>
            "the clock of {pnn} runs {}.{} % {}: leases allow for 1 %, so split brain is possible",
            millionths.unsigned_abs() / 10_000,
            millionths.unsigned_abs() / 1_000 % 10,
            if *millionths < 0 { "slower than this node's, or has stalled" } else { "faster than this node's" };
    /// So many nodes have a vote: one fewer would do as well.
    "voters-even" Info VotersEven { nodes: u32 }
        [nodes] => "of {nodes} nodes {} may be lost, as of {}; of {} it would be {}",
            nodes / 2 - 1, nodes - 1, nodes + 1, nodes / 2;
    /// So many nodes come or go in the nodes file: their votes do one after the other.
    "voters-in-steps" Info VotersInSteps { changes: u32 }
        [changes] => "the nodes file has {changes} changes: nodes get or lose their vote one after the other";
    /// This node yields addresses that nodes with another `nodes` file serve by leases.
    "served-by-leases" Warn ServedByLeases { at: IpAddr } [at] =>
        "{at} has another nodes file, and nodes with that one serve addresses by leases: this node releases them, \
         and serves none until both files are the same";
    /// This node waits, because nodes with another `nodes` file serve the addresses.
    "served-elsewhere" Warn ServedElsewhere { at: IpAddr } [at] =>
        "{at} has another nodes file, and nodes with that one serve the addresses: this node waits until \
         both are the same, or they stop";
    /// A change of `nodes` waits for a node whose file differs.
    "nodes-wait" Warn NodesWait { at: IpAddr } [at] =>
        "the nodes of this file are not active yet: {at} runs with a file that names others (expected the \
         same nodes in the files of all, and a reload on each)";
    /// The node list cannot be written. Check the disk.
    "nodes-not-kept" Warn NodesNotKept { error: FileError } [error] =>
        "the node list cannot be written: {error}; after a restart this node has to ask the others";
    /// The other nodes no longer list this one.
    "left-cluster" Warn LeftCluster [] => "the other nodes continue without this one: their files do not name it";
    /// A node runs without leases, so split brain is possible.
    "leases-off" Warn LeasesOff { without: Option<Pnn> }
        [without] => "{}", match without {
            Some(pnn) => format!(
                "{pnn} runs without majority leases: until all nodes have them, CTDB's rules apply, and a partition \
                 can cause split brain"
            ),
            None => "a majority of nodes follows CTDB's rules, and so does this one".into(),
        };
    /// All nodes know leases: they hold from now on.
    "leases-on" Info LeasesOn [] => "all nodes use majority leases: split brain is ruled out from now on";
    /// This node leads and is to be stopped or banned: its addresses move first.
    "handing-over" Info HandingOver { held: u32, ban: bool } [held, u64::from(*ban)] =>
        "{held} addresses, before this leader is {}", if *ban { "banned" } else { "stopped" };
    /// The cluster lock does not respond. Check its file system or helper.
    "lock-hangs" Warn LockHangs { lock: Box<str> } [lock] =>
        "the cluster lock {lock} does not answer, and no node can lead without it: check the file system or the \
         helper that provides it";
    /// Majority leases are off on this node, so split brain is possible.
    "quorum-off" Warn QuorumOff { seconds: u32 } [seconds] =>
        "without majority leases, the addresses of a lost host are down for about {seconds} s, and a partition can cause \
         split brain";
    /// A node runs a release before 0.8.0. Upgrade it to 0.8.0 first, or stop all nodes and upgrade them together.
    "obsolete-version" Warn ObsoleteVersion { at: IpAddr } [at] =>
        "node {at} runs a release before 0.8.0, which this release does not support: upgrade it to 0.8.0 first, or stop \
         all nodes and upgrade them together";
    /// No other node is still releasing an address that has come here by leases, so its `takeip` is queued.
    "takeip-queued" Debug TakeipQueued { address: IpAddr } [address] => "{address}";
    /// `takeip` runs although another node has not finished `releaseip`. Speed up that node's scripts, or raise `EventScriptTimeout`.
    "releaseip-overdue" Warn ReleaseipOverdue { address: IpAddr, pnn: Pnn, limit: Duration } [address, pnn, limit] =>
        "{pnn} has not finished releaseip for {address} within {limit}, so takeip runs here without waiting longer";
    /// There are too many public addresses or nodes for leases, so split brain is possible.
    "too-large-for-leases" Warn TooLargeForLeases { addresses: u32, nodes: u32 } [addresses, nodes] =>
        "with {addresses} public addresses and {nodes} nodes, CTDB's rules apply, and a partition can cause split brain: \
         majority leases support 5000 addresses, 1700 scattered IPv6 addresses, and 256 nodes";
    /// This node stops, and the remaining ones are no majority, so they serve nothing. Start a node, or use `--no-quorum`.
    "stop-ends-quorum" Warn StopEndsQuorum { left: u32, voters: u32 } [left, voters] =>
        "this stop leaves {left} of {voters} nodes, which is no majority, so no address will be served: start another node, \
         or restart the remaining ones with --no-quorum (STANDIN_NO_QUORUM=1), which permits split brain";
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

/// The node's number, or CTDB's number for an unknown node.
fn or_unknown(pnn: Option<Pnn>) -> Pnn {
    pnn.unwrap_or(Pnn::UNKNOWN)
}

/// The node behind these words, or nothing.
fn if_any(words: &str, pnn: Option<Pnn>) -> String {
    pnn.map_or(String::new(), |pnn| format!("{words}{pnn}"))
}

fn off_for(seconds: u32) -> String {
    if seconds == 0 { "on again".into() } else { format!("for {seconds}s") }
}

fn how_it_ended(end: ScriptEnd) -> String {
    match end {
        ScriptEnd::Failed(status) => format!("exited with {status}"),
        ScriptEnd::TimedOut => "hung".into(),
        ScriptEnd::Ok | ScriptEnd::NotStarted => "cannot be run".into(),
    }
}
