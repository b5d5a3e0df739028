//! The list of a cluster's nodes and voters, which the nodes agree on and store on disk.
//!
//! A node keeps its number while others join and leave.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::{DecodeError, Reader, Wire, Writer};
use standin_base::sorted::SortedMap;

use super::Member;
use super::lists::digest;
use super::message::Term;

/// The most nodes in a list.
pub const NODES_MAX: usize = 256;

/// The version of a list; a later list has a greater one. The default marks a list taken from the configuration, which
/// no leader has committed yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ListVersion {
    /// The term of the leader that proposed it.
    pub term: Term,
    /// How many lists that leader had proposed before.
    pub number: u32,
}

/// Tells clusters apart whose lists name the same hosts. It is made with the first list; older clusters sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Identity {
    /// The incarnation of the leader that made it, which is a time of day.
    pub(super) founded: u64,
    /// The name of that list.
    pub(super) first_list: u64,
}

impl Identity {
    pub(super) fn of_first(list: &NodeList) -> Self {
        Self { founded: list.made.term.life, first_list: list.name() }
    }
}

/// Precedes the identity on the wire.
const IDENTITY_TAG: [u8; 4] = *b"CLID";

/// The bits of a term's number that count elections. Those above them are the [generation](NodeList::generation).
pub const GENERATION_SHIFT: u32 = 24;

/// What is left of a forced quorum.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Forced {
    /// The nodes that have lost their vote, and have been neither promoted nor removed since.
    pub(super) lost: BTreeSet<Member>,
    /// How many voters were a majority before.
    pub(super) majority: u32,
}

/// Precedes that on the wire, after the identity.
const FORCED_TAG: [u8; 4] = *b"FRCD";

/// Precedes the quorum of two voters on the wire, after the forced quorum.
const QUORUM_TAG: [u8; 4] = *b"QRUM";

/// A node in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Entry {
    /// Its private address.
    pub address: IpAddr,
    /// Whether it is a voter. A joining node starts as a non-voter.
    pub votes: bool,
    /// Whether the configuration names it. A leaving node is drained first and then removed.
    pub stays: bool,
}

/// A cluster's nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct NodeList {
    /// The list's version.
    pub made: ListVersion,
    nodes: SortedMap<Member, Entry>,
    /// The cluster's identity; none in an initial list, and in one that was stored in format 1.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) identity: Option<Identity>,
    /// Only in a stored list: the later version that its node has accepted, if any.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) promised: ListVersion,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) forced: Option<Forced>,
    /// Whether either of its two voters is a quorum. None with any other number of voters, in an initial list, and in one
    /// that was stored in format 1 or 2.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) two_node_rule: Option<bool>,
    /// Only in a stored list: its file is of format 1, 2 or 3.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) lacks_checksum: bool,
}

impl NodeList {
    /// Whether both lists have an identity, and the same one.
    #[must_use]
    pub fn is_of_same_cluster(&self, other: &Self) -> bool {
        self.identity.is_some() && self.identity == other.identity
    }

    /// Whether a leader has committed it, or an operator has forced it. Otherwise it comes from a configuration.
    #[must_use]
    #[inline]
    pub fn is_committed(&self) -> bool {
        self.made != ListVersion::default()
    }

    /// When its cluster was founded, in the unit of incarnations; `None` if that is not known.
    #[must_use]
    #[inline]
    pub fn founded(&self) -> Option<u64> {
        self.identity.filter(|_| self.is_committed()).map(|identity| identity.founded)
    }

    /// 0 until a quorum is forced, and greater after each force. A list of a later generation has a later version.
    #[must_use]
    pub const fn generation(&self) -> u64 {
        self.made.term.number >> GENERATION_SHIFT
    }

    /// Whether a quorum was forced, and a node that lost its vote then is still listed without one.
    #[must_use]
    pub fn is_forced(&self) -> bool {
        self.lost().next().is_some()
    }

    /// Those nodes.
    pub fn lost(&self) -> impl Iterator<Item = Member> {
        self.forced.iter().flat_map(|forced| &forced.lost).copied()
    }

    /// Whether so many of them are a majority of a list from before a force.
    pub fn is_earlier_majority(&self, count: usize) -> bool {
        self.forced.as_ref().is_some_and(|forced| count >= forced.majority as usize)
    }

    /// Makes the nodes that `survive` the only voters.
    pub(super) fn force(&mut self, survives: impl Fn(&Entry) -> bool) {
        let majority = self.voters().count() as u32 / 2 + 1;
        let forced = self.forced.get_or_insert(Forced { lost: BTreeSet::new(), majority });
        forced.majority = forced.majority.min(majority);
        for (member, entry) in &mut self.nodes {
            let votes = survives(entry);
            if votes {
                forced.lost.remove(member);
            } else if entry.votes {
                forced.lost.insert(*member);
            }
            entry.votes = votes;
        }
        self.set_two_node_rule(false);
    }

    /// A node is no longer one of those that a force has left without a vote.
    fn unmark(&mut self, member: Member) {
        self.forced.take_if(|forced| forced.lost.remove(&member) && forced.lost.is_empty());
    }

    /// The initial list of a configuration: all nodes vote, numbered by position.
    #[must_use]
    pub fn from_config(nodes: &[IpAddr]) -> Self {
        let entry = |address: &IpAddr| Entry { address: *address, votes: true, stays: true };
        Self { nodes: (0..).map(Member).zip(nodes.iter().map(entry)).collect(), ..Self::default() }
    }

    /// The nodes in the order of their numbers.
    pub fn iter(&self) -> impl Iterator<Item = (Member, &Entry)> {
        self.nodes.iter().map(|(member, entry)| (*member, entry))
    }

    /// The voters.
    pub fn voters(&self) -> impl Iterator<Item = Member> {
        self.iter().filter(|(_, entry)| entry.votes).map(|(member, _)| member)
    }

    /// The voters' addresses.
    pub fn voter_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.nodes.values().filter(|entry| entry.votes).map(|entry| entry.address)
    }

    pub(super) fn is_voter(&self, address: IpAddr) -> bool {
        self.voter_addresses().any(|voter| voter == address)
    }

    /// Whether either of two voters is a quorum. A list that does not state it is a pair's if no change is under way.
    #[must_use]
    pub fn is_pair(&self) -> bool {
        let is_complete = || self.nodes.values().all(|entry| entry.votes == entry.stays);
        self.voters().count() == 2 && self.two_node_rule.unwrap_or_else(is_complete)
    }

    /// States whether the two-node rule applies, if there are two voters.
    pub(super) fn set_two_node_rule(&mut self, applies: bool) {
        self.two_node_rule = (self.voters().count() == 2).then_some(applies);
    }

    pub(super) fn has_same_voters(&self, other: &Self) -> bool {
        self.voter_addresses().eq(other.voter_addresses())
    }

    /// Whether the voters are two, and exactly these.
    pub(super) fn is_pair_of(&self, nodes: &[IpAddr]) -> bool {
        nodes.len() == 2 && self.has_voters(nodes)
    }

    /// Whether the voters are exactly these.
    pub(super) fn has_voters(&self, nodes: &[IpAddr]) -> bool {
        self.voters().count() == nodes.len() && nodes.iter().all(|node| self.is_voter(*node))
    }

    /// The node with this number.
    #[must_use]
    pub fn get(&self, member: Member) -> Option<&Entry> {
        self.nodes.get(&member)
    }

    /// The number of the node with this address.
    #[must_use]
    pub fn find(&self, address: IpAddr) -> Option<Member> {
        self.iter().find(|(_, entry)| entry.address == address).map(|(member, _)| member)
    }

    /// Whether the nodes that are not leaving are exactly these.
    #[must_use]
    pub fn matches(&self, nodes: &[IpAddr]) -> bool {
        let staying = || self.nodes.values().filter(|entry| entry.stays);
        staying().count() == nodes.len() && staying().all(|entry| nodes.contains(&entry.address))
    }

    /// Marks all other nodes as leaving, and adds new ones as non-voters with the lowest free numbers.
    pub(super) fn set_configured(&mut self, nodes: &[IpAddr]) {
        for entry in self.nodes.values_mut() {
            entry.stays = nodes.contains(&entry.address);
        }
        for address in nodes {
            self.admit(*address);
        }
    }

    /// The number of a node, which is added as a non-voter if it is not listed.
    pub(super) fn admit(&mut self, address: IpAddr) -> Member {
        self.find(address).unwrap_or_else(|| {
            let free = (0..)
                .map(Member)
                .find(|number| !self.nodes.contains_key(number))
                .expect("numbers do not end");
            self.nodes.insert(free, Entry { address, votes: false, stays: true });
            free
        })
    }

    pub(super) fn promote(&mut self, member: Member) {
        if let Some(entry) = self.nodes.get_mut(&member) {
            entry.votes = true;
        }
        self.unmark(member);
    }

    pub(super) fn remove(&mut self, member: Member) {
        self.nodes.remove(&member);
        self.unmark(member);
    }

    /// Whether every node that is in both lists has the same number in both.
    pub(super) fn has_same_numbers(&self, other: &Self) -> bool {
        self.iter().all(|(member, entry)| other.find(entry.address).is_none_or(|number| number == member))
    }

    /// The digest that identifies this list in datagram headers. It omits the identity.
    #[must_use]
    pub fn name(&self) -> u64 {
        let mut bytes = Vec::with_capacity(64);
        self.encode_nodes(&mut Writer::new(&mut bytes));
        digest(&bytes)
    }

    /// Adds a node. `None` if its number or address is invalid or already in the list.
    pub fn add(&mut self, member: Member, entry: Entry) -> Option<()> {
        let address = entry.address;
        let is_host =
            !address.is_unspecified() && !address.is_multicast() && address == address.to_canonical();
        let fits = is_host && (member.0 as usize) < NODES_MAX * 2 && self.find(address).is_none();
        (fits && self.nodes.insert(member, entry).is_none()).then_some(())
    }

    fn encode_nodes(&self, out: &mut Writer<'_>) {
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
}

impl Wire for NodeList {
    fn encode(&self, out: &mut Writer<'_>) {
        self.encode_nodes(out);
        if let Some(Identity { founded, first_list }) = self.identity {
            out.bytes(&IDENTITY_TAG);
            out.u64_le(founded);
            out.u64_le(first_list);
        }
        if let Some(Forced { lost, majority }) = &self.forced {
            out.bytes(&FORCED_TAG);
            out.all_u32_le([*majority, lost.len() as u32]);
            lost.iter().for_each(|member| out.u32_le(member.0));
        }
        if let Some(applies) = self.two_node_rule {
            out.bytes(&QUORUM_TAG);
            out.u8(if applies { 1 } else { 2 });
        }
    }

    fn decode(from: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let made = ListVersion { term: Term::decode(from)?, number: from.u32_le()? };
        let count = from.u32_le()?;
        if count as usize > NODES_MAX {
            return Err(DecodeError::BadValue { field: "nodes", value: count.into() });
        }
        let mut list = Self { made, ..Self::default() };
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
        let mut ahead = *from;
        if ahead.array() == Ok(&IDENTITY_TAG) {
            from.skip(IDENTITY_TAG.len())?;
            list.identity = Some(Identity { founded: from.u64_le()?, first_list: from.u64_le()? });
        }
        let mut ahead = *from;
        if ahead.array() == Ok(&FORCED_TAG) {
            from.skip(FORCED_TAG.len())?;
            let (majority, count) = (from.u32_le()?, from.u32_le()?);
            if count as usize > NODES_MAX {
                return Err(DecodeError::BadValue { field: "lost nodes", value: count.into() });
            }
            let lost = (0..count).map(|_| from.u32_le().map(Member)).collect::<Result<_, _>>()?;
            list.forced = Some(Forced { lost, majority });
        }
        let mut ahead = *from;
        if ahead.array() == Ok(&QUORUM_TAG) {
            from.skip(QUORUM_TAG.len())?;
            list.set_two_node_rule(from.u8()? == 1);
        }
        Ok(list)
    }
}

#[cfg(test)]
mod tests {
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
    fn remaining_nodes_keep_their_numbers_and_new_ones_get_free_numbers() {
        let all: Vec<IpAddr> = (1..=5).map(address).collect();
        let mut list = NodeList::from_config(&all);
        assert!(list.matches(&all) && list.voters().count() == 5);
        list.set_configured(&[address(4), address(9), address(1)]);
        list.remove(Member(1));
        list.set_configured(&[address(4), address(8), address(1)]);
        let numbers: Vec<_> =
            list.iter().map(|(member, entry)| (member.0, entry.address, entry.stays)).collect();
        let wanted = [(0, 1, true), (1, 8, true), (2, 3, false), (3, 4, true), (4, 5, false), (5, 9, false)];
        assert_eq!(numbers, wanted.map(|(number, last, stays)| (number, address(last), stays)));
    }

    #[test]
    fn a_list_is_forced_until_each_lost_node_is_promoted_or_removed() {
        let mut list = NodeList::from_config(&(1..=5).map(address).collect::<Vec<_>>());
        list.force(|entry| [address(1), address(2)].contains(&entry.address));
        assert!(list.lost().eq([2, 3, 4].map(Member)) && list.voters().count() == 2);
        assert!(list.is_earlier_majority(3) && !list.is_earlier_majority(2));
        list.promote(Member(2));
        list.remove(Member(3));
        assert!(list.is_forced());
        list.promote(Member(4));
        assert_eq!(list.forced, None);
    }

    proptest! {
        #[test]
        fn a_list_round_trips(nodes in proptest::collection::btree_map(0_u32..300, any::<(u8, bool, bool)>(), 0..9), identity: Option<(u64, u64)>, is_forced: bool, rule: Option<bool>) {
            let mut list = NodeList { made: ListVersion { term: Term::default(), number: 7 }, ..NodeList::default() };
            list.identity = identity.map(|(founded, first_list)| Identity { founded, first_list });
            for (member, (last, votes, stays)) in nodes {
                list.add(Member(member), Entry { address: address(last), votes, stays });
            }
            if is_forced {
                list.force(|entry| entry.stays);
            }
            rule.into_iter().for_each(|applies| list.set_two_node_rule(applies));
            let bytes = list.to_bytes();
            let is_valid = list.voters().next().is_some();
            let wanted = is_valid.then_some(list);
            prop_assert_eq!(NodeList::from_bytes(&bytes).ok(), wanted);
        }
    }
}
