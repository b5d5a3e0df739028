//! The simulator without any protocol: the world, runs, scenarios, campaigns and the command line. The documentation of
//! `standin-sim` lists the modules.
//!
//! **This crate is internal, and promises no stability.** Depend on `standin-sim`, which re-exports its stable items.

// The large generic functions through which a run is entered are `#[inline(never)]`. Other crates then call the optimised
// copy in the protocol's crate, instead of compiling the whole engine again.

// What only the command line uses.
#![cfg_attr(not(feature = "cli"), allow(dead_code))]

pub mod branches;
#[doc(hidden, alias = "internal")]
pub mod bursts;
pub mod campaign;
pub mod check;
mod circumstances;
#[cfg(feature = "cli")]
pub mod cli;
mod cutoff;
#[doc(hidden, alias = "internal")]
pub mod episodes;
#[doc(hidden, alias = "internal")]
pub mod explanation;
#[doc(hidden, alias = "internal")]
pub mod fan_out;
pub mod history;
mod interned;
pub mod kit;
#[doc(hidden, alias = "internal")]
pub mod kit_helpers;
pub mod outcome;
pub mod page;
pub mod panics;
pub mod peer;
mod picture;
pub mod plan;
pub mod recording;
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
#[doc(hidden, alias = "internal")]
pub mod units;
pub mod world;

/// `test_protocol` is shared with the tests of `standin-sim`, so it refers to this crate by name.
#[cfg(test)]
extern crate self as standin_sim_engine;
