//! The rule on one node. The scenarios in `scenarios/cluster/verdict` cover whole clusters.

use alloc::vec;

use proptest::prelude::*;
use standin_base::machine::Effect;
use standin_base::private::Private;

use super::*;
use crate::api::status::{AddressStatus, NodeStatus, Problem};
use crate::api::verdict_types::SeenOutage;
use crate::testing::{ADDRESS, Harness, host, second};

/// Node 1 of three, which has been healthy for two minutes.
struct Bench {
    verdicts: Verdicts,
    harness: Harness,
    seconds: u64,
    status: Status,
    revision: u64,
    peer: Option<VerdictReport>,
    hook_fails: bool,
    assessments: u32,
}

/// A call, so many seconds after the last change.
#[derive(Debug, PartialEq)]
struct Call(u64, Level, Occasion);

impl Bench {
    fn new() -> Self {
        let mut bench = Self::starting();
        assert_eq!(bench.run(healthy(), 120), [Call(30, Level::Healthy, Occasion::First)]);
        bench
    }

    fn starting() -> Self {
        Self {
            verdicts: Verdicts::default(),
            harness: Harness::default(),
            seconds: 0,
            status: healthy(),
            revision: 0,
            peer: None,
            hook_fails: false,
            assessments: 0,
        }
    }

    fn run(&mut self, status: Status, seconds: u64) -> Vec<Call> {
        self.status = status;
        self.revision += 1;

        let mut calls = Vec::new();
        for elapsed in 0..seconds {
            if let Some(call) = self.tick() {
                calls.push(Call(elapsed, call.status.level(), call.occasion));
            }
            self.seconds += 1;
        }
        calls
    }

    fn tick(&mut self) -> Option<VerdictCall> {
        if !self.verdicts.poll(second(self.seconds), self.revision) {
            return None;
        }
        self.assessments += 1;

        let peer = self.peer.as_ref().map(|report| Opinion {
            number: 0,
            is_witness: false,
            has_quorum: report.has_quorum,
            report,
        });
        let inputs = Inputs {
            command: "notify",
            timeout: Duration::from_secs(10),
            status: self.status.clone(),
            revision: self.revision,
            is_witness: false,
            peers: Vec::from_iter(peer),
        };
        self.verdicts.assess(&mut self.harness.at(self.seconds), inputs);

        let Some(Effect::Start { what: Job::Verdict(call), .. }) = self.harness.effects().pop() else {
            return None;
        };
        let failure = self.hook_fails.then(|| Failure::private("refused"));
        self.verdicts.finished(&mut self.harness.at(self.seconds), failure, 0);
        Some(*call)
    }
}

fn healthy() -> Status {
    let nodes =
        (0..3).map(|number| NodeStatus { up: true, ..NodeStatus::new(number.into(), host(number + 1)) });
    let address = AddressStatus { node: Some(1), eligible: vec![0, 1, 2], ..AddressStatus::new(ADDRESS) };
    Status {
        this_node: 1,
        majority: Some(true),
        nodes: nodes.collect(),
        addresses: vec![address],
        ..Status::default()
    }
}

fn with_problem(mut status: Status, problem: Problem) -> Status {
    status.nodes[2].problems.push(problem);
    status
}

fn old_risk() -> Status {
    let mut status = healthy();
    status.nodes[0].cannot_restart = Some(Private::new("its key is missing"));
    status
}

fn outage() -> Status {
    let mut status = healthy();
    status.addresses[0].node = None;
    status
}

fn report(level: Level, kinds: &[&str]) -> VerdictReport {
    VerdictReport {
        level,
        kinds: kinds.iter().copied().map(String::from).collect(),
        has_quorum: true,
        goes_last: false,
        owes_outage: false,
        seen_outage: None,
        stamp: None,
    }
}

const fn after_outage(seconds: u64) -> Occasion {
    Occasion::AfterOutage(OutageLength::About(Duration::from_secs(seconds)))
}

#[test]
fn an_outage_is_reported_after_five_seconds_and_its_end_with_its_length() {
    let mut bench = Bench::new();

    assert_eq!(bench.run(outage(), 50), [Call(5, Level::Outage, Occasion::Change)]);
    assert_eq!(bench.run(healthy(), 100), [Call(30, Level::Healthy, after_outage(50))]);
}

#[test]
fn a_young_daemon_waits_a_minute_and_knows_only_a_lower_bound() {
    let mut bench = Bench::starting();
    let at_least = Occasion::AfterOutage(OutageLength::AtLeast(Duration::from_secs(70)));

    assert_eq!(bench.run(outage(), 70), [Call(60, Level::Outage, Occasion::First)]);
    assert_eq!(bench.run(healthy(), 100), [Call(30, Level::Healthy, at_least)]);
}

#[test]
fn maintenance_is_reported_after_an_hour() {
    let drained = with_problem(healthy(), Problem::Drained { seconds_left: None });

    assert_eq!(Bench::new().run(drained, 9_000), [Call(3_600, Level::Maintenance, Occasion::Change)]);
}

#[test]
fn an_old_risk_hides_no_new_kind_but_a_drain_stays_quiet() {
    let mut bench = Bench::new();
    bench.run(old_risk(), 60);

    assert_eq!(bench.run(with_problem(old_risk(), Problem::Drained { seconds_left: None }), 600), []);
    assert_eq!(
        bench.run(with_problem(old_risk(), Problem::Banned), 60),
        [Call(30, Level::Risk, Occasion::Change)]
    );
}

#[test]
fn a_kind_is_news_again_only_after_ten_minutes_without_it() {
    let mut bench = Bench::new();
    let banned = || with_problem(old_risk(), Problem::Banned);
    bench.run(banned(), 60);

    bench.run(old_risk(), 500);
    assert_eq!(bench.run(banned(), 60), []);

    bench.run(old_risk(), 700);
    assert_eq!(bench.run(banned(), 60), [Call(30, Level::Risk, Occasion::Change)]);
}

#[test]
fn short_outages_do_not_keep_a_risk_from_lasting() {
    let mut bench = Bench::new();
    let mut levels = Vec::new();
    for _ in 0..20 {
        let calls = bench.run(outage(), 3).into_iter().chain(bench.run(old_risk(), 4));
        levels.extend(calls.map(|call| call.1));
    }

    assert_eq!(levels, [Level::Risk]);
}

#[test]
fn only_a_peer_that_could_send_holds_up_the_turn() {
    let first = report(Level::Outage, &["unserved"]);
    for (peer, expected) in [
        (first.clone(), 20),
        (VerdictReport { goes_last: true, ..first.clone() }, 5),
        (VerdictReport { has_quorum: false, ..first }, 5),
        (report(Level::Healthy, &[]), 5),
    ] {
        let mut bench = Bench::new();
        bench.peer = Some(peer);

        assert_eq!(bench.run(outage(), 30), [Call(expected, Level::Outage, Occasion::Change)]);
    }
}

#[test]
fn a_node_without_a_quorum_leaves_the_verdict_to_one_that_has() {
    let mut bench = Bench::new();
    bench.peer = Some(report(Level::Risk, &["no_majority"]));

    assert_eq!(bench.run(Status { majority: Some(false), quorum_lost: true, ..outage() }, 100), []);
}

#[test]
fn retries_back_off_and_an_undelivered_outage_is_reported_afterwards() {
    let mut bench = Bench::new();
    bench.hook_fails = true;

    let times: Vec<u64> = bench.run(outage(), 1_100).iter().map(|call| call.0).collect();
    assert_eq!(times, [5, 20, 50, 110, 230, 470, 770, 1_070]);
    assert!(bench.verdicts.failure().is_some());

    bench.hook_fails = false;
    assert_eq!(bench.run(healthy(), 100), [Call(30, Level::Healthy, after_outage(1_100))]);
    assert_eq!(bench.verdicts.failure(), None);
}

#[test]
fn an_undelivered_outage_is_dropped_if_a_peer_has_seen_none() {
    let mut bench = Bench::new();
    bench.hook_fails = true;
    bench.run(outage(), 10);

    bench.peer =
        Some(VerdictReport { seen_outage: Some(SeenOutage::default()), ..report(Level::Healthy, &[]) });
    assert_eq!(bench.run(healthy(), 100), []);
    assert!(!bench.verdicts.owes_outage);
}

#[test]
fn a_failure_of_this_hook_is_no_risk_to_report() {
    let mut status = healthy();
    status.warnings.push(Warning::HookFailed {
        node: status.nodes[0].name(),
        hook: HookConfig::VERDICT.into(),
        address: None,
        problem: Failure::default(),
        others: 0,
    });

    assert_eq!(Bench::new().run(status, 100), []);
}

#[test]
fn a_stall_does_not_count_as_lasting() {
    let mut bench = Bench::new();
    bench.run(outage(), 1);
    bench.seconds += 60;

    assert_eq!(bench.run(outage(), 4), []);
}

#[test]
fn a_status_is_built_every_ten_seconds_but_never_while_idle_and_healthy() {
    for (status, expected) in [(healthy(), 2), (old_risk(), 101)] {
        let mut bench = Bench::new();
        bench.assessments = 0;
        bench.run(status, 1_000);

        assert_eq!(bench.assessments, expected);
    }
}

proptest! {
    #[test]
    fn no_report_of_a_peer_causes_a_panic_or_is_stored_unchecked(
        version: u64,
        micros: u64,
        is_partial: bool,
        kinds: Vec<String>,
    ) {
        let mut bench = Bench::new();
        bench.peer = Some(VerdictReport {
            kinds: kinds.clone(),
            seen_outage: Some(SeenOutage { micros, is_partial }),
            stamp: Some(VerdictStamp { version, by: 0, level: Level::Outage, kinds }),
            ..report(Level::Healthy, &[])
        });
        bench.run(healthy(), 60);

        let stamp = bench.verdicts.report(second(bench.seconds)).and_then(|report| report.stamp);
        prop_assert_eq!(stamp.map(|stamp| stamp.kinds), Some(Vec::new()));
    }
}
