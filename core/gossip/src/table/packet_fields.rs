//! What is asked of every node a packet tells of, apart from the rest of it.
//!
//! A packet of a large cluster tells of a hundred nodes, and nearly always nothing new: all that it
//! takes to see that lies here, sixteen bytes a node, side by side.

use core::ops::{Deref, DerefMut};

use fixedbitset::FixedBitSet;

use super::Ix;
use super::name_dictionary::NameNumber;
use super::node::{Address, Node, When};
use crate::types::NodeFlags;

bitflags::bitflags! {
    /// What is true of a node.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
    pub(in super::super) struct Marks: u8 {
        /// The node is in the table; the place of a removed node is empty.
        const HERE = 1;
        /// We have a link to it, or are dialling.
        const LINKED = 2;
        /// A ping of ours waits for its answer.
        const PINGED = 4;
        /// Some master cannot reach it.
        const REPORTED = 8;
        /// The node lives elsewhere than the dictionary of names says.
        const MOVED = 16;
    }
}

/// What is seen of a node at a glance.
#[derive(Clone, Copy, Debug)]
#[repr(C, align(16))]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct PacketFields {
    /// When it last answered us or a node we trust. Stored here only.
    pub(in super::super) pong_received: When,
    /// Its name.
    pub(super) name: NameNumber,
    /// As in the node.
    pub(in super::super) flags: NodeFlags,
    pub(in super::super) marks: Marks,
}

const _: () = assert!(size_of::<PacketFields>() == 16);

impl PacketFields {
    /// The fields of an empty place.
    pub(in super::super) const EMPTY: Self = Self {
        pong_received: When::NEVER,
        name: NameNumber::NONE,
        flags: NodeFlags::empty(),
        marks: Marks::empty(),
    };

    /// Follows the node.
    pub(super) fn follow(&mut self, node: &Node) {
        self.flags = node.flags;
        let mut marks = Marks::HERE | self.marks & Marks::MOVED;
        marks.set(Marks::LINKED, node.has_link());
        marks.set(Marks::PINGED, !node.ping_sent.is_never());
        marks.set(Marks::REPORTED, node.is_reported());
        self.marks = marks;
    }

    /// Whether we have a stream to it, or are dialling, and wait for nothing.
    #[inline]
    pub(in super::super) const fn is_well(&self) -> bool {
        self.marks.intersection(Marks::LINKED.union(Marks::PINGED)).bits() == Marks::LINKED.bits()
            && !self.flags.intersects(NodeFlags::HANDSHAKE.union(NodeFlags::NOADDR))
    }
}

/// A node that is being changed; what is seen of it at a glance follows.
pub(in super::super) struct NodeMut<'t> {
    node: &'t mut Node,
    glance: &'t mut PacketFields,
    /// Where it lived before.
    address: Address,
    at: Ix,
    unwell: &'t mut FixedBitSet,
}

impl<'t> NodeMut<'t> {
    pub(super) const fn new(
        at: Ix,
        node: &'t mut Node,
        glance: &'t mut PacketFields,
        unwell: &'t mut FixedBitSet,
    ) -> Self {
        let address = node.address;
        Self { node, glance, address, at, unwell }
    }
}

impl Deref for NodeMut<'_> {
    type Target = Node;

    #[inline]
    fn deref(&self) -> &Node {
        self.node
    }
}

impl DerefMut for NodeMut<'_> {
    #[inline]
    fn deref_mut(&mut self) -> &mut Node {
        self.node
    }
}

impl Drop for NodeMut<'_> {
    #[inline]
    fn drop(&mut self) {
        self.glance.follow(self.node);
        if self.node.address != self.address {
            self.glance.marks.insert(Marks::MOVED);
        }
        self.unwell.set(self.at.number(), self.at != Ix::ME && !self.glance.is_well());
    }
}
