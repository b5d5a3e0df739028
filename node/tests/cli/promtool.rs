//! Made-up series, and Prometheus' own `promtool`, which evaluates expressions and alert rules over them.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};
use standin_testbed::{has_prometheus, test_has};

use crate::common::folder::Folder;

/// A metric, its labels, and its values. `N` stands for the number of samples.
pub(crate) type Series<'a> = (&'a str, &'a str, &'a str);

/// What each host of a healthy cluster exports.
pub(crate) const HEALTHY: &[Series<'_>] = &[
    ("up", "", "1xN"),
    ("standin_build_info", "version='1'", "1xN"),
    ("standin_state_age_seconds", "", "0xN"),
    ("standin_address_served", "address='v',node='n'", "1xN"),
    ("standin_address_available", "address='v'", "1xN"),
    ("standin_address_able", "address='v'", "1xN"),
    ("standin_address_moves_total", "cause='by_hand'", "0xN"),
    ("standin_address_downtime_seconds_total", "cause='lost'", "0+1xN"),
    ("standin_node_heard", "node='n'", "1xN"),
    ("standin_check_up", "check='web'", "1xN"),
    ("standin_lease_margin_seconds", "", "0.2xN"),
    ("standin_problem", "kind='no_route'", "0xN"),
    ("standin_wake_delay_seconds_bucket", "le='0.15'", "0+9xN"),
    ("standin_wake_delay_seconds_bucket", "le='+Inf'", "0+9xN"),
    ("standin_wake_delay_seconds_count", "", "0+9xN"),
    ("standin_witness_votes_total", "answer='yes'", "0xN"),
    ("standin_witness_link_up", "node='n'", "1xN"),
];

pub(crate) const DOWN: Series<'_> = ("up", "", "0xN");
pub(crate) const HUNG: Series<'_> = ("standin_state_age_seconds", "", "60xN");
pub(crate) const UNSERVED: Series<'_> = ("standin_address_served", "address='v',node='n'", "0xN");
pub(crate) const UNHEARD: Series<'_> = ("standin_node_heard", "node='n'", "0xN");

/// The series of two hosts: the `changes`, and those of `rest` that they do not replace.
pub(crate) fn cluster(job: &str, changes: &[Series<'_>], rest: &[Series<'_>]) -> Vec<Value> {
    let mut all = changes.to_vec();
    all.extend(rest.iter().filter(|(name, labels, _)| {
        !changes.iter().any(|(changed, changed_labels, _)| changed == name && changed_labels == labels)
    }));

    let mut series = Vec::new();
    for (name, labels, values) in all {
        for host in ["a", "b"] {
            let selector = format!("{name}{{job='{job}',instance='{host}',{labels}}}");
            series.push(json!({ "series": selector, "values": values.replace('N', "70") }));
        }
    }
    series
}

/// Runs tests in the format of `promtool test rules`.
pub(crate) fn run(name: &str, tests: &Value) {
    let folder = Folder::new(name);
    let file = folder.file("test.json");
    fs::write(&file, tests.to_string()).unwrap();
    run_file(&file);
}

pub(crate) fn run_file(file: &Path) {
    if !test_has(has_prometheus()) {
        return;
    }
    let output = Command::new("promtool").args(["test", "rules"]).arg(file).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
