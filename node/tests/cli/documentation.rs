//! The manual covers every kind of problem.

use standin_cluster::problem_kinds;

#[test]
fn every_kind_of_problem_has_an_alert_rule_and_a_row_in_the_manual() {
    let page = include_str!("../../../docs/reference/metrics.md");
    let covered = covered_kinds(include_str!("../../../docs/reference/metrics-alerts.yml"));
    for kind in problem_kinds() {
        let Some((_, alert)) = covered.iter().find(|(covered, _)| *covered == kind) else {
            panic!("metrics-alerts.yml has no rule for the problem `{kind}`");
        };
        let is_row =
            |line: &str| line.contains(&format!("`{kind}`")) && line.ends_with(&format!("`{alert}` |"));
        assert!(page.lines().any(is_row), "metrics.md has no row with `{kind}` and `{alert}` under Problems");
    }
    for (kind, alert) in covered {
        assert!(problem_kinds().any(|known| known == kind), "{alert} names an unknown problem, `{kind}`");
    }
}

/// The kinds of problems that each alert covers: those that it selects, and those that its comment names.
pub(crate) fn covered_kinds(rules: &str) -> Vec<(&str, &str)> {
    let mut covered = Vec::new();
    for rule in rules.split("- alert: ").skip(1) {
        let alert = rule.split_whitespace().next().unwrap();
        for mark in ["# covers \"", "standin_problem{kind=~\"", "standin_problem{kind=\""] {
            let lists = rule.split(mark).skip(1).map(|rest| rest.split('"').next().unwrap());
            covered.extend(lists.flat_map(|list| list.split('|')).map(|kind| (kind, alert)));
        }
    }
    covered
}
