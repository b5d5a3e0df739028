//! Generates the manual's lists of log events and metrics, and tests that its reference pages are current.

#[path = "../tests/cli/alert_rules.rs"]
mod alert_rules;
mod problems;

use std::fs;
use std::path::{Path, PathBuf};

use standin_base::manual;
use standin_cluster as cluster;
use standin_core::machine::Noticed as _;
use standin_ctdb as ctdb;
use standin_gossip as gossip;

const RECORD: &str = "STANDIN_RECORD=1 cargo test -p standin-node --all-features --lib reference_pages";

#[test]
fn the_log_events_are_current() {
    for (manual, source, kinds) in [
        ("reference", "core/cluster/src/api/notice.rs", cluster::Notice::KINDS),
        ("ctdb", "core/ctdb/src/notice/mod.rs", ctdb::notice::Notice::KINDS),
        ("redis", "core/gossip/src/notice/mod.rs", gossip::Notice::KINDS),
    ] {
        let source = read(source);
        let mut events = events(&source);
        assert_eq!(events.iter().map(|event| event.name).collect::<Vec<_>>(), kinds);
        events.sort_by_key(|event| event.name);
        let mut text = String::from("\n## Warnings\n\n| event | meaning |\n|---|---|\n");
        let (mut info, mut debug) = (Vec::new(), Vec::new());
        for Event { name, level, comment } in events {
            match level {
                // If the level depends on the cause, the comment says so.
                "Info" if !comment.contains("is a warning") => info.push(format!("`{name}`")),
                "Debug" => debug.push(format!("`{name}`")),
                _ => text += &format!("| `{name}` | {comment} |\n"),
            }
        }
        text += &format!(
            "\n## Information\n\n{}.\n\nOnly at debug level: {}.\n",
            info.join(", "),
            debug.join(", ")
        );
        compare(&format!("docs/{manual}/log-events.md"), "events", &text);
    }
}

/// The surface tests keep these lists equal to what real daemons export.
#[test]
fn every_metric_has_a_row() {
    let pages = read("docs/reference/metrics.md") + &read("docs/redis/log-events.md");
    for daemon in ["standin.toml", "ctdb", "witness"] {
        let list = read(&format!("tests/frozen/surface/lists/{daemon}.metrics.txt"));
        let metrics = list.lines().filter(|line| line.starts_with("standin_"));
        let names: Vec<_> = metrics.filter_map(|line| line.split_once(": ")).collect();
        assert!(!names.is_empty(), "the list of {daemon} has no metrics");
        for (name, _) in names {
            assert!(pages.contains(&format!("\n| `{name}` |")), "docs/reference/metrics.md lacks `{name}`");
        }
    }
}

/// A table of the metrics that a daemon has `exported`, each with its help text and the labels of its first sample.
pub(crate) fn metrics_table(exported: &str) -> String {
    let mut rows = Vec::new();
    for family in exported.split("# HELP ").skip(1) {
        let lines: Vec<_> = family.lines().collect();
        let [help, _type, sample, ..] = lines[..] else { panic!("this metric needs a sample: {family}") };
        let (name, help) = help.split_once(' ').unwrap();
        let labels = sample.split(['{', ',']).filter_map(|label| label.split_once('='));
        let labels: Vec<_> = labels.map(|(label, _)| format!(" `{label}`")).collect();
        rows.push(format!("| `{name}` |{} | {help} |\n", labels.join(",")));
    }
    rows.sort();
    format!("\n| metric | labels | meaning |\n|---|---|---|\n{}", rows.concat())
}

/// A row of the table of notices.
struct Event<'a> {
    name: &'a str,
    level: &'a str,
    comment: String,
}

/// Reads the table's source, because its comments are not compiled into the daemon.
fn events(source: &str) -> Vec<Event<'_>> {
    let (mut events, mut comment) = (Vec::new(), Vec::new());
    for line in source.lines() {
        if let Some(text) = line.strip_prefix("    /// ") {
            comment.push(text);
            continue;
        }
        if let Some((name, rest)) = line.strip_prefix("    \"").and_then(|row| row.split_once("\" ")) {
            assert!(!comment.is_empty(), "the event `{name}` has no comment");
            events.push(Event { name, level: rest.split(' ').next().unwrap(), comment: comment.join(" ") });
        }
        comment.clear();
    }
    events
}

/// Turns each page that a text names, by its source or its installed path, into a link from a reference page.
pub(crate) fn link_pages(text: &str) -> String {
    let mut linked = String::new();
    for word in text.split_inclusive([' ', '\n']) {
        let name = word.trim_end_matches([' ', '\n', '.', ',']);
        let source =
            name.trim_start_matches(manual::DIRECTORY).trim_start_matches('/').replace(".html", ".md");
        match source.strip_prefix("docs/").filter(|page| page.contains('.')) {
            Some(page) => {
                let content = read(&source);
                let title =
                    content.lines().find_map(|line| line.strip_prefix("# ")).expect("a page has a title");
                linked += &format!("[{title}](../{page}){}", &word[name.len()..]);
            }
            None => linked += word,
        }
    }
    linked
}

/// Compares a generated `part` of a page with `text`, or replaces it if `STANDIN_RECORD` is set.
pub(crate) fn compare(name: &str, part: &str, text: &str) {
    let page = read(name);
    let start = format!("<!-- {part} generated from the code -->\n");
    let (before, rest) = page.split_once(&start).expect("a comment marks the start");
    let after = &rest[rest.find("<!-- end of generated").expect("a comment marks the end")..];
    let current = format!("{before}{start}{text}\n{after}");
    if std::env::var_os("STANDIN_RECORD").is_some() {
        fs::write(path(name), current).unwrap();
    } else {
        assert!(
            page == current,
            "{name} differs from the table in the code. Generate it again:\n    {RECORD}"
        );
    }
}

fn read(name: &str) -> String {
    fs::read_to_string(path(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn path(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..").join(name)
}
