//! The bytes of a set of addresses, in heartbeats, assignments and beacons.
//!
//! A set is encoded in *blocks*: the addresses of a block differ only in their last byte, so their *prefix* is written once. A
//! subset of a set that the reader knows already is only a bitmap.
//!
//! Nodes of different releases exchange these bytes, so they must not change. [`fitting_addresses`] predicts the size of what
//! [`put_addresses`] writes, and has to agree with it.
//!
//! # Layout
//!
//! A set is a little-endian u32 with the number of its blocks, and then the blocks. A block begins with a u8 4 or 6, the 3 or 15
//! shared bytes, and a u8 with its number of addresses minus 1. Up to 32 addresses follow as the last byte of each, and more as a
//! bitmap of 32 bytes.
//!
//! In a bitmap, item n is bit n mod 8 of byte n / 8. That of a subset is padded to a whole byte.

use alloc::vec::Vec;
use core::net::{IpAddr, Ipv6Addr};

use standin_base::bytes::{DecodeError, Reader, Writer};
use standin_base::sorted::difference;

use super::Addresses;

/// The most addresses that the decoder accepts in one set. Users meet the smaller `SERVED_MAX` first.
pub(super) const ADDRESSES_MAX: usize = 20_000;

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

/// Encodes a subset as a bitmap, with one bit for each address of `all`.
pub(super) fn put_subset(out: &mut Writer<'_>, all: &Addresses, subset: &Addresses) {
    let mut bitmap = alloc::vec![0_u8; all.len().div_ceil(8)];
    if !subset.is_empty() {
        // Both sets are sorted, and so is their difference, so one pass finds all members without a search.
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
pub(super) fn take_subset(reader: &mut Reader<'_>, all: &Addresses) -> Result<Addresses, DecodeError> {
    let bitmap = reader.bytes(all.len().div_ceil(8))?;
    let members = all.iter().enumerate().filter(|(index, _)| is_bit_set(bitmap, *index));
    Ok(members.map(|(_, address)| *address).collect())
}

const fn set_bit(bitmap: &mut [u8], index: usize) {
    bitmap[index / 8] |= 1 << (index % 8);
}

const fn is_bit_set(bitmap: &[u8], index: usize) -> bool {
    bitmap[index / 8] & (1 << (index % 8)) != 0
}
