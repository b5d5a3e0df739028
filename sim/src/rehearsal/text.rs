//! The tables of a rehearsal for a terminal.

use super::Cluster;
use super::columns::{fitted, wrapped};
use super::report::{Rating, Report};
use super::troubles::{HANG, SERVICE};
use standin_core::time::Duration;

/// The table of faults. Split brain and the worst case have no room in it, and follow the rows where they matter.
#[must_use]
pub fn faults(report: &Report, cluster: &Cluster) -> String {
    let table = report.table(cluster);
    let narrow = table
        .iter()
        .cloned()
        .map(|[fault, verdict, downtime, _, moves, _]| [fault, verdict, downtime, moves]);
    let lines = fitted(&Vec::from_iter(narrow), 0);
    let mut text = lines[0].clone();
    for ((row, line), [.., worst_case]) in report.rows.iter().zip(&lines[1..]).zip(&table[1..]) {
        text += line;
        if row.twice > Duration::ZERO {
            text += &wrapped("  ", 4, &format!("split brain {}", row.twice_in_words()));
        }
        let is_worst = report.worst().is_some_and(|worst| worst.kind == row.kind);
        // Only the worst case of a service says which one it is.
        if is_worst || matches!(row.kind.name, SERVICE | HANG) || report.figures(row).rating != Rating::Ok {
            text += &wrapped("  ", 4, &format!("worst case: {worst_case}"));
        }
    }
    text
}

/// A table of changes, faults and effects as a list under its first heading.
#[must_use]
pub fn advice(table: &[[String; 3]]) -> String {
    let [[heading, ..], rows @ ..] = table else { return String::new() };
    let entry = |[change, fault, effect]: &[String; 3]| {
        wrapped("- ", 2, change) + &wrapped("    ", 4, &format!("if {fault}, {effect}"))
    };
    format!("{heading}\n{}", rows.iter().map(entry).collect::<String>())
}
