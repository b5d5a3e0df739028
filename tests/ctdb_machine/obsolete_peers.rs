//! What a node with leases makes of version 1 of the lease protocol.

use std::net::SocketAddr;

use standin_core::machine::{Datagram, Effect, Machine as _, Outbox};
use standin_core::time::Instant;
use standin_ctdb::config::Config;
use standin_ctdb::notice::Notice;
use standin_leases::Member;
use standin_leases::message::Message;
use standin_leases::timing::Timing;
use standin_memory_cluster::address;

use super::test_cluster::{FOUR, SECOND, TestCluster};

/// The log events of the only running node of three, which has no lease, when the first node sends these datagrams.
fn events_after(datagrams: impl IntoIterator<Item = Vec<u8>>) -> Vec<Notice> {
    let config = Config { quorum: Some(Timing::NORMAL), ..Config::default() };
    let mut cluster = TestCluster::open(2, 1, FOUR, &config);
    cluster.run(5 * SECOND);

    let mut machine = cluster.machine(2).clone();
    let mut out = Outbox::new();
    for bytes in datagrams {
        let datagram = Datagram { peer: SocketAddr::new(address(0), config.port), bytes };
        machine.datagram(Instant(cluster.now), &datagram, &mut out);
    }
    let notice = |effect| if let Effect::Notice(notice) = effect { Some(notice) } else { None };
    out.take().into_iter().filter_map(notice).collect()
}

/// A datagram of version 1 under a nodes file that the receiver does not have.
fn version_1(kind: u8, fields: &[u8]) -> Vec<u8> {
    [b"AELS\x01\0\0\0\0\0\0\0", &5_u64.to_le_bytes()[..], &[kind, 0, 0, 0], fields].concat()
}

fn heartbeat_of_version_1(held: u8) -> Vec<u8> {
    version_1(1, &[&[0; 52][..], &[held, 0, 0, 0], &[9; 16].repeat(held.into()), &[0; 8]].concat())
}

#[test]
fn a_node_that_sends_only_version_1_is_reported_once() {
    let events = events_after(vec![heartbeat_of_version_1(0); 200]);
    assert_eq!(events, [Notice::ObsoleteVersion { at: address(0) }]);
}

#[test]
fn a_node_that_sends_both_versions_is_not_reported() {
    let mut current = Vec::new();
    Message::Revoked { incarnation: 1 }.encode(Member(0), 5, &mut current);
    let both = [current, heartbeat_of_version_1(1)];
    assert_eq!(events_after(both.into_iter().cycle().take(400)), []);
}

#[test]
fn a_node_waits_while_an_obsolete_one_serves_under_another_nodes_file() {
    let events = events_after(vec![heartbeat_of_version_1(1); 3]);
    assert_eq!(events, [Notice::ServedElsewhere { at: address(0) }]);
}

#[test]
fn a_node_obeys_the_warning_of_a_pair_in_version_1() {
    let events = events_after([version_1(11, &[1, 0, 0, 0])]);
    assert_eq!(events, [Notice::ServedElsewhere { at: address(0) }]);
}
