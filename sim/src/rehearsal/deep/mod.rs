//! `rehearse --deep`: the pairs of faults that cause split brain or a lasting outage.
//!
//! This file runs the faults, `rows` groups the harmful ones, `report` puts them into words and JSON, and `grid` into HTML.

mod grid;
mod report;
mod rows;

use std::collections::BTreeSet;

use standin_core::time::Duration;
use standin_sim_cluster::ClusterKit;
use standin_sim_cluster::bursts::stage::{Injection, LastingHarm, Shown, Stage};

use self::rows::{Label, Row};
use super::troubles::{AT, HANG};
use super::{Cluster, Rehearsal};
use crate::cli::campaign::fan_out;
use crate::cli::report::{grouped, spinner};
use crate::scenario::parse::parse;
use crate::world::time::Moment;

/// The simulated events that single faults and pairs may take. Unlike a time, it gives the same report on every machine.
const BUDGET: u64 = 20_000_000;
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

    fn calm(&self) -> Result<Stage, String> {
        let cluster = &self.rehearsal.cluster;
        let text = format!("{}{}at {AT}s look\n", cluster.head(), cluster.before);
        let steps = parse::<ClusterKit>(&text).map_err(|problems| problems.to_string())?.steps;
        Stage::new(&cluster.setup, &steps[..steps.len() - 1], self.times.start, self.times.distance)
    }

    /// One fault alone, and the events that it took.
    fn single(&self, first: &Injection) -> Result<(Case, u64), String> {
        let calm = self.calm()?;
        let stage = calm.with(first, self.times.distance)?;
        let harm = stage.harm(self.times.lasting)?;
        let case = Case { first: first.clone(), second: None, shown: stage.shown(&calm), harm };
        Ok((case, stage.events() - calm.events()))
    }

    /// A harmless fault with each second one that is not `harmful` alone.
    fn pairs(&self, single: &Case, harmful: &BTreeSet<Label>) -> Vec<Result<Case, String>> {
        let stage = match self.calm().and_then(|calm| calm.with(&single.first, self.times.distance)) {
            Ok(stage) => stage,
            Err(message) => return vec![Err(format!("{}: {message}", single.first.begin))],
        };
        let mut seconds = stage.faults();
        seconds.retain(|second| second.begin != single.first.begin && !harmful.contains(&Label::of(second)));
        let pair = |second: Injection| match self.harm_of(&stage, &second) {
            Ok(harm) => Ok(Case { second: Some(second), harm, ..single.clone() }),
            Err(message) => Err(format!("{} then {}: {message}", single.first.begin, second.begin)),
        };
        seconds.into_iter().map(pair).collect()
    }

    fn harm_of(&self, stage: &Stage, fault: &Injection) -> Result<Option<LastingHarm>, String> {
        stage.with(fault, self.times.distance)?.harm(self.times.lasting)
    }

    /// Whether this cluster serves so many addresses, and withstands all faults of a row wherever they fit.
    fn withstands(&self, row: &Row, addresses: usize) -> Result<bool, String> {
        let calm = self.calm()?;
        let mut firsts = calm.faults();
        firsts.retain(|first| row.firsts.contains(&Label::of(first)));
        let mut is_tried = row.seconds.is_empty() && !firsts.is_empty();
        for first in &firsts {
            let stage = calm.with(first, self.times.distance)?;
            if stage.harm(self.times.lasting)?.is_some() {
                return Ok(false);
            }
            for second in stage.faults() {
                // With one more host, "a standby" can have become "the same host".
                let labels = [Label::after(first, &second), Label::of(&second)];
                if !labels.iter().any(|label| row.seconds.contains(label)) {
                    continue;
                }
                if self.harm_of(&stage, &second)?.is_some() {
                    return Ok(false);
                }
                is_tried = true;
            }
        }
        Ok(is_tried && calm.addresses().len() >= addresses)
    }
}

impl Deep {
    /// Tries the faults in `jobs` threads, and shows its progress on a terminal.
    #[must_use]
    pub fn search(rehearsal: &Rehearsal<ClusterKit>, jobs: usize, with_remedies: bool) -> Self {
        Self::search_within(rehearsal, jobs, with_remedies, |_| true, BUDGET)
    }

    /// The same for the first faults that are `wanted`, and so many events.
    #[must_use]
    pub fn search_within(
        rehearsal: &Rehearsal<ClusterKit>,
        jobs: usize,
        with_remedies: bool,
        wanted: impl Fn(&str) -> bool,
        budget: u64,
    ) -> Self {
        let subject = Subject::new(rehearsal);
        let mut deep = Self {
            cluster: rehearsal.cluster.clone(),
            times: subject.times,
            names: Vec::new(),
            cases: Vec::new(),
            rows: Vec::new(),
            has_remedies: with_remedies,
            left_out: BTreeSet::new(),
            ignored: BTreeSet::new(),
            bugs: Vec::new(),
        };
        let calm = match subject.calm() {
            Ok(calm) if calm.addresses().is_empty() => return deep,
            Ok(calm) => calm,
            Err(message) => return Self { bugs: vec![message], ..deep },
        };
        deep.ignored = calm.ignored();
        let mut faults = calm.faults();
        let seconds = faults.len() as u64;
        deep.names = faults.iter().map(|fault| fault.name.clone()).collect();
        deep.names.dedup();
        faults.retain(|fault| wanted(&fault.name));
        let singles = deep.try_singles(&subject, &faults, jobs, budget);
        let firsts = deep.within_budget(singles, seconds, budget);
        deep.try_pairs(&subject, &firsts, jobs);
        deep.rows = rows::group(&deep.cases);
        if with_remedies {
            deep.try_remedies(rehearsal, calm.addresses().len(), jobs);
        }
        deep
    }

    /// Returns each fault's case, and its cost in events.
    fn try_singles(
        &mut self,
        subject: &Subject<'_>,
        faults: &[Injection],
        jobs: usize,
        budget: u64,
    ) -> Vec<(Case, u64)> {
        let mut singles = Vec::new();
        let mut spent = 0;
        let tried = in_parallel(
            "single faults",
            faults,
            jobs,
            |fault| subject.single(fault),
            |fault, result| {
                match result {
                    Ok((case, events)) => {
                        spent += events;
                        self.cases.push(case.clone());
                        singles.push((case, events));
                    }
                    Err(message) => self.bugs.push(format!("{}: {message}", fault.begin)),
                }
                spent < budget
            },
        );
        self.left_out.extend(faults[tried..].iter().map(Label::of));
        singles
    }

    /// The harmless faults that can be followed by so many `seconds` each. Those that go unnoticed have priority.
    fn within_budget(&mut self, mut singles: Vec<(Case, u64)>, seconds: u64, budget: u64) -> Vec<Case> {
        let mut spent: u64 = singles.iter().map(|(_, events)| events).sum();
        singles.retain(|(case, _)| case.harm.is_none());
        singles.sort_by_key(|(case, _)| case.shown);
        let mut firsts = Vec::new();
        for (case, events) in singles {
            spent += events * seconds;
            if spent <= budget {
                firsts.push(case);
            } else {
                self.left_out.insert(Label::of(&case.first));
            }
        }
        firsts
    }

    fn try_pairs(&mut self, subject: &Subject<'_>, firsts: &[Case], jobs: usize) {
        let harmful = self.cases.iter().filter(|case| case.harm.is_some());
        let harmful = harmful.map(|case| Label::of(&case.first)).collect();
        in_parallel(
            "pairs: first faults",
            firsts,
            jobs,
            |first| subject.pairs(first, &harmful),
            |_, results| {
                for result in results {
                    match result {
                        Ok(case) => self.cases.push(case),
                        Err(message) => self.bugs.push(message),
                    }
                }
                true
            },
        );
    }

    fn try_remedies(&mut self, rehearsal: &Rehearsal<ClusterKit>, addresses: usize, jobs: usize) {
        let changes = rehearsal.changes(None);
        let rows = 0..self.rows.len().min(ROWS_MAX);
        let trials: Vec<_> = rows.flat_map(|row| changes.iter().map(move |change| (row, change))).collect();
        let mut remedies = Vec::new();
        let helps = |&(row, (_, change)): &(usize, &(String, super::advice::Change))| {
            let changed = Rehearsal::of(change.cluster.clone());
            changed.is_ok_and(|changed| {
                Subject::new(&changed).withstands(&self.rows[row], addresses) == Ok(true)
            })
        };
        in_parallel("remedies", &trials, jobs, helps, |&(row, (what, _)), helps| {
            if helps {
                remedies.push((row, what.clone()));
            }
            true
        });
        for (row, what) in remedies {
            self.rows[row].remedies.push(what);
        }
    }
}

/// Works on items side by side. `each` gets the results in order, until it returns false. Returns how many it got.
fn in_parallel<I: Sync, T: Send>(
    what: &str,
    items: &[I],
    jobs: usize,
    work: impl Fn(&I) -> T + Sync,
    mut each: impl FnMut(&I, T) -> bool,
) -> usize {
    let total = items.len() as u64;
    let message = |done: usize| format!("{what}: {} of {}", grouped(done as u64), grouped(total));
    let progress = spinner(message(0));
    let mut done = 0;
    let collect = |result| {
        done += 1;
        progress.set_message(message(done));
        each(&items[done - 1], result)
    };
    fan_out(total, jobs, || false, |index| work(&items[index as usize]), collect);
    progress.finish_and_clear();
    done
}
