//! The command line of `cargo xtask`. Commands that the launcher gives to other programs are here for the help.

use std::ffi::OsString;
use std::process::exit;

use clap::Parser;
use xtask::USAGE;
use xtask::failure::Failure;
use xtask_tools::{api, ci, coverage, fuzz, madsim, mutants, outcomes, package, releases, root, tidy};

/// Build, test and simulate Standin.
#[derive(Parser)]
#[command(name = "cargo xtask", bin_name = "cargo xtask", after_help = EXIT_STATUS)]
enum Command {
    /// Watch real failovers on this machine, without root; the arguments go to `standin demo`.
    #[command(disable_help_flag = true)]
    Demo(PassedOn),
    /// Simulate one seed or a campaign; the arguments go to `standin-sim sim`.
    #[command(disable_help_flag = true)]
    Sim(PassedOn),
    /// Run, check, accept or draw scenarios; `scenario run --on namespaces` runs them on real daemons.
    #[command(disable_help_flag = true)]
    Scenario(PassedOn),
    /// Benchmark the simulator, built with profile-guided optimisation unless `--untrained` comes first.
    /// `--membership` and `--gossip rest,deaths,large` use the ordinary build. `bench
    /// failover`, `timing`, `calm`, `checks`, `resets`, `samba`, `bgp`, `status`, `bus` and `deaths`
    /// measure real daemons in network namespaces.
    #[command(disable_help_flag = true)]
    Bench(PassedOn),
    /// Compute CTDB's allocation of public addresses; the arguments go to `standin-sim allocate`.
    #[command(disable_help_flag = true)]
    Allocate(PassedOn),
    /// Create, break and watch a cluster of real daemons in network namespaces.
    Cluster(PassedOn),
    /// Inject random, overlapping faults into a cluster of real daemons.
    Chaos(PassedOn),
    /// Test the daemon's driver, links and timers in virtual time.
    Madsim(madsim::Args),
    /// Fuzz the parsers and decoders with libFuzzer.
    Fuzz(fuzz::Args),
    /// Measure how many random mutations of the failover code the simulator finds.
    Mutants(mutants::Args),
    /// Measure what seeds, bursts and scenarios reach of the failover code; fail for a function that nothing enters.
    Coverage(coverage::Args),
    /// Compare what simulated clients lose in ordinary failures with the committed table.
    Outcomes(outcomes::Args),
    /// Check what the compiler does not: layers, packages, names, snapshots.
    Tidy,
    /// Check that the stable Rust items are still there, and that the released examples compile.
    Api(api::Args),
    /// Build the programs of 0.8.0 from git, for the upgrade tests of `ci --full`.
    Releases,
    /// Run the everyday tests, without root or system packages. Arguments go to cargo; a word filters tests by name.
    Test(PassedOn),
    /// Build a Debian package, an RPM and a tarball of standind, standin and standin-sim.
    Package(package::Args),
    /// Run all checks in order, stopping at the first failure.
    Ci(ci::Args),
    /// Run a test program for cargo-nextest, and retry it if it was merely late.
    #[command(hide = true, disable_help_flag = true)]
    RunTest(PassedOn),
}

/// The arguments of another program.
#[derive(clap::Args)]
struct PassedOn {
    /// That program's arguments.
    #[arg(trailing_var_arg = true, allow_hyphen_values = true, value_name = "ARGS")]
    args: Vec<OsString>,
}

const EXIT_STATUS: &str = "\
Exit status:
  0   success
  1   tidy, api, coverage, outcomes, fuzz or chaos found a problem, or ci, madsim, mutants or cluster failed
  64  invalid command line
  70  the simulator, the daemon or the fuzzer could not be built or started
sim, scenario, bench and allocate otherwise exit with the simulator's status; cluster ctdb,
cluster shell, demo and test with that of their command, or 128 plus the signal that killed it.";

fn main() {
    let line: Vec<OsString> = std::env::args_os().collect();
    let command = Command::try_parse_from(&line).unwrap_or_else(|why| {
        let _ = why.print();
        exit(if why.use_stderr() { USAGE } else { 0 })
    });
    // Not from clap, which drops a leading `--`.
    let passed_on = &line[2..];
    let root = root();
    exit(match command {
        Command::Demo(_)
        | Command::Sim(_)
        | Command::Scenario(_)
        | Command::Bench(_)
        | Command::Allocate(_)
        | Command::Chaos(_)
        | Command::Cluster(_) => Failure(USAGE, "run this command through `cargo xtask`".into()).print(),
        Command::Madsim(args) => madsim::run(&root, &args),
        Command::Fuzz(args) => fuzz::run(&root, &args),
        Command::Mutants(args) => mutants::run(&root, &args),
        Command::Coverage(args) => coverage::run(&root, &args),
        Command::Outcomes(args) => outcomes::run(&root, &args),
        Command::Tidy => tidy::run(&root),
        Command::Api(args) => api::run(&root, &args),
        Command::Releases => releases::run(&root),
        Command::Test(_) => ci::quick(&root, passed_on),
        Command::Package(args) => package::run(&root, &args),
        Command::Ci(args) => ci::run(&root, &args),
        Command::RunTest(_) => ci::run_test(passed_on),
    })
}
