//! Small sets of hosts.

use std::net::IpAddr;
use std::ops::{BitAnd, BitOr, Sub};
use std::rc::Rc;

use standin_sim_engine::world::ids::HostId;

use crate::settings::Layout;

const WORDS: usize = 5;

/// A set of hosts. Numbers beyond the world's hosts stand for nodes that a file names and that do not exist.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct HostSet([u64; WORDS]);

impl HostSet {
    /// The highest number in a set.
    pub(crate) const MAX: u32 = WORDS as u32 * 64 - 1;

    pub(crate) const fn contains(self, host: HostId) -> bool {
        self.0[host.0 as usize / 64] >> (host.0 % 64) & 1 == 1
    }

    pub(crate) const fn with(mut self, host: HostId) -> Self {
        self.0[host.0 as usize / 64] |= 1 << (host.0 % 64);
        self
    }

    pub(crate) fn without(self, host: HostId) -> Self {
        self - Self::default().with(host)
    }

    pub(crate) fn len(self) -> u32 {
        self.0.iter().map(|word| word.count_ones()).sum()
    }

    pub(crate) fn is_empty(self) -> bool {
        self == Self::default()
    }

    pub(crate) fn is_majority_of(self, voters: Self) -> bool {
        (self & voters).len() * 2 > voters.len()
    }

    pub(crate) fn iter(mut self) -> impl Iterator<Item = HostId> {
        std::iter::from_fn(move || {
            let (at, word) = (0..).zip(&mut self.0).find(|(_, word)| **word != 0)?;
            let bit = word.trailing_zeros();
            *word &= *word - 1;
            Some(HostId(at * 64 + bit))
        })
    }

    pub(crate) fn filter(self, keeps: impl Fn(HostId) -> bool) -> Self {
        self.iter().filter(|host| keeps(*host)).collect()
    }

    fn combine(self, other: Self, words: fn(u64, u64) -> u64) -> Self {
        Self(std::array::from_fn(|at| words(self.0[at], other.0[at])))
    }
}

impl FromIterator<HostId> for HostSet {
    fn from_iter<I: IntoIterator<Item = HostId>>(hosts: I) -> Self {
        hosts.into_iter().fold(Self::default(), Self::with)
    }
}

impl BitAnd for HostSet {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        self.combine(other, |one, other| one & other)
    }
}

impl BitOr for HostSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        self.combine(other, |one, other| one | other)
    }
}

impl Sub for HostSet {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.combine(other, |one, other| one & !other)
    }
}

/// Turns node addresses into sets of hosts.
#[derive(Debug)]
pub(crate) struct Numbering {
    pub(crate) layout: Rc<Layout>,
    /// The nodes that files name and that are no hosts.
    absent: Vec<IpAddr>,
}

impl Numbering {
    pub(crate) const fn new(layout: Rc<Layout>) -> Self {
        Self { layout, absent: Vec::new() }
    }

    pub(crate) fn set_of(&mut self, nodes: impl IntoIterator<Item = IpAddr>) -> HostSet {
        let number = |node: IpAddr| {
            self.layout.host_at(node).unwrap_or_else(|| {
                let at = self.absent.iter().position(|known| *known == node).unwrap_or_else(|| {
                    self.absent.push(node);
                    self.absent.len() - 1
                });
                HostId(HostSet::MAX.min((self.layout.hosts.len() + at) as u32))
            })
        };
        nodes.into_iter().map(number).collect()
    }
}
