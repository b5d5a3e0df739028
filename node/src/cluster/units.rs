//! Starts, stops and queries systemd units with `systemctl`. Names follow `--`, and no shell is involved.

mod states;
mod watch;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use standin_core::cluster::{Done, UnitState};

use self::states::{SHOW, Shown};
pub(super) use self::watch::UnitWatch;
use super::ClusterFile;
use crate::os::launcher::{Launcher, Program};

/// The launcher's name for the commands that stop the units without the daemon, and for their queue.
pub(super) const CLEANUP: &str = "units";
/// A last limit: systemd has its own timeouts for each unit.
const JOB_TIMEOUT: Duration = Duration::from_secs(3_600);
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Their properties must fit into the output that the launcher keeps.
const SHOWN_AT_ONCE: usize = 50;
const RESET: &[&str] = &["reset-failed"];
const START: &[&str] = &["start"];
const STOP: &[&str] = &["stop"];
const BEGIN_STOP: &[&str] = &["stop", "--no-block"];
const STOP_ALONE: &[&str] = &["stop", "--job-mode=ignore-dependencies"];

/// The units that a program changes, if it is exactly one of this file's calls. Any unit may be shown: the file does not
/// name those that its own wrap.
pub(super) fn named_in(program: &Program) -> Option<&[String]> {
    let after = |arguments| program.words.strip_prefix(&systemctl(arguments, &[], Duration::ZERO).words[..]);
    let changed = [RESET, START, STOP, BEGIN_STOP, STOP_ALONE].into_iter().find_map(after);
    let units = changed.or_else(|| after(&SHOW))?;
    let is_plain = !units.is_empty() && program.environment.is_empty() && program.user.is_none();
    is_plain.then_some(changed.unwrap_or_default())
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

/// What systemd says about these units; nothing if it does not answer.
async fn show(launcher: &Launcher, units: &[String]) -> Vec<Shown> {
    let mut all = Vec::new();
    for batch in units.chunks(SHOWN_AT_ONCE) {
        let ended = launcher.run(systemctl(&SHOW, batch, QUERY_TIMEOUT).with_output()).await;
        let Some(shown) = Shown::parse(batch, &ended.output) else { return Vec::new() };
        all.extend(shown);
    }
    all
}

pub(super) fn guard(launcher: &Launcher, units: Vec<(String, standin_core::time::Duration)>) {
    let stops =
        units.into_iter().map(|(unit, limit)| systemctl(STOP, &[unit], Duration::from_micros(limit.0)));
    launcher.set_cleanup(CLEANUP, stops.collect());
}

fn show_blocking(launcher: Option<&Launcher>, units: &[String]) -> Option<Vec<Shown>> {
    let show = systemctl(&SHOW, units, QUERY_TIMEOUT);
    let output = if let Some(launcher) = launcher {
        launcher.output_of(show)
    } else {
        let output = Command::new(&show.words[0]).args(&show.words[1..]).stdin(Stdio::null()).output();
        String::from_utf8_lossy(&output.ok()?.stdout).into_owned()
    };
    Shown::parse(units, &output)
}

impl ClusterFile {
    pub(super) fn has_unit(&self, unit: &str) -> bool {
        self.address_checks.values().flat_map(|it| &it.units).any(|(name, _)| name == unit)
    }

    /// Asks systemd about the units that this node may run. Returns errors and warnings, each with its line. Blocks.
    /// A daemon that is confined asks through its `launcher`. Only the state of a unit that `is_new` can be an error.
    pub(crate) fn unit_findings(
        &self,
        own: IpAddr,
        launcher: Option<&Launcher>,
        is_new: impl Fn(&str) -> bool,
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
        let batches = names.chunks(SHOWN_AT_ONCE).map(|batch| show_blocking(launcher, batch));
        let shown: Option<Vec<_>> = batches.collect();
        if shown.is_none() && Path::new("/run/systemd/system").exists() {
            warnings.push(format!("{first}: `systemctl show` fails, so the units were not checked"));
        } else if shown.is_none() {
            errors.push(format!(
                "{first}: `units` needs systemd, which does not run on this host (expected `address-up` and \
                 `address-down` instead)"
            ));
        }
        for ((name, line), unit) in units.into_iter().zip(shown.into_iter().flatten().flatten()) {
            if let UnitState::Unavailable(why) = unit.state()
                && is_new(name)
            {
                errors.push(format!("{line}: unit {name} cannot be started: {why} (expected a unit that is installed on this host)"));
            } else if unit.is_enabled() {
                warnings.push(format!(
                    "{line}: unit {name} starts at boot, without its address (run `systemctl disable {name}`)"
                ));
            }
        }
        (errors, warnings)
    }
}
