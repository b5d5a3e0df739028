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

// What only the command line and the built-in protocols use.
#![cfg_attr(not(all(feature = "cli", feature = "protocols")), allow(dead_code))]

pub mod branches;
pub mod campaign;
pub mod check;
#[cfg(feature = "cli")]
pub mod cli;
#[cfg(feature = "protocols")]
pub mod cluster;
mod compat;
#[cfg(feature = "protocols")]
pub mod ctdb;
mod cutoff;
mod explanation;
#[cfg(feature = "protocols")]
pub mod gossip;
pub mod history;
#[cfg(all(feature = "cli", feature = "protocols"))]
mod incident;
mod interned;
pub mod kit;
#[cfg(feature = "protocols")]
mod kit_helpers;
#[cfg(feature = "protocols")]
pub mod membership;
pub mod outcome;
pub mod page;
pub mod panics;
pub mod peer;
mod picture;
pub mod plan;
pub mod recording;
#[cfg(feature = "protocols")]
pub mod rehearsal;
pub mod replayed;
mod reruns;
pub mod run;
pub mod scenario;
pub mod shrink;
pub mod snapshots;
pub mod test;
#[cfg(test)]
mod test_protocol;
pub mod trace;
pub mod world;

pub use standin_core;

/// So that a file of tests can be shared with the program, which knows this library by name.
#[cfg(test)]
extern crate self as standin_sim;
