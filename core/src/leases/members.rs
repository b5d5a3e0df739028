//! Some of the nodes, as one bit each.

use super::Member;

/// Some of the nodes: those with a number below [`Members::MAX`] can be in it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Members(pub(super) [u64; 4]);

impl Members {
    /// How many numbers it can tell apart.
    pub const MAX: u32 = 256;
    /// All of them.
    pub const ALL: Self = Self([u64::MAX; 4]);

    /// Whether a node is in it.
    #[must_use]
    pub const fn contains(self, member: Member) -> bool {
        member.0 < Self::MAX && self.0[member.0 as usize / 64] >> (member.0 % 64) & 1 == 1
    }

    /// Puts a node in.
    pub const fn insert(&mut self, member: Member) {
        if member.0 < Self::MAX {
            self.0[member.0 as usize / 64] |= 1 << (member.0 % 64);
        }
    }

    /// How many are in it.
    #[must_use]
    pub fn len(self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    /// Whether none is.
    #[must_use]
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
