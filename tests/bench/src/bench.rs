//! One command line for the benchmarks that measure real daemons: `bench failover`, `timing`, `calm` and others.

use std::ffi::OsString;
use std::path::Path;

use clap::Parser;
use standin_testbed::{Options, Testbed};

use crate::cluster::Shape;
use crate::failure::Failure;
use crate::{bgp, bus, calm, checks, failover, recorder, resets, samba, status, timing};

#[derive(Parser)]
#[command(name = "cargo xtask bench", bin_name = "cargo xtask bench")]
enum Args {
    Failover(Box<failover::Args>),
    Timing(timing::Args),
    Calm(calm::Args),
    Checks(checks::Args),
    Recorder(recorder::Args),
    Resets(resets::Args),
    Status(status::Args),
    Samba(samba::Args),
    Bgp(bgp::Args),
    #[command(flatten)]
    Bus(bus::Args),
}

/// Measures and prints; the exit status.
pub fn run(root: &Path, args: &[OsString]) -> i32 {
    // What stands for the program's name is not looked at.
    let ended = match crate::parse(&[&[OsString::new()], args].concat()) {
        Ok(Args::Failover(args)) => failover::run(root, &args),
        Ok(Args::Timing(args)) => timing::run(root, &args),
        Ok(Args::Calm(args)) => calm::run(root, &args),
        Ok(Args::Checks(args)) => checks::run(root, &args),
        Ok(Args::Recorder(args)) => recorder::run(root, &args),
        Ok(Args::Resets(args)) => resets::run(root, &args),
        Ok(Args::Status(args)) => status::run(root, &args),
        Ok(Args::Samba(args)) => samba::run(root, &args),
        Ok(Args::Bgp(args)) => bgp::run(root, &args),
        Ok(Args::Bus(args)) => bus::run(root, args),
        Err(status) => Ok(status),
    };
    ended.unwrap_or_else(Failure::print)
}

/// What a cluster that is to be measured is made of, unless its name is taken.
pub(crate) fn options(root: &Path, name: &str, shape: &Shape, profile: &str) -> Result<Options, Failure> {
    if Testbed::exists(name) {
        return Err(format!("a cluster {name} is up already: choose another --name").into());
    }
    shape.options(root, profile)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_launcher_knows_every_benchmark() {
        let command = Args::command();
        let names: Vec<_> = command.get_subcommands().map(clap::Command::get_name).collect();
        assert_eq!(names, xtask::DAEMON_BENCHMARKS);
    }

    #[test]
    fn the_commands_are_well_formed() {
        Args::command().debug_assert();
    }
}
