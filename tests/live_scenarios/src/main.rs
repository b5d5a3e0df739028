//! `cargo xtask scenario run --on namespaces`: the simulator's scenarios, played by real daemons in a testbed.
//!
//! The simulator reads the file, says what a fact means and judges each expectation. Here is only what real
//! hosts need beside that: `scenario` (whether a testbed can play it), `action` (how a step is done there),
//! `state_poller` (how a testbed is looked at), `runner` (the clock), `report` (both results side by side).
//! `cluster` has the settings, verbs and facts of `protocol cluster`.

use std::path::{Path, PathBuf};
use std::process::exit;

use clap::{Parser, ValueEnum};
use standin_bench::cluster::Daemons;
use standin_core::text::parse_duration;
use standin_core::time::Duration;
use standin_sim::scenario::command::{REFUSED, scenarios};
use standin_testbed::{Options, has_ctdb, usable};
use xtask::failure::Failure;

use self::cluster::ClusterScenario;
use self::scenario::{LiveScenario, statements};

mod action;
mod cluster;
mod report;
mod runner;
mod scenario;
mod state_poller;

/// Play scenarios on real daemons in network namespaces, beside the simulator.
///
/// Each scenario has a cluster of its own, and takes as long as it says. Exit status: 0 passed, 1 an expectation
/// failed, 2 one was met too late, 64 invalid command line, 65 a file
/// cannot be read, or not be played on namespaces, 70 a cluster could not be made or an action not done.
#[derive(Parser)]
#[command(name = "cargo xtask scenario run", bin_name = "cargo xtask scenario run")]
struct Args {
    /// Where it is played.
    #[arg(long, value_enum)]
    on: Place,
    #[command(flatten)]
    daemons: Daemons,
    /// Extra time for expectations with a deadline, for real scripts that are slower than simulated ones.
    #[arg(long, value_name = "TIME", default_value = "0s", value_parser = time)]
    tolerance: Duration,
    /// The cluster's name, so that several can be played side by side.
    #[arg(long, default_value = "scenario")]
    name: String,
    /// Scenario files, or directories of them.
    #[arg(value_name = "FILE", required = true)]
    files: Vec<PathBuf>,
}

#[derive(Clone, Copy, ValueEnum)]
enum Place {
    /// Real daemons in network namespaces.
    Namespaces,
}

enum Loaded {
    Ctdb(LiveScenario),
    Cluster(ClusterScenario),
}

impl Loaded {
    fn read(file: &Path) -> Result<Self, String> {
        if statements(file).iter().any(|(_, statement)| statement == "protocol cluster") {
            ClusterScenario::read(file).map(Self::Cluster)
        } else {
            LiveScenario::read(file).map(Self::Ctdb)
        }
    }
}

fn time(word: &str) -> Result<Duration, String> {
    parse_duration(word).map_err(|_| format!("`{word}` is no time: `10s`, `250ms`"))
}

fn main() {
    let args =
        standin_bench::parse(&Vec::from_iter(std::env::args_os())).unwrap_or_else(|status| exit(status));
    exit(play_all(&args).unwrap_or_else(Failure::print))
}

/// The status is that of the first scenario that failed; lateness (2) hides no other failure.
/// None is played unless all can be.
fn play_all(args: &Args) -> Result<i32, Failure> {
    // As for the simulator, scenarios are named from the workspace's root.
    std::env::set_current_dir(xtask::root())?;
    let files = scenarios(&args.files).map_err(|why| Failure(REFUSED.into(), why.to_string()))?;
    if files.is_empty() {
        return Err(Failure(REFUSED.into(), "no scenario was found".into()));
    }
    let read = files.iter().map(|file| Loaded::read(file).map_err(|why| eprint!("{why}")));
    let all: Vec<Loaded> = read.flatten().collect();
    if all.len() < files.len() {
        return Ok(REFUSED.into());
    }
    usable().map_err(Failure::cannot_run)?;
    if all.iter().any(|scenario| matches!(scenario, Loaded::Ctdb(_))) {
        has_ctdb().map_err(Failure::cannot_run)?;
    }
    let mut statuses = Vec::new();
    for scenario in &all {
        let played = match scenario {
            Loaded::Ctdb(scenario) => {
                let programs =
                    args.daemons.programs(&xtask::root(), "release", scenario.nodes(), scenario.strict)?;
                let options = Options { programs, ..scenario.options.clone() };
                runner::play(&args.name, scenario, &options, args.tolerance)
            }
            Loaded::Cluster(scenario) => {
                let programs = args.daemons.cluster_programs(&xtask::root(), scenario.live.nodes())?;
                let options = Options { programs, ..scenario.live.options.clone() };
                scenario.play(&args.name, &options, args.tolerance)
            }
        };
        statuses.push(played.unwrap_or_else(|why| Failure::cannot_run(why).print()));
    }
    Ok(statuses.into_iter().filter(|status| *status != 0).min_by_key(|status| *status == 2).unwrap_or(0))
}
