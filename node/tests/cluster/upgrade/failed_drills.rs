//! A failed drill beside nodes of 0.8.0, and after a downgrade.

use standin_testbed::Testbed;

use super::{release, standin};
use crate::control_protocol::ask;
use crate::remembered_drills::{failed_test, has_risk, holder, start};
use crate::{NODES, hosts, shell, status_shows};

/// Only node 1 runs this build.
fn mixed_cluster(name: &str) -> Option<Testbed> {
    let mut bed = hosts(name, NODES)?;
    bed.discard_recordings();
    for old in [0, 2] {
        bed.set_program(old, release()).unwrap();
    }

    start(&bed);
    Some(bed)
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_failed_drill_of_a_node_of_0_8_0_is_refused() {
    let Some(bed) = mixed_cluster("drill-refused") else { return };
    status_shows(&bed, 1, |status| status["nodes"][2]["version"].is_string());

    let refusal = ask(&bed, 1, failed_test(&bed, 2));

    assert!(refusal["reason"].to_string().contains("0.8.0"), "{refusal}");
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_0_8_0_avoids_a_host_with_a_failed_drill_and_starts_with_its_file() {
    let Some(mut bed) = mixed_cluster("drill-old") else { return };
    assert_eq!(ask(&bed, 1, failed_test(&bed, 1))["result"], "done");

    // The restart leaves the leadership to a node of 0.8.0.
    bed.stop(1).unwrap();
    status_shows(&bed, 0, |status| {
        status["nodes"][0]["leads"] == true || status["nodes"][2]["leads"] == true
    });
    bed.start(1).unwrap();
    status_shows(&bed, 1, |status| status["well"] == true && has_risk(status));
    assert!(standin(&bed, 0, "drain").ok());
    status_shows(&bed, 1, |status| holder(status) == 2);

    bed.stop(1).unwrap();
    assert!(shell(&bed, 1, "cat /var/lib/standin/failed-starts").starts_with("drill "));
    bed.set_program(1, release()).unwrap();
    bed.start(1).unwrap();
    status_shows(&bed, 1, |status| holder(status) == 1);
}
