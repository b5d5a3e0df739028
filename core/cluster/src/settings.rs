//! The active configuration, and what was fixed when the daemon started.

use alloc::format;
use alloc::string::String;
use core::net::{IpAddr, SocketAddr};

use standin_leases::Plants;

use crate::api::config::{Config, Fence, Startup};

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
}

impl Settings {
    pub(crate) fn new(startup: &Startup) -> Self {
        Self {
            config: startup.config.clone(),
            endpoint: SocketAddr::new(startup.address, startup.port),
            configured_port: startup.config.port,
            configured_fence: startup.config.fence,
            plants: startup.plants,
        }
    }

    pub(crate) const fn socket_of(&self, node: IpAddr) -> SocketAddr {
        SocketAddr::new(node, self.endpoint.port())
    }

    /// `node web1 (10.0.0.1)`, or `node 10.0.0.1` without a name.
    pub(crate) fn name_at(&self, address: IpAddr) -> String {
        match self.config.names.get(&address) {
            Some(name) => format!("node {name} ({address})"),
            None => format!("node {address}"),
        }
    }

    pub(crate) const fn wants_packet_fence(&self) -> bool {
        matches!(self.configured_fence, None | Some(Fence::Packets))
    }
}
