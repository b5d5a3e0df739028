//! `cargo xtask cluster`, `cargo xtask chaos`, and those subcommands of `cargo xtask bench` that measure real daemons.

use std::ffi::OsString;
use std::process::exit;

use standin_bench::{bench, chaos, cluster, parse};
use xtask::root;

#[derive(clap::Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask")]
enum Command {
    /// Create, break and watch a cluster of real daemons in network namespaces.
    Cluster(cluster::Args),
    /// Inject random, overlapping faults into a cluster of real daemons.
    Chaos(chaos::Args),
}

fn main() {
    let line: Vec<OsString> = std::env::args_os().collect();
    if line.get(1).is_some_and(|command| command == "bench") {
        exit(bench::run(&root(), &line[2..]));
    }
    exit(match parse(&line).unwrap_or_else(|status| exit(status)) {
        Command::Cluster(args) => cluster::run(&root(), &args),
        Command::Chaos(args) => chaos::run(&root(), &args),
    })
}
