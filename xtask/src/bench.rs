//! One command line for the benchmarks that measure real daemons: `bench failover`, `timing`, `calm` and others.

use std::ffi::OsString;
use std::path::Path;

use clap::{Parser, Subcommand};
use standin_testbed::{Options, Testbed};

use crate::cluster::Shape;
use crate::failure::Failure;
use crate::{
    bench_bgp, bench_bus, bench_calm, bench_checks, bench_failover, bench_recorder, bench_resets,
    bench_samba, bench_status, bench_timing,
};

#[derive(Parser)]
#[command(name = "cargo xtask bench", bin_name = "cargo xtask bench")]
enum Args {
    Failover(Box<bench_failover::Args>),
    Timing(bench_timing::Args),
    Calm(bench_calm::Args),
    Checks(bench_checks::Args),
    Recorder(bench_recorder::Args),
    Resets(bench_resets::Args),
    Status(bench_status::Args),
    Samba(bench_samba::Args),
    Bgp(bench_bgp::Args),
    #[command(flatten)]
    Bus(bench_bus::Args),
}

/// Whether these arguments of `bench` are ours, and not the simulator's.
pub fn meant(args: &[OsString]) -> bool {
    args.first().and_then(|first| first.to_str()).is_some_and(Args::has_subcommand)
}

/// Measures and prints; the exit status.
pub fn run(root: &Path, args: &[OsString]) -> i32 {
    // What stands for the program's name is not looked at.
    let ended = match crate::parse(&[&[OsString::new()], args].concat()) {
        Ok(Args::Failover(args)) => bench_failover::run(root, &args),
        Ok(Args::Timing(args)) => bench_timing::run(root, &args),
        Ok(Args::Calm(args)) => bench_calm::run(root, &args),
        Ok(Args::Checks(args)) => bench_checks::run(root, &args),
        Ok(Args::Recorder(args)) => bench_recorder::run(root, &args),
        Ok(Args::Resets(args)) => bench_resets::run(root, &args),
        Ok(Args::Status(args)) => bench_status::run(root, &args),
        Ok(Args::Samba(args)) => bench_samba::run(root, &args),
        Ok(Args::Bgp(args)) => bench_bgp::run(root, &args),
        Ok(Args::Bus(args)) => bench_bus::run(root, args),
        Err(status) => Ok(status),
    };
    ended.unwrap_or_else(Failure::print)
}

/// What a cluster that is to be measured is made of, unless its name is taken.
pub(crate) fn options(root: &Path, name: &str, shape: &Shape) -> Result<Options, Failure> {
    if Testbed::exists(name) {
        return Err(format!("a cluster {name} is up already: choose another --name").into());
    }
    shape.options(root)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bench_is_the_simulators_unless_it_measures_daemons() {
        for ours in ["failover", "calm", "resets", "status", "bus", "deaths"] {
            assert!(meant(&[ours.into(), "--runs".into()]), "{ours}");
        }
        assert!(!meant(&["--help".into()]) && !meant(&["help".into()]) && !meant(&[]));
    }

    #[test]
    fn the_commands_are_well_formed() {
        use clap::CommandFactory;
        Args::command().debug_assert();
    }
}
