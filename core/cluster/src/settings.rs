//! The active configuration, and what was fixed when the daemon started.

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::reader::Reader;
use standin_base::time::Duration;
use standin_leases::{Plant, Plants};

use crate::api::config::{AddressConfig, Config, Fence};
use crate::api::startup::Startup;

/// Parts only read this. A reload replaces `config`.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Settings {
    pub(crate) config: Config,
    pub(crate) endpoint: SocketAddr,
    /// The option `port` at the start.
    pub(crate) configured_port: Option<u16>,
    /// The option `fence` at the start.
    pub(crate) configured_fence: Option<Fence>,
    pub(crate) plants: Plants,
    /// [`Startup::version`].
    #[cfg_attr(feature = "serde", serde(default))]
    pub(crate) version: String,
    /// The index of each address in `config`, and the nodes of those that are limited.
    #[cfg_attr(feature = "serde", serde(default))]
    indices: BTreeMap<IpAddr, usize>,
    #[cfg_attr(feature = "serde", serde(default))]
    limits: BTreeMap<IpAddr, Vec<IpAddr>>,
}

impl Settings {
    pub(crate) fn new(startup: &Startup) -> Self {
        Self {
            config: startup.config.clone(),
            endpoint: SocketAddr::new(startup.address, startup.port),
            configured_port: startup.config.port,
            configured_fence: startup.config.fence,
            plants: startup.plants,
            version: startup.version.clone(),
            indices: indices(&startup.config),
            limits: startup.config.node_limits(),
        }
    }

    /// For whom this daemon words its refusals, its errors and the reasons of its hooks.
    pub(crate) fn reader(&self) -> Reader<'_> {
        self.config.host.reader()
    }

    /// Activates a configuration, and returns the previous one.
    pub(crate) fn replace(&mut self, config: Config) -> Config {
        (self.indices, self.limits) = (indices(&config), config.node_limits());
        core::mem::replace(&mut self.config, config)
    }

    /// An address, unless the node is a witness.
    pub(crate) fn address_of(&self, node: IpAddr, address: IpAddr) -> Option<&AddressConfig> {
        self.config.addresses_of(node).get(*self.indices.get(&address)?)
    }

    /// Whether an address is a floating one, or that of a node.
    pub(crate) fn is_cluster_address(&self, address: IpAddr) -> bool {
        let additional = self.config.additional_addresses.values().flatten();
        let mut of_nodes = self.config.nodes.iter().chain(additional);
        self.indices.contains_key(&address) || of_nodes.any(|node| *node == address)
    }

    /// Whether an address is limited to other nodes.
    pub(crate) fn excludes(&self, node: IpAddr, address: IpAddr) -> bool {
        self.limits.get(&address).is_some_and(|nodes| !nodes.contains(&node))
    }

    pub(crate) const fn socket_of(&self, node: IpAddr) -> SocketAddr {
        SocketAddr::new(node, self.endpoint.port())
    }

    /// Whether an address goes back to its last holder after an outage. Without sockets there is no reason for that.
    pub(crate) fn prefers_last_holders(&self) -> bool {
        self.config.keep_connections > Duration::ZERO && !self.plants.has(Plant::LastHolderIsNotPreferred)
    }

    pub(crate) const fn wants_packet_fence(&self) -> bool {
        matches!(self.configured_fence, None | Some(Fence::Packets))
    }
}

fn indices(config: &Config) -> BTreeMap<IpAddr, usize> {
    config.addresses.iter().map(|one| one.address).zip(0..).collect()
}
