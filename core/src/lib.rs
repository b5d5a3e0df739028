//! The logic of Standin, a virtual IP failover daemon, as state machines that do no I/O.
//!
//! A [`Machine`](machine::Machine) gets inputs, such as a message or the passing of time, and returns effects, such as "send this" or
//! "add that address". It reads no clock, socket or file itself. So the same code runs on real hosts, with the `Driver` of
//! `standin-node`, and under faults in `standin-sim`, whose front page has a complete example.
//!
//! | module | content |
//! |---|---|
//! | [`machine`], [`host`] | the sans-IO interface, and what a machine may ask of its host |
//! | [`time`], [`timers`], [`rng`], [`sorted`] | deterministic time, timers, random numbers and collections |
//! | [`bytes`], [`text`] | parsing messages and files |
//! | [`cluster`], [`leases`] | a node of a `standin.toml` cluster, and its majority leases |
//! | [`ctdb`], [`gossip`] | a CTDB node, and a Redis Cluster node |
//! | [`address_options`], [`plants`] | how the kernel keeps an address; bugs that tests can switch on |
//!
//! The crate is `no_std`, and re-exports the stable items of several internal crates.
#![no_std]
#![forbid(unsafe_code)]

#[cfg(feature = "protocols")]
#[doc(hidden)]
pub use standin_base::address_syntax;
#[doc(inline)]
pub use standin_base::{address_options, bytes, host, machine, plants, rng, sorted, text, time, timers};
#[cfg(feature = "protocols")]
#[doc(hidden, alias = "internal")]
pub use standin_base::{defence, fencing};

/// Majority leases, which decide which node may hold an address.
#[cfg(feature = "protocols")]
pub mod leases {
    pub use standin_leases::{
        Config, Effect, Input, Leases, Member, Members, Plant, Plants, lists, membership, message, node_list,
        node_list_file, relative, timing,
    };
}

/// The cluster machine: one node of a cluster that `standin.toml` configures.
#[cfg(feature = "protocols")]
pub mod cluster {
    pub use standin_cluster::{
        AddressConfig, AddressStatus, Alarm, AnnouncementPart, BEACON_BYTES_MAX, BEACON_ETHER_TYPE,
        BEACON_MAGIC, Beacon, BeaconStatus, CONNECTIONS_MAX, CheckConfig, CheckStatus, ClaimAction,
        ClaimOptions, ClaimResult, ClaimState, ClaimStatus, Cluster, CommandEnd, Config, Connection,
        ConnectionCounts, Done, Fact, FailingCheck, Fence, FileProbe, FlagsCause, GatewayProbe, HeldBack,
        HolderCheckConfig, HookConfig, HostList, HostName, HttpProbe, InterfaceStatus, Job, KeyStatus,
        LastMove, LinkConfig, LinkRoutes, Maintenance, MoveRecord, MoveStage, NodeFlags, NodeName,
        NodeStatus, Notice, Order, OtherHolder, PATHS_MAX, PEER_PORT, PORT, PRIORITY_DEFAULT, PathStatus,
        PeerKey, Probe, Problem, ProgramProbe, Redactor, Remark, RemarkKind, Request, RequestId,
        RequestOrigin, Response, Risk, RouteFailure, RouteFinding, RouteQuery, RouteSet, RouterState,
        RouterStatus, SCORES, Score, ServiceOutage, ServiceState, ServiceStatus, SharedFailure, Startup,
        Status, TimingProfile, TimingStatus, UnitState, Warning, is_peer_port, plan, problem_kinds,
        rounded_up, summarise,
    };
    #[doc(hidden, alias = "internal")]
    pub use standin_cluster::{
        FenceInstructor, HolderAnswer, PlannedWait, PrivateText, Renumbering, START_PROVEN_AFTER,
        ScenarioSettings, dead_service, planned_waits,
    };
    pub use standin_ctdb_tools::WithCtdbTools;
}

/// The machine that replaces CTDB's `ctdbd`.
#[cfg(feature = "protocols")]
pub mod ctdb {
    pub use standin_ctdb::{
        CHECK_OUTPUT, Ctdb, DatabaseView, EVENTS, HOST_STATE, MOVES_OF, Order, PublicView, RecordView,
        config, files, has_script_place_address, ipalloc, moves, notice, plant, tunables, types, wire,
    };
}

/// The machine of a Redis Cluster node.
#[cfg(feature = "protocols")]
pub mod gossip {
    pub use standin_gossip::{
        BUS, CLIENTS, Config, Gossip, Names, Notice, Order, TLS_CLIENTS, config, data_nodes, machine,
        nodes_conf, notice, password, plant, resp, rules, slots, table, traffic, types, wire,
    };
}
