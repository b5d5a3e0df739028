//! Generates the manual's lists of options and log events, and tests that its reference pages are current.

use std::fs;
use std::path::{Path, PathBuf};

use standin_core::cluster::Notice;
use standin_core::machine::Noticed as _;

use super::{Section, Spec, of};

const RECORD: &str = "STANDIN_RECORD=1 cargo test -p standin-node --all-features --lib reference_pages";

#[test]
fn the_options_are_current() {
    let mut text = String::new();
    for section in Section::ALL {
        if section != Section::Top {
            text += &format!("\n## `{}`\n\n{}\n", section.header(), section.says().join("\n"));
        }
        text.extend(of(section).map(|option| describe(section, option)));
    }
    compare("docs/reference/configuration.md", &text);
}

#[test]
fn the_log_events_are_current() {
    let source = read("core/cluster/src/api/notice.rs");
    let mut events = events(&source);
    assert_eq!(events.iter().map(|event| event.name).collect::<Vec<_>>(), Notice::KINDS);
    events.sort_by_key(|event| event.name);
    let mut text = String::new();
    for (heading, is_warning) in [("Warnings", true), ("Information", false)] {
        text += &format!("\n## {heading}\n\n| event | meaning |\n|---|---|\n");
        for event in events.iter().filter(|event| matches!(event.level, "Warn" | "Error") == is_warning) {
            let mark = if event.level == "Debug" { " (debug)" } else { "" };
            text += &format!("| `{}`{mark} | {} |\n", event.name, event.comment);
        }
    }
    compare("docs/reference/log-events.md", &text);
}

/// Metrics have no table in the code. The surface tests keep these lists equal to what real daemons export.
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

fn describe(section: Section, option: &Spec) -> String {
    // Several sections have a `timeout`, and each needs its own anchor.
    let name = format!("{}.{}", section.name(), option.name);
    let mut text = format!("\n### `{}`\n\n", name.trim_start_matches('.'));
    for line in option.description() {
        // An indented line describes one value: its name, and what it means.
        text += &match line.strip_prefix("  ").and_then(|line| line.split_once("  ")) {
            Some((value, meaning)) => format!("- **{value}**: {}\n", meaning.trim()),
            None => format!("{line}\n"),
        };
    }
    format!("{text}\n{}\n\n    {} = {}\n", option.type_and_default(), option.name, option.example())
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

/// Compares the generated part of a page with `text`, or replaces it if `STANDIN_RECORD` is set.
fn compare(name: &str, text: &str) {
    let page = read(name);
    let (before, rest) = page.split_once(" -->\n").expect("a comment marks the start");
    let after = &rest[rest.find("<!-- end of generated").expect("a comment marks the end")..];
    let current = format!("{before} -->\n{text}\n{after}");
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
