//! The units around a service that the rule for a dead service leaves out. They appear in reports, and move no address.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;

use super::{Answers, Service, Unit, has_no_process, is_wrapper};
use crate::api::service_types::{RemarkKind, UnitState};

/// The properties that list what a unit starts, and their inverses.
const STARTS: [&str; 4] = ["Wants", "Requires", "BindsTo", "Upholds"];
const STARTED_BY: [&str; 4] = ["WantedBy", "RequiredBy", "BoundBy", "UpheldBy"];
/// Those that list the units that are declared to stop with it.
const STOPS: [&str; 3] = ["ConsistsOf", "BoundBy", "PropagatesStopTo"];
/// These stop with it too, but may be mere users of it.
const NEEDED_BY: [&str; 2] = ["RequiredBy", "RequisiteOf"];
/// The inverses of both.
const STOPPED_BY: [&str; 5] = ["PartOf", "BindsTo", "StopPropagatedFrom", "Requires", "Requisite"];

/// What else starts or stops with a service, at any depth. Other listed units are left out: each is a service of its own.
#[derive(Debug)]
pub struct Related<'a> {
    /// The units that stop with it and are not watched, such as the containers of a pod. Includes [`Service::ignored`].
    pub unwatched: Vec<&'a Unit>,
    /// The units that a target or another wrapper starts, and that run on after its stop.
    pub left_running: Vec<&'a Unit>,
    /// The units outside [`Service::members`] that were needed to find these.
    pub consulted: Vec<&'a Unit>,
    /// The real names of the units that start with it.
    pub started: BTreeSet<String>,
}

fn units_in<'a>(unit: &'a Unit, properties: &'a [&str]) -> impl Iterator<Item = String> {
    properties.iter().flat_map(|property| unit.units(property))
}

/// Whether it is meant to bring up the units that it starts. For any other unit, those are only dependencies.
fn is_group(unit: &Unit) -> bool {
    // systemd's own targets, such as `network-online.target`, belong to the host.
    has_no_process(unit) && is_wrapper(unit) && !unit.get("Documentation").contains("systemd.special")
}

/// The units that it starts and that may matter. Every service also requires targets and slices of the host.
fn started_by(unit: &Unit) -> impl Iterator<Item = String> {
    let kinds = [".service", ".socket", ".timer", ".path"];
    unit.starts().filter(move |name| {
        kinds.iter().any(|kind| name.ends_with(kind))
            || name.ends_with(".target") && unit.id().ends_with(".target")
    })
}

impl Unit {
    /// The units that start with it.
    pub fn starts(&self) -> impl Iterator<Item = String> {
        units_in(self, &STARTS)
    }

    /// Whether a unit other than `these` starts it, as the boot does if it is enabled. systemd knows that only of the units
    /// that it has loaded, and unloads an inactive one after each question.
    pub fn is_started_outside(&self, these: impl Fn(&str) -> bool) -> bool {
        units_in(self, &STARTED_BY).any(|name| !these(&name))
    }

    /// Whether systemd stops it when all of `these` stop.
    pub fn stops_with(&self, these: impl Fn(&str) -> bool) -> bool {
        units_in(self, &STOPPED_BY).any(|name| these(&name))
            || self.get("StopWhenUnneeded") == "yes" && !self.is_started_outside(these)
    }

    /// Whether this socket, timer or path is active, or will be. One that is merely installed starts nothing.
    /// `is_started` tells whether a listed unit starts it.
    pub fn can_trigger(&self, is_started: bool) -> bool {
        let state = self.state();
        matches!(state, UnitState::Active(_))
            || !matches!(state, UnitState::Unavailable(_))
                && (is_started || self.is_enabled() || self.is_started_outside(|_| false))
    }
}

impl<'a> Related<'a> {
    /// Collects them. `is_listed` tells by its real name whether the configuration names a unit.
    ///
    /// # Errors
    /// The units about which systemd has yet to be asked.
    pub fn of(
        service: &Service<'a>,
        answers: &'a Answers,
        is_listed: impl Fn(&str) -> bool,
    ) -> Result<Self, Vec<String>> {
        let members: BTreeMap<&str, &Unit> = service.members().map(|one| (one.id(), one)).collect();
        // Both only grow, so cycles end.
        let (mut stopped, mut loose) = (members.clone(), BTreeMap::<&str, &Unit>::new());
        loop {
            let size = (stopped.len(), loose.len());
            let starters = || stopped.values().chain(loose.values().filter(|one| is_group(one)));
            let started: BTreeSet<_> = starters().flat_map(|one| one.starts()).collect();
            let grouped: BTreeSet<_> =
                starters().filter(|one| is_group(one)).flat_map(|one| started_by(one)).collect();
            let needing = stopped.values().flat_map(|one| units_in(one, &NEEDED_BY));
            let tied = stopped.values().flat_map(|one| units_in(one, &STOPS));
            let tied: BTreeSet<_> = tied.chain(needing.filter(|name| started.contains(name))).collect();
            let mut names: BTreeSet<_> = starters().flat_map(|one| started_by(one)).collect();
            names.extend(tied.iter().cloned());
            names.retain(|name| !members.contains_key(name.as_str()) && !is_listed(name));
            let missing: Vec<_> = names.iter().filter(|name| !answers.contains_key(*name)).cloned().collect();
            if !missing.is_empty() {
                return Err(missing);
            }
            for name in &names {
                let one = &answers[name];
                if tied.contains(name) || one.stops_with(|name| stopped.contains_key(name)) {
                    stopped.insert(one.id(), one);
                } else if grouped.contains(name) {
                    loose.insert(one.id(), one);
                }
            }
            if size == (stopped.len(), loose.len()) {
                loose.retain(|id, one| !stopped.contains_key(id) && one.keeps_running());
                stopped.retain(|id, _| service.counting().all(|one| one.id() != *id));
                return Ok(Self {
                    unwatched: stopped.into_values().collect(),
                    left_running: loose.into_values().collect(),
                    consulted: names.iter().map(|name| &answers[name]).collect(),
                    started,
                });
            }
        }
    }

    /// The unwatched parts that start with the service and are meant to run for as long as it does.
    pub fn lasting_parts(&self) -> impl Iterator<Item = &'a Unit> {
        self.unwatched.iter().copied().filter(|one| self.started.contains(one.id()) && one.keeps_running())
    }

    /// Adds a remark to the state of an active service if one of these units has died.
    pub fn remarked(&self, state: UnitState) -> UnitState {
        let failed = self.unwatched.iter().chain(&self.left_running).copied().find(|one| one.has_failed());
        // For systemd, an end by SIGTERM is a success.
        let ended = || self.lasting_parts().chain(self.left_running.clone()).find(|one| one.has_quit());
        match (state, failed.or_else(ended)) {
            (UnitState::Active(restarts), Some(part)) => {
                UnitState::ActiveWith { restarts, remark: RemarkKind::PartFailed, detail: part.id().into() }
            }
            (state, _) => state,
        }
    }
}

#[cfg(test)]
mod tests;
