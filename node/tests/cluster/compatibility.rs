//! Sessions with the stock `ctdb` tool keep working, and the files that each release has stored still open.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use serde_json::{Value, json};
use standin_leases::node_list_file::without_checksum;
use standin_testbed::{Testbed, has_ctdb, test_has};

use crate::common::bed::{log, shows, standind, wait};
use crate::{FILE, LIMIT, NODES, STANDIN, hosts, prefer, shell, standin, transcript, write};

#[test]
fn the_stock_tool_prints_the_recorded_session() {
    transcript::replay("toml-tool", &standind());
}

#[test]
fn a_cluster_starts_from_the_state_directory_of_231268b9() {
    let Some(bed) = hosts("toml-state", NODES) else { return };
    let sample = |name: &str| {
        let path = format!("{}/../tests/frozen/files/231268b9-state/{name}", env!("CARGO_MANIFEST_DIR"));
        fs::read_to_string(path).unwrap().replace("10.89.0.", "10.77.0.")
    };
    write(&bed, &bed.cluster_file("timing = '1s'"));
    for node in 0..NODES {
        for name in ["grant-limit", "moves.json", "nodes", "pause-version", "serial"] {
            fs::write(bed.folder(node).join("moves").join(name), sample(name)).unwrap();
        }
    }
    bed.start_all().unwrap();
    crate::wait_until_healthy(&bed, &crate::ALL);
    let (before, after) = (sample("nodes"), shell(&bed, 0, "cat /var/lib/standin/nodes"));
    let (_, identity_and_nodes) = before.split_once(" cluster ").unwrap();
    assert!(without_checksum(&after).ends_with(identity_and_nodes), "{after}");
    let why = shell(&bed, 0, &format!("{STANDIN} why 10.89.1.12"));
    assert!(why.contains("1.0 s") && why.contains("was lost: last heard at 04:00:25.783"), "{why}");
}

/// One host with this node address, and with the file and the state in a directory of `tests/frozen`.
fn restored_host(name: &str, sample: &str, address: &str) -> Option<Testbed> {
    let bed = hosts(name, 1)?;
    let sample = format!("{}/../tests/frozen/{sample}", env!("CARGO_MANIFEST_DIR"));
    write(&bed, &fs::read_to_string(format!("{sample}/standin.toml")).unwrap());
    shell(
        &bed,
        0,
        &format!("ip address add {address}/24 dev eth0; cp -r '{sample}/state/.' /var/lib/standin"),
    );
    shell(&bed, 0, &format!("[ ! -d '{sample}/run' ] || install -D -m 600 -t /run/standin '{sample}'/run/*"));
    Some(bed)
}

#[test]
fn a_node_starts_with_the_history_incidents_and_deferred_hooks_of_55affbe2() {
    let Some(bed) = restored_host("old-node", "incidents/55affbe2", "10.89.0.1") else { return };
    bed.start(0).unwrap();
    shows(|| standin(&bed, 0, "status --json"), "this_node");
    shows(|| bed.shell(0, "cat /run/released").unwrap().out, "10.89.1.12");
    assert!(standin(&bed, 0, "why 10.89.1.12").contains("private text"));
    assert!(standin(&bed, 0, "incident list").contains("20261231T094058Z"));
    assert!(shell(&bed, 0, "cat /var/lib/standin/nodes").contains("cluster 1798710055049205"));
}

#[test]
fn a_node_of_a_pair_of_55affbe2_starts_alone_and_drained() {
    let Some(bed) = restored_host("old-pair", "files/55affbe2/pair", "10.89.0.1") else { return };
    bed.start(0).unwrap();
    shows(|| standin(&bed, 0, "status"), "drained");
    shell(&bed, 0, &format!("{STANDIN} undrain"));
    shows(|| shell(&bed, 0, "ip address"), "10.89.1.10");
    assert!(shell(&bed, 0, "cat /var/lib/standin/nodes").contains("cluster 1798710078080960"));
    assert!(!log(&bed, 0).contains("grant-limit"), "{}", log(&bed, 0));
}

#[test]
fn an_instance_of_55affbe2_starts_with_its_state() {
    let Some(bed) = restored_host("old-instance", "files/55affbe2/instance", "10.89.0.3") else { return };
    shell(&bed, 0, crate::instances::PRIVATE_ETC);
    shell(&bed, 0, &format!("install -D {FILE} /etc/standin/instances/web/standin.toml"));
    let daemon = env!("CARGO_BIN_EXE_standind");
    shell(&bed, 0, &format!("setsid -f {daemon} --instance web >/run/web.log 2>&1 </dev/null"));
    shows(|| standin(&bed, 0, "--instance web status --json"), "this_node");
    assert!(shell(&bed, 0, "cat /var/lib/standin/instances/web/nodes").contains("cluster 1798710093973679"));
    assert!(standin(&bed, 0, "--instance web why 10.89.1.10").contains("10.89.0.2 can serve it"));
}

#[test]
fn a_node_starts_with_the_history_and_incidents_of_6d48baaa() {
    let Some(bed) = restored_host("node-0-5", "incidents/6d48baaa", "10.89.0.1") else { return };
    bed.start(0).unwrap();
    shows(|| standin(&bed, 0, "status --json"), "this_node");
    assert!(standin(&bed, 0, "why 10.89.1.12").contains("private text"));
    assert!(standin(&bed, 0, "incident list").contains("20270101T223320Z"));
    assert!(shell(&bed, 0, "cat /var/lib/standin/nodes").contains("cluster 1798842797706403"));
}

#[test]
fn a_node_of_a_pair_of_6d48baaa_serves_alone() {
    let Some(bed) = restored_host("pair-0-5", "files/6d48baaa/pair", "10.89.0.1") else { return };
    bed.start(0).unwrap();
    shows(|| shell(&bed, 0, "ip address"), "10.89.1.10");
    let list = shell(&bed, 0, "cat /var/lib/standin/nodes");
    assert!(list.contains("cluster 1798842815744873 12562147620710869862 quorum 1"), "{list}");
    assert!(standin(&bed, 0, "why 10.89.1.10 --json").contains("2027-01-01T22:33:37.060413Z"));
    shell(&bed, 0, "test ! -e /var/lib/standin/kept-connections");
}

/// Its last move had failed the second host's check, and then both daemons had stopped.
#[test]
fn a_pair_of_b17b3e73_remembers_its_failed_start_and_when_it_stopped() {
    let Some(bed) = hosts("pair-0-6", 2) else { return };
    let sample = format!("{}/../tests/frozen/files/b17b3e73", env!("CARGO_MANIFEST_DIR"));
    let file = fs::read_to_string(format!("{sample}/1/etc/standin.toml")).unwrap();
    write(&bed, &file.replace("/etc/standin/", &format!("{sample}/1/etc/")));
    for (node, host) in [(0, 1), (1, 2)] {
        shell(&bed, node, &format!("ip address add 10.89.0.{host}/24 dev eth0"));
        shell(&bed, node, &format!("cp -r '{sample}/{host}/state/.' /var/lib/standin"));
    }
    bed.start_all().unwrap();
    shows(|| shell(&bed, 0, "ip address"), "10.89.1.10");
    shows(|| standin(&bed, 0, "status --json"), "failed_start");
    // A clock that is behind the sample gives no bound.
    if SystemTime::now() > UNIX_EPOCH + Duration::from_secs(1_798_973_583) {
        shows(|| standin(&bed, 0, "why 10.89.1.10"), "down for at most ");
    }
    assert!(standin(&bed, 0, "why 10.89.1.10").contains("check web has failed"));
    assert!(
        shell(&bed, 1, "cat /var/lib/standin/nodes").contains("cluster 1798973559006835 6714712497769129905")
    );
    // The sample's mark is of another boot, so this start-up is a new one.
    wait(
        LIMIT,
        || bed.shell(0, "cmp /var/lib/standin/started /proc/sys/kernel/random/boot_id").unwrap().ok(),
        || log(&bed, 0),
    );
}

/// Its daemons had stopped one after the other, so the address had moved to the second host.
#[test]
fn a_pair_of_21261796_starts_with_its_key_identity_and_moves() {
    let Some(bed) = hosts("pair-0-7", 2) else { return };
    let sample = format!("{}/../tests/frozen/files/21261796", env!("CARGO_MANIFEST_DIR"));
    let read = |name: &str| fs::read_to_string(format!("{sample}/{name}")).unwrap();
    write(&bed, &read("1/etc/standin.toml").replace("/etc/standin/", "/run/sample/"));
    for (node, host) in [(0, 1), (1, 2)] {
        shell(&bed, node, &format!("ip address add 10.89.0.{host}/24 dev eth0"));
        shell(&bed, node, &format!("cp -r '{sample}/{host}/etc' /run/sample && chmod 600 /run/sample/key"));
        shell(&bed, node, &format!("cp -r '{sample}/{host}/state/.' /var/lib/standin"));
    }
    bed.start_all().unwrap();
    crate::wait_until_healthy(&bed, &[0, 1]);
    shows(|| [0, 1].map(|node| bed.shell(node, "cat /run/states").unwrap().out).concat(), "MASTER");
    for (node, host) in [(0, 1), (1, 2)] {
        let list = shell(&bed, node, "cat /var/lib/standin/nodes");
        assert!(list.contains("cluster 1799077474285381 15229953699707015516 quorum 1"), "{list}");
        assert!(list.lines().skip(1).eq(read(&format!("{host}/state/nodes")).lines().skip(1)), "{list}");
        let moves = shell(&bed, node, "cat /var/lib/standin/moves.json");
        assert!(moves.starts_with(&read(&format!("{host}/state/moves.json"))), "{moves}");
        let why = standin(&bed, node, "why 10.89.1.10 --json");
        assert!(why.contains("2027-01-04T15:44:49.709") && why.contains("was shutting down"), "{why}");
    }
}

const SAMPLE_0_8_0: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/frozen/files/aa9f721d");

fn sample_of_0_8_0(name: &str) -> String {
    fs::read_to_string(format!("{SAMPLE_0_8_0}/{name}")).unwrap()
}

/// Starts three hosts with the files that 0.8.0 has left, and waits until the address is served.
fn restored_cluster_of_0_8_0(name: &str) -> Option<Testbed> {
    let bed = hosts(name, NODES)?;
    write(&bed, &sample_of_0_8_0("1/etc/standin.toml").replace("/etc/standin/", "/run/sample/"));
    for node in 0..NODES {
        let host = node + 1;
        shell(&bed, node, &format!("ip address add 10.89.0.{host}/24 dev eth0"));
        shell(&bed, node, &format!("cp -r '{SAMPLE_0_8_0}/{host}/etc' /run/sample"));
        shell(&bed, node, &format!("cp -r '{SAMPLE_0_8_0}/{host}/state/.' /var/lib/standin"));
        // Git does not keep these modes.
        shell(&bed, node, "chmod 600 /run/sample/key /var/lib/standin/moves-private.json");
    }

    bed.start_all().unwrap();
    for node in 0..NODES {
        shows(|| standin(&bed, node, "why 10.89.1.10"), "10.89.1.10 is served by ");
    }
    Some(bed)
}

#[test]
fn a_cluster_of_aa9f721d_starts_with_its_identity_moves_and_drain() {
    let Some(bed) = restored_cluster_of_0_8_0("state-0-8") else { return };
    for node in 0..NODES {
        let sample = |name: &str| sample_of_0_8_0(&format!("{}/state/{name}", node + 1));
        let stored = |name: &str| shell(&bed, node, &format!("cat /var/lib/standin/{name}"));
        shows(|| stored("nodes"), " sum ");
        assert_eq!(without_checksum(&stored("nodes")), sample("nodes"));
        for name in ["moves.json", "moves-private.json"] {
            assert!(stored(name).starts_with(&sample(name)), "{}", stored(name));
        }
        shows(|| standin(&bed, node, "status"), "drained");
    }

    // The rows include a check's private output.
    let why = standin(&bed, 0, "why 10.89.1.10");
    for row in sample_of_0_8_0("why.txt").lines().filter(|line| line.starts_with("2027-")) {
        let (time, columns) = row.split_once("  ").unwrap();
        let (_, cause) = columns.rsplit_once("  ").unwrap();
        let is_shown = why.lines().any(|line| line.starts_with(time) && line.ends_with(cause));
        assert!(is_shown, "no {row:?} in\n{why}");
    }

    shell(&bed, 2, &format!("{STANDIN} undrain"));
    crate::wait_until_healthy(&bed, &crate::ALL);
    shell(&bed, 2, "test ! -e /var/lib/standin/drained");
}

#[test]
fn a_drill_that_aa9f721d_left_unfinished_is_reported_while_its_address_is_pinned() {
    let Some(bed) = restored_cluster_of_0_8_0("drill-0-8") else { return };
    // No pin has survived the stop of all daemons, so there is nothing to undo.
    let is_removed = || bed.shell(0, "test ! -e /var/lib/standin/drill.json").unwrap().ok();
    wait(LIMIT, is_removed, || standin(&bed, 0, "status"));

    let pin = || bed.run_standin(0, "move 10.89.1.10 10.89.0.1").unwrap();
    wait(LIMIT, || pin().ok(), || format!("{:?}", pin()));
    shell(&bed, 0, &format!("cp '{SAMPLE_0_8_0}/1/state/drill.json' /var/lib/standin"));
    shows(|| standin(&bed, 0, "status"), "move 10.89.1.10 10.89.0.3");
}

#[test]
fn the_node_list_and_the_moves_of_earlier_releases_open_whole() {
    // Node numbers that the file's order would not give.
    const LIST: &str = "made 3 1 1798266700344900 4\n1 10.77.0.3 votes stays\n3 10.77.0.1 votes stays\n4 10.77.0.2 votes stays\n";
    const MOVES: &str = include_str!("../../../tests/frozen/files/moves.json");
    let Some(bed) = hosts("toml-stored", NODES) else { return };
    write(&bed, &bed.cluster_file(""));
    for node in 0..NODES {
        fs::write(bed.folder(node).join("moves/nodes"), LIST).unwrap();
        fs::write(bed.folder(node).join("moves/moves.json"), MOVES).unwrap();
    }
    bed.start_all().unwrap();
    let status = || bed.shell(0, &format!("{STANDIN} status --json")).unwrap();
    wait(LIMIT, || status().ok(), || format!("{:?}", status()));

    let status: Value = serde_json::from_str(&status().out).unwrap();
    for (at, (number, address)) in
        [(1, "10.77.0.3"), (3, "10.77.0.1"), (4, "10.77.0.2")].into_iter().enumerate()
    {
        assert_eq!(status["nodes"][at]["number"], number, "{status}");
        assert_eq!(status["nodes"][at]["address"], address, "{status}");
    }
    // The first line changes as soon as a leader gives the cluster its identity.
    let list = shell(&bed, 0, "cat /var/lib/standin/nodes");
    assert!(list.lines().skip(1).eq(LIST.lines().skip(1)), "{list}");
    let stored = || shell(&bed, 0, "cat /var/lib/standin/moves.json");
    wait(LIMIT, || stored().strip_prefix(MOVES).is_some_and(|new| new.contains("10.78.1.1")), stored);
    let why = shell(&bed, 0, &format!("{STANDIN} why 192.0.2.10"));
    assert!(why.contains("node 2 can serve it") && why.contains("node 2 was drained"), "{why}");
    // The tool expects a node map without gaps.
    let said = bed.tool(0, &["nodestatus", "-n", "4"]).unwrap();
    assert!(said.out.starts_with("pnn:4 10.77.0.2        OK"), "{said:?}");
}

#[test]
fn the_json_log_names_causes_and_addresses() {
    let Some(mut bed) = hosts("toml-json", NODES) else { return };
    let address =
        |address: &str| format!("[[address]]\naddress = '{address}'\ninterface = 'eth1'\n{}", prefer(0));
    let options =
        "[placement]\nreturn-home = true\nreturn-home-after = '0s'\n[commands]\naddress-up = 'false'\n";
    let addresses = address("10.78.1.1/16") + &address("fd89:1::10/64");
    write(&bed, &(crate::nodes_line(&crate::ALL) + &addresses + options));
    shell(&bed, 0, "echo 1 >/proc/sys/net/ipv6/conf/eth1/disable_ipv6");
    bed.set_arguments(&["--config", FILE, "--log", "json"]).unwrap();
    bed.start_all().unwrap();
    let expect = |node, kind, field, value| wait_for_event(&bed, node, kind, field, &value);
    expect(0, "flags-changed", "/facts/cause", json!("Monitor"));
    expect(0, "take-failed", "/facts/address", json!("fd89:1::10"));
    expect(0, "hook-failed", "/address", json!("10.78.1.1"));
    shell(&bed, 0, "until ip address del 10.78.1.1/16 dev eth1; do sleep 0.1; done");
    expect(0, "address-wrong", "/facts/address", json!("10.78.1.1"));
    shell(&bed, 1, &format!("until {STANDIN} drain 0; do sleep 0.1; done"));
    expect(0, "released", "/facts/address", json!("10.78.1.1"));
    expect(0, "flags-changed", "/facts/cause", json!({ "Told": { "Node": 1 } }));
    expect(1, "flags-changed", "/facts/cause", json!("Itself"));
    shell(&bed, 0, &format!("{STANDIN} undrain 0"));
    expect(0, "flags-changed", "/facts/cause", json!({ "Told": "Client" }));
}

#[test]
fn the_json_log_has_the_events_of_the_ctdb_tool_and_follows_setdebug() {
    let Some(mut bed) = hosts("toml-events", NODES).filter(|_| test_has(has_ctdb())) else { return };
    let rest = format!(
        "{}[[address]]\naddress = '10.78.1.1/16'\ninterface = 'eth1'\n{}",
        crate::LONG_LEASES,
        prefer(0)
    );
    write(&bed, &(crate::nodes_line(&crate::ALL) + &rest));
    bed.set_arguments(&["--config", FILE, "--log", "json"]).unwrap();
    bed.start_all().unwrap();
    crate::wait_out_start_up(&bed, &crate::ALL);
    let expect = |node, kind, facts| wait_for_event(&bed, node, kind, "/facts", &facts);
    let succeeds = |node, line: &str| bed.tool(node, &Vec::from_iter(line.split(' '))).unwrap().ok();
    shell(&bed, 1, &format!("{STANDIN} move 10.78.1.1 0"));

    shell(&bed, 1, "ip address add 10.78.1.1/16 dev eth1");
    expect(1, "address-conflict", json!({ "address": "10.78.1.1", "holder": 0 }));

    assert!(succeeds(1, "ban 100 -n 0"));
    expect(0, "banned", json!({ "seconds": 100, "cause": { "Told": { "Node": 1 } } }));
    expect(0, "dropping-all", json!({ "cause": "Inactive", "held": 1 }));
    assert!(succeeds(0, "unban"));
    expect(0, "unbanned", json!({}));

    assert!(!succeeds(0, "setvar KeepaliveLimit 2") && succeeds(0, "setvar NoIPFailback 0"));
    expect(0, "tunable-set", json!({ "name": "NoIPFailback", "from": 1, "to": 0 }));

    assert!(!log(&bed, 0).contains("DEBUG") && succeeds(0, "setdebug INFO"));
    crate::wait_until_healthy(&bed, &crate::ALL);
    shell(&bed, 0, &format!("{STANDIN} move 10.78.1.1 2 && {STANDIN} move 10.78.1.1 0"));
    expect(0, "announcing", json!({ "address": "10.78.1.1" }));

    write(&bed, &(crate::nodes_line(&crate::OTHERS) + &rest));
    crate::ALL
        .into_iter()
        .for_each(|node| drop(shell(&bed, node, "kill -HUP $(cat /run/standin/standind.pid)")));
    let counts = json!({ "count": 2, "added": 0, "removed": 1, "deleted": 1, "undeleted": 0, "changed": 0 });
    expect(0, "nodes-reloaded", counts);
    let bystander = log(&bed, 2);
    for kind in ["banned", "unbanned", "dropping-all", "address-conflict", "release-failed"] {
        assert!(!bystander.contains(&format!("\"{kind}\"")), "{bystander}");
    }
}

/// Waits for a line of the JSON log in which `field`, a JSON pointer below `fields`, has this value.
fn wait_for_event(bed: &Testbed, node: usize, kind: &str, field: &str, value: &Value) {
    let is_it = |line: Value| line["fields"]["kind"] == kind && line["fields"].pointer(field) == Some(value);
    let is_logged = || log(bed, node).lines().filter_map(|line| serde_json::from_str(line).ok()).any(is_it);
    wait(LIMIT, is_logged, || format!("no `{kind}` with {field} = {value}: {}", log(bed, node)));
}
