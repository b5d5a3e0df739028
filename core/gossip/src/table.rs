//! The known nodes and their slots: this node's picture of the cluster.

mod name_dictionary;
mod node;
mod packet_fields;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::ops::Range;

use fixedbitset::FixedBitSet;
use standin_base::rng::Rng;
use standin_base::time::{Duration, Instant};

use self::name_dictionary::NameNumber;
pub use self::name_dictionary::Names;
pub use self::node::{Address, Node, When};
pub(super) use self::packet_fields::{Marks, NodeMut, PacketFields};
use super::slots::{SLOTS, SlotSet};
use super::types::{NodeFlags, NodeId};
use super::wire::{self, EntryChanges};

/// A node's place in the table, for as long as it is there.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Ix(u16);

impl Ix {
    /// This node.
    pub const ME: Self = Self(0);
    const NONE: u16 = u16::MAX;

    /// The place with this number.
    pub(super) const fn at_number(number: usize) -> Self {
        Self(number as u16)
    }

    /// Its number, below the largest the table ever was.
    #[must_use]
    pub const fn number(self) -> usize {
        self.0 as usize
    }
}

/// Nodes that are kept at most; gossip about more is not believed. Redis has no limit and
/// recommends 1,000.
pub const NODES_MAX: usize = 8_192;

/// One in so many nodes is remembered as news: some more than a message tells of, for those that
/// are there twice.
const NEWS: usize = 8;

/// Nodes looked at together: while memory answers one question it answers the others too.
pub(super) const AT_ONCE: usize = 32;

/// All known nodes, this one first, and the owner of each slot.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Table {
    nodes: Vec<Node>,
    /// As many, each of the node in the same place.
    glances: Vec<PacketFields>,
    free: Vec<Ix>,
    /// The places in use, for draws.
    places: Vec<Ix>,
    /// Nodes that the tick has to look at, however lately they answered: see [`PacketFields::is_well`].
    #[cfg_attr(feature = "serde", serde(with = "places"))]
    unwell: FixedBitSet,
    /// The nodes that answered, the latest last.
    news: VecDeque<Ix>,
    names: Names,
    /// The node that has a name, by its number.
    named: Vec<u16>,
    /// The owner of each slot.
    owners: Vec<u16>,
    /// Slots whose owner has stopped claiming them.
    pub(super) unclaimed: SlotSet,
    assigned: u32,
}

impl Table {
    /// This node alone. Names are looked up in this dictionary, which others may share.
    #[must_use]
    pub fn new(me: Node, names: Names) -> Self {
        let mut table = Self {
            nodes: Vec::new(),
            glances: Vec::new(),
            free: Vec::new(),
            places: Vec::new(),
            unwell: FixedBitSet::new(),
            news: VecDeque::new(),
            names,
            named: Vec::new(),
            owners: alloc::vec![Ix::NONE; usize::from(SLOTS)],
            unclaimed: SlotSet::new(),
            assigned: 0,
        };
        table.settle(me);
        table
    }

    /// This node alone, again.
    pub(super) fn alone(&mut self, me: Node) {
        *self = Self::new(me, self.names.clone());
    }

    /// How many are known, this node and those in handshake included.
    #[must_use]
    pub const fn len(&self) -> usize {
        self.places.len()
    }

    /// Never: this node is always there.
    #[must_use]
    pub const fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    /// This node.
    ///
    /// # Panics
    /// Never: it is always there.
    #[must_use]
    pub fn me(&self) -> &Node {
        self.get(Ix::ME)
    }

    pub(super) fn me_mut(&mut self) -> NodeMut<'_> {
        self.get_mut(Ix::ME)
    }

    /// A node by its place.
    ///
    /// # Panics
    /// If it has left: places are not kept beyond that.
    #[must_use]
    #[inline]
    pub fn get(&self, at: Ix) -> &Node {
        assert!(self.glances[at.number()].marks.contains(Marks::HERE), "a place outlived its node");
        &self.nodes[at.number()]
    }

    #[inline]
    pub(super) fn get_mut(&mut self, at: Ix) -> NodeMut<'_> {
        let glance = &mut self.glances[at.number()];
        assert!(glance.marks.contains(Marks::HERE), "a place outlived its node");
        NodeMut::new(at, &mut self.nodes[at.number()], glance, &mut self.unwell)
    }

    /// A node, at a glance.
    ///
    /// # Panics
    /// If it has left.
    #[inline]
    pub(super) fn glance(&self, at: Ix) -> PacketFields {
        let glance = self.glances[at.number()];
        assert!(glance.marks.contains(Marks::HERE), "a place outlived its node");
        glance
    }

    /// When a node last answered us or a node we trust.
    ///
    /// # Panics
    /// If it has left.
    #[must_use]
    #[inline]
    pub fn pong_received(&self, at: Ix) -> When {
        self.glance(at).pong_received
    }

    /// A node answered us or a node we trust.
    #[inline]
    pub(super) fn answered(&mut self, at: Ix, when: Instant) {
        self.glances[at.number()].pong_received = when.into();
        while self.news.len() > self.places.len() / NEWS {
            self.news.pop_front();
        }
        self.news.push_back(at);
    }

    /// A node is taken to have answered, without news of it.
    pub(super) fn presume(&mut self, at: Ix, when: Option<Instant>) {
        self.glances[at.number()].pong_received = when.into();
    }

    /// The nodes that answered, the latest first. Nodes may be there more than once.
    pub(super) fn news(&self) -> impl Iterator<Item = Ix> {
        self.news.iter().rev().copied()
    }

    /// Nodes for which there may be something to do, in the order of their places: nodes without
    /// a link or with an open ping; and of these places the nodes that have been silent for so long.
    pub(super) fn neglected(&self, now: Instant, span: Duration, of: Range<usize>) -> FixedBitSet {
        let mut due = self.unwell.clone();
        for (at, glance) in of.clone().zip(&self.glances[of]) {
            let here = glance.marks.contains(Marks::HERE);
            if here && glance.pong_received.get().is_none_or(|heard| now.since(heard) > span) {
                due.insert(at);
            }
        }
        due
    }

    /// The node that has this name.
    #[must_use]
    #[inline]
    pub fn find(&self, id: &NodeId) -> Option<Ix> {
        self.find_raw(id.bytes())
    }

    /// The node that has the name that these bytes would be.
    #[must_use]
    #[inline]
    pub fn find_raw(&self, id: &[u8; NodeId::LENGTH]) -> Option<Ix> {
        let number = self.names.read().find(id)?;
        self.who(number)
    }

    #[inline]
    fn who(&self, number: NameNumber) -> Option<Ix> {
        self.named.get(number.at()).copied().filter(|&at| at != Ix::NONE).map(Ix)
    }

    /// How many places there ever were: every [`Ix::number`] is below it.
    pub(super) const fn places_ever(&self) -> usize {
        self.nodes.len()
    }

    /// All nodes, in the order they became known (a free place is filled again).
    pub fn iter(&self) -> impl Iterator<Item = (Ix, &Node)> + Clone {
        let all = self.nodes.iter().zip(&self.glances).enumerate();
        let here = all.filter(|(_, (_, glance))| glance.marks.contains(Marks::HERE));
        here.map(|(at, (node, _))| (Ix(at as u16), node))
    }

    /// All places, for walks that change nodes.
    pub(super) fn places(&self) -> Vec<Ix> {
        self.iter().map(|(at, _)| at).collect()
    }

    /// The nodes of these names, [`AT_ONCE`] at most. Each part of memory is asked for all of them
    /// at once, what is seen of them at a glance too.
    pub(super) fn find_each<'i>(
        &self,
        ids: impl ExactSizeIterator<Item = &'i [u8; NodeId::LENGTH]>,
    ) -> [Option<Ix>; AT_ONCE] {
        let names = self.names.read();
        let mut numbers = [None; AT_ONCE];
        let count = ids.len();
        numbers.iter_mut().zip(ids).for_each(|(number, id)| *number = names.find(id));
        let mut found = [None; AT_ONCE];
        for (at, number) in found.iter_mut().zip(numbers).take(count) {
            *at = number.and_then(|number| self.who(number));
        }
        for at in found.iter_mut().take(count) {
            *at = at.filter(|at| self.glances[at.number()].marks.contains(Marks::HERE));
        }
        found
    }

    /// Appends what gossip says of these, without the flags that stay private.
    pub(super) fn tell(
        &self,
        of: &[Ix],
        hidden: NodeFlags,
        seconds: impl Fn(When) -> u32,
        out: &mut Vec<u8>,
    ) {
        let names = self.names.read();
        for &at in of {
            let glance = self.glance(at);
            let pinged = glance.marks.contains(Marks::PINGED);
            let fares = EntryChanges {
                ping_sent: if pinged { seconds(self.get(at).ping_sent) } else { 0 },
                pong_received: seconds(glance.pong_received),
                flags: glance.flags.difference(hidden),
            };
            if glance.marks.contains(Marks::MOVED) {
                let node = self.get(at);
                wire::push_template(out, &name_dictionary::card(node.id, &node.address), &fares);
            } else {
                wire::push_template(out, names.card(glance.name), &fares);
            }
        }
    }

    /// As many places as there is room for, drawn at random one after the other, and what is seen
    /// of them at a glance.
    pub(super) fn draw_each(&self, rng: &mut Rng, drawn: &mut [(Ix, PacketFields)]) {
        drawn.iter_mut().for_each(|(at, _)| *at = self.draw(rng));
        for (at, glance) in drawn {
            *glance = self.glances[at.number()];
        }
    }

    /// A place drawn at random.
    pub(super) fn draw(&self, rng: &mut Rng) -> Ix {
        self.places[rng.index(self.places.len()).unwrap_or_default()]
    }

    /// Adds a node, unless its name is taken or the table is full.
    pub(super) fn add(&mut self, node: Node) -> Option<Ix> {
        if self.len() >= NODES_MAX || self.find(&node.id).is_some() {
            return None;
        }
        Some(self.settle(node))
    }

    fn settle(&mut self, node: Node) -> Ix {
        let at = match self.free.pop() {
            Some(at) => {
                self.nodes[at.number()] = node;
                at
            }
            None => {
                self.nodes.push(node);
                self.glances.push(PacketFields::EMPTY);
                Ix((self.nodes.len() - 1) as u16)
            }
        };
        self.glances[at.number()].follow(&self.nodes[at.number()]);
        self.unwell.grow(self.nodes.len());
        self.unwell.set(at.number(), at != Ix::ME);
        self.places.push(at);
        self.enlist(at);
        at
    }

    /// Has a node found by its name.
    fn enlist(&mut self, at: Ix) {
        let node = &self.nodes[at.number()];
        let Some(number) = self.names.enter(&node.id, &node.address) else { return self.enlist_anew() };
        if self.named.len() <= number.at() {
            self.named.resize(number.at() + 1, Ix::NONE);
        }
        self.named[number.at()] = at.0;
        let glance = &mut self.glances[at.number()];
        glance.name = number;
        glance.marks.set(Marks::MOVED, !self.names.read().is_at(number, &node.address));
    }

    /// The dictionary is full, of names that no node here has any more: a new one takes its place.
    #[cold]
    fn enlist_anew(&mut self) {
        self.names = self.names.anew();
        self.named.clear();
        for place in 0..self.places.len() {
            self.enlist(self.places[place]);
        }
    }

    /// Takes a node out: its slots fall free, its reports are forgotten, and its replicas have no master.
    pub(super) fn remove(&mut self, at: Ix) -> Node {
        assert!(at != Ix::ME, "a node cannot leave its own table");
        self.unbind_all(at);
        let left = &mut self.nodes[at.number()];
        let empty = Node::new(left.id, NodeFlags::empty(), Address::default(), left.since);
        let node = core::mem::replace(left, empty);
        let glance = core::mem::replace(&mut self.glances[at.number()], PacketFields::EMPTY);
        self.named[glance.name.at()] = Ix::NONE;
        self.places.retain(|&place| place != at);
        self.news.retain(|&place| place != at);
        self.unwell.remove(at.number());
        self.free.push(at);
        for place in 0..self.places.len() {
            let mut other = self.get_mut(self.places[place]);
            other.keep_reports(|by, _| by != at);
            if other.master == Some(at) {
                other.master = None;
            }
        }
        node
    }

    /// A node's made-up name gives way to its own.
    pub(super) fn rename(&mut self, at: Ix, id: NodeId) {
        let former = self.glance(at).name;
        self.named[former.at()] = Ix::NONE;
        self.nodes[at.number()].id = id;
        self.enlist(at);
    }

    /// The node that owns a slot.
    #[must_use]
    #[inline]
    pub fn owner(&self, slot: u16) -> Option<Ix> {
        let owner = *self.owners.get(usize::from(slot))?;
        (owner != Ix::NONE).then_some(Ix(owner))
    }

    /// How many slots have an owner.
    #[must_use]
    pub const fn assigned(&self) -> u32 {
        self.assigned
    }

    /// Gives a slot to a node; the former owner loses it.
    pub(super) fn bind(&mut self, slot: u16, to: Ix) {
        self.unbind(slot);
        self.owners[usize::from(slot)] = to.0;
        // Slots are no part of the packet fields, so these need not follow the node.
        self.nodes[to.number()].slots.insert(slot);
        self.assigned += 1;
    }

    /// Takes a slot from its owner.
    pub(super) fn unbind(&mut self, slot: u16) {
        if let Some(owner) = self.owner(slot) {
            self.nodes[owner.number()].slots.remove(slot);
            self.owners[usize::from(slot)] = Ix::NONE;
            self.assigned -= 1;
        }
        self.unclaimed.remove(slot);
    }

    /// Takes all its slots from a node.
    pub(super) fn unbind_all(&mut self, of: Ix) {
        self.get(of).slots.clone().iter().for_each(|slot| self.unbind(slot));
    }

    /// Masters with a slot, failed ones included: what a majority is reckoned from.
    #[must_use]
    pub fn size(&self) -> u32 {
        self.iter().filter(|(_, node)| node.is_owner()).count() as u32
    }

    /// Votes, or reports, that are a majority.
    #[must_use]
    pub fn quorum(&self) -> u32 {
        self.size() / 2 + 1
    }

    /// The replicas of a master.
    pub fn replicas_of(&self, master: Ix) -> impl Iterator<Item = (Ix, &Node)> + Clone {
        self.iter().filter(move |(_, node)| node.master == Some(master))
    }

    /// Looks for broken invariants.
    ///
    /// # Panics
    /// If one is.
    pub(super) fn check(&self) {
        let mut held = 0;
        for (at, node) in self.iter() {
            held += node.slots.len();
            assert_eq!(self.find(&node.id), Some(at), "{} is not where it is said to be", node.id);
            assert!(
                node.slots
                    .ranges()
                    .iter()
                    .all(|&(first, last)| { self.owner(first) == Some(at) && self.owner(last) == Some(at) }),
                "{} holds a slot of another's",
                node.id
            );
            assert!(node.master != Some(at), "{} replicates itself", node.id);
            let mut glance = self.glance(at);
            glance.follow(node);
            let seen = self.glance(at);
            assert_eq!((seen.flags, seen.marks), (glance.flags, glance.marks), "{}", node.id);
            assert_eq!(self.unwell.contains(at.number()), at != Ix::ME && !seen.is_well(), "{}", node.id);
            let told = self.names.read().is_at(seen.name, &node.address);
            assert!(told || seen.marks.contains(Marks::MOVED), "{} is told of where it was", node.id);
        }
        assert_eq!(held, self.assigned, "slots are counted wrongly");
        assert!(
            self.news.iter().all(|at| self.glances[at.number()].marks.contains(Marks::HERE)),
            "news of a node that has left"
        );
        let named = self.named.iter().filter(|&&at| at != Ix::NONE);
        assert_eq!(named.count(), self.len(), "a name without a node");
    }
}

/// A set of places as it is written down: how many places there are, and those in it.
#[cfg(feature = "serde")]
mod places {
    use alloc::vec::Vec;

    use fixedbitset::FixedBitSet;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(super) fn serialize<S: Serializer>(set: &FixedBitSet, to: S) -> Result<S::Ok, S::Error> {
        (set.len(), set.ones().collect::<Vec<_>>()).serialize(to)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<FixedBitSet, D::Error> {
        let (all, within): (usize, Vec<usize>) = Deserialize::deserialize(from)?;
        let mut set = FixedBitSet::with_capacity(all);
        within.into_iter().for_each(|place| set.grow_and_insert(place));
        Ok(set)
    }
}
