//! Generates the manual's list of problems and risks.

use std::collections::BTreeMap;

use standin_cluster::{Problem, Risk, problem_kinds};

use super::alert_rules::alert_for;
use super::{compare, read};

#[test]
fn the_problems_are_current() {
    let source = |name| read(&format!("core/cluster/src/api/{name}.rs"));
    let (tables, derived) = (source("problems") + &source("risks"), source("problem_counts"));
    let mut comments = row_comments(&tables, "        ///", "        \"");
    comments.extend(row_comments(&derived, "    //", "    (\""));
    let rules = read("docs/reference/metrics-alerts.yml");

    let is_of_cluster = |kind: &&str| !Problem::KINDS.contains(kind) && !Risk::KINDS.contains(kind);
    let mut text = String::new();
    for (title, mut kinds) in [
        ("States of a node", Problem::KINDS.to_vec()),
        ("Problems of the cluster", problem_kinds().filter(is_of_cluster).collect()),
        ("Risks", Risk::KINDS.to_vec()),
    ] {
        text += &format!("\n## {title}\n\n| kind | meaning | remedy | alert |\n|---|---|---|---|\n");
        kinds.sort_unstable();
        for kind in kinds {
            let Some([meaning, remedy]) = comments.get(kind).map(Vec::as_slice) else {
                panic!("the comment of `{kind}` needs two paragraphs: its meaning and its remedy");
            };
            let alert = alert_for(&rules, kind);
            text += &format!("| `{kind}` | {meaning} | {remedy} | `{alert}` |\n");
        }
    }
    compare("docs/reference/problems.md", "problems", &text);
}

/// The paragraphs of the comment above each row of a table, by kind. Comments are not compiled, so this reads the source.
fn row_comments<'a>(source: &'a str, comment_start: &str, row_start: &str) -> BTreeMap<&'a str, Vec<String>> {
    let (mut rows, mut comment) = (BTreeMap::new(), Vec::new());
    for line in source.lines() {
        if let Some(text) = line.strip_prefix(comment_start) {
            comment.push(text.trim());
            continue;
        }
        if let Some((kind, _)) = line.strip_prefix(row_start).and_then(|row| row.split_once('"')) {
            let paragraphs = comment.split(|line| line.is_empty()).map(|lines| lines.join(" "));
            rows.insert(kind, paragraphs.collect());
        }
        comment.clear();
    }
    rows
}
