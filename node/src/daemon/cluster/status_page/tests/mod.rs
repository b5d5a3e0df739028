//! Timelines, downtimes, rows and what stays private, from made-up histories.

mod views;

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use serde_json::{Value, json};
use standin_cluster::{
    AddressStatus, Attribution, Cause, CauseLabel, MissingService, MoveRecord, MoveStage, NodeStatus,
    ServiceOutage, SharedHistory,
};
use standin_core::rng::Rng;
use standin_core::time::Duration;

use super::page_json::Page;
use super::past::{Past, PastCache};
use super::timeline::{Present, Timeline};
use super::view::View;
use super::*;
use crate::report::{OnDisk, findings};

const ADDRESS: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 10));
/// The time of every snapshot. Like all times here, it is in seconds.
const NOW: u64 = 10_000;

fn at(seconds: u64) -> UnixMicros {
    UnixMicros(seconds.cast_signed() * 1_000_000)
}

fn host(number: u32) -> IpAddr {
    [10, 0, 0, number as u8 + 1].into()
}

fn address(number: u32) -> IpAddr {
    Ipv4Addr::from_bits(0x0a4e_0000 + number).into()
}

/// The history of node 0, in which each record continues the last one of its address.
struct Story {
    history: SharedHistory,
    last: BTreeMap<IpAddr, MoveRecord>,
    serial: u64,
}

impl Story {
    /// Node 0 has taken these addresses at second 100.
    fn begin(addresses: impl IntoIterator<Item = IpAddr>) -> Self {
        let first = |address| MoveRecord {
            unix_micros: at(100).0,
            ended_micros: at(100).0,
            address,
            from: None,
            from_address: None,
            from_serial: None,
            to: Some(0),
            to_address: Some(host(0)),
            to_serial: Some(1),
            why: Cause::of_stored("node 0 can serve it", None),
            cause: CauseLabel::NodeReady,
            downtime: None,
            at_most: false,
            at_least: false,
            had_quorum: true,
            stage: MoveStage::Final,
            is_move: false,
            is_outage: false,
        };
        let mut story = Self { history: SharedHistory::new(host(0)), last: BTreeMap::new(), serial: 0 };
        story.record(addresses.into_iter().map(first).collect());
        story
    }

    /// A failover that has not been recorded yet.
    fn failover(&self, address: IpAddr, to: u32, began: u64, downtime: Duration) -> MoveRecord {
        let last = &self.last[&address];
        MoveRecord {
            unix_micros: at(began).0,
            ended_micros: at(began).0 + downtime.as_micros().cast_signed(),
            from: last.to,
            from_address: last.to_address,
            from_serial: last.to_serial,
            to: Some(to),
            to_address: Some(host(to)),
            to_serial: Some(self.serial + 1),
            why: Cause::of_stored("its holder was lost", None),
            cause: CauseLabel::Lost,
            downtime: Some(downtime),
            is_move: true,
            ..last.clone()
        }
    }

    fn fail_over(&mut self, address: IpAddr, to: u32, began: u64, seconds_down: u64) {
        self.record(vec![self.failover(address, to, began, Duration::from_secs(seconds_down))]);
    }

    fn record(&mut self, records: Vec<MoveRecord>) {
        self.serial += 1;
        self.history.record(UnixMicros(records[0].ended_micros + 2_000_000), &records);
        self.last.extend(records.into_iter().map(|record| (record.address, record)));
    }

    /// A status in which each address is where the history has left it.
    fn status(&self) -> Status {
        let mut status = three_nodes();
        for (address, last) in &self.last {
            let mut address = AddressStatus::new(*address);
            address.node = last.to;
            address.eligible = vec![0, 1, 2];
            status.addresses.push(address);
        }
        status
    }

    fn past(&self) -> Past {
        Past::new(Arc::new(self.history.clone()))
    }

    fn page(&self) -> Value {
        self.view("")
    }

    fn view(&self, query: &str) -> Value {
        view_of(&snapshot(self.status()), &self.past(), query)
    }
}

fn view_of(snapshot: &Snapshot, past: &Past, query: &str) -> Value {
    Page::new(snapshot, past).answer(snapshot, past, &View::parse(query))
}

fn first_view(snapshot: &Snapshot, past: &Past) -> Value {
    view_of(snapshot, past, "")
}

fn chosen_view(snapshot: &Snapshot, past: &Past) -> Value {
    view_of(snapshot, past, &format!("address={ADDRESS}"))
}

fn search_view(snapshot: &Snapshot, past: &Past) -> Value {
    view_of(snapshot, past, &format!("search={ADDRESS}"))
}

/// Pieces of addresses, links and their encodings, in any order.
pub(super) fn odd_text(seed: u64) -> String {
    const PIECES: [&str; 18] = [
        "192.0.2.10",
        "::",
        "0",
        "256",
        "f",
        ".",
        ":",
        "/",
        "/999",
        "[",
        "]",
        "%",
        "%4",
        "://",
        " ",
        "+",
        "é",
        "İ",
    ];
    let mut rng = Rng::new(seed, 0);
    (0..rng.below(7)).map(|_| PIECES[rng.below(PIECES.len() as u64) as usize]).collect()
}

pub(super) fn snapshot(status: Status) -> Snapshot {
    Snapshot {
        status,
        seen: Seen::For(Duration::from_secs(1_000)),
        is_past_outdated: false,
        renumbering: None,
        taken: 0,
        now: at(NOW),
        started: at(0),
        sequence: 1,
        open_port: None,
    }
}

/// Each span of a row, such as `down 150-152`.
fn spans(row: &Value) -> Vec<String> {
    let describe = |span: &Value| {
        let [from, to] = ["from", "to"].map(|end| span[end].as_i64().unwrap() / 1_000);
        format!("{} {from}-{to}", span["kind"].as_str().unwrap())
    };
    row["spans"].as_array().unwrap().iter().map(describe).collect()
}

/// A row's downtime in the whole history.
fn total(row: &Value) -> &Value {
    &row["totals"]["0"]["downtime"]
}

fn figure(kind: &str, seconds: u64) -> Value {
    json!({ "kind": kind, "micros": seconds * 1_000_000 })
}

fn one_failover() -> Story {
    let mut story = Story::begin([ADDRESS]);
    story.fail_over(ADDRESS, 1, 150, 2);
    story
}

#[test]
fn a_failover_is_drawn_counted_and_listed() {
    let page = one_failover().page();

    let row = &page["rows"][0];
    assert_eq!(spans(row), ["served 100-150", "down 150-152", "served 152-10000"]);
    assert_eq!(*total(row), figure("exact", 2));
    assert_eq!(row["since"], 152_000);
    assert_eq!(page["moves"].as_array().unwrap().len(), 1);
    assert_eq!(page["moves"][0]["downtime"], figure("exact", 2));
}

#[test]
fn a_failover_is_an_upper_bound_until_the_lost_holder_returns() {
    let story = one_failover();
    let mut status = story.status();
    status.nodes[0].up = false;

    let page = first_view(&snapshot(status), &story.past());

    let row = &page["rows"][0];
    assert_eq!(*total(row), figure("at_most", 2));
    assert_eq!(row["spans"][1]["downtime"], figure("at_most", 2));
    assert_eq!(page["moves"][0]["downtime"], figure("at_most", 2));
}

#[test]
fn a_failover_stays_an_upper_bound_if_the_lost_holder_is_removed() {
    let story = one_failover();
    let mut status = story.status();
    status.nodes[0].address = host(9);

    let page = first_view(&snapshot(status), &story.past());

    assert_eq!(page["moves"][0]["downtime"], figure("at_most", 2));
}

#[test]
fn each_period_has_its_own_total() {
    let page = one_failover().page();

    let totals = &page["rows"][0]["totals"];
    assert_eq!(totals["60"]["downtime"], json!({ "kind": "none" }));
    assert_eq!(totals["1440"]["downtime"], figure("exact", 2));
}

#[test]
fn every_button_has_a_period() {
    let buttons = include_str!("../page.html").split("data-minutes=\"").skip(1);

    let minutes = buttons.map(|button| button.split('"').next().unwrap().parse::<u64>().unwrap());
    assert_eq!(Vec::from_iter(minutes), downtime::PERIODS);
}

#[test]
fn the_totals_are_those_of_the_account() {
    let mut story = one_failover();
    let bounded = story.failover(ADDRESS, 2, NOW - 905, Duration::from_secs(10));
    story.record(vec![MoveRecord { at_most: true, ..bounded }]);
    story.fail_over(ADDRESS, 0, NOW - 100, 3);
    let account = story.history.account();

    let timeline = Timeline::new(&account, ADDRESS, Present::Served(host(0)), &snapshot(story.status()));
    let totals = downtime::Total::of_periods(&timeline, None, at(NOW));

    for (total, start) in [(totals[0], NOW - 900), (totals[1], NOW - 3_600), (totals[2], 0)] {
        assert_eq!(total.downtime, account.downtime_of(ADDRESS, at(start)..at(NOW)));
    }
    assert_eq!(story.page()["rows"][0]["totals"]["15"]["downtime"], figure("at_most", 8));
}

#[test]
fn after_a_crash_of_all_hosts_their_absence_is_unknown_and_the_downtime_a_lower_bound() {
    let mut story = one_failover();
    // The history distrusts the last three seconds of a daemon, whose events may not have been recorded.
    story.history = SharedHistory::resume(host(0), story.history.stored(), Some(at(503)));
    let after_start = story.failover(ADDRESS, 0, 523, Duration::from_secs(1));
    story.record(vec![MoveRecord {
        from_serial: None,
        why: Cause::UnservedAtStart,
        at_least: true,
        had_quorum: false,
        ..after_start
    }]);

    let page = story.page();

    let row = &page["rows"][0];
    assert_eq!(spans(row)[2..], ["served 152-500", "unknown 500-523", "down 523-524", "served 524-10000"]);
    assert_eq!(row["spans"][4]["downtime"], figure("at_least", 1));
    assert_eq!(*total(row), figure("at_least", 3));
    assert_eq!(page["moves"][0]["downtime"], figure("at_least", 1));
    assert_eq!(page["moves"][0]["unobserved"], json!([500_000, 523_000]));
}

fn lasting_outage() -> Story {
    let mut story = Story::begin([ADDRESS]);
    let lost = story.failover(ADDRESS, 0, NOW - 40, Duration::from_secs(2));
    story.record(vec![MoveRecord { to: None, to_address: None, to_serial: None, downtime: None, ..lost }]);
    story
}

#[test]
fn the_outage_of_a_removed_address_is_not_ongoing() {
    let page = first_view(&snapshot(three_nodes()), &lasting_outage().past());

    assert_eq!(page["moves"][0]["downtime"]["kind"], "unknown");
}

#[test]
fn an_outage_counts_while_it_lasts() {
    let story = lasting_outage();

    let page = story.page();

    assert_eq!(spans(&page["rows"][0]), ["served 100-9960", "down 9960-10000"]);
    assert_eq!(total(&page["rows"][0])["micros"], 40_000_000);
    assert_eq!(page["rows"][0]["since"], 9_960_000);
    assert_eq!(page["moves"][0]["downtime"]["kind"], "ongoing");
}

/// The row of [`one_failover`] in another situation.
fn row_when(change: impl FnOnce(&mut Snapshot)) -> Value {
    let story = one_failover();
    let mut snapshot = snapshot(story.status());
    change(&mut snapshot);
    first_view(&snapshot, &story.past())["rows"][0].take()
}

#[test]
fn a_node_without_a_quorum_extends_the_last_state_only_while_it_had_one() {
    let row = row_when(|snapshot| {
        snapshot.seen = Seen::Ago(Duration::from_secs(60));
        snapshot.status.majority = Some(false);
        snapshot.status.nodes[1].up = false;
        snapshot.status.addresses[0].node = None;
    });

    assert_eq!(spans(&row)[2..], ["served 152-9938", "unknown 9938-10000"]);
    assert_eq!(*total(&row), figure("at_least", 2));
    assert_eq!(row["since"], Value::Null);
}

#[test]
fn a_node_that_has_just_started_does_not_extend_the_last_state() {
    let row = row_when(|snapshot| snapshot.seen = Seen::Never);

    assert_eq!(spans(&row)[2..], ["unknown 152-10000"]);
}

#[test]
fn a_move_that_is_not_recorded_yet_leaves_the_last_seconds_unknown() {
    let row = row_when(|snapshot| snapshot.status.addresses[0].node = Some(2));

    assert_eq!(spans(&row)[2..], ["served 152-9998", "unknown 9998-10000"]);
    assert_eq!(row["since"], Value::Null);
}

#[test]
fn a_clock_that_is_behind_the_history_claims_no_time_without_downtime() {
    let row = row_when(|snapshot| snapshot.now = at(140));

    assert_eq!(total(&row)["kind"], "unknown");
}

#[test]
fn a_dead_service_is_downtime_although_its_host_has_the_address() {
    // The move to another host is recorded only once the service is up there.
    for holder in [1, 2] {
        let row = row_when(|snapshot| {
            let why = MissingService::CheckDown("db".into());
            snapshot.status.addresses[0].node = Some(holder);
            snapshot.status.addresses[0].service_outage =
                Some(ServiceOutage { why, failed: true, seconds: 30 });
        });

        assert_eq!(spans(&row)[2..], ["served 152-9969", "unknown 9969-9970", "down 9970-10000"]);
        assert_eq!(*total(&row), figure("at_least", 32));
    }
}

#[test]
fn a_row_past_the_fiftieth_has_its_whole_downtime_and_marks_what_is_not_drawn() {
    let mut story = Story::begin((0..60).map(address));
    for number in 0..59 {
        story.fail_over(address(number), 1, 200 + 10 * u64::from(number), 1);
    }
    for round in 1..=150 {
        story.fail_over(address(59), round % 2, 1_000 + 10 * u64::from(round), 2);
    }

    let second_page = story.view("page=2");
    let found = story.view(&format!("search={}", address(59)));

    for row in [&second_page["rows"][9], &found["rows"][0]] {
        assert_eq!(row["addresses"]["listed"], json!([address(59)]));
        assert_eq!(*total(row), figure("exact", 300));
        assert_eq!(spans(row)[..2], ["omitted 100-1510", "down 1510-1512"]);
    }
}

#[test]
fn a_move_without_a_measured_downtime_makes_the_total_a_lower_bound() {
    let mut story = one_failover();
    let unmeasured = story.failover(ADDRESS, 2, NOW - 1_000, Duration::ZERO);
    story.record(vec![MoveRecord { downtime: None, ..unmeasured }]);

    let page = story.page();

    let totals = &page["rows"][0]["totals"];
    assert_eq!(page["moves"][0]["downtime"]["kind"], "unknown");
    assert_eq!(totals["15"]["downtime"]["kind"], "none");
    assert_eq!(totals["60"]["downtime"]["kind"], "unknown");
    assert_eq!(totals["0"]["downtime"], figure("at_least", 2));
}

#[test]
fn an_outage_that_may_have_begun_later_has_lasted_at_least_since_it_was_certain() {
    let mut story = Story::begin([ADDRESS]);
    let lost = MoveRecord { at_most: true, ..story.failover(ADDRESS, 0, NOW - 40, Duration::from_secs(2)) };
    story.record(vec![MoveRecord { to: None, to_address: None, to_serial: None, downtime: None, ..lost }]);

    let page = story.page();

    let row = &page["rows"][0];
    assert_eq!(*total(row), figure("at_most", 40));
    assert_eq!(row["since"], 9_962_000);
    assert_eq!(row["at_least"], true);
}

#[test]
fn a_quiet_address_keeps_its_present_state_when_another_fills_the_history() {
    let mut story = Story::begin([address(0), address(1)]);
    for round in 1..=1_100 {
        story.fail_over(address(1), round % 2, 1_000 + 5 * u64::from(round), 1);
    }

    let page = story.page();

    assert!(page["complete_since"].is_i64());
    assert!(page["rows"][0]["since"].is_i64(), "{}", page["rows"][0]);
}

#[test]
fn thousands_of_addresses_share_a_few_rows_and_all_have_a_history() {
    let mut story = Story::begin((0..5_000).map(address));
    let failover = |number: u32| {
        let downtime = Duration::from_millis(500 + u64::from(number / 1_000) * 100);
        story.failover(address(number), 1 + number % 2, 150, downtime)
    };
    story.record((0..5_000).map(failover).collect());
    let mut status = story.status();
    for (number, address) in status.addresses.iter_mut().enumerate() {
        address.group = Some(number.to_string());
    }
    status.addresses[4_999].node = None;
    let snapshot = snapshot(status);

    let page = first_view(&snapshot, &story.past());
    let stable = stable_json::build(&snapshot, &story.past());

    let more = page["rows"].as_array().unwrap().iter().map(|row| row["addresses"]["more"].clone());
    assert_eq!(Vec::from_iter(more), [0, 2_497, 2_496], "the worst comes first");
    assert_eq!(page["rows"][1]["description"], "in 2500 groups");
    assert_eq!(*total(&page["rows"][1]), json!({ "kind": "at_most", "micros": 900_000 }));
    assert_eq!(page["moves"].as_array().unwrap().len(), 2);
    assert!(page.to_string().len() < 10_000);

    let addresses = stable["addresses"].as_array().unwrap();
    assert_eq!(addresses.iter().filter(|address| address["since"].is_string()).count(), 4_999);
}

#[test]
#[ignore = "slow: 5,000 addresses with a full history each"]
fn slow_the_answer_stays_small_if_no_two_of_five_thousand_addresses_have_the_same_history() {
    let mut story = Story::begin((0..5_000).map(address));
    for round in 0..300 {
        // The addresses with one bit set leave their node, in up to three events.
        let moving = (0..5_000_u32).filter(|number| (number >> (round % 13)) & 1 == 1).map(address);
        let failover = |address| {
            let to = (story.last[&address].to.unwrap() + 1) % 3;
            story.failover(address, to, 200 + 10 * round, Duration::from_secs(1))
        };
        story.record(moving.map(failover).collect());
    }
    let snapshot = snapshot(story.status());

    let start = std::time::Instant::now();
    let past = story.past();
    let derived = start.elapsed();
    let page = Page::new(&snapshot, &past);
    println!("account: {derived:.1?}; page: {:.1?}", start.elapsed() - derived);

    for query in ["", "search=10.78", "search=10.78.19.135", "search=nothing", "address=10.78.15.255"] {
        let start = std::time::Instant::now();
        let body = page.answer(&snapshot, &past, &View::parse(query)).to_string();
        println!("{query:?}: {:.1?}, {} bytes", start.elapsed(), body.len());

        assert!(body.len() < 500_000);
    }
    assert_eq!(page.answer(&snapshot, &past, &View::default())["paging"]["after"], 4_950);
}

#[tokio::test]
async fn the_account_is_derived_again_only_after_a_change() {
    let mut story = one_failover();
    let mut cache = PastCache::default();
    let mut past_of = async |history: &Arc<SharedHistory>| loop {
        let past = cache.get(history).await;
        if past.is_of(history) {
            return past;
        }
    };

    let history = Arc::new(story.history.clone());
    let first = past_of(&history).await;
    assert!(Arc::ptr_eq(&first, &past_of(&history).await));

    story.fail_over(ADDRESS, 2, 300, 1);
    let second = past_of(&Arc::new(story.history)).await;
    assert_eq!(second.account.events().len(), first.account.events().len() + 1);
}

pub(super) fn three_nodes() -> Status {
    let mut status = Status::default();
    (status.majority, status.config_file) = (Some(true), Some("/etc/SECRET.toml".into()));
    status.nodes.extend((0..3).map(|number| NodeStatus::new(number, host(number))));
    for node in &mut status.nodes {
        node.up = true;
    }
    status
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
    node["failed_drills"] = json!([
        { "address": ADDRESS, "unix_micros": 1, "seconds_ago": 1, "stage": "test", "problem": FAILURE },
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
    let by = Attribution::new("SECRET", "SECRET");
    let by_hand = || Box::new(Cause::of_stored("moved by hand", None));
    let causes = [
        Cause::of_stored(&format!("node 1 was unhealthy: check db is down: {FAILURE}"), None),
        Cause::of_stored(&format!("node 1 could not claim {ADDRESS}: SECRET"), None),
        Cause::Ordered { by: by.clone(), cause: by_hand() },
        Cause::Ordered { by: Attribution::of_drill("SECRET"), cause: by_hand() },
    ];
    let mut story = Story::begin([ADDRESS]);
    for (round, why) in (1..).zip(causes) {
        let failover = story.failover(ADDRESS, round % 2, 200 * u64::from(round), Duration::from_secs(1));
        story.record(vec![MoveRecord { why, ..failover }]);
    }
    assert_eq!(story.page()["moves"].as_array().unwrap().len(), 4);

    // Beacons are reported only while all nodes are up, and a wrong key only of a lost node.
    for is_lost in [false, true] {
        let mut status = status_with_secrets();
        status.nodes[2].up = !is_lost;
        status.nodes[2].problems.extend(is_lost.then_some(standin_cluster::Problem::Lost));
        status.nodes[0].problems.push(standin_cluster::Problem::Drained { seconds_left: None });
        status.nodes[0].drained_by = Some(by.clone());
        status.addresses[0].moved_by_hand = true;
        status.addresses[0].moved_by = Some(by.clone());
        status.warnings.push(standin_cluster::Warning::Paused {
            by: None,
            seconds_since: 1,
            seconds_left: None,
        });
        status.paused_by = Some(by.clone());
        let for_operator = findings::lines(&status, &OnDisk::default(), Reader::OPERATOR);
        assert!(for_operator.iter().any(|line| line.text.contains("SECRET")));

        let snapshot = snapshot(status);
        for build in [first_view, chosen_view, search_view, stable_json::build] {
            let body = build(&snapshot, &story.past()).to_string();
            assert!(!body.contains("SECRET"), "{body}");
            assert!(!body.contains(standin_cluster::WITHHELD), "{body}");
        }
    }
}

#[test]
fn the_routes_say_how_a_check_has_ended() {
    let snapshot = snapshot(status_with_secrets());

    for build in [first_view, stable_json::build] {
        let body = build(&snapshot, &one_failover().past()).to_string();
        assert!(body.contains("check db is down: exited with status 1"), "{body}");
    }
}

#[test]
fn the_number_of_risks_does_not_tell_whether_private_causes_differ() {
    let body = stable_json::build(&snapshot(status_with_secrets()), &one_failover().past());

    let kinds = body["risk_kinds"].as_array().unwrap();
    assert_eq!(kinds.iter().filter(|kind| *kind == "cannot_restart").count(), 1);
}
