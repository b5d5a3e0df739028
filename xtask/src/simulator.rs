//! `sim`, `scenario`, `bench`, `allocate`: build the simulator, hand it the command line, end as it ends.
//!
//! Built first and run second, so that a simulator that does not compile ([`CANNOT_RUN`]) is
//! never taken for one that found a bug.

use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::failure::{Failure, not_started};
use crate::{build, pgo, shell_status};

/// The simulator could not be built or started.
pub const CANNOT_RUN: i32 = 70;

/// Runs `standin-sim VERB ARGS…` at the root; the status is the simulator's own.
pub fn pass(root: &Path, verb: &str, args: &[OsString]) -> i32 {
    let name = if verb == "sim" && needs_only_cluster(args) { "standin-sim-cluster" } else { "standin-sim" };
    pass_to(root, build::named_simulator(root, name, profile(args)), verb, args)
}

/// Whether these arguments of `sim` ask for a run or a campaign that the cluster's own simulator can do.
fn needs_only_cluster(args: &[OsString]) -> bool {
    let words: Vec<_> =
        args.iter().filter_map(|arg| arg.to_str()).flat_map(|arg| arg.splitn(2, '=')).collect();
    let has_any = |options: &[&str]| words.iter().any(|word| options.contains(word));
    if has_any(&["-h", "--help", "help", "bench", "merge"])
        || has_any(&["--nodes-file", "--public-addresses-file", "--tunables-file"])
    {
        return false;
    }
    if has_any(&["--protocol"]) {
        return words.windows(2).any(|pair| pair == ["--protocol", "cluster"]);
    }

    // Only the whole simulator can name the protocol that an option belongs to.
    let may_mean_another = has_any(&["--set", "--tuned", "--plant", "--faults", "--hide", "--checks"]);
    let is_campaign_of_all = has_any(&["--seeds"]) && !has_any(&["--bursts", "--pairs", "--triples"]);
    !may_mean_another && !is_campaign_of_all
}

/// The same for `scenario`; `scenario run --on …` goes to the player of scenarios on real daemons.
pub fn scenario(root: &Path, args: &[OsString]) -> i32 {
    if !on_real_daemons(args) {
        return pass(root, "scenario", args);
    }
    build::exec(build::tool(root, "standin-live-scenarios"), &args[1..])
}

fn on_real_daemons(args: &[OsString]) -> bool {
    let on = |arg: &OsString| arg.to_string_lossy().split('=').next() == Some("--on");
    args.first().is_some_and(|first| first == "run") && args.iter().any(on)
}

/// From so many seeds on, the fastest simulator is worth its minutes of building.
const LONG_CAMPAIGN: u64 = 20_000;

/// The profile to build in: the more there is to run, the longer the compiler may take.
fn profile(args: &[OsString]) -> &'static str {
    let args: Vec<_> = args.iter().map(|arg| arg.to_string_lossy()).collect();
    let value = |option: &str| {
        let at = args.iter().position(|arg| arg.split('=').next() == Some(option))?;
        Some(
            args[at]
                .split_once('=')
                .map_or_else(|| args.get(at + 1).map_or("", |next| next), |(_, value)| value),
        )
    };
    let seeds = value("--seeds").map(|seeds| seeds.replace('_', "").parse().unwrap_or(0));
    let much = ["--hours", "--nodes", "--shrink", "--check-determinism", "accept", "check", "merge", "bench"];
    let folder = args.iter().any(|arg| Path::new(&**arg).is_dir());
    let enumerates = value("--pairs").or(value("--triples")).is_some();
    let has_short_runs = enumerates || value("--bursts").is_some();
    match seeds {
        Some(LONG_CAMPAIGN..) if !has_short_runs => "sim-lto",
        Some(_) => "sim",
        None if folder || much.iter().any(|option| value(option).is_some()) => "sim",
        None if enumerates && value("--seed").is_none() => "sim",
        None => "dev",
    }
}

/// The same for `bench`, by a simulator that was trained on itself unless the first
/// argument is `--untrained`, or only help or simulated figures are wanted.
pub fn bench(root: &Path, args: &[OsString]) -> i32 {
    let (untrained, rest) = match args.split_first() {
        Some((first, rest)) if first == "--untrained" => (true, rest),
        _ => (false, args),
    };
    let help = rest.iter().any(|arg| arg == "--help" || arg == "-h");
    let simulator = match (help, untrained) {
        (true, _) => build::simulator(root, "dev"),
        (false, _) if only_simulated_figures(rest) => build::simulator(root, "sim"),
        (false, true) => build::simulator(root, "sim-lto"),
        (false, false) => pgo::build(root),
    };
    pass_to(root, simulator, "bench", rest)
}

/// Whether these arguments of `bench` ask for discovery or gossip figures that are the same in every build.
/// The parts `packets` and `thousand` report CPU time, and `--gossip` alone includes `packets`.
fn only_simulated_figures(args: &[OsString]) -> bool {
    let words: Vec<_> =
        args.iter().filter_map(|arg| arg.to_str()).flat_map(|arg| arg.splitn(2, '=')).collect();
    let simulated = |parts: &str| parts.split(',').all(|part| matches!(part, "rest" | "deaths" | "large"));
    words.contains(&"--membership")
        || words.windows(2).any(|pair| pair[0] == "--gossip" && simulated(pair[1]))
}

fn pass_to(root: &Path, simulator: Result<PathBuf, String>, verb: &str, args: &[OsString]) -> i32 {
    let simulator = match simulator {
        Ok(simulator) => simulator,
        Err(why) => return Failure::cannot_run(why).print(),
    };
    // In our place: a signal that ends us ends the simulator.
    let why =
        prepared(root, &simulator, [OsString::from(verb)].into_iter().chain(args.iter().cloned())).exec();
    not_started(&simulator, &why)
}

/// How glibc is told to ask for large pages, which spares clusters of 64 some 8 % of their time.
const LARGE_PAGES: (&str, &str) = ("GLIBC_TUNABLES", "glibc.malloc.hugetlb=1");

/// Runs a built simulator at the root, environment and terminal passed on.
pub fn run(root: &Path, simulator: &Path, args: impl Iterator<Item = OsString>) -> i32 {
    match prepared(root, simulator, args).status() {
        Ok(status) => shell_status(status),
        Err(why) => not_started(simulator, &why),
    }
}

fn prepared(root: &Path, simulator: &Path, args: impl Iterator<Item = OsString>) -> Command {
    let mut command = Command::new(simulator);
    command.args(args).current_dir(root);
    if std::env::var_os(LARGE_PAGES.0).is_none() {
        command.env(LARGE_PAGES.0, LARGE_PAGES.1);
    }
    if let Some(commit) = commit(root) {
        command.env("STANDIN_COMMIT", commit);
    }
    command
}

/// The commit that the simulator has just been built from, with `-dirty` if files were changed since. Said
/// when it starts: said to the compiler, it would build everything anew with each commit.
pub fn commit(root: &Path) -> Option<String> {
    let mut git = Command::new("git");
    git.args(["describe", "--always", "--dirty", "--abbrev=40", "--exclude=*"]).current_dir(root);
    let said = git.output().ok().filter(|said| said.status.success())?;
    String::from_utf8(said.stdout).ok().map(|said| said.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scenarios_are_the_simulators_unless_they_are_to_run_elsewhere() {
        let real = |line: &str| on_real_daemons(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        assert!(real("run --on namespaces a.scn") && real("run a.scn --on=namespaces"));
        assert!(!real("run a.scn") && !real("check --on namespaces"));
    }

    #[test]
    fn simulated_figures_need_no_trained_build() {
        for (line, expected) in [
            ("--membership", true),
            ("--membership=10,100", true),
            ("--gossip rest --nodes 200", true),
            ("--gossip=deaths,large", true),
            ("--gossip rest,packets", false),
            ("--gossip", false),
            ("--protocol gossip --quick", false),
        ] {
            let args: Vec<_> = line.split(' ').map(OsString::from).collect();
            assert_eq!(only_simulated_figures(&args), expected, "{line}");
        }
    }

    #[test]
    fn long_work_is_worth_a_longer_build() {
        let profile = |line: &str| profile(&line.split(' ').map(OsString::from).collect::<Vec<_>>());
        for (line, expected) in [
            ("--seed 42 --trace", "dev"),
            ("run scenarios/ctdb/power/two_nodes.scn", "dev"),
            ("--seed 42 --shrink", "sim"),
            ("run src", "sim"),
            ("--seed=42 --hours=24", "sim"),
            ("check", "sim"),
            ("bench --cap 2", "sim"),
            ("merge part1.json part2.json", "sim"),
            ("--seeds 500", "sim"),
            ("--seeds=19_999", "sim"),
            ("--pairs", "sim"),
            ("--triples", "sim"),
            ("--pairs --seed 7", "dev"),
            ("--bursts --seeds 30_000", "sim"),
            ("--seeds many", "sim"),
            ("--seeds 20_000", "sim-lto"),
            ("--seeds=1000000", "sim-lto"),
        ] {
            assert_eq!(profile(line), expected, "{line}");
        }
    }
}
