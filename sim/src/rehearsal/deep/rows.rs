//! Groups the harmful cases into a few rows.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use standin_sim_cluster::bursts::stage::{Damage, Injection, Shown};

use super::Case;
use super::remedies::Remedies;

/// A fault and its place, without the names of hosts.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Label {
    pub(super) place: &'static str,
    pub(super) words: String,
}

impl Label {
    pub(super) fn of(fault: &Injection) -> Self {
        Self { place: fault.role, words: fault.words.clone() }
    }

    pub(super) fn after(first: &Injection, second: &Injection) -> Self {
        let is_ambiguous = second.host == first.host && second.shares_role;
        let place = if is_ambiguous { "the same host" } else { second.role };
        Self { place, words: second.words.clone() }
    }
}

/// Any of the first faults, followed by any of the second ones, does this damage.
#[derive(Clone, Debug)]
pub(super) struct Row {
    pub(super) damage: Damage,
    pub(super) shown: Shown,
    pub(super) firsts: BTreeSet<Label>,
    /// Empty if one fault suffices.
    pub(super) seconds: BTreeSet<Label>,
    /// Indexes of its cases, the example first. They include the same faults in the other order.
    pub(super) cases: Vec<usize>,
    /// How many of those are in the other order; they come last.
    pub(super) reversed: usize,
    pub(super) remedies: Remedies,
}

impl Case {
    /// An outage that no cluster could avoid is worth a row only if the operator had no warning.
    pub(super) fn reported_damage(&self) -> Option<Damage> {
        let harm = self.harm?;
        (harm.is_avoidable || self.shown != Shown::Everywhere).then_some(harm.damage)
    }

    pub(super) fn is_unavoidable(&self) -> bool {
        self.harm.is_some_and(|harm| !harm.is_avoidable)
    }

    /// Whether one of its faults makes a service, a unit or a check fail.
    pub(super) fn involves_checks(&self) -> bool {
        let mut words = self.steps().into_iter().flat_map(|step| step.split(' '));
        words.any(|word| matches!(word, "service-stop" | "unit" | "check-fail"))
    }

    /// Its steps, whatever their order.
    fn steps(&self) -> BTreeSet<&str> {
        self.second.iter().chain([&self.first]).map(|fault| fault.begin.as_str()).collect()
    }
}

/// The rows, the most important first.
pub(super) fn group(cases: &[Case]) -> Vec<Row> {
    let mut open: Vec<_> =
        (0..cases.len()).filter(|index| cases[*index].reported_damage().is_some()).collect();
    let mut rows = Vec::new();
    while let Some(mut row) = candidates(cases, &open).into_iter().min_by_key(rank) {
        let covered: BTreeSet<_> = row.cases.iter().map(|index| cases[*index].steps()).collect();
        open.retain(|index| !row.cases.contains(index));
        let is_reversed = |index: &mut usize| {
            cases[*index].reported_damage() == Some(row.damage) && covered.contains(&cases[*index].steps())
        };
        let reversed: Vec<_> = open.extract_if(.., is_reversed).collect();
        row.reversed = reversed.len();
        row.cases.extend(reversed);
        rows.push(row);
    }
    rows
}

/// Single faults come first, then those that nobody would notice.
fn rank(row: &Row) -> impl Ord + use<> {
    (!row.seconds.is_empty(), row.shown, Reverse(row.damage), Reverse(row.cases.len()))
}

/// First faults share a row if the same second faults complete them.
fn candidates(cases: &[Case], open: &[usize]) -> Vec<Row> {
    let mut by_first: BTreeMap<_, (BTreeSet<Label>, Vec<usize>)> = BTreeMap::new();
    for &index in open {
        let case = &cases[index];
        let Some(damage) = case.reported_damage() else { continue };
        let (seconds, indexes) = by_first.entry((damage, case.shown, Label::of(&case.first))).or_default();
        seconds.extend(case.second.iter().map(|second| Label::after(&case.first, second)));
        indexes.push(index);
    }
    let mut rows = BTreeMap::new();
    for ((damage, shown, first), (seconds, indexes)) in by_first {
        let row = rows.entry((damage, shown, seconds.clone())).or_insert_with(|| Row {
            damage,
            shown,
            firsts: BTreeSet::new(),
            seconds,
            cases: Vec::new(),
            reversed: 0,
            remedies: Remedies::default(),
        });
        row.firsts.insert(first);
        row.cases.extend(indexes);
        row.cases.sort_unstable();
    }
    rows.into_values().collect()
}
