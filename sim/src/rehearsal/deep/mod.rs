//! `rehearse --deep`: the pairs of faults that cause split brain or a lasting outage.
//!
//! This file runs the faults within the `budget`, `rows` groups the harmful ones, and `remedies` tries changes against them,
//! in `trials`. `timelines` draws a run of each row.
//! `report` and `places` put them into words and JSON, and `grid` into HTML.

mod budget;
mod grid;
mod places;
mod remedies;
mod report;
mod rows;
mod timelines;
mod trials;

use std::cell::RefCell;
use std::collections::BTreeSet;

use standin_core::time::Duration;
use standin_sim_cluster::ClusterKit;
use standin_sim_cluster::bursts::stage::{Injection, LastingHarm, Shown, Stage};

pub use self::budget::{Budget, REMEDY_EVENTS};
use self::remedies::{CutShort, Goal, Search};
use self::rows::{Label, Row};
use self::trials::Pair;
use super::progress::Workers;
use super::troubles::{AT, HANG};
use super::{Cluster, Rehearsal};
use crate::scenario::parse::parse;
use crate::world::time::Moment;

/// An outage counts as lasting once it has gone on for this long, or for three times as long as the cluster needs to settle.
const LASTING: Duration = Duration::from_secs(30);
/// Remedies and timelines are for so many rows.
const ROWS_MAX: usize = 12;

/// What came of one fault, or of two.
#[derive(Clone, Debug)]
struct Case {
    first: Injection,
    second: Option<Injection>,
    /// Of the first fault alone.
    shown: Shown,
    harm: Option<LastingHarm>,
}

/// What came of all single faults and pairs.
#[derive(Debug)]
pub struct Deep {
    cluster: Cluster,
    times: Schedule,
    /// The names of the faults, in the order of their table.
    names: Vec<String>,
    cases: Vec<Case>,
    /// The most important first.
    rows: Vec<Row>,
    has_remedies: bool,
    /// The first faults that did not fit into the budget.
    left_out: BTreeSet<Label>,
    /// See [`Stage::ignored`].
    ignored: BTreeSet<String>,
    bugs: Vec<String>,
    /// The events of the faults alone and of their pairs.
    spent: u64,
}

/// The simulated events that a search may take.
#[derive(Clone, Copy, Debug)]
struct Allowance {
    pairs: u64,
    /// None if no remedies are wanted.
    remedies: Option<u64>,
}

#[derive(Clone, Copy, Debug)]
struct Schedule {
    /// Of the first fault.
    start: Moment,
    /// From the first fault to the second, and from that to its verdict.
    distance: Duration,
    lasting: Duration,
}

impl Schedule {
    fn of(rehearsal: &Rehearsal<ClusterKit>) -> Self {
        let profile = &rehearsal.profile;
        let checks = profile.services.iter().chain(&profile.gateway).filter(|one| one.kind.name != HANG);
        let slowest = checks.map(|one| one.takes).max().unwrap_or(0);
        let distance = Duration::from_millis(profile.times.settles + slowest);
        Self { start: rehearsal.fault_time(), distance, lasting: LASTING.max(distance.times(3)) }
    }
}

/// A cluster on which faults are tried. Each thread builds its own [`Stage`] from it.
struct Subject<'r> {
    rehearsal: &'r Rehearsal<ClusterKit>,
    times: Schedule,
}

impl<'r> Subject<'r> {
    fn new(rehearsal: &'r Rehearsal<ClusterKit>) -> Self {
        Self { rehearsal, times: Schedule::of(rehearsal) }
    }

    /// Its last step only makes it a scenario.
    fn calm_scenario(&self) -> String {
        let cluster = &self.rehearsal.cluster;
        format!("{}{}at {AT}s look\n", cluster.head(), cluster.before)
    }

    /// Each thread keeps the last one, because building it costs as much as trying a fault.
    fn calm(&self) -> Result<Stage, String> {
        thread_local! {
            static LAST: RefCell<Option<(String, Stage)>> = const { RefCell::new(None) };
        }
        let text = self.calm_scenario();
        let stage = match LAST.take() {
            Some((known, stage)) if known == text => stage,
            _ => {
                let steps = parse::<ClusterKit>(&text).map_err(|problems| problems.to_string())?.steps;
                let (setup, Schedule { start, distance, .. }) = (&self.rehearsal.cluster.setup, self.times);
                Stage::new(setup, &steps[..steps.len() - 1], start, distance)?
            }
        };
        LAST.set(Some((text, stage.clone())));
        Ok(stage)
    }

    /// A stage with one more fault, and its harm. Adds the events that it took to `spent`.
    fn strike(
        &self,
        stage: &Stage,
        fault: &Injection,
        spent: &mut u64,
    ) -> Result<(Stage, Option<LastingHarm>), String> {
        let Schedule { distance, lasting, .. } = self.times;
        let next = stage.with(fault, distance)?;
        let harm = next.harm(lasting)?;
        // An outage that could be avoided has been watched for longer, in a copy.
        let span = if harm.is_some_and(|harm| harm.is_avoidable) { lasting } else { distance };
        *spent += (next.events() - stage.events()) * span.0 / distance.0;
        Ok((next, harm))
    }

    /// One fault alone, and the events that its pairs are expected to take.
    fn single(&self, first: &Injection, spent: &mut u64) -> Result<(Case, u64), String> {
        let calm = self.calm()?;
        let (stage, harm) = self.strike(&calm, first, spent)?;
        let case = Case { first: first.clone(), second: None, shown: stage.shown(&calm), harm };
        Ok((case, (stage.events() - calm.events()) * stage.faults().len() as u64))
    }

    /// A harmless fault with each second one that is not `harmful` alone.
    fn pairs(&self, single: &Case, harmful: &BTreeSet<Label>, spent: &mut u64) -> Vec<Result<Case, String>> {
        let stage = match self.calm().and_then(|calm| self.strike(&calm, &single.first, spent)) {
            Ok((stage, _)) => stage,
            Err(message) => return vec![Err(format!("{}: {message}", single.first.begin))],
        };
        let mut seconds = stage.faults();
        seconds.retain(|second| second.begin != single.first.begin && !harmful.contains(&Label::of(second)));
        let pair = |second: Injection| match self.strike(&stage, &second, spent) {
            Ok((_, harm)) => Ok(Case { second: Some(second), harm, ..single.clone() }),
            Err(message) => Err(format!("{} then {}: {message}", single.first.begin, second.begin)),
        };
        seconds.into_iter().map(pair).collect()
    }
}

impl Deep {
    /// Tries the faults with what is left of the budget.
    #[must_use]
    pub fn search(
        rehearsal: &Rehearsal<ClusterKit>,
        workers: Workers,
        with_remedies: bool,
        budget: &Budget,
    ) -> Self {
        let allowance = Allowance { pairs: budget.left(), remedies: with_remedies.then_some(REMEDY_EVENTS) };
        Self::search_with(rehearsal, workers, |_| true, allowance)
    }

    /// The same in `jobs` threads, for the first faults that are `wanted`. The pairs get so many events, and so do the remedies.
    #[must_use]
    pub fn search_within(
        rehearsal: &Rehearsal<ClusterKit>,
        jobs: usize,
        with_remedies: bool,
        wanted: impl Fn(&str) -> bool,
        budget: u64,
    ) -> Self {
        let allowance = Allowance { pairs: budget, remedies: with_remedies.then_some(budget) };
        Self::search_with(rehearsal, Workers { jobs, shows_progress: false }, wanted, allowance)
    }

    fn search_with(
        rehearsal: &Rehearsal<ClusterKit>,
        workers: Workers,
        wanted: impl Fn(&str) -> bool,
        allowance: Allowance,
    ) -> Self {
        let subject = Subject::new(rehearsal);
        let mut deep = Self {
            cluster: rehearsal.cluster.clone(),
            times: subject.times,
            names: Vec::new(),
            cases: Vec::new(),
            rows: Vec::new(),
            has_remedies: allowance.remedies.is_some(),
            left_out: BTreeSet::new(),
            ignored: BTreeSet::new(),
            bugs: Vec::new(),
            spent: 0,
        };
        let calm = match subject.calm() {
            Ok(calm) if calm.addresses().is_empty() => return deep,
            Ok(calm) => calm,
            Err(message) => return Self { bugs: vec![message], ..deep },
        };
        deep.ignored = calm.ignored();
        let mut faults = calm.faults();
        deep.names = faults.iter().map(|fault| fault.name.clone()).collect();
        deep.names.dedup();
        faults.retain(|fault| wanted(&fault.name));
        let singles = deep.try_singles(&subject, &faults, workers, allowance.pairs);
        let firsts = deep.within_budget(singles, allowance.pairs);
        deep.try_pairs(&subject, &firsts, workers, allowance.pairs);
        deep.rows = rows::group(&deep.cases);
        if let Some(budget) = allowance.remedies {
            deep.try_remedies(rehearsal, calm.addresses().len(), workers, budget);
        }
        deep
    }

    /// Returns each fault's case, and the events that its pairs are expected to take.
    fn try_singles(
        &mut self,
        subject: &Subject<'_>,
        faults: &[Injection],
        workers: Workers,
        budget: u64,
    ) -> Vec<(Case, u64)> {
        let mut singles = Vec::new();
        let work = |fault: &Injection| metered(|spent| subject.single(fault, spent));
        let tried = workers.run("pairs: each fault alone", faults, work, |fault, (result, events)| {
            match result {
                Ok(single) => {
                    self.cases.push(single.0.clone());
                    singles.push(single);
                }
                Err(message) => self.bugs.push(format!("{}: {message}", fault.begin)),
            }
            self.spent += events;
            self.spent < budget
        });
        self.left_out.extend(faults[tried..].iter().map(Label::of));
        singles
    }

    /// The harmless faults whose pairs are expected to fit. Those that go unnoticed have priority.
    fn within_budget(&mut self, mut singles: Vec<(Case, u64)>, budget: u64) -> Vec<Case> {
        let mut spent = self.spent;
        singles.retain(|(case, _)| case.harm.is_none());
        singles.sort_by_key(|(case, _)| case.shown);
        let mut firsts = Vec::new();
        for (case, events) in singles {
            if spent + events <= budget {
                spent += events;
                firsts.push(case);
            } else {
                self.left_out.insert(Label::of(&case.first));
            }
        }
        firsts
    }

    fn try_pairs(&mut self, subject: &Subject<'_>, firsts: &[Case], workers: Workers, budget: u64) {
        let harmful = self.cases.iter().filter(|case| case.harm.is_some());
        let harmful = harmful.map(|case| Label::of(&case.first)).collect();
        let work = |first: &Case| metered(|spent| subject.pairs(first, &harmful, spent));
        let tried = workers.run("pairs: first faults", firsts, work, |_, (results, events)| {
            for result in results {
                match result {
                    Ok(case) => self.cases.push(case),
                    Err(message) => self.bugs.push(message),
                }
            }
            self.spent += events;
            self.spent < budget
        });
        self.left_out.extend(firsts[tried..].iter().map(|case| Label::of(&case.first)));
    }

    fn try_remedies(
        &mut self,
        rehearsal: &Rehearsal<ClusterKit>,
        addresses: usize,
        workers: Workers,
        budget: u64,
    ) {
        let goal = |row: &Row| Goal {
            pairs: Pair::all_of(row),
            involves_checks: self.cases_in_order(row).all(Case::involves_checks),
        };
        let goals: Vec<_> = self.reported().iter().map(goal).collect();

        let found = Search::new(rehearsal, addresses, workers, budget).remedies(&goals);
        for (row, remedies) in self.rows.iter_mut().zip(found) {
            row.remedies = remedies;
            if let Some(CutShort::Crash(message)) = &row.remedies.cut_short {
                self.bugs.push(message.clone());
            }
        }
    }
}

/// The result of some work, and the events that it has counted.
fn metered<T>(work: impl FnOnce(&mut u64) -> T) -> (T, u64) {
    let mut spent = 0;
    (work(&mut spent), spent)
}
