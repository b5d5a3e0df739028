//! Nodes whose nodes files differ: what they call themselves and each other tells.

use standin_ctdb::config::Config;
use standin_ctdb::notice::Notice;
use standin_ctdb::types::{Generation, Pnn, RequestId};
use standin_ctdb::wire::{Body, Header, Keepalive, Pdu};

use crate::test_cluster::{FOUR, SECOND, TestCluster, encoded};

/// What n1 says of n0's nodes file while that one sends keepalives every second.
fn told(source: Pnn, destination: Pnn) -> Vec<Option<Pnn>> {
    let mut cluster = TestCluster::open(1, 1, FOUR, &Config::default());
    cluster.run(SECOND / 10);
    cluster.dial_as(0, 1);
    for _ in 0..9 {
        cluster.run(SECOND);
        let header = Header { generation: Generation::INVALID, destination, source, reqid: RequestId(0) };
        let body = Body::Keepalive(Keepalive { version: Config::default().version, uptime: 0 });
        cluster.send_as(0, 1, &encoded(|out| Pdu { header, body }.encode(out)));
    }
    cluster.run(SECOND);
    let differs = |notice: &Notice| {
        let Notice::NodesDiffer { pnn: Pnn(0), claims, .. } = notice else { return None };
        Some(*claims)
    };
    cluster.wire.notices.iter().filter_map(|(_, _, notice)| differs(notice)).collect()
}

#[test]
fn a_node_with_another_nodes_file_is_named_once() {
    assert_eq!(told(Pnn(0), Pnn(1)), [], "the same file");
    assert_eq!(told(Pnn(2), Pnn(1)), [Some(Pnn(2))], "it has another number there");
    assert_eq!(told(Pnn(0), Pnn(2)), [None], "we have another number there");
}
