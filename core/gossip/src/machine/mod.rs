//! The gossip machine's state and constructor. A file calls only the files listed before it.
//!
//! | files, lowest layer first | job |
//! |---|---|
//! | `mod.rs` | all of the machine's state |
//! | `wall_clock.rs` `registers.rs` `failover_attempt.rs` `manual_failover.rs` | self-contained values: the time of day, simulated data, an election attempt, a manual failover |
//! | `denied.rs` `aux_fields.rs` | Redis' error messages; a node's auxiliary fields in `nodes.conf` |
//! | `cluster_state.rs` `large_clusters.rs` | whether the cluster is up; fewer and smaller messages in large clusters |
//! | `persistence.rs` | saves `nodes.conf` before any message that depends on it is sent |
//! | `client_networks.rs` | the local addresses at which clients are served without a password |
//! | `redis_settings.rs` | the other nodes' settings with which a witness's slot does harm |
//! | `connections.rs` | bus connections: connecting, binding to a node, closing, framing |
//! | `send.rs` `heartbeat.rs` | headers and broadcasts; PING, PONG and MEET with their gossip entries |
//! | `reachability.rs` `data_files.rs` | proxies and missing hostnames; the data files of a simulated Redis |
//! | `membership.rs` `startup.rs` | adding, removing and blacklisting nodes; reading `nodes.conf` and opening ports |
//! | `register_replication.rs` `addresses.rs` `handshake.rs` | replication of simulated data; nodes' addresses; the handshake with a new node |
//! | `roles.rs` `slot_ownership.rs` | masters and their replicas; slots, epochs and UPDATE |
//! | `failure_reports.rs` `received_gossip.rs` | failure reports, setting and clearing FAIL; gossip about third nodes |
//! | `failover.rs` `votes.rs` `replica_migration.rs` | a replica replaces its master; this node's vote; replicas that move to another master |
//! | `vote_status.rs` | whether a witness's vote counts |
//! | `cut_replicas.rs` | replicas that do not reach their master |
//! | `layout_risks.rs` | layouts in which one loss prevents a failover |
//! | `unknown_features.rs` `receive.rs` | what later Redis versions send; handling one packet, in Redis' order |
//! | `cron.rs` | ten times a second: connect, ping and mark silent nodes as PFAIL, visiting only nodes with work due |
//! | `admin.rs` `inspection.rs` | operators' changes; read-only access for traces and checkers |
//! | `inputs.rs` | receives each input and finishes its deferred work (Redis' `beforeSleep`); the only caller of `commands/` |

mod addresses;
mod admin;
mod aux_fields;
mod client_networks;
mod cluster_state;
mod connections;
mod cron;
mod cut_replicas;
mod data_files;
mod denied;
mod failover;
mod failover_attempt;
mod failure_reports;
mod handshake;
mod heartbeat;
mod inputs;
mod inspection;
mod large_clusters;
mod layout_risks;
mod manual_failover;
mod membership;
mod persistence;
mod reachability;
mod receive;
mod received_gossip;
mod redis_settings;
mod register_replication;
mod registers;
mod replica_migration;
mod roles;
mod send;
mod slot_ownership;
mod startup;
mod unknown_features;
mod vote_status;
mod votes;
mod wall_clock;

use alloc::vec::Vec;

use fixedbitset::FixedBitSet;
use standin_base::host::Spent;
use standin_base::machine::{LinkId, Outbox};
use standin_base::rng::Rng;
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_base::timers::{Timer, Timers};

use self::addresses::AddressReport;
pub(super) use self::admin::SetSlot;
pub(super) use self::client_networks::ServedAddresses;
use self::cluster_state::ClusterHealth;
pub use self::denied::Denied;
use self::failover_attempt::Election;
use self::manual_failover::ManualFailover;
use self::persistence::StateWriter;
pub(super) use self::redis_settings::{NodeSettings, SettingsReport, UncountedSlot};
use self::register_replication::Replication;
pub use self::registers::Register;
use self::registers::Registers;
use self::startup::Boot;
use self::wall_clock::WallClock;
use super::bus_links::BusLinks;
use super::commands::{Clients, PeerQuestions};
use super::config::Config;
use super::data_nodes::DataNodes;
use super::table::{Address, Ix, Names, Node, Table, When};
use super::traffic::Traffic;
use super::types::{Epoch, NodeFlags, NodeId};

/// A member of a Redis Cluster.
///
/// The first input is [`Input::Wake`]: the machine then asks for its state file and its ports. Carry out the
/// effects of each input in order, pass answers and connection events on as further inputs, and wake the
/// machine at [`Machine::next_deadline`].
///
/// `now` counts from the machine's start and never goes back. The time of day, which other nodes are told, comes
/// as [`Fact::TimeOfDay`].
///
/// [`Input::Wake`]: standin_base::machine::Input::Wake
/// [`Machine::next_deadline`]: standin_base::machine::Machine::next_deadline
/// [`Fact::TimeOfDay`]: standin_base::host::Fact::TimeOfDay
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Gossip {
    pub(super) config: Config,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) data_nodes: DataNodes,
    /// Whether the masters are asked for their settings even if `config` adopts none.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) surveys: bool,
    pub(super) table: Table,
    pub(super) current_epoch: Epoch,
    pub(super) last_vote: Epoch,
    boot: Boot,
    pub(super) wall: WallClock,
    /// Processor time and memory of the daemon, if the host reports them.
    pub(super) spent: Option<Spent>,
    pub(super) links: BusLinks,
    pub(super) clients: Clients,
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(super) questions: PeerQuestions,
    #[cfg_attr(feature = "serde", serde(skip))]
    pub(super) redis_settings: redis_settings::RedisSettings,
    #[cfg_attr(feature = "serde", serde(default))]
    bus_addresses: client_networks::BusAddresses,
    #[cfg_attr(feature = "serde", serde(default))]
    reachability: reachability::Reachability,
    #[cfg_attr(feature = "serde", serde(default))]
    data_file: data_files::DataFile,
    #[cfg_attr(feature = "serde", serde(default))]
    vote_status: vote_status::VoteStatus,
    /// Votes that wait until they are on disk.
    #[cfg_attr(feature = "serde", serde(default))]
    unsaved_votes: Vec<votes::UnsavedVote>,
    pub(super) traffic: Traffic,
    /// What this input leaves to be done before it ends.
    todo: Todo,
    state_writer: StateWriter,
    /// Bytes that are sent once this input is over, or once the state is saved.
    staged: Vec<(LinkId, Vec<u8>)>,
    health: ClusterHealth,
    election: Election,
    manual: ManualFailover,
    pub(super) data: Registers,
    pub(super) replication: Replication,
    /// Slots on their way to another, and on their way to us.
    pub(super) migrating: SortedMap<u16, Ix>,
    pub(super) importing: SortedMap<u16, Ix>,
    /// Forgotten nodes, and until when gossip does not bring them back.
    blacklist: SortedMap<NodeId, Instant>,
    address_report: Option<AddressReport>,
    /// When another node last told of us at the address that we take for ours.
    confirmed: When,
    /// When we last told that another process seems to have our name.
    name_twice: When,
    /// Ticks so far.
    ticks: u64,
    /// And those until which the cluster counts as growing.
    grows_until: u64,
    /// Nodes in PFAIL at the last tick, and those suspected since.
    suspects: Vec<Ix>,
    /// How many of them there were at the last tick.
    suspects_seen: usize,
    /// Nodes that the message being made already tells of: a bit for each place of the table.
    #[cfg_attr(feature = "serde", serde(skip))]
    named: FixedBitSet,
    /// The same nodes in order; kept so that its memory is used again.
    #[cfg_attr(feature = "serde", serde(skip))]
    chosen: Vec<Ix>,
    rng: Streams,
    timers: Timers<Wake>,
    /// The machine has asked to end; nothing is heard any more.
    over: bool,
}

/// One stream of numbers a concern.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Streams {
    ids: Rng,
    shards: Rng,
    gossip: Rng,
    pings: Rng,
    election: Rng,
}

bitflags::bitflags! {
    /// What an input leaves to be done before it ends.
    #[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub(super) struct Todo: u8 {
        /// Look whether the cluster is served.
        const STATE = 1;
        /// Take the next step of an election.
        const ELECTION = 2;
        /// Save the state within a second.
        const SAVE = 4;
        /// Save the state at once, and before anything that depends on it is sent.
        const SYNC = 8;
        /// Take the next step of a manual failover.
        const MANUAL = 16;
        /// Check that the addresses which clients have connected to are still served.
        const CLIENTS = 32;
    }
}

/// What wakes the machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Wake {
    /// The tick, ten a second.
    Cron,
    /// Changes that are not urgent are saved.
    Save,
}

impl Timer for Wake {
    fn why(&self) -> &'static str {
        match self {
            Self::Cron => "cron",
            Self::Save => "save",
        }
    }
}

/// What the operator's side can say outside the wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Order {
    /// Stop in order (SIGTERM): the state is saved first.
    Stop,
}

/// Where others are told that we are.
pub(super) fn announced(config: &Config) -> Address {
    Address {
        ip: config.announce_ip,
        port: config.announced_port(),
        bus_port: config.announced_bus_port(),
        plain_port: config.announced_plain_port(),
    }
}

/// The exit status of a wrong configuration or state file (`EX_CONFIG`).
pub const EXIT_CONFIG: u8 = 78;
/// The tick.
pub(super) const TICK: Duration = Duration::from_millis(100);

pub(super) type Out<'a> = &'a mut Outbox<Gossip>;

impl Gossip {
    /// A node that has not started yet. From the seed it draws its name, should it need one, which
    /// nodes to ping and gossip about, and its election delays.
    #[must_use]
    pub fn new(config: Config, seed: u64) -> Self {
        Self::among(config, seed, Names::new(Rng::new(seed, 6).bits()))
    }

    /// The same, one of many in this process: they look names up in one dictionary.
    #[must_use]
    pub fn among(config: Config, seed: u64, names: Names) -> Self {
        let mut ids = Rng::new(seed, 1);
        let address = announced(&config);
        let flags = NodeFlags::MYSELF | NodeFlags::MASTER;
        let mut me = Node::new(NodeId::random(&mut ids), flags, address, Instant::START);
        let mut shards = Rng::new(seed, 7);
        me.shard_id = Some(NodeId::random(&mut shards).into());
        Self {
            table: Table::new(me, names),
            current_epoch: Epoch(0),
            last_vote: Epoch(0),
            boot: Boot::Unborn,
            wall: WallClock(0),
            spent: None,
            links: BusLinks::new(),
            clients: Clients::default(),
            questions: PeerQuestions::default(),
            redis_settings: redis_settings::RedisSettings::default(),
            bus_addresses: client_networks::BusAddresses::default(),
            reachability: reachability::Reachability::default(),
            data_file: data_files::DataFile::default(),
            vote_status: vote_status::VoteStatus::default(),
            unsaved_votes: Vec::new(),
            data_nodes: DataNodes::default(),
            surveys: false,
            traffic: Traffic::default(),
            todo: Todo::empty(),
            state_writer: StateWriter::default(),
            staged: Vec::new(),
            health: ClusterHealth::default(),
            election: Election::default(),
            manual: ManualFailover::default(),
            data: Registers::new(seed),
            replication: Replication::default(),
            migrating: SortedMap::new(),
            importing: SortedMap::new(),
            blacklist: SortedMap::new(),
            address_report: None,
            confirmed: When::NEVER,
            name_twice: When::NEVER,
            ticks: 0,
            grows_until: 0,
            suspects: Vec::new(),
            suspects_seen: 0,
            named: FixedBitSet::new(),
            chosen: Vec::new(),
            rng: Streams {
                ids,
                shards,
                gossip: Rng::new(seed, 2),
                pings: Rng::new(seed, 3),
                election: Rng::new(seed, 4),
            },
            timers: Timers::new(),
            over: false,
            config,
        }
    }

    /// The same node, which queries the nodes with data in this way.
    #[must_use]
    pub fn with_data_nodes(self, data_nodes: DataNodes) -> Self {
        Self { data_nodes, surveys: true, ..self }
    }
}
