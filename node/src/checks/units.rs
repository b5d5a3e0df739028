//! Starts, stops and queries systemd units with `systemctl`. Names follow `--`, and never become part of a shell command.

mod findings;
mod leftovers;
mod properties;
mod watch;

use std::collections::BTreeSet;
use std::time::Duration;

use standin_cluster::dead_service::{Answers, Related, Service, Unit};
use standin_cluster::{CommandEnd, Done, Private};

pub(crate) use self::findings::WatchedUnit;
use self::properties::SHOW;
pub(crate) use self::watch::UnitWatch;
use crate::os::launcher::{Ended, Launcher, Program};

/// The launcher's name for the commands that stop the units without the daemon, and for their queue.
pub(crate) const CLEANUP: &str = "units";
/// A last limit: systemd has its own timeouts for each unit.
const JOB_TIMEOUT: Duration = Duration::from_secs(3_600);
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);
/// Their properties must fit into the output that the launcher keeps.
const SHOWN_AT_ONCE: usize = 25;
const RESET: &[&str] = &["reset-failed"];
const START: &[&str] = &["start"];
const STOP: &[&str] = &["stop"];
const BEGIN_STOP: &[&str] = &["stop", "--no-block"];
const STOP_ALONE: &[&str] = &["stop", "--job-mode=ignore-dependencies"];
/// Runs the command that follows, with the units added that its last word triggers. systemd prints those quoted for a shell.
/// The launcher permits only listed units, and must stop the others after the daemon's death too, so it looks them up itself.
const WITH_TRIGGERS: [&str; 3] = [
    "/bin/sh",
    "-c",
    r#"for socket; do :; done; eval "exec systemctl \"\$@\" $(systemctl show --value --property=Triggers -- "$socket")""#,
];

/// The units that a program changes, if it is exactly one of this file's calls. Any unit may be shown: the file does not
/// name the parts of its own.
pub(crate) fn named_in(program: &Program) -> Option<&[String]> {
    let after = |arguments| program.words.strip_prefix(&systemctl(arguments, &[], Duration::ZERO).words[..]);
    let is_stop_of = |unit: &[String]| {
        [STOP, BEGIN_STOP, STOP_ALONE]
            .iter()
            .any(|stop| stopping(stop, &unit[0], Duration::ZERO).words == program.words)
    };
    let stopped = program.words.last().map(std::slice::from_ref).filter(|unit| is_stop_of(unit));
    let changed = stopped.or_else(|| [RESET, START].into_iter().find_map(after));
    let units = changed.or_else(|| after(&SHOW))?;
    let is_plain = !units.is_empty() && program.environment.is_empty() && program.user.is_none();
    is_plain.then_some(changed.unwrap_or_default())
}

fn is_socket(unit: &str) -> bool {
    unit.rsplit('.').next() == Some("socket")
}

/// A service that outlives its socket would run without the address, and systemd would refuse to start the socket again.
fn stopping(arguments: &[&str], unit: &str, timeout: Duration) -> Program {
    let mut program = systemctl(arguments, &[unit.to_owned()], timeout);
    if is_socket(unit) {
        program.words.splice(..0, WITH_TRIGGERS.map(String::from));
    }
    program
}

fn systemctl(arguments: &[&str], units: &[String], timeout: Duration) -> Program {
    let options = ["systemctl"].iter().chain(arguments).chain(&["--"]).copied();
    Program::new(options.chain(units.iter().map(String::as_str)), timeout)
}

async fn start_once(launcher: &Launcher, unit: &str) -> Ended {
    let unit = [unit.to_owned()];
    // The queue makes this wait for the cleanup of an earlier daemon. It fails for a unit that is not loaded.
    launcher.run(systemctl(RESET, &unit, QUERY_TIMEOUT).in_queue(CLEANUP)).await;
    launcher.run(systemctl(START, &unit, JOB_TIMEOUT).with_output()).await
}

pub(crate) async fn start(launcher: Launcher, unit: String) -> Done {
    let mut ended = start_once(&launcher, &unit).await;
    if is_socket(&unit) && ended.end != CommandEnd::Exited(0) {
        // Its service may have been left running, which nothing watches.
        launcher.run(stopping(STOP, &unit, JOB_TIMEOUT)).await;
        ended = start_once(&launcher, &unit).await;
    }
    // The last line only refers to the journal.
    let cause = ended.output.lines().find(|line| line.starts_with("Job for") || line.starts_with("Failed"));
    let line = cause.map_or(ended.line, |line| line.replace(char::is_control, " "));
    Done::Command(ended.end, Private::new(line))
}

pub(crate) async fn stop(launcher: Launcher, unit: String, is_exiting: bool) -> Done {
    if is_exiting {
        // If the daemon's unit is ordered after this one, systemd would stop this only once the daemon has exited. The first
        // call still stops the units that depend on it, and the second lifts the ordering.
        launcher.run(stopping(BEGIN_STOP, &unit, QUERY_TIMEOUT)).await;
    }
    let ended = launcher.run(stopping(if is_exiting { STOP_ALONE } else { STOP }, &unit, JOB_TIMEOUT)).await;
    Done::Command(ended.end, Private::new(ended.line))
}

/// What systemd says about these units; nothing if it does not answer.
async fn show(launcher: &Launcher, units: &[String]) -> Option<Vec<Unit>> {
    let mut all = Vec::new();
    for batch in units.chunks(SHOWN_AT_ONCE) {
        let ended = launcher.run(systemctl(&SHOW, batch, QUERY_TIMEOUT).with_output()).await;
        all.extend(properties::parse(batch, &ended.output)?);
    }
    Some(all)
}

pub(crate) fn guard(launcher: &Launcher, units: Vec<(String, standin_core::time::Duration)>) {
    let stops = units.into_iter().map(|(unit, limit)| stopping(STOP, &unit, Duration::from_micros(limit.0)));
    launcher.set_cleanup(CLEANUP, stops.collect());
}

/// What else starts or stops with a service, or the units about which systemd has yet to be asked.
fn related<'a>(
    service: &Service<'a>,
    listed: &[String],
    answers: &'a Answers,
) -> Result<Related<'a>, Vec<String>> {
    let is_alias_of = |name, id: &str| answers.get(name).is_some_and(|one| one.id() == id);
    Related::of(service, answers, |id| listed.iter().any(|name| name == id || is_alias_of(name, id)))
}

/// The units and parts about which systemd has yet to be asked.
fn unknown_parts(units: &[String], answers: &Answers) -> Vec<String> {
    let unknown = units.iter().filter_map(|name| Service::of(name, answers).err()).flatten();
    unknown.collect::<BTreeSet<_>>().into_iter().collect()
}
