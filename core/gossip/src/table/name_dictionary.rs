//! Node names, found by their bytes, each with its node's address, written as gossip tells it.
//!
//! A packet of a large cluster tells of a hundred nodes, and each of them is found by a name of 40
//! bytes. In a [`Names`] every name has a number, and a [`Table`](super::Table) keeps what it
//! knows by that number. Nodes that are rehearsed in one process share one: it then stays in the
//! processor's cache, where one for each of a thousand nodes would not. It is a dictionary, no
//! channel: nothing is ever changed in it, and no decision depends on a number.

use alloc::rc::Rc;
use alloc::vec::Vec;
use core::cell::{Ref, RefCell};
use core::fmt;

use super::Address;
use crate::hash_index::HashIndex;
use crate::types::{NodeFlags, NodeId};
use crate::wire::{EntryTemplate, NewEntry};

/// Names in a dictionary at most; a table that needs room for another begins a new one with its own.
const NAMES_MAX: usize = 1 << 15;

/// A name's place in the dictionary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct NameNumber(u16);

impl NameNumber {
    /// The number of no name.
    pub(super) const NONE: Self = Self(u16::MAX);

    #[inline]
    pub(super) const fn at(self) -> usize {
        self.0 as usize
    }
}

/// A dictionary of names; its clones are the same one.
#[derive(Clone, Debug)]
pub struct Names(Rc<RefCell<Dictionary>>);

/// The contents of [`Names`].
pub(super) struct Dictionary {
    /// Part of each name's hash, so that an attacker cannot make names collide.
    key: u64,
    numbers: HashIndex,
    /// By number. The node with the name lived there when it was entered.
    cards: Vec<(EntryTemplate, Address)>,
}

/// How many names: all nodes of a rehearsal share them.
impl fmt::Debug for Dictionary {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} names", self.cards.len())
    }
}

impl Names {
    /// An empty one. The hashes depend on this secret key.
    #[must_use]
    pub fn new(key: u64) -> Self {
        Self(Rc::new(RefCell::new(Dictionary { key, numbers: HashIndex::new(), cards: Vec::new() })))
    }

    /// Another, empty one.
    pub(super) fn anew(&self) -> Self {
        Self::new(self.read().key)
    }

    /// To look up many.
    pub(super) fn read(&self) -> Ref<'_, Dictionary> {
        self.0.borrow()
    }

    /// A name's number, given now if it had none. Nothing if there is no room.
    pub(super) fn enter(&self, id: &NodeId, address: &Address) -> Option<NameNumber> {
        let mut book = self.0.borrow_mut();
        if let Some(number) = book.find(id.bytes()) {
            return Some(number);
        }
        let number =
            NameNumber(u16::try_from(book.cards.len()).ok().filter(|_| book.cards.len() < NAMES_MAX)?);
        let Dictionary { key, numbers, cards } = &mut *book;
        cards.push((card(*id, address), *address));
        let hash_at = |place: u16| hash(*key, cards[usize::from(place)].0.id());
        numbers.insert(hash_at(number.0), number.0, hash_at);
        Some(number)
    }
}

impl Dictionary {
    /// The number of the name that these bytes would be.
    #[inline]
    pub(super) fn find(&self, id: &[u8; NodeId::LENGTH]) -> Option<NameNumber> {
        let is = |place| self.cards[usize::from(place)].0.id() == id;
        self.numbers.find(hash(self.key, id), is).map(NameNumber)
    }

    /// The gossip entry of the node with this name, but for what changes, as long as it lives where it did.
    #[inline]
    pub(super) fn card(&self, number: NameNumber) -> &EntryTemplate {
        &self.cards[number.at()].0
    }

    /// Whether the node with this name lives where its card says.
    pub(super) fn is_at(&self, number: NameNumber, address: &Address) -> bool {
        self.cards[number.at()].1 == *address
    }
}

/// What gossip says of a node that lives there, but for what changes.
pub(super) fn card(id: NodeId, address: &Address) -> EntryTemplate {
    let &Address { ip, port, bus_port, plain_port } = address;
    let flags = NodeFlags::empty();
    EntryTemplate::new(&NewEntry {
        id,
        ping_sent: 0,
        pong_received: 0,
        ip,
        port,
        bus_port,
        plain_port,
        flags,
    })
}

/// With a secret in every product an attacker cannot choose names that collide, and no word of a name
/// takes a product to zero: those are ASCII.
#[inline]
fn hash(key: u64, id: &[u8; NodeId::LENGTH]) -> u64 {
    let (words, _) = id.as_chunks::<8>();
    let word = |place: usize| u64::from_le_bytes(words[place]);
    let front = folded(word(0) ^ key, word(1) ^ 0x9e37_79b9_7f4a_7c15);
    let back = folded(word(2) ^ key.rotate_left(32), word(3) ^ 0xbf58_476d_1ce4_e5b9);
    folded(front ^ word(4) ^ 0x94d0_49bb_1331_11eb, back ^ key)
}

/// Both halves of a product, one laid over the other.
#[inline]
const fn folded(a: u64, b: u64) -> u64 {
    let product = (a as u128).wrapping_mul(b as u128);
    product as u64 ^ (product >> 64) as u64
}

#[cfg(feature = "serde")]
mod written {
    //! Written as the names in the order of their numbers, and read as a dictionary of its own.

    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Address, EntryTemplate, Names, NodeId, Vec};

    impl Serialize for Names {
        fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
            let book = self.read();
            let id = |card: &EntryTemplate| NodeId::new(card.id());
            let names: Vec<_> = book.cards.iter().map(|(card, address)| (id(card), *address)).collect();
            (book.key, names).serialize(to)
        }
    }

    impl<'de> Deserialize<'de> for Names {
        fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
            let (key, names): (u64, Vec<(NodeId, Address)>) = Deserialize::deserialize(from)?;
            let all = Self::new(key);
            for (id, address) in &names {
                all.enter(id, address);
            }
            Ok(all)
        }
    }
}

#[cfg(test)]
mod tests {
    use standin_base::rng::Rng;
    use standin_base::time::Instant;

    use super::*;
    use crate::table::{Node, Table};

    fn node(rng: &mut Rng) -> Node {
        Node::new(NodeId::random(rng), NodeFlags::MASTER, Address::default(), Instant::START)
    }

    #[test]
    fn name_dictionary_reuses_room_of_removed_names() {
        let mut rng = Rng::new(3, 0);
        let names = Names::new(7);
        let [mut one, mut other] = [0; 2].map(|_| Table::new(node(&mut rng), names.clone()));
        let stays = node(&mut rng);
        let [ours, theirs] = [&mut one, &mut other].map(|table| table.add(stays.clone()).unwrap());
        // Strangers that never answer, more than a dictionary has room for.
        for _ in 0..=NAMES_MAX {
            let at = one.add(node(&mut rng)).unwrap();
            one.remove(at);
        }
        assert_eq!((one.find(&stays.id), other.find(&stays.id)), (Some(ours), Some(theirs)));
        assert!(other.add(node(&mut rng)).is_some());
        one.check();
        other.check();
    }
}
