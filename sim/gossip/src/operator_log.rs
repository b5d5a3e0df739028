//! What operators and clients did: checkers compare the nodes with it.

use standin_base::sorted::SortedSet;
use standin_gossip::Gossip;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::scripted_connection::ScriptedConnectionId;

use super::client_requests::acknowledged;

/// The commands and writes of a whole run.
#[derive(Debug, Default)]
pub(super) struct OperatorLog {
    /// Writes, in order.
    pub(super) writes: Vec<ClientWrite>,
    /// Each FORGET since the last heal: its connection, and the node that it names.
    pub(super) forgets: Vec<(ScriptedConnectionId, HostId)>,
    /// Slots an operator assigned or freed.
    pub(super) touched: SortedSet<u16>,
    /// Hosts without a running node in their cluster at the heal: no node could meet them, so they may stay alone.
    pub(super) unmet: SortedSet<HostId>,
    /// Nodes that were told to forget their slots, or to take some.
    pub(super) emptied: SortedSet<HostId>,
    /// Nodes of two clusters were told to meet: from then on the later epoch has any slot.
    pub(super) merged: bool,
}

/// Writes of a client to a slot's register, one behind the other.
#[derive(Clone, Copy, Debug)]
pub(super) struct ClientWrite {
    /// The client's connection.
    pub(super) connection: ScriptedConnectionId,
    /// The slot whose register is written.
    pub(super) slot: u16,
    /// The first value; each next is one more.
    pub(super) value: u64,
    /// How many writes there are.
    pub(super) times: u32,
    /// The node that was asked, and how often the register had been written there.
    pub(super) asked: Option<(HostId, u64)>,
}

impl ClientWrite {
    /// How many of them were acknowledged so far.
    pub(super) fn acknowledged(&self, world: &World<Gossip>) -> u64 {
        acknowledged(&world.scripted_connection(self.connection).heard).min(self.times.into())
    }
}
