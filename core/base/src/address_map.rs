//! An ordered map with IP addresses as keys.
//!
//! A node looks an address up dozens of times while it moves. In a `BTreeMap` of 5,000, each lookup compares some 25
//! addresses, which was a quarter of a failover's CPU time. Floating addresses are mostly adjacent, so this map groups them
//! into pages that differ only in the last byte. Scattered addresses have a page each, and cost about as much as in a tree.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt::{self, Debug, Formatter};
use core::mem;
use core::net::IpAddr;

/// Has the order, the method names and the serialised form of a `BTreeMap<IpAddr, V>`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct AddressMap<V> {
    /// Each page is sorted, and none is empty.
    pages: BTreeMap<u128, Vec<(IpAddr, V)>>,
    len: usize,
}

/// The number of an address's page. IPv6 comes after IPv4.
#[inline]
const fn page_of(address: &IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => (address.to_bits() >> 8) as u128,
        IpAddr::V6(address) => address.to_bits() >> 8 | 1 << 127,
    }
}

#[inline]
const fn last_byte(address: &IpAddr) -> u8 {
    match address {
        IpAddr::V4(address) => address.octets()[3],
        IpAddr::V6(address) => address.octets()[15],
    }
}

/// Where an address is in its page, or where it would go.
#[inline]
fn position<V>(page: &[(IpAddr, V)], address: &IpAddr) -> Result<usize, usize> {
    let (byte, byte_of) = (last_byte(address), |(one, _): &(IpAddr, V)| last_byte(one));
    let without_gaps = usize::from(byte.wrapping_sub(page.first().map_or(0, byte_of)));
    if page.get(without_gaps).map(byte_of) == Some(byte) {
        return Ok(without_gaps);
    }
    page.binary_search_by_key(&byte, byte_of)
}

impl<V> AddressMap<V> {
    /// The number of entries.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.len
    }

    /// Whether there are none.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// The value of an address.
    #[must_use]
    pub fn get(&self, address: &IpAddr) -> Option<&V> {
        let page = self.pages.get(&page_of(address))?;
        position(page, address).ok().map(|at| &page[at].1)
    }

    /// The same, to be changed.
    pub fn get_mut(&mut self, address: &IpAddr) -> Option<&mut V> {
        let page = self.pages.get_mut(&page_of(address))?;
        position(page, address).ok().map(|at| &mut page[at].1)
    }

    /// Whether an address has a value.
    #[must_use]
    pub fn contains_key(&self, address: &IpAddr) -> bool {
        self.get(address).is_some()
    }

    /// Sets the value of an address, and returns the previous one.
    pub fn insert(&mut self, address: IpAddr, value: V) -> Option<V> {
        let page = self.pages.entry(page_of(&address)).or_insert_with(|| Vec::with_capacity(1));
        match position(page, &address) {
            Ok(at) => Some(mem::replace(&mut page[at].1, value)),
            Err(at) => {
                page.insert(at, (address, value));
                self.len += 1;
                None
            }
        }
    }

    /// The value of an address, which is `new` unless it has one.
    pub fn get_or_insert_with(&mut self, address: IpAddr, new: impl FnOnce() -> V) -> &mut V {
        let page = self.pages.entry(page_of(&address)).or_insert_with(|| Vec::with_capacity(1));
        let at = position(page, &address).unwrap_or_else(|at| {
            page.insert(at, (address, new()));
            self.len += 1;
            at
        });
        &mut page[at].1
    }

    /// Removes an address, and returns its value.
    pub fn remove(&mut self, address: &IpAddr) -> Option<V> {
        let page = self.pages.get_mut(&page_of(address))?;
        let (_, value) = page.remove(position(page, address).ok()?);
        if page.is_empty() {
            self.pages.remove(&page_of(address));
        }
        self.len -= 1;
        Some(value)
    }

    /// Keeps the entries for which `keep` returns true. It is called in ascending order.
    pub fn retain(&mut self, mut keep: impl FnMut(&IpAddr, &mut V) -> bool) {
        self.pages.retain(|_, page| {
            page.retain_mut(|(address, value)| keep(address, value));
            !page.is_empty()
        });
        self.len = self.pages.values().map(Vec::len).sum();
    }

    /// The entries in ascending order.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&IpAddr, &V)> + Clone {
        self.pages.values().flatten().map(|(address, value)| (address, value))
    }

    /// The addresses in ascending order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &IpAddr> + Clone {
        self.iter().map(|(address, _)| address)
    }

    /// The values in the order of their addresses.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + Clone {
        self.iter().map(|(_, value)| value)
    }

    /// The same, to be changed.
    pub fn values_mut(&mut self) -> impl Iterator<Item = &mut V> {
        self.pages.values_mut().flatten().map(|(_, value)| value)
    }
}

impl<V> Default for AddressMap<V> {
    fn default() -> Self {
        Self { pages: BTreeMap::new(), len: 0 }
    }
}

impl<V: Debug> Debug for AddressMap<V> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<V> Extend<(IpAddr, V)> for AddressMap<V> {
    fn extend<I: IntoIterator<Item = (IpAddr, V)>>(&mut self, entries: I) {
        entries.into_iter().for_each(|(address, value)| _ = self.insert(address, value));
    }
}

impl<V> FromIterator<(IpAddr, V)> for AddressMap<V> {
    fn from_iter<I: IntoIterator<Item = (IpAddr, V)>>(entries: I) -> Self {
        let mut map = Self::default();
        map.extend(entries);
        map
    }
}

#[cfg(feature = "serde")]
impl<V: serde::Serialize> serde::Serialize for AddressMap<V> {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        use serde::ser::SerializeMap as _;

        let mut map = to.serialize_map(Some(self.len))?;
        self.iter().try_for_each(|(address, value)| map.serialize_entry(address, value))?;
        map.end()
    }
}

#[cfg(feature = "serde")]
impl<'de, V: serde::Deserialize<'de>> serde::Deserialize<'de> for AddressMap<V> {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        BTreeMap::<IpAddr, V>::deserialize(from).map(Self::from_iter)
    }
}

#[cfg(test)]
mod tests {
    use core::net::{Ipv4Addr, Ipv6Addr};

    use proptest::prelude::*;

    use super::*;

    /// Few addresses, around the ends of pages and of both families.
    fn address() -> impl Strategy<Value = IpAddr> {
        (any::<bool>(), prop::sample::select(&[0, 256, u128::MAX / 2]), -4..4_i128).prop_map(
            |(is_v4, near, offset)| match near.wrapping_add_signed(offset) {
                bits if is_v4 => Ipv4Addr::from_bits(bits as u32).into(),
                bits => Ipv6Addr::from_bits(bits).into(),
            },
        )
    }

    proptest! {
        #[test]
        fn behaves_like_a_btree_map(steps in prop::collection::vec((0_u8..8, address(), any::<u8>()), 0..80)) {
            let (mut map, mut tree) = (AddressMap::default(), BTreeMap::new());
            for (step, address, value) in steps {
                match step {
                    0 | 1 => prop_assert_eq!(map.remove(&address), tree.remove(&address)),
                    2 => {
                        map.retain(|_, one| *one % 8 != value % 8);
                        tree.retain(|_, one| *one % 8 != value % 8);
                    }
                    3 => prop_assert_eq!(
                        map.get_or_insert_with(address, || value),
                        tree.entry(address).or_insert(value)
                    ),
                    4 => prop_assert_eq!(map.get_mut(&address), tree.get_mut(&address)),
                    _ => prop_assert_eq!(map.insert(address, value), tree.insert(address, value)),
                }
                prop_assert!(map.iter().eq(&tree) && map.len() == tree.len());
                prop_assert!(tree.iter().all(|(address, value)| map.get(address) == Some(value)));
            }
            prop_assert_eq!(tree.into_iter().rev().collect::<AddressMap<_>>(), map);
        }
    }
}
