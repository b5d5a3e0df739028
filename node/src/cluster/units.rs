//! Starts, stops and queries systemd units with `systemctl`. Names follow `--`, and no shell is involved.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use standin_core::cluster::{Done, UnitState};

use super::ClusterFile;
use crate::os::launcher::{Launcher, Program};

/// The launcher's name for the commands that stop the units without the daemon, and for their queue.
pub(super) const CLEANUP: &str = "units";
/// A last limit: systemd has its own timeouts for each unit.
const JOB_TIMEOUT: Duration = Duration::from_secs(3_600);
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
const SHOW: [&str; 2] =
    ["show", "--property=LoadState,ActiveState,SubState,Result,NRestarts,Job,UnitFileState"];
const RESET: &[&str] = &["reset-failed"];
const START: &[&str] = &["start"];
const STOP: &[&str] = &["stop"];
const BEGIN_STOP: &[&str] = &["stop", "--no-block"];
const STOP_ALONE: &[&str] = &["stop", "--job-mode=ignore-dependencies"];

/// The units of a program, if it is exactly one of this file's calls.
pub(super) fn named_in(program: &Program) -> Option<&[String]> {
    let after = |arguments| program.words.strip_prefix(&systemctl(arguments, &[], Duration::ZERO).words[..]);
    let units = [RESET, START, STOP, BEGIN_STOP, STOP_ALONE, &SHOW].into_iter().find_map(after)?;
    (!units.is_empty() && program.environment.is_empty() && program.user.is_none()).then_some(units)
}

fn systemctl(arguments: &[&str], units: &[String], timeout: Duration) -> Program {
    let options = ["systemctl"].iter().chain(arguments).chain(&["--"]).copied();
    Program::new(options.chain(units.iter().map(String::as_str)), timeout)
}

pub(super) async fn start(launcher: Launcher, unit: String) -> Done {
    let unit = [unit];
    // The queue makes this wait for the cleanup of an earlier daemon. It fails for a unit that is not loaded.
    launcher.run(systemctl(RESET, &unit, QUERY_TIMEOUT).in_queue(CLEANUP)).await;
    let ended = launcher.run(systemctl(START, &unit, JOB_TIMEOUT).with_output()).await;
    // The last line only refers to the journal.
    let cause = ended.output.lines().find(|line| line.starts_with("Job for") || line.starts_with("Failed"));
    Done::Command(ended.end, cause.map_or(ended.line, |line| line.replace(char::is_control, " ")))
}

pub(super) async fn stop(launcher: Launcher, unit: String, is_exiting: bool) -> Done {
    let unit = [unit];
    if is_exiting {
        // If the daemon's unit is ordered after this one, systemd would stop this only once the daemon has exited. The first
        // call still stops the units that depend on it, and the second lifts the ordering.
        launcher.run(systemctl(BEGIN_STOP, &unit, QUERY_TIMEOUT)).await;
    }
    let ended = launcher.run(systemctl(if is_exiting { STOP_ALONE } else { STOP }, &unit, JOB_TIMEOUT)).await;
    Done::Command(ended.end, ended.line)
}

pub(super) async fn query(launcher: Launcher, units: Vec<String>) -> Done {
    let ended = launcher.run(systemctl(&SHOW, &units, QUERY_TIMEOUT).with_output()).await;
    let states = blocks(&ended.output, units.len()).unwrap_or_default().into_iter().map(state);
    Done::Units(units.into_iter().zip(states).collect())
}

pub(super) fn guard(launcher: &Launcher, units: Vec<(String, standin_core::time::Duration)>) {
    let stops =
        units.into_iter().map(|(unit, limit)| systemctl(STOP, &[unit], Duration::from_micros(limit.0)));
    launcher.set_cleanup(CLEANUP, stops.collect());
}

/// The properties of each unit in the output of `systemctl show`, if that is complete.
fn blocks(output: &str, count: usize) -> Option<Vec<&str>> {
    let all: Vec<_> =
        output.split("\n\n").filter(|block| !property(block, "ActiveState").is_empty()).collect();
    (all.len() == count).then_some(all)
}

fn property<'a>(block: &'a str, name: &str) -> &'a str {
    block.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix('=')).unwrap_or_default()
}

fn state(block: &str) -> UnitState {
    let [load, active, sub, result, job] =
        ["LoadState", "ActiveState", "SubState", "Result", "Job"].map(|name| property(block, name));
    let has_failed = !matches!(result, "" | "success");
    let has_job = !matches!(job, "" | "0");
    let ended = || format!("it has ended with the result `{result}`");
    match active {
        "active" | "reloading" | "refreshing" => {
            UnitState::Active(property(block, "NRestarts").parse().unwrap_or(0))
        }
        _ if sub.contains("auto-restart") => UnitState::Failing(ended()),
        "activating" if !matches!(property(block, "NRestarts"), "" | "0") => {
            UnitState::Failing("it has exited, and systemd is restarting it".into())
        }
        _ if has_job => UnitState::Changing,
        "inactive" | "failed" => match load {
            "not-found" => UnitState::Unavailable("systemd does not know it".into()),
            "masked" => UnitState::Unavailable("it is masked".into()),
            "bad-setting" | "error" => UnitState::Unavailable("its unit file has an error".into()),
            _ if has_failed => UnitState::Inactive(ended()),
            _ => UnitState::Inactive("it was stopped, or has exited".into()),
        },
        "deactivating" => UnitState::Failing(ended()),
        _ => UnitState::Changing,
    }
}

impl ClusterFile {
    /// Asks systemd about the units that this node may run. Returns errors and warnings, each with its line. Blocks.
    /// A daemon that is confined asks through its `launcher`.
    pub(crate) fn unit_findings(
        &self,
        own: IpAddr,
        launcher: Option<&Launcher>,
    ) -> (Vec<String>, Vec<String>) {
        let (mut errors, mut warnings) = (Vec::new(), Vec::new());
        if self.address_checks.values().all(|it| it.units.is_empty()) {
            return (errors, warnings);
        }
        let (config, mut seen) = (self.to_config(), BTreeSet::new());
        let served = config.addresses_for(own);
        let units = served.filter_map(|one| self.address_checks.get(&one.address)).flat_map(|it| &it.units);
        let units: Vec<_> = units.filter(|(name, _)| seen.insert(name)).collect();
        let Some((_, first)) = units.first() else { return (errors, warnings) };
        let names: Vec<_> = units.iter().map(|(name, _)| name.clone()).collect();
        let show = systemctl(&SHOW, &names, QUERY_TIMEOUT);
        let output = if let Some(launcher) = launcher {
            launcher.output_of(show)
        } else {
            let output = Command::new(&show.words[0]).args(&show.words[1..]).stdin(Stdio::null()).output();
            output.map(|it| String::from_utf8_lossy(&it.stdout).into_owned()).unwrap_or_default()
        };
        let blocks = blocks(&output, units.len());
        if blocks.is_none() && Path::new("/run/systemd/system").exists() {
            warnings.push(format!("{first}: `systemctl show` fails, so the units were not checked"));
        } else if blocks.is_none() {
            errors.push(format!(
                "{first}: `units` needs systemd, which does not run on this host (expected `address-up` and \
                 `address-down` instead)"
            ));
        }
        for ((name, line), block) in units.into_iter().zip(blocks.unwrap_or_default()) {
            if let UnitState::Unavailable(why) = state(block) {
                errors.push(format!("{line}: unit {name} cannot be started: {why} (expected a unit that is installed on this host)"));
            } else if property(block, "UnitFileState") == "enabled" {
                warnings.push(format!(
                    "{line}: unit {name} starts at boot, without its address (run `systemctl disable {name}`)"
                ));
            }
        }
        (errors, warnings)
    }
}
