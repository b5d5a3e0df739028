//! The address lists that a node reports in its heartbeats, and their wire format.
//!
//! The leader learns from [`Lists`] which addresses a node may still have on its host (`holds` and `leaving`), and does not assign
//! those to another node. The other lists only guide placement; five of them carry the node's [ranks](crate::ranks).
//!
//! The lists can be long, so a heartbeat carries them only until its receiver has acknowledged their *digest*, a hash of their
//! encoding. Addresses are encoded in *blocks*: the addresses of a block differ only in their last byte.
//!
//! # Context
//!
//! `holdings.rs` computes `holds`, `coming` and `leaving` from the leader's *assignment* and the host's progress. The
//! caller supplies the rest through `Leases::offer`. `message.rs` embeds the encoding in each report.
//!
//! A *rank* says how well a node could serve an address. From the best to the worst, the five disjoint lists are `offers`
//! (`Rank::Full`), `failed` (`LastResort`), `refused` (`Impaired`), `cut_off` and `useless`. Despite their names,
//! `failed` and `refused` addresses can still be placed on the node. `Lists::impaired` in `ranks.rs` unites the last
//! three.
//!
//! `difference(a, b)` yields the items of `a` that `b` lacks. Both must be in ascending order.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv6Addr};

use standin_base::bytes::{DecodeError, Reader, Writer};
use standin_base::sorted::{SortedMap, SortedSet, difference};

/// A set of addresses.
pub type Addresses = SortedSet<IpAddr>;

/// Whether health checks are up, by the [`digest`] of their names.
pub type CheckResults = SortedMap<u64, bool>;

/// The most addresses that a cluster can serve by leases.
pub const SERVED_MAX: usize = 5_000;

/// The most addresses that the decoder accepts in one list. Users meet the smaller `SERVED_MAX` first.
const ADDRESSES_MAX: usize = 20_000;
/// The most bytes of lists that fit into a datagram beside its other fields.
const ENCODED_MAX: usize = 64_000;

/// The limit that these addresses exceed, or `None` if they fit into a heartbeat. The text completes an error message that
/// begins with "expected".
#[must_use]
pub fn exceeded_limit(addresses: &Addresses) -> Option<&'static str> {
    if addresses.len() > SERVED_MAX {
        Some("at most 5000")
    } else if !Lists::fit_datagram(addresses) {
        // Such an address takes a block of 18 bytes in both `holds` and `offers`, so a few more than 1,700 fit.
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
        let impaired_or_worse = self.impaired();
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

/// Encodes a subset as a bitmap, with one bit for each address of `all`.
fn put_subset(out: &mut Writer<'_>, all: &Addresses, subset: &Addresses) {
    let mut bitmap = alloc::vec![0_u8; all.len().div_ceil(8)];
    if !subset.is_empty() {
        // Both sets are sorted, so one pass finds all members without a search.
        let mut non_members = difference(all, subset).peekable();
        for (index, address) in all.iter().enumerate() {
            if non_members.peek() == Some(&address) {
                non_members.next();
            } else {
                set_bit(&mut bitmap, index);
            }
        }
    }
    out.bytes(&bitmap);
}

/// Decodes what [`put_subset`] wrote.
fn take_subset(reader: &mut Reader<'_>, all: &Addresses) -> Result<Addresses, DecodeError> {
    let bitmap = reader.bytes(all.len().div_ceil(8))?;
    let members = all.iter().enumerate().filter(|(index, _)| is_bit_set(bitmap, *index));
    Ok(members.map(|(_, address)| *address).collect())
}

/// Decodes what [`put_subset`] wrote, or returns the empty set if the input has ended.
fn take_optional_subset(reader: &mut Reader<'_>, all: &Addresses) -> Result<Addresses, DecodeError> {
    if reader.is_empty() { Ok(Addresses::new()) } else { take_subset(reader, all) }
}

const fn set_bit(bitmap: &mut [u8], index: usize) {
    bitmap[index / 8] |= 1 << (index % 8);
}

const fn is_bit_set(bitmap: &[u8], index: usize) -> bool {
    bitmap[index / 8] & (1 << (index % 8)) != 0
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

/// The 64-bit FNV-1a hash of these bytes.
#[must_use]
pub fn digest(bytes: &[u8]) -> u64 {
    const OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
    const PRIME: u64 = 0x0100_0000_01b3;
    bytes.iter().fold(OFFSET_BASIS, |hash, byte| (hash ^ u64::from(*byte)).wrapping_mul(PRIME))
}

/// The size of a bitmap with a bit for each of the 256 addresses that a block can hold.
const BITMAP_BYTES: usize = 32;
/// A block with at most this many addresses lists the last byte of each. For more, the bitmap is shorter.
const LISTED_MAX: usize = BITMAP_BYTES;
/// The size of a block's header: its family, its prefix and its count.
const V4_HEADER_BYTES: usize = 1 + 3 + 1;
const V6_HEADER_BYTES: usize = 1 + 15 + 1;

/// Encodes a set of addresses: the number of its blocks, and then each block.
pub fn put_addresses(out: &mut Writer<'_>, addresses: &Addresses) {
    let count_position = out.position();
    // A placeholder for the number of blocks, which is filled in at the end.
    out.u32_le(0);

    let mut blocks = 0;
    let mut remaining = addresses.iter().as_slice();
    while let Some(first) = remaining.first() {
        // The addresses are sorted, so a binary search finds the end of the block.
        let length = remaining.partition_point(|address| is_same_block(address, first));
        put_block(out, &remaining[..length]);
        remaining = &remaining[length..];
        blocks += 1;
    }

    out.patch_count_le(count_position, blocks);
}

/// Encodes a block, which must not be empty: its prefix, its count, and then either the last byte of each address or a bitmap.
fn put_block(out: &mut Writer<'_>, block: &[IpAddr]) {
    Prefix::of(block[0]).put(out);
    // A block has 1 to 256 addresses, so one less fits into a byte.
    out.u8((block.len() - 1) as u8);

    if block.len() <= LISTED_MAX {
        for address in block {
            out.u8(last_byte(address));
        }
    } else {
        let mut bitmap = [0_u8; BITMAP_BYTES];
        for address in block {
            set_bit(&mut bitmap, last_byte(address).into());
        }
        out.bytes(&bitmap);
    }
}

/// Finds the first blocks of these sorted addresses that [`put_addresses`] encodes in at most `room` bytes, without the number
/// of blocks. Returns how many addresses they hold, and how many bytes they take.
#[must_use]
pub fn fitting_addresses(addresses: &[IpAddr], room: usize) -> (usize, usize) {
    let mut count = 0;
    let mut bytes = 0;
    for block in addresses.chunk_by(is_same_block) {
        let header_bytes = if block[0].is_ipv4() { V4_HEADER_BYTES } else { V6_HEADER_BYTES };
        let block_bytes = header_bytes + block.len().min(BITMAP_BYTES);
        if bytes + block_bytes > room {
            break;
        }

        count += block.len();
        bytes += block_bytes;
    }
    (count, bytes)
}

/// Decodes what [`put_addresses`] wrote.
///
/// # Errors
/// If the input is truncated, or has an unknown family or too many addresses.
pub fn take_addresses(reader: &mut Reader<'_>) -> Result<Addresses, DecodeError> {
    let blocks = reader.u32_le()?;
    let mut addresses = Vec::new();
    for _ in 0..blocks {
        take_block(reader, &mut addresses)?;
        // A few bytes expand to 256 addresses, so the size of a datagram alone would allow a peer to waste much memory.
        if addresses.len() > ADDRESSES_MAX {
            return Err(DecodeError::BadValue { field: "addresses", value: addresses.len() as u64 });
        }
    }
    Ok(addresses.into_iter().collect())
}

/// Decodes what [`put_block`] wrote, and appends it to `addresses`.
fn take_block(reader: &mut Reader<'_>, addresses: &mut Vec<IpAddr>) -> Result<(), DecodeError> {
    let prefix = Prefix::take(reader)?;
    let count = usize::from(reader.u8()?) + 1;
    if count <= LISTED_MAX {
        prefix.append_addresses(reader.bytes(count)?, addresses);
        return Ok(());
    }

    let bitmap: &[u8; BITMAP_BYTES] = reader.array()?;
    let mut last_bytes = [0; 256];
    let mut found = 0;
    for byte in 0..=u8::MAX {
        // The next round overwrites a byte whose bit is clear. That avoids a branch which the processor cannot predict.
        last_bytes[found] = byte;
        found += usize::from(is_bit_set(bitmap, byte.into()));
    }
    prefix.append_addresses(&last_bytes[..found], addresses);
    Ok(())
}

/// Whether two addresses have the same family, and differ at most in their last byte.
const fn is_same_block(first: &IpAddr, second: &IpAddr) -> bool {
    match (first, second) {
        (IpAddr::V4(first), IpAddr::V4(second)) => first.to_bits() >> 8 == second.to_bits() >> 8,
        (IpAddr::V6(first), IpAddr::V6(second)) => first.to_bits() >> 8 == second.to_bits() >> 8,
        _ => false,
    }
}

const fn last_byte(address: &IpAddr) -> u8 {
    match address {
        IpAddr::V4(address) => address.to_bits() as u8,
        IpAddr::V6(address) => address.to_bits() as u8,
    }
}

/// What the addresses of a block share: all bytes except the last.
#[derive(Clone, Copy)]
enum Prefix {
    V4([u8; 3]),
    V6([u8; 15]),
}

impl Prefix {
    const fn of(address: IpAddr) -> Self {
        match address {
            IpAddr::V4(address) => {
                let [shared @ .., _] = address.octets();
                Self::V4(shared)
            }
            IpAddr::V6(address) => {
                let [shared @ .., _] = address.octets();
                Self::V6(shared)
            }
        }
    }

    /// Writes the address family as 4 or 6, and then the shared bytes.
    fn put(self, out: &mut Writer<'_>) {
        match self {
            Self::V4(shared) => {
                out.u8(4);
                out.bytes(&shared);
            }
            Self::V6(shared) => {
                out.u8(6);
                out.bytes(&shared);
            }
        }
    }

    fn take(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            4 => Ok(Self::V4(*reader.array()?)),
            6 => Ok(Self::V6(*reader.array()?)),
            family => Err(DecodeError::BadValue { field: "address family", value: family.into() }),
        }
    }

    /// Appends an address with this prefix for each of `last_bytes`.
    fn append_addresses(self, last_bytes: &[u8], addresses: &mut Vec<IpAddr>) {
        match self {
            Self::V4([a, b, c]) => {
                addresses.extend(last_bytes.iter().map(|last| IpAddr::from([a, b, c, *last])));
            }
            Self::V6(shared) => {
                let prefix_bits = shared.iter().fold(0, |bits, byte| (bits | u128::from(*byte)) << 8);
                let block =
                    last_bytes.iter().map(|last| Ipv6Addr::from_bits(prefix_bits | u128::from(*last)));
                // An IPv4-mapped address must not count as a second address beside the IPv4 one.
                addresses.extend(block.map(|address| address.to_canonical()));
            }
        }
    }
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
