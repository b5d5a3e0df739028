//! `cargo xtask`: one command a file, one match.

use std::ffi::OsString;
use std::process::exit;

use clap::Parser;
use xtask::{api, bench, ci, cluster, fuzz, madsim, package, releases, root, simulator, tidy};

/// Build, test and simulate Standin.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask", after_help = EXIT_STATUS)]
enum Command {
    /// Simulate one seed or a campaign; the arguments go to `standin-sim sim`.
    #[command(disable_help_flag = true)]
    Sim(simulator::Args),
    /// Run, check, accept or draw scenarios; `scenario run --on namespaces` runs them on real daemons.
    #[command(disable_help_flag = true)]
    Scenario(simulator::Args),
    /// Benchmark the simulator, built with profile-guided optimisation unless `--untrained` comes first. `bench
    /// failover`, `timing`, `calm`, `checks`, `resets`, `samba`, `bgp`, `status`, `bus` and `deaths`
    /// measure real daemons in network namespaces.
    #[command(disable_help_flag = true)]
    Bench(simulator::Args),
    /// Compute CTDB's allocation of public addresses; the arguments go to `standin-sim allocate`.
    #[command(disable_help_flag = true)]
    Allocate(simulator::Args),
    /// Create, break and watch a cluster of real daemons in network namespaces.
    Cluster(cluster::Args),
    /// Test the daemon's driver, links and timers in virtual time.
    Madsim(madsim::Args),
    /// Fuzz the parsers and decoders with libFuzzer.
    Fuzz(fuzz::Args),
    /// Check what the compiler does not: layers, packages, names, lengths, snapshots.
    Tidy(tidy::Args),
    /// Check that the public Rust items of every release are still there, with their signatures.
    Api(api::Args),
    /// Build the programs of earlier releases from git, for the upgrade tests of `ci --full`.
    Releases,
    /// Run the quick tests: no root, two minutes at most. Arguments go to cargo; a word filters tests by name.
    Test(simulator::Args),
    /// Build a Debian package, an RPM and a tarball of standind, standin and standin-sim.
    Package(package::Args),
    /// Run all checks in order, stopping at the first failure.
    Ci(ci::Args),
    /// Run a test program for cargo-nextest, and retry it if it was merely late.
    #[command(hide = true, disable_help_flag = true)]
    RunTest(simulator::Args),
}

const EXIT_STATUS: &str = "\
Exit status:
  0   success
  1   tidy, api or fuzz found a problem, or ci, madsim or cluster failed
  64  invalid command line
  70  the simulator, the daemon or the fuzzer could not be built or started
sim, scenario, bench and allocate otherwise exit with the simulator's status; cluster ctdb,
cluster shell and test with that of their command, or 128 plus the signal that killed it.";

fn main() {
    let command = parse(std::env::args_os().collect()).unwrap_or_else(|status| exit(status));
    let root = root();
    exit(match command {
        Command::Sim(args) => simulator::pass(&root, "sim", &args),
        Command::Scenario(args) => simulator::scenario(&root, &args),
        Command::Bench(args) if bench::meant(&args.args) => bench::run(&root, &args.args),
        Command::Bench(args) => simulator::bench(&root, &args),
        Command::Allocate(args) => simulator::pass(&root, "allocate", &args),
        Command::Cluster(args) => cluster::run(&root, &args),
        Command::Madsim(args) => madsim::run(&root, &args),
        Command::Fuzz(args) => fuzz::run(&root, &args),
        Command::Tidy(args) => tidy::run(&root, &args),
        Command::Api(args) => api::run(&root, &args),
        Command::Releases => releases::run(&root),
        Command::Test(args) => ci::quick(&root, &args.args),
        Command::Package(args) => package::run(&root, &args),
        Command::Ci(args) => ci::run(&root, &args),
        Command::RunTest(args) => ci::run_test(&args.args),
    })
}

/// Reads the command line; what is the simulator's is taken from it as it stands, because clap
/// keeps a leading `--` for itself.
fn parse(mut line: Vec<OsString>) -> Result<Command, i32> {
    let mut command = xtask::parse(&line)?;
    match &mut command {
        Command::Sim(args)
        | Command::Scenario(args)
        | Command::Bench(args)
        | Command::Allocate(args)
        | Command::RunTest(args)
        | Command::Test(args) => {
            args.args = line.split_off(2);
        }
        Command::Cluster(_)
        | Command::Madsim(_)
        | Command::Fuzz(_)
        | Command::Tidy(_)
        | Command::Api(_)
        | Command::Releases
        | Command::Package(_)
        | Command::Ci(_) => {}
    }
    Ok(command)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn passed(line: &[&str]) -> Vec<String> {
        let line = ["xtask", "sim"].iter().chain(line).map(OsString::from).collect();
        let Ok(Command::Sim(args)) = parse(line) else { panic!("another command") };
        args.args.into_iter().map(|arg| arg.into_string().unwrap()).collect()
    }

    #[test]
    fn the_simulators_arguments_pass_verbatim() {
        for line in [
            &["--help"][..],
            &["-h"],
            &["--seeds", "200", "--check-determinism"],
            &["a", "--", "b"],
            &["--", "b"],
            &["--seed=7", "--version", "-V", ""],
            &[],
        ] {
            assert_eq!(passed(line), line);
        }
    }

    #[test]
    fn every_command_is_well_formed() {
        use clap::CommandFactory;
        Command::command().debug_assert();
    }
}
