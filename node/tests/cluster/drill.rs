//! `standin drill` and `standin unpin` on real daemons. Each host runs HAProxy, and the test is curl behind a router.

mod remembered;
mod remote;

use std::fs::File;
use std::process::Command;

use serde_json::{Value, json};
use standin_testbed::{CommandOutput, Observer, Testbed};

use super::common::bed::{has_words, status, wait};
use super::{
    ALL, LIMIT, LONG_LEASES, NODES, STANDIN, hosts, nodes_line, prefer, shell, standin, status_shows,
    wait_out_start_up, write,
};

const FIRST: &str = "10.78.1.1";
const SECOND: &str = "10.78.1.2";
const THIRD: &str = "10.78.1.3";
const IPV6: &str = "fd78::100";

/// Asks from the client's network, and passes only if the answer is from the node that the drill names.
const TEST: &str = r#"page=$(nsenter --net=/run/client curl -gsS --noproxy '*' --max-time 1 "http://$STANDIN_ADDRESS_IN_URL") && echo "$page" &&
[ "$page" = "served by $STANDIN_NODE" ]
"#;

/// Three hosts behind a router with both families. `sections` follow the top of their file.
fn site(name: &str, sections: &str) -> Option<Testbed> {
    let bed = hosts(name, NODES)?;
    bed.add_router().unwrap();
    let add = |address, to| {
        format!(
            "echo 0 >/proc/sys/net/ipv6/conf/{to}/disable_ipv6; ip address add {address}/64 dev {to} nodad"
        )
    };
    let on_router = [
        add("fd78::ffff", "eth1"),
        add("fd80::1", "eth0"),
        "echo 1 >/proc/sys/net/ipv6/conf/all/forwarding".into(),
    ];
    outside(&bed, "router", &on_router.join("; "));
    outside(&bed, "client", &(add("fd80::2", "eth1") + "; ip route add default via fd80::1"));
    for node in ALL {
        shell(&bed, node, &format!("ip address add fd78::{}/64 dev eth1 nodad", node + 1));
        shell(&bed, node, &format!("ip route add default via fd78::ffff; cat >/run/test <<'END'\n{TEST}END"));
        serve(&bed, node, ":::80 v4v6");
        let client = File::open(format!("/run/netns/{}", bed.space("client"))).unwrap();
        let mount =
            "touch /run/client && nsenter --net=/proc/self/fd/0 mount --bind /proc/self/ns/net /run/client";
        assert!(
            bed.command(node, "sh").unwrap().args(["-c", mount]).stdin(client).status().unwrap().success()
        );
    }
    let hook = "[commands]\naddress-down = 'echo $STANDIN_ADDRESS >>/run/shared/departures'\n";
    write(&bed, &format!("{}{LONG_LEASES}{sections}{hook}", nodes_line(&ALL)));
    bed.start_all().unwrap();
    wait_out_start_up(&bed, &ALL);
    shell(&bed, 0, ": >/run/shared/departures");
    Some(bed)
}

fn outside(bed: &Testbed, space: &str, script: &str) {
    let output =
        Command::new("ip").args(["netns", "exec", &bed.space(space), "sh", "-ec", script]).output().unwrap();
    assert!(output.status.success(), "{script}: {output:?}");
}

/// Starts or restarts a host's web server.
fn serve(bed: &Testbed, node: usize, bind: &str) {
    let page = format!("served by 10.77.0.{}", node + 1);
    let file = format!(
        "defaults\nmode http\nfrontend web\nbind {bind}\nhttp-request return content-type text/plain string \"{page}\""
    );
    let start = "haproxy -q -D -f /run/web.cfg -p /run/web.pid -st $(cat /run/web.pid 2>/dev/null)";
    shell(bed, node, &format!("echo '{file}' >/run/web.cfg; {start} </dev/null >/dev/null 2>&1"));
}

fn address(address: &str, more: &str) -> String {
    let prefix = if address.contains(':') { 64 } else { 16 };
    format!("[[address]]\naddress = '{address}/{prefix}'\ninterface = 'eth1'\n{more}")
}

/// Each address's holder, and whether it is pinned.
fn placement(bed: &Testbed) -> Vec<(u64, bool)> {
    let status = status(bed, 0);
    let one = |one: &Value| (one["node"].as_u64().unwrap_or(u64::MAX), one["moved_by_hand"] == true);
    status["addresses"].as_array().unwrap().iter().map(one).collect()
}

/// The addresses that have left any host since the last call.
fn departures(bed: &Testbed) -> Vec<String> {
    shell(bed, 0, "cat /run/shared/departures; : >/run/shared/departures")
        .lines()
        .map(str::to_owned)
        .collect()
}

/// Runs a drill on node 0, and returns its exit status and its JSON.
fn drill(bed: &Testbed, arguments: &str) -> (i32, Value) {
    let output = bed.shell(0, &format!("{STANDIN} drill --yes --json {arguments}")).unwrap();
    (output.status, serde_json::from_str(&output.out).unwrap_or_else(|_| panic!("{output:?}")))
}

/// Each row as `NODE RESULT`.
fn results(report: &Value) -> Vec<String> {
    let row = |row: &Value| format!("{} {}", row["node"], row["result"].as_str().unwrap());
    report["rows"].as_array().unwrap().iter().map(row).collect()
}

/// Runs `standin` on a terminal of 80 columns, which its output must fit.
#[track_caller]
fn on_terminal(bed: &Testbed, arguments: &str, input: &str) -> CommandOutput {
    let command =
        format!("echo {input} | NO_COLOR=1 script -qec \"stty cols 80; {STANDIN} {arguments}\" /dev/null");
    let output = bed.shell(0, &command).unwrap();
    println!("{}", output.out);
    assert!(output.out.lines().all(|line| line.chars().count() <= 80), "{}", output.out);
    output
}

#[track_caller]
fn assert_says(text: &str, phrases: &[&str]) {
    for phrase in phrases {
        assert!(has_words(text, phrase), "no {phrase:?} in {text}");
    }
}

#[test]
fn a_drill_moves_only_its_group_and_leaves_the_cluster_as_it_was() {
    let group = format!("group = 'web'\n{}", prefer(0));
    let placement_options = "[placement]\nreturn-home = true\nreturn-home-after = '0s'\n";
    let others =
        address(SECOND, "") + &address(THIRD, "") + &address("10.78.1.4", "") + &address("10.78.1.5", "");
    let sections = address(FIRST, &group) + &others + &address(IPV6, &group) + placement_options;
    let Some(bed) = site("drill-passes", &sections) else { return };
    let observer = Observer::start(&bed).unwrap();
    shell(&bed, 0, &format!("{STANDIN} move {THIRD} {}", placement(&bed)[2].0));
    status_shows(&bed, 0, |status| status["addresses"][2]["moved_by_hand"] == true);
    let before = placement(&bed);

    let preview = on_terminal(&bed, &format!("drill {IPV6} --test false --dry-run"), "");
    let moves = "10.78.1.1, fd78::100: 10.77.0.1 -> 10.77.0.2 -> 10.77.0.3 -> 10.77.0.1";
    let cleanup = format!("standin unpin --except {THIRD}");
    assert_says(&preview.out, &[moves, "runs the hook address-down", "breaks the connections", &cleanup]);
    assert_says(&on_terminal(&bed, "drill", "n").out, &["not confirmed"]);
    assert_says(&standin(&bed, 0, "drill </dev/null"), &["confirm with `--yes`"]);
    let failing = standin(&bed, 0, "drill --yes --test 'echo no such page; false'");
    assert_says(&failing, &["must pass before the first move", "no such page"]);
    shell(&bed, 0, &format!("{STANDIN} pause"));
    assert_says(&standin(&bed, 0, "drill --yes"), &["moves are paused"]);
    shell(&bed, 0, &format!("{STANDIN} resume"));
    assert_eq!((placement(&bed), departures(&bed)), (before.clone(), Vec::new()));

    let output = on_terminal(&bed, &format!("drill {IPV6} --test 'sh /run/test'"), "y");
    assert_eq!(output.status, 0, "{output:?}");
    assert_says(
        &output.out,
        &["fd78::100  10.77.0.2  passed", "served by 10.77.0.2", "PASSED", "are as before"],
    );
    let mut moved = departures(&bed);
    moved.sort();
    assert_eq!(moved, [[FIRST; 3], [IPV6; 3]].concat());
    assert_eq!(placement(&bed), before);

    let output = on_terminal(&bed, &format!("drill {THIRD} --yes"), "");
    assert_eq!((output.status, placement(&bed)), (0, before));
    assert_says(&output.out, &["No client was asked"]);
    assert_eq!(departures(&bed), [THIRD; 3]);
    assert_eq!(observer.ever_twice(), []);
}

#[test]
fn a_drill_finds_the_standbys_that_only_a_client_can_tell_from_a_healthy_one() {
    let Some(bed) = site("drill-fails", &(address(FIRST, &prefer(0)) + &address(IPV6, &prefer(0)))) else {
        return;
    };
    let finds = |address: &str, why: &str| {
        assert_eq!(status(&bed, 0)["well"], true);
        let (exit_status, report) = drill(&bed, &format!("{address} --test 'sh /run/test' --timeout 3s"));
        assert_eq!(results(&report), ["1 failed", "2 passed", "0 passed"], "{why}: {report:#}");
        assert_eq!((exit_status, &report["restored"]), (1, &json!(true)), "{report:#}");
        assert_says(&report["rows"][0].to_string(), &[why]);
        assert_eq!(report["rows"][0]["remembered"], true, "{report:#}");
        assert_eq!(placement(&bed), [(0, false); 2]);
    };
    let filter = |family: &str, hook: &str, rule: &str| {
        format!("nft 'table {family} drill {{ chain c {{ type filter hook {hook} priority 0; {rule}; }}; }}'")
    };

    shell(&bed, 1, &filter("inet", "input", "tcp dport 80 drop"));
    finds(FIRST, "timed out");
    assert_eq!(departures(&bed).len(), 4, "the address returns to its holder before the next host is tried");
    shell(&bed, 1, "nft delete table inet drill");

    serve(&bed, 1, "10.78.0.2:80");
    finds(FIRST, "connect");
    serve(&bed, 1, ":::80 v4v6");

    let mac = shell(&bed, 1, "cat /sys/class/net/eth1/address");
    outside(
        &bed,
        "switch",
        &filter("bridge", "forward", &format!("ether saddr {} ip saddr {FIRST} drop", mac.trim())),
    );
    finds(FIRST, "timed out");
    outside(&bed, "switch", "nft delete table bridge drill");

    // A running daemon would notice these losses.
    bed.stop(1).unwrap();
    shell(&bed, 1, "echo 1 >/proc/sys/net/ipv6/conf/eth1/disable_ipv6; ip route flush table default");
    bed.start(1).unwrap();
    super::wait_until_healthy(&bed, &ALL);
    finds(FIRST, "timed out");
    finds(IPV6, "the move has failed");
}

#[test]
fn an_interrupted_drill_returns_the_address_but_a_disturbed_one_moves_nothing() {
    let Some(bed) = site("drill-stops", &(address(FIRST, &prefer(0)) + &address(SECOND, &prefer(2)))) else {
        return;
    };
    // The test hangs on node 1.
    let begin = || {
        let test = "case $STANDIN_NODE in *.2) echo $$ >/run/hanging; exec sleep 600 ;; esac";
        let drill = format!(
            "{STANDIN} drill {FIRST} --yes --json --timeout 10m --test '{test}' >/run/report 2>/dev/null"
        );
        shell(&bed, 0, &format!("rm -f /run/hanging /run/report; {drill} </dev/null & echo $! >/run/drill"));
        wait(LIMIT, || bed.shell(0, "test -s /run/hanging").unwrap().ok(), || standin(&bed, 0, "status"));
        assert_eq!(placement(&bed), [(1, true), (2, true)]);
    };
    let report = || -> Value {
        wait(LIMIT, || shell(&bed, 0, "cat /run/report").ends_with('\n'), || standin(&bed, 0, "status"));
        let state = shell(&bed, 0, "ps -o stat= -p $(cat /run/hanging) || true");
        assert!(state.is_empty() || state.starts_with('Z'), "the test still runs: {state}");
        serde_json::from_str(&shell(&bed, 0, "cat /run/report")).unwrap()
    };

    for signal in ["INT", "HUP"] {
        begin();
        shell(&bed, 0, &format!("kill -{signal} $(cat /run/drill)"));
        let report = report();
        assert_eq!([&report["passed"], &report["restored"]], [false, true], "{report:#}");
        assert_eq!(results(&report), ["1 not-tested", "2 not-tested", "0 not-tested"]);
        assert_eq!(placement(&bed), [(0, false), (2, false)]);
    }

    begin();
    shell(&bed, 0, "kill -KILL $(cat /run/drill) $(cat /run/hanging)");
    let undoing = format!("run `standin move {FIRST} 10.77.0.1`, then `standin unpin`");
    status_shows(&bed, 0, |status| status["troubles"].to_string().contains(&undoing));
    assert_says(&standin(&bed, 2, "unpin"), &["Unpinned 10.78.1.1 and 1 more.", "No failback follows"]);
    status_shows(&bed, 0, |status| !status.to_string().contains("moved_by_hand"));
    shell(&bed, 0, "timeout 60 sh -c 'while [ -e /var/lib/standin/drill.json ]; do sleep 0.1; done'");
    shell(&bed, 0, &format!("{STANDIN} move {FIRST} 0 && {STANDIN} unpin {FIRST}"));

    begin();
    bed.kill(2).unwrap();
    let report = report();
    assert_says(report["stopped"].as_str().unwrap(), &["10.78.1.2 has left node 2"]);
    status_shows(&bed, 0, |status| status["unserved"] == json!([]));
    let after = placement(&bed);
    assert_eq!((after[0], after[1].1), ((1, false), false));
    assert_says(&standin(&bed, 0, "drill --yes"), &["node 2 (10.77.0.3) is down"]);
}

#[test]
fn a_drill_counts_waits_and_failed_runs_and_doubts_a_test_without_the_address() {
    let limit = "nodes = ['10.77.0.1', '10.77.0.2']\nprefer = '10.77.0.1'\n";
    let Some(bed) = site("drill-counts", &(address(FIRST, limit) + &address(SECOND, limit))) else { return };
    // On node 1 only the fifth run passes, which is later than the shortest stay ends.
    let test = "--test 'case $STANDIN_NODE in *.2) echo >>/run/runs; [ $(wc -l </run/runs) = 5 ] ;; esac'";
    for (at_most, results_expected) in
        [("", ["1 passed", "0 passed"]), ("--at-most 1m", ["1 failed", "0 passed"])]
    {
        shell(&bed, 0, "rm -f /run/runs");
        let (exit_status, report) = drill(&bed, &format!("{FIRST} {test} {at_most}"));
        let (row, runs) =
            (&report["rows"][0], shell(&bed, 0, "wc -l </run/runs").trim().parse::<u64>().unwrap());
        assert_eq!(
            (results(&report), exit_status == 0),
            (results_expected.map(String::from).into(), at_most.is_empty()),
            "{report:#}"
        );
        assert_eq!(
            [&row["runs"], &row["failed_runs"], &row["failed_runs_later"]],
            [runs, runs - 1, runs - 5],
            "{report:#}"
        );
        assert!(row["wait_seconds"].as_f64() >= Some(1.2) && report["warning"].is_null(), "{report:#}");
    }
    let output = standin(&bed, 0, "drill --yes --test true --at-most 1ms");
    assert_says(&output, &["passed later than `--at-most 1ms`", "0 passed, 4 failed"]);
    assert!(
        output.matches("Warning: 2 addresses share").count() == 2
            && output.trim_end().ends_with("no client has asked."),
        "{output}"
    );
}

/// A mock stands for sudo: a copy of `setpriv` that makes its caller root.
#[test]
fn a_users_drill_tests_as_that_user_and_is_undone_when_it_is_killed() {
    let Some(bed) = site("drill-user", &address(FIRST, &prefer(0))) else { return };
    let setup = format!(
        "mkdir /run/user; mount -t tmpfs -o mode=1777 tmpfs /run/user; cd /run/user; cp {STANDIN} .; \
         install -m 4755 $(command -v setpriv) .; printf '#!/bin/sh\\nexec /run/user/setpriv --reuid 0 --regid 0 --clear-groups \"$@\"' >sudo; \
         chmod 755 sudo"
    );
    shell(&bed, 0, &setup);
    let as_user = "PATH=/run/user:$PATH AGENT=mine /usr/bin/setpriv --reuid 65534 --regid 65534 --clear-groups /run/user/standin drill --yes";
    let output = shell(&bed, 0, &format!("{as_user} --test 'echo $(id -u) $AGENT'"));
    assert!(output.matches("65534 mine").count() == 3 && output.contains("PASSED"), "{output}");

    for signal in ["KILL", "INT"] {
        let test = "case $STANDIN_NODE in *.2) touch /run/user/hanging; exec sleep 600 ;; esac";
        let start = format!(
            "{as_user} --timeout 10m --test '{test}' </dev/null >/run/report 2>&1 & echo $! >/run/drill"
        );
        shell(&bed, 0, &format!("rm -f /run/user/hanging; {start}"));
        wait(
            LIMIT,
            || bed.shell(0, "test -e /run/user/hanging").unwrap().ok(),
            || shell(&bed, 0, "cat /run/report"),
        );
        assert_eq!((placement(&bed), &status(&bed, 0)["troubles"]), (vec![(1, true)], &json!([])));
        shell(&bed, 0, &format!("kill -{signal} $(cat /run/drill)"));
        wait(LIMIT, || placement(&bed) == [(0, false)], || standin(&bed, 0, "status"));
        shell(&bed, 0, "timeout 60 sh -c 'while [ -e /var/lib/standin/drill.json ]; do sleep 0.1; done'");
    }
    wait(
        LIMIT,
        || shell(&bed, 0, "cat /run/report").contains("STOPPED"),
        || shell(&bed, 0, "cat /run/report"),
    );
}

#[test]
fn unpin_says_whether_a_failback_follows_and_the_status_has_versions() {
    let sections = address(FIRST, &prefer(0)) + "[placement]\nreturn-home = true\nreturn-home-after = '0s'\n";
    let Some(bed) = site("unpin", &sections) else { return };
    let pin = || {
        shell(&bed, 0, &format!("{STANDIN} move {FIRST} 1"));
        status_shows(&bed, 2, |status| status["addresses"][0]["moved_by_hand"] == true);
    };
    assert_says(&standin(&bed, 2, &format!("unpin {FIRST}/16")), &["10.78.1.1 was not pinned."]);
    assert_eq!(bed.shell(2, &format!("{STANDIN} unpin {SECOND}")).unwrap().status, 64);

    pin();
    assert_says(&standin(&bed, 2, &format!("unpin --except {FIRST}")), &["No other address was pinned."]);
    let expected =
        json!({ "version": 1, "unpinned": [FIRST], "failbacks": [{ "address": FIRST, "from": 1, "to": 0 }] });
    assert_eq!(bed.json::<Value>(2, "unpin").unwrap(), expected);
    status_shows(&bed, 2, |status| status["addresses"][0]["node"] == 0);

    pin();
    shell(&bed, 0, &format!("{STANDIN} pause"));
    assert_says(
        &standin(&bed, 2, "unpin"),
        &["A failback of 10.78.1.1 to node 0 (10.77.0.1) follows after `standin resume`."],
    );
    status_shows(&bed, 0, |status| {
        status["addresses"][0]["node"] == 1 && status["addresses"][0]["moved_by_hand"].is_null()
    });
    shell(&bed, 0, &format!("{STANDIN} resume"));
    status_shows(&bed, 2, |status| status["addresses"][0]["node"] == 0);

    let version = standin_node::VERSION;
    assert!(status(&bed, 2)["nodes"].as_array().unwrap().iter().all(|node| node["version"] == version));
    assert_says(&standin(&bed, 2, "status --verbose"), &[&format!("Version: {version} on nodes 0, 1, 2.")]);
}

#[test]
fn a_drill_notices_a_slow_hook_and_outlasts_a_restart_of_its_own_daemon() {
    let hook = "address-up = 'if [ -e /run/bad ]; then touch /run/shared/tried; sleep 3; exit 1; fi'\n";
    let limit = "nodes = ['10.77.0.2', '10.77.0.3']\n";
    let Some(bed) = site("drill-hook", &address(FIRST, &format!("{hook}{limit}{}", prefer(1)))) else {
        return;
    };
    shell(&bed, 2, "touch /run/bad");
    let (exit_status, report) = drill(&bed, "");
    assert_eq!(
        (exit_status, results(&report)),
        (1, vec!["2 failed".into(), "1 passed".into()]),
        "{report:#}"
    );
    assert_says(report["rows"][0]["why"].as_str().unwrap(), &["address-up has failed"]);

    shell(&bed, 0, "rm /run/shared/tried");
    let (_, report) = std::thread::scope(|scope| {
        let drill = scope.spawn(|| drill(&bed, ""));
        wait(
            LIMIT,
            || bed.shell(0, "test -e /run/shared/tried").unwrap().ok(),
            || standin(&bed, 0, "status"),
        );
        bed.stop(0).unwrap();
        bed.start(0).unwrap();
        drill.join().unwrap()
    });
    assert_eq!([&report["passed"], &report["restored"]], [false, true], "{report:#}");
    assert_eq!(placement(&bed), [(1, false)]);
}

#[test]
fn a_drill_tests_a_host_only_after_its_promotion() {
    let hook = "case $STANDIN_STATE in MASTER) sleep 0.3; echo $STANDIN_NODE >/run/shared/primary;; *) sleep 1;; esac";
    let sections = address(FIRST, &format!("on-state = '{hook}'\n"));
    let Some(bed) = site("drill-master", &sections) else { return };
    shell(&bed, 0, "until test -s /run/shared/primary; do sleep 0.1; done");

    let test = "grep -qx $STANDIN_NODE /run/shared/primary || touch /run/shared/early";
    let (status, report) = drill(&bed, &format!("--test '{test}'"));
    assert_eq!(status, 0, "{report}");
    assert!(!shell(&bed, 0, "ls /run/shared").contains("early"));
}
