//! Which node has had each address last, as far as this one has seen.
//!
//! A node needs a majority's permit for an address, or its partner's consent. So whoever asks these nodes before it adds an
//! address again learns whether another has had it in between.

use alloc::collections::BTreeMap;
use core::net::IpAddr;

use standin_base::address_map::AddressMap;
use standin_leases::Members;
use standin_leases::lists::{Addresses, Lists};

use crate::transport::peers::{Peer, Peers, is_served};

/// The last holder of each address. This node is recorded only when it releases one.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct LastHolders {
    /// None if it was assigned to another node afterwards, which may or may not have served it.
    nodes: AddressMap<Option<IpAddr>>,
    /// Only these are remembered, whatever peers report.
    configured: Addresses,
}

impl LastHolders {
    pub(super) fn resume(stored: &BTreeMap<IpAddr, IpAddr>) -> Self {
        let nodes = stored.iter().map(|(address, node)| (*address, Some(*node))).collect();
        Self { nodes, ..Self::default() }
    }

    /// A node `has_served` an address, or it was assigned that and may have.
    pub(super) fn record(&mut self, address: IpAddr, node: Option<IpAddr>, has_served: bool) {
        if self.configured.contains(&address) && (has_served || self.of(address) != node) {
            self.nodes.insert(address, node.filter(|_| has_served));
        }
    }

    /// The node that has served an address last, if that is certain.
    pub(crate) fn of(&self, address: IpAddr) -> Option<IpAddr> {
        self.nodes.get(&address).copied().flatten()
    }

    /// The addresses that `node` is about to acquire by its `lists`, and that another node has had since it did.
    /// It asks the nodes that it `hears` too, and they know best whether an assignment has come to anything.
    pub(crate) fn objections(
        &self,
        (node, lists, hears): (IpAddr, &Lists, Members),
        own: &Lists,
        peers: &Peers,
    ) -> Addresses {
        let may_serve = |peer: &Peer, address: IpAddr| {
            peer.serves(address) || peer.lists.holds.contains(&address) && !hears.contains(peer.member)
        };
        let was_taken = |address: &IpAddr| {
            self.nodes.get(address).is_some_and(|last| *last != Some(node))
                || is_served(own, *address)
                || peers.iter().any(|(at, peer)| at != node && may_serve(peer, *address))
        };
        lists.coming.iter().copied().filter(was_taken).collect()
    }

    /// Follows the file, and forgets the addresses that a reload has removed.
    pub(super) fn configure(&mut self, configured: Addresses) {
        self.nodes.retain(|address, _| configured.contains(address));
        self.configured = configured;
    }
}
