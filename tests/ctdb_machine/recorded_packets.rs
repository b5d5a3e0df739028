//! Recorded bytes of a real ctdbd drive the machine, not only the codec: every question is answered
//! as it was, nothing well-formed costs a link, and nothing at all costs a node its life.
//!
//! A question between nodes arrives on the link of the node that asked it, unchanged, in a cluster of
//! its own; those of clients come one after the other from one client, as they were recorded.

use std::mem::discriminant;

use crate::captured_packets;
use crate::test_cluster::client::Client;
use crate::test_cluster::{PATIENCE, SECOND, TestCluster};
use serde_json::Value;
use standin_core::host::ScriptEnd;
use standin_ctdb::config::Config;
use standin_ctdb::notice::Notice;
use standin_ctdb::types::{ControlFlags, Opcode, Pnn, SrvId};
use standin_ctdb::wire::{Body, ControlReply, ControlRequest, Pdu};

/// The public addresses of the recording.
const PUBLIC: &str = "192.168.100.1/24 lo\n192.168.200.1/24 lo\n192.168.100.2/24 lo\n\
                      192.168.200.2/24 lo\n192.168.100.3/24 lo\n192.168.200.3/24 lo\n";
/// And its daemon's process.
const PID: u32 = 11_334;

/// The questions whose answer here is not the recorded one, and why.
const OTHERWISE: [(&str, &str); 17] = [
    ("PING.request", "so many clients it had"),
    ("PROCESS_EXISTS.request", "another process was its client"),
    ("CHECK_PID_SRVID.request", "another process was its client"),
    ("GET_DBMAP_with_dbs.request", "it keeps databases"),
    ("GET_NODEMAP_ipv6.request", "it had two nodes"),
    ("GET_PUBLIC_IPS_ipv6.request", "it had two addresses"),
    ("GET_PUBLIC_IP_INFO_ipv6.request", "it had an IPv6 address"),
    ("TCP_ADD_DELAYED_UPDATE_ipv6.request", "it had an IPv6 address"),
    ("GET_TCP_TICKLE_LIST_ipv6.request", "it had an IPv6 address"),
    ("n2n CTL GET_DBNAME", "it keeps databases"),
    ("n2n CTL SET_BAN_STATE", "a script answered, which knew no bans"),
    ("n2n CTL DB_PUSH_CONFIRM", "it keeps databases"),
    ("n2n CTL GET_IFACES two interfaces", "it had two"),
    ("n2n CTL ADD_PUBLIC_IP", "it had another interface"),
    ("n2n CTL DEL_PUBLIC_IP", "it had another address"),
    ("n2n CTL GET_NODEMAP ipv6 nodes", "it had two nodes"),
    ("n2n CTL GET_PUBLIC_IPS mixed", "it had two addresses"),
];
/// What was recorded in a recovery.
const IN_RECOVERY: [&str; 3] = ["n2n CTL GET_RECMODE", "n2n CTL SETVNNMAP", "n2n CTL GET_PUBLIC_IPS(avail)"];

/// One recorded packet.
struct Packet {
    name: String,
    /// `client->daemon`, `node2->node0`.
    direction: String,
    bytes: Vec<u8>,
}

impl Packet {
    fn pdu(&self) -> Pdu<'_> {
        Pdu::decode(&self.bytes).unwrap_or_else(|error| panic!("{}: {error}", self.name))
    }

    /// The control, if this is one.
    fn request(&self) -> Option<ControlRequest<'_>> {
        if let Body::ControlRequest(request) = self.pdu().body { Some(request) } else { None }
    }

    fn reply(&self) -> ControlReply<'_> {
        let Body::ControlReply(reply) = self.pdu().body else { panic!("{} is no reply", self.name) };
        reply
    }

    /// Puts it on its way in a cluster: on its node's link, or from this client.
    fn send(&self, cluster: &mut TestCluster, client: Option<Client>, bytes: &[u8]) {
        let header = self.pdu().header;
        match client {
            Some(client) => cluster.write(client, bytes),
            None => cluster.send_as(header.source.0, header.destination.0, bytes),
        }
    }
}

/// The recorded packets of one part.
fn recorded(part: &str) -> Vec<Packet> {
    let packet = |entry: &Value| {
        let text = |field: &str| entry[field].as_str().unwrap().to_owned();
        Packet { name: text("name"), direction: text("direction"), bytes: captured_packets::bytes(entry) }
    };
    captured_packets::of_ctdb(part).iter().map(packet).collect()
}

/// Three nodes that serve the recording's addresses.
fn settled() -> TestCluster {
    let mut cluster = TestCluster::settled_with(PUBLIC, &Config { pid: PID, ..Config::default() });
    cluster.wire.answers.clear();
    cluster.wire.said.clear();
    cluster.wire.notices.clear();
    cluster
}

/// No link was closed for it, and the node that got it, if one did, refused nothing.
fn assert_welcome(cluster: &TestCluster, name: &str, at: Option<Pnn>) {
    for (_, who, notice) in &cluster.wire.notices {
        let lost = matches!(notice, Notice::NodeDead { .. } | Notice::FrameRefused { .. });
        let refused = matches!(notice, Notice::ClientRefused { .. } | Notice::PacketRefused { .. });
        assert!(!(lost || refused && at == Some(*who)), "{name}: {who} noticed {notice}");
    }
    assert!(cluster.machines.iter().all(Option::is_some), "{name}: a node has ended");
}

/// An answer is as the recorded one: status, length and kind; or has a reason not to be.
fn compare(name: &str, opcode: Opcode, recorded: Option<&ControlReply<'_>>, found: &ControlReply<'_>) {
    let data = found.decode_data(opcode).unwrap_or_else(|error| panic!("{name}: {error}"));
    let Some(recorded) = recorded else { return };
    let kind = discriminant(&recorded.decode_data(opcode).unwrap());
    let wanted = (recorded.status, recorded.data.len(), kind);
    let same = (found.status, found.data.len(), discriminant(&data)) == wanted;
    let excuse = OTHERWISE.iter().find(|(other, _)| *other == name).map(|(_, why)| why);
    match excuse {
        Some(why) => assert!(!same, "{name}: it is as recorded, although {why}"),
        None => assert!(same, "{name}: {wanted:?} recorded, found {found:?}"),
    }
}

#[test]
fn every_recorded_question_of_a_client_is_answered_as_it_was() {
    let packets = recorded("client_daemon");
    let mut cluster = settled();
    let client = cluster.client(0);
    let mut answered = 0;
    for (at, packet) in packets.iter().enumerate() {
        if packet.direction != "client->daemon" {
            continue;
        }
        let name = &packet.name;
        packet.send(&mut cluster, Some(client), &packet.bytes);
        let Some(request) = packet.request() else { continue };
        let reqid = packet.pdu().header.reqid;
        let before = cluster.replies(client, reqid).len();
        assert!(
            cluster.run_until(PATIENCE, |cluster| cluster.replies(client, reqid).len() > before),
            "{name}"
        );
        let found = cluster.replies(client, reqid).pop().unwrap();
        let found = ControlReply { status: found.status, data: &found.data, error: found.error.as_bytes() };
        compare(name, request.opcode, Some(&packets[at + 1].reply()), &found);
        assert!(cluster.is_open(client), "{name}");
        answered += 1;
    }
    assert_eq!(answered, 54);
    // What it said to servers was answered too, whenever; the takeover run by the leader.
    cluster.run(2 * SECOND);
    let leader = cluster.leader().0.to_le_bytes().to_vec();
    let told = |packet: &Packet| match packet.pdu().body {
        Body::Message(message) if packet.name == "MESSAGE_takeover_run.answer0" => {
            Some((message.srvid, leader.clone()))
        }
        Body::Message(message) if packet.name.ends_with(".answer0") => {
            Some((message.srvid, message.data.to_vec()))
        }
        Body::Keepalive(_) | Body::ControlRequest(_) | Body::ControlReply(_) => None,
        Body::Message(_) | Body::Tunnel(_) | Body::Other { .. } => None,
    };
    let mut wanted: Vec<_> = packets.iter().filter_map(told).collect();
    let mut heard = cluster.messages(client);
    heard.retain(|(srvid, _)| *srvid != SrvId::LEADER);
    wanted.sort();
    heard.sort();
    assert_eq!(heard, wanted);
    assert_welcome(&cluster, "all of them", None);
}

#[test]
fn every_recorded_question_between_nodes_is_answered_as_it_was() {
    let packets = recorded("node_node");
    let by_name = |name: &str| packets.iter().find(|packet| packet.name == name);
    let fresh = settled();
    let mut answered = 0;
    for packet in &packets {
        let name = packet.name.as_str();
        let header = packet.pdu().header;
        let (asker, asked) = (header.source, header.destination);
        let mut cluster = fresh.clone();
        if IN_RECOVERY.contains(&name) {
            let mut mode = by_name("n2n CTL SET_RECMODE").unwrap().bytes.clone();
            // Another number, so that its answer is not taken for the one that is waited for.
            mode[28] ^= 1;
            cluster.send_as(2, 0, &mode);
        }
        if name.ends_with("failing script") {
            cluster.hosts[asked.0 as usize].script = Some(|_| ScriptEnd::Failed(1));
        }
        packet.send(&mut cluster, None, &packet.bytes);
        let Some(request) = packet.request() else {
            cluster.run(SECOND);
            if !matches!(packet.pdu().body, Body::ControlReply(_)) {
                assert_welcome(&cluster, name, Some(asked));
            }
            continue;
        };
        let answers = |cluster: &TestCluster| -> Vec<Vec<u8>> {
            let ours = |bytes: &[u8]| {
                let found = Pdu::decode(bytes).unwrap().header;
                (found.source, found.destination, found.reqid) == (asked, asker, header.reqid)
            };
            let arrived = cluster.wire.answers.iter().filter(|(at, bytes)| *at == asker.0 && ours(bytes));
            arrived.map(|(_, bytes)| bytes.clone()).collect()
        };
        let silent = request.flags.contains(ControlFlags::NOREPLY);
        cluster.run_until(if silent { SECOND } else { PATIENCE }, |cluster| !answers(cluster).is_empty());
        cluster.run(SECOND / 10);
        assert_welcome(&cluster, name, Some(asked));
        let found = answers(&cluster);
        assert_eq!(found.len(), usize::from(!silent), "{name}");
        if let [found] = found.as_slice() {
            let Body::ControlReply(found) = Pdu::decode(found).unwrap().body else { panic!("{name}") };
            let recorded = by_name(&name.replace(" CTL ", " REPLY "));
            compare(name, request.opcode, recorded.map(Packet::reply).as_ref(), &found);
            answered += 1;
        }
    }
    assert_eq!(answered, 44);
}

/// Every packet cut short at every length, once with a length that fits, once with itself behind; and with every byte
/// of its headers another. Of what is long and all alike, not every length is tried.
fn spoilt(packet: &Packet) -> Vec<Vec<u8>> {
    let whole = &packet.bytes;
    let mut all = Vec::new();
    for length in (0..whole.len()).filter(|length| *length < 64 || length % 29 == 0) {
        let cut = &whole[..length];
        all.push([cut, whole].concat());
        if length >= 4 {
            let mut short = cut.to_vec();
            short[..4].copy_from_slice(&(length as u32).to_le_bytes());
            all.push(short);
        }
    }
    for at in 0..whole.len().min(64) {
        for flip in [0x01, 0xff] {
            let mut other = whole.clone();
            other[at] ^= flip;
            all.push(other);
        }
    }
    all
}

#[test]
fn no_recorded_packet_spoilt_anywhere_breaks_a_machine() {
    let mut fresh = settled();
    fresh.wire.nonsense = true;
    for part in ["node_node", "client_daemon"] {
        for packet in recorded(part) {
            if packet.direction == "daemon->client" {
                continue;
            }
            for bytes in spoilt(&packet) {
                let mut cluster = fresh.clone();
                let client = (part == "client_daemon").then(|| cluster.client(0));
                packet.send(&mut cluster, client, &bytes);
                cluster.run(SECOND / 100);
            }
        }
    }
}
