//! A daemon remembers other drills than it was told of. A failed drill also excuses no more than the manual says.

use standin_base::failure::Failure;
use standin_cluster::DrillStage;

use super::*;

pub(super) const PROOFS: &[Proof] = &[
    ("no-false-alarm", forgotten_failure_returns),
    ("failed-drill-is-a-risk", untested_drill_clears_a_failed_test),
    ("failed-drill-is-avoided", failure_is_forgotten_before_a_failover),
    ("preferred-node-serves", next_preferred_host_is_passed_over),
    ("address-stays", failed_holder_gives_its_address_up),
    ("served-by-majority", failed_host_is_no_last_resort),
];

const FORGET: Request = Request::ForgetDrills { node: 0, address: None };

fn forgotten_failure_returns() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.act("drill-fail 10.1.0.10 n2");
    assert_eq!(cluster.broken_within(1), None);
    cluster.act("drill-forget all n2");
    assert_eq!(cluster.broken_within(1), None);

    let address = [10, 1, 0, 10].into();
    let problem = Failure::default();
    cluster.ask_secretly(Request::DrillFailed { node: 2, address, stage: DrillStage::Test, problem });
    cluster.broken_within(10)
}

fn untested_drill_clears_a_failed_test() -> Option<&'static str> {
    let mut cluster = failed_on_n0(&[]);
    cluster.act("drill-pass 10.1.0.10 n0 untested and drill-pass 10.1.0.11 n0 untested");
    cluster.ask_secretly(FORGET);
    cluster.broken_within(3)
}

fn failure_is_forgotten_before_a_failover() -> Option<&'static str> {
    let settings = [
        ("prefer", "10.1.0.11@1+0+2"),
        ("return-home-after", "1s"),
        ("invariants", "failed-drill-is-avoided"),
    ];
    let mut cluster = failed_on_n0(&settings);
    cluster.ask_secretly(FORGET);
    assert_eq!(cluster.broken_within(2), None);
    cluster.act("power-off n1");
    cluster.broken_within(2)
}

fn next_preferred_host_is_passed_over() -> Option<&'static str> {
    let settings = [("prefer", "10.1.0.11@0+1"), ("return-home", "true"), ("return-home-after", "1s")];
    let mut cluster = failed_on_n0(&settings);
    cluster.act("drain n0 for 1s");
    assert_eq!(cluster.broken_within(8), None);
    cluster.ask_secretly(drain(1));
    cluster.broken_within(3)
}

fn failed_holder_gives_its_address_up() -> Option<&'static str> {
    let mut cluster = failed_on_n0(&[]);
    cluster.ask_secretly(DRAIN);
    cluster.broken_within(3)
}

fn failed_host_is_no_last_resort() -> Option<&'static str> {
    let mut cluster = failed_on_n0(&[("invariants", "served-by-majority")]);
    cluster.ask_secretly(DRAIN);
    cluster.act("drain n1 force and drain n2 force");
    cluster.broken_within(6)
}

/// A calm cluster in which both addresses have failed their test on n0.
fn failed_on_n0(settings: &[(&str, &str)]) -> CalmCluster {
    let mut cluster = CalmCluster::new(settings);
    cluster.act("drill-fail 10.1.0.10 n0 and drill-fail 10.1.0.11 n0");
    assert_eq!(cluster.broken_within(4), None);
    cluster
}

const fn drain(node: u32) -> Request {
    Request::Drain { node, state: Maintenance::Drained, seconds: None, force: true, by: None }
}
