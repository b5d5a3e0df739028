//! The result of a drill: a row for each host, and whether the cluster is as before.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use standin_cluster::{Status, summarise};

use super::measurement::{Measurement, seconds};
use super::memory::{self, Memory};
use super::plan::{Plan, Round, Row, Verdict};
use crate::command::failure::well_if;
use crate::command::terminal::Colour;
use crate::command::{nodes, pins, table};
use crate::config::words::counted;
use crate::os::instance;

/// How a drill has ended.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Ending {
    pub(super) has_run: bool,
    /// Why it has not made all its moves.
    pub(super) stopped: Option<String>,
    /// Why some of its pins may be left.
    pub(super) left_pins: Option<String>,
    /// The last status that it has seen.
    pub(super) after: Option<Status>,
}

impl Verdict {
    pub(super) const fn name(&self) -> &'static str {
        match self {
            Self::Planned => "planned",
            Self::Passed { .. } => "passed",
            Self::Failed(_) => "failed",
            Self::NotTested { .. } => "not-tested",
        }
    }
}

/// A node's name, or else its address.
pub(super) fn label(status: &Status, node: u32) -> String {
    let Some(known) = status.node(node) else { return node.to_string() };
    known.host_name.map_or_else(|| known.address.to_string(), String::from)
}

/// Returns the exit status. `doubt` is a warning about the test.
pub(super) fn print(
    plan: &Plan,
    ending: &Ending,
    (has_test, doubt): (bool, Option<&str>),
    as_json: bool,
) -> u8 {
    let rows = || plan.rounds.iter().flat_map(|round| round.rows.iter().map(move |row| (round, row)));
    let count = |name| rows().filter(|(_, row)| row.verdict.name() == name).count();
    let (passed, failed, not_tested) = (count("passed"), count("failed"), count("not-tested"));
    let freed = freed(plan, ending);
    let mut changed = changed(&plan.before, ending);
    changed.retain(|address| !freed.contains(address));
    let is_restored = changed.is_empty() && ending.left_pins.is_none();
    let is_pass = passed > 0 && failed == 0 && ending.stopped.is_none() && ending.left_pins.is_none();
    if as_json {
        table::print_json(json!({
            "passed": is_pass && not_tested == 0,
            "client_asked": has_test && ending.has_run,
            "stopped": ending.stopped,
            "restored": is_restored,
            "pins_left": ending.left_pins,
            "cleanup_command": plan.cleanup_command(),
            "warning": doubt,
            "rows": Value::from_iter(rows().map(|(round, row)| row_json(&plan.before, round, row))),
        }));
        return well_if(is_pass);
    }
    if ending.has_run {
        table::say("");
    }
    let cells: Vec<_> = rows().map(|(round, row)| cells(&plan.before, round, row)).collect();
    let measured = || rows().filter_map(|(round, row)| round.measurement(row.node));
    if measured().next().is_some() {
        let titles = ["ADDRESS", "NODE", "RESULT", "WAIT", "FAILED RUNS", ""];
        table::print_with_causes(titles, cells.iter().map(|(cells, step)| (cells.clone(), step.as_str())));
    } else {
        let without = |[address, node, result, _, _, detail]: [String; 6]| [address, node, result, detail];
        let rows = cells.iter().map(|(cells, step)| (without(cells.clone()), step.as_str()));
        table::print_with_causes(["ADDRESS", "NODE", "RESULT", ""], rows);
    }
    table::say("");
    let counts = format!("{passed} passed, {failed} failed, {not_tested} not tested.");
    match &ending.stopped {
        Some(why) => table::labelled("STOPPED", Colour::Yellow, format_args!("{why}. {counts}")),
        None if failed > 0 => table::labelled("FAILED", Colour::Red, counts),
        None if passed == 0 => table::labelled("NOT TESTED", Colour::Yellow, "no address could be moved."),
        None if not_tested > 0 => table::labelled("INCOMPLETE", Colour::Yellow, counts),
        None if has_test => {
            table::labelled(
                "PASSED",
                Colour::Green,
                format_args!(
                    "the client was served after each of {}, {}.",
                    counted(passed, "move", "moves"),
                    totals(measured())
                ),
            );
        }
        None => table::labelled(
            "PASSED",
            Colour::Green,
            "each host has added its address, and has started any service.",
        ),
    }
    if ending.has_run && !has_test {
        table::item(
            "No client was asked, so a firewall or a router may still be in the way. Use `--test` for that.",
        );
    }
    for sentence in memory::sentences(plan) {
        table::item(sentence);
    }
    if let Some(why) = &ending.left_pins {
        let command = instance::command(plan.cleanup_arguments());
        table::item(format_args!("Pins of the drill may be left: {why}. Run {command}."));
    }
    if let Some((round, working)) = plan.rounds.iter().find_map(|round| Some((round, stranded(round)?))) {
        let (address, node) = (round.tested[0], label(&plan.before, working));
        table::item(format_args!(
            "Clients may get no service at {address} now. {} moves it to a host that has passed.",
            instance::command(format_args!("move {address} {node}"))
        ));
    }
    if let Some(addresses) = summarise(changed.iter().copied()) {
        table::item(format_args!("Not as before: {addresses}. See {}.", instance::command("status")));
    } else if is_restored && let Some(freed) = summarise(freed.into_iter()) {
        table::item(format_args!(
            "All addresses were returned, but {freed} now fails back to a host that has passed."
        ));
    } else if ending.has_run && is_restored {
        let waiting =
            plan.before.addresses.iter().filter(|one| one.fails_back_to.is_some()).map(|one| one.address);
        table::item(match summarise(waiting) {
            Some(waiting) => {
                format!("All addresses and pins are as before, but the failback of {waiting} was due anyway.")
            }
            None => "All addresses and pins are as before.".into(),
        });
    }
    doubt.into_iter().for_each(|doubt| table::labelled("Warning", Colour::Yellow, doubt));
    well_if(is_pass)
}

/// The longest wait of all hosts, and their failed runs.
fn totals(all: impl Iterator<Item = Measurement> + Clone) -> String {
    let longest = seconds(all.clone().filter_map(|one| one.wait).max().unwrap_or_default());
    match all.map(|one| one.failed).fold(0, usize::saturating_add) {
        0 => format!("within {longest}"),
        failed => format!("within {longest}, but the test has failed {}", counted(failed, "time", "times")),
    }
}

/// If the first holder has failed after the return: a host that has passed.
fn stranded(round: &Round) -> Option<u32> {
    round
        .rows
        .iter()
        .find(|row| round.is_stranded && matches!(row.verdict, Verdict::Passed { .. }))
        .map(|row| row.node)
}

/// The addresses that were returned, and whose failback only a failed drill had prevented.
fn freed(plan: &Plan, ending: &Ending) -> BTreeSet<IpAddr> {
    let (Some(after), None) = (&ending.after, &ending.stopped) else { return BTreeSet::new() };

    let mut freed = BTreeSet::new();
    for round in &plan.rounds {
        let is_cleared =
            round.rows.iter().any(|row| row.node != round.home && row.memory == Some(Memory::Cleared));
        let is_leaving = after
            .address(round.tested[0])
            .is_some_and(|entry| entry.node != Some(round.home) || entry.fails_back_to.is_some());
        if is_cleared && is_leaving && !pins::is_pinned(&plan.before, round.tested[0]) {
            freed.extend(&round.addresses);
        }
    }
    freed
}

/// The addresses that have another holder than before, or have lost their pin. A failback may begin as soon as its pin is gone.
fn changed(before: &Status, ending: &Ending) -> Vec<IpAddr> {
    let Some(after) = &ending.after else { return Vec::new() };
    let differ = before.addresses.iter().filter(|one| one.fails_back_to.is_none()).filter(|one| {
        after.holder(one.address) != one.node || one.moved_by_hand && !pins::is_pinned(after, one.address)
    });
    differ.map(|one| one.address).collect()
}

/// A row's cells, and its next step.
fn cells(status: &Status, round: &Round, row: &Row) -> ([String; 6], String) {
    let (result, detail, step) = match &row.verdict {
        Verdict::Planned => ("planned", String::new(), String::new()),
        Verdict::Passed { output } => ("passed", output.clone(), String::new()),
        Verdict::NotTested { why } => ("not tested", why.clone(), String::new()),
        Verdict::Failed(fault) => {
            let colon = if fault.output.is_empty() { "" } else { ": " };
            (
                "FAILED",
                format!("{}{colon}{}", fault.why, fault.output),
                format!("Next step: {}.", fault.next_step),
            )
        }
    };
    let measured = round.measurement(row.node);
    let wait = measured.and_then(|it| it.wait).map_or("-".into(), seconds);
    let runs = measured.map_or("-".into(), |it| format!("{} of {}", it.failed, it.runs));
    ([round.tested[0].to_string(), label(status, row.node), result.into(), wait, runs, detail], step)
}

fn row_json(status: &Status, round: &Round, row: &Row) -> Value {
    let mut object = json!({ "address": round.tested[0], "addresses": round.addresses, "node": row.node, "result": row.verdict.name() });
    let (why, output, next_step) = match &row.verdict {
        Verdict::Planned => (None, None, None),
        Verdict::Passed { output } => (None, Some(output), None),
        Verdict::Failed(fault) => (Some(&fault.why), Some(&fault.output), Some(&fault.next_step)),
        Verdict::NotTested { why } => (Some(why), None, None),
    };
    for (field, text) in [("why", why), ("output", output), ("next_step", next_step)] {
        text.into_iter().filter(|text| !text.is_empty()).for_each(|text| object[field] = json!(text));
    }
    if let Some(Measurement { wait, runs, failed, failed_later }) = round.measurement(row.node) {
        object["wait_seconds"] = json!(wait.map(|wait| wait.as_millis() as f64 / 1e3));
        (object["runs"], object["failed_runs"], object["failed_runs_later"]) =
            (runs.into(), failed.into(), failed_later.into());
    }
    if matches!(row.verdict, Verdict::Failed(_)) {
        object["remembered"] = json!(row.memory == Some(Memory::Remembered));
    }
    match &row.memory {
        Some(Memory::NotRemembered(obstacle)) => object["not_remembered"] = json!(obstacle.describe(status)),
        Some(Memory::Cleared) => object["cleared"] = json!(true),
        Some(Memory::NotCleared(obstacle)) => {
            object["cleared"] = json!(false);
            object["not_cleared"] = json!(obstacle.describe(status));
        }
        Some(Memory::Remembered) | None => {}
    }
    nodes::with_names(status, &["node"], object)
}
