//! A set of nodes as a bitmap.

use super::Member;

/// A set of nodes. It can hold only numbers below [`Members::MAX`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Members(pub(super) [u64; 4]);

impl Members {
    /// The number of bits.
    pub const MAX: u32 = 256;

    /// Whether the set contains a node.
    #[must_use]
    #[inline]
    pub const fn contains(self, member: Member) -> bool {
        member.0 < Self::MAX && self.0[member.0 as usize / 64] >> (member.0 % 64) & 1 == 1
    }

    /// Adds a node. A number that does not fit is ignored.
    #[inline]
    pub const fn insert(&mut self, member: Member) {
        if member.0 < Self::MAX {
            self.0[member.0 as usize / 64] |= 1 << (member.0 % 64);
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
    fn from_iter<I: IntoIterator<Item = Member>>(all: I) -> Self {
        let mut members = Self::default();
        all.into_iter().for_each(|member| members.insert(member));
        members
    }
}
