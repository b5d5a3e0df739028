//! Every transition worth a line: trace, log, counter and coverage mark at once.
//!
//! A row of the table is a notice: its name and level, its variant, in brackets what of it goes into the hash of a
//! trace, and its text, where names are cut to eight characters. A row's place is its kind's number, which is hashed
//! too. `why` and `vote_problem` have the causes, and `words` says how each type is hashed.
//!
//! Write a warning's comment for operators, with its remedy: it becomes a row of `docs/redis/log-events.md`.

mod vote_problem;
mod why;
mod words;

use alloc::format;
use alloc::string::String;
use core::net::{IpAddr, SocketAddr};

use standin_base::bytes::DecodeError;
use standin_base::host::FileError;
use standin_base::kinds::notices;
use standin_base::machine::Why;
use standin_base::time::Duration;

pub use self::vote_problem::{SlotHarm, VoteProblem};
pub use self::why::{
    ClusterState, EpochCause, FailoverMode, FollowCause, ForgetCause, NoElectionCause, NoVote, PacketProblem,
    PreviousRole, StartRefusal, UnknownFeature,
};
use self::words::Hashed as _;
use super::types::{Epoch, NodeId};

notices! {
    /// Something a gossip machine noticed.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize))]
    #[expect(missing_docs, reason = "each variant's sentence says what its fields are")]
    pub enum Notice;

    /// The node is up under this name.
    "listening" Info Listening { id: NodeId, address: SocketAddr }
        [id, address] => "{id:.8} listens on {address}";
    /// The daemon cannot start. The line gives the reason.
    "start-refused" Warn StartRefused(why: StartRefusal) [why] => "cannot start: {why}";
    /// The node stops.
    "stopping" Info Stopping [] => "stops";
    /// The address others see was learnt from a socket.
    "address-learnt" Info AddressLearnt { ip: IpAddr } [ip] => "others reach this node at {ip}";
    /// A handshake with an address began: ours if we were told to meet it, else theirs.
    "handshake" Info Handshake { address: SocketAddr, ours: bool }
        [address, ours] => "{} {address}", if *ours { "meets" } else { "is met by" };
    /// No answer from that address in time.
    "handshake-expired" Info HandshakeExpired { address: SocketAddr }
        [address] => "no answer from {address}: handshake given up";
    /// A handshake ended well.
    "met" Info Met { id: NodeId, address: SocketAddr } [id, address] => "met {id:.8} at {address}";
    /// Gossip named an unknown node.
    "heard" Info Heard { id: NodeId, of: NodeId } [id, of] => "heard of {id:.8} from {of:.8}";
    /// A node is no longer known.
    "forgotten" Info Forgotten { id: NodeId, cause: ForgetCause } [id, cause] => "forgot {id:.8}: {cause}";
    /// The link to a node is up.
    "connected" Debug Connected { id: NodeId } [id] => "connected to {id:.8}";
    /// The link to a node is down.
    "disconnected" Debug Disconnected { id: NodeId, why: Option<Why> }
        [id, why] => "{}", match why {
            Some(why) => format!("lost the link to {id:.8}: {why}"),
            None => format!("gave up the link to {id:.8}"),
        };
    /// A node lives elsewhere now.
    "address-changed" Info AddressChanged { id: NodeId, ip: IpAddr, bus_port: u16 }
        [id, ip, bus_port] => "{id:.8} is now at {ip}@{bus_port}";
    /// Another node answers at a known address, for example after a reinstallation.
    "wrong-node" Warn WrongNode { expected: NodeId, answered: NodeId }
        [expected, answered] => "{answered:.8} answers at the address of {expected:.8}";
    /// A node has not answered for the node timeout.
    "pfail" Info Pfail { id: NodeId, silent: Duration } [id, silent] => "PFAIL {id:.8}: silent for {silent}";
    /// A suspected node answers again.
    "pfail-cleared" Info PfailCleared { id: NodeId } [id] => "{id:.8} answers again";
    /// A majority considers a node failed.
    "fail" Warn Fail { id: NodeId, reports: u32, quorum: u32, told_by: Option<NodeId> }
        [id, reports, quorum, told_by] => "{}", match told_by {
            Some(by) => format!("FAIL {id:.8}, told by {by:.8}"),
            None => format!("FAIL {id:.8}: {reports} say so, {quorum} needed"),
        };
    /// A failed node has recovered.
    "fail-cleared" Info FailCleared { id: NodeId } [id] => "{id:.8} has recovered";
    /// A node is a master now, or replicates another.
    "role" Info RoleChanged { id: NodeId, master: Option<NodeId> }
        [id, master] => "{id:.8} {}", master.map_or("is a master".into(), |of| format!("replicates {of:.8}"));
    /// Another node's message had a later epoch.
    "epoch-learnt" Debug EpochLearnt { epoch: Epoch, of: NodeId }
        [epoch, of] => "epoch {epoch}, says {of:.8}";
    /// Our claim to our slots has a new version.
    "epoch-taken" Info EpochTaken { epoch: Epoch, cause: EpochCause }
        [epoch, cause] => "takes config epoch {epoch}: {cause}";
    /// A member sent the largest possible epoch. Every node needs `CLUSTER RESET HARD`.
    "epochs-exhausted" Warn EpochsExhausted [] => "there is no later epoch";
    /// Slots changed hands, in our table.
    "slots-moved" Info SlotsMoved { to: NodeId, count: u32, epoch: Epoch }
        [to, count, epoch] => "{count} slots go to {to:.8} by epoch {epoch}";
    /// Slots were assigned or freed here by command.
    "slots-edited" Info SlotsEdited { assigned: u32, freed: u32 }
        [assigned, freed] => "slots: {assigned} assigned, {freed} freed";
    /// This node has lost slots to another master, and deletes any keys in them.
    "slots-dirty" Warn SlotsDirty { count: u32 } [count] => "deletes what {count} lost slots held";
    /// A node claims slots that another owns by a later epoch, and was told so.
    "stale-claim" Info StaleClaim { by: NodeId, owner: NodeId }
        [by, owner] => "tells {by:.8} that its slots are {owner:.8}'s";
    /// The cluster has gone down, or come back.
    "state" Warn StateChanged { state: ClusterState } [state] => "cluster {state}";
    /// We will stand for election.
    "election-planned" Info ElectionPlanned { after: Duration, rank: u32, manual: bool }
        [after, rank, manual] => "stands for election {}",
            if *manual { "at once".into() } else { format!("in {after}, rank {rank}") };
    /// We stand for election.
    "election" Info ElectionStarted { epoch: Epoch, needed: u32 }
        [epoch, needed] => "asks for {needed} votes in epoch {epoch}";
    /// We were given a vote.
    "vote-received" Info VoteReceived { of: NodeId, votes: u32, needed: u32 }
        [of, votes, needed] => "{of:.8} votes for us: {votes} of {needed}";
    /// This replica got too few votes. If that repeats, too few masters are reachable.
    "election-expired" Warn ElectionExpired { epoch: Epoch, votes: u32, needed: u32 }
        [epoch, votes, needed] => "lost epoch {epoch}: {votes} of {needed} votes";
    /// We do not stand although our master failed.
    "election-barred" Info ElectionBarred { why: NoElectionCause }
        [why] => "does not stand for election: {why}";
    /// We gave our vote.
    "vote" Info VoteGranted { to: NodeId, epoch: Epoch } [to, epoch] => "votes for {to:.8} in epoch {epoch}";
    /// We did not.
    "vote-refused" Info VoteRefused { to: NodeId, why: NoVote } [to, why] => "no vote for {to:.8}: {why}";
    /// We are a master now, with our master's slots.
    "promoted" Info Promoted { epoch: Epoch, votes: u32 }
        [epoch, votes] => "is master by epoch {epoch} with {votes} votes";
    /// We replicate a master now.
    "follows" Info Follows { master: NodeId, cause: FollowCause }
        [master, cause] => "replicates {master:.8}: {cause}";
    /// The witness has no slot, and so no vote. Give it one.
    "vote-lost" Warn VoteLost { to: NodeId }
        [to] => "has no slot and no vote any more: {to:.8} took the last";
    /// A manual failover began here.
    "manual" Info ManualStarted { how: FailoverMode } [how] => "manual failover ({how})";
    /// Our replica takes over: clients' writes wait.
    "manual-paused" Info ManualPaused { replica: NodeId }
        [replica] => "holds writes for {replica:.8} to take over";
    /// A `CLUSTER FAILOVER` timed out. Repeat it.
    "manual-expired" Warn ManualExpired [] => "manual failover not done in time";
    /// The witness cannot write its state file, and does not vote. Free some disk space.
    "save-failed" Warn SaveFailed { error: FileError }
        [error] => "cannot save its state: {error}; it does not vote until it can";
    /// The state file can be written again.
    "save-recovered" Info SaveRecovered [] => "saves its state again";
    /// A member sent invalid data, and was disconnected.
    "frame-refused" Warn FrameRefused { from: Option<IpAddr>, error: DecodeError }
        [from] => "unreadable stream{}: {error}", if_any(" from ", *from);
    /// A packet says something it may not; it is dropped.
    "packet-refused" Debug PacketRefused { of: Option<NodeId>, why: PacketProblem }
        [of, why] => "packet{} dropped: {why}", of.map_or(String::new(), |of| format!(" of {of:.8}"));
    /// No more nodes are accepted. Look for a hostile member.
    "table-full" Warn TableFull { nodes: u32 } [nodes] => "knows {nodes} nodes and takes no more";
    /// A client's stream cannot be read; it is closed.
    "client-refused" Info ClientRefused [] => "a client's stream cannot be read";
    /// Replication from our master began.
    "replicating" Info Replicating { master: NodeId, offset: u64 }
        [master, offset] => "replicates {master:.8} from offset {offset}";
    /// Replication from our master ended.
    "replication-lost" Info ReplicationLost { master: NodeId }
        [master] => "lost the replication link to {master:.8}";
    /// The node was reset by command.
    "reset" Info Reset { hard: bool } [hard] => "reset: {}", if *hard { "a new node" } else { "alone" };
    /// The clock jumped: the host slept.
    "woke" Info Woke { slept: Duration } [slept] => "the host slept for {slept}";
    /// The witness owns slot 0, which confuses some clients. Give it another instead.
    "first-slot" Warn FirstSlotGiven [] =>
        "owns slot 0: some clients ask its owner which commands the cluster has; give this node another slot";
    /// A replica has migrated to the witness. Run the command in the line.
    "replicated" Warn Replicated { by: NodeId, at: Option<SocketAddr>, back_to: Option<NodeId> }
        [by, at, back_to] => "{by:.8} replicates this node, which has no data{}", way_back(*at, *back_to);
    /// Others find this node's ID at another address. Restart a clone with an empty `dir`, or set `announce-ip`.
    "name-elsewhere" Warn NameElsewhere { ip: IpAddr, bus_port: u16 } [ip, bus_port] =>
        "others find this node's name at {ip}@{bus_port} too: another process runs with a copy of its \
         state file, or `announce-ip` is missing";
    /// A member sends what this version does not know; it is ignored. Told once for each kind.
    "not-known" Info NotKnown { of: NodeId, what: UnknownFeature }
        [of, what] => "{of:.8} sends what this version does not know, and it is ignored: {what}";
    /// Another node keeps reconnecting, as if this one had a clone. See `name-elsewhere`.
    "name-twice" Warn NameTwice { own: Option<IpAddr> } [own] =>
        "others connect to this node again and again, as if it were in two places: another process \
         seems to run with a copy of its state file{}", if_any("; this one is at ", *own);
    /// Other nodes accept no connection. Open their bus ports, or behind a proxy set their `cluster-announce-ip`.
    "not-reached" Warn NotReached { nodes: u32, first: SocketAddr } [nodes, first.ip()] =>
        "hears {nodes} of the nodes without reaching them, the first at {first}: behind a proxy, set \
         `cluster-announce-ip` at every node; otherwise open their bus ports to this host";
    /// A vote had to use the candidate's own connection. See `not-reached`.
    "vote-detoured" Warn VoteDetoured { to: NodeId }
        [to] => "{to:.8} does not hear this node: the vote goes back on its own link";
    /// Other nodes have hostnames. Set `announce-hostname`.
    "hostname-missing" Warn HostnameMissing [] =>
        "other nodes have hostnames: set `announce-hostname`. Until then an IPv4 address stands in for it";
    /// Other nodes require a login. Set `requirepass`.
    "password-missing" Warn PasswordMissing [] =>
        "the masters restrict clients without a login, so this node does too: set `requirepass` and restart it";
    /// The witness owns several slots. Move all but one away.
    "slots-without-keys" Warn SlotsWithoutKeys { slots: u32 } [slots] =>
        "owns {slots} slots and stores no keys, so writes to them fail: move all but one to other \
         masters with `redis-cli --cluster reshard`";
    /// The vote or a failover is at risk. Follow the advice in the line.
    "vote-problem" Warn VoteAtRisk { problem: VoteProblem } [problem] =>
        "{}{problem}", if problem.costs_the_vote() { "this witness's vote does not count: " } else { "" };
    /// The problems that were logged are over.
    "vote-counts" Info VoteCounts [] => "this witness's vote counts, and it has no problems";
    /// The masters' node timeout is used from now on.
    "timeout-adopted" Info TimeoutAdopted { timeout: Duration }
        [timeout] => "adopts the masters' node timeout of {timeout}";
    /// A node has not connected since the handshake.
    "meet-repeated" Debug MeetRepeated { id: NodeId } [id] => "{id:.8} has never connected: sends MEET again";
    /// No master is trusted with passwords. Set `data-nodes`.
    "data-nodes-missing" Warn DataNodesMissing { master: SocketAddr } [master] =>
        "refuses the logins of your Redis users, because no master may be sent passwords: list all Redis \
         nodes, such as {}, in `data-nodes`, and restart this node", master.ip();
    /// A master refuses this node's login or queries. Check `requirepass` and `data-node-user`.
    "query-refused" Warn QueryRefused { master: SocketAddr } [master] =>
        "{master} refuses this node's queries, so its users may be refused pub/sub here: `data-node-user` must \
         have the password `requirepass` there, and be allowed ACL DRYRUN, CONFIG GET and CLUSTER SLOTS";
    /// Clients were disconnected because their login or permissions are no longer confirmed.
    "access-revoked" Info AccessRevoked { clients: u32 } [clients] =>
        "disconnected {clients} clients whose login or permissions the masters no longer confirm";
    /// A client has connected to an address that is not served without a password. Set `requirepass`, if it is yours.
    "client-denied" Warn ClientDenied { from: IpAddr, local: IpAddr } [from, local] =>
        "turns away clients such as {from}, because it does not serve {local} without a password. To serve them, set \
         `requirepass` or `protected-mode = false`";
    /// The witness has refused a slot. Follow the advice in the line.
    "slot-refused" Warn SlotRefused { slot: u16, harm: SlotHarm } [slot, harm] => "refuses slot {slot}: {harm}";
    /// The witness has accepted a slot without knowing whether that does harm. See the problem `settings-unknown`.
    "slot-unchecked" Warn SlotUnchecked { slot: u16, node: SocketAddr } [slot, node] =>
        "accepts slot {slot}, but {}", VoteProblem::SettingsUnknown { node: *node };
    /// The other nodes' answers show that the witness can take a slot.
    "slot-accepted" Info SlotAccepted { slot: u16, owner: NodeId } [slot, owner] =>
        "accepts slot {slot} of {owner:.8}: it is empty, and the nodes' settings allow it";
}

/// The address behind these words, or nothing.
fn if_any(words: &str, ip: Option<IpAddr>) -> String {
    ip.map_or(String::new(), |ip| format!("{words}{ip}"))
}

/// The command that gives the replica at this address its master again, if both are known.
fn way_back(replica: Option<SocketAddr>, master: Option<NodeId>) -> String {
    let (Some(at), Some(master)) = (replica, master) else { return String::new() };
    format!("; send it back: redis-cli -h {} -p {} cluster replicate {master}", at.ip(), at.port())
}
