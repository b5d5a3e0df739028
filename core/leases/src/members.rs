//! A set of nodes as a bitmap of fixed size, in which heartbeats carry whom a node hears, reaches or excludes.
//!
//! A `Member` is a node's number in the node list. The sets are `Report::hears`, `Report::reaches` and the `excluded` of a
//! heartbeat; `message/wire.rs` encodes them.

use super::Member;

/// A set of nodes. It can hold only numbers below [`Members::MAX`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Members(
    /// Node `n` is bit `n % 64` of word `n / 64`. Messages contain these words as they are.
    pub(super) [u64; 4],
);

impl Members {
    /// The lowest node number that does not fit.
    pub const MAX: u32 = 256;

    /// Whether the set contains a node.
    #[must_use]
    #[inline]
    pub const fn contains(self, member: Member) -> bool {
        member.0 < Self::MAX && (self.0[word_index(member)] & bit_mask(member)) != 0
    }

    /// Adds a node. A number that does not fit is ignored.
    #[inline]
    pub const fn insert(&mut self, member: Member) {
        if member.0 < Self::MAX {
            self.0[word_index(member)] |= bit_mask(member);
        }
    }

    /// The number of nodes in the set.
    #[must_use]
    #[inline]
    pub fn len(self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    /// Whether the set is empty.
    #[must_use]
    #[inline]
    pub fn is_empty(self) -> bool {
        self.len() == 0
    }
}

impl FromIterator<Member> for Members {
    fn from_iter<I: IntoIterator<Item = Member>>(members: I) -> Self {
        let mut set = Self::default();
        for member in members {
            set.insert(member);
        }
        set
    }
}

/// The index of the word that has a node's bit.
#[inline]
const fn word_index(member: Member) -> usize {
    member.0 as usize / 64
}

/// A node's bit within its word.
#[inline]
const fn bit_mask(member: Member) -> u64 {
    1 << (member.0 % 64)
}
