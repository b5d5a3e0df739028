use alloc::vec;
use core::net::{IpAddr, Ipv4Addr};

use proptest::prelude::*;

use super::*;

fn term() -> impl Strategy<Value = Term> {
    (0..9_u64, 0..9_u32, any::<u64>()).prop_map(|(number, leader, life)| Term {
        number,
        leader: Member(leader),
        life,
    })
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
        refused: offers.clone(),
        failed: leaving.clone(),
        wants: holds.clone(),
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
    let member = || (0..9_u32).prop_map(Member);
    prop_oneof![
        (any::<u64>(), any::<u64>(), term(), report(), members()).prop_map(
            |(number, asks, term, report, shuns)| {
                Message::Heartbeat { number, asks: Duration(asks), term, report, shuns }
            }
        ),
        (any::<u64>(), any::<u64>(), term(), any::<u64>())
            .prop_map(|(number, life, term, knows)| Message::Answer { number, life, term, knows }),
        any::<u64>().prop_map(|life| Message::Over { life }),
        (member(), any::<u64>(), term(), any::<u64>()).prop_map(|(of, number, term, lasts)| {
            Message::HasEnded { of, number, term, lasts: Duration(lasts) }
        }),
        (member(), any::<u64>(), term()).prop_map(|(of, number, term)| Message::Ended { of, number, term }),
        (term(), any::<bool>(), any::<u32>()).prop_map(|(term, real, reaches)| Message::Candidate {
            term,
            real,
            reaches
        }),
        (term(), any::<bool>(), report()).prop_map(|(term, real, report)| Message::Vote {
            term,
            real,
            report
        }),
        (term(), proptest::option::of(member()))
            .prop_map(|(term, successor)| Message::Resigned { term, successor }),
        any::<bool>().prop_map(|by_sender| Message::ServedElsewhere { by_sender }),
        (member(), any::<u64>(), term()).prop_map(|(of, life, term)| Message::Gone { of, life, term }),
        (term(), any::<u64>(), any::<u64>(), any::<u64>(), addresses()).prop_map(
            |(term, life, answers, number, addresses)| Message::Order {
                term,
                life,
                answers,
                number,
                addresses
            }
        ),
    ]
}

proptest! {
    #[test]
    fn messages_read_back_as_written(message in message(), voters: u64, more: Vec<u8>) {
        let mut datagram = Vec::new();
        message.encode(Member(3), voters, &mut datagram);
        let said = Said { version: VERSION, from: Member(3), voters, message };
        prop_assert_eq!(Message::decode(&datagram), Ok(said.clone()));
        // A later version may say more.
        let whole = datagram.len();
        datagram.extend(more);
        prop_assert_eq!(Message::decode(&datagram), Ok(said));
        datagram.truncate(whole - 1);
        prop_assert!(Message::decode(&datagram).is_err());
    }

    #[test]
    fn version_1_reads_back_what_it_can_say(message in message(), voters: u64) {
        let mut datagram = Vec::new();
        message.encode_version_1(Member(3), voters, &mut datagram);
        let Ok(said) = Message::decode(&datagram) else { return Err(TestCaseError::fail("not read")) };
        prop_assert_eq!((said.version, said.from, said.voters), (version_1::VERSION, Member(3), voters));
        let mut again = Vec::new();
        said.message.encode_version_1(Member(3), voters, &mut again);
        prop_assert_eq!(again, datagram);
    }

    #[test]
    fn any_datagram_is_read_or_refused(bytes: Vec<u8>, version in 1..4_u32, kind in 0..13_u32) {
        let mut datagram = Vec::new();
        Writer::new(&mut datagram).all_u32_le([MAGIC, version, 0, 0, 0, kind]);
        datagram.extend(bytes);
        let _ = Message::decode(&datagram);
    }
}

#[test]
fn five_thousand_neighbours_fit_into_a_few_packets() {
    let first = u32::from(Ipv4Addr::new(10, 0, 0, 1));
    let offers: Addresses = (first..first + 5_000).map(|address| Ipv4Addr::from(address).into()).collect();
    let holds: Addresses = offers.iter().copied().step_by(3).collect();
    let lists = Lists { holds, offers, ..Lists::default() };
    let mut bytes = Vec::new();
    lists.encode(&mut Writer::new(&mut bytes));
    assert!(bytes.len() < 2_000, "{} bytes", bytes.len());
    assert_eq!(*Lists::decode(&bytes).unwrap().1, lists);
}
