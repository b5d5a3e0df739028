//! What `systemctl show` would print for a simulated unit. The daemon's own rule derives the unit's state from that.
//!
//! A unit is a plain service, unless it is a target or `kill-part` has struck it. Those wrap one service, as Debian's
//! `postgresql.service` does. A service also wants a helper, which stops with it and whose failure moves nothing.

use std::collections::BTreeMap;

use standin_cluster::UnitState;
use standin_cluster::dead_service::{Answers, Related, Service, Unit};
use standin_sim_engine::world::time::Moment;

use super::{Failure, Run};

/// What systemd knows of one listed unit.
#[derive(Clone, Copy)]
pub(super) struct Known {
    pub(super) now: Moment,
    pub(super) run: Option<Run>,
    /// How its last run or start has ended, if not by a stop.
    pub(super) failure: Option<Failure>,
    pub(super) is_installed: bool,
}

type Properties = BTreeMap<String, String>;

/// Judges a unit as the daemon does.
pub(super) fn state(name: &str, known: Known) -> UnitState {
    let answers = show(name, known);
    let service = Service::of(name, &answers).expect("all parts are shown");
    let state = service.state(|_| true);
    if !matches!(state, UnitState::Active(_) | UnitState::ActiveWith { .. }) {
        return state;
    }
    Related::of(&service, &answers, |id| id == name).expect("all related units are shown").remarked(state)
}

/// The unit and its parts.
fn show(name: &str, known: Known) -> Answers {
    let stem = name.rsplit_once('.').map_or(name, |(stem, _)| stem);
    let lost_part = known.run.and_then(|run| run.lost_part.filter(|_| run.down.is_none()));
    // The other units stay active while systemd restarts the service.
    let beside = known.run.map(|run| match run.respawns {
        0 => run,
        _ => Run { respawns: 0, up: run.up.min(known.now), ..run },
    });
    let mut all = Vec::new();
    let mut service = (name.to_owned(), own(known));
    if known.is_installed && (lost_part.is_some() || name.ends_with(".target")) {
        // The wrapper has no process that could fail.
        let mut wrapper = own(Known { run: beside, failure: None, ..known });
        if !name.ends_with(".target") {
            set(&mut wrapper, [("Type", "oneshot"), ("RemainAfterExit", "yes")]);
        }
        let part = lost_part.map_or(known, |failure| Known { run: None, failure: Some(failure), ..known });
        service = (format!("{stem}@main.service"), own(part));
        tie((name, &mut wrapper), &mut service);
        all.push((name.to_owned(), wrapper));
    }
    if let Some(Run { lost_helper: failure, .. }) = beside.filter(|_| lost_part.is_none()) {
        let run = beside.filter(|_| failure.is_none());
        let mut helper = (format!("{stem}-helper.service"), own(Known { run, failure, ..known }));
        tie((&service.0, &mut service.1), &mut helper);
        all.push(helper);
    }
    all.push(service);
    all.into_iter().map(|(name, properties)| (name.clone(), Unit::new(name, properties))).collect()
}

/// Lets a unit want a part that stops with it.
fn tie((name, whole): (&str, &mut Properties), (part, of_part): &mut (String, Properties)) {
    set(whole, [("Wants", part), ("ConsistsOf", part)]);
    set(of_part, [("PartOf", name), ("WantedBy", name)]);
}

fn set<const N: usize>(all: &mut Properties, some: [(&str, &str); N]) {
    all.extend(some.map(|(name, value)| (name.to_owned(), value.to_owned())));
}

/// The properties that change while a unit starts, runs and stops.
fn own(Known { now, run, failure, is_installed }: Known) -> Properties {
    let (active, sub, job) = match run {
        Some(Run { down: Some(_), .. }) => ("deactivating", "stop", "1"),
        Some(run) if run.up <= now => ("active", "running", ""),
        Some(run) if run.respawns > 0 => ("activating", "auto-restart", ""),
        Some(_) => ("activating", "start", "1"),
        None if failure.is_some() => ("failed", "failed", ""),
        None => ("inactive", "dead", ""),
    };
    let mut all = Properties::new();
    let load = if is_installed { "loaded" } else { "not-found" };
    set(&mut all, [("LoadState", load), ("ActiveState", active), ("SubState", sub), ("Job", job)]);
    set(&mut all, [("NRestarts", &run.map_or(0, |run| run.respawns).to_string())]);
    if let Some(Failure { active_since, at }) = failure.filter(|_| run.is_none() || sub == "auto-restart") {
        // For systemd, a timestamp of 0 means never.
        let micros = |at: Option<Moment>| at.map_or(0, |at| at.0 + 1).to_string();
        set(
            &mut all,
            [
                ("Result", if active_since.is_some() { "signal" } else { "exit-code" }),
                ("ConditionTimestampMonotonic", &micros(active_since.or(Some(at)))),
                ("ActiveEnterTimestampMonotonic", &micros(active_since)),
                ("ActiveExitTimestampMonotonic", &micros(active_since.map(|_| at))),
            ],
        );
    }
    all
}
