//! A deterministic simulator for distributed systems. It runs your protocol's code on simulated hosts, networks and disks, injects
//! crashes, power losses and partitions, and checks your invariants. One seed always gives the same run, and a failure is shrunk to the
//! few faults that it needs.
//!
//! ```toml
//! [dev-dependencies]
//! standin-sim = { path = "../standin/sim", default-features = false }
//!
//! [profile.test]
//! opt-level = 2    # without this, seeds take 25 times as long
//! ```
//!
//! # A complete test
//!
//! A [`Peer`](peer::Peer) is one process, from its start to its crash. It acts only through its [`Host`](peer::Host).
//! [`DenseKit`](peer::DenseKit) runs a cluster of them under many short faults, and [`test::seeds`] does that once for each seed.
//! A *planted bug* is one that you switch on to see that the tests find it.
//!
//! ```test_harness
#![doc = include_str!("../tests/simulator/guide_example.rs")]
//! ```
//!
//! # When a seed fails
//!
//! The test prints the violated invariant, and a *scenario*: the few faults that the failure needs, as text. `STANDIN_SEED=7 cargo test`
//! prints the [trace](mod@test) of that run, with your [events](peer::Host::report) and those of the `tracing` crate. `STANDIN_HTML=run.html` draws it.
//! Once you have fixed the bug, pass the scenario to [`test::scenario`], so that it stays fixed.
//!
//! Your code must be deterministic. Take time and random numbers from the host, and do not iterate over a `HashMap`. Tests warn if
//! a seed does not repeat.
//!
//! # Where to go on
//!
//! | module | for |
//! |---|---|
//! | [`peer`] | messages, timers, files, invariants and faults |
//! | [`history`] | linearizability: a register, or a model of your own |
//! | [`test`](mod@test) | seeds and scenarios in `cargo test` |
//! | [`cli`] | a command line, with campaigns on all cores (feature `cli`) |
//!
//! A protocol that needs raw TCP streams, IP addresses or scripts implements [`Machine`](standin_core::machine::Machine) instead of
//! `Peer`, with a [`kit`] that builds its [`world`] and with checkers from [`check`]. The example `lease` does that. [`plan`],
//! [`campaign`], [`scenario`] and [`outcome`] run seeds and scenarios from your own code.

#[cfg(all(feature = "cli", feature = "protocols"))]
mod incident;
#[cfg(feature = "protocols")]
#[doc(hidden)]
pub mod membership;
#[cfg(feature = "protocols")]
#[doc(hidden)]
pub mod rehearsal;

pub use standin_core;
// Types of the stable modules have fields and arguments from these.
#[doc(inline)]
pub use standin_sim_engine::{
    campaign, check, history, kit, outcome, peer, plan, replayed, scenario, test, world,
};
#[doc(hidden)]
pub use standin_sim_engine::{recording, run, trace};

#[cfg(all(feature = "cli", feature = "protocols"))]
#[doc(hidden)]
pub use self::incident::command::Replay;

/// The command line of a simulator: [`main`](cli::main) is all that a program for your own protocol needs.
///
/// ```no_run
/// # use standin_sim::cli::{self, Protocol};
/// # use standin_sim::peer::{DenseKit, Peer};
/// # fn example<Node: Peer>() -> std::process::ExitCode {
/// cli::main("cargo run --release --", &[Protocol::of::<DenseKit<Node>>()])
/// # }
/// ```
///
/// `sim --seeds 1000` then runs a campaign on all cores, `sim --seed 7 --shrink` shrinks a failure, and `--help` lists the rest.
#[cfg(feature = "cli")]
pub mod cli {
    pub use standin_sim_engine::cli::{Protocol, main};
}
