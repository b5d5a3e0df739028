//! Reads the alert rules. The generator of the manual's list of problems includes this file too.

/// The alert for a kind of problem: the one that selects the kind or names it in its comment, or else the one for all other kinds.
///
/// `cli/alerts.rs` has Prometheus confirm this for every kind.
pub(crate) fn alert_for<'a>(rules: &'a str, kind: &str) -> &'a str {
    for rule in rules.split("- alert: ").skip(1) {
        if kinds_after(rule, &["# covers \"", "standin_problem{kind=~\"", "standin_problem{kind=\""])
            .contains(&kind)
        {
            return rule.split_whitespace().next().unwrap();
        }
    }
    "StandinAtRisk"
}

/// The kinds in the lists, such as `lost|banned"`, that follow any of the `marks`.
pub(crate) fn kinds_after<'a>(text: &'a str, marks: &[&str]) -> Vec<&'a str> {
    let mut kinds = Vec::new();
    for mark in marks {
        for rest in text.split(mark).skip(1) {
            kinds.extend(rest.split('"').next().unwrap().split('|'));
        }
    }
    kinds
}
