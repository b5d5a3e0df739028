//! What was made for earlier releases keeps working: sessions with the stock `ctdb` tool, and the files they have stored.

use std::fs;

use serde_json::{Value, json};

use crate::common::bed::{log, standind, wait};
use crate::{FILE, LIMIT, NODES, STANDIN, hosts, prefer, shell, transcript, write};

#[test]
fn the_stock_tool_prints_what_it_printed_with_the_previous_release() {
    transcript::replay("toml-tool", &standind());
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
fn the_json_log_has_the_fields_of_earlier_releases() {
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
    let expect = |node: usize, kind: &str, field: &str, value: Value| {
        let is_it =
            |line: Value| line["fields"]["kind"] == kind && line["fields"].pointer(field) == Some(&value);
        let is_logged =
            || log(&bed, node).lines().filter_map(|line| serde_json::from_str(line).ok()).any(is_it);
        wait(LIMIT, is_logged, || format!("no `{kind}` with {field} = {value}: {}", log(&bed, node)));
    };
    expect(0, "flags-changed", "/facts/cause", json!("Monitor"));
    expect(0, "take-failed", "/facts/status", json!(-1));
    expect(0, "hook-failed", "/address", json!("10.78.1.1"));
    shell(&bed, 0, "until ip address del 10.78.1.1/16 dev eth1; do sleep 0.1; done");
    expect(0, "address-wrong", "/facts/fault", json!("Missing"));
    shell(&bed, 1, &format!("until {STANDIN} drain 0; do sleep 0.1; done"));
    expect(0, "released", "/facts/holder", Value::Null);
    expect(0, "flags-changed", "/facts/cause", json!({ "Told": { "Node": 1 } }));
    expect(1, "flags-changed", "/facts/cause", json!("Itself"));
    shell(&bed, 0, &format!("{STANDIN} undrain 0"));
    expect(0, "flags-changed", "/facts/cause", json!({ "Told": "Client" }));
}
