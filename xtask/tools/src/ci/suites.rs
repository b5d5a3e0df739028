//! Divides the tests into suites, so that the gate runs each test once.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use super::output;
use crate::build::{SIMULATION, WORKSPACE};
use crate::cargo;

/// The integration test programs that need neither root nor system packages.
const OFFLINE: &[&str] = &["cli", "ctdb_machine", "gossip", "machines", "program", "scenarios", "xtask"];

/// Those among them that `cargo xtask test` leaves to the gate.
const GATE_PROGRAMS: &[&str] = &["ctdb_machine", "gossip"];

/// The packages whose tests it leaves to the gate: tools, examples, the CTDB crates, and the simulator's internals.
const GATE_PACKAGES: &[&str] = &[
    "foca-example",
    "standin-bench",
    "standin-ctdb",
    "standin-ctdb-tools",
    "standin-ctdb-wire",
    "standin-frozen",
    "standin-fuzz",
    "standin-live-scenarios",
    "standin-sim",
    "standin-sim-cluster",
    "standin-sim-ctdb",
    "standin-sim-engine",
    "standin-sim-gossip",
    "standin-testbed",
    "xtask",
    "xtask-tools",
];

/// Parts of the names of the exhaustive tests that it leaves to the gate.
const EXHAUSTIVE: &[&str] = &[
    "arbitrary_requests_do_not_panic",
    "fuzz_corpora::",
    "large_answers_are_spread_over_inputs",
    "rehearsals_are_right_about_units",
    "request_size_is_limited",
    "state_file_lock_is_exclusive_across_rewrites",
];

/// Parts of the names of those tests in the offline programs and libraries that do need root or a system package.
const LIVE_UNITS: &[&str] = &[
    "a_command_that_misbehaves",
    "a_command_runs_as_its_user",
    "a_stopped_process_and_one_in_another_namespace_do_not_count",
    "a_split_brain_fails_the_run",
    "https_checks_accept_p521",
    "net::fence::packet_fence::tests::",
    "pgrep_finds_neither_its_shell",
    "tracked_processes_match_their_arguments",
];

/// Parts of the names of the debug build's tests that compare the programs with a committed list or page.
const LISTS: &[&str] = &[
    "surface::",
    "the_surface_of_",
    "released::commands_and_flags",
    "the_scenario_language_stays",
    "reference_pages",
    "the_manual_lists_the_exceptions",
];

/// The same for the optimised tests that compare runs with a snapshot, a hash or the table of outcomes.
const SNAPSHOTS: &[&str] =
    &["snapshots::", "known_traces::", "leaves_a_known_hash", "clients_get_what_the_table_says"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Suite {
    /// `cargo xtask test NAME`: the unit tests and [`OFFLINE`], without [`LIVE_UNITS`].
    Offline,
    /// [`LISTS`]. They take seconds, and run again with their suites.
    Lists,
    /// `cargo xtask test`: [`Self::Offline`] without what it leaves to the gate.
    Quick,
    /// What it leaves to the gate, and [`LIVE_UNITS`].
    OtherUnits,
    /// All other programs of the debug build. Most of them run real daemons.
    Remaining,
    /// The slow tests in all programs of the debug build.
    Slow,
    /// [`SNAPSHOTS`].
    Snapshots,
    /// The other optimised tests.
    Simulation,
    /// The slow ones among those.
    SlowSimulation,
}

impl Suite {
    /// The arguments of `cargo test` that select its programs.
    pub(super) fn programs(self, root: &Path) -> Result<Vec<String>, String> {
        let is_wanted: fn(&String) -> bool = match self {
            Self::Quick => |target| is_offline(target) && !is_program_of(GATE_PROGRAMS, target),
            Self::Offline | Self::OtherUnits => |target| is_offline(target),
            Self::Lists => |target| is_offline(target) || target == "--test=simulator",
            Self::Remaining => |target| !is_offline(target),
            Self::Slow => |_| true,
            Self::Snapshots | Self::Simulation | Self::SlowSimulation => {
                return Ok(["--profile", "sim", "-p", SIMULATION].map(String::from).into());
            }
        };
        let targets = targets(root, self.excluded_packages())?.into_iter().filter(is_wanted);
        Ok(self.packages().chain(targets).collect())
    }

    fn packages(self) -> impl Iterator<Item = String> {
        let excluded = self.excluded_packages().iter().map(|name| format!("--exclude={name}"));
        WORKSPACE.map(String::from).into_iter().chain(excluded)
    }

    fn excluded_packages(self) -> &'static [&'static str] {
        if self == Self::Quick { GATE_PACKAGES } else { &[] }
    }

    /// The option of cargo-nextest that keeps the quick tests from running again. Plain `cargo test` repeats them.
    pub(super) fn filterset(self) -> Option<String> {
        if self != Self::OtherUnits {
            return None;
        }
        let packages = GATE_PACKAGES.iter().map(|name| format!("package(={name})"));
        let programs = GATE_PROGRAMS.iter().map(|name| format!("binary(={name})"));
        let tests = EXHAUSTIVE.iter().chain(LIVE_UNITS).map(|name| format!("test({name})"));
        Some(format!("-E={}", packages.chain(programs).chain(tests).collect::<Vec<_>>().join(" | ")))
    }

    /// The arguments of those programs that select its tests.
    pub(super) fn filter(self) -> Vec<&'static str> {
        match self {
            Self::Offline => LIVE_UNITS.iter().flat_map(|name| ["--skip", name]).collect(),
            Self::Quick => LIVE_UNITS.iter().chain(EXHAUSTIVE).flat_map(|name| ["--skip", name]).collect(),
            Self::Lists => LISTS.into(),
            Self::Snapshots => SNAPSHOTS.into(),
            Self::Simulation => SNAPSHOTS.iter().flat_map(|name| ["--skip", name]).collect(),
            Self::OtherUnits | Self::Remaining => Vec::new(),
            Self::Slow | Self::SlowSimulation => vec!["--ignored", "slow_"],
        }
    }

    pub(super) fn description(self) -> String {
        match self {
            Self::Quick | Self::Offline => "cargo xtask test".into(),
            Self::OtherUnits => {
                "cargo test, for tools, exhaustive tests, and unit tests that need root".into()
            }
            Self::Remaining => "cargo test, for all other programs; most run real daemons".into(),
            Self::Slow => format!("cargo test {} -- --ignored slow_", WORKSPACE.join(" ")),
            Self::Lists => "cargo test, for the frozen lists and the generated pages".into(),
            Self::Snapshots | Self::Simulation | Self::SlowSimulation => {
                format!("cargo test --profile sim -p {SIMULATION} -- {}", self.filter().join(" "))
            }
        }
    }
}

fn is_offline(target: &str) -> bool {
    target == "--lib" || target.starts_with("--bin=") || is_program_of(OFFLINE, target)
}

fn is_program_of(names: &[&str], target: &str) -> bool {
    target.strip_prefix("--test=").is_some_and(|name| names.contains(&name))
}

/// Every target of the debug build that has tests, as an option of cargo. `--bins` would ignore `test = false`.
fn targets(root: &Path, excluded: &[&str]) -> Result<BTreeSet<String>, String> {
    let metadata = output(cargo(root).args(["metadata", "--no-deps", "--format-version=1"]))?;
    let metadata: Value = serde_json::from_str(&metadata).map_err(|why| format!("cargo metadata: {why}"))?;
    let is_excluded = |name: &Value| name == SIMULATION || excluded.iter().any(|it| name == it);
    let packages = items(&metadata["packages"]).filter(|package| !is_excluded(&package["name"]));
    let targets =
        packages.flat_map(|package| items(&package["targets"])).filter(|target| target["test"] == true);
    let option = |target: &Value| match (target["kind"][0].as_str(), target["name"].as_str()) {
        (Some(kind @ ("bin" | "test" | "example" | "bench")), Some(name)) => format!("--{kind}={name}"),
        _ => "--lib".into(),
    };
    Ok(targets.map(option).collect())
}

fn items(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Otherwise the gate would compile the libraries twice.
    #[test]
    fn the_quick_tests_use_the_features_of_all_tests() {
        let features = |suite: Suite| -> BTreeSet<String> {
            let arguments = ["tree", "--prefix=none", "--format={p} {f}"];
            let tree = output(cargo(&crate::root()).args(arguments).args(suite.packages())).unwrap();
            tree.lines().map(|line| line.trim_end_matches("(*)").trim().into()).collect()
        };
        assert_eq!(&features(Suite::Quick) - &features(Suite::Remaining), BTreeSet::new());
    }

    #[test]
    fn the_offline_programs_exist_and_do_not_run_again() {
        let [offline, remaining] =
            [Suite::OtherUnits, Suite::Remaining].map(|suite| suite.programs(&crate::root()).unwrap());
        for target in OFFLINE.iter().map(|name| format!("--test={name}")).chain(["--lib".into()]) {
            assert!(offline.contains(&target) && !remaining.contains(&target), "{target}");
        }
        for target in ["--test=cluster", "--example=lease"].map(String::from) {
            assert!(!offline.contains(&target) && remaining.contains(&target), "{target}");
        }
    }
}
