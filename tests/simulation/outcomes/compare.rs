//! Finds the rows that differ from the table.

use std::sync::Mutex;

use super::cases::Case;
use super::measure::{COLUMNS, Meter};
use super::table::{Row, Table};
use crate::parallel;

/// Every row runs with so many seeds. Only one that seems to have changed runs with all.
const FEW_SEEDS: usize = 3;
const ALL_SEEDS: usize = 41;

/// A row that is new, better or worse.
pub(super) struct Change {
    pub(super) name: String,
    /// What to record. Cells within their tolerance keep their value, so that small losses cannot add up unnoticed.
    pub(super) row: Row,
    /// For example `moves 1 -> 2`.
    pub(super) differences: Vec<String>,
    /// If any cell is worse, the scenario of a run that shows it.
    pub(super) regression: Option<String>,
}

/// The changes, sorted by name.
pub(super) fn changes(cases: &[Case], table: &Table, first_seed: u64) -> Vec<Change> {
    let changes = Mutex::new(Vec::new());
    let groups: Vec<_> = cases.chunk_by(Case::begins_like).collect();
    parallel::for_each(&groups, |group| {
        let mut meter = Meter::default();
        for case in *group {
            let change = change(&mut meter, case, table.get(&case.name), first_seed);
            changes.lock().unwrap().extend(change);
        }
    });
    let mut changes = changes.into_inner().unwrap();
    changes.sort_by(|a, b| a.name.cmp(&b.name));
    changes
}

fn change(meter: &mut Meter, case: &Case, recorded: Option<&Row>, first_seed: u64) -> Option<Change> {
    let mut remaining = (first_seed..).take(ALL_SEEDS).map(|seed| meter.measure(case, seed));
    let mut runs: Vec<_> = remaining.by_ref().take(FEW_SEEDS).collect();
    if recorded.is_some_and(|recorded| agrees(recorded, &Row::of(&runs))) {
        return None;
    }
    runs.extend(remaining);
    let measured = Row::of(&runs);
    let name = case.name.clone();
    let Some(recorded) = recorded else {
        return Some(Change { name, row: measured, differences: vec!["a new row".into()], regression: None });
    };
    let mut change = Change { name, row: recorded.clone(), differences: Vec::new(), regression: None };
    for (index, column) in COLUMNS.iter().enumerate() {
        let before = recorded.cells[index];
        let after = measured.cells[index];
        if after.is_worse_than(before, column.tolerance) {
            let example = runs.iter().position(|run| run[index] == after.upper_quartile).unwrap();
            change.regression.get_or_insert_with(|| case.scenario(first_seed + example as u64));
        } else if !before.is_worse_than(after, column.tolerance) {
            continue;
        }
        change.differences.push(format!("{} {before} -> {after}", column.name));
        change.row.cells[index] = after;
    }
    if change.differences.is_empty() { None } else { Some(change) }
}

fn agrees(recorded: &Row, sample: &Row) -> bool {
    let mut cells = recorded.cells.iter().zip(sample.cells).zip(COLUMNS);
    cells.all(|((recorded, sample), column)| recorded.agrees_with(sample, column.tolerance))
}
