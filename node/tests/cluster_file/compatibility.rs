//! What was made for earlier releases keeps working: sessions with the stock `ctdb` tool, and the files they have stored.

use std::fs;

use crate::common::bed::{standind, wait};
use crate::{LIMIT, NODES, STANDIN, hosts, shell, transcript, write};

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

    let status: serde_json::Value = serde_json::from_str(&status().out).unwrap();
    for (at, (number, address)) in
        [(1, "10.77.0.3"), (3, "10.77.0.1"), (4, "10.77.0.2")].into_iter().enumerate()
    {
        assert_eq!(status["nodes"][at]["number"], number, "{status}");
        assert_eq!(status["nodes"][at]["address"], address, "{status}");
    }
    assert_eq!(shell(&bed, 0, "cat /var/lib/standin/nodes"), LIST);
    let stored = || shell(&bed, 0, "cat /var/lib/standin/moves.json");
    wait(LIMIT, || stored().strip_prefix(MOVES).is_some_and(|new| new.contains("10.78.1.1")), stored);
    let why = shell(&bed, 0, &format!("{STANDIN} why 192.0.2.10"));
    assert!(why.contains("node 2 can serve it") && why.contains("node 2 was drained"), "{why}");
    // The tool expects a node map without gaps.
    let said = bed.tool(0, &["nodestatus", "-n", "4"]).unwrap();
    assert!(said.out.starts_with("pnn:4 10.77.0.2        OK"), "{said:?}");
}
