//! The JSON log keeps the fields of every event, and their types, in all three modes.
//!
//! Samples of each event pass through the daemon's logging code, and the lines are compared with the lists
//! `tests/frozen/surface/lists/*.log-fields.txt`.

#[path = "../../../../tests/frozen/surface/mod.rs"]
mod frozen;
mod samples;

use std::fs;
use std::net::IpAddr;

use serde_json::{Value, json};
use standin_cluster as cluster;
use standin_core::machine::{Level, Noticed as _};
use standin_ctdb as ctdb;
use standin_gossip as gossip;

use self::frozen::{Entries, List, verify};
use self::samples::{Cursor, Samples as _};
use super::json::Lines;
use super::{About, event, notice, printed, report_dropped};
use crate::daemon::cluster::log::Log;
use crate::daemon::ctdb::moves::log_facts;
use crate::recorder::log_event::LogEvent;

#[test]
fn log_fields_of_a_cluster_stay() {
    let file = crate::config::parse("nodes = { web1 = '10.0.0.1' }").unwrap();
    check("standin.toml", cluster::Notice::KINDS, || {
        cluster::Notice::samples().iter().for_each(|one| Log::default().notice(one, one.level(), &file));
        LogEvent::samples().iter().for_each(|one| one.log(Level::Info, "text"));
    });
}

/// This also covers the events that `ctdb_tools::log_events` logs for a `standin.toml` cluster.
#[test]
fn log_fields_of_ctdb_mode_stay() {
    check("ctdb", ctdb::notice::Notice::KINDS, || {
        ctdb::notice::Notice::samples().iter().for_each(notice);
        for facts in Cursor::all(|it| log_facts(&IpAddr::samples(), it.pick(), it.pick(), it.pick(), "text"))
        {
            event(Level::Info, "moved", &facts, About::default(), "text");
        }
        printed(Level::Info, "50.samba", "monitor", "text");
    });
}

#[test]
fn log_fields_of_a_witness_stay() {
    check("witness", gossip::Notice::KINDS, || gossip::Notice::samples().iter().for_each(notice));
}

#[test]
fn a_removed_or_retyped_log_field_fails_even_while_recording() {
    let of = |facts: Value| logged_fields(|| event(Level::Info, "it", &facts, About::default(), "text"));
    let (directory, released) = (tempfile::tempdir().unwrap(), of(json!({ "node": 1, "all": ["a"] })));
    let list = || List::at(directory.path().join("list.txt"), true);
    list().compare(&released).unwrap();
    assert_eq!(list().compare(&released), Ok(()));
    for (facts, gone) in [
        (json!({ "all": ["a"] }), "it .facts.node: number"),
        (json!({ "node": "1", "all": ["a"] }), "it .facts.node: number"),
        (json!({ "node": { "number": 1 }, "all": ["a"] }), "it .facts.node: number"),
        (json!({ "node": 1, "all": [1] }), "it .facts.all[]: string"),
    ] {
        assert!(list().compare(&of(facts)).unwrap_err().contains(gone));
    }
}

fn check(mode: &str, kinds: &[&str], log: impl FnOnce()) {
    let found = logged_fields(|| {
        log();
        report_dropped(1);
    });
    for kind in kinds {
        let has_sample = found.iter().any(|entry| entry.split(' ').next() == Some(kind));
        assert!(has_sample, "add the event `{kind}` to node/src/os/log/surface/samples.rs");
    }
    verify([List::open(&format!("{mode}.log-fields")).compare(&found)]);
}

/// The fields of the lines that `log` writes, such as `taken .facts.address: string`. Lines without a kind have `-`.
fn logged_fields(log: impl FnOnce()) -> Entries {
    let (file, path) = tempfile::NamedTempFile::new().unwrap().into_parts();
    let subscriber =
        tracing_subscriber::fmt().with_max_level(tracing::Level::TRACE).event_format(Lines).with_writer(file);
    tracing::subscriber::with_default(subscriber.finish(), log);
    let mut entries = Entries::new();
    for line in frozen::json::values(&fs::read_to_string(&path).unwrap()) {
        let fields = &line["fields"];
        assert!(
            [&line["timestamp"], &line["level"], &fields["message"]].into_iter().all(Value::is_string),
            "{line}"
        );
        let kind = fields["kind"].as_str().unwrap_or("-");
        for (name, value) in fields.as_object().unwrap() {
            if name != "kind" && name != "message" {
                add_types(&mut entries, &format!("{kind} .{name}"), value);
            }
        }
    }
    entries
}

/// Samples are complete, so unlike the lists from live daemons these also have nulls and the types of list items.
fn add_types(entries: &mut Entries, path: &str, value: &Value) {
    let suffix = match value {
        // It may gain fields.
        Value::Object(fields) if fields.is_empty() => "",
        Value::Object(fields) => {
            return fields.iter().for_each(|(name, one)| add_types(entries, &format!("{path}.{name}"), one));
        }
        Value::Array(items) => {
            return items.iter().for_each(|one| add_types(entries, &format!("{path}[]"), one));
        }
        Value::Null => ": null",
        Value::Bool(_) => ": boolean",
        Value::Number(_) => ": number",
        Value::String(_) => ": string",
    };
    entries.insert(format!("{path}{suffix}"));
}
