//! The local addresses at which a node without a password serves clients.
//!
//! Redis nodes without a password are protected by the network that they listen on. This node may listen on others too,
//! and must not open the cluster to those.

use core::net::IpAddr;

use standin_base::machine::LinkId;
use standin_base::sorted::{SortedMap, SortedSet};

use super::super::plant::Plant;
use super::super::table::Ix;
use super::super::types::NodeId;
use super::{Gossip, Todo};

/// The local addresses of the latest bus connections with each member. They outlast the connections.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct BusAddresses {
    inbound: SortedMap<NodeId, IpAddr>,
    outbound: SortedMap<NodeId, IpAddr>,
}

/// Where clients are served.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in super::super) enum ServedAddresses {
    #[default]
    Any,
    /// Loopback, and these local addresses.
    Only(SortedSet<IpAddr>),
}

impl ServedAddresses {
    pub(in super::super) fn contains(&self, local: IpAddr) -> bool {
        let local = local.to_canonical();
        match self {
            Self::Any => true,
            Self::Only(addresses) => local.is_loopback() || addresses.contains(&local),
        }
    }
}

impl Gossip {
    /// Whether a client that connects to this local address is served.
    #[must_use]
    pub fn serves_clients_at(&self, local: IpAddr) -> bool {
        self.served_addresses().contains(local)
    }

    /// Whether this node knows another by its ID.
    #[must_use]
    pub fn has_joined(&self) -> bool {
        self.table.iter().any(|(at, node)| at != Ix::ME && !node.in_handshake())
    }

    pub(in super::super) fn served_addresses(&self) -> ServedAddresses {
        if self.config.password.is_some()
            || self.keeps_data()
            || self.config.plants.has(Plant::AnyNetworkServed)
        {
            return ServedAddresses::Any;
        }

        match self.config.protected_mode {
            Some(true) => ServedAddresses::Only(SortedSet::new()),
            None if self.has_joined() => ServedAddresses::Only(self.cluster_addresses()),
            Some(false) | None => ServedAddresses::Any,
        }
    }

    /// This host's addresses in the cluster's network.
    fn cluster_addresses(&self) -> SortedSet<IpAddr> {
        let mut addresses = SortedSet::new();
        let mut add = |address: IpAddr| addresses.insert(address.to_canonical());

        // The address that clients are told survives a restart. A bus that listens on one address is reached there.
        if let Some(own) = self.table.me().address.ip {
            add(own);
        }
        if !self.config.listen.is_unspecified() {
            add(self.config.listen);
        }

        // Behind NAT, or on several networks, members reach other addresses than that.
        let members = || self.table.iter().map(|(_, node)| node).filter(|node| !node.in_handshake());
        for address in members().filter_map(|node| self.bus_addresses.inbound.get(&node.id)) {
            add(*address);
        }

        // While no member connects, as behind a closed bus port, our own connections show the network.
        if members().all(|node| node.inbound.is_none()) {
            for address in members().filter_map(|node| self.bus_addresses.outbound.get(&node.id)) {
                add(*address);
            }
        }
        addresses
    }

    /// A bus connection with this node is open.
    pub(super) fn note_bus_address(&mut self, link: LinkId, at: Ix) {
        if self.keeps_data() {
            return;
        }
        let Some(link) = self.links.get(link) else { return };
        let Some(local) = link.local else { return };

        let addresses =
            if link.inbound { &mut self.bus_addresses.inbound } else { &mut self.bus_addresses.outbound };
        addresses.insert(self.table.get(at).id, local);
        self.todo |= Todo::CLIENTS;
    }

    /// Forgets the addresses of nodes that are members no longer.
    pub(super) fn prune_bus_addresses(&mut self) {
        for addresses in [&mut self.bus_addresses.inbound, &mut self.bus_addresses.outbound] {
            addresses.retain(|id, _| self.table.find(id).is_some());
        }
        self.todo |= Todo::CLIENTS;
    }
}
