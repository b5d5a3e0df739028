//! No change makes clients worse off unnoticed: `table.txt` has what they lose in each of many ordinary failures.
//!
//! `docs/development/testing.md` describes the table. `cargo xtask outcomes` runs the first test, with its options in the
//! environment.

mod cases;
mod compare;
mod matches;
mod measure;
#[path = "../parallel.rs"]
mod parallel;
mod table;

use std::{env, fs};

use standin_sim_cluster::ClusterKit;
use standin_sim_engine::kit::Kit as _;
use standin_sim_engine::scenario::parse::parse;
use standin_sim_engine::scenario::run::play;

use self::cases::Case;
use self::compare::{Change, changes};
use self::table::Table;

const PATH: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/outcomes/table.txt");
const FIRST_SEED: u64 = 1;

/// How many worse rows are printed with their scenario.
const SCENARIOS_MAX: usize = 10;

#[test]
fn clients_get_what_the_table_says() {
    let cases = cases_named(&env::var("STANDIN_OUTCOMES_ROWS").unwrap_or_default());
    let mut table = read_table();
    let all = cases::all();
    let obsolete = table.extract_if(.., |name, _| !all.iter().any(|case| case.name == *name)).count();
    let mut changes = changes(&cases, &table, FIRST_SEED);
    let worse = changes.iter().filter(|change| change.regression.is_some()).count();
    println!(
        "{}{} rows: {worse} worse, {} better or new",
        report(&changes),
        cases.len(),
        changes.len() - worse
    );

    if let Ok(reason) = env::var("STANDIN_OUTCOMES_RECORD") {
        record(&mut table, &mut changes, &reason);
        fs::write(PATH, table::format(&table)).unwrap();
    } else {
        assert!(obsolete == 0, "{obsolete} rows no longer exist: run `cargo xtask outcomes --record`");
    }
    assert!(
        changes.iter().all(|change| change.regression.is_none()),
        "clients are worse off. If that is intended, run `cargo xtask outcomes ROWS --record --reason TEXT`"
    );
    // Otherwise a later change could take the improvement back unnoticed.
    assert!(
        changes.is_empty(),
        "no row is worse, but the table is outdated: run `cargo xtask outcomes --record`"
    );
}

fn cases_named(part: &str) -> Vec<Case> {
    let mut cases = cases::all();
    cases.retain(|case| case.name.contains(part));
    assert!(!cases.is_empty(), "no row's name contains `{part}`; expected a part of a name in {PATH}");
    cases
}

fn read_table() -> Table {
    let text = fs::read_to_string(PATH).unwrap_or_else(|error| panic!("{PATH}: {error}"));
    table::parse(&text).unwrap_or_else(|error| panic!("{PATH}:{error}"))
}

fn report(changes: &[Change]) -> String {
    let mut text = String::new();
    for change in changes {
        let mark = if change.regression.is_some() { "WORSE" } else { "" };
        text += &format!("{mark:5} {}: {}\n", change.name, change.differences.join(", "));
    }
    let mut scenarios = changes.iter().filter_map(|change| change.regression.as_deref());
    text.extend(scenarios.by_ref().take(SCENARIOS_MAX).flat_map(|scenario| ["\n", scenario]));
    if scenarios.next().is_some() {
        text += "\nFor another row's scenario, run `cargo xtask outcomes ROW`.\n";
    }
    text + "\n"
}

/// Moves the changes into the table; the worse ones only with a reason.
fn record(table: &mut Table, changes: &mut Vec<Change>, reason: &str) {
    let reason = Vec::from_iter(reason.split_whitespace()).join(" ");
    for mut change in changes.extract_if(.., |change| change.regression.is_none() || !reason.is_empty()) {
        if change.regression.is_some() {
            change.row.reasons.push(format!("{}: {reason}", change.differences.join(", ")));
        }
        table.insert(change.name, change.row);
    }
}

#[test]
fn lost_connections_are_recorded_only_with_a_reason() {
    let name = "pair/plain/standby-off/service";
    let mut cases = cases_named(name);
    cases[0].header += "; set keep-connections 0s";
    let mut table = read_table();
    let mut found = changes(&cases, &table, FIRST_SEED);
    let report = report(&found);
    assert!(report.contains("broken 0 -> 1") && report.contains("service-stop n0 web"), "{report}");

    record(&mut table, &mut found, " ");
    assert!(found.len() == 1 && table == read_table());
    record(&mut table, &mut found, "on\npurpose");
    assert!(found.is_empty() && changes(&cases, &table, FIRST_SEED).is_empty());
    assert!(table[name].reasons.last().unwrap().ends_with(": on purpose"));

    // The way back is an improvement.
    let mut found = changes(&cases_named(name), &table, FIRST_SEED);
    record(&mut table, &mut found, "");
    assert_eq!(table[name].cells, read_table()[name].cells);
}

#[test]
fn a_failover_that_takes_160_ms_longer_is_worse() {
    let mut cases = cases_named("witness/plain/calm/power");
    cases[0].header += "; set fence guard";
    let report = report(&changes(&cases, &read_table(), FIRST_SEED));
    assert!(report.starts_with("WORSE witness/plain/calm/power: down-ms"), "{report}");
}

#[test]
fn a_printed_scenario_has_the_measured_downtime() {
    let mut meter = measure::Meter::default();
    for case in cases_named("witness/unit/lossy/") {
        let scenario = parse::<ClusterKit>(&case.scenario(FIRST_SEED)).unwrap();
        let outcome = play(ClusterKit::new(&scenario.setup).unwrap(), &scenario, false).outcome;
        assert_eq!(
            meter.measure(&case, FIRST_SEED)[0],
            outcome.addresses[0].out.total.0 / 1_000,
            "{}",
            case.name
        );
    }
}

/// Other seeds change every latency, and the phase of every timer.
#[test]
#[ignore = "slow: the whole table, three times"]
fn slow_a_shift_of_timing_changes_no_row() {
    for first_seed in [100, 200, 300] {
        let changes = changes(&cases::all(), &read_table(), first_seed);
        assert!(changes.is_empty(), "{}", report(&changes));
    }
}
