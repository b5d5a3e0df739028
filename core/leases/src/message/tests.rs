use core::net::{IpAddr, Ipv4Addr};

use proptest::prelude::*;
use proptest::sample::Index;

use super::*;

fn term() -> impl Strategy<Value = Term> {
    (0..9_u64, member(), any::<u64>()).prop_map(|(number, leader, life)| Term { number, leader, life })
}

fn member() -> impl Strategy<Value = Member> {
    (0..9_u32).prop_map(Member)
}

/// Neighbours, and any others.
fn addresses() -> impl Strategy<Value = Addresses> {
    let near = any::<u8>().prop_map(|last| IpAddr::from([10, 0, last / 128, last]));
    // An IPv4 address written as an IPv6 one is the same address.
    let one = prop_oneof![9 => near, 1 => any::<IpAddr>().prop_map(|address| address.to_canonical())];
    proptest::collection::vec(one, 0..90).prop_map(Addresses::from_iter)
}

fn members() -> impl Strategy<Value = Members> {
    any::<[u64; 4]>().prop_map(Members)
}

fn report() -> impl Strategy<Value = Report> {
    let lists = (addresses(), addresses(), addresses()).prop_map(|(holds, leaving, offers)| Lists {
        coming: holds.clone(),
        refused: offers.iter().copied().filter(|one| !leaving.contains(one)).collect(),
        useless: offers.iter().copied().filter(|one| leaving.contains(one) && one.is_ipv4()).collect(),
        cut_off: offers.iter().copied().filter(|one| leaving.contains(one) && one.is_ipv6()).collect(),
        failed: leaving.clone(),
        wants: holds.clone(),
        checks: (0..).zip(&offers).map(|(name, address)| (name, address.is_ipv4())).collect(),
        holds,
        leaving,
        offers,
    });
    let own = (any::<u64>(), any::<u64>(), any::<u64>(), any::<bool>(), any::<bool>());
    (own, members(), members(), lists).prop_map(|(own, hears, reaches, lists)| {
        let (life, order, word, leased, says) = own;
        let (digest, lists) = (lists.digest(), says.then(|| Arc::new(lists)));
        Report { life, order, leased, hears, reaches, word, digest, lists }
    })
}

fn message() -> impl Strategy<Value = Message> {
    let small =
        (any::<[u64; 3]>(), any::<u32>(), any::<bool>(), term(), member(), proptest::option::of(member()));
    (small, report(), members(), addresses(), any::<Index>()).prop_map(
        |(small, report, shuns, addresses, kind)| {
            let ([number, life, other], reaches, real, term, of, successor) = small;
            let all = [
                Message::Heartbeat { number, asks: Duration(other), term, report: report.clone(), shuns },
                Message::Answer { number, life, term, knows: other },
                Message::Over { life },
                Message::HasEnded { of, number, term, lasts: Duration(other) },
                Message::Ended { of, number, term },
                Message::Candidate { term, real, reaches },
                Message::Vote { term, real, report },
                Message::Resigned { term, successor },
                Message::ServedElsewhere { by_sender: real },
                Message::Gone { of, life, term },
                Message::Order { term, life, answers: other, number, addresses },
            ];
            kind.get(&all).clone()
        },
    )
}

proptest! {
    #[test]
    fn messages_read_back_as_written(message in message(), voters: u64, more: Vec<u8>) {
        let mut datagram = Vec::new();
        message.encode(Member(3), voters, &mut datagram);
        let said = Envelope { from: Member(3), voters, message };
        prop_assert_eq!(Message::decode(&datagram), Ok(said.clone()));
        // A later version may say more.
        let whole = datagram.len();
        datagram.extend(more);
        prop_assert_eq!(Message::decode(&datagram), Ok(said));
        datagram.truncate(whole - 1);
        prop_assert!(Message::decode(&datagram).is_err());
    }

    #[test]
    fn any_datagram_is_read_or_refused(bytes: Vec<u8>, version in 1..4_u32, kind in 0..13_u32) {
        let mut datagram = Vec::new();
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
    assert_eq!(*Lists::decode(&bytes).unwrap().1, lists);
}

/// A datagram of version 1 from node 3.
fn version_1(voters: u64, kind: u32, fields: &[u8]) -> Vec<u8> {
    [b"AELS\x01\0\0\0\x03\0\0\0", &voters.to_le_bytes()[..], &kind.to_le_bytes(), fields].concat()
}

/// The fields of a heartbeat of version 1 that holds so many addresses, and neither releases nor offers any.
fn heartbeat_fields(held: u8) -> Vec<u8> {
    [&[7; 52][..], &[held, 0, 0, 0], &[9; 16].repeat(held.into()), &[0; 8]].concat()
}

#[test]
fn the_warning_of_a_pair_is_decoded_in_version_1() {
    let message = Message::ServedElsewhere { by_sender: true };
    let decoded = Message::decode(&version_1(0, 11, &[1, 0, 0, 0]));
    assert_eq!(decoded, Ok(Envelope { from: Member(3), voters: 0, message }));
}

#[test]
fn a_heartbeat_of_version_1_is_recognised_but_not_decoded() {
    for (held, serves) in [(0, false), (2, true)] {
        let datagram = version_1(5, 1, &heartbeat_fields(held));
        assert_eq!(ObsoleteHeartbeat::recognise(&datagram), Some(ObsoleteHeartbeat { voters: 5, serves }));
        assert!(Message::decode(&datagram).is_err());
    }
}

#[test]
fn the_probe_for_a_silent_partner_is_not_obsolete() {
    assert_eq!(ObsoleteHeartbeat::recognise(&version_1(0, 1, &heartbeat_fields(1))), None);
}
