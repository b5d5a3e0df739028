//! What `standin check` and a reload find out about the units of a file.

use std::collections::BTreeSet;
use std::fmt;
use std::net::IpAddr;
use std::path::Path;
use std::process::{Command, Stdio};

use serde::Serialize;
use standin_cluster::dead_service::{Answers, BlindSpot, Related, Service, Unit};
use standin_cluster::{Config, UnitState};

use super::leftovers::{Listed, socket_services};
use super::properties::{self, SHOW};
use super::{QUERY_TIMEOUT, SHOWN_AT_ONCE, related, systemctl, unknown_parts};
use crate::config::file::finding::Finding;
use crate::config::{ClusterFile, ListedUnit};
use crate::os::launcher::Launcher;

const ADD_A_CHECK: &str = "add a check with `only-on-holder = true`";

/// What is wrong with the units, and how each would be watched.
#[derive(Debug, Default)]
pub(crate) struct UnitFindings {
    pub(crate) errors: Vec<Finding>,
    pub(crate) warnings: Vec<Finding>,
    pub(crate) units: Vec<WatchedUnit>,
}

/// How the daemon would watch one unit. Prints as a line.
#[derive(Debug, Serialize)]
pub(crate) struct WatchedUnit {
    name: String,
    /// The unit under its real name, and the parts whose failure moves the address.
    watched: Vec<String>,
    /// The units that stop with it, but whose failure moves nothing.
    ignored: Vec<String>,
    /// The units that it starts, but that neither stop with it nor are watched.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    left_running: Vec<String>,
    /// Why its death may go unnoticed, unless a holder's check would show that.
    cannot_tell: Option<String>,
}

impl fmt::Display for WatchedUnit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "unit {}: watches {}", self.name, self.watched.join(", "))?;
        if !self.ignored.is_empty() {
            write!(f, "; stops but does not watch {}", self.ignored.join(", "))?;
        }
        if !self.left_running.is_empty() {
            write!(f, "; starts but neither stops nor watches {}", self.left_running.join(", "))?;
        }
        match &self.cannot_tell {
            Some(why) => {
                write!(f, "; cannot tell whether the service has died, because {why}: {ADD_A_CHECK}")
            }
            None => Ok(()),
        }
    }
}

impl WatchedUnit {
    fn new<'a>(
        name: &str,
        service: &Service<'a>,
        related: Option<&Related<'a>>,
        listed: &Listed<'a>,
        blind_spot: Option<&BlindSpot<'_>>,
    ) -> Self {
        let id = |one: &&Unit| one.id().to_owned();
        let unwatched = related.map_or(&service.ignored, |it| &it.unwatched);
        let ignored: BTreeSet<_> = unwatched.iter().map(id).chain(socket_services(service.unit)).collect();
        let left_running = related.into_iter().flat_map(|it| listed.left_running(it));
        Self {
            name: name.into(),
            watched: [service.unit].iter().chain(&service.watched).map(id).collect(),
            ignored: ignored.into_iter().collect(),
            left_running: left_running.map(|one| id(&one)).collect(),
            cannot_tell: blind_spot.map(|spot| match spot {
                BlindSpot::StaysActive(unit) | BlindSpot::MayRemain(unit) => {
                    format!("{unit} stays active without processes")
                }
                BlindSpot::NoMainProcess(unit) => format!("{unit} has no main process"),
                BlindSpot::NoProcess(unit) => format!("{unit} has no process of its own"),
            }),
        }
    }
}

fn show_blocking(launcher: Option<&Launcher>, units: &[String]) -> Option<Vec<Unit>> {
    let show = systemctl(&SHOW, units, QUERY_TIMEOUT);
    let output = if let Some(launcher) = launcher {
        launcher.output_of(show)
    } else {
        let output = Command::new(&show.words[0]).args(&show.words[1..]).stdin(Stdio::null()).output();
        String::from_utf8_lossy(&output.ok()?.stdout).into_owned()
    };
    properties::parse(units, &output)
}

/// What systemd says of these units and all their parts; none if it does not answer.
fn show_with_parts(launcher: Option<&Launcher>, units: &[String]) -> Option<Answers> {
    let mut answers = Answers::new();
    loop {
        let unknown = unknown_parts(units, &answers);
        if unknown.is_empty() {
            return Some(answers);
        }
        for batch in unknown.chunks(SHOWN_AT_ONCE) {
            answers.extend(batch.iter().cloned().zip(show_blocking(launcher, batch)?));
        }
    }
}

/// Adds what systemd says of the units around these; none if it stops answering.
fn show_related(launcher: Option<&Launcher>, units: &[String], answers: &mut Answers) -> Option<()> {
    loop {
        let unknown = Listed::new(units, answers).unknown();
        if unknown.is_empty() {
            return Some(());
        }
        for batch in unknown.chunks(SHOWN_AT_ONCE) {
            answers.extend(batch.iter().cloned().zip(show_blocking(launcher, batch)?));
        }
    }
}

/// The units that run for an address without any holder's check in its group.
fn unchecked_units(config: &Config) -> BTreeSet<&String> {
    let with_checks = config.addresses.iter().filter(|one| !one.holder_checks.is_empty());
    let checked_groups: BTreeSet<_> = with_checks.filter_map(|one| one.group.as_ref()).collect();
    let unchecked = config.addresses.iter().filter(|one| {
        one.holder_checks.is_empty() && one.group.as_ref().is_none_or(|group| !checked_groups.contains(group))
    });
    unchecked.flat_map(|one| &one.units).collect()
}

impl ClusterFile {
    pub(crate) fn has_unit(&self, name: &str) -> bool {
        self.units().any(|unit| unit.name == name)
    }

    /// Asks systemd about the units that this node may run. Blocks.
    /// A daemon that is confined asks through its `launcher`. Only the state of a unit that `is_new` can be an error.
    pub(crate) fn unit_findings(
        &self,
        own: IpAddr,
        launcher: Option<&Launcher>,
        is_new: impl Fn(&str) -> bool,
    ) -> UnitFindings {
        let mut found = UnitFindings::default();
        if self.units().next().is_none() {
            return found;
        }
        let config = self.to_config();
        let served: BTreeSet<_> = config.addresses_for(own).map(|address| address.address).collect();
        let mut seen = BTreeSet::new();
        let units: Vec<_> = self
            .addresses
            .iter()
            .filter(|address| served.contains(&address.public.address))
            .flat_map(|address| &address.units)
            .filter(|unit| seen.insert(&unit.name))
            .collect();
        let Some(ListedUnit { line: first, .. }) = units.first() else { return found };
        let names: Vec<_> = units.iter().map(|unit| unit.name.clone()).collect();
        let Some(mut answers) = show_with_parts(launcher, &names) else {
            if Path::new("/run/systemd/system").exists() {
                found
                    .warnings
                    .push(Finding::new(*first, "`systemctl show` fails, so the units were not checked"));
            } else {
                found.errors.push(Finding::new(
                    *first,
                    "`units` needs systemd, which does not run on this host (expected `address-up` and \
                     `address-down` instead)",
                ));
            }
            return found;
        };
        if show_related(launcher, &names, &mut answers).is_none() {
            found
                .warnings
                .push(Finding::new(*first, "`systemctl show` fails, so the units were checked only in part"));
        }
        let (unchecked, listed) = (unchecked_units(&config), Listed::new(&names, &answers));
        for ListedUnit { name, line } in units {
            let Ok(service) = Service::of(name, &answers) else { continue };
            if let UnitState::Unavailable(why) = service.unit.state()
                && is_new(name)
            {
                found.errors.push(Finding::new(*line, format!("unit {name} cannot be started: {why} (expected a unit that is installed on this host)")));
                continue;
            }
            if service.unit.is_enabled() {
                found.warnings.push(Finding::new(
                    *line,
                    format!(
                        "unit {name} starts at boot, without its address (run `systemctl disable {name}`)"
                    ),
                ));
            }
            let blind_spot = service.blind_spot().filter(|_| unchecked.contains(name));
            if let Some(BlindSpot::StaysActive(unit)) = blind_spot {
                found.warnings.push(Finding::new(*line, format!("unit {unit} stays active when its processes die, so its address would not move (run \
                     `systemctl edit {unit}` and set `RemainAfterExit=no` under `[Service]`, or {ADD_A_CHECK})")));
            }
            let related = related(&service, &names, &answers).ok();
            let leftovers = related.iter().flat_map(|it| listed.warnings(&service, it));
            found.warnings.extend(leftovers.map(|text| Finding::new(*line, text)));
            found.units.push(WatchedUnit::new(
                name,
                &service,
                related.as_ref(),
                &listed,
                blind_spot.as_ref(),
            ));
        }
        found
    }
}
