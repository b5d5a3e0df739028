//! What a node tells its peers about the operators whose commands are in effect on it.

use alloc::vec::Vec;
use core::net::IpAddr;

use crate::api::attribution::Attribution;

/// Who has drained a node, moved addresses to it, and paused the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Orders {
    pub(crate) drain: Option<Attribution>,
    pub(crate) moves: Vec<MoveOrder>,
    pub(crate) pause: Option<PauseOrder>,
}

/// The addresses that one user has moved to a node for one reason, and that are still pinned there.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct MoveOrder {
    /// In ascending order.
    pub(crate) addresses: Vec<IpAddr>,
    pub(crate) by: Attribution,
}

/// Who has ordered the pause with this version, on the node with this number.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct PauseOrder {
    pub(crate) version: u64,
    pub(crate) node: u32,
    pub(crate) by: Attribution,
}

impl Orders {
    /// Who has moved an address to the node.
    pub(crate) fn mover_of(&self, address: IpAddr) -> Option<&Attribution> {
        let order = self.moves.iter().find(|order| order.addresses.binary_search(&address).is_ok())?;
        Some(&order.by)
    }

    pub(crate) fn attributions_mut(&mut self) -> impl Iterator<Item = &mut Attribution> {
        let movers = self.moves.iter_mut().map(|order| &mut order.by);
        let pauser = self.pause.as_mut().map(|order| &mut order.by);
        self.drain.iter_mut().chain(movers).chain(pauser)
    }
}
