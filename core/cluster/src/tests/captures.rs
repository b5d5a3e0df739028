//! This build decodes what real daemons of 0.8.0 have sent. The captures are never recorded again.
//!
//! The nodes are 10.89.0.1 and its successors. They have no key, and one virtual IP.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr};

use standin_leases::message::{Message, ObsoleteHeartbeat};

use crate::beacons::frame::{self, Mark};
use crate::transport::datagram;
use crate::transport::heartbeat::Trailer;
use crate::transport::obsolete::Sign;
use crate::transport::releases::Releases;

macro_rules! capture {
    ($name:literal) => {
        include_bytes!(concat!("../../../../tests/frozen/files/aa9f721d/captures/", $name))
    };
}

const VIRTUAL_IP: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 89, 1, 10));

/// The payloads of the Ethernet frames in a little-endian pcap file.
fn packets(capture: &[u8]) -> Vec<&[u8]> {
    const FILE_HEADER: usize = 24;
    const ETHERNET_HEADER: usize = 14;

    let mut packets = Vec::new();
    let mut rest = &capture[FILE_HEADER..];
    while let Some((header, records)) = rest.split_first_chunk::<16>() {
        let length = u32::from_le_bytes(*header.last_chunk().unwrap());
        let frame;
        (frame, rest) = records.split_at(length as usize);
        packets.push(&frame[ETHERNET_HEADER..]);
    }
    packets
}

/// The UDP payloads in a capture of IPv4 packets without options.
fn datagrams(capture: &[u8]) -> impl Iterator<Item = &[u8]> {
    const IP_AND_UDP_HEADERS: usize = 28;
    packets(capture).into_iter().map(|packet| &packet[IP_AND_UDP_HEADERS..])
}

/// Those in the current version of the lease protocol. Until 0.8.0 has heard a peer, it may send version 1 too.
fn current_datagrams(capture: &[u8]) -> impl Iterator<Item = &[u8]> {
    datagrams(capture).filter(|bytes| bytes[4..8] == 2_u32.to_le_bytes())
}

/// Asserts that so many nodes send heartbeats and grants, and that one of them holds the address.
#[track_caller]
fn assert_exchange(messages: impl Iterator<Item = (u32, Message)>, nodes: usize) {
    let mut senders = BTreeSet::new();
    let mut holders = BTreeSet::new();
    let mut has_grant = false;
    for (sender, message) in messages {
        has_grant |= matches!(message, Message::Grant { .. });
        if let Message::Heartbeat { report, .. } = &message {
            senders.insert(sender);
            if report.lists().holds.contains(&VIRTUAL_IP) {
                holders.insert(sender);
            }
        }
    }

    assert_eq!(senders.len(), nodes);
    assert!(has_grant);
    assert_eq!(holders.len(), 1);
}

/// Opens a datagram of a `standin.toml` cluster, and returns its sender and message.
fn open(bytes: &[u8]) -> (u32, Message) {
    let (envelope, counter, fields) = datagram::open(bytes).expect("an intact datagram");
    if matches!(envelope.message, Message::Heartbeat { .. }) {
        assert!(counter.is_some());
        assert!(Trailer::of(fields).is_some());
        assert!(Releases::of(Trailer::tagged(fields)).is_some(), "its sender would count as obsolete");
    }
    (envelope.from.0, envelope.message)
}

#[test]
fn the_heartbeats_of_a_pair_are_decoded() {
    assert_exchange(current_datagrams(capture!("pair-heartbeats.pcap")).map(open), 2);
}

#[test]
fn the_heartbeats_of_three_nodes_are_decoded() {
    assert_exchange(current_datagrams(capture!("three-nodes.pcap")).map(open), 3);
}

#[test]
fn the_beacons_of_a_pair_are_decoded() {
    let mut held = BTreeSet::new();
    for packet in packets(capture!("pair-beacons.pcap")) {
        let (_, sections) = frame::decode(packet).expect("an intact beacon");
        for (mark, addresses) in sections {
            if matches!(mark, Mark::Held(_)) {
                held.extend(addresses);
            }
        }
    }
    assert_eq!(held, [VIRTUAL_IP].into());
}

#[test]
fn the_heartbeats_of_ctdb_mode_are_decoded() {
    let decode = |bytes| {
        let envelope = Message::decode(bytes).expect("an intact datagram");
        (envelope.from.0, envelope.message)
    };
    assert_exchange(current_datagrams(capture!("ctdb-quorum.pcap")).map(decode), 3);
}

/// The pair answers the heartbeats of a third node, whose nodes file is longer. It does so only in version 1.
#[test]
fn the_answer_of_a_pair_in_ctdb_mode_is_decoded() {
    let mut decoded = datagrams(capture!("ctdb-beside-a-pair.pcap")).flat_map(Message::decode);
    assert!(decoded.any(|envelope| envelope.message == Message::ServedElsewhere { by_sender: true }));
}

#[test]
fn no_datagram_of_a_cluster_is_a_sign_of_an_obsolete_release() {
    for bytes in datagrams(capture!("pair-heartbeats.pcap")).chain(datagrams(capture!("three-nodes.pcap"))) {
        assert_eq!(Sign::of_datagram(bytes), None);
    }
}

#[test]
fn ctdb_mode_is_told_from_an_obsolete_release() {
    let signs: Vec<Sign> =
        current_datagrams(capture!("ctdb-quorum.pcap")).filter_map(Sign::of_datagram).collect();
    assert!(signs.contains(&Sign::CtdbMode { serves: true }));
    assert!(signs.iter().all(|sign| matches!(sign, Sign::CtdbMode { .. })), "{signs:?}");
}

/// CTDB mode sends them beside those of version 2.
#[test]
fn heartbeats_of_version_1_are_recognised() {
    let all = || datagrams(capture!("ctdb-beside-a-pair.pcap"));
    let lists: BTreeSet<u64> = all().flat_map(Message::decode).map(|envelope| envelope.voters).collect();
    let heartbeats: Vec<_> = all().filter_map(ObsoleteHeartbeat::recognise).collect();
    assert!(!heartbeats.is_empty());
    for heartbeat in heartbeats {
        assert!(lists.contains(&heartbeat.voters));
        assert!(!heartbeat.serves, "the third node waits for the pair");
    }
}
