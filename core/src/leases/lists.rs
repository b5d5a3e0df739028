//! What a node has and could have. It travels when it changes; in between its digest stands for it.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use crate::bytes::{DecodeError, Reader, Writer};
use crate::sorted::SortedSet;

/// Addresses of a node.
pub type Addresses = SortedSet<IpAddr>;

/// The most public addresses that a cluster may serve by leases.
pub const SERVED_MAX: usize = 5_000;

/// The most addresses that one list may name.
const ADDRESSES_MAX: usize = 20_000;
/// So many bytes of lists fit into a datagram with all else that it says.
const TRAVEL_MAX: usize = 64_000;

/// What is expected instead of these public addresses, if they are too many for nodes to tell each other of.
#[must_use]
pub fn expected_instead_of(addresses: &Addresses) -> Option<&'static str> {
    if addresses.len() > SERVED_MAX {
        Some("at most 5000")
    } else if !Lists::can_tell(addresses) {
        Some("neighbours: of IPv6 addresses that differ in more than the last byte at most 1700")
    } else {
        None
    }
}

/// The public addresses of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Lists {
    /// Those that it has by the last order, or may still put on.
    pub holds: Addresses,
    /// Those of them that its host has not got on yet.
    pub coming: Addresses,
    /// Others that are not off yet.
    pub leaving: Addresses,
    /// Those that it could serve now.
    pub offers: Addresses,
    /// Those that its host refused: it is to have them only if no other node can.
    pub refused: Addresses,
    /// Those that its host can have, with something amiss: a script or a check failed. They are its to serve if no node
    /// offers them.
    pub failed: Addresses,
    /// Those that an operator has moved to it.
    pub wants: Addresses,
}

impl Lists {
    /// Whether a node can say all that it may have to say of these addresses: it may hold and offer each. Neighbours take
    /// less room.
    #[must_use]
    fn can_tell(addresses: &Addresses) -> bool {
        let holds = addresses.clone();
        let all = Self { coming: holds.clone(), offers: holds.clone(), holds, ..Self::default() };
        addresses.len() <= ADDRESSES_MAX && all.to_bytes().len() <= TRAVEL_MAX
    }

    /// Whether a leader would place addresses as with these: how far changes have come does not matter.
    pub(super) fn are_placed_as(&self, other: &Self) -> bool {
        let Self { holds, coming: _, leaving: _, offers, refused, failed, wants } = self;
        (holds, offers, refused, failed, wants)
            == (&other.holds, &other.offers, &other.refused, &other.failed, &other.wants)
    }

    /// A number that stands for exactly this.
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
        let Self { holds, coming, leaving, offers, refused, failed, wants } = self;
        put_addresses(out, holds);
        // A bit for each that it holds.
        let mut bits = alloc::vec![0_u8; holds.len().div_ceil(8)];
        let coming = holds.iter().enumerate().filter(|(_, address)| coming.contains(*address));
        coming.for_each(|(at, _)| bits[at / 8] |= 1 << (at % 8));
        out.bytes(&bits);
        [leaving, offers, refused, failed, wants].into_iter().for_each(|list| put_addresses(out, list));
    }

    /// Reads what [`encode`](Self::encode) has written, with its digest.
    pub(super) fn decode(bytes: &[u8]) -> Result<(u64, Arc<Self>), DecodeError> {
        let mut from = Reader::new(bytes);
        let holds = take_addresses(&mut from)?;
        let bits = from.bytes(holds.len().div_ceil(8))?;
        let comes = |at: &usize| bits[at / 8] >> (at % 8) & 1 == 1;
        let coming = holds.iter().enumerate().filter(|(at, _)| comes(at)).map(|(_, address)| *address);
        let coming = coming.collect();
        let mut next = || take_addresses(&mut from);
        let (leaving, offers, refused, failed, wants) = (next()?, next()?, next()?, next()?, next()?);
        Ok((digest(bytes), Arc::new(Self { holds, coming, leaving, offers, refused, failed, wants })))
    }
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

/// A number that stands for these bytes: FNV-1a.
#[must_use]
pub fn digest(bytes: &[u8]) -> u64 {
    let add = |sum: u64, byte: &u8| (sum ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, add)
}

/// With more of a block than this a bit for each address takes less room than a byte.
const LISTED_MAX: usize = 32;

/// Neighbours travel together: each block of 256 addresses is what they share, how many there are, and the last byte
/// of each, or a bit for each where there are many.
pub(super) fn put_addresses(out: &mut Writer<'_>, addresses: &Addresses) {
    let at = out.position();
    out.u32_le(0);
    let mut blocks = 0;
    let mut left = addresses.iter().map(|address| split(*address)).peekable();
    while let Some((block, last)) = left.next() {
        let mut lasts = Vec::from([last]);
        while let Some((_, last)) = left.next_if(|(next, _)| *next == block) {
            lasts.push(last);
        }
        blocks += 1;
        let (family, shared): (u8, &[u8]) = match &block {
            Block::V4(shared) => (4, shared),
            Block::V6(shared) => (6, shared),
        };
        out.u8(family);
        out.bytes(shared);
        out.u8((lasts.len() - 1) as u8);
        if lasts.len() <= LISTED_MAX {
            out.bytes(&lasts);
        } else {
            let mut bits = [0_u8; 32];
            lasts.iter().for_each(|last| bits[usize::from(last / 8)] |= 1 << (last % 8));
            out.bytes(&bits);
        }
    }
    out.patch_count_le(at, blocks);
}

pub(super) fn take_addresses(from: &mut Reader<'_>) -> Result<Addresses, DecodeError> {
    let mut all = Vec::new();
    for _ in 0..from.u32_le()? {
        let block = match from.u8()? {
            4 => Block::V4(*from.array()?),
            6 => Block::V6(*from.array()?),
            kind => return Err(DecodeError::BadValue { field: "address family", value: kind.into() }),
        };
        let count = usize::from(from.u8()?) + 1;
        if count <= LISTED_MAX {
            all.extend(from.bytes(count)?.iter().map(|last| block.join(*last)));
        } else {
            let bits: &[u8; 32] = from.array()?;
            let is_there = |last: &u8| bits[usize::from(last / 8)] >> (last % 8) & 1 == 1;
            all.extend((0..=u8::MAX).filter(is_there).map(|last| block.join(last)));
        }
        if all.len() > ADDRESSES_MAX {
            return Err(DecodeError::BadValue { field: "addresses", value: all.len() as u64 });
        }
    }
    Ok(all.into_iter().collect())
}

/// All of an address but its last byte.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Block {
    V4([u8; 3]),
    V6([u8; 15]),
}

const fn split(address: IpAddr) -> (Block, u8) {
    match address {
        IpAddr::V4(four) => {
            let [a, b, c, last] = four.octets();
            (Block::V4([a, b, c]), last)
        }
        IpAddr::V6(six) => {
            let [shared @ .., last] = six.octets();
            (Block::V6(shared), last)
        }
    }
}

impl Block {
    fn join(self, last: u8) -> IpAddr {
        match self {
            Self::V4([a, b, c]) => Ipv4Addr::new(a, b, c, last).into(),
            Self::V6(shared) => {
                let mut octets = [last; 16];
                octets[..15].copy_from_slice(&shared);
                IpAddr::from(Ipv6Addr::from(octets)).to_canonical()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thousands_of_addresses_fit_into_a_datagram() {
        let four = |number: u32, apart: u32| IpAddr::from(Ipv4Addr::from_bits(0x0a00_0000 + number * apart));
        assert!(Lists::can_tell(&(0..20_000).map(|number| four(number, 1)).collect()));
        assert!(!Lists::can_tell(&(0..20_001).map(|number| four(number, 1)).collect()));
        assert!(Lists::can_tell(&(0..5_000).map(|number| four(number, 256)).collect()));
        let six = |number: u128| IpAddr::from(Ipv6Addr::from_bits(0xfd << 120 | number << 64));
        assert!(Lists::can_tell(&(0..1_700).map(six).collect()));
        assert!(!Lists::can_tell(&(0..1_800).map(six).collect()));
        let expected = |count, apart| expected_instead_of(&(0..count).map(|at| four(at, apart)).collect());
        assert_eq!((expected(5_000, 256), expected(5_001, 1)), (None, Some("at most 5000")));
    }
}
