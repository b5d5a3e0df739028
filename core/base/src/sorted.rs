//! Ordered maps and sets, each kept in one sorted vector.
//!
//! They do what [`BTreeMap`](alloc::collections::BTreeMap) and [`BTreeSet`](alloc::collections::BTreeSet) do,
//! by the same names, with a tenth of the machine code for each pair of types: trees made up a third of all
//! code that was generated for the machines. An insertion moves all that lies behind it, so they are for what
//! grows with nodes, paths or checks, or is built in order. Clients and records may be many, and are kept in trees.

use alloc::vec::{self, Vec};
use core::borrow::Borrow;
use core::fmt::{self, Debug, Formatter};
use core::iter::{self, Map};
use core::mem;
use core::ops::Index;
use core::slice;

/// The most entries that a lookup scans instead of bisecting them.
const SCANNED_MAX: usize = 8;

/// A map ordered by its keys.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct SortedMap<K, V>(Vec<(K, V)>);

/// Entries of a [`SortedMap`] in order.
pub type Iter<'a, K, V> = Map<slice::Iter<'a, (K, V)>, fn(&'a (K, V)) -> (&'a K, &'a V)>;

/// Entries of a [`SortedMap`] in order, values to be changed.
pub type IterMut<'a, K, V> = Map<slice::IterMut<'a, (K, V)>, fn(&'a mut (K, V)) -> (&'a K, &'a mut V)>;

impl<K, V> SortedMap<K, V> {
    /// An empty map.
    #[must_use]
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// How many entries it has.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it has none.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes all.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// The entries in order.
    pub fn iter(&self) -> Iter<'_, K, V> {
        self.0.iter().map(|(key, value)| (key, value))
    }

    /// The entries in order, values to be changed.
    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        self.0.iter_mut().map(|(key, value)| (key, value))
    }

    /// The keys in order.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + ExactSizeIterator + Clone {
        self.0.iter().map(|(key, _)| key)
    }

    /// The values in their keys' order.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &V> + ExactSizeIterator + Clone {
        self.0.iter().map(|(_, value)| value)
    }

    /// The values in their keys' order, to be changed.
    pub fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut V> + ExactSizeIterator {
        self.0.iter_mut().map(|(_, value)| value)
    }

    /// The first entry.
    #[must_use]
    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next()
    }

    /// Keeps the entries for which `keep` holds.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.0.retain_mut(|(key, value)| keep(key, value));
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// Where `key` is, or where it would go.
    #[inline]
    fn find<Q: Ord + ?Sized>(&self, key: &Q) -> Result<usize, usize>
    where
        K: Borrow<Q>,
    {
        self.0.binary_search_by(|(one, _)| one.borrow().cmp(key))
    }

    /// Where `key` is. Most maps have an entry for each of a few nodes, and equality is cheaper to test than order.
    #[inline]
    fn position<Q: Ord + ?Sized>(&self, key: &Q) -> Option<usize>
    where
        K: Borrow<Q>,
    {
        if self.len() <= SCANNED_MAX {
            self.0.iter().position(|(one, _)| one.borrow() == key)
        } else {
            self.find(key).ok()
        }
    }

    /// The value of `key`.
    #[must_use]
    #[inline]
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        self.position(key).map(|at| &self.0[at].1)
    }

    /// The value of `key`, to be changed.
    #[inline]
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        self.position(key).map(|at| &mut self.0[at].1)
    }

    /// Whether `key` has a value.
    #[must_use]
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.find(key).is_ok()
    }

    /// Gives `key` a value and returns the one before.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.find(&key) {
            Ok(at) => Some(mem::replace(&mut self.0[at].1, value)),
            Err(at) => {
                self.0.insert(at, (key, value));
                None
            }
        }
    }

    /// Takes the value of `key` away.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        self.find(key).ok().map(|at| self.0.remove(at).1)
    }

    /// The place of `key`, with or without a value.
    #[inline]
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry { at: self.position(&key).map_or_else(|| self.find(&key), Ok), key, map: self }
    }
}

/// The place of a key in a [`SortedMap`].
pub struct Entry<'a, K, V> {
    map: &'a mut SortedMap<K, V>,
    key: K,
    at: Result<usize, usize>,
}

impl<'a, K, V> Entry<'a, K, V> {
    /// The value, `new` unless there is one.
    pub fn or_insert_with(self, new: impl FnOnce() -> V) -> &'a mut V {
        let at = self.at.unwrap_or_else(|at| {
            self.map.0.insert(at, (self.key, new()));
            at
        });
        &mut self.map.0[at].1
    }

    /// The value, `new` unless there is one.
    pub fn or_insert(self, new: V) -> &'a mut V {
        self.or_insert_with(|| new)
    }

    /// The value, the type's default unless there is one.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }

    /// Changes the value, if there is one.
    pub fn and_modify(self, change: impl FnOnce(&mut V)) -> Self {
        if let Ok(at) = self.at {
            change(&mut self.map.0[at].1);
        }
        self
    }
}

impl<K, V> Default for SortedMap<K, V> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Debug, V: Debug> Debug for SortedMap<K, V> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl<K: Ord, V> FromIterator<(K, V)> for SortedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, V)>>(entries: I) -> Self {
        let mut map = Self::new();
        map.extend(entries);
        map
    }
}

impl<K: Ord, V> Extend<(K, V)> for SortedMap<K, V> {
    fn extend<I: IntoIterator<Item = (K, V)>>(&mut self, entries: I) {
        for (key, value) in entries {
            self.insert(key, value);
        }
    }
}

impl<K, V> IntoIterator for SortedMap<K, V> {
    type Item = (K, V);
    type IntoIter = vec::IntoIter<(K, V)>;
    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a, K, V> IntoIterator for &'a SortedMap<K, V> {
    type Item = (&'a K, &'a V);
    type IntoIter = Iter<'a, K, V>;
    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

impl<'a, K, V> IntoIterator for &'a mut SortedMap<K, V> {
    type Item = (&'a K, &'a mut V);
    type IntoIter = IterMut<'a, K, V>;
    fn into_iter(self) -> Self::IntoIter {
        self.iter_mut()
    }
}

impl<K: Borrow<Q> + Ord, Q: Ord + ?Sized, V> Index<&Q> for SortedMap<K, V> {
    type Output = V;
    fn index(&self, key: &Q) -> &V {
        self.get(key).expect("the key has a value")
    }
}

/// An ordered set.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct SortedSet<K>(Vec<K>);

impl<K> SortedSet<K> {
    /// An empty set.
    #[must_use]
    pub const fn new() -> Self {
        Self(Vec::new())
    }

    /// How many it has.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether it has none.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Removes all.
    pub fn clear(&mut self) {
        self.0.clear();
    }

    /// All in order.
    pub fn iter(&self) -> slice::Iter<'_, K> {
        self.0.iter()
    }

    /// The first.
    #[must_use]
    pub fn first(&self) -> Option<&K> {
        self.0.first()
    }

    /// Keeps those for which `keep` holds.
    pub fn retain(&mut self, keep: impl FnMut(&K) -> bool) {
        self.0.retain(keep);
    }
}

impl<K: Ord> SortedSet<K> {
    /// Whether `key` is in it.
    #[must_use]
    pub fn contains<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.0.binary_search_by(|one| one.borrow().cmp(key)).is_ok()
    }

    /// Adds `key`; false if it was in it.
    pub fn insert(&mut self, key: K) -> bool {
        let place = self.0.binary_search(&key);
        place.map_err(|at| self.0.insert(at, key)).is_err()
    }

    /// Removes `key`; false if it was not in it.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        let place = self.0.binary_search_by(|one| one.borrow().cmp(key));
        place.map(|at| self.0.remove(at)).is_ok()
    }
}

impl<K: Ord + Copy> SortedSet<K> {
    /// Adds all keys of `other`, in linear time.
    #[doc(hidden, alias = "internal")]
    pub fn merge(&mut self, other: &Self) {
        let mut new = difference(other, &*self).peekable();
        if new.peek().is_none() {
            return;
        }
        let mut all = Vec::with_capacity(self.len().max(other.len()));
        for key in &self.0 {
            all.extend(iter::from_fn(|| new.next_if(|new| *new < key)));
            all.push(*key);
        }
        all.extend(new);
        self.0 = all;
    }
}

/// The keys of `left` that are not in `right`, in linear time. Both must be in ascending order.
#[doc(hidden, alias = "internal")]
pub fn difference<K: Ord>(
    left: impl IntoIterator<Item = K>,
    right: impl IntoIterator<Item = K>,
) -> impl Iterator<Item = K> {
    let mut right = right.into_iter().peekable();
    left.into_iter().filter(move |key| {
        while let Some(other) = right.peek() {
            // Most keys are in both, and equality is cheaper to test than order.
            if other == key {
                right.next();
                return false;
            } else if other > key {
                break;
            }
            right.next();
        }
        true
    })
}

impl<K> Default for SortedSet<K> {
    fn default() -> Self {
        Self::new()
    }
}

impl<K: Debug> Debug for SortedSet<K> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(&self.0).finish()
    }
}

impl<K: Ord> FromIterator<K> for SortedSet<K> {
    fn from_iter<I: IntoIterator<Item = K>>(all: I) -> Self {
        let mut all: Vec<K> = all.into_iter().collect();
        if !all.is_sorted_by(|before, after| before < after) {
            all.sort_unstable();
            all.dedup();
        }
        Self(all)
    }
}

impl<K: Ord> Extend<K> for SortedSet<K> {
    fn extend<I: IntoIterator<Item = K>>(&mut self, all: I) {
        for one in all {
            self.insert(one);
        }
    }
}

impl<K> IntoIterator for SortedSet<K> {
    type Item = K;
    type IntoIter = vec::IntoIter<K>;
    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a, K> IntoIterator for &'a SortedSet<K> {
    type Item = &'a K;
    type IntoIter = slice::Iter<'a, K>;
    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}

/// Written and read as trees are: whatever order the entries are in.
#[cfg(feature = "serde")]
mod saved {
    use alloc::collections::{BTreeMap, BTreeSet};

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{SortedMap, SortedSet};

    impl<K: Serialize, V: Serialize> Serialize for SortedMap<K, V> {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.collect_map(self)
        }
    }

    impl<'de, K: Deserialize<'de> + Ord, V: Deserialize<'de>> Deserialize<'de> for SortedMap<K, V> {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            BTreeMap::deserialize(from).map(|map| map.into_iter().collect())
        }
    }

    impl<K: Serialize> Serialize for SortedSet<K> {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            to.collect_seq(self)
        }
    }

    impl<'de, K: Deserialize<'de> + Ord> Deserialize<'de> for SortedSet<K> {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            BTreeSet::deserialize(from).map(|set| set.into_iter().collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::{BTreeMap, BTreeSet};

    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Whatever is done to both, they hold the same in the same order.
        #[test]
        fn sorted_map_and_set_behave_like_btree_map_and_set(steps in proptest::collection::vec((0_u8..4, 0_u8..9, any::<u8>()), 0..60)) {
            let (mut map, mut tree) = (SortedMap::new(), BTreeMap::new());
            let (mut set, mut other) = (SortedSet::new(), BTreeSet::new());
            for (what, key, value) in steps {
                match what {
                    0 => {
                        prop_assert_eq!(map.insert(key, value), tree.insert(key, value));
                        prop_assert_eq!(set.insert(key), other.insert(key));
                    }
                    1 => {
                        prop_assert_eq!(map.remove(&key), tree.remove(&key));
                        prop_assert_eq!(set.remove(&key), other.remove(&key));
                    }
                    2 => {
                        let add = |there: &mut u8| *there = there.wrapping_add(value);
                        map.entry(key).and_modify(add).or_insert(value);
                        tree.entry(key).and_modify(add).or_insert(value);
                    }
                    _ => {
                        map.retain(|one, _| *one != key);
                        tree.retain(|one, _| *one != key);
                        prop_assert_eq!(set.contains(&key), other.contains(&key));
                    }
                }
                prop_assert_eq!(map.get(&key), tree.get(&key));
                prop_assert!(map.iter().eq(tree.iter()) && set.iter().eq(other.iter()));
            }
            prop_assert_eq!(alloc::format!("{map:?} {set:?}"), alloc::format!("{tree:?} {other:?}"));
            prop_assert_eq!(map.clone().into_iter().collect::<SortedMap<_, _>>(), map);
            prop_assert_eq!(set.clone().into_iter().rev().collect::<SortedSet<_>>(), set);
        }

        #[test]
        fn difference_and_merge_agree_with_btree_set(
            left in proptest::collection::btree_set(0_u8..20, 0..12),
            right in proptest::collection::btree_set(0_u8..20, 0..12),
        ) {
            prop_assert!(difference(&left, &right).eq(left.difference(&right)));
            let mut merged: SortedSet<u8> = left.iter().copied().collect();
            merged.merge(&right.iter().copied().collect());
            prop_assert!(merged.iter().eq(left.union(&right)));
        }
    }
}
