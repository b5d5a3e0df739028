//! Problems, risks and reasons that are reported without a cause, or omitted.

use standin_leases::addresses::reason::Reason;

use super::reports::moved;
use super::*;

pub(super) const PROOFS: &[Proof] = &[
    ("alarm-follows-checks", alarm_of_a_check_that_is_up),
    ("no-false-alarm", risk_in_a_calm_cluster),
    ("broken-file-is-a-risk", broken_file_that_is_not_reported),
    ("recorded-reason-is-true", failback_that_is_called_rebalancing),
    ("logged-drift-is-true", drift_of_an_exact_clock),
    ("long-start-is-a-problem", || start_on_slow_clocks("long-start-is-a-problem", "1m", 13_000)),
    ("start-is-limited", || start_on_slow_clocks("start-is-limited", "8s", 10_000)),
];

fn alarm_of_a_check_that_is_up() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[
        ("invariants", "alarm-follows-checks"),
        ("checks", "web alarm=any-down"),
        ("address-checks", "10.1.0.10 web"),
    ]);
    cluster.act_secretly("check-fail n2 web", 10_000);
    cluster.broken_within(1)
}

fn risk_in_a_calm_cluster() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[("invariants", "no-false-alarm")]);
    cluster.act("status n0");
    assert_eq!(cluster.broken_within(1), None);
    cluster.act_secretly("cut n2 | n0 n1", 9_000);
    cluster.broken_within(1)
}

fn broken_file_that_is_not_reported() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    host::files_mut(&mut cluster.0.world, HostId(1)).broken = true;
    cluster.act("status n0");
    cluster.broken_within(10)
}

fn failback_that_is_called_rebalancing() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    let notice = moved(Some(1), Some(0), Reason::Rebalanced.into(), Duration::ZERO);
    cluster.forge(HostId(1), notice);
    cluster.broken_within(1)
}

fn drift_of_an_exact_clock() -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[]);
    cluster.forge(HostId(0), Notice::ClockApart { node: 1, at: [10, 0, 0, 2].into(), millionths: 20_000 });
    cluster.broken_within(1)
}

/// The daemon acts late, because its clock runs at half speed without the checker's knowledge.
fn start_on_slow_clocks(invariant: &str, start_timeout: &str, millis: u64) -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[
        ("invariants", invariant),
        ("units", "10.1.0.10 web.service"),
        ("start-timeout", start_timeout),
    ]);
    cluster.act("unit n2 web.service slow-start 60s");
    cluster.act("move 10.1.0.10 n2");
    assert_eq!(cluster.broken_within(1), None);
    cluster.act_secretly("clock-rate all -50%", millis);
    cluster.broken_within(1)
}
