//! What a failed drill leaves behind, and what clears it.

use serde_json::{Value, json};
use standin_testbed::{Observer, Testbed};

use super::{FIRST, SECOND, address, assert_says, drill, outside, placement, results, serve, site};
use crate::common::bed::status;
use crate::upgrade::release;
use crate::{
    ALL, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, reload_by_signal, shell, standin,
    status_shows, wait_out_start_up, wait_until_healthy, write,
};

const CLOSE_FIREWALL: &str =
    "nft 'table inet drill { chain c { type filter hook input priority 0; tcp dport 80 reject; }; }'";
const CURL: &str = "--test 'sh /run/test' --timeout 3s";

/// A test that exits with this status on node 1, and passes elsewhere.
pub(super) fn failing_on_node_1(status: u8) -> String {
    format!("--timeout 1s --test 'case $STANDIN_NODE in *.2) echo no page; exit {status} ;; esac'")
}

/// Each failure that a node remembers, as `ADDRESS STAGE`.
pub(super) fn failures(bed: &Testbed, node: usize) -> Vec<String> {
    let describe = |failure: &Value| {
        format!("{} {}", failure["address"].as_str().unwrap(), failure["stage"].as_str().unwrap())
    };
    let status = status(bed, node);
    assert!(status["nodes"].is_array(), "node {node} does not answer");

    status["nodes"][node]["failed_drills"].as_array().into_iter().flatten().map(describe).collect()
}

/// An address that node 0 serves, and that only node 1 could take over.
pub(super) fn on_two_hosts(virtual_ip: &str) -> String {
    address(virtual_ip, &format!("nodes = ['10.77.0.1', '10.77.0.2']\n{}", prefer(0)))
}

fn has_risk(status: &Value) -> bool {
    status["risk_kinds"].as_array().is_some_and(|kinds| kinds.contains(&json!("failed_drill")))
}

#[test]
#[ignore = "slow: four drills, a restart and a power cut"]
fn slow_a_failover_avoids_the_standby_whose_firewall_a_drill_has_found() {
    // Without its failure, node 1 would be the next choice.
    let ranking = "prefer = ['10.77.0.1', '10.77.0.2', '10.77.0.3']\n";
    let Some(mut bed) = site("drill-firewall", &address(FIRST, ranking)) else { return };
    let observer = Observer::start(&bed).unwrap();
    shell(&bed, 1, CLOSE_FIREWALL);

    let output = standin(&bed, 0, &format!("drill --yes {CURL}"));
    println!("{output}");
    assert_says(
        &output,
        &["10.77.0.2 is now the last choice for 10.78.1.1", "`standin drill --forget 10.77.0.2`"],
    );
    status_shows(&bed, 2, has_risk);

    bed.stop(1).unwrap();
    bed.start(1).unwrap();
    wait_until_healthy(&bed, &ALL);
    reload_by_signal(&bed, 1);
    let (exit_status, report) = drill(&bed, "");
    assert_eq!((exit_status, &report["rows"][0]["cleared"]), (0, &json!(false)), "{report:#}");
    assert_eq!(failures(&bed, 1), [format!("{FIRST} test")]);

    bed.power_off(0).unwrap();
    status_shows(&bed, 2, |status| status["addresses"][0]["node"] == 2);
    let curl = format!(
        "curl -sS --noproxy '*' --max-time 1 --retry 20 --retry-all-errors --retry-delay 1 http://{FIRST}"
    );
    outside(&bed, "client", &format!("{curl} | grep -x 'served by 10.77.0.3'"));
    assert!(!shell(&bed, 1, "ip address").contains(FIRST));

    bed.power_on(0).unwrap();
    serve(&bed, 0, ":80");
    bed.start(0).unwrap();
    wait_until_healthy(&bed, &ALL);
    shell(&bed, 1, "nft delete table inet drill");
    let output = standin(&bed, 2, &format!("drill --yes {CURL}"));
    println!("{output}");
    assert_says(&output, &["PASSED", "The earlier failure of 10.78.1.1 on 10.77.0.2 is cleared."]);
    for node in ALL {
        status_shows(&bed, node, |status| !has_risk(status));
    }
    assert_eq!(observer.ever_twice(), []);
}

#[test]
#[ignore = "slow: six drills"]
fn slow_only_a_failure_that_is_the_hosts_own_is_remembered() {
    let Some(bed) = site("drill-blame", &on_two_hosts(FIRST)) else { return };
    let client_breaks =
        "--timeout 1s --test 'case $STANDIN_NODE in *.2) touch /run/offline ;; esac; test ! -e /run/offline'";

    for (arguments, why) in [
        ("--test true --at-most 1ms", "--at-most"),
        (&failing_on_node_1(127), "could not run"),
        (client_breaks, "the first holder has not passed again"),
    ] {
        let (_, report) = drill(&bed, arguments);

        assert_eq!(results(&report)[0], "1 failed", "{report:#}");
        assert_eq!(report["rows"][0]["remembered"], false, "{report:#}");
        assert_says(report["rows"][0]["not_remembered"].as_str().unwrap(), &[why]);
        assert!(failures(&bed, 0).is_empty() && failures(&bed, 1).is_empty(), "{report:#}");
    }

    drill(&bed, &failing_on_node_1(7));
    drill(&bed, "--test true --at-most 1ms");
    assert_eq!(failures(&bed, 1), [format!("{FIRST} test")], "a row that fails clears nothing");

    std::fs::create_dir(bed.folder(1).join("moves/.standin-new.failed-starts")).unwrap();
    let (_, report) = drill(&bed, &failing_on_node_1(8));
    assert_eq!(report["rows"][0]["remembered"], false, "{report:#}");
    assert_says(report["rows"][0]["not_remembered"].as_str().unwrap(), &["could not be stored"]);
}

#[test]
#[ignore = "slow: it drills two addresses, and restarts a daemon"]
fn slow_forget_clears_one_address_or_all_from_any_node() {
    let Some(bed) = site("drill-forget", &(on_two_hosts(FIRST) + &on_two_hosts(SECOND))) else { return };
    drill(&bed, &failing_on_node_1(7));
    status_shows(&bed, 2, |status| status["nodes"][1]["failed_drills"][1].is_object());

    let forgotten = bed.json::<Value>(2, &format!("drill {SECOND} --forget 1")).unwrap();
    assert_eq!(forgotten, json!({ "version": 1, "node": 1, "forgotten": [SECOND] }));
    assert_eq!(failures(&bed, 1), [format!("{FIRST} test")]);

    assert_says(&standin(&bed, 1, "drill --forget 10.77.0.2"), &["Cleared the failed drill of 10.78.1.1"]);
    bed.stop(1).unwrap();
    status_shows(&bed, 0, |status| status["nodes"][1]["up"] == false);
    assert_says(&standin(&bed, 0, "drill --forget 1"), &["it is down"]);
    bed.start(1).unwrap();
    wait_until_healthy(&bed, &ALL);
    assert_eq!(failures(&bed, 1), [""; 0]);
    assert_says(&standin(&bed, 0, "drill --forget 1"), &["remembers no failed drill"]);
}

#[test]
#[ignore = "slow: each visit waits for a hook"]
fn slow_a_drill_without_a_test_records_and_clears_a_failed_takeover() {
    let hook = "address-up = 'test ! -e /run/bad'\n";
    let Some(bed) = site("drill-takeover", &(on_two_hosts(FIRST) + hook)) else { return };

    shell(&bed, 1, "touch /run/bad");
    drill(&bed, "");
    assert_eq!(failures(&bed, 1), [format!("{FIRST} takeover")]);

    shell(&bed, 1, "rm /run/bad");
    let (exit_status, report) = drill(&bed, "");
    assert_eq!((exit_status, &report["rows"][0]["cleared"]), (0, &json!(true)), "{report:#}");
    assert_eq!(failures(&bed, 1), [""; 0]);
    assert_eq!(placement(&bed), [(0, false)]);
}

#[test]
#[ignore = "slow: needs a build of 0.8.0"]
fn slow_a_drill_says_that_0_8_0_does_not_remember() {
    let Some(mut bed) = hosts("drill-with-old", NODES) else { return };
    bed.discard_recordings();
    bed.set_program(2, release()).unwrap();
    write(&bed, &format!("{}{LONG_LEASES}{}", nodes_line(&ALL), address(FIRST, &prefer(0))));
    bed.start_all().unwrap();
    wait_out_start_up(&bed, &ALL);

    // The first asks the old daemon, and the second fails on it.
    for (asked, failing) in [(2, "10.77.0.2"), (0, "10.77.0.3")] {
        let output = standin(
            &bed,
            asked,
            &format!("drill --yes --timeout 1s --test 'test $STANDIN_NODE != {failing}'"),
        );

        assert_says(
            &output,
            &[&format!("on {failing} is not remembered: node 2 (10.77.0.3) runs release 0.8.0")],
        );
        assert!(!has_risk(&status(&bed, 1)));
        assert_says(&standin(&bed, asked, &format!("drill --forget {failing}")), &["runs release 0.8.0"]);
    }
}

#[test]
#[ignore = "slow: two drills and a failback"]
fn slow_the_failback_to_a_repaired_host_is_no_fault_of_the_drill() {
    let failback = "[placement]\nreturn-home = true\nreturn-home-after = '0s'\n";
    let Some(bed) = site("drill-failback", &(address(FIRST, &prefer(1)) + failback)) else { return };
    shell(&bed, 0, &format!("{STANDIN} move {FIRST} 0"));
    drill(&bed, &failing_on_node_1(7));
    shell(&bed, 0, &format!("{STANDIN} unpin"));
    assert_eq!(placement(&bed), [(0, false)]);

    let (exit_status, report) = drill(&bed, "--test true");

    assert_eq!((exit_status, &report["restored"]), (0, &json!(true)), "{report:#}");
    status_shows(&bed, 0, |status| status["addresses"][0]["node"] == 1);
}

#[test]
#[ignore = "slow: a health check has to fail"]
fn slow_a_host_that_collapses_under_the_address_is_remembered() {
    // Node 1 turns unhealthy when it gets the first address, and so loses its own too.
    let hook = "address-up = 'test ! -e /run/fragile || touch /run/sick'\n";
    let check =
        "[[check]]\nname = 'sick'\ncommand = 'test ! -e /run/sick'\nevery = '500ms'\ndown-after = 2\n";
    let own = address(SECOND, &prefer(1));
    let Some(bed) = site("drill-collapse", &(on_two_hosts(FIRST) + hook + &own + check)) else { return };
    shell(&bed, 1, "touch /run/fragile");

    let (exit_status, report) = drill(&bed, &format!("{FIRST} --test true"));

    assert_says(report["stopped"].as_str().unwrap(), &["node 1 (10.77.0.2) has failed"]);
    assert_eq!((exit_status, &report["rows"][0]["remembered"]), (1, &json!(true)), "{report:#}");
    assert_eq!(failures(&bed, 1), [format!("{FIRST} takeover")]);
}
