//! The simulator with the cluster kit alone, which `cargo xtask sim --protocol cluster` builds.

use std::process::ExitCode;

fn main() -> ExitCode {
    // Without `--protocol`, a command that a report prints would simulate CTDB.
    standin_sim_engine::cli::main("cargo xtask", &[standin_sim_cluster::protocol().always_named()])
}
