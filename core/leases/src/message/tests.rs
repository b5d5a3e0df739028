//! Tests of the wire format: random messages survive encoding, arbitrary bytes cause no panic, and version 1 is recognised.
//!
//! The format is in `wire.rs`, that of the address lists in `lists.rs`, and the reader for version 1 in `obsolete.rs`.

use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr};

use proptest::prelude::*;
use proptest::sample::Index;
use standin_base::bytes::Writer;

use super::wire::{MAGIC, OBSOLETE_VERSION, SERVED_ELSEWHERE, VERSION};
use super::*;

/// The sender of all datagrams in these tests.
const SENDER: Member = Member(3);

fn member() -> impl Strategy<Value = Member> {
    (0..9_u32).prop_map(Member)
}

fn members() -> impl Strategy<Value = Members> {
    any::<[u64; 4]>().prop_map(Members)
}

/// Mostly adjacent addresses, which share a block on the wire, and a few arbitrary ones.
fn addresses() -> impl Strategy<Value = Addresses> {
    let adjacent = any::<u8>().prop_map(|last| IpAddr::from([10, 0, last / 128, last]));
    // The decoder turns an IPv4-mapped IPv6 address into the IPv4 address.
    let arbitrary = any::<IpAddr>().prop_map(|address| address.to_canonical());
    let address = prop_oneof![9 => adjacent, 1 => arbitrary];
    proptest::collection::vec(address, 0..90).prop_map(Addresses::from_iter)
}

prop_compose! {
    fn term()(number in 0..9_u64, leader in member(), incarnation in any::<u64>()) -> Term {
        Term { number, leader, incarnation }
    }
}

prop_compose! {
    /// Lists that the format can express: `coming` is a subset of `holds`, and the three lowest ranks are disjoint.
    fn lists()(holds in addresses(), leaving in addresses(), offers in addresses()) -> Lists {
        // The lists are derived from three random sets. `refused`, `useless` and `cut_off` are the three lowest ranks.
        let refused = offers.iter().copied().filter(|address| !leaving.contains(address)).collect();
        let not_refused = offers.iter().copied().filter(|address| leaving.contains(address));
        let useless = not_refused.clone().filter(IpAddr::is_ipv4).collect();
        let cut_off = not_refused.filter(IpAddr::is_ipv6).collect();
        Lists {
            coming: holds.clone(),
            refused,
            useless,
            cut_off,
            failed: leaving.clone(),
            wants: holds.clone(),
            checks: (0..).zip(&offers).map(|(name, address)| (name, address.is_ipv4())).collect(),
            holds,
            leaving,
            offers,
        }
    }
}

prop_compose! {
    fn report()(
        incarnation in any::<u64>(),
        assignment in any::<u64>(),
        flags in any::<u64>(),
        leased in any::<bool>(),
        hears in members(),
        reaches in members(),
        lists in lists(),
        includes_lists in any::<bool>(),
    ) -> Report {
        let digest = lists.digest();
        let lists = includes_lists.then(|| Arc::new(lists));
        Report { incarnation, assignment, leased, hears, reaches, flags, digest, lists }
    }
}

prop_compose! {
    /// A message of any kind, except the two that change the node list.
    fn message()(
        [number, incarnation, other_number] in any::<[u64; 3]>(),
        reaches in any::<u32>(),
        flag in any::<bool>(),
        term in term(),
        node in member(),
        successor in proptest::option::of(member()),
        report in report(),
        excluded in members(),
        addresses in addresses(),
        kind in any::<Index>(),
    ) -> Message {
        let duration = Duration(other_number);
        let one_of_each_kind = [
            Message::Heartbeat { number, requested: duration, term, report: report.clone(), excluded },
            Message::Grant { number, incarnation, term, known_digest: other_number },
            Message::Revoked { incarnation },
            Message::ExpiryQuery { node, number, term, validity: duration },
            Message::ExpiryConfirmation { node, number, term },
            Message::Candidate { term, is_binding: flag, reaches },
            Message::Vote { term, is_binding: flag, report },
            Message::Resigned { term, successor },
            Message::ServedElsewhere { by_sender: flag },
            Message::Revocation { node, incarnation, term },
            Message::Assignment { term, incarnation, granted_heartbeat: other_number, number, addresses },
        ];
        kind.get(&one_of_each_kind).clone()
    }
}

fn encode(message: &Message, voters: u64) -> Vec<u8> {
    let mut datagram = Vec::new();
    message.encode(SENDER, voters, &mut datagram);
    datagram
}

proptest! {
    #[test]
    fn messages_read_back_as_written(message in message(), voters: u64) {
        let datagram = encode(&message, voters);
        prop_assert_eq!(Message::decode(&datagram), Ok(Envelope { from: SENDER, voters, message }));
    }

    #[test]
    fn the_fields_of_a_later_release_are_ignored(message in message(), voters: u64, appended: Vec<u8>) {
        let mut datagram = encode(&message, voters);
        datagram.extend(appended);
        prop_assert_eq!(Message::decode(&datagram), Ok(Envelope { from: SENDER, voters, message }));
    }

    #[test]
    fn a_truncated_datagram_is_refused(message in message(), voters: u64) {
        let mut datagram = encode(&message, voters);
        datagram.pop();
        prop_assert!(Message::decode(&datagram).is_err());
    }

    #[test]
    fn any_datagram_is_read_or_refused(bytes: Vec<u8>, version in 1..4_u32, kind in 0..13_u32) {
        let mut datagram = Vec::new();
        // The three zeros are the sender and the two halves of the voter list's identifier.
        Writer::new(&mut datagram).all_u32_le([MAGIC, version, 0, 0, 0, kind]);
        datagram.extend(bytes);

        if let Ok(envelope) = Message::decode(&datagram) {
            let is_warning = matches!(envelope.message, Message::ServedElsewhere { .. });
            prop_assert!(version == VERSION || (version == OBSOLETE_VERSION && is_warning));
        }
    }
}

#[test]
fn five_thousand_neighbours_fit_into_a_few_packets() {
    let first = u32::from(Ipv4Addr::new(10, 0, 0, 1));
    let offers: Addresses = (first..first + 5_000).map(|address| Ipv4Addr::from(address).into()).collect();
    let holds: Addresses = offers.iter().copied().step_by(3).collect();
    let lists = Lists { holds, offers, ..Lists::default() };

    let bytes = lists.to_bytes();
    assert!(bytes.len() < 2_000, "{} bytes", bytes.len());
    assert_eq!(*Lists::decode(&bytes).unwrap().lists, lists);
}

/// A datagram of version 1 from [`SENDER`].
fn version_1(voters: u64, kind: u32, fields: &[u8]) -> Vec<u8> {
    // The literal is the magic, version 1 and sender 3, each as a little-endian u32.
    [b"AELS\x01\0\0\0\x03\0\0\0", &voters.to_le_bytes()[..], &kind.to_le_bytes(), fields].concat()
}

/// A heartbeat of version 1 whose sender holds `held` addresses, and neither releases nor offers any.
fn version_1_heartbeat(voters: u64, held: u8) -> Vec<u8> {
    let mut fields = Vec::new();
    // The fields that nobody reads (`SKIPPED_BYTES`), the number of held addresses, those addresses of 16 bytes each, and two
    // empty lists. The values 7 and 9 are arbitrary.
    fields.extend([7; 52]);
    fields.extend([held, 0, 0, 0]);
    fields.extend([9; 16].repeat(held.into()));
    fields.extend([0; 8]);
    version_1(voters, 1, &fields)
}

#[test]
fn the_warning_of_a_pair_is_decoded_in_version_1() {
    let message = Message::ServedElsewhere { by_sender: true };
    let decoded = Message::decode(&version_1(0, SERVED_ELSEWHERE, &[1, 0, 0, 0]));
    assert_eq!(decoded, Ok(Envelope { from: SENDER, voters: 0, message }));
}

#[test]
fn a_heartbeat_of_version_1_is_recognised_but_not_decoded() {
    for (held, serves) in [(0, false), (2, true)] {
        let datagram = version_1_heartbeat(5, held);
        assert_eq!(ObsoleteHeartbeat::recognise(&datagram), Some(ObsoleteHeartbeat { voters: 5, serves }));
        assert!(Message::decode(&datagram).is_err());
    }
}

#[test]
fn the_probe_for_a_silent_partner_is_not_obsolete() {
    assert_eq!(ObsoleteHeartbeat::recognise(&version_1_heartbeat(0, 1)), None);
}
