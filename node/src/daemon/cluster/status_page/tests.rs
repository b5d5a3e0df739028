//! Timelines, rows and what stays private, from made-up histories.

use serde_json::json;
use standin_cluster::{AddressStatus, Cause, MoveStage, NodeStatus};

use super::timeline::{Kind, Present, Timeline};
use super::*;
use crate::report::{OnDisk, findings};
use crate::runtime::moves_file::Move;

const ADDRESS: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 10));
/// The daemon's start, in seconds.
const STARTED: i64 = 100;

fn at(time: i64) -> std::ops::Range<i64> {
    time..time
}

fn host(number: u32) -> IpAddr {
    [10, 0, 0, number as u8 + 1].into()
}

fn record(from: Option<u32>, to: Option<u32>, down_seconds: Option<f64>, why: &str) -> Record {
    let moved = Move { time: String::new(), address: ADDRESS, from, to, why: Cause::of_stored(why, None) };
    Record { from_address: from.map(host), to_address: to.map(host), down_seconds, ..moved.into() }
}

/// Records before the daemon's start count as stored. All times are in seconds.
fn timeline(records: &[(i64, Record)], gaps: &[(i64, i64)], present: Present) -> Timeline {
    let mut history = History::resume(&[], STARTED * 1_000);
    for (time, record) in records {
        history.add(record, at(time * 1_000), (*time >= STARTED).then_some(false));
    }
    let mut past = history.past(Instant::START, 0);
    past.gaps = gaps.iter().map(|(from, to)| from * 1_000..to * 1_000).collect();
    Timeline::new(&past.events[&ADDRESS], present, &past, 200_000)
}

fn spans(timeline: &Timeline) -> Vec<(i64, i64, Kind)> {
    timeline.spans.iter().map(|span| (span.time.start / 1_000, span.time.end / 1_000, span.kind)).collect()
}

#[test]
fn a_restarted_node_does_not_claim_the_time_in_which_it_was_off() {
    let records = [
        (10, record(None, Some(1), None, "node 1 can serve it")),
        (50, record(Some(1), Some(0), Some(2.0), "node 1 was lost")),
        (103, record(Some(0), Some(1), None, "moved while the daemon on this node was not running")),
    ];
    let moved = timeline(&records, &[(100, 101)], Present::Served(host(1)));
    assert_eq!(spans(&moved), [(10, 50, Kind::Earlier), (50, 52, Kind::Down), (103, 200, Kind::Served)]);
    assert_eq!((moved.since, moved.at_least), (Some(103_000), true));
    let stayed = timeline(&records[..2], &[(100, 101)], Present::Served(host(0)));
    assert_eq!(spans(&stayed)[2..], [(101, 200, Kind::Served)]);
    let not_yet_recorded = timeline(&records[..2], &[], Present::Served(host(1)));
    assert_eq!((spans(&not_yet_recorded).len(), not_yet_recorded.since), (2, None));
}

#[test]
fn time_without_a_quorum_is_unknown_and_an_outage_counts_once() {
    let lost_sight = Record { stage: MoveStage::Provisional, ..record(Some(0), None, None, "no quorum") };
    let records = [
        (101, record(None, Some(0), None, "node 0 can serve it")),
        (130, record(Some(0), None, None, "node 0 was unhealthy")),
        (140, record(None, Some(0), Some(10.0), "node 0 can serve it")),
        (180, lost_sight),
    ];
    let timeline = timeline(&records, &[(110, 120)], Present::Unknown);
    let expected = [
        (101, 110, Kind::Served),
        (120, 130, Kind::Served),
        (130, 140, Kind::Down),
        (140, 180, Kind::Served),
    ];
    assert_eq!((spans(&timeline), timeline.since), (expected.into(), None));
}

#[test]
fn a_dead_service_is_downtime_although_its_host_has_the_address() {
    let records = [(101, record(None, Some(0), None, "node 0 can serve it"))];
    // The move to the second host is recorded only once the service is up there.
    for holder in [0, 1] {
        let timeline = timeline(&records, &[], Present::Unavailable(host(holder), 30));
        assert_eq!(spans(&timeline), [(101, 170, Kind::Served), (170, 200, Kind::Down)]);
    }
}

#[test]
fn unknown_downtime_stays_unknown_and_a_step_of_the_clock_adds_no_time() {
    let mut history = History::resume(&[], 0);
    history.follow_clock(0);
    history.add(&record(None, Some(0), None, "node 0 can serve it"), at(1_000), Some(false));
    history.add(&record(Some(0), Some(1), None, "node 0 was lost"), 5_000..8_000, Some(false));
    history.follow_clock(100_000_000);
    let mut past = history.past(Instant::START, 0);
    past.gaps.clear();
    let timeline = Timeline::new(&past.events[&ADDRESS], Present::Served(host(1)), &past, 110_000);
    assert_eq!(
        (spans(&timeline), timeline.at_least),
        (vec![(101, 105, Kind::Served), (108, 110, Kind::Served)], true)
    );
}

#[test]
fn a_stall_and_a_lapse_of_the_lease_are_gaps() {
    let (mut history, at) = (History::resume(&[], 0), |seconds: u64| Instant(seconds * 1_000_000));
    for (now, lease_end) in [(1, Some(99)), (2, Some(99)), (9, Some(99)), (10, None), (13, Some(99))] {
        history.follow_lease(at(now), lease_end.map(at));
    }
    let lengths: Vec<_> = history.past(at(14), 0).gaps.iter().map(|gap| gap.end - gap.start).collect();
    assert_eq!(lengths, [1_000, 5_000, 3_000]);
}

fn snapshot(status: Status, history: &History) -> Snapshot {
    let past = history.past(Instant::START, 0);
    Snapshot { status, past, renumbering: None, taken: 0, now: 200_000, sequence: 1, open_port: None }
}

fn three_nodes() -> Status {
    let mut status = Status::default();
    (status.majority, status.config_file) = (Some(true), Some("/etc/SECRET.toml".into()));
    status.nodes.extend((0..3).map(|number| NodeStatus::new(number, host(number))));
    status.nodes.iter_mut().for_each(|node| node.up = true);
    status
}

#[test]
fn thousands_of_addresses_share_a_few_rows_and_all_have_a_history() {
    let (mut status, mut history) = (three_nodes(), History::resume(&[], STARTED * 1_000));
    for number in 0..5_000_u32 {
        let mut one = AddressStatus::new(std::net::Ipv4Addr::from_bits(0x0a4e_0000 + number).into());
        (one.node, one.eligible, one.group) = (Some(number % 2), vec![0, 1], Some(number.to_string()));
        let mut moved = record(Some(2), one.node, Some(0.4 + f64::from(number) / 1e4), "node 2 was lost");
        moved.moved.address = one.address;
        history.add(&moved, at(150_000 + i64::from(number / 10)), Some(false));
        status.addresses.push(one);
    }
    status.addresses[4_999].node = None;
    let snapshot = snapshot(status, &history);
    let page = page_json::build(&snapshot);
    let sizes = page["rows"].as_array().unwrap().iter().map(|row| row["addresses"].as_array().unwrap().len());
    assert_eq!(Vec::from_iter(sizes), [1, 2_500, 2_499], "the worst comes first");
    assert_eq!((page["moves"].as_array().unwrap().len(), &page["moves"][0]["downtime"]), (2, &json!(900)));
    assert!(page.to_string().len() < 100_000);
    let stable = stable_json::build(&snapshot);
    assert_eq!(
        stable["addresses"].as_array().unwrap().iter().filter(|one| one["since"].is_string()).count(),
        4_999
    );
}

const FAILURE: &str = "exited with status 1: SECRET";

/// A secret in every field that can hold the output of a program, a command or a path. It is written as the control socket
/// has it.
fn status_with_secrets() -> Status {
    let name = json!({ "number": 1, "address": host(1) });
    let reason = format!("node 1 was unhealthy: check db is down: {FAILURE}");

    let mut value = json!(three_nodes());
    value["key"] = json!({ "file": "/SECRET", "peers": { host(2).to_string(): "other" } });
    value["fence"] = json!(standin_cluster::Fence::Packets);
    value["protected"] = json!(false);
    value["beacons"] = json!([{ "interface": "eth0", "reaches": [], "problem": "SECRET" }]);

    let node = &mut value["nodes"][1];
    node["problems"] = json!([{ "kind": "unhealthy", "reason": format!("check db is down: {FAILURE}") }]);
    node["checks"] = json!([{ "name": "db", "up": false, "failure": "http://app:SECRET@db: refused" }]);
    node["remarks"] = json!([
        { "name": "web.service", "is_check": false, "kind": "failed-start", "detail": "SECRET" },
        { "name": "db", "is_check": true, "kind": "cannot-run", "detail": "SECRET" },
    ]);
    for field in ["fence_fallback", "cannot_restart", "cannot_store", "recorder_stopped", "unsafe_files"] {
        node[field] = json!("/SECRET: denied");
    }
    value["nodes"][0]["cannot_restart"] = json!("another SECRET");

    value["addresses"] = json!([{
        "address": ADDRESS, "node": 0, "moved_by_hand": false, "eligible": [0], "last_resort": [],
        "claim": { "state": "verified", "node": 0, "problem": FAILURE },
        "recent_failovers": 3, "recent_failure": reason,
        "last_move": { "why": format!("node 1 could not claim {ADDRESS}: SECRET") },
        "services": [
            { "node": 1, "name": "db.service", "is_check": false, "state": "failed", "problem": "SECRET" },
            { "node": 1, "name": "mail.service", "is_check": false, "state": "up" },
        ],
    }]);
    value["warnings"] = json!([
        { "kind": "not-reloaded", "file": "/SECRET", "valid": true },
        { "kind": "routes-failed", "node": name, "addresses": [ADDRESS], "problem": "SECRET" },
        { "kind": "endpoint-down", "node": name, "problem": "SECRET" },
        { "kind": "claim-failing", "node": name, "addresses": [ADDRESS], "problem": FAILURE },
        { "kind": "hook-failed", "node": name, "hook": "start", "problem": FAILURE, "others": 0 },
        { "kind": "unit-failed", "node": name, "unit": "db.service", "problem": "SECRET" },
        { "kind": "unit-failed", "node": name, "unit": "mail.service", "problem": "SECRET" },
        { "kind": "check-cannot-run", "node": name, "check": "db", "failure": FAILURE },
        { "kind": "check-down", "node": name, "check": "db", "failure": FAILURE },
    ]);
    serde_json::from_value(value).unwrap()
}

#[test]
fn a_secret_in_any_private_text_reaches_no_route() {
    let mut history = History::resume(&[], 0);
    let reasons = [
        format!("node 1 was unhealthy: check db is down: {FAILURE}"),
        format!("node 1 could not claim {ADDRESS}: SECRET"),
    ];
    for (time, why) in [0, 5_000].into_iter().zip(reasons) {
        history.add(&record(Some(1), Some(0), Some(1.0), &why), at(time), Some(false));
    }

    // Beacons are reported only while all nodes are up, and a wrong key only of a lost node.
    for is_lost in [false, true] {
        let mut status = status_with_secrets();
        status.nodes[2].up = !is_lost;
        status.nodes[2].problems.extend(is_lost.then_some(standin_cluster::Problem::Lost));
        let for_operator = findings::lines(&status, &OnDisk::default(), Reader::OPERATOR);
        assert!(for_operator.iter().any(|line| line.text.contains("SECRET")));

        let snapshot = snapshot(status, &history);
        for build in [page_json::build, stable_json::build] {
            let body = build(&snapshot).to_string();
            assert!(!body.contains("SECRET"), "{body}");
            assert!(!body.contains(standin_cluster::WITHHELD), "{body}");
        }
    }
}

#[test]
fn the_routes_say_how_a_check_has_ended() {
    let snapshot = snapshot(status_with_secrets(), &History::resume(&[], 0));

    for build in [page_json::build, stable_json::build] {
        let body = build(&snapshot).to_string();
        assert!(body.contains("check db is down: exited with status 1"), "{body}");
    }
}

#[test]
fn the_number_of_risks_does_not_tell_whether_private_causes_differ() {
    let body = stable_json::build(&snapshot(status_with_secrets(), &History::resume(&[], 0)));

    let kinds = body["risk_kinds"].as_array().unwrap();
    assert_eq!(kinds.iter().filter(|kind| *kind == "cannot_restart").count(), 1);
}
