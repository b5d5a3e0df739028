//! What the checkers excuse, and what they do not.

use super::*;

#[test]
fn cut_off_hosts_with_new_cluster_true_may_found_a_second_cluster() {
    let text = "nodes 6\nset nodes n0 n1 n2; set vips 1; set beacons false; set new-cluster true\n\
                at 4s partition private n0 n1 n2 | n3 n4 n5\n\
                at 5s edit n3 nodes n2 n3 n4 and edit n4 nodes n2 n3 n4\nat 5s start all\n\
                expect within 3s address 10.1.0.10 twice\nend 9s";
    let played = run_text::<ClusterKit>(text, Show::Verdict)
        .unwrap_or_else(|why| panic!("{}", why.render("test", text)));
    assert_eq!(played.outcome.verdict, Outcome::Passed);
}

#[test]
fn a_fault_that_has_not_caused_a_split_brain_does_not_excuse_it() {
    for fault in [
        "at 18.9s clock-jump n3 5s",
        "at 18.9s clock-jump n0 1ms",
        "at 18.9s clock-jump n0 100ms",
        "at 18.9s fence-defeat n1",
        "at 4s cut private n3 | n0 n1 n2\nat 4s clone n0 n3",
        "at 15s clock-jump n0 200ms",
        "at 5s clock-rate n0 +2%",
        "at 17s fence-defeat n0",
        "at 3s partition private n0 n1 n2 | n3 n4\nat 4s edit n3 nodes n2 n3 n4 and edit n4 nodes n2 n3 n4\n\
         at 4s start all\nat 6s power-off n3\nat 6s power-off n4\nat 10s disk-full n1",
    ] {
        let (early, late) = if fault.contains("18.9s") { ("", fault) } else { (fault, "") };
        let text = format!(
            "nodes 5; set nodes n0 n1 n2; set vips 1; set prefer 10.1.0.10@2+1; plant lease-revives\n\
             set keep-connections 0s; set new-cluster true\n{early}\nat 18s pause n2\n{late}\nat 19s resume n2\nend 21s"
        );
        assert_eq!(broken_by(&text), Some("no-split-brain"), "{fault}");
    }
}

#[test]
fn faults_that_end_or_recur_by_themselves_are_followed() {
    for fault in [
        "flap private n1 | n0 n2 down 1s up 6s",
        "flap private n1 | n0 n2 down 100ms up 6s",
        "network-restart n1 private 200ms",
        "network-restart n1 private 330ms",
    ] {
        let text = format!("protocol cluster\nseed 1; nodes 3\nat 6s {fault}\nat 15s heal");
        assert_eq!(broken_by(&text), None, "{fault}");
    }
}
