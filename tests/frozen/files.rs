//! Files of format 1, as the first `standind` that had each wrote them, open whole.

use standin_base::reader::Reader;
use standin_gossip::nodes_conf::NodesConf;
use standin_node::state_files::ctdb_moves;

/// Written by `23d65c6`: a witness that has voted in a failover.
#[test]
fn a_state_file_of_format_1_opens_whole() {
    let file = include_str!("files/nodes.conf");
    assert_eq!(NodesConf::parse(file.as_bytes()).expect("it opens").print(), file);
}

/// Written by `46ad6a15`: a start, a drain and a lost cable.
#[test]
fn a_record_of_moves_of_format_1_opens_whole() {
    let told: Vec<_> = ctdb_moves::parse(include_bytes!("files/moves.json"))
        .iter()
        .map(|one| {
            let why = one.why.describe(Reader::OPERATOR);
            format!("{} {} {:?} {:?} {why}", one.time, one.address, one.from, one.to)
        })
        .collect();
    assert_eq!(
        told,
        [
            "2026-12-26T00:55:26.502060Z 2001:db8::10 None Some(0) node 0 can serve it",
            "2026-12-26T00:55:26.601153Z 192.0.2.10 None Some(2) node 2 can serve it",
            "2026-12-26T00:55:41.575626Z 192.0.2.10 Some(2) Some(1) node 2 was drained",
            "2026-12-26T00:55:46.799692Z 2001:db8::10 Some(0) None node 0 was unhealthy",
            "2026-12-26T00:55:49.853433Z 2001:db8::10 None Some(2) node 2 can serve it",
        ]
    );
}
