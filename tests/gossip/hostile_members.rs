//! Hostile members, and hostile hosts that reach the bus: what `docs/redis/reference.md` promises.

use std::net::{IpAddr, Ipv4Addr};

use standin_core::machine::LinkId;
use standin_core::rng::Rng;
use standin_core::time::Duration;
use standin_gossip::Config;
use standin_gossip::config::Role;
use standin_gossip::notice::Notice;
use standin_gossip::slots::SlotSet;
use standin_gossip::table::NODES_MAX;
use standin_gossip::types::{Epoch, NodeFlags, NodeId};
use standin_gossip::wire::{self, Header, Kind, NewEntry};

use super::test_node::TestNode;

/// A name by its number.
fn name(number: u64) -> NodeId {
    NodeId::new(format!("{number:040x}").as_bytes()).unwrap()
}

fn header(kind: Kind, sender: NodeId, epoch: u64) -> Header {
    Header {
        kind,
        port: 9_001,
        plain_port: 0,
        bus_port: 19_001,
        current_epoch: Epoch(epoch),
        config_epoch: Epoch(1),
        offset: 0,
        sender,
        replica_of: None,
        announced_ip: None,
        flags: NodeFlags::MASTER,
        state_ok: true,
        mflags: [0; 3],
    }
}

fn slots(first: u16, last: u16) -> SlotSet {
    let mut slots = SlotSet::new();
    slots.insert_range(first, last);
    slots
}

/// A packet with this behind its header.
fn with(header: &Header, slots: &SlotSet, push: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut bytes = Vec::new();
    wire::begin(&mut bytes, header, slots);
    push(&mut bytes);
    wire::finish(&mut bytes);
    bytes
}

/// A packet with these strangers in its gossip, if any.
fn packet(header: &Header, slots: &SlotSet, gossip: std::ops::Range<u64>) -> Vec<u8> {
    with(header, slots, |bytes| tell(bytes, gossip))
}

fn tell(bytes: &mut Vec<u8>, strangers: std::ops::Range<u64>) {
    for number in strangers {
        let entry = NewEntry {
            id: name(number),
            ping_sent: 0,
            pong_received: 0,
            ip: Some(Ipv4Addr::from(0x0a00_0000 + number as u32).into()),
            port: 1,
            bus_port: 2,
            plain_port: 0,
            flags: NodeFlags::MASTER,
        };
        wire::push_entries(bytes, [entry]);
    }
}

/// A node of three: itself (a replica of node 1, or a master with the last slots) and masters 1 and
/// 2, its streams to them open.
fn node(replica: bool) -> TestNode {
    let (myself, mine) = if replica {
        (format!("myself,slave {}", name(1)), "")
    } else {
        ("myself,master -".to_owned(), " 16000-16383")
    };
    let state = format!(
        "{} 127.0.0.1:9000@19000 {myself} 0 0 3 connected{mine}\n\
         {} 127.0.0.1:9001@19001 master - 0 1 1 connected 0-7999\n\
         {} 127.0.0.1:9002@19002 master - 0 1 2 connected 8000-15999\n\
         vars currentEpoch 3 lastVoteEpoch 0\n",
        name(0),
        name(1),
        name(2),
    );
    let config = Config {
        bus_port: 19_000,
        node_timeout: Duration::from_secs(2),
        role: if replica { Role::Replica { stands: true } } else { Role::Witness },
        ..Config::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 9_000)
    };
    let mut node = TestNode::new(config, Some(&state));
    node.pass(Duration::from_millis(100));
    node.open_all();
    node.sent.clear();
    node.notices.clear();
    node
}

/// Node 1's stream to us.
fn member(node: &mut TestNode) -> LinkId {
    let link = node.dialled();
    node.bytes(link, &packet(&header(Kind::Ping, name(1), 3), &slots(0, 7_999), 0..0));
    link
}

#[test]
fn a_members_flood_of_names_fills_the_table_and_no_more() {
    let mut node = node(false);
    let link = member(&mut node);
    for first in (100..20_000).step_by(1_000) {
        node.bytes(link, &packet(&header(Kind::Ping, name(1), 3), &slots(0, 7_999), first..first + 1_000));
    }
    assert_eq!(node.machine.table().len(), NODES_MAX);
    let said = node.notices.iter().filter(|notice| matches!(notice, Notice::TableFull { .. })).count();
    assert_eq!(said, 1, "it is said once");
}

#[test]
fn handshakes_and_connections_of_unknown_nodes_are_limited() {
    let mut node = node(false);
    let mut links = Vec::new();
    for number in 0..2_000 {
        let link = node.dialled();
        let mut meet = header(Kind::Meet, name(50_000 + number), 0);
        meet.port = 10_000 + number as u16;
        meet.bus_port = 20_000 + number as u16;
        node.bytes(link, &packet(&meet, &SlotSet::new(), 0..0));
        // And the same again: one address, one handshake.
        node.bytes(link, &packet(&meet, &SlotSet::new(), 0..0));
        links.push(link);
    }
    assert_eq!(node.closed.len(), 2_000 - 1_024);
    let shaking = node.machine.table().iter().filter(|(_, node)| node.in_handshake()).count();
    assert_eq!(shaking, 1_024);
    // No node answers: they are forgotten, and the silent streams are closed.
    node.pass(Duration::from_secs(30));
    assert_eq!(node.machine.table().len(), 3);
    assert!(links.iter().all(|link| node.closed.contains(link)));
}

#[test]
fn incomplete_packet_of_an_unknown_node_is_dropped_in_time() {
    let mut node = node(false);
    let link = node.dialled();
    let mut head = packet(&header(Kind::Publish, name(9), 0), &SlotSet::new(), 0..0);
    head[4..8].copy_from_slice(&60_000_000_u32.to_be_bytes());
    node.bytes(link, &head);
    for _ in 0..2_000 {
        node.bytes(link, &[0; 1_000]);
    }
    assert!(node.closed.contains(&link));
}

#[test]
fn messages_of_unknown_nodes_are_ignored() {
    let mut node = node(false);
    let link = node.dialled();
    let stranger = header(Kind::Ping, name(77), u64::MAX);
    node.bytes(link, &packet(&stranger, &slots(0, 16_383), 200..300));
    assert_eq!(node.machine.table().len(), 3);
    assert_eq!(node.machine.current_epoch(), Epoch(3));
    assert_eq!(node.machine.owner_of(0), Some(name(1)));
    let fail = header(Kind::Fail, name(77), 3);
    let fail = with(&fail, &SlotSet::new(), |bytes| wire::push_fail(bytes, name(2)));
    node.bytes(link, &fail);
    let table = node.machine.table();
    assert!(!table.get(table.find(&name(2)).unwrap()).is_failing());
}

#[test]
fn greatest_epoch_ends_elections_without_a_panic() {
    let mut node = node(false);
    let link = member(&mut node);
    // The same config epoch as ours, of a greater name: we would have to take a later one.
    let mut last = header(Kind::Ping, name(1), u64::MAX);
    last.config_epoch = Epoch(3);
    node.bytes(link, &packet(&last, &slots(0, 7_999), 0..0));
    assert_eq!(node.machine.current_epoch(), Epoch(u64::MAX));
    assert!(node.noticed(|notice| matches!(notice, Notice::EpochsExhausted)));
    assert_eq!(node.machine.table().me().epoch, Epoch(3));
    node.pass(Duration::from_secs(5));
    assert_eq!(node.exit, None);
}

#[test]
fn repeated_votes_of_one_node_count_once() {
    let mut node = node(true);
    let link = node.dialled();
    // Node 2 says that our master failed, and votes for us as often as it likes.
    let fail = header(Kind::Fail, name(2), 3);
    let fail = with(&fail, &slots(8_000, 15_999), |bytes| wire::push_fail(bytes, name(1)));
    node.bytes(link, &fail);
    node.pass(Duration::from_secs(2));
    assert!(node.noticed(|notice| matches!(notice, Notice::ElectionStarted { needed: 2, .. })));
    let epoch = node.machine.current_epoch().0;
    for _ in 0..5 {
        node.bytes(link, &packet(&header(Kind::AuthAck, name(2), epoch), &slots(8_000, 15_999), 0..0));
    }
    // A stranger's vote, and one for an epoch that is over, count as little.
    let other = node.dialled();
    node.bytes(other, &packet(&header(Kind::AuthAck, name(77), epoch), &slots(0, 7_999), 0..0));
    node.bytes(link, &packet(&header(Kind::AuthAck, name(1), epoch - 1), &slots(0, 7_999), 0..0));
    assert!(!node.noticed(|notice| matches!(notice, Notice::Promoted { .. })));
    assert!(!node.machine.table().me().is_master());
}

#[test]
fn arbitrary_packets_of_a_member_do_not_panic() {
    let mut rng = Rng::new(5, 0);
    let mut node = node(false);
    for _ in 0..3_000 {
        let link = node.dialled();
        let kind = Kind::ALL[rng.below(11) as usize];
        let sender = name(rng.below(4));
        let mut header = header(kind, sender, rng.below(8));
        header.config_epoch = Epoch(rng.below(8));
        header.replica_of = (rng.below(3) == 0).then(|| name(rng.below(5)));
        header.flags = NodeFlags::from_bits_retain(rng.bits() as u16);
        let first = rng.below(16_000) as u16;
        let claim = slots(first, first + rng.below(300) as u16);
        let (about, epoch) = (name(rng.below(5)), Epoch(rng.below(9)));
        let bytes = with(&header, &claim, |bytes| match kind {
            Kind::Fail => wire::push_fail(bytes, about),
            Kind::Update => wire::push_update(bytes, epoch, about, &slots(first, 16_000)),
            Kind::Publish | Kind::PublishShard => wire::push_publish(bytes, b"news", b"text"),
            Kind::Module => wire::push_module(bytes, [7; 8], 1, b"x"),
            Kind::Ping | Kind::Pong | Kind::Meet => tell(bytes, 0..epoch.0),
            Kind::AuthRequest | Kind::AuthAck | Kind::MfStart => {}
        });
        node.bytes(link, &bytes);
        if rng.below(20) == 0 {
            node.pass(Duration::from_millis(700));
            node.open_all();
        }
        node.sent.clear();
        node.notices.clear();
    }
    assert_eq!(node.exit, None);
}
