//! The rule for a dead service: it has died when systemd says so of the unit or of a watched part. Processes are never counted.
//!
//! | part | in the unit's | watched |
//! |---|---|---|
//! | required | `Requires`, and `ConsistsOf` or `BoundBy` | always |
//! | wanted | `Wants` and `ConsistsOf` | only if the unit is a wrapper |
//!
//! A wrapper is a target, or a service that has no process of its own. A service with both `ExecStop` and a required part is
//! none: it does its own work in the kernel, as `nfs-server` does. Parts that have finished or were skipped do not count. A stop
//! waits for all parts that systemd stops with the unit. `related.rs` finds further units, for reports only.
//!
//! Even `sleep infinity` counts as a process of its own. A required part may also run while the unit does not, as for another
//! unit.

mod related;
mod unit;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use alloc::{format, vec};

pub use self::related::Related;
pub use self::unit::Unit;
use crate::api::service_types::{RemarkKind, UnitState};

/// How deep parts may be nested.
const DEPTH_MAX: usize = 4;

/// What systemd has said of units, by the names that it was asked for.
pub type Answers = BTreeMap<String, Unit>;

/// A unit with its parts, and theirs.
#[derive(Debug)]
pub struct Service<'a> {
    /// The unit that the configuration names.
    pub unit: &'a Unit,
    /// The parts whose failure is the death of the service.
    pub watched: Vec<&'a Unit>,
    /// The parts that only stop with it.
    pub ignored: Vec<&'a Unit>,
}

/// Why the death of a service may go unnoticed. Each names the unit that is to blame.
#[derive(Debug, PartialEq, Eq)]
pub enum BlindSpot<'a> {
    /// It stays active after its processes have ended, as the unit of an init script does.
    StaysActive(&'a str),
    /// It ends only with the last of its processes.
    NoMainProcess(&'a str),
    /// Its work is in the kernel, or it wraps nothing.
    NoProcess(&'a str),
    /// It has `RemainAfterExit`, and is either a script that is meant to end or a server.
    MayRemain(&'a str),
}

fn required_parts(unit: &Unit) -> Vec<String> {
    let bound: BTreeSet<String> = unit.units("ConsistsOf").chain(unit.units("BoundBy")).collect();
    unit.units("Requires").filter(|name| bound.contains(name)).collect()
}

fn wanted_parts(unit: &Unit) -> Vec<String> {
    let wanted: BTreeSet<String> = unit.units("Wants").collect();
    unit.units("ConsistsOf").filter(|name| wanted.contains(name)).collect()
}

fn has_no_process(unit: &Unit) -> bool {
    unit.id().ends_with(".target") || unit.get("Type") == "oneshot"
}

/// Whether it has the shape of an init script. With another `Type`, `RemainAfterExit` marks a script that is meant to end.
fn stays_active(unit: &Unit) -> bool {
    unit.get("Type") == "forking" && unit.get("RemainAfterExit") == "yes"
}

fn is_wrapper(unit: &Unit) -> bool {
    let does_own_work = !unit.get("ExecStop").is_empty() && !required_parts(unit).is_empty();
    (has_no_process(unit) || unit.get("SubState") == "exited") && !does_own_work
}

impl<'a> Service<'a> {
    /// Collects the parts of a unit.
    ///
    /// # Errors
    /// The units about which systemd has yet to be asked.
    pub fn of(name: &str, answers: &'a Answers) -> Result<Self, Vec<String>> {
        let unit = answers.get(name).ok_or_else(|| vec![String::from(name)])?;
        // Whether each is watched. A part may be reached in several ways.
        let mut parts: BTreeMap<String, bool> = BTreeMap::new();
        let mut level = vec![(unit, true)];
        for _ in 0..DEPTH_MAX {
            let mut found = Vec::new();
            for (whole, is_watched) in level {
                found.extend(required_parts(whole).into_iter().map(|part| (part, is_watched)));
                found.extend(
                    wanted_parts(whole).into_iter().map(|part| (part, is_watched && is_wrapper(whole))),
                );
            }
            found.retain(|(part, is_watched)| part != unit.id() && parts.get(part) < Some(is_watched));
            let missing: Vec<_> = found.iter().filter(|(part, _)| !answers.contains_key(part)).collect();
            if !missing.is_empty() {
                return Err(missing.into_iter().map(|(part, _)| part.clone()).collect());
            }
            level = found.iter().map(|(part, is_watched)| (&answers[part], *is_watched)).collect();
            for (part, is_watched) in found {
                *parts.entry(part).or_default() |= is_watched;
            }
        }
        let those =
            |wanted| parts.iter().filter(|(_, is)| **is == wanted).map(|(part, _)| &answers[part]).collect();
        Ok(Self { unit, watched: those(true), ignored: those(false) })
    }

    /// The unit and its watched parts.
    fn counting(&self) -> impl Iterator<Item = &'a Unit> {
        [self.unit].into_iter().chain(self.watched.iter().copied())
    }

    /// The unit and all its parts.
    pub fn members(&self) -> impl Iterator<Item = &'a Unit> {
        self.counting().chain(self.ignored.iter().copied())
    }

    /// The parts that count while the unit is not active. A required part that merely runs may be serving other units.
    fn leftovers(&self) -> Vec<&'a Unit> {
        let mut wanted = BTreeSet::from_iter(wanted_parts(self.unit));
        for _ in 1..DEPTH_MAX {
            let nested = self.members().filter(|part| wanted.contains(&part.name)).flat_map(wanted_parts);
            let nested: Vec<String> = nested.collect();
            wanted.extend(nested);
        }
        let is_settled = |part: &Unit| matches!(part.state(), UnitState::Active(_)) && !part.has_job();
        self.members().skip(1).filter(|part| wanted.contains(&part.name) || !is_settled(part)).collect()
    }

    /// Its state. `has_run` tells whether a unit has had processes since its start.
    pub fn state(&self, has_run: impl Fn(&Unit) -> bool) -> UnitState {
        let is_active = matches!(self.unit.state(), UnitState::Active(_));
        let parts = if is_active { self.watched.clone() } else { self.leftovers() };
        let state = combined(self.unit, &parts);
        if let UnitState::Active(restarts) = state
            && let Some((remark, part)) = self.remark(has_run)
        {
            return UnitState::ActiveWith { restarts, remark, detail: part.id().into() };
        }
        if let UnitState::Failing(why) | UnitState::Inactive(why) = &state
            && self.counting().any(Unit::has_failed_start)
        {
            return UnitState::StartFailed {
                why: why.clone(),
                is_down: matches!(state, UnitState::Inactive(_)),
            };
        }
        state
    }

    fn remark(&self, has_run: impl Fn(&Unit) -> bool) -> Option<(RemarkKind, &'a Unit)> {
        let exited =
            self.counting().find(|one| stays_active(one) && one.get("SubState") == "exited" && has_run(one));
        let failed = self.ignored.iter().copied().find(|part| part.has_failed());
        exited.map(|one| (RemarkKind::Exited, one)).or(failed.map(|part| (RemarkKind::PartFailed, part)))
    }

    /// Why its death may go unnoticed, judged by the unit files alone.
    pub fn blind_spot(&self) -> Option<BlindSpot<'a>> {
        let with_processes = || self.counting().filter(|one| !has_no_process(one));
        let lacks_main_process = |one: &&Unit| {
            one.get("Type") == "forking" && one.get("GuessMainPID") == "no" && one.get("PIDFile").is_empty()
        };
        if let Some(one) = with_processes().find(|one| stays_active(one)) {
            Some(BlindSpot::StaysActive(one.id()))
        } else if let Some(one) = with_processes().find(lacks_main_process) {
            Some(BlindSpot::NoMainProcess(one.id()))
        } else if has_no_process(self.unit) && (!is_wrapper(self.unit) || with_processes().next().is_none()) {
            Some(BlindSpot::NoProcess(self.unit.id()))
        } else {
            // A `oneshot` that wraps other units is judged by those.
            let wraps = |one: &Unit| {
                has_no_process(one)
                    && !(wanted_parts(one).is_empty() && required_parts(one).is_empty())
                    && is_wrapper(one)
            };
            let remaining = self.counting().find(|one| one.get("RemainAfterExit") == "yes" && !wraps(one));
            remaining.map(|one| BlindSpot::MayRemain(one.id()))
        }
    }
}

/// The state of a unit with its `parts`: active or inactive if all are, and failing if they disagree with no job pending.
fn combined(unit: &Unit, parts: &[&Unit]) -> UnitState {
    let mut whole = unit.state();
    let is_changing = |one: &Unit| one.has_job() && !matches!(one.state(), UnitState::Failing(_));
    for part in parts.iter().filter(|part| !part.is_done()) {
        whole = match (whole, part.state()) {
            (UnitState::Active(restarts), UnitState::Active(more)) => {
                UnitState::Active(restarts.saturating_add(more))
            }
            (
                down @ (UnitState::Inactive(_) | UnitState::Unavailable(_)),
                UnitState::Inactive(_) | UnitState::Unavailable(_),
            ) => down,
            (UnitState::Changing, _) | (_, UnitState::Changing) => UnitState::Changing,
            _ if is_changing(unit) || parts.iter().any(|part| is_changing(part)) => UnitState::Changing,
            (
                UnitState::Active(_),
                UnitState::Failing(why) | UnitState::Inactive(why) | UnitState::Unavailable(why),
            ) => UnitState::Failing(format!("{}, which it wraps, is down: {why}", part.name)),
            (UnitState::Failing(why) | UnitState::Inactive(why) | UnitState::Unavailable(why), _) => {
                UnitState::Failing(why)
            }
            (other, _) => other,
        };
    }
    whole
}

#[cfg(test)]
mod tests;
