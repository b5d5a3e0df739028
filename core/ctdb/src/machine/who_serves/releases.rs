//! Which other nodes have yet to finish `releaseip` for an address.
//!
//! After a heartbeat, its sender appends the addresses whose `releaseip` is queued or running. So the heartbeat that
//! lets the leader assign an address elsewhere already names it. Nodes of 0.8.0 send no such list, and ignore it.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::{Reader, Writer};
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::{put_addresses, take_addresses};
use standin_leases::message::{Addresses, Lists, Message, Report};

use crate::types::Pnn;

/// Ends a datagram that has the list, after the list's length. The list is read from the end, because the lease
/// protocol does not tell where its own message ends.
const MARK: &[u8] = b"RELEASIP";
/// The longest list in bytes. It fits into a datagram beside the longest lists of a heartbeat.
const ROOM: usize = 1_000;

/// The addresses whose `releaseip` is queued or running on a node.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Releasing {
    Only(Addresses),
    /// The list does not fit, or cannot be read.
    All,
}

impl Releasing {
    /// The bytes that follow a heartbeat: none if there is no such address.
    pub(super) fn encode(addresses: &Addresses) -> Vec<u8> {
        let mut bytes = Vec::new();
        if addresses.is_empty() {
            return bytes;
        }

        put_addresses(&mut Writer::new(&mut bytes), addresses);
        if bytes.len() > ROOM {
            bytes.clear();
        }
        bytes.extend((bytes.len() as u16).to_le_bytes());
        bytes.extend(MARK);
        bytes
    }

    /// Reads the end of a datagram.
    pub(super) fn decode(datagram: &[u8]) -> Self {
        let Some((rest, length)) = datagram.strip_suffix(MARK).and_then(<[u8]>::split_last_chunk) else {
            return Self::Only(Addresses::new());
        };
        let start = rest.len().saturating_sub(u16::from_le_bytes(*length).into());
        take_addresses(&mut Reader::new(&rest[start..])).map_or(Self::All, Self::Only)
    }

    fn contains(&self, address: IpAddr) -> bool {
        match self {
            Self::Only(addresses) => addresses.contains(&address),
            Self::All => true,
        }
    }
}

/// The newest heartbeat of another node.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Heartbeat {
    incarnation: u64,
    number: u64,
    /// Its sender counts as silent from then on. That is before its grants expire, so a failover does not wait.
    valid_until: Instant,
    /// `None` if it named them by a digest that is not known.
    #[cfg_attr(feature = "serde", serde(with = "standin_leases::serde_as::optional_lists"))]
    lists: Option<Arc<Lists>>,
    releasing: Releasing,
}

impl Heartbeat {
    /// The leader's assignment can overtake the heartbeat that reports the release, so an address that is still listed
    /// as held counts too.
    fn has_yet_to_release(&self, address: IpAddr) -> bool {
        let lists_it = |lists: &Lists| lists.holds.contains(&address) || lists.leaving.contains(&address);
        self.releasing.contains(address) || self.lists.as_deref().is_some_and(lists_it)
    }
}

/// What the other nodes have last reported of their releases.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct PeerReleases(SortedMap<Pnn, Heartbeat>);

impl PeerReleases {
    /// Stores a message if it is a node's newest heartbeat. `known` is that node's previous report, and `lease` the
    /// length of this node's lease.
    pub(super) fn record(
        &mut self,
        now: Instant,
        from: Pnn,
        message: &Message,
        releasing: Releasing,
        known: Option<&Report>,
        lease: Duration,
    ) {
        let Message::Heartbeat { number, requested: asks, report, .. } = message else { return };
        if let Some(last) = self.0.get(&from)
            && now < last.valid_until
            && (report.incarnation, *number) <= (last.incarnation, last.number)
        {
            return;
        }

        let known = known.filter(|known| known.digest == report.digest);
        let heartbeat = Heartbeat {
            incarnation: report.incarnation,
            number: *number,
            valid_until: now + lease.min(*asks),
            lists: report.lists.clone().or_else(|| known?.lists.clone()),
            releasing,
        };
        self.0.insert(from, heartbeat);
    }

    /// A node that is heard, and has yet to finish `releaseip` for an address.
    pub(super) fn awaited(&self, now: Instant, address: IpAddr) -> Option<Pnn> {
        let mut heard = self.0.iter().filter(|(_, heartbeat)| now < heartbeat.valid_until);
        heard.find(|(_, heartbeat)| heartbeat.has_yet_to_release(address)).map(|(pnn, _)| *pnn)
    }
}

#[cfg(test)]
mod tests {
    use core::net::Ipv6Addr;

    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
    use standin_leases::message::Term;
    use standin_leases::{Member, Members};

    use super::*;

    const ADDRESS: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(192, 0, 2, 10));
    const LEASE: Duration = Duration::from_millis(380);

    fn heartbeat(number: u64, holds: &[IpAddr]) -> Message {
        let lists = Lists { holds: holds.iter().copied().collect(), ..Lists::default() };
        let report = Report { digest: lists.digest(), lists: Some(Arc::new(lists)), ..Report::default() };
        Message::Heartbeat {
            number,
            requested: LEASE,
            term: Term::default(),
            report,
            excluded: Members::default(),
        }
    }

    fn only(addresses: &[IpAddr]) -> Releasing {
        Releasing::Only(addresses.iter().copied().collect())
    }

    fn hear(peers: &mut PeerReleases, message: &Message, releasing: &[IpAddr]) {
        peers.record(Instant::START, Pnn(1), message, only(releasing), None, LEASE);
    }

    #[test]
    fn a_node_without_such_events_appends_nothing() {
        assert_eq!(Releasing::encode(&Addresses::new()), [0_u8; 0]);
    }

    #[test]
    fn the_format_is_frozen() {
        let bytes = Releasing::encode(&[ADDRESS].into_iter().collect());
        assert_eq!(bytes, b"\x01\0\0\0\x04\xc0\0\x02\0\x0a\x0a\0RELEASIP");
    }

    #[test]
    fn a_long_list_means_all() {
        let many = (1..100).map(|block| Ipv6Addr::new(0x2001, block, 0, 0, 0, 0, 0, 1).into()).collect();
        let bytes = Releasing::encode(&many);
        assert_eq!(bytes, b"\0\0RELEASIP");
        assert_eq!(Releasing::decode(&bytes), Releasing::All);
    }

    #[test]
    fn a_node_that_still_reports_an_address_as_held_is_awaited() {
        let mut peers = PeerReleases::default();
        hear(&mut peers, &heartbeat(1, &[ADDRESS]), &[]);
        assert_eq!(peers.awaited(Instant::START, ADDRESS), Some(Pnn(1)));
    }

    #[test]
    fn a_release_without_a_list_ends_the_wait() {
        let mut peers = PeerReleases::default();
        hear(&mut peers, &heartbeat(1, &[ADDRESS]), &[]);
        hear(&mut peers, &heartbeat(2, &[]), &[]);
        assert_eq!(peers.awaited(Instant::START, ADDRESS), None);
    }

    #[test]
    fn an_overtaken_heartbeat_does_not_end_the_wait() {
        let mut peers = PeerReleases::default();
        hear(&mut peers, &heartbeat(3, &[]), &[ADDRESS]);
        hear(&mut peers, &heartbeat(1, &[]), &[]);
        assert_eq!(peers.awaited(Instant::START, ADDRESS), Some(Pnn(1)));
    }

    #[test]
    fn a_silent_node_is_not_awaited() {
        let mut peers = PeerReleases::default();
        hear(&mut peers, &heartbeat(1, &[]), &[ADDRESS]);
        assert_eq!(peers.awaited(Instant::START + LEASE, ADDRESS), None);
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(64)
        })]

        #[test]
        fn the_list_and_its_heartbeat_are_both_read(addresses in prop::collection::vec(any::<IpAddr>(), 0..5)) {
            let addresses: Addresses = addresses.iter().map(IpAddr::to_canonical).collect();
            let message = heartbeat(1, &[ADDRESS]);
            let mut datagram = Vec::new();
            message.encode(Member(1), 7, &mut datagram);
            datagram.extend(Releasing::encode(&addresses));

            prop_assert_eq!(Message::decode(&datagram).unwrap().message, message);
            prop_assert_eq!(Releasing::decode(&datagram), Releasing::Only(addresses));
        }

        #[test]
        fn a_damaged_list_still_reports_a_release(bytes in prop::collection::vec(any::<u8>(), 2..60)) {
            prop_assert_ne!(Releasing::decode(&[&bytes, MARK].concat()), only(&[]));
        }
    }
}
