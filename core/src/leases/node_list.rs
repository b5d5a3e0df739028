//! The nodes of a cluster, and which of them vote: the list that they agree on, and keep on disk.
//!
//! A node keeps its number while others come and go.

use alloc::collections::BTreeMap;
use core::net::IpAddr;

use super::Member;
use super::lists::digest;
use super::message::Term;
use crate::bytes::{DecodeError, Reader, Wire, Writer};

/// The most nodes that a list can have.
pub const NODES_MAX: usize = 256;

/// Where a list stands among all that a cluster has had: a later one is greater. The default stands for a file's nodes,
/// which no leader has confirmed yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Made {
    /// The term of the leader that made it.
    pub term: Term,
    /// How many it had made before.
    pub number: u32,
}

/// A node of the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Entry {
    /// Its private address.
    pub address: IpAddr,
    /// The node counts for majorities. A node that comes has no vote yet.
    pub votes: bool,
    /// The file names the node. A node that does not stay serves nothing, and then loses its vote.
    pub stays: bool,
}

/// The list.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct NodeList {
    /// Its place among the cluster's lists.
    pub made: Made,
    nodes: BTreeMap<Member, Entry>,
}

impl NodeList {
    /// What a file says, before any node has agreed on it: each has the number of its place.
    #[must_use]
    pub fn of_file(nodes: &[IpAddr]) -> Self {
        let entry = |address: &IpAddr| Entry { address: *address, votes: true, stays: true };
        Self { made: Made::default(), nodes: (0..).map(Member).zip(nodes.iter().map(entry)).collect() }
    }

    /// The nodes by number.
    pub fn iter(&self) -> impl Iterator<Item = (Member, &Entry)> {
        self.nodes.iter().map(|(member, entry)| (*member, entry))
    }

    /// Those that have a vote.
    pub fn voters(&self) -> impl Iterator<Item = Member> {
        self.iter().filter(|(_, entry)| entry.votes).map(|(member, _)| member)
    }

    /// The node of this number.
    #[must_use]
    pub fn get(&self, member: Member) -> Option<&Entry> {
        self.nodes.get(&member)
    }

    /// The number of the node with this address.
    #[must_use]
    pub fn find(&self, address: IpAddr) -> Option<Member> {
        self.iter().find(|(_, entry)| entry.address == address).map(|(member, _)| member)
    }

    /// Whether the nodes that stay are these.
    #[must_use]
    pub fn keeps(&self, nodes: &[IpAddr]) -> bool {
        let staying = || self.nodes.values().filter(|entry| entry.stays);
        staying().count() == nodes.len() && staying().all(|entry| nodes.contains(&entry.address))
    }

    /// These are to stay, and no others. A new node gets a number, and no vote yet.
    pub(super) fn keep(&mut self, nodes: &[IpAddr]) {
        for entry in self.nodes.values_mut() {
            entry.stays = nodes.contains(&entry.address);
        }
        for address in nodes {
            if self.find(*address).is_none() {
                let free = (0..).map(Member).find(|number| !self.nodes.contains_key(number));
                let entry = Entry { address: *address, votes: false, stays: true };
                self.nodes.insert(free.expect("numbers do not end"), entry);
            }
        }
    }

    pub(super) fn give_vote(&mut self, member: Member) {
        if let Some(entry) = self.nodes.get_mut(&member) {
            entry.votes = true;
        }
    }

    pub(super) fn remove(&mut self, member: Member) {
        self.nodes.remove(&member);
    }

    /// Whether each node that is in both has the same number in both.
    pub(super) fn numbers_as(&self, other: &Self) -> bool {
        self.iter().all(|(member, entry)| other.find(entry.address).is_none_or(|number| number == member))
    }

    /// A number that stands for exactly this list.
    #[must_use]
    pub fn name(&self) -> u64 {
        digest(&self.to_bytes())
    }

    /// Adds a node. None if the number cannot be, or it or the address is there already.
    pub fn add(&mut self, member: Member, entry: Entry) -> Option<()> {
        let address = entry.address;
        let is_host =
            !address.is_unspecified() && !address.is_multicast() && address == address.to_canonical();
        let fits = is_host && (member.0 as usize) < NODES_MAX * 2 && self.find(address).is_none();
        (fits && self.nodes.insert(member, entry).is_none()).then_some(())
    }
}

impl Wire for NodeList {
    fn encode(&self, out: &mut Writer<'_>) {
        self.made.term.encode(out);
        out.all_u32_le([self.made.number, self.nodes.len() as u32]);
        for (member, Entry { address, votes, stays }) in &self.nodes {
            out.u32_le(member.0);
            out.u8(u8::from(*votes) | u8::from(*stays) << 1 | u8::from(address.is_ipv6()) << 2);
            match address {
                IpAddr::V4(four) => out.bytes(&four.octets()),
                IpAddr::V6(six) => out.bytes(&six.octets()),
            }
        }
    }

    fn decode(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let made = Made { term: Term::decode(from)?, number: from.u32_le()? };
        let count = from.u32_le()?;
        if count as usize > NODES_MAX {
            return Err(DecodeError::BadValue { field: "nodes", value: count.into() });
        }
        let mut list = Self { made, nodes: BTreeMap::new() };
        for _ in 0..count {
            let (member, flags) = (Member(from.u32_le()?), from.u8()?);
            let address = if flags & 4 == 0 {
                IpAddr::from(*from.array::<4>()?)
            } else {
                IpAddr::from(*from.array::<16>()?)
            };
            list.add(member, Entry { address, votes: flags & 1 != 0, stays: flags & 2 != 0 })
                .ok_or(DecodeError::BadValue { field: "node", value: member.0.into() })?;
        }
        if list.voters().next().is_none() {
            return Err(DecodeError::BadValue { field: "voters", value: 0 });
        }
        Ok(list)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    fn address(last: u8) -> IpAddr {
        if last.is_multiple_of(3) {
            [0xfd, 0, 0, 0, 0, 0, 0, last.into()].into()
        } else {
            [10, 0, 0, last].into()
        }
    }

    #[test]
    fn who_stays_keeps_its_number_and_who_comes_gets_a_free_one() {
        let all: Vec<IpAddr> = (1..=5).map(address).collect();
        let mut list = NodeList::of_file(&all);
        assert!(list.keeps(&all) && list.voters().count() == 5);
        list.keep(&[address(4), address(9), address(1)]);
        list.remove(Member(1));
        list.keep(&[address(4), address(8), address(1)]);
        let numbers: Vec<_> =
            list.iter().map(|(member, entry)| (member.0, entry.address, entry.stays)).collect();
        let wanted = [(0, 1, true), (1, 8, true), (2, 3, false), (3, 4, true), (4, 5, false), (5, 9, false)];
        assert_eq!(numbers, wanted.map(|(number, last, stays)| (number, address(last), stays)));
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(nodes in proptest::collection::btree_map(0_u32..300, any::<(u8, bool, bool)>(), 0..9)) {
            let mut list = NodeList { made: Made { term: Term::default(), number: 7 }, nodes: BTreeMap::new() };
            for (member, (last, votes, stays)) in nodes {
                list.add(Member(member), Entry { address: address(last), votes, stays });
            }
            let bytes = list.to_bytes();
            let is_whole = list.voters().next().is_some();
            let wanted = is_whole.then_some(list);
            prop_assert_eq!(NodeList::from_bytes(&bytes).ok(), wanted);
        }
    }
}
