//! What daemons do after they are told of a failed drill. `drill.rs` tests the command that tells them.

use serde_json::{Value, json};
use standin_testbed::{Network, Testbed};

use super::common::bed::status;
use super::control_protocol::ask;
use super::{
    ALL, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, section, shell, standin, status_shows, write,
};

const FILE: &str = "/var/lib/standin/failed-starts";

/// Starts three hosts. Their address prefers them in order, and fails back at once. `/run/sick` fails a `serve-last` check.
pub(crate) fn start(bed: &Testbed) {
    let prefer = format!("prefer = {:?}\n", ALL.map(|node| Network::Private.address(node)));
    let rest = "[placement]\nreturn-home = true\nreturn-home-after = '0s'\n\
                [[check]]\nname = 'web'\ncommand = 'test ! -e /run/sick'\nevery = '200ms'\nif-down = 'serve-last'\n";
    write(bed, &(nodes_line(&ALL) + LONG_LEASES + &section(&bed.addresses()[0]) + &prefer + rest));

    bed.start_all().unwrap();
    for node in ALL {
        status_shows(bed, node, |status| status["well"] == true && holder(status) == 0);
    }
}

pub(crate) fn holder(status: &Value) -> &Value {
    &status["addresses"][0]["node"]
}

pub(crate) fn has_risk(status: &Value) -> bool {
    status["risk_kinds"].as_array().is_some_and(|kinds| kinds.contains(&json!("failed_drill")))
}

/// The request that reports a failed test on a node.
pub(crate) fn failed_test(bed: &Testbed, node: usize) -> Value {
    json!({
        "command": "drill-failed", "node": node, "address": bed.addresses()[0], "stage": "test",
        "problem": "exited with status 7: hunter2",
    })
}

#[test]
fn a_failed_drill_outlasts_a_restart_and_a_reload_until_a_test_passes() {
    let Some(bed) = hosts("drill-kept", NODES) else { return };
    start(&bed);
    let passed = |tested: bool| json!({ "command": "drill-passed", "node": 1, "addresses": [bed.addresses()[0]], "tested": tested });

    assert_eq!(ask(&bed, 2, failed_test(&bed, 1))["result"], "done");
    assert!(!shell(&bed, 1, &format!("cat {FILE}")).contains("hunter2"));
    for node in ALL {
        status_shows(&bed, node, has_risk);
    }
    let shown = standin(&bed, 0, "status");
    assert!(shown.contains("hunter2") && shown.contains("standin drill --forget 1"), "{shown}");

    bed.stop(1).unwrap();
    bed.start(1).unwrap();
    status_shows(&bed, 1, |status| status["well"] == true);
    shell(&bed, 1, &format!("{STANDIN} reload"));
    assert_eq!(ask(&bed, 1, passed(false))["result"], "done");
    assert_eq!(status(&bed, 1)["nodes"][1]["failed_drills"][0]["problem"], "exited with status 7");

    // Node 1 is next in `prefer`.
    shell(&bed, 0, &format!("{STANDIN} drain"));
    status_shows(&bed, 0, |status| holder(status) == 2);

    assert_eq!(ask(&bed, 0, passed(true))["result"], "done");
    status_shows(&bed, 0, |status| !has_risk(status) && holder(status) == 1);
    assert_eq!(shell(&bed, 1, &format!("cat {FILE}")), "");
}

#[test]
fn a_host_with_a_failed_drill_replaces_a_holder_whose_service_is_down() {
    let Some(bed) = hosts("drill-last", NODES) else { return };
    start(&bed);
    assert_eq!(ask(&bed, 1, failed_test(&bed, 1))["result"], "done");
    shell(&bed, 2, &format!("{STANDIN} drain"));
    status_shows(&bed, 0, |status| has_risk(status) && status["nodes"][2]["drained"] == true);

    let refusal = standin(&bed, 0, "drain");
    assert!(refusal.contains("has failed a drill"), "{refusal}");

    shell(&bed, 0, "touch /run/sick");
    status_shows(&bed, 2, |status| holder(status) == 1);
}

#[test]
fn a_node_that_cannot_store_a_failed_drill_says_so() {
    let Some(bed) = hosts("drill-disk", NODES) else { return };
    start(&bed);
    shell(&bed, 1, &format!("mkdir {FILE}"));

    let answer = ask(&bed, 0, failed_test(&bed, 1));

    assert_eq!(answer["result"], "refused");
    assert!(answer["reason"].to_string().contains(FILE), "{answer}");
    status_shows(&bed, 0, has_risk);
}
