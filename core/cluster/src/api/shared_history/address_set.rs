//! A set of addresses as bitmaps. Nodes take turns in a range of addresses, so a list of ranges would save nothing.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use core::fmt;
use core::net::{IpAddr, Ipv4Addr, Ipv6Addr};

/// An immutable set of addresses that is cheap to clone.
#[derive(Clone, PartialEq, Eq)]
pub struct AddressSet {
    fingerprint: u64,
    /// Ascending, and none is empty.
    blocks: Arc<[Block]>,
}

/// Up to 64 neighbouring addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Block {
    /// The address of the lowest bit, a multiple of 64.
    first: IpAddr,
    bits: u64,
}

impl Block {
    fn of(address: IpAddr) -> Self {
        match address {
            IpAddr::V4(address) => Self {
                first: Ipv4Addr::from_bits(address.to_bits() & !63).into(),
                bits: 1 << (address.to_bits() & 63),
            },
            IpAddr::V6(address) => Self {
                first: Ipv6Addr::from_bits(address.to_bits() & !63).into(),
                bits: 1 << (address.to_bits() & 63),
            },
        }
    }

    fn address(self, bit: u32) -> IpAddr {
        match self.first {
            IpAddr::V4(first) => Ipv4Addr::from_bits(first.to_bits() | bit).into(),
            IpAddr::V6(first) => Ipv6Addr::from_bits(first.to_bits() | u128::from(bit)).into(),
        }
    }

    fn addresses(self) -> impl Iterator<Item = IpAddr> {
        (0..u64::BITS).filter(move |bit| (self.bits >> bit) & 1 == 1).map(move |bit| self.address(bit))
    }
}

impl AddressSet {
    fn of_blocks(blocks: impl IntoIterator<Item = Block>) -> Self {
        let mut merged: BTreeMap<IpAddr, u64> = BTreeMap::new();
        for block in blocks {
            *merged.entry(block.first).or_default() |= block.bits;
        }

        let mut fingerprint = Fingerprint::default();
        for (first, bits) in &merged {
            fingerprint.add_address(*first);
            fingerprint.add(*bits);
        }

        let blocks = merged.into_iter().map(|(first, bits)| Block { first, bits }).collect();
        Self { fingerprint: fingerprint.finish(), blocks }
    }

    pub(super) fn union<'a>(sets: impl IntoIterator<Item = &'a Self>) -> Self {
        Self::of_blocks(sets.into_iter().flat_map(|set| set.blocks.iter().copied()))
    }

    /// The addresses in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = IpAddr> {
        self.blocks.iter().flat_map(|block| block.addresses())
    }

    /// How many addresses there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.blocks.iter().map(|block| block.bits.count_ones() as usize).sum()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.blocks.is_empty()
    }

    /// Whether this address is one of them.
    #[must_use]
    pub fn contains(&self, address: IpAddr) -> bool {
        let wanted = Block::of(address);
        let found = self.blocks.binary_search_by_key(&wanted.first, |block| block.first);
        found.is_ok_and(|index| self.blocks[index].bits & wanted.bits != 0)
    }

    /// The measure of its size in memory and as text.
    pub(super) fn block_count(&self) -> usize {
        self.blocks.len()
    }

    pub(super) const fn fingerprint(&self) -> u64 {
        self.fingerprint
    }

    /// Reads what `Display` has written.
    #[cfg(any(feature = "serde", test))]
    pub(super) fn parse(text: &str) -> Option<Self> {
        let mut blocks = alloc::vec::Vec::new();
        for word in text.split(' ') {
            let Some((first, bits)) = word.split_once('+') else {
                blocks.push(Block::of(word.parse().ok()?));
                continue;
            };

            let block = Block { first: first.parse().ok()?, bits: u64::from_str_radix(bits, 16).ok()? };
            if block.bits == 0 || Block::of(block.first).first != block.first {
                return None;
            }
            blocks.push(block);
        }
        Some(Self::of_blocks(blocks))
    }
}

impl Default for AddressSet {
    fn default() -> Self {
        Self::of_blocks([])
    }
}

impl FromIterator<IpAddr> for AddressSet {
    fn from_iter<I: IntoIterator<Item = IpAddr>>(addresses: I) -> Self {
        Self::of_blocks(addresses.into_iter().map(Block::of))
    }
}

/// The stored form: `10.0.0.0+c00 10.0.1.7` stands for 10.0.0.10, 10.0.0.11 and 10.0.1.7.
impl fmt::Display for AddressSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, block) in self.blocks.iter().enumerate() {
            let space = if index == 0 { "" } else { " " };
            if block.bits.is_power_of_two() {
                write!(f, "{space}{}", block.address(block.bits.trailing_zeros()))?;
            } else {
                write!(f, "{space}{}+{:x}", block.first, block.bits)?;
            }
        }
        Ok(())
    }
}

impl fmt::Debug for AddressSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "[{self}]")
    }
}

/// A hash that is the same on every host and in every release.
#[derive(Default)]
pub(super) struct Fingerprint(sha1_smol::Sha1);

impl Fingerprint {
    pub(super) fn add(&mut self, number: u64) {
        self.0.update(&number.to_le_bytes());
    }

    pub(super) fn add_address(&mut self, address: IpAddr) {
        match address {
            IpAddr::V4(address) => self.0.update(&address.octets()),
            IpAddr::V6(address) => self.0.update(&address.octets()),
        }
    }

    pub(super) fn finish(&self) -> u64 {
        let bytes = self.0.digest().bytes();
        u64::from_le_bytes(core::array::from_fn(|index| bytes[index]))
    }
}
