//! The alert rules cover every kind of problem.

use standin_cluster::problem_kinds;

use crate::alert_rules::covered_kinds;

#[test]
fn every_kind_of_problem_has_an_alert_rule() {
    let covered = covered_kinds(include_str!("../../../docs/reference/metrics-alerts.yml"));
    for kind in problem_kinds() {
        let is_covered = covered.iter().any(|(covered, _)| *covered == kind);
        assert!(is_covered, "metrics-alerts.yml has no rule for the problem `{kind}`");
    }
    for (kind, alert) in covered {
        assert!(problem_kinds().any(|known| known == kind), "{alert} names an unknown problem, `{kind}`");
    }
}
