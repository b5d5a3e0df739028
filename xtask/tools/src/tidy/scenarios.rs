//! Each scenario has a snapshot, and every log event is in one of them.

use std::collections::BTreeSet;

use super::{Finding, Repo};

/// The cluster machine has many names of notices in common with CTDB's, so only its own scenarios count for it. In
/// [`UNSEEN`] its names have this prefix.
const CLUSTER: &str = "cluster/";
/// Notices that no scenario shows: one a line, the reason after `#`.
const UNSEEN: &str = "scenarios/unseen.txt";

pub(super) fn check(repo: &Repo, found: &mut Vec<Finding>) {
    pairs(repo, found);
    notices(repo, found);
}

fn pairs(repo: &Repo, found: &mut Vec<Finding>) {
    for (ending, other, what) in [
        (".scn", ".snap", "has no snapshot beside it: run it, read it, accept it"),
        (".snap", ".scn", "belongs to no scenario: it was renamed or removed"),
    ] {
        for (file, _) in repo.below("scenarios/", ending) {
            if repo.get(&file.replace(ending, other)).is_none() && !file.ends_with("-sentences.snap") {
                found.push(Finding { file: file.into(), line: 0, check: "snapshots", what: what.into() });
            }
        }
    }
}

fn notices(repo: &Repo, found: &mut Vec<Finding>) {
    let mut say =
        |file: &str, line, what| found.push(Finding { file: file.into(), line, check: "notices", what });
    let mut seen = BTreeSet::new();
    for (_, text) in repo.below("scenarios/", ".snap") {
        let is_cluster = text.lines().any(|line| line.starts_with("# cluster,"));
        for word in
            text.lines().filter(|line| noticed(line)).flat_map(|line| line.split(|char| !in_name(char)))
        {
            seen.insert(word.to_owned());
            seen.extend(is_cluster.then(|| format!("{CLUSTER}{word}")));
        }
    }
    let excused: Vec<Excuse<'_>> = repo.get(UNSEEN).map(excuses).unwrap_or_default();
    let mut known = BTreeSet::new();
    // Wherever they are declared: a file that is moved or split must not escape.
    for (file, text) in repo.below("core/", ".rs") {
        if text.contains("impl Noticed for") {
            say(
                file,
                0,
                "notices are declared in a table `notices! {…}`, where their names are found".into(),
            );
        }
        let prefix = if file.starts_with("core/cluster/src/") { CLUSTER } else { "" };
        for (line, kind) in kinds(text) {
            let kind = format!("{prefix}{kind}");
            known.insert(kind.clone());
            if !seen.contains(&kind) && excused.iter().all(|excuse| excuse.kind != kind) {
                say(
                    file,
                    line,
                    format!("no scenario shows `{kind}`: tell its story, or say why in {UNSEEN}"),
                );
            }
        }
    }
    for Excuse { kind, reason, line } in excused {
        if reason.is_empty() {
            say(UNSEEN, line, format!("`{kind}` needs its reason after a `#`"));
        }
        if seen.contains(kind) {
            say(UNSEEN, line, format!("a scenario shows `{kind}` by now: take it off"));
        } else if !known.contains(kind) {
            say(UNSEEN, line, format!("there is no notice `{kind}`"));
        }
    }
}

/// Whether a snapshot's line is what daemons noticed: not what was done to them (`--`) or expected (`ok`).
fn noticed(line: &str) -> bool {
    !matches!(line.split_whitespace().nth(1), Some("--" | "ok"))
}

/// `node-dead` is one name.
fn in_name(char: char) -> bool {
    char.is_ascii_alphanumeric() || char == '-' || char == '_'
}

/// The names in a file's table `notices!`, and their lines.
fn kinds(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let table = (1..).zip(text.lines()).skip_while(|(_, row)| !row.starts_with("notices! {"));
    let rows = table.take_while(|(_, row)| *row != "}");
    // A row begins with its name; its text stands further in.
    rows.filter_map(|(line, row)| Some((line, row.strip_prefix("    \"")?.split('"').next()?)))
}

struct Excuse<'a> {
    kind: &'a str,
    reason: &'a str,
    line: usize,
}

fn excuses(text: &str) -> Vec<Excuse<'_>> {
    let lines = text.lines().enumerate().map(|(index, line)| {
        let (kind, reason) = line.split_once('#').unwrap_or((line, ""));
        Excuse { kind: kind.trim(), reason: reason.trim(), line: index + 1 }
    });
    lines.filter(|excuse| !excuse.kind.is_empty()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tidy::said;

    const NOTICE: &str = r#"notices! { // why
    // "link-old"
    "link-up" Info Up [] =>
        "text";
    "link-lost" Warn Lost [] => ""; // "link-old"
}
"#;

    /// What is said of a protocol with two notices, a snapshot and a list of excuses.
    fn story(snapshot: &str, unseen: &str) -> Vec<String> {
        said(
            check,
            &[
                ("core/ctdb/src/notice.rs", NOTICE),
                ("scenarios/ctdb/a.scn", ""),
                ("scenarios/ctdb/a.snap", snapshot),
                (UNSEEN, unseen),
            ],
        )
    }

    #[test]
    fn a_scenario_and_its_snapshot_stand_side_by_side() {
        let pair = [("scenarios/ctdb/a.scn", ""), ("scenarios/ctdb/a.snap", "")];
        assert_eq!(said(check, &pair), [""; 0]);
        let lone = "scenarios/ctdb/a.scn: snapshots: has no snapshot beside it: run it, read it, accept it";
        assert_eq!(said(check, &pair[..1]), [lone]);
        let left = "scenarios/ctdb/a.snap: snapshots: belongs to no scenario: it was renamed or removed";
        assert_eq!(said(check, &pair[1..]), [left]);
        assert_eq!(said(check, &[("tests/captures/a.snap", "")]), [""; 0]);
    }

    #[test]
    fn every_notice_is_shown_by_a_scenario() {
        assert_eq!(
            story(" 1.000  n0  # .  link-up n1\n 2.000  n0  # .  link-lost n1 (reset)\n", ""),
            [""; 0]
        );
        let unseen = "core/ctdb/src/notice.rs:5: notices: no scenario shows `link-lost`: tell its story, or say \
            why in scenarios/unseen.txt";
        assert_eq!(story("link-up n1\nlink-lost-twice\n", ""), [unseen]);
    }

    #[test]
    fn a_summary_shows_what_was_noticed_and_not_what_was_expected() {
        let summary = |row: &str| {
            let moments =
                "  1.000  --   ..  link-lost n1\n  2.000  ok       expect not noticed n0 link-lost\n";
            format!(
                "# ctdb; trace hash 1\n{moments}\n    start    1.000  noticed since\n        2        -  {row}\n"
            )
        };
        assert_eq!(story(&summary("link-up, link-lost"), ""), [""; 0]);
        assert_eq!(story(&summary("link-up"), "link-lost # needs a broken switch"), [""; 0]);
    }

    #[test]
    fn a_notice_may_stay_unseen_for_a_reason() {
        assert_eq!(story("link-up", "# not yet shown\nlink-lost # needs a broken switch\n"), [""; 0]);
        let reasonless = "scenarios/unseen.txt:1: notices: `link-lost` needs its reason after a `#`";
        assert_eq!(story("link-up", "link-lost\n"), [reasonless]);
    }

    #[test]
    fn the_list_of_the_unseen_does_not_outlive_them() {
        let seen = "scenarios/unseen.txt:1: notices: a scenario shows `link-up` by now: take it off";
        assert_eq!(story("link-up link-lost", "link-up # why\n"), [seen]);
        let unknown = "scenarios/unseen.txt:1: notices: there is no notice `link-old`";
        assert_eq!(story("link-up link-lost", "link-old # why\n"), [unknown]);
    }

    #[test]
    fn only_its_own_scenarios_show_the_notices_of_the_cluster_machine() {
        let story = |protocol: &str, unseen: &str| {
            let snapshot = format!("# {protocol}, nodes 3\nlink-up\n");
            let notices = ("core/cluster/src/api/notice.rs", NOTICE);
            said(
                check,
                &[notices, ("scenarios/a.scn", ""), ("scenarios/a.snap", &snapshot), (UNSEEN, unseen)],
            )
        };
        assert_eq!(story("cluster", "cluster/link-lost # why"), [""; 0]);
        let unseen = story("ctdb", "cluster/link-lost # why");
        assert!(
            matches!(&unseen[..], [one] if one.contains("no scenario shows `cluster/link-up`")),
            "{unseen:?}"
        );
    }

    #[test]
    fn notices_without_a_table_are_found() {
        let said = said(check, &[("core/gossip/src/notice.rs", "impl Noticed for Notice {}")]);
        let found = "core/gossip/src/notice.rs: notices: notices are declared in a table `notices! {…}`, where \
            their names are found";
        assert_eq!(said, [found]);
    }
}
