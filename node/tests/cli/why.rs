//! `standin why` on a host whose daemon is stopped, with moves as 0.8.0 and CTDB mode store them.

use std::fs;
use std::process::Command;

use serde_json::{Value, json};
use standin_testbed::CommandOutput;

use crate::STANDIN;

const ADDRESS: &str = "192.0.2.10";

/// A move from one of the hosts 10.0.0.1 and 10.0.0.2 to the other, at a time of 2026-01-02.
fn failover(time: &str, address: &str, from: u32) -> Value {
    let [from_address, to_address] = [from, 1 - from].map(|number| format!("10.0.0.{}", number + 1));
    json!({
        "time": format!("2026-01-02T{time}.000000Z"), "address": address, "from": from, "to": 1 - from,
        "from_address": from_address, "to_address": to_address, "down_seconds": 0.4,
        "why": format!("node {from_address} was lost"),
    })
}

/// One failover in each minute from midnight on.
fn failovers(count: u32) -> Vec<Value> {
    let time = |minute: u32| format!("{:02}:{:02}:00", minute / 60, minute % 60);
    (0..count).map(|minute| failover(&time(minute), ADDRESS, minute % 2)).collect()
}

fn why(moves: &[Value], arguments: &[&str]) -> CommandOutput {
    let directory = tempfile::tempdir().unwrap();
    let lines: Vec<_> = moves.iter().map(Value::to_string).collect();
    fs::write(directory.path().join("moves.json"), lines.join("\n")).unwrap();

    let mut command = Command::new(STANDIN);
    command.arg("why").args(arguments).arg("--socket").arg(directory.path().join("control.socket"));
    command.output().unwrap().into()
}

fn why_json(moves: &[Value], arguments: &[&str]) -> Value {
    serde_json::from_str(&why(moves, &[arguments, &["--json"]].concat()).out).unwrap()
}

fn events(output: &CommandOutput) -> Vec<&str> {
    assert!(output.ok(), "{output:?}");
    output.out.lines().filter(|line| line.starts_with("2026-")).collect()
}

#[test]
fn an_event_is_one_line_with_its_hosts_downtime_and_cause() {
    let mut moves = failovers(3);
    moves[1]["at_most"] = true.into();
    moves[2]["down_seconds"] = Value::Null;
    assert_eq!(
        events(&why(&moves, &[ADDRESS])),
        [
            "2026-01-02 00:00:00  10.0.0.1 to 10.0.0.2, down for 0.4 s: node 10.0.0.1 was lost",
            "2026-01-02 00:01:00  10.0.0.2 to 10.0.0.1, down for at most 0.4 s: node 10.0.0.2 was lost",
            "2026-01-02 00:02:00  10.0.0.1 to 10.0.0.2, downtime unknown: node 10.0.0.1 was lost",
        ]
    );
}

#[test]
fn json_has_the_fields_of_the_stored_move() {
    let mut moves = failovers(2);
    moves[1]["at_most"] = true.into();
    let shown = why_json(&moves, &[]);

    for stored in &mut moves {
        stored["local"] = true.into();
    }
    assert_eq!(
        shown,
        json!({ "version": 1, "addresses": [{ "address": ADDRESS, "node": null, "moves": moves }] })
    );
}

#[test]
fn addresses_that_moved_together_share_a_line() {
    let address = |index: u32| format!("10.1.{}.{}", index / 250, index % 250 + 1);
    let moves: Vec<_> = (0..5_000).map(|index| failover("03:12:07", &address(index), 0)).collect();
    assert_eq!(
        events(&why(&moves, &[])),
        [
            "2026-01-02 03:12:07  10.1.0.1 and 4999 more from 10.0.0.1 to 10.0.0.2, down for 0.4 s: node 10.0.0.1 was lost"
        ]
    );
}

#[test]
fn events_beyond_the_last_hundred_are_counted() {
    let moves = failovers(130);
    let output = why(&moves, &[]);
    assert_eq!(events(&output).len(), 100);
    assert!(output.out.contains("30 earlier events are not shown"), "{output:?}");
    assert_eq!(why_json(&moves, &[ADDRESS])["omitted"], 30);
}

#[test]
fn since_shows_everything_from_a_printed_time_on() {
    let output = why(&failovers(130), &["--since", "2026-01-02 00:10:00"]);
    let events = events(&output);
    assert_eq!(events.len(), 120);
    assert!(events[0].starts_with("2026-01-02 00:10:00"), "{output:?}");
}

#[test]
fn since_includes_an_outage_that_began_earlier() {
    let mut outage = failover("03:00:00", ADDRESS, 0);
    for field in ["to", "to_address", "down_seconds"] {
        outage[field] = Value::Null;
    }
    assert_eq!(
        events(&why(&[outage], &["--since", "2026-01-02 04:00"])),
        ["2026-01-02 03:00:00  10.0.0.1 to no node, down since then: node 10.0.0.1 was lost"]
    );
}

#[test]
fn a_quiet_period_is_reported_in_words() {
    let output = why(&failovers(1), &["--since", "2026-01-03"]);
    assert!(
        output.out.contains("No move or outage has been recorded since 2026-01-03 00:00:00"),
        "{output:?}"
    );
}

#[test]
fn a_bad_time_is_a_usage_error() {
    let output = why(&[], &["--since", "last night"]);
    assert_eq!(output.status, 64, "{output:?}");
    assert!(output.err.contains("expected a duration such as 12h"), "{output:?}");
}

#[test]
fn a_full_file_says_since_when_it_is_complete() {
    let output = why(&failovers(1_000), &[]);
    assert!(output.out.contains("The history is complete only since 2026-01-02 00:0"), "{output:?}");
}

#[test]
fn a_damaged_history_is_reported() {
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("moves.json"), failover("03:12:07", ADDRESS, 0).to_string()).unwrap();
    fs::write(directory.path().join("history.json"), "{").unwrap();

    let mut command = Command::new(STANDIN);
    command.arg("why").arg("--socket").arg(directory.path().join("control.socket"));
    let output: CommandOutput = command.output().unwrap().into();

    assert_eq!(events(&output).len(), 1);
    assert!(output.out.contains("history.json cannot be read"), "{output:?}");
}

#[test]
fn moves_of_ctdb_mode_have_numbers_and_no_downtime() {
    let moved = |address: &str| json!({ "time": "2026-01-02T03:12:07.000000Z", "address": address, "from": 0, "to": 2, "why": "moved by hand" });
    assert_eq!(
        events(&why(&[moved("192.0.2.1"), moved("192.0.2.2")], &[])),
        ["2026-01-02 03:12:07  192.0.2.1, 192.0.2.2 from node 0 to node 2: moved by hand"]
    );
}
