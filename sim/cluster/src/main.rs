//! The simulator with the cluster kit alone, which `cargo xtask sim` builds if it needs no other.

use std::process::ExitCode;

fn main() -> ExitCode {
    // Without a `protocol` line, `standin-sim` would read a printed scenario as CTDB's.
    standin_sim_engine::cli::main("cargo xtask", &[standin_sim_cluster::protocol().always_named()])
}
