//! Connections that a request has registered. The next holder of an address resets them, so that their clients reconnect at once.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use crate::api::host::Connection;

/// The most connections that are kept for one address.
pub(super) const PER_ADDRESS_MAX: usize = 4096;

/// The connections of each floating address.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Connections(BTreeMap<IpAddr, BTreeSet<Connection>>);

impl Connections {
    /// Adds a connection. Returns false if its address has too many, or its ends are of different families.
    pub(super) fn add(&mut self, connection: Connection) -> bool {
        let all = self.0.entry(connection.server.ip()).or_default();
        let fits = all.len() < PER_ADDRESS_MAX && connection.server.is_ipv4() == connection.client.is_ipv4();
        if fits {
            all.insert(connection);
        }
        fits
    }

    pub(super) fn remove(&mut self, connection: &Connection) {
        if let Some(all) = self.0.get_mut(&connection.server.ip()) {
            all.remove(connection);
        }
    }

    pub(super) fn of(&self, address: IpAddr) -> Vec<Connection> {
        self.0.get(&address).into_iter().flatten().copied().collect()
    }

    /// Removes and returns the connections of an address.
    pub(super) fn take(&mut self, address: IpAddr) -> Vec<Connection> {
        self.0.remove(&address).into_iter().flatten().collect()
    }
}
