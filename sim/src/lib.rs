//! The simulator: a deterministic, discrete-event world that runs any
//! [`Machine`](standin_core::machine::Machine) under faults and checks its invariants.
//!
//! | modules, in reading order | job |
//! |---|---|
//! | [`world`] | hosts, kernels, TCP, networks, disks, locks and their faults; knows no protocol |
//! | [`kit`], [`check`] | what a protocol supplies to the simulator, called its *kit*; invariants |
//! | [`plan`] | expands a seed into a cluster, settings and faults |
//! | [`run`], [`trace`], [`outcome`] | one run of a plan, its trace and hash, its verdict; `explanation` adds what reports say about it |
//! | [`scenario`] | a plan written by hand |
//! | [`campaign`], [`shrink`] | many seeds; reducing a failure to the faults that it needs; `reruns` tests its causes, and `cutoff` ends a run early |
//! | [`snapshots`], [`branches`] | any moment of a run; when a failure became certain, and the nearest run that passes |
//! | [`recording`], [`page`] | a run's states and faults over time; the HTML page that shows them; `picture` draws them as SVG |
//! | [`cli`] | a command line for any protocol |
//! | [`cluster`], [`ctdb`], [`gossip`] | the kits of Standin's three machines; `kit_helpers` has what they share |
//! | [`rehearsal`] | `standin rehearse`: what can break in one cluster, what clients would see, and which changes help |
//! | `incident` | `standin replay`: recordings of real daemons, run again and compared |
//! | [`membership`] | compares ways for nodes to discover each other |
//! | [`peer`], [`replayed`], [`history`], [`test`](mod@test) | for your own protocol: a simpler interface, machines that are not `Clone`, linearizability, seeds in `cargo test` |
//!
//! This crate lists the stable items of the crates below `sim/`, and has the code that needs several of them.

#[cfg(feature = "protocols")]
mod compat;
#[cfg(all(feature = "cli", feature = "protocols"))]
mod incident;
#[cfg(feature = "protocols")]
pub mod membership;
#[cfg(feature = "protocols")]
pub mod rehearsal;

pub use standin_core;
#[doc(inline)]
pub use standin_sim_engine::{
    branches, campaign, check, history, kit, outcome, page, panics, peer, plan, recording, replayed, run,
    scenario, shrink, snapshots, test, trace, world,
};

/// The command line of a simulator: [`main`](cli::main) is all that a program for your own protocol needs.
#[cfg(feature = "cli")]
pub mod cli {
    pub use standin_sim_engine::cli::{
        BAD_FILE, CRASH, EXIT_STATUS, Program, Protocol, Refusal, Scenario, Sim, USAGE, campaign, main,
        option_values, output_file, print, program, report, wall_clock,
    };
    #[doc(hidden)]
    pub use standin_sim_engine::cli::{file, many, show, values, wall};

    #[cfg(feature = "protocols")]
    pub use crate::incident::command::Replay;
}

/// The kit for a cluster that `standin.toml` configures.
#[cfg(feature = "protocols")]
pub mod cluster {
    pub use standin_sim_cluster::{Action, ClusterKit, Fact};
}

/// The kit for CTDB.
#[cfg(feature = "protocols")]
pub mod ctdb {
    pub use standin_sim_ctdb::{
        Cluster, CtdbKit, Public, check, facts, figures, interface_script, problem, verbs,
    };

    pub use crate::compat::rehearsal;
}

/// The kit for Redis Cluster.
#[cfg(feature = "protocols")]
pub mod gossip {
    pub use standin_sim_gossip::{Cluster, GossipKit, check, facts, verbs};
}
