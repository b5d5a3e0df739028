//! The dashboard's queries, evaluated by Prometheus' own `promtool` over made-up series.

use serde_json::{Value, json};

use crate::promtool::{self, DOWN, HEALTHY, HUNG, Series, UNHEARD, UNSERVED, cluster};

const DASHBOARD: &str = include_str!("../../../docs/reference/metrics-dashboard.json");

const UNAVAILABLE: Series<'_> = ("standin_address_available", "address='v'", "0xN");
const NO_ROUTE: Series<'_> = ("standin_problem", "kind='no_route'", "1xN");

/// An expectation that an expression has a result, or has none.
fn expect(has_result: bool, expression: &str, at: &str) -> Value {
    let samples = if has_result { json!([{ "labels": "{}", "value": 1 }]) } else { json!([]) };
    json!({ "expr": format!("group({expression})"), "eval_time": at, "exp_samples": samples })
}

/// An expression for the results that a panel shows in green; none if it has no such colour.
fn green_part(panel: &Value, query: &str) -> Option<String> {
    if let Some(mappings) = panel["fieldConfig"]["defaults"]["mappings"][0]["options"].as_object() {
        let (value, _) = mappings.iter().find(|(_, shown)| shown["color"] == "green")?;
        return Some(format!("({query}) == {value}"));
    }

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
            let title = panel["title"].as_str().unwrap();
            let is_tile = panel["type"] == "stat";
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
    promtool::run("dashboard", &json!({ "tests": tests }));
}

/// With colours from thresholds, Grafana labels a timeline with their ranges, such as `-∞+`, instead of its values.
#[test]
fn timelines_show_words_or_no_values() {
    let dashboard: Value = serde_json::from_str(DASHBOARD).unwrap();
    for panel in
        dashboard["panels"].as_array().unwrap().iter().filter(|panel| panel["type"] == "state-timeline")
    {
        let defaults = &panel["fieldConfig"]["defaults"];
        assert_eq!(defaults["color"]["mode"], "fixed", "{panel}");
        assert!(defaults["mappings"].is_array() || panel["options"]["showValue"] == "never", "{panel}");
    }
}
