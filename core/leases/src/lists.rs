//! The address lists that a node reports. They are sent when they change; otherwise a heartbeat carries their digest.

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

/// The most addresses in one list.
const ADDRESSES_MAX: usize = 20_000;
/// The most bytes of lists that fit into a datagram beside its other fields.
const ENCODED_MAX: usize = 64_000;

/// If these addresses do not fit into a heartbeat, the limit that they exceed, worded to follow "expected".
#[must_use]
pub fn exceeded_limit(addresses: &Addresses) -> Option<&'static str> {
    if addresses.len() > SERVED_MAX {
        Some("at most 5000")
    } else if !Lists::fit_datagram(addresses) {
        Some("at most 1700 IPv6 addresses, unless they differ only in the last byte")
    } else {
        None
    }
}

/// A node's address lists.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Lists {
    /// Its assignment: the addresses that it holds or may still acquire.
    pub holds: Addresses,
    /// The assigned addresses that the host has not added yet, or whose claim is not verified.
    pub coming: Addresses,
    /// Unassigned addresses that the host has not removed yet.
    pub leaving: Addresses,
    /// The addresses for which it has the full rank.
    pub offers: Addresses,
    /// Those for which it is impaired: it may be cut off from their clients, or has failed to serve them.
    pub refused: Addresses,
    /// Those for which it is a last resort: it can serve them although a hook or health check has failed.
    pub failed: Addresses,
    /// Addresses that an operator has moved to it.
    pub wants: Addresses,
    /// The results of the checks that placement depends on.
    pub checks: CheckResults,
    /// The addresses for which it knows that it would serve nobody.
    #[cfg_attr(feature = "serde", serde(default))]
    pub useless: Addresses,
    /// Those on a link where its port seems to be dead.
    #[cfg_attr(feature = "serde", serde(default))]
    pub cut_off: Addresses,
}

impl Lists {
    /// Whether a heartbeat has room to hold and offer all of these addresses. Adjacent addresses take less room.
    #[must_use]
    fn fit_datagram(addresses: &Addresses) -> bool {
        let holds = addresses.clone();
        let all = Self { coming: holds.clone(), offers: holds.clone(), holds, ..Self::default() };
        addresses.len() <= ADDRESSES_MAX && all.to_bytes().len() <= ENCODED_MAX
    }

    /// Whether both lead to the same placement. The progress of acquiring and releasing does not matter, except that a manual
    /// move counts only once its target has finished releasing the address.
    pub(super) fn same_placement_inputs(&self, other: &Self) -> bool {
        let Self { holds, coming: _, leaving, offers, refused, failed, wants, checks, useless, cut_off } =
            self;
        (holds, offers, refused, failed, wants, checks, useless, cut_off)
            == (
                &other.holds,
                &other.offers,
                &other.refused,
                &other.failed,
                &other.wants,
                &other.checks,
                &other.useless,
                &other.cut_off,
            )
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

    pub(super) fn encode(&self, out: &mut Writer<'_>) {
        let Self { holds, coming, leaving, offers, refused: _, failed, wants, checks, useless, cut_off } =
            self;
        put_addresses(out, holds);
        put_subset(out, holds, coming);
        let impaired = self.impaired();
        [leaving, offers, &impaired, failed, wants].into_iter().for_each(|list| put_addresses(out, list));

        // Release 0.8.0 stops reading before the last subset, and takes a host that is cut off for useless.
        let mut below_impaired = useless.clone();
        below_impaired.merge(cut_off);
        if !checks.is_empty() || !below_impaired.is_empty() {
            out.count_le(checks.len());
            for (name, up) in checks {
                out.u64_le(*name);
                out.u8((*up).into());
            }
        }
        if !below_impaired.is_empty() {
            put_subset(out, &impaired, &below_impaired);
        }
        if !cut_off.is_empty() {
            put_subset(out, &below_impaired, cut_off);
        }
    }

    /// Decodes what [`encode`](Self::encode) wrote, and returns it with its digest.
    pub(super) fn decode(bytes: &[u8]) -> Result<(u64, Arc<Self>), DecodeError> {
        let mut from = Reader::new(bytes);
        let holds = take_addresses(&mut from)?;
        let coming = take_subset(&mut from, &holds)?;
        let mut next = || take_addresses(&mut from);
        let (leaving, offers, mut refused, failed, wants) = (next()?, next()?, next()?, next()?, next()?);
        let count = if from.is_empty() { 0 } else { from.u32_le()? };
        let checks = (0..count).map(|_| Ok((from.u64_le()?, from.u8()? != 0)));
        let checks = checks.collect::<Result<_, DecodeError>>()?;
        let mut useless = if from.is_empty() { Addresses::new() } else { take_subset(&mut from, &refused)? };
        refused.retain(|address| !useless.contains(address));
        let cut_off = if from.is_empty() { Addresses::new() } else { take_subset(&mut from, &useless)? };
        useless.retain(|address| !cut_off.contains(address));
        let lists = Self { holds, coming, leaving, offers, refused, failed, wants, checks, useless, cut_off };
        Ok((digest(bytes), Arc::new(lists)))
    }
}

/// Encodes `some` of `all` addresses, as one bit for each of those.
fn put_subset(out: &mut Writer<'_>, all: &Addresses, some: &Addresses) {
    let mut bits = alloc::vec![0_u8; all.len().div_ceil(8)];
    if !some.is_empty() {
        let mut others = difference(all, some).peekable();
        let members = all.iter().enumerate().filter(|(_, address)| others.next_if_eq(address).is_none());
        members.for_each(|(at, _)| bits[at / 8] |= 1 << (at % 8));
    }
    out.bytes(&bits);
}

fn take_subset(from: &mut Reader<'_>, all: &Addresses) -> Result<Addresses, DecodeError> {
    let bits = from.bytes(all.len().div_ceil(8))?;
    let members = all.iter().enumerate().filter(|(at, _)| bits[at / 8] >> (at % 8) & 1 == 1);
    Ok(members.map(|(_, address)| *address).collect())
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
    let add = |sum: u64, byte: &u8| (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, add)
}

/// Above this many addresses in a block, a bitmap is shorter than one byte each.
const LISTED_MAX: usize = 32;

/// Encodes addresses in blocks of 256: the shared prefix, the count, then either the last byte of each or a bitmap.
pub fn put_addresses(out: &mut Writer<'_>, addresses: &Addresses) {
    let at = out.position();
    out.u32_le(0);
    let mut blocks = 0;
    let mut left = addresses.iter().as_slice();
    while let Some(first) = left.first() {
        let block = block_of(*first);
        let same;
        (same, left) = left.split_at(left.partition_point(|address| is_same_block(address, first)));
        let lasts = same.iter().map(|address| match address {
            IpAddr::V4(four) => four.to_bits() as u8,
            IpAddr::V6(six) => six.to_bits() as u8,
        });
        blocks += 1;
        let (family, shared): (u8, &[u8]) = match &block {
            Block::V4(shared) => (4, shared),
            Block::V6(shared) => (6, shared),
        };
        out.u8(family);
        out.bytes(shared);
        out.u8((lasts.len() - 1) as u8);
        if lasts.len() <= LISTED_MAX {
            lasts.for_each(|last| out.u8(last));
        } else {
            let mut bits = [0_u8; 32];
            lasts.for_each(|last| bits[usize::from(last / 8)] |= 1 << (last % 8));
            out.bytes(&bits);
        }
    }
    out.patch_count_le(at, blocks);
}

/// How many of these sorted addresses [`put_addresses`] encodes in `room` bytes after the count, and how many bytes they take.
#[must_use]
pub fn fitting_addresses(addresses: &[IpAddr], room: usize) -> (usize, usize) {
    let (mut count, mut bytes) = (0, 0);
    for block in addresses.chunk_by(is_same_block) {
        let size = block.len().min(LISTED_MAX) + if block[0].is_ipv4() { 5 } else { 17 };
        if bytes + size > room {
            break;
        }
        (count, bytes) = (count + block.len(), bytes + size);
    }
    (count, bytes)
}

/// Decodes what [`put_addresses`] wrote.
///
/// # Errors
/// If it is truncated, or has an unknown family or too many addresses.
pub fn take_addresses(from: &mut Reader<'_>) -> Result<Addresses, DecodeError> {
    let mut all = Vec::new();
    for _ in 0..from.u32_le()? {
        let block = match from.u8()? {
            4 => Block::V4(*from.array()?),
            6 => Block::V6(*from.array()?),
            kind => return Err(DecodeError::BadValue { field: "address family", value: kind.into() }),
        };
        let count = usize::from(from.u8()?) + 1;
        if count <= LISTED_MAX {
            block.append(from.bytes(count)?, &mut all);
        } else {
            let bits: &[u8; 32] = from.array()?;
            let (mut lasts, mut found) = ([0; 256], 0);
            for last in 0..=u8::MAX {
                lasts[found] = last;
                found += usize::from(bits[usize::from(last / 8)] >> (last % 8) & 1);
            }
            block.append(&lasts[..found], &mut all);
        }
        if all.len() > ADDRESSES_MAX {
            return Err(DecodeError::BadValue { field: "addresses", value: all.len() as u64 });
        }
    }
    Ok(all.into_iter().collect())
}

/// An address without its last byte.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Block {
    V4([u8; 3]),
    V6([u8; 15]),
}

const fn is_same_block(one: &IpAddr, other: &IpAddr) -> bool {
    match (one, other) {
        (IpAddr::V4(one), IpAddr::V4(other)) => one.to_bits() >> 8 == other.to_bits() >> 8,
        (IpAddr::V6(one), IpAddr::V6(other)) => one.to_bits() >> 8 == other.to_bits() >> 8,
        _ => false,
    }
}

const fn block_of(address: IpAddr) -> Block {
    match address {
        IpAddr::V4(four) => {
            let [shared @ .., _] = four.octets();
            Block::V4(shared)
        }
        IpAddr::V6(six) => {
            let [shared @ .., _] = six.octets();
            Block::V6(shared)
        }
    }
}

impl Block {
    /// Appends the addresses that end in these bytes.
    fn append(self, lasts: &[u8], all: &mut Vec<IpAddr>) {
        match self {
            Self::V4([a, b, c]) => all.extend(lasts.iter().map(|last| IpAddr::from([a, b, c, *last]))),
            Self::V6(shared) => {
                let first = shared.iter().fold(0, |bits, byte| (bits | u128::from(*byte)) << 8);
                all.extend(
                    lasts.iter().map(|last| Ipv6Addr::from_bits(first | u128::from(*last)).to_canonical()),
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use core::net::{Ipv4Addr, Ipv6Addr};

    use proptest::prelude::*;

    use super::*;

    #[test]
    fn check_results_follow_the_lists_of_earlier_releases() {
        let plain =
            Lists { offers: [IpAddr::from([192, 0, 2, 1])].into_iter().collect(), ..Lists::default() };
        let lists = Lists { checks: [(7, true), (9, false)].into_iter().collect(), ..plain.clone() };
        assert!(lists.to_bytes().starts_with(&plain.to_bytes()));
        for one in [plain, lists] {
            assert_eq!(Lists::decode(&one.to_bytes()), Ok((one.digest(), Arc::new(one))));
        }
    }

    #[test]
    fn a_host_that_is_cut_off_is_useless_to_earlier_releases() {
        let addresses: Addresses = [IpAddr::from([192, 0, 2, 1])].into_iter().collect();
        let useless = Lists { useless: addresses.clone(), ..Lists::default() };
        let cut_off = Lists { cut_off: addresses, ..Lists::default() };
        assert!(cut_off.to_bytes().starts_with(&useless.to_bytes()));
        assert_eq!(Lists::decode(&cut_off.to_bytes()), Ok((cut_off.digest(), Arc::new(cut_off))));
    }

    proptest! {
        /// Blocks of both families, from empty to full.
        #[test]
        fn lists_survive_encoding(
            holds in proptest::collection::btree_map(0_u32..1_024, any::<bool>(), 0..600),
            offered in 0_u32..1_024,
        ) {
            let address = |number: u32| match number {
                ..512 => IpAddr::from(Ipv4Addr::from_bits(0x0a00_0000 + number)),
                _ => IpAddr::from(Ipv6Addr::from_bits(0xfd << 120 | u128::from(number))),
            };
            let lists = Lists {
                holds: holds.keys().copied().map(address).collect(),
                coming: holds.iter().filter(|(_, comes)| **comes).map(|(one, _)| address(*one)).collect(),
                offers: (0..=offered).map(address).collect(),
                ..Lists::default()
            };
            prop_assert_eq!(Lists::decode(&lists.to_bytes()), Ok((lists.digest(), Arc::new(lists))));
        }
    }

    #[test]
    fn thousands_of_addresses_fit_into_a_datagram() {
        let four = |number: u32, apart: u32| IpAddr::from(Ipv4Addr::from_bits(0x0a00_0000 + number * apart));
        assert!(Lists::fit_datagram(&(0..20_000).map(|number| four(number, 1)).collect()));
        assert!(!Lists::fit_datagram(&(0..20_001).map(|number| four(number, 1)).collect()));
        assert!(Lists::fit_datagram(&(0..5_000).map(|number| four(number, 256)).collect()));
        let six = |number: u128| IpAddr::from(Ipv6Addr::from_bits(0xfd << 120 | number << 64));
        assert!(Lists::fit_datagram(&(0..1_700).map(six).collect()));
        assert!(!Lists::fit_datagram(&(0..1_800).map(six).collect()));
        let expected = |count, apart| exceeded_limit(&(0..count).map(|at| four(at, apart)).collect());
        assert_eq!((expected(5_000, 256), expected(5_001, 1)), (None, Some("at most 5000")));
    }
}
