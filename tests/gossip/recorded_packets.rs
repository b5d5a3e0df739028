//! The packets of a real cluster drive the machine that stands where their receiver stood: a
//! master with one slot, the 16,383rd, among three masters and their replicas.

use std::net::{IpAddr, Ipv4Addr};

use serde_json::Value;
use standin_core::machine::LinkId;
use standin_core::time::Duration;
use standin_gossip::config::{Config, Role};
use standin_gossip::notice::{Notice, PacketProblem, UnknownFeature};
use standin_gossip::types::{Epoch, NodeFlags, NodeId};
use standin_gossip::wire::{Body, Kind, PAUSED, Packet};

use super::captured_packets;
use super::test_node::TestNode;

/// The cluster at epoch 20, as its receiver would have saved it.
const STATE: &str = "\
cd171e0000000000000000000000000000000000 127.0.0.1:9999@19999 myself,master - 0 0 20 connected 16383
f0d0edfe0e31b43567273f845fec1fd8a799a4bc 127.0.0.1:9001@19001 master - 0 1 1 connected 0-5460
8ab4a63dff76ec927d1691736f388e1c79c46d84 127.0.0.1:9002@19002 master - 0 1 2 connected 5461-10922
9d8a98297dcb9951a572235745039dd6df52272f 127.0.0.1:9003@19003 master - 0 1 3 connected 10923-16382
0080cb 127.0.0.1:9004@19004 slave f0d0edfe0e31b43567273f845fec1fd8a799a4bc 0 1 1 connected
b192a0 127.0.0.1:9005@19005 slave 8ab4a63dff76ec927d1691736f388e1c79c46d84 0 1 2 connected
b072bc 127.0.0.1:9006@19006 slave 9d8a98297dcb9951a572235745039dd6df52272f 0 1 3 connected
vars currentEpoch 20 lastVoteEpoch 0
";

struct Golden(Vec<Value>);

impl Golden {
    fn load() -> Self {
        Self(captured_packets::of_redis())
    }

    /// A packet by its number.
    fn bytes(&self, number: u64) -> Vec<u8> {
        captured_packets::bytes(self.0.iter().find(|packet| packet["n"] == number).unwrap())
    }

    /// The whole name that begins like this.
    fn id(&self, beginning: &str) -> NodeId {
        let senders = self.0.iter().map(|packet| packet["decoded"]["sender"].as_str().unwrap());
        let gossip = self.0.iter().filter_map(|packet| packet["decoded"]["gossip"].as_array()).flatten();
        let told = gossip.map(|entry| entry["nodename"].as_str().unwrap());
        let id = senders.chain(told).find(|id| id.starts_with(beginning)).unwrap();
        NodeId::new(id.as_bytes()).unwrap()
    }

    /// The receiver among its cluster, its streams to all of them open.
    fn node(&self) -> TestNode {
        let mut state = STATE.to_owned();
        for short in ["0080cb", "b192a0", "b072bc"] {
            state = state.replace(&format!("\n{short} "), &format!("\n{} ", self.id(short)));
        }
        let me = self.id("cd171e").to_string();
        state = state.replace("cd171e0000000000000000000000000000000000", &me);
        let listen = IpAddr::V4(Ipv4Addr::LOCALHOST);
        let config = Config {
            bus_port: 19_999,
            node_timeout: Duration::from_secs(2),
            role: Role::Witness,
            ..Config::new(listen, 9_999)
        };
        let mut node = TestNode::new(config, Some(&state));
        node.pass(Duration::from_millis(100));
        assert_eq!(node.dials.len(), 6);
        node.open_all();
        node.sent.clear();
        node.notices.clear();
        node
    }
}

fn kinds(packets: &[Vec<u8>]) -> Vec<Kind> {
    packets.iter().map(|packet| Packet::read(packet).unwrap().kind.unwrap()).collect()
}

/// What the machine said to a node on its own stream to it.
fn told(node: &mut TestNode, id: NodeId) -> Vec<Vec<u8>> {
    let table = node.machine.table();
    let link = table.get(table.find(&id).unwrap()).link().unwrap();
    node.said(link)
}

fn flags(node: &TestNode, id: NodeId) -> NodeFlags {
    let table = node.machine.table();
    table.get(table.find(&id).unwrap()).flags
}

fn plays(node: &mut TestNode, golden: &Golden, number: u64) -> LinkId {
    let link = node.dialled();
    node.bytes(link, &golden.bytes(number));
    link
}

#[test]
fn a_ping_is_answered_on_its_own_stream_in_any_cut() {
    let golden = Golden::load();
    for number in [2, 3, 5, 8, 10, 11] {
        let mut node = golden.node();
        let link = node.dialled();
        for piece in golden.bytes(number).chunks(700) {
            node.bytes(link, piece);
        }
        let said = node.said(link);
        assert_eq!(kinds(&said), [Kind::Pong], "packet {number}");
        let pong = Packet::read(&said[0]).unwrap();
        assert_eq!(pong.sender, Some(golden.id("cd171e")));
        assert_eq!(pong.slots.iter().collect::<Vec<_>>(), [16_383]);
        assert_eq!((pong.port, pong.bus_port, pong.config_epoch), (9_999, 19_999, Epoch(20)));
        assert!(matches!(pong.body, Body::Gossip { entries, .. } if entries.len() == 3));
        assert!(node.closed.is_empty());
    }
}

#[test]
fn a_hostname_is_learnt_and_forgotten() {
    let golden = Golden::load();
    let mut node = golden.node();
    let id = golden.id("8ab4a6");
    let hostname = |node: &TestNode| {
        let table = node.machine.table();
        table.get(table.find(&id).unwrap()).hostname.clone()
    };
    let link = plays(&mut node, &golden, 8);
    assert_eq!(hostname(&node).as_deref(), Some("host-b.example.org"));
    // The same PING without its extension.
    let mut bare = golden.bytes(8);
    bare.truncate(2_568);
    bare[4..8].copy_from_slice(&2_568_u32.to_be_bytes());
    bare[2_214..2_216].fill(0);
    bare[2_253] = 0;
    node.bytes(link, &bare);
    assert_eq!(hostname(&node), None);
}

#[test]
fn a_stranger_that_meets_us_is_answered_and_dialled() {
    let golden = Golden::load();
    let mut node = golden.node();
    let link = plays(&mut node, &golden, 7);
    assert_eq!(kinds(&node.said(link)), [Kind::Pong]);
    assert!(node.noticed(|notice| matches!(notice, Notice::Handshake { ours: false, .. })));
    node.pass(Duration::from_millis(100));
    assert!(node.dials.iter().any(|(_, to)| to.port() == 19_007));
    assert_eq!(node.machine.table().find(&golden.id("3ed090")), None, "its name is not believed yet");
}

#[test]
fn suspicion_of_replicas_does_not_count_and_a_members_word_does() {
    let golden = Golden::load();
    let mut node = golden.node();
    let victim = golden.id("9d8a98");
    plays(&mut node, &golden, 10);
    plays(&mut node, &golden, 11);
    let table = node.machine.table();
    assert_eq!(node.machine.reports_on(node.now, table.find(&victim).unwrap()), 0);
    plays(&mut node, &golden, 13);
    assert!(flags(&node, victim).contains(NodeFlags::FAIL));
    let by = Some(golden.id("b072bc"));
    assert!(node.noticed(|notice| matches!(notice, Notice::Fail { told_by, .. } if *told_by == by)));
}

#[test]
fn a_replica_whose_master_failed_gets_one_vote_and_then_its_slots() {
    let golden = Golden::load();
    let mut node = golden.node();
    let (replica, master) = (golden.id("b072bc"), golden.id("9d8a98"));
    let link = plays(&mut node, &golden, 17);
    assert!(node.noticed(|notice| matches!(notice, Notice::VoteRefused { .. })), "its master is well");
    node.bytes(link, &golden.bytes(13));
    assert!(flags(&node, master).contains(NodeFlags::FAIL));
    node.sent.clear();
    node.bytes(link, &golden.bytes(17));
    assert_eq!(kinds(&told(&mut node, replica)), [Kind::AuthAck]);
    assert_eq!(node.machine.last_vote_epoch(), Epoch(21));
    let saved = String::from_utf8(node.file.clone().unwrap()).unwrap();
    assert!(saved.ends_with("vars currentEpoch 21 lastVoteEpoch 21\n"), "{saved}");
    // Asked again in the same epoch, it has none left.
    node.bytes(link, &golden.bytes(17));
    assert!(told(&mut node, replica).is_empty());
    // The winner's PONG takes the slots.
    node.bytes(link, &golden.bytes(24));
    assert_eq!(node.machine.owner_of(10_923), Some(replica));
    assert_eq!(node.machine.owner_of(16_382), Some(replica));
    assert_eq!(node.machine.owner_of(16_383), Some(golden.id("cd171e")));
}

#[test]
fn the_old_claim_of_a_replaced_master_is_answered_by_update() {
    let golden = Golden::load();
    let mut node = golden.node();
    let (successor, old) = (golden.id("b072bc"), golden.id("9d8a98"));
    plays(&mut node, &golden, 24);
    assert_eq!(node.machine.owner_of(10_923), Some(successor));
    node.sent.clear();
    // The old master comes back and claims what was its own, by the epoch it had.
    let winner = golden.bytes(24);
    let mut claim = golden.bytes(5);
    claim[24..32].copy_from_slice(&3_u64.to_be_bytes());
    claim[40..80].copy_from_slice(old.bytes());
    claim[80..2_128].copy_from_slice(&winner[80..2_128]);
    claim[10..12].copy_from_slice(&9_003_u16.to_be_bytes());
    claim[2_248..2_250].copy_from_slice(&19_003_u16.to_be_bytes());
    let link = node.dialled();
    node.bytes(link, &claim);
    let said = told(&mut node, old);
    assert_eq!(kinds(&said), [Kind::Update]);
    let update = Packet::read(&said[0]).unwrap();
    assert!(matches!(update.body, Body::Update { config_epoch: Epoch(21), id: Some(id), slots }
            if id == successor && slots.contains(10_923) && !slots.contains(0)));
    assert_eq!(node.machine.owner_of(10_923), Some(successor), "an older claim takes nothing");
}

#[test]
fn an_update_moves_slots_only_by_a_later_epoch() {
    let golden = Golden::load();
    let mut node = golden.node();
    let (about, loser) = (golden.id("f0d0ed"), golden.id("8ab4a6"));
    let link = plays(&mut node, &golden, 21);
    assert!(!node.noticed(|notice| matches!(notice, Notice::SlotsMoved { .. })), "epoch 1 is known");
    // The same by a later epoch, and with one slot more: its epoch stands behind the header, then
    // the name, then the slots.
    let mut later = golden.bytes(21);
    later[2_256..2_264].copy_from_slice(&30_u64.to_be_bytes());
    later[2_304 + 5_461 / 8] |= 1 << (5_461 % 8);
    node.bytes(link, &later);
    assert_eq!(node.machine.owner_of(5_461), Some(about));
    assert_eq!(node.machine.owner_of(5_462), Some(loser));
}

#[test]
fn messages_of_users_and_modules_change_nothing() {
    let golden = Golden::load();
    let mut node = golden.node();
    let before = node.machine.table().len();
    for number in [15, 16, 23] {
        let link = plays(&mut node, &golden, number);
        assert!(node.said(link).is_empty());
        assert!(!node.closed.contains(&link));
    }
    // The three came from one node, and a node has one stream to us.
    assert_eq!(node.closed.len(), 2);
    assert_eq!(node.machine.table().len(), before);
    let received = node.machine.traffic().received;
    assert_eq!((received[4], received[9], received[10]), (1, 1, 1));
}

#[test]
fn a_replica_of_ours_pauses_us_and_gets_the_vote_of_others_by_force() {
    let golden = Golden::load();
    let mut node = golden.node();
    let replica = golden.id("3ed090");
    // The replica joins: it meets us, is dialled, and answers under its name as a replica of ours.
    plays(&mut node, &golden, 7);
    node.pass(Duration::from_millis(100));
    let (link, _) = *node.dials.iter().find(|(_, to)| to.port() == 19_007).unwrap();
    node.open_all();
    let mut pong = golden.bytes(7);
    pong[12..14].copy_from_slice(&Kind::Pong.to_wire().to_be_bytes());
    node.bytes(link, &pong);
    assert!(node.noticed(|notice| matches!(notice, Notice::Met { id, .. } if *id == replica)));
    let mut ping = golden.bytes(22);
    ping[12..14].copy_from_slice(&Kind::Ping.to_wire().to_be_bytes());
    let inbound = node.dialled();
    node.bytes(inbound, &ping);
    assert_eq!(kinds(&node.said(inbound)), [Kind::Pong]);
    node.bytes(inbound, &golden.bytes(22));
    let said = node.said(inbound);
    assert_eq!(kinds(&said), [Kind::Ping]);
    assert_eq!(Packet::read(&said[0]).unwrap().mflags[0] & PAUSED, PAUSED);
    assert!(node.machine.holds_writes(node.now));
    node.sent.clear();
    node.bytes(inbound, &golden.bytes(18));
    assert_eq!(kinds(&told(&mut node, replica)), [Kind::AuthAck]);
}

#[test]
fn malformed_packets_are_dropped_and_only_a_broken_stream_is_closed() {
    let golden = Golden::load();
    let ping = golden.bytes(5);
    let change = |at: usize, to: &[u8]| {
        let mut bytes = ping.clone();
        bytes[at..at + to.len()].copy_from_slice(to);
        bytes
    };
    let frame_refused = |notice: &Notice| matches!(notice, Notice::FrameRefused { .. });
    let version =
        |notice: &Notice| matches!(notice, Notice::PacketRefused { why: PacketProblem::Version, .. });
    let length = |notice: &Notice| matches!(notice, Notice::PacketRefused { why: PacketProblem::Length, .. });
    let unknown =
        |notice: &Notice| matches!(notice, Notice::NotKnown { what: UnknownFeature::Packet(99), .. });
    type Expected = fn(&Notice) -> bool;
    let rows: [(&str, Vec<u8>, bool, Expected); 5] = [
        ("another signature", change(0, b"RCmx"), true, frame_refused),
        ("shorter than a header", change(4, &2_000_u32.to_be_bytes()), true, frame_refused),
        ("another version", change(8, &[0, 2]), false, version),
        ("more gossip than there is", change(14, &[0, 9]), false, length),
        ("a type of a later version", change(12, &[0, 99]), false, unknown),
    ];
    for (name, bytes, closes, expected) in rows {
        let mut node = golden.node();
        let link = node.dialled();
        node.bytes(link, &bytes);
        assert_eq!(node.closed.contains(&link), closes, "{name}");
        assert!(node.said(link).is_empty(), "{name}");
        assert!(node.noticed(expected), "{name}: {:?}", node.notices);
    }
}

#[test]
fn no_packet_cut_or_changed_anywhere_breaks_the_machine() {
    let golden = Golden::load();
    for number in 1..=24 {
        let whole = golden.bytes(number);
        let mut node = golden.node();
        for at in (0..2_256).step_by(7).chain(2_256..whole.len()) {
            let mut bytes = whole.clone();
            bytes[at] ^= 0xff;
            let link = node.dialled();
            node.bytes(link, &bytes);
            node.bytes(link, &whole[..at]);
            node.ended(link);
            node.sent.clear();
        }
    }
}

#[test]
fn a_light_message_counts_only_on_the_connection_of_a_known_node() {
    let golden = Golden::load();
    let mut node = golden.node();
    let client = node.client();
    node.command(client, "SUBSCRIBE a");
    let light = b"RCmb\0\0\0\x1b\0\x01\0\0\x80\x04\0\0\0\0\0\x01\0\0\0\x02ahi";
    let stranger = node.dialled();
    node.bytes(stranger, light);
    assert!(node.said(client).is_empty());

    let member = plays(&mut node, &golden, 2);
    assert_ne!(Packet::read(&node.said(member)[0]).unwrap().flags.bits() & 2048, 0, "the header is offered");
    light.chunks(5).for_each(|piece| node.bytes(member, piece));
    assert_eq!(node.said(client).concat(), b"*3\r\n$7\r\nmessage\r\n$1\r\na\r\n$2\r\nhi\r\n");
    assert!(node.closed.is_empty());

    // No other type may be that short.
    let mut ping = *light;
    ping[13] = 0;
    node.bytes(member, &ping);
    assert_eq!(node.closed, [member]);
}
