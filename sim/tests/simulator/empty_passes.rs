//! A pass means something: invariants see every state, and tests say when they had nothing to judge.

use std::panic::catch_unwind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use standin_sim::campaign::run_seed;
use standin_sim::history::Register;
use standin_sim::peer::{DenseKit, Host, HostId, Peer};
use standin_sim::plan::Overrides;
use standin_sim::test;

use crate::guide_example::Node;

/// Three peers that each do one thing wrong, and report nothing.
struct Careless {
    holds_lock: bool,
}

impl Peer for Careless {
    type Timer = bool;
    type Event = ();
    const NAME: &str = "careless";
    const SERVERS: &[u32] = &[3];
    const SETTLES_WITHIN: Duration = Duration::from_secs(2);
    const FAULTS_LAST: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(4));
    const PLANTS: &[(&str, u64)] =
        &[("takes-the-lock", 1), ("asks-nobody", 1), ("counts-globally", 1), ("logs", 1), ("panics", 1)];

    fn start(host: &mut Host<Self>) -> Self {
        host.after(Duration::from_secs(1), true);
        Self { holds_lock: false }
    }

    fn datagram(&mut self, _: Option<HostId>, _: &[u8], _: &mut Host<Self>) {}

    fn timer(&mut self, begins: bool, host: &mut Host<Self>) {
        static CALLS: AtomicU64 = AtomicU64::new(0);
        host.after(Duration::from_millis(if begins { 50 } else { 950 }), !begins);
        self.holds_lock = begins && host.planted("takes-the-lock");
        if host.planted("asks-nobody") {
            host.invoke::<Register<u64>>("x", None);
        } else if host.planted("counts-globally") {
            (0..CALLS.fetch_add(1, Ordering::Relaxed) / 10).for_each(|_| host.send(HostId(0), vec![0]));
        } else if host.planted("logs") {
            tracing::info!(call = CALLS.fetch_add(1, Ordering::Relaxed), "a timer");
        } else if host.planted("panics") {
            tracing::error!("the last words");
            panic!("on purpose");
        }
    }

    fn always(peers: &[(HostId, &Self)]) -> Result<(), String> {
        let holders = peers.iter().filter(|(_, peer)| peer.holds_lock).count();
        if holders > 1 { Err("two holders".into()) } else { Ok(()) }
    }

    fn in_the_end(_: &[(HostId, &Self)]) -> Result<(), String> {
        Ok(())
    }
}

fn strict(plant: &str) -> Overrides {
    Overrides { plant: Some(plant.into()), strict: true, ..Overrides::default() }
}

fn failure_of(test: impl FnOnce() + std::panic::UnwindSafe) -> String {
    *catch_unwind(test).expect_err("the test passes").downcast().unwrap()
}

#[test]
fn a_silent_violation_is_found_and_shrunk_within_the_declared_sizes() {
    let report = failure_of(|| test::seeds_with::<DenseKit<Careless>>(1..=3, &strict("takes-the-lock")));
    assert!(report.contains("two holders") && report.contains("nodes 3"), "{report}");
}

#[test]
fn doubts_are_warnings_unless_the_test_is_strict() {
    for (plant, words) in
        [("asks-nobody", "client operations was answered"), ("counts-globally", "does not repeat")]
    {
        test::seeds_with::<DenseKit<Careless>>(1..=2, &Overrides { strict: false, ..strict(plant) });
        let report = failure_of(|| test::seeds_with::<DenseKit<Careless>>(1..=2, &strict(plant)));
        assert!(report.contains(words), "{report}");
    }
}

#[test]
fn tracing_events_are_in_the_trace_and_do_not_count_as_a_difference() {
    let [plain, traced] =
        [false, true].map(|keep| run_seed::<DenseKit<Careless>>(1, &strict("logs"), keep).unwrap());
    let line = traced.lines.iter().find(|line| line.kind == "tracing").expect("an event");
    assert!(
        line.host.is_some() && line.at.0 > 900_000 && line.text.starts_with("INFO a timer call="),
        "{line}"
    );
    assert_eq!(plain.hash, traced.hash);
    standin_sim::campaign::check_determinism::<DenseKit<Careless>>(1, &strict("logs")).unwrap().unwrap();
}

#[test]
fn the_events_before_a_panic_are_in_the_trace() {
    let outcome = run_seed::<DenseKit<Careless>>(1, &strict("panics"), true).unwrap();
    assert!(outcome.lines.iter().any(|line| line.text == "ERROR the last words"));
}

#[test]
fn a_shrunk_scenario_fails_until_its_bug_is_fixed() {
    let report = failure_of(|| test::seeds_with::<DenseKit<Node>>(1..=50, &strict("ack-before-fsync")));
    let scenario = report.split_once("are enough:\n").unwrap().1.split_once("with its trace").unwrap().0;
    assert!(
        failure_of(|| test::scenario::<DenseKit<Node>>(scenario, 1..=5))
            .contains("the scenario failed with seed")
    );
    assert!(scenario.contains("plant ack-before-fsync"), "{scenario}");
    test::scenario::<DenseKit<Node>>(&scenario.replace("plant ack-before-fsync", ""), 1..=5);
}

#[test]
fn every_fault_and_planted_bug_is_explained() {
    for protocol in ["cluster", "ctdb", "gossip"] {
        for list in ["--faults", "--plant"] {
            let mut program = std::process::Command::new(env!("CARGO_BIN_EXE_standin-sim"));
            let output = program
                .args(["sim", "--protocol", protocol, "--dense", "--verbose", list, "list"])
                .output()
                .unwrap();
            let text = String::from_utf8(output.stdout).unwrap();
            assert!(text.lines().count() > 20, "{protocol} {list}: {text}");
            for line in text.lines() {
                assert!(line.ends_with('.') && !line.contains("Found within"), "{protocol}: {line}");
            }
        }
    }
}
