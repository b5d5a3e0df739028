//! The list of a cluster's nodes and voters, which the nodes agree on and store on disk.
//!
//! The list decides what a majority is. Every message carries the [name](NodeList::name) of its sender's list, and a voter
//! grants only under its own, so all grants of one lease come from the same set of voters. This file has the data and
//! the steps that edit it. The [membership](crate::membership) decides which steps are safe, and when one list replaces
//! another.
//!
//! - A node's *number* ([`Member`]) stays the same while others join and leave.
//! - A *joining* node is listed, but has no vote yet. A *leaving* node is listed, but no longer configured.
//! - An *initial* list is taken from a configuration. A *committed* one has a version, from a leader or from a force.
//! - A *forced quorum* is an operator's override that makes the surviving nodes the only voters. The others are *lost*.
//! - A *pair* is two voters under the *two-node rule*: either of them is a quorum.
//! - A [`Term`] is one leader's period in office. Its `incarnation` identifies the leader's run, and begins at the time of day.
//!
//! A new field of [`NodeList`] also needs a place in messages (`node_list/wire.rs`) and on disk (`node_list_file.rs`, whose
//! *formats* 1 to 4 have added the optional fields one by one). It must not change the name of an existing list, or nodes of
//! different releases would stop granting to each other.

mod wire;

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::Writer;
use standin_base::sorted::SortedMap;

use super::Member;
use super::lists::digest;
use super::message::Term;

/// The most nodes in a list.
pub const NODES_MAX: usize = 256;

/// Every node's number is below this. The bound only rejects damaged input, and is generous: a new node gets the lowest free
/// number.
const NUMBER_LIMIT: usize = NODES_MAX * 2;

/// How many low bits of a term's number count elections. Those above them are the [generation](NodeList::generation).
pub const GENERATION_SHIFT: u32 = 24;

/// The version of a list; a later list has a greater one. The default marks a list taken from the configuration, which
/// no leader has committed yet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct ListVersion {
    /// The term of the leader that proposed the list.
    pub term: Term,
    /// How many lists that leader had proposed before.
    pub number: u32,
}

/// Tells clusters apart whose lists name the same hosts. A cluster gets it with its first list. Older clusters sort first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Identity {
    /// The incarnation of the leader that proposed the first list, which is a time of day.
    pub(super) founded: u64,
    /// The name of the first list.
    pub(super) first_list: u64,
}

/// What a list remembers of a forced quorum, until the last lost node has been promoted or removed.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Forced {
    /// The nodes that have lost their vote, and have been neither promoted nor removed since.
    pub(super) lost: BTreeSet<Member>,
    /// How many voters were a majority before the force. After several forces, the smallest such number.
    pub(super) majority: u32,
}

/// A node in the list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Entry {
    /// The node's private address.
    pub address: IpAddr,
    /// Whether the node is a voter. A joining node starts as a non-voter.
    pub votes: bool,
    /// Whether the configuration names the node. A leaving node is drained first and then removed.
    pub stays: bool,
}

/// A cluster's nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct NodeList {
    /// The list's version.
    #[cfg_attr(feature = "serde", serde(alias = "made"))]
    pub version: ListVersion,
    nodes: SortedMap<Member, Entry>,
    /// The cluster's identity; none in a list that was stored in [format 1](crate::node_list_file). An initial list has none
    /// until its node accepts a proposal: then `Membership::accept` copies the proposal's.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) identity: Option<Identity>,
    /// Only in a stored list: the later version that its node has accepted, or else the default. It is not sent to other nodes.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) promised: ListVersion,
    /// Set while a node that has lost its vote in a forced quorum is still listed without one.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) forced: Option<Forced>,
    /// Whether either of the list's two voters is a quorum. None with any other number of voters, in an initial list, and
    /// in one that was stored in format 1 or 2.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) two_node_rule: Option<bool>,
    /// Only in a stored list: whether its file is of format 1, 2 or 3, and so may have been cut unnoticed.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) lacks_checksum: bool,
}

// The nodes and the voters.
impl NodeList {
    /// The initial list of a configuration: all nodes vote, numbered by position.
    #[must_use]
    pub fn from_config(addresses: &[IpAddr]) -> Self {
        let entries = addresses.iter().map(|&address| Entry { address, votes: true, stays: true });
        let nodes = (0..).map(Member).zip(entries).collect();
        Self { nodes, ..Self::default() }
    }

    /// The nodes in the order of their numbers.
    pub fn iter(&self) -> impl Iterator<Item = (Member, &Entry)> {
        self.nodes.iter().map(|(member, entry)| (*member, entry))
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

    /// The voters' numbers.
    pub fn voters(&self) -> impl Iterator<Item = Member> {
        self.iter().filter(|(_, entry)| entry.votes).map(|(member, _)| member)
    }

    /// The voters' addresses, in the order of their numbers.
    pub fn voter_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.nodes.values().filter(|entry| entry.votes).map(|entry| entry.address)
    }

    /// The addresses of the nodes that are not leaving.
    pub(super) fn staying_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.nodes.values().filter(|entry| entry.stays).map(|entry| entry.address)
    }

    /// The nodes that stay, but have no vote yet.
    pub(super) fn joining(&self) -> impl Iterator<Item = (Member, &Entry)> {
        self.iter().filter(|(_, entry)| entry.stays && !entry.votes)
    }

    /// The nodes that are to be removed, with or without a vote.
    pub(super) fn leaving(&self) -> impl Iterator<Item = (Member, &Entry)> {
        self.iter().filter(|(_, entry)| !entry.stays)
    }

    pub(super) fn is_voter(&self, address: IpAddr) -> bool {
        self.voter_addresses().any(|voter| voter == address)
    }

    /// How many voters are more than half of them.
    pub(super) fn majority(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// Whether either of two voters is a quorum.
    #[must_use]
    pub fn is_pair(&self) -> bool {
        if self.voters().count() != 2 {
            return false;
        }

        // A list that does not state the rule is a pair's if no change is under way.
        self.two_node_rule.unwrap_or_else(|| self.nodes.values().all(|entry| entry.votes == entry.stays))
    }

    /// Whether the nodes that are not leaving are exactly `nodes`.
    #[must_use]
    pub fn has_staying_nodes(&self, nodes: &[IpAddr]) -> bool {
        self.staying_addresses().count() == nodes.len()
            && self.staying_addresses().all(|address| nodes.contains(&address))
    }

    /// Whether the voters are exactly `nodes`, in any order.
    pub(super) fn has_voters(&self, nodes: &[IpAddr]) -> bool {
        self.voters().count() == nodes.len() && nodes.iter().all(|node| self.is_voter(*node))
    }

    /// Whether the voters are exactly `nodes`, and those are two. The two-node rule need not apply to them.
    pub(super) fn has_two_voters(&self, nodes: &[IpAddr]) -> bool {
        nodes.len() == 2 && self.has_voters(nodes)
    }

    /// Whether both lists have the same voters, in the same order.
    pub(super) fn has_same_voters(&self, other: &Self) -> bool {
        self.voter_addresses().eq(other.voter_addresses())
    }

    /// Whether every node that is in both lists has the same number in both.
    pub(super) fn has_same_numbers(&self, other: &Self) -> bool {
        self.iter().all(|(member, entry)| other.find(entry.address).is_none_or(|number| number == member))
    }
}

// The list's name, version and cluster.
impl NodeList {
    /// The digest that identifies this list in datagram headers. It covers the version and the nodes, but not the identity.
    #[must_use]
    pub fn name(&self) -> u64 {
        let mut bytes = Vec::with_capacity(64);
        self.encode_version_and_nodes(&mut Writer::new(&mut bytes));
        digest(&bytes)
    }

    /// Whether a leader has committed the list, or an operator has forced it. Otherwise it comes from a configuration.
    #[must_use]
    #[inline]
    pub fn is_committed(&self) -> bool {
        self.version != ListVersion::default()
    }

    /// Whether both lists have an identity, and the same one.
    #[must_use]
    pub fn is_of_same_cluster(&self, other: &Self) -> bool {
        self.identity.is_some() && self.identity == other.identity
    }

    /// When the list's cluster was founded, in the unit of incarnations; `None` if that is not known.
    #[must_use]
    #[inline]
    pub fn founded(&self) -> Option<u64> {
        // An initial list can have the identity of a proposal, which may never be committed.
        if !self.is_committed() {
            return None;
        }
        self.identity.map(|identity| identity.founded)
    }

    /// Makes this list the first of a new cluster, unless it has an identity. Its version and nodes must be final.
    pub(super) fn ensure_identity(&mut self) {
        if self.identity.is_none() {
            self.identity =
                Some(Identity { founded: self.version.term.incarnation, first_list: self.name() });
        }
    }
}

// Changing the nodes.
impl NodeList {
    /// Adds a node. `None` if its number or address is invalid or already in the list, which is then to be discarded.
    pub fn add(&mut self, member: Member, entry: Entry) -> Option<()> {
        let address = entry.address;
        let is_host =
            !address.is_unspecified() && !address.is_multicast() && address == address.to_canonical();
        let is_valid_number = (member.0 as usize) < NUMBER_LIMIT;
        if !is_host || !is_valid_number || self.find(address).is_some() {
            return None;
        }

        let replaced = self.nodes.insert(member, entry);
        replaced.is_none().then_some(())
    }

    /// Marks all nodes but `nodes` as leaving, and adds the new ones as non-voters.
    pub(super) fn set_configured(&mut self, nodes: &[IpAddr]) {
        for entry in self.nodes.values_mut() {
            entry.stays = nodes.contains(&entry.address);
        }
        for address in nodes {
            self.admit(*address);
        }
    }

    /// The number of a node. If the node is not listed, it is added as a non-voter with the lowest free number.
    pub(super) fn admit(&mut self, address: IpAddr) -> Member {
        if let Some(member) = self.find(address) {
            return member;
        }

        let mut free = Member(0);
        while self.nodes.contains_key(&free) {
            free.0 += 1;
        }
        self.nodes.insert(free, Entry { address, votes: false, stays: true });
        free
    }

    /// Gives a node a vote.
    pub(super) fn promote(&mut self, member: Member) {
        if let Some(entry) = self.nodes.get_mut(&member) {
            entry.votes = true;
        }
        self.unmark_lost(member);
    }

    pub(super) fn remove(&mut self, member: Member) {
        self.nodes.remove(&member);
        self.unmark_lost(member);
    }

    /// States whether the two-node rule applies, if there are two voters. `promote` and `remove` do not update that, so call
    /// this after them.
    pub(super) fn set_two_node_rule(&mut self, applies: bool) {
        self.two_node_rule = if self.voters().count() == 2 { Some(applies) } else { None };
    }
}

// Forced quorums.
impl NodeList {
    /// 0 until a quorum is forced, and greater after each force. A list of a later generation has a later version.
    #[must_use]
    pub const fn generation(&self) -> u64 {
        self.version.term.number >> GENERATION_SHIFT
    }

    /// Whether a quorum was forced, and a node that lost its vote then is still listed without one.
    #[must_use]
    pub fn is_forced(&self) -> bool {
        self.lost().next().is_some()
    }

    /// The nodes that have lost their vote in a forced quorum, and are still listed without one.
    pub fn lost(&self) -> impl Iterator<Item = Member> {
        self.forced.iter().flat_map(|forced| &forced.lost).copied()
    }

    /// Whether `count` [lost](Self::lost) nodes are a majority of a list from before a force, and so could still serve.
    pub fn is_earlier_majority(&self, count: usize) -> bool {
        self.forced.as_ref().is_some_and(|forced| count >= forced.majority as usize)
    }

    /// Makes the nodes for which `survives` is true the only voters. The caller gives the list a version of a new generation.
    pub(super) fn force(&mut self, survives: impl Fn(&Entry) -> bool) {
        let majority = self.majority() as u32;
        let forced = self.forced.get_or_insert(Forced { lost: BTreeSet::new(), majority });
        forced.majority = forced.majority.min(majority);

        for (member, entry) in &mut self.nodes {
            let is_survivor = survives(entry);
            if is_survivor {
                forced.lost.remove(member);
            } else if entry.votes {
                forced.lost.insert(*member);
            }
            entry.votes = is_survivor;
        }

        // Two survivors need each other. A pair begins only with a list of its own.
        self.set_two_node_rule(false);
    }

    /// Notes that a node is no longer lost. With the last such node, the list forgets the force.
    fn unmark_lost(&mut self, member: Member) {
        let Some(forced) = &mut self.forced else { return };

        let was_lost = forced.lost.remove(&member);
        if was_lost && forced.lost.is_empty() {
            self.forced = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::btree_map;
    use proptest::prelude::*;
    use standin_base::bytes::Wire as _;

    use super::*;

    /// The address of a host. Every third host has an IPv6 address.
    fn address(host: u8) -> IpAddr {
        if host.is_multiple_of(3) {
            [0xfd, 0, 0, 0, 0, 0, 0, host.into()].into()
        } else {
            [10, 0, 0, host].into()
        }
    }

    /// The initial list of hosts 1 to 5, which have the numbers 0 to 4.
    fn five_voters() -> NodeList {
        NodeList::from_config(&[1, 2, 3, 4, 5].map(address))
    }

    /// The list of five voters, after hosts 1 and 2 have forced a quorum.
    fn forced_by_two_of_five() -> NodeList {
        let survivors = [1, 2].map(address);
        let mut list = five_voters();
        list.force(|entry| survivors.contains(&entry.address));
        list
    }

    #[test]
    fn all_configured_nodes_vote_in_an_initial_list() {
        let configured = [1, 2, 3, 4, 5].map(address);

        let list = NodeList::from_config(&configured);

        assert!(list.has_staying_nodes(&configured));
        assert_eq!(list.voters().count(), 5);
    }

    #[test]
    fn remaining_nodes_keep_their_numbers_and_new_ones_get_free_numbers() {
        let mut list = five_voters();

        list.set_configured(&[4, 9, 1].map(address));
        list.remove(Member(1));
        list.set_configured(&[4, 8, 1].map(address));

        let numbers: Vec<u32> = list.iter().map(|(member, _)| member.0).collect();
        let addresses: Vec<IpAddr> = list.iter().map(|(_, entry)| entry.address).collect();
        let staying: Vec<IpAddr> = list.staying_addresses().collect();
        assert_eq!(numbers, [0, 1, 2, 3, 4, 5]);
        assert_eq!(addresses, [1, 8, 3, 4, 5, 9].map(address));
        assert_eq!(staying, [1, 8, 4].map(address));
    }

    #[test]
    fn a_force_takes_the_votes_of_all_but_the_survivors() {
        let list = forced_by_two_of_five();

        assert_eq!(list.voters().collect::<Vec<_>>(), [0, 1].map(Member));
        assert_eq!(list.lost().collect::<Vec<_>>(), [2, 3, 4].map(Member));
    }

    #[test]
    fn a_forced_list_remembers_the_earlier_majority() {
        let list = forced_by_two_of_five();

        assert!(list.is_earlier_majority(3));
        assert!(!list.is_earlier_majority(2));
    }

    #[test]
    fn a_list_is_forced_until_each_lost_node_is_promoted_or_removed() {
        let mut list = forced_by_two_of_five();

        list.promote(Member(2));
        list.remove(Member(3));
        assert!(list.is_forced());

        list.promote(Member(4));
        assert_eq!(list.forced, None);
    }

    fn any_entry() -> impl Strategy<Value = Entry> {
        any::<(u8, bool, bool)>().prop_map(|(host, votes, stays)| Entry {
            address: address(host),
            votes,
            stays,
        })
    }

    fn any_identity() -> impl Strategy<Value = Identity> {
        any::<(u64, u64)>().prop_map(|(founded, first_list)| Identity { founded, first_list })
    }

    proptest! {
        #[test]
        fn a_list_round_trips(
            nodes in btree_map(0_u32..300, any_entry(), 0..9),
            identity in proptest::option::of(any_identity()),
            is_forced in any::<bool>(),
            two_node_rule in any::<Option<bool>>(),
        ) {
            let mut list = NodeList { identity, ..NodeList::default() };
            list.version.number = 7;
            for (number, entry) in nodes {
                list.add(Member(number), entry);
            }
            if is_forced {
                list.force(|entry| entry.stays);
            }
            if let Some(applies) = two_node_rule {
                list.set_two_node_rule(applies);
            }

            let decoded = NodeList::from_bytes(&list.to_bytes());

            if list.voters().next().is_some() {
                prop_assert_eq!(decoded, Ok(list));
            } else {
                prop_assert!(decoded.is_err());
            }
        }
    }
}
