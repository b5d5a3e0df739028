//! What every part reads: the node map, who we are, how far we are.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;

use super::files::nodes::Nodes;
use super::types::{Capabilities, Generation, NodeFlags, Pnn, RecoveryMode, RequestId, RunState};
use super::wire::{Header, NodeMap, TimeVal};

/// A node as we know it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Node {
    /// `None` for a deleted line.
    pub(super) address: Option<IpAddr>,
    pub(super) flags: NodeFlags,
    /// What it said it may be and can do, when it was last asked.
    pub(super) capabilities: Capabilities,
    /// Since when it counts as dead, if it has ever been connected.
    pub(super) lost: Option<Instant>,
    /// When it last came back after that.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) rejoined: Option<Instant>,
}

impl Node {
    /// A node that has not been heard of yet.
    fn new(address: Option<IpAddr>) -> Self {
        let kind = if address.is_some() { NodeFlags::UNHEALTHY } else { NodeFlags::DELETED };
        let flags = NodeFlags::DISCONNECTED | kind;
        Self { address, flags, capabilities: Capabilities::empty(), lost: None, rejoined: None }
    }

    pub(super) const fn is_connected(&self) -> bool {
        !self.flags.contains(NodeFlags::DISCONNECTED)
    }
}

/// The machine's shared state.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct State {
    /// Our number, once known.
    pub(super) me: Option<Pnn>,
    pub(super) nodes: Vec<Node>,
    /// The nodes file in force, once read.
    pub(super) file: Option<Nodes>,
    pub(super) generation: Generation,
    /// The location masters.
    pub(super) vnn_map: Vec<Pnn>,
    /// The leader that this node follows.
    pub(super) leader: Option<Pnn>,
    /// The leader before the present one.
    pub(super) former_leader: Option<Pnn>,
    pub(super) leader_since: Instant,
    /// When START_RECOVERY and END_RECOVERY last came.
    pub(super) recovery_started: Option<Instant>,
    pub(super) recovery_finished: Option<Instant>,
    /// Recoveries that ended here.
    pub(super) recoveries: u32,
    /// What to add to our clock for the time of day, in microseconds.
    pub(super) time_of_day: i64,
    pub(super) recovery_mode: RecoveryMode,
    pub(super) runstate: RunState,
    pub(super) born: Instant,
}

impl Default for State {
    fn default() -> Self {
        Self {
            me: None,
            nodes: Vec::new(),
            file: None,
            generation: Generation::INVALID,
            vnn_map: Vec::new(),
            leader: None,
            former_leader: None,
            leader_since: Instant::START,
            recovery_started: None,
            recovery_finished: None,
            recoveries: 0,
            time_of_day: 0,
            recovery_mode: RecoveryMode::Active,
            runstate: RunState::Init,
            born: Instant::START,
        }
    }
}

impl State {
    /// Our number; only asked once the node listens.
    pub(super) fn own(&self) -> Pnn {
        self.me.expect("nothing is sent before the node knows its number")
    }

    pub(super) fn is_me(&self, pnn: Pnn) -> bool {
        self.me == Some(pnn)
    }

    /// Our own flags, as we know them.
    pub(super) fn own_flags(&self) -> NodeFlags {
        let own = self.me.and_then(|me| self.node(me));
        own.map_or(NodeFlags::empty(), |node| node.flags)
    }

    pub(super) fn is_leader(&self) -> bool {
        self.leader.is_some() && self.leader == self.me
    }

    pub(super) fn node(&self, pnn: Pnn) -> Option<&Node> {
        self.nodes.get(pnn.0 as usize)
    }

    pub(super) fn node_mut(&mut self, pnn: Pnn) -> Option<&mut Node> {
        self.nodes.get_mut(pnn.0 as usize)
    }

    /// A node's address; none if its line is deleted, or not there.
    pub(super) fn address(&self, pnn: Pnn) -> Option<IpAddr> {
        self.node(pnn)?.address
    }

    /// Every number of the nodes file, deleted ones too.
    pub(super) fn all(&self) -> impl Iterator<Item = Pnn> + use<> {
        (0..self.nodes.len() as u32).map(Pnn)
    }

    /// Whether a number is a node we should have links with.
    pub(super) fn is_peer(&self, pnn: Pnn) -> bool {
        !self.is_me(pnn) && self.address(pnn).is_some()
    }

    /// Whether a node counts as connected; this one always does.
    pub(super) fn is_connected(&self, pnn: Pnn) -> bool {
        self.node(pnn).is_some_and(Node::is_connected)
    }

    /// Whether a node has no inactive flag, as we see it.
    pub(super) fn is_active(&self, pnn: Pnn) -> bool {
        self.node(pnn).is_some_and(|node| !node.flags.is_inactive())
    }

    /// Whether a node is unhealthy or disabled.
    pub(super) fn is_unfit(&self, pnn: Pnn) -> bool {
        self.node(pnn).is_some_and(|node| node.flags.is_disabled())
    }

    /// Whether a broadcast is for a node.
    pub(super) fn is_meant(&self, pnn: Pnn, broadcast: Pnn) -> bool {
        self.node(pnn).is_some_and(|node| match broadcast {
            Pnn::BROADCAST_ACTIVE => !node.flags.is_inactive(),
            Pnn::BROADCAST_CONNECTED => !node.flags.intersects(NodeFlags::DELETED | NodeFlags::DISCONNECTED),
            _ => !node.flags.contains(NodeFlags::DELETED),
        })
    }

    /// Every node that is neither deleted nor disconnected, ourselves included.
    pub(super) fn connected(&self) -> impl Iterator<Item = Pnn> + '_ {
        self.all().filter(|&pnn| self.is_meant(pnn, Pnn::BROADCAST_CONNECTED))
    }

    /// The connected nodes but this one.
    pub(super) fn others(&self) -> Vec<Pnn> {
        self.connected().filter(|&pnn| !self.is_me(pnn)).collect()
    }

    /// Every active node.
    pub(super) fn active(&self) -> impl Iterator<Item = Pnn> + '_ {
        self.all().filter(|&pnn| self.is_active(pnn))
    }

    /// Whether another node takes part and may lead, in our eyes.
    pub(super) fn could_lead(&self, pnn: Pnn) -> bool {
        let may = |node: &Node| node.is_connected() && node.capabilities.contains(Capabilities::LEADER);
        !self.is_me(pnn) && self.is_active(pnn) && self.node(pnn).is_some_and(may)
    }

    /// The node of an address.
    pub(super) fn find(&self, address: IpAddr) -> Option<Pnn> {
        let address = address.to_canonical();
        self.nodes.iter().position(|node| node.address == Some(address)).map(|at| Pnn(at as u32))
    }

    /// The time of day at a moment of our clock.
    pub(super) fn time_of_day(&self, at: Instant) -> TimeVal {
        let micros = (at.0 as i64).saturating_add(self.time_of_day);
        TimeVal { seconds: micros.div_euclid(1_000_000), micros: micros.rem_euclid(1_000_000) }
    }

    /// What stands before every packet of ours.
    pub(super) fn header(&self, destination: Pnn, reqid: RequestId) -> Header {
        Header { generation: self.generation, destination, source: self.own(), reqid }
    }

    /// Fills the node map from a nodes file, from nothing.
    pub(super) fn adopt(&mut self, file: Nodes) {
        self.nodes = file.iter().map(|(_, address)| Node::new(address)).collect();
        self.vnn_map = self.all().filter(|&pnn| self.address(pnn).is_some()).collect();
        self.file = Some(file);
    }

    /// Whether a node map says what we say of every node.
    pub(super) fn agrees_with(&self, map: &NodeMap) -> bool {
        let ours = self.all().zip(self.nodes.iter().map(|node| node.flags));
        map.nodes.iter().map(|entry| (entry.pnn, entry.flags)).eq(ours)
    }

    /// A number's node is another one from now on.
    pub(super) fn replace(&mut self, pnn: Pnn, address: Option<IpAddr>) {
        let fresh = Node::new(address);
        match self.node_mut(pnn) {
            Some(node) => *node = fresh,
            None => self.nodes.push(fresh),
        }
    }
}
