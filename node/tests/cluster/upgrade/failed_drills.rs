//! A failed drill beside nodes of 0.8.0, and after a downgrade.

use super::{release, standin};
use crate::control_protocol::ask;
use crate::remembered_drills::{failed_test, has_risk, holder, start};
use crate::{NODES, hosts, shell, status_shows};

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_0_8_0_avoids_a_host_with_a_failed_drill_and_starts_with_its_file() {
    let Some(mut bed) = hosts("drill-old", NODES) else { return };
    bed.discard_recordings();
    for old in [0, 2] {
        bed.set_program(old, release()).unwrap();
    }
    start(&bed);

    let refusal = ask(&bed, 1, failed_test(&bed, 2));
    assert!(refusal["reason"].to_string().contains("0.8.0"), "{refusal}");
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
