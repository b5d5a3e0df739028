//! Each rule of the oracle fails a scenario, and passes it without the cause.

use super::*;

pub(super) const PROOFS: &[Proof] = &[
    ("address-returns", || harm("address-returns", "plant dead-port-is-kept", "at 6s port-dead n0")),
    ("address-returns", || {
        harm(
            "address-returns",
            "set beacons false",
            "at 6s default-route-del n0 and network-restart n0 public 10ms",
        )
    }),
    ("address-returns", || {
        let steps = "at 6s port-dead n0; at 8s disk-full n2; at 11s disk-free n2";
        harm("address-returns", "plant dead-port-is-kept", steps)
    }),
    ("holder-is-left-alone", || harm("holder-is-left-alone", "plant reckless-leader", "at 6s restart n2")),
    ("one-host-answers", || {
        harm("one-host-answers", "nodes 2; set beacons false", "at 6s cut private n0 <-> n1")
    }),
    ("connection-is-kept", || {
        let steps = "at 6s cable-pull all public; at 7s cable-plug all public";
        harm("connection-is-kept", "plant release-destroys-sockets", steps)
    }),
    ("connection-is-reset", || harm("connection-is-reset", "set reset-clients false", "at 6s power-off n0")),
    ("status-recovers", || {
        harm("status-recovers", "set hooks address-up", "at 5s hook-fail n1 address-up; at 6s restart n0")
    }),
    ("failback-waits", || host_returns(Duration::ZERO)),
    ("shared-failure-moves-nothing", || {
        // Only a leader applies the rule, and a pair without heartbeats has none in common.
        let header = "nodes 2; set checks db if-down=serve-last; set oracle shared-failure-moves-nothing\nat 400ms restart n1";
        let outage = "at 6.7s check-fail all db; at 10.2s check-fine all db";
        assert_eq!(violated(header, outage), None);
        violated(header, &format!("at 5s cut private n0 <-> n1; {outage}"))
    }),
];

fn violated(header: &str, steps: &str) -> Option<&'static str> {
    broken_by(&format!(
        "set vips 1; set prefer 10.1.0.10@n0+n1; set invariants false\n{header}\nat 4s clients-connect 10.1.0.10 1\n{steps}\nend 13s"
    ))
}

fn harm(invariant: &str, cause: &str, steps: &str) -> Option<&'static str> {
    assert_eq!(violated("set oracle true", steps), None, "{steps}");
    assert_eq!(violated(cause, steps), None, "the oracle judges only on request");
    violated(&format!("set oracle {invariant}; {cause}"), steps)
}

/// The file delays a failback by five seconds, and the daemons by `delay`.
fn host_returns(delay: Duration) -> Option<&'static str> {
    let mut cluster = CalmCluster::new(&[
        ("invariants", "false"),
        ("oracle", "true"),
        ("return-home", "true"),
        ("return-home-after", "5s"),
    ]);
    for host in (0..3).map(HostId) {
        cluster.configure_secretly(host, |config| config.return_home_after = delay);
    }
    for (action, seconds) in [("drain n0", 3), ("undrain n0", 7)] {
        cluster.act(action);
        assert_eq!(cluster.broken_within(seconds), None);
    }
    cluster.broken_at_the_end()
}

#[test]
fn a_failback_after_its_delay_is_accepted() {
    assert_eq!(host_returns(Duration::from_secs(5)), None);
}

#[test]
fn no_cluster_serves_without_a_majority_or_a_fit_host() {
    for steps in
        ["at 6s power-off n1 and power-off n2", "at 6s uplink-down all", "at 6s default-route-del all"]
    {
        assert_eq!(violated("set oracle true", steps), None, "{steps}");
    }
}
