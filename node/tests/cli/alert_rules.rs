//! Reads the alert rules. The generator of the manual's list of problems includes this file too.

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
