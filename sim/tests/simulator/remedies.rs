//! `rehearse --deep`: which remedies it recommends, and that they hold with seeds that it has not tried.

use std::fs;
use std::ops::Range;

use serde_json::{Value, json};
use standin_core::time::Duration;
use standin_sim::rehearsal::deep::{Deep, REMEDY_EVENTS};
use standin_sim::rehearsal::troubles::{Kind, Trouble};
use standin_sim::rehearsal::{Cluster, Outage, Rehearsal, Seen};
use standin_sim::world::time::Moment;
use standin_sim_cluster::ClusterKit;

use crate::{output, temporary};

const WITNESS: &str = "a witness: one more node, elsewhere, that only votes";
const THIRD_NODE: &str = "one more node that serves addresses";
const SECOND_CABLE: &str = "a second heartbeat path, over a cable of its own";
const SECOND_NETWORK: &str = "a second heartbeat path, over the clients' network";

const FRESH_SEEDS: Range<u64> = 1_000..1_020;
/// A failover takes less.
const DOWNTIME_MAX: Duration = Duration::from_secs(8);

/// A pair with one address, on so many cables.
fn pair(cables: u32) -> String {
    format!("protocol cluster\nnodes 2\nset cables {cables}\nset vips 1\nset checks nginx process\n")
}

/// The rows of the pairs that begin with this fault, after each remedy has withstood its row's scenario with fresh seeds.
fn checked_rows(file: &str, first: &str) -> Vec<Value> {
    let (rehearsal, _) = Rehearsal::<ClusterKit>::read(file).unwrap();
    let report = Deep::search_within(&rehearsal, 2, true, |name| name == first, REMEDY_EVENTS).json();
    assert_eq!(report["bugs"], json!([]));

    let changes = rehearsal.changes(None);
    let rows = report["rows"].as_array().unwrap();
    for row in rows {
        for remedy in row["remedies"].as_array().unwrap_or_else(|| panic!("cut short: {row}")) {
            let (_, change) = changes.iter().find(|(what, _)| remedy == what.as_str()).unwrap();
            for seed in FRESH_SEEDS {
                let seen = play_unrepaired(row, &change.cluster, seed);
                assert!(seen.iter().all(is_unharmed), "{remedy} fails with seed {seed}: {seen:?}\n{row}");
            }
        }
    }
    rows.clone()
}

/// What clients see of the faults of a row's scenario, until their repair is due.
fn play_unrepaired(row: &Value, cluster: &Cluster, seed: u64) -> Vec<Seen> {
    let mut cluster = cluster.clone();
    cluster.setup.seed = seed;

    let lines = row["scenario"].as_str().unwrap().lines();
    let steps: Vec<_> = lines.filter(|line| line.starts_with("at ")).collect();
    let (faults, repairs) = steps.split_at(steps.len() / 2);
    let end = repairs[0].split(' ').nth(1).unwrap();
    let trouble = Trouble {
        kind: Kind { name: "a row", single: false },
        what: "a row".to_owned(),
        steps: format!("{}\nend {end}\n", faults.join("\n")),
        since: Moment(5_000_000),
        mended: None,
    };
    Rehearsal::<ClusterKit>::of(cluster).unwrap().rehearse_quickly(&trouble).unwrap()
}

fn is_unharmed(seen: &Seen) -> bool {
    seen.twice == Duration::ZERO && seen.out < Outage::For(DOWNTIME_MAX)
}

/// The remedies of the first row with this harm.
fn remedies<'r>(rows: &'r [Value], harm: &str) -> &'r Value {
    let row = rows.iter().find(|row| row["harm"] == harm);
    &row.unwrap_or_else(|| panic!("no row has {harm}: {rows:?}"))["remedies"]
}

#[test]
#[ignore = "slow: plays each remedy with many seeds"]
fn slow_a_witness_or_a_second_path_remedies_the_split_brain_of_a_pair() {
    let rows = checked_rows(&pair(2), "beacons are dropped");

    assert_eq!(*remedies(&rows, "split brain"), json!([WITNESS, THIRD_NODE, SECOND_NETWORK]));
}

#[test]
#[ignore = "slow: plays each remedy with many seeds"]
fn slow_a_change_to_a_check_is_no_remedy_for_a_rare_split_brain() {
    // With this seed, random loss splits the pair, but not once its checks or its timing are changed.
    let file = "protocol cluster\nnodes 2\nseed 37\nset cables 1\nset node-addresses 10.0.0.1,10.0.0.2\n\
                set timing normal\nset return-home false\nset vips 10.0.0.10/24,10.0.0.11/24\n\
                set checks nginx process every=1s timeout=3s down-after=2 up-after=2\n";

    let rows = checked_rows(file, "beacons are dropped");

    assert_eq!(*remedies(&rows, "brief split brain"), json!([WITNESS, THIRD_NODE, SECOND_CABLE]));
}

#[test]
#[ignore = "slow: plays each remedy with many seeds"]
fn slow_a_third_node_remedies_a_standby_that_refuses_addresses() {
    let rows = checked_rows(&pair(1), "kernel refuses addresses");

    assert_eq!(*remedies(&rows, "outage"), json!([THIRD_NODE]));
}

#[test]
#[ignore = "slow: plays each remedy with many seeds"]
fn slow_a_witness_remedies_a_dead_port_beside_a_standby_that_the_gateway_ignores() {
    let rows = checked_rows(&pair(2), "gateway ignores the host");

    assert_eq!(*remedies(&rows, "outage"), json!([WITNESS, THIRD_NODE]));
}

#[test]
#[ignore = "slow: tries every change"]
fn slow_the_report_its_json_and_its_page_say_that_no_change_holds() {
    // Only these two hosts may serve the address, so a third does not help.
    let (rehearsal, _) = Rehearsal::read(&format!("{}set address-nodes 10.1.0.10@n0+n1\n", pair(1))).unwrap();

    let deep =
        Deep::search_within(&rehearsal, 2, true, |name| name == "kernel refuses addresses", REMEDY_EVENTS);

    let none = "none of the simulated changes prevents it in every run";
    assert_eq!(deep.json()["rows"][0]["remedies"], json!([]));
    assert!(deep.text().contains(none), "{}", deep.text());
    assert!(deep.html().contains(none), "{}", deep.html());
}

#[test]
#[ignore = "slow: the whole command"]
fn slow_the_command_finds_a_witness_a_third_node_and_a_second_cable_for_a_pair() {
    let (_directory, [file]) = temporary(["pair.scn"]);
    fs::write(&file, pair(1)).unwrap();

    let report: Value = serde_json::from_str(&output(&format!("rehearse {file} --deep --json"))).unwrap();

    assert_has_the_remedies_of_a_pair(&report["pairs"]);
}

/// Its slow check makes each run over four times as long. The remedies' budget does not depend on how many pairs were tried.
#[test]
#[ignore = "slow: millions of events"]
fn slow_the_budget_suffices_for_all_remedies_of_a_pair_with_many_addresses_and_a_slow_check() {
    let file = "protocol cluster\nnodes 2\nset cables 1\nset vips 20\n\
                set checks a every=10s down-after=3, b, c, d\n";
    let (rehearsal, _) = Rehearsal::read(file).unwrap();
    let wanted = |name: &str| ["kernel refuses addresses", "beacons are dropped"].contains(&name);

    let deep = Deep::search_within(&rehearsal, 2, true, wanted, REMEDY_EVENTS);

    assert_has_the_remedies_of_a_pair(&deep.json());
    assert!(!deep.text().contains("budget"), "{}", deep.text());
}

fn assert_has_the_remedies_of_a_pair(report: &Value) {
    let rows = report["rows"].as_array().unwrap();
    assert_eq!(*remedies(rows, "outage"), json!([THIRD_NODE]));
    assert_eq!(*remedies(rows, "routed outage"), json!([THIRD_NODE]));
    assert_eq!(*remedies(rows, "split brain"), json!([WITNESS, THIRD_NODE, SECOND_CABLE]));
}
