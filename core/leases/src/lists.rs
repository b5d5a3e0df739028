//! The address lists that a node reports in its heartbeats, and their wire format.
//!
//! The leader learns from [`Lists`] which addresses a node may still have on its host, and does not assign those to another
//! node. So `holds` and `leaving` must always arrive complete. The other lists only guide placement.
//!
//! The protocol computes `holds`, `coming` and `leaving` (`holdings.rs`) from the leader's *assignment* and the host's progress.
//! The caller supplies the rest through `Leases::offer`. Five disjoint lists carry the node's [*ranks*](crate::ranks), which say
//! how well it could serve an address. From the best to the worst, they are `offers`, `failed`, `refused`, `cut_off` and
//! `useless`. Despite these names, an address in any of them can still be placed on the node.
//!
//! The lists can be long, so a heartbeat carries them only until its receiver has acknowledged their *digest*, a hash of their
//! encoding. Earlier releases must be able to read that encoding, so a new list is appended as an optional part.
//!
//! # Layout
//!
//! A *set* and a *subset* are encoded as in `lists/address_sets.rs`.
//!
//! 1. The set `holds`, and its subset `coming`.
//! 2. Five sets: `leaving`, `offers`, the addresses that are impaired or worse, `failed` and `wants`.
//! 3. Optionally the checks that addresses name: a u32 count, and for each check the u64 FNV-1a of its name, and a u8 that is 1
//!    if it is up.
//! 4. Optionally a subset of the impaired or worse addresses: those that are cut off or useless.
//! 5. Optionally a subset of that subset: those that are cut off.
//!
//! The digest is the 64-bit FNV-1a of these bytes, which is 0x81d23fd7003c2305 for empty lists.

mod address_sets;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::{DecodeError, Reader, Writer};
use standin_base::sorted::{SortedMap, SortedSet, difference};

use self::address_sets::{ADDRESSES_MAX, put_subset, take_subset};
pub use self::address_sets::{fitting_addresses, put_addresses, take_addresses};

/// A set of addresses.
pub type Addresses = SortedSet<IpAddr>;

/// Whether health checks are up, by the [`digest`] of their names.
pub type CheckResults = SortedMap<u64, bool>;

/// The most addresses that a cluster can serve by leases.
pub const SERVED_MAX: usize = 5_000;

/// The most bytes of lists that fit into a datagram beside its other fields.
const ENCODED_MAX: usize = 64_000;

/// The limit that these addresses exceed, or `None` if they fit into a heartbeat. The text completes an error message that
/// begins with "expected".
#[must_use]
pub fn exceeded_limit(addresses: &Addresses) -> Option<&'static str> {
    if addresses.len() > SERVED_MAX {
        Some("at most 5000")
    } else if !Lists::fit_datagram(addresses) {
        // An IPv6 address without neighbours takes 18 bytes in both `holds` and `offers`, so a few more than 1,700 fit.
        Some("at most 1700 IPv6 addresses, unless they differ only in the last byte")
    } else {
        None
    }
}

/// A node's address lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Lists {
    /// The node's assignment: the addresses that it holds or may still acquire.
    pub holds: Addresses,
    /// The assigned addresses that the host has not added yet, or that the caller has not verified
    /// (`Leases::set_unverified`). This must be a subset of `holds`, because it is encoded as a bitmap over that.
    pub coming: Addresses,
    /// Unassigned addresses that the host has not removed yet.
    pub leaving: Addresses,
    /// The addresses for which it has the full rank.
    pub offers: Addresses,
    /// The addresses for which it is impaired: it may be cut off from their clients, or has failed to serve them.
    pub refused: Addresses,
    /// The addresses for which it is a last resort: it can serve them although a hook or health check has failed.
    pub failed: Addresses,
    /// Addresses that an operator has moved to it.
    pub wants: Addresses,
    /// The results of the checks that placement depends on.
    pub checks: CheckResults,
    /// The addresses for which it knows that it would serve nobody.
    #[cfg_attr(feature = "serde", serde(default))]
    pub useless: Addresses,
    /// The addresses on a link where its port seems to be dead.
    #[cfg_attr(feature = "serde", serde(default))]
    pub cut_off: Addresses,
}

impl Lists {
    /// Whether a heartbeat has room to hold and offer all of these addresses. Adjacent addresses take less room.
    #[must_use]
    fn fit_datagram(addresses: &Addresses) -> bool {
        let fullest = Self {
            holds: addresses.clone(),
            coming: addresses.clone(),
            offers: addresses.clone(),
            ..Self::default()
        };
        addresses.len() <= ADDRESSES_MAX && fullest.to_bytes().len() <= ENCODED_MAX
    }

    /// Whether both lead to the same placement. The progress of acquiring and releasing does not matter, except that a manual
    /// move counts only once its target has finished releasing the address.
    pub(super) fn same_placement_inputs(&self, other: &Self) -> bool {
        // The pattern names every field, so that whoever adds one has to decide whether it matters here.
        let Self { holds, coming: _, leaving, offers, refused, failed, wants, checks, useless, cut_off } =
            self;
        *holds == other.holds
            && *offers == other.offers
            && *refused == other.refused
            && *failed == other.failed
            && *wants == other.wants
            && *checks == other.checks
            && *useless == other.useless
            && *cut_off == other.cut_off
            && wants.iter().all(|address| leaving.contains(address) == other.leaving.contains(address))
    }

    /// The assigned addresses that the host has added, in order.
    pub fn served(&self) -> impl Iterator<Item = &IpAddr> {
        difference(&self.holds, &self.coming)
    }

    /// The digest of the encoded lists.
    #[must_use]
    pub fn digest(&self) -> u64 {
        digest(&self.to_bytes())
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        self.encode(&mut Writer::new(&mut bytes));
        bytes
    }

    /// Writes seven lists that are always present, and then up to three optional parts. An optional part is omitted if it and
    /// all later ones are empty, so lists that do not need them have the same bytes as in earlier releases.
    pub(super) fn encode(&self, out: &mut Writer<'_>) {
        let Self { holds, coming, leaving, offers, refused: _, failed, wants, checks, useless, cut_off } =
            self;

        // The three lowest ranks are sent as nested sets, so that a release that stops reading early still finds each address
        // in one of them. For example, 0.8.0 does not read the last subset, and takes a host that is cut off for useless.
        let impaired_or_worse = self.impaired(); // `refused`, `cut_off` and `useless`
        let mut below_impaired = useless.clone();
        below_impaired.merge(cut_off);

        put_addresses(out, holds);
        put_subset(out, holds, coming);
        for list in [leaving, offers, &impaired_or_worse, failed, wants] {
            put_addresses(out, list);
        }

        // The parts have no tags, so an empty one is still written if a later one follows.
        if !checks.is_empty() || !below_impaired.is_empty() {
            put_checks(out, checks);
        }
        if !below_impaired.is_empty() {
            put_subset(out, &impaired_or_worse, &below_impaired);
        }
        if !cut_off.is_empty() {
            put_subset(out, &below_impaired, cut_off);
        }
    }

    /// Decodes what [`encode`](Self::encode) wrote. The digest covers all of `bytes`, including any that a later release appends.
    pub(super) fn decode(bytes: &[u8]) -> Result<Digested, DecodeError> {
        let mut reader = Reader::new(bytes);
        let holds = take_addresses(&mut reader)?;
        let coming = take_subset(&mut reader, &holds)?;
        let leaving = take_addresses(&mut reader)?;
        let offers = take_addresses(&mut reader)?;
        let impaired_or_worse = take_addresses(&mut reader)?;
        let failed = take_addresses(&mut reader)?;
        let wants = take_addresses(&mut reader)?;

        let checks = take_optional_checks(&mut reader)?;
        let below_impaired = take_optional_subset(&mut reader, &impaired_or_worse)?;
        let cut_off = take_optional_subset(&mut reader, &below_impaired)?;

        // The sets on the wire are nested, but in memory each address has exactly one rank.
        let refused = without(impaired_or_worse, &below_impaired);
        let useless = without(below_impaired, &cut_off);

        let lists = Self { holds, coming, leaving, offers, refused, failed, wants, checks, useless, cut_off };
        Ok(Digested { digest: digest(bytes), lists: Arc::new(lists) })
    }
}

fn without(mut addresses: Addresses, removed: &Addresses) -> Addresses {
    addresses.retain(|address| !removed.contains(address));
    addresses
}

fn put_checks(out: &mut Writer<'_>, checks: &CheckResults) {
    out.count_le(checks.len());
    for (name, is_up) in checks {
        out.u64_le(*name);
        out.u8(u8::from(*is_up));
    }
}

/// Decodes what [`put_checks`] wrote, or returns no results if the input has ended.
fn take_optional_checks(reader: &mut Reader<'_>) -> Result<CheckResults, DecodeError> {
    let count = if reader.is_empty() { 0 } else { reader.u32_le()? };
    (0..count)
        .map(|_| {
            let name = reader.u64_le()?;
            let is_up = reader.u8()? != 0;
            Ok((name, is_up))
        })
        .collect()
}

/// Decodes what [`put_subset`] wrote, or returns the empty set if the input has ended.
fn take_optional_subset(reader: &mut Reader<'_>, all: &Addresses) -> Result<Addresses, DecodeError> {
    if reader.is_empty() { Ok(Addresses::new()) } else { take_subset(reader, all) }
}

/// [`Lists`] with their digest, shared between a node's state and its messages.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Digested {
    pub(super) digest: u64,
    #[cfg_attr(feature = "serde", serde(with = "super::serde_as::lists"))]
    pub(super) lists: Arc<Lists>,
}

impl Digested {
    pub(super) fn new(lists: Lists) -> Self {
        Self { digest: lists.digest(), lists: Arc::new(lists) }
    }
}

/// The 64-bit FNV-1a hash of these bytes. It must never change: nodes compare its results, and store them on disk.
#[must_use]
pub fn digest(bytes: &[u8]) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(PRIME))
}

#[cfg(test)]
mod tests {
    use core::net::{Ipv4Addr, Ipv6Addr};

    use proptest::prelude::*;

    use super::*;

    fn one_address() -> Addresses {
        [IpAddr::from([192, 0, 2, 1])].into_iter().collect()
    }

    /// `count` IPv4 addresses that are `step` apart.
    fn ipv4_addresses(count: u32, step: u32) -> Addresses {
        (0..count).map(|index| Ipv4Addr::from_bits(0x0a00_0000 + index * step).into()).collect()
    }

    /// `count` IPv6 addresses, each in a block of its own.
    fn scattered_ipv6_addresses(count: u128) -> Addresses {
        (0..count).map(|index| Ipv6Addr::from_bits((0xfd << 120) | (index << 64)).into()).collect()
    }

    /// Maps the numbers below 1,024 to two blocks of each family.
    fn numbered_address(number: u32) -> IpAddr {
        if number < 512 {
            Ipv4Addr::from_bits(0x0a00_0000 + number).into()
        } else {
            Ipv6Addr::from_bits((0xfd << 120) | u128::from(number)).into()
        }
    }

    #[track_caller]
    fn assert_survives_encoding(lists: Lists) {
        assert_eq!(Lists::decode(&lists.to_bytes()), Ok(Digested::new(lists)));
    }

    #[test]
    fn check_results_follow_the_lists_of_earlier_releases() {
        let plain = Lists { offers: one_address(), ..Lists::default() };
        let with_checks = Lists { checks: [(7, true), (9, false)].into_iter().collect(), ..plain.clone() };

        assert!(with_checks.to_bytes().starts_with(&plain.to_bytes()));
        assert_survives_encoding(plain);
        assert_survives_encoding(with_checks);
    }

    #[test]
    fn a_host_that_is_cut_off_is_useless_to_earlier_releases() {
        let useless = Lists { useless: one_address(), ..Lists::default() };
        let cut_off = Lists { cut_off: one_address(), ..Lists::default() };

        assert!(cut_off.to_bytes().starts_with(&useless.to_bytes()));
        assert_survives_encoding(cut_off);
    }

    proptest! {
        /// Covers blocks of both families, from empty to full.
        #[test]
        fn lists_survive_encoding(
            is_coming_by_number in proptest::collection::btree_map(0_u32..1_024, any::<bool>(), 0..600),
            last_offered in 0_u32..1_024,
        ) {
            let coming = is_coming_by_number.iter().filter(|(_, is_coming)| **is_coming);
            assert_survives_encoding(Lists {
                holds: is_coming_by_number.keys().copied().map(numbered_address).collect(),
                coming: coming.map(|(number, _)| numbered_address(*number)).collect(),
                offers: (0..=last_offered).map(numbered_address).collect(),
                ..Lists::default()
            });
        }
    }

    #[test]
    fn thousands_of_addresses_fit_into_a_datagram() {
        assert!(Lists::fit_datagram(&ipv4_addresses(20_000, 1)));
        assert!(!Lists::fit_datagram(&ipv4_addresses(20_001, 1)));
        assert!(Lists::fit_datagram(&ipv4_addresses(5_000, 256)));
        assert!(Lists::fit_datagram(&scattered_ipv6_addresses(1_700)));
        assert!(!Lists::fit_datagram(&scattered_ipv6_addresses(1_800)));
    }

    #[test]
    fn a_cluster_serves_at_most_five_thousand_addresses() {
        assert_eq!(exceeded_limit(&ipv4_addresses(5_000, 256)), None);
        assert_eq!(exceeded_limit(&ipv4_addresses(5_001, 1)), Some("at most 5000"));
    }
}
