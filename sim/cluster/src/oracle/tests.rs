//! Each rule fails a scenario, and passes it without the cause.

use standin_sim_engine::outcome::Verdict;
use standin_sim_engine::scenario::command::{Show, run_text};

use crate::ClusterKit;

fn violated(header: &str, steps: &str) -> Option<&'static str> {
    let text = format!(
        "set vips 1; set prefer 10.1.0.10@n0+n1; set invariants false\n{header}\nat 4s clients-connect 10.1.0.10 1\n{steps}\nend 13s"
    );
    match run_text::<ClusterKit>(&text, Show::Verdict).unwrap().outcome.verdict {
        Verdict::Passed => None,
        Verdict::Broken(violation) => Some(violation.checker),
        Verdict::Crash(message) => panic!("{message}"),
    }
}

#[test]
fn each_rule_finds_its_harm() {
    for (invariant, cause, steps) in [
        ("address-returns", "plant dead-port-is-kept", "at 6s port-dead n0"),
        (
            "address-returns",
            "set beacons false",
            "at 6s default-route-del n0 and network-restart n0 public 10ms",
        ),
        (
            "address-returns",
            "plant dead-port-is-kept",
            "at 6s port-dead n0; at 8s disk-full n2; at 11s disk-free n2",
        ),
        ("holder-is-left-alone", "plant reckless-leader", "at 6s restart n2"),
        ("one-host-answers", "nodes 2; set beacons false", "at 6s cut private n0 <-> n1"),
        (
            "connection-is-kept",
            "plant release-destroys-sockets",
            "at 6s cable-pull all public; at 7s cable-plug all public",
        ),
        ("connection-is-reset", "set reset-clients false", "at 6s power-off n0"),
        ("status-recovers", "set hooks address-up", "at 5s hook-fail n1 address-up; at 6s restart n0"),
    ] {
        assert_eq!(violated(&format!("set oracle {invariant}; {cause}"), steps), Some(invariant), "{cause}");
        assert_eq!(violated("set oracle true", steps), None, "{steps}");
        assert_eq!(violated(cause, steps), None, "the oracle judges only on request");
    }
}

#[test]
fn no_cluster_serves_without_a_majority_or_a_fit_host() {
    for steps in
        ["at 6s power-off n1 and power-off n2", "at 6s uplink-down all", "at 6s default-route-del all"]
    {
        assert_eq!(violated("set oracle true", steps), None, "{steps}");
    }
}
