//! `standin --host … drill`, with a substitute for ssh. `xtask/package/remote-trial` uses the real one.

use std::path::Path;

use standin_testbed::Testbed;

use super::remembered::{failing_on_node_1, failures, on_two_hosts};
use super::{FIRST, assert_says, placement};
use crate::common::bed::{shows, status, wait};
use crate::{
    ALL, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, shell, standin, status_shows,
    wait_until_healthy, write,
};

/// Runs the command on this host, in a session of its own and without `$AGENT`. A `cat` stands for each direction of the
/// connection.
const SSH: &str = r#"#!/bin/sh
[ "$1" != -G ] || exit 0
for command; do :; done
mkfifo /run/replies.$$
exec 3<&0
(sh -c 'echo $$ >/run/to-node; exec cat' <&3 | setsid env -u AGENT sh -c "$command") >/run/replies.$$ &
echo $$ >/run/from-node
exec cat /run/replies.$$
"#;

/// Node 0 serves the address, and also plays the operator's machine.
fn cluster(name: &str) -> Option<Testbed> {
    let bed = hosts(name, NODES)?;
    write(&bed, &format!("{}{LONG_LEASES}{}", nodes_line(&ALL), on_two_hosts(FIRST)));
    bed.start_all().unwrap();
    shell(&bed, 0, &format!("mkdir /run/bin; cat >/run/bin/ssh <<'END'\n{SSH}END\nchmod +x /run/bin/ssh"));

    wait_until_healthy(&bed, &ALL);
    status_shows(&bed, 0, |status| status["addresses"][0]["node"] == 0);
    Some(bed)
}

fn from_workstation(destination: &str, arguments: &str) -> String {
    let programs = Path::new(STANDIN).parent().unwrap().display();
    format!(
        "env --default-signal=INT PATH=/run/bin:{programs}:$PATH AGENT=mine standin --host {destination} drill {arguments}"
    )
}

#[test]
fn a_drill_from_another_machine_tests_there_and_its_failure_is_remembered() {
    let Some(bed) = cluster("drill-remote") else { return };
    let run = |destination, arguments: &str| bed.shell(0, &from_workstation(destination, arguments)).unwrap();

    let refused = run(FIRST, "--yes");
    assert!(refused.status == 64 && refused.err.contains("virtual IP"), "{refused:?}");
    assert_eq!(
        run("web1", "--dry-run --json").out,
        shell(&bed, 0, &format!("{STANDIN} drill --dry-run --json"))
    );

    let output = run("web1", &format!("--yes {}'; echo agent $AGENT'", failing_on_node_1(7)));
    println!("{}", output.out);
    assert_eq!(output.status, 1, "{output:?}");
    assert_says(
        &output.out,
        &["exits with 7: no page", "agent mine", "`standin --host web1 drill --forget 10.77.0.2`"],
    );
    assert_eq!(failures(&bed, 1), [format!("{FIRST} test")]);
    assert_eq!(placement(&bed), [(0, false)]);

    assert_says(&run("web1", "--forget 1").out, &["Cleared the failed drill of 10.78.1.1"]);
    assert_eq!(failures(&bed, 1), [""; 0]);
}

#[test]
#[ignore = "slow: it waits for a silent connection to time out"]
fn slow_the_node_ends_a_drill_whose_client_is_interrupted_or_cut_off() {
    let Some(bed) = cluster("drill-cut-off") else { return };
    let test = "case $STANDIN_NODE in *.2) touch /run/hanging; exec sleep 600 ;; esac";
    let drill = from_workstation("web1", &format!("--yes --timeout 10m --test '{test}'"));
    let report = || shell(&bed, 0, "cat /run/report");

    for (fault, words, exit_status) in [
        ("kill -INT -$(cat /run/drill)", "STOPPED: it was interrupted", 1),
        ("kill $(cat /run/from-node)", "`standin --host web1 status` names whatever is left", 255),
        ("kill -STOP $(cat /run/to-node)", "The node has heard nothing", 1),
        ("kill -STOP $(cat /run/to-node /run/from-node)", "the connection has been lost", 255),
    ] {
        let start = format!("setsid {drill} & echo $! >/run/drill; wait $!; echo exit $?.");
        shell(&bed, 0, &format!("rm -f /run/hanging; ({start}) </dev/null >/run/report 2>&1 &"));
        wait(LIMIT, || bed.shell(0, "test -e /run/hanging").unwrap().ok(), report);
        assert_eq!(placement(&bed), [(1, true)]);

        shell(&bed, 0, fault);

        wait(LIMIT, || placement(&bed) == [(0, false)], || standin(&bed, 0, "status"));
        shows(report, &format!("exit {exit_status}."));
        assert_says(&report(), &[words]);
        wait(LIMIT, || bed.shell(0, "test ! -e /var/lib/standin/drill.json").unwrap().ok(), report);
        assert_eq!(status(&bed, 0)["troubles"], serde_json::json!([]));
        assert_eq!(failures(&bed, 1), [""; 0]);
    }
}
