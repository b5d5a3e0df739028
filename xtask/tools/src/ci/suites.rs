//! Divides the tests into suites, so that the gate runs each test once.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::Value;

use super::output;
use crate::build::WORKSPACE;
use crate::cargo;

/// The integration test programs of `cargo xtask test`. They need neither root nor system packages.
const QUICK: &[&str] = &["cli", "ctdb_machine", "gossip", "machines", "program", "scenarios", "xtask"];

/// Parts of the names of those tests in the quick programs and libraries that do need root or a system package.
const LIVE_UNITS: &[&str] = &[
    "a_command_that_misbehaves",
    "a_command_runs_as_its_user",
    "a_container_counts_until_the_host_has_run_the_process",
    "a_stopped_process_and_one_in_another_namespace_do_not_count",
    "a_split_brain_fails_the_run",
    "https_checks_accept_p521",
    "net::packet_fence::tests::",
    "pgrep_finds_neither_its_shell",
    "tracked_processes_match_their_arguments",
];

const SIMULATION: &str = "standin-simulation";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Suite {
    /// `cargo xtask test`: the unit tests and [`QUICK`], without [`LIVE_UNITS`].
    Quick,
    /// [`LIVE_UNITS`].
    LiveUnits,
    /// All other programs of the debug build. Most of them run real daemons.
    Remaining,
    /// The slow tests in all programs of the debug build.
    Slow,
    /// The optimised tests.
    Simulation,
    /// The slow ones among those.
    SlowSimulation,
}

impl Suite {
    /// The arguments of `cargo test` that select its programs.
    pub(super) fn programs(self, root: &Path) -> Result<Vec<String>, String> {
        let is_wanted: fn(&String) -> bool = match self {
            Self::Quick | Self::LiveUnits => |target| is_quick(target),
            Self::Remaining => |target| !is_quick(target),
            Self::Slow => |_| true,
            Self::Simulation | Self::SlowSimulation => {
                return Ok(["--profile", "sim", "-p", SIMULATION].map(String::from).into());
            }
        };
        Ok(WORKSPACE
            .map(String::from)
            .into_iter()
            .chain(targets(root)?.into_iter().filter(is_wanted))
            .collect())
    }

    /// The arguments of those programs that select its tests.
    pub(super) fn filter(self) -> Vec<&'static str> {
        match self {
            Self::Quick => LIVE_UNITS.iter().flat_map(|name| ["--skip", name]).collect(),
            Self::LiveUnits => LIVE_UNITS.into(),
            Self::Remaining | Self::Simulation => Vec::new(),
            Self::Slow | Self::SlowSimulation => vec!["--ignored", "slow_"],
        }
    }

    pub(super) fn description(self) -> String {
        match self {
            Self::Quick => "cargo xtask test".into(),
            Self::LiveUnits => "cargo test, for the unit tests that need root or a system package".into(),
            Self::Remaining => "cargo test, for the programs that `cargo xtask test` leaves out".into(),
            Self::Slow => format!("cargo test {} -- --ignored slow_", WORKSPACE.join(" ")),
            Self::Simulation => format!("cargo test --profile sim -p {SIMULATION}"),
            Self::SlowSimulation => Self::Simulation.description() + " -- --ignored slow_",
        }
    }
}

fn is_quick(target: &str) -> bool {
    match target.split_once('=') {
        None | Some(("--bin", _)) => true,
        Some((kind, name)) => kind == "--test" && QUICK.contains(&name),
    }
}

/// Every target of the debug build that has tests, as an option of cargo. `--bins` would ignore `test = false`.
fn targets(root: &Path) -> Result<BTreeSet<String>, String> {
    let metadata = output(cargo(root).args(["metadata", "--no-deps", "--format-version=1"]))?;
    let metadata: Value = serde_json::from_str(&metadata).map_err(|why| format!("cargo metadata: {why}"))?;
    let packages = items(&metadata["packages"]).filter(|package| package["name"] != SIMULATION);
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

    #[test]
    fn the_quick_programs_exist_and_do_not_run_again() {
        let [quick, remaining] =
            [Suite::Quick, Suite::Remaining].map(|suite| suite.programs(&crate::root()).unwrap());
        for target in QUICK.iter().map(|name| format!("--test={name}")).chain(["--lib".into()]) {
            assert!(quick.contains(&target) && !remaining.contains(&target), "{target}");
        }
        for target in ["--test=cluster", "--example=lease"].map(String::from) {
            assert!(!quick.contains(&target) && remaining.contains(&target), "{target}");
        }
    }
}
