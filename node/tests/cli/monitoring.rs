//! The alert rules and the dashboard, evaluated by Prometheus' own `promtool` over made-up series.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use standin_testbed::{has_prometheus, test_has};

use crate::alert_rules::covered_kinds;
use crate::common::folder::Folder;

const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/metrics-alerts.yml");
const DASHBOARD: &str = include_str!("../../../docs/reference/metrics-dashboard.json");

/// A metric, its labels, and its values. `N` stands for the number of samples.
type Series = (&'static str, &'static str, &'static str);

/// What each host of a healthy cluster exports.
const HEALTHY: &[Series] = &[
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

const DOWN: Series = ("up", "", "0xN");
const HUNG: Series = ("standin_state_age_seconds", "", "60xN");
const UNSERVED: Series = ("standin_address_served", "address='v',node='n'", "0xN");
const UNHEARD: Series = ("standin_node_heard", "node='n'", "0xN");
const UNAVAILABLE: Series = ("standin_address_available", "address='v'", "0xN");
const NO_ROUTE: Series = ("standin_problem", "kind='no_route'", "1xN");

/// The alerts that do not select a kind of `standin_problem`, each with a series that makes it fire.
const ALERTS: &[(&str, Series)] = &[
    ("StandinAddressUnserved", UNSERVED),
    ("StandinClusterSilent", DOWN),
    ("StandinHostNotHeard", UNHEARD),
    ("StandinPathDown", ("standin_path_up", "node='n',remote='r'", "0xN")),
    ("StandinHostCannotServe", ("standin_node_state", "state='unhealthy'", "1xN")),
    ("StandinCheckDown", ("standin_check_alarm", "check='web'", "1xN")),
    ("StandinAddressesAtRisk", ("standin_address_able", "address='v'", "0.5xN")),
    ("StandinDaemonHangs", HUNG),
    ("StandinHostPauses", ("standin_wake_delay_seconds_count", "", "0+20xN")),
    ("StandinLogLinesDropped", ("standin_log_lines_dropped_total", "", "0+1xN")),
    ("StandinWitnessCannotVote", ("standin_witness_vote_counts", "", "0xN")),
    ("StandinRedisFailoverAtRisk", ("standin_witness_problem", "kind='no-replica'", "1xN")),
    ("StandinWitnessWeakensCluster", ("standin_witness_problem", "kind='full-coverage'", "1xN")),
];

/// The series of two hosts: the `changes`, and those of `rest` that they do not replace.
fn cluster(job: &str, changes: &[(&str, &str, &str)], rest: &[Series]) -> Vec<Value> {
    let kept = rest.iter().filter(|one| changes.iter().all(|change| (change.0, change.1) != (one.0, one.1)));
    let of_host = |(host, (name, labels, values)): (&str, &(&str, &str, &str))| json!({ "series": format!("{name}{{job='{job}',instance='{host}',{labels}}}"), "values": values.replace('N', "70") });
    changes.iter().chain(kept).flat_map(|one| [("a", one), ("b", one)]).map(of_host).collect()
}

/// An expectation that an expression has a result, or has none.
fn expect(has_result: bool, expression: &str, at: &str) -> Value {
    let samples = if has_result { json!([{ "labels": "{}", "value": 1 }]) } else { json!([]) };
    json!({ "expr": format!("group({expression})"), "eval_time": at, "exp_samples": samples })
}

fn run_promtool(name: &str, file: &Value) {
    if test_has(has_prometheus()) {
        let folder = Folder::new(name);
        fs::write(folder.file("test.json"), file.to_string()).unwrap();
        let output =
            Command::new("promtool").args(["test", "rules"]).arg(folder.file("test.json")).output().unwrap();
        assert!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
        );
    }
}

#[test]
fn every_alert_fires_for_each_of_its_causes_and_none_for_a_healthy_cluster() {
    let rules = fs::read_to_string(RULES).unwrap();
    let (mut series, mut expected) =
        (cluster("standin", &[], HEALTHY), vec![expect(false, "ALERTS{job='standin'}", "5h")]);
    let mut add = |alert: &str, job: String, change, rest| {
        series.extend(cluster(&job, &[change], rest));
        expected.push(expect(
            true,
            &format!("ALERTS{{job='{job}',alertname='{alert}',alertstate='firing'}}"),
            "5h",
        ));
    };
    let by_kind = Vec::from_iter(
        covered_kinds(&rules).into_iter().map(|(kind, alert)| (alert, kind, format!("kind='{kind}'"))),
    );
    for (alert, kind, labels) in
        by_kind.iter().filter(|(alert, ..)| ALERTS.iter().all(|(known, _)| known != alert))
    {
        add(alert, format!("standin-{kind}"), ("standin_problem", labels.as_str(), "1xN"), &[]);
    }
    ALERTS.iter().for_each(|(alert, change)| add(alert, format!("standin-{alert}"), *change, HEALTHY));
    for alert in rules.split("- alert: ").skip(1).filter_map(|rule| rule.split_whitespace().next()) {
        assert!(
            expected.iter().any(|one| one.to_string().contains(&format!("'{alert}'"))),
            "nothing makes {alert} fire"
        );
    }
    let test = json!({ "interval": "5m", "input_series": series, "promql_expr_test": expected });
    run_promtool("alerts", &json!({ "rule_files": [RULES], "evaluation_interval": "5m", "tests": [test] }));
}

/// An expression for the results that a panel shows in green; none if it has no such colour.
fn green_part(panel: &Value, query: &str) -> Option<String> {
    let steps = panel["fieldConfig"]["defaults"]["thresholds"]["steps"].as_array()?;
    let green = steps.iter().position(|step| step["color"] == "green")?;
    assert!(green > 0, "Grafana uses the first colour for missing data: {panel}");
    let end = steps.get(green + 1).map_or_else(|| "Inf".into(), |step| step["value"].to_string());
    Some(format!("({query}) >= {} < {end}", steps[green]["value"]))
}

#[test]
fn every_panel_shows_its_fault_and_none_is_green_without_data() {
    let dashboard: Value = serde_json::from_str(DASHBOARD).unwrap();
    let faults = [UNSERVED, UNHEARD, NO_ROUTE, ("standin_address_able", "address='v'", "0xN")];
    let states = [
        ("healthy", cluster("standin", &[], HEALTHY)),
        ("unserved", cluster("standin", &[&faults[..], &[UNAVAILABLE]].concat(), HEALTHY)),
        ("unavailable", cluster("standin", &[UNAVAILABLE], HEALTHY)),
        ("down", cluster("standin", &[DOWN], &[])),
        ("unknown", Vec::new()),
        ("hung", cluster("standin", &[HUNG], HEALTHY)),
        ("one of two down", [cluster("standin", &[], HEALTHY), cluster("standin-db", &[DOWN], &[])].concat()),
    ];
    let mut tests = Vec::new();
    for (state, series) in states {
        let mut expected = Vec::new();
        for panel in dashboard["panels"].as_array().unwrap() {
            let (title, is_tile) = (panel["title"].as_str().unwrap(), panel["type"] == "stat");
            for target in panel["targets"].as_array().unwrap() {
                assert!(!is_tile || target["instant"] == true, "{title} would go on showing its last value");
                let query =
                    target["expr"].as_str().unwrap().replace("$job", ".*").replace("$__rate_interval", "5m");
                let shown_in = match title {
                    "Problems by kind" => "unserved",
                    "Failed services" => "unavailable",
                    _ => "healthy",
                };
                if state == shown_in || state == "healthy" {
                    expected.push(expect(state == shown_in, &query, "10m"));
                }
                let is_green = match state {
                    "healthy" => Some(true),
                    "down" | "unknown" => Some(false),
                    _ if !is_tile => None,
                    "unserved" => Some(title == "Daemons that do not answer"),
                    "unavailable" => Some(title != "Addresses not available"),
                    _ => Some(false),
                };
                expected.extend(
                    is_green
                        .zip(green_part(panel, &query))
                        .map(|(is_green, part)| expect(is_green, &part, "10m")),
                );
            }
        }
        tests.push(
            json!({ "name": state, "interval": "1m", "input_series": series, "promql_expr_test": expected }),
        );
    }
    run_promtool("dashboard", &json!({ "tests": tests }));
}
