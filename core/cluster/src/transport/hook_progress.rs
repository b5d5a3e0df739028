//! Heartbeats name the addresses whose service their sender is still demoting or promoting.
//!
//! The next holder's promotion waits for the first list. The second one is only shown in the status.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::{Reader, Writer};
use standin_base::time::Instant;
use standin_leases::Member;
use standin_leases::lists::{Addresses, put_addresses, take_addresses};

use super::datagram;
use super::peers::Peers;

const DEMOTING_TAG: u8 = 18;
const PROMOTING_TAG: u8 = 19;
/// The most bytes that both lists take together.
const ROOM: usize = 64;
/// The tags and lengths of both fields.
const HEADERS: usize = 4;

/// The addresses in one field.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) enum Listed {
    #[default]
    Nothing,
    Only(Addresses),
    /// The list does not fit, so the field is empty.
    All,
}

impl Listed {
    /// The demotions, as a heartbeat would name them.
    pub(crate) fn demotions(addresses: impl Iterator<Item = IpAddr>) -> Self {
        Self::within(ROOM, addresses)
    }

    fn within(room: usize, addresses: impl Iterator<Item = IpAddr>) -> Self {
        let mut listed = Addresses::new();
        for address in addresses {
            listed.insert(address);
            // Each takes at least one byte.
            if listed.len() > room {
                return Self::All;
            }
        }
        if listed.is_empty() {
            return Self::Nothing;
        }

        let field = Self::Only(listed);
        if field.value().len() <= room { field } else { Self::All }
    }

    fn value(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        if let Self::Only(addresses) = self {
            put_addresses(&mut Writer::new(&mut bytes), addresses);
        }
        bytes
    }

    fn put_field(&self, tag: u8, fields: &mut Vec<u8>) {
        if *self != Self::Nothing {
            datagram::put_field(fields, tag, &self.value());
        }
    }

    /// A list that cannot be read means all, like an empty field.
    fn of(fields: &[u8], tag: u8) -> Self {
        let Some(value) = datagram::field(fields, tag) else { return Self::Nothing };
        take_addresses(&mut Reader::new(value)).map_or(Self::All, Self::Only)
    }

    pub(crate) fn contains(&self, address: IpAddr) -> bool {
        match self {
            Self::Nothing => false,
            Self::Only(addresses) => addresses.contains(&address),
            Self::All => true,
        }
    }
}

/// What one heartbeat reports of its sender's hooks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct HookProgress {
    demoting: Listed,
    pub(crate) promoting: Listed,
}

impl HookProgress {
    /// The report for a heartbeat that has `room` for so many more bytes.
    pub(crate) fn new(
        room: usize,
        demoting: impl Iterator<Item = IpAddr>,
        promoting: impl Iterator<Item = IpAddr>,
    ) -> Self {
        let room = room.saturating_sub(HEADERS).min(ROOM);
        let demoting = Listed::within(room, demoting);
        let promoting = Listed::within(room - demoting.value().len(), promoting);
        Self { demoting, promoting }
    }

    pub(crate) fn put_fields(&self, fields: &mut Vec<u8>) {
        self.demoting.put_field(DEMOTING_TAG, fields);
        self.promoting.put_field(PROMOTING_TAG, fields);
    }

    /// Reads a heartbeat's tagged fields.
    pub(super) fn of(fields: &[u8]) -> Self {
        Self { demoting: Listed::of(fields, DEMOTING_TAG), promoting: Listed::of(fields, PROMOTING_TAG) }
    }
}

impl Peers {
    /// The peers that are heard, and whose service for an address may still be promoted.
    pub(crate) fn yet_to_demote(&self, now: Instant, address: IpAddr) -> impl Iterator<Item = Member> {
        let heard = self.iter().map(|(_, peer)| peer).filter(|peer| peer.up);
        let found = heard.filter(move |peer| {
            // A failover must not wait for the lists of a holder that has fallen silent, but does not count as down yet.
            let are_lists_recent = peer.heard.is_some_and(|last| now.since(last) < peer.requested);
            let has_address = peer.lists.holds.contains(&address) || peer.lists.leaving.contains(&address);
            (are_lists_recent && has_address) || peer.hooks.demoting.contains(address)
        });
        found.map(|peer| peer.member)
    }

    /// The peers that are heard, and report any demotion.
    pub(crate) fn demoting(&self) -> impl Iterator<Item = IpAddr> {
        let found = self.iter().filter(|(_, peer)| peer.up && peer.hooks.demoting != Listed::Nothing);
        found.map(|(address, _)| address)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::testing::host;

    fn fields_of(demoting: &[IpAddr], promoting: &[IpAddr]) -> Vec<u8> {
        let mut fields = Vec::new();
        HookProgress::new(50, demoting.iter().copied(), promoting.iter().copied()).put_fields(&mut fields);
        fields
    }

    #[test]
    fn a_node_without_such_hooks_sends_no_field() {
        assert_eq!(fields_of(&[], &[]), [0_u8; 0]);
    }

    #[test]
    fn the_format_is_frozen() {
        let address = IpAddr::from([192, 0, 2, 10]);
        assert_eq!(fields_of(&[address], &[]), [18, 10, 1, 0, 0, 0, 4, 192, 0, 2, 0, 10]);
    }

    #[test]
    fn a_long_list_means_all() {
        let many: Vec<IpAddr> = (1..100).map(host).collect();
        assert_eq!(fields_of(&many, &many), [18, 0, 19, 0]);
        assert!(HookProgress::of(&[18, 0]).demoting.contains(host(200)));
    }

    /// The configuration has no IPv4-mapped addresses.
    fn virtual_ip() -> impl Strategy<Value = IpAddr> {
        any::<IpAddr>().prop_map(|address| address.to_canonical())
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::with_cases(64)
        })]

        #[test]
        fn no_address_is_lost_and_the_fields_fit(lists in prop::array::uniform2(prop::collection::vec(virtual_ip(), 0..5))) {
            let [demoting, promoting] = lists;
            let fields = fields_of(&demoting, &promoting);
            prop_assert!(fields.len() <= 50);
            let read = HookProgress::of(&fields);
            prop_assert!(demoting.iter().all(|address| read.demoting.contains(*address)));
            prop_assert!(promoting.iter().all(|address| read.promoting.contains(*address)));
        }

        #[test]
        fn a_damaged_list_still_reports_a_demotion(value in prop::collection::vec(any::<u8>(), 0..60)) {
            let mut fields = Vec::new();
            datagram::put_field(&mut fields, DEMOTING_TAG, &value);
            prop_assert_ne!(HookProgress::of(&fields).demoting, Listed::Nothing);
        }
    }
}
