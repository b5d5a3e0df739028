//! The alert rules, evaluated by Prometheus' own `promtool` over made-up series.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use standin_cluster::problem_kinds;
use standin_gossip::notice::VoteProblem;

use crate::alert_rules::{alert_for, kinds_after};
use crate::promtool::{self, DOWN, HEALTHY, HUNG, Series, UNHEARD, UNSERVED, cluster};

const RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/metrics-alerts.yml");

/// Users route alerts by severity, so each kind keeps the one that it had in 0.8.0.
const CRITICAL: &[&str] = &[
    "unserved",
    "unavailable",
    "no_route",
    "router_silent",
    "other_holder",
    "split_brain",
    "permit_refused",
    "address_readded",
    "link_silent",
    "role_conflict",
];
const INFO: &[&str] = &["drained", "stopped", "paused"];

/// Clusters that each have a lasting fault, and the alerts that must fire for them. No others may.
#[derive(Default)]
struct Clusters {
    series: Vec<Value>,
    expected: Vec<Value>,
}

impl Clusters {
    fn add(&mut self, job: &str, series: &[Series<'_>], rest: &[Series<'_>]) {
        self.series.extend(cluster(job, series, rest));
    }

    fn expect(&mut self, job: &str, alert: &str, severity: &str) {
        let labels = format!("{{job='{job}',alertname='{alert}',severity='{severity}',alertstate='firing'}}");
        self.expected.push(json!({ "labels": labels, "value": 1 }));
    }

    fn evaluate(self, name: &str) {
        let query = "group by (job, alertname, severity, alertstate) (ALERTS)";
        let check = json!({ "expr": query, "eval_time": "5h", "exp_samples": self.expected });
        let test = json!({ "interval": "5m", "input_series": self.series, "promql_expr_test": [check] });
        promtool::run(name, &json!({ "rule_files": [RULES], "evaluation_interval": "5m", "tests": [test] }));
    }
}

#[test]
fn every_kind_of_problem_raises_the_one_alert_that_the_manual_names() {
    let rules = fs::read_to_string(RULES).unwrap();
    let mut clusters = Clusters::default();
    clusters.add("standin", &[], HEALTHY);

    for kind in problem_kinds().chain(["from_a_later_release"]) {
        let job = format!("standin-{kind}");
        let labels = format!("kind='{kind}'");
        let mut series = vec![("standin_problem", labels.as_str(), "1xN")];
        series.extend(exported_with(kind));
        clusters.add(&job, &series, HEALTHY);
        clusters.expect(&job, alert_for(&rules, kind), severity(kind));
    }
    clusters.evaluate("alerts-kinds");
}

/// The series that changes together with a kind of problem, if the kind's rule reads that instead.
fn exported_with(kind: &str) -> Option<Series<'static>> {
    match kind {
        "unserved" => Some(UNSERVED),
        "lost" => Some(UNHEARD),
        "unhealthy" => Some(("standin_node_state", "state='unhealthy'", "1xN")),
        "banned" => Some(("standin_node_state", "state='banned'", "1xN")),
        "check_down" | "check_down_everywhere" => Some(("standin_check_alarm", "check='web'", "1xN")),
        "log_lines_dropped" => Some(("standin_log_lines_dropped_total", "", "0+1xN")),
        // The sum of all risks.
        "at_risk" => Some(("standin_problem", "kind='no_standby'", "1xN")),
        _ => None,
    }
}

fn severity(kind: &str) -> &'static str {
    if CRITICAL.contains(&kind) {
        "critical"
    } else if INFO.contains(&kind) {
        "info"
    } else {
        "warning"
    }
}

#[test]
fn every_problem_of_a_redis_witness_raises_one_alert() {
    let cost_the_vote =
        ["state-lost", "not-joined", "no-slot", "isolated", "not-known", "cannot-save", "slow-disk"];
    let mut clusters = Clusters::default();
    let healthy = [("up", "", "1xN"), ("standin_witness_vote_counts", "", "1xN")];
    clusters.add("standin", &[("standin_witness_problem", "kind='no-replica'", "0xN")], &healthy);

    for kind in VoteProblem::KINDS {
        let job = format!("standin-{kind}");
        let labels = format!("kind='{kind}'");
        let mut series = vec![("standin_witness_problem", labels.as_str(), "1xN")];
        if cost_the_vote.contains(kind) {
            series.push(("standin_witness_vote_counts", "", "0xN"));
            clusters.expect(&job, "StandinWitnessCannotVote", "warning");
        } else {
            clusters.expect(&job, "StandinRedisFailoverAtRisk", "warning");
        }
        clusters.add(&job, &series, &healthy);
    }
    clusters.evaluate("alerts-witness");
}

#[test]
fn a_cluster_without_current_data_is_critical() {
    let mut clusters = Clusters::default();

    clusters.add("standin-down", &[DOWN], &[]);
    clusters.expect("standin-down", "StandinClusterSilent", "critical");
    clusters.expect("standin-down", "StandinTargetDown", "warning");

    clusters.add("standin-hung", &[HUNG], HEALTHY);
    clusters.expect("standin-hung", "StandinClusterSilent", "critical");
    clusters.expect("standin-hung", "StandinDaemonHangs", "warning");

    clusters.add("not-ours", &[DOWN], &[]);
    clusters.evaluate("alerts-silent");
}

#[test]
fn alerts_wait_and_stay_silent_when_they_should() {
    promtool::run_file(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli/alerts.yml"));
}

#[test]
fn the_rules_name_only_known_kinds() {
    let rules = fs::read_to_string(RULES).unwrap();
    let of_timing = "stall";

    for kind in kinds_after(&rules, &["# covers \"", "kind=\"", "kind=~\"", "kind!~\""]) {
        let is_known = problem_kinds().any(|known| known == kind) || VoteProblem::KINDS.contains(&kind);
        assert!(is_known || kind == of_timing, "metrics-alerts.yml names an unknown problem, `{kind}`");
    }
}
