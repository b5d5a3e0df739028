//! The simulator: a discrete-event world that drives any
//! [`Machine`](standin_core::machine::Machine) through faults, and judges what it does.
//!
//! Reading order: [`world`] (hosts, networks and their faults; knows no protocol), [`kit`] (what
//! a protocol brings), [`check`] (what must hold), [`plan`] (what a seed expands to), [`run`]
//! (one run), [`trace`], [`outcome`], [`scenario`] (a plan written by a person), [`campaign`]
//! (many seeds), [`shrink`] (what a failure needs), [`snapshots`] (any moment of a run), [`recording`] and [`page`] (a run to
//! look at), [`cli`] (all of it from a command line), then the
//! kits: [`cluster`], [`ctdb`], [`gossip`], and [`rehearsal`]. For a protocol of your own: [`peer`], [`replayed`], [`history`], [`test`](mod@test).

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
#[cfg(feature = "protocols")]
pub mod gossip;
pub mod history;
pub mod kit;
#[cfg(feature = "protocols")]
mod kit_helpers;
#[cfg(feature = "protocols")]
pub mod membership;
pub mod outcome;
pub mod page;
pub mod panics;
pub mod peer;
pub mod plan;
pub mod recording;
#[cfg(feature = "protocols")]
pub mod rehearsal;
pub mod replayed;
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
