//! The TCP connections of clients. The next holder of an address resets them, so that the clients reconnect at once.

mod connection_lists;
mod handover;
mod registered;
pub(crate) mod resets;

use alloc::format;
use alloc::vec::Vec;
use core::net::IpAddr;

use self::registered::{Connections, PER_ADDRESS_MAX};
use self::resets::Resets;
use crate::addresses::Addresses;
use crate::api::control::RequestId;
use crate::api::host::Connection;
use crate::context::Context;
use crate::transport::Transport;
use crate::transport::replies::Requester;
use crate::transport::wire::Message;

/// The connections that requests have registered, and those that holders have found in their kernels.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Clients {
    connections: Connections,
    resets: Resets,
}

impl Clients {
    pub(crate) fn new(own: IpAddr, incarnation: u64) -> Self {
        Self { connections: Connections::default(), resets: Resets::new(own, incarnation) }
    }

    pub(crate) fn register_connection(
        &mut self,
        cx: &mut Context<'_>,
        id: RequestId,
        connection: Connection,
        open: bool,
        transport: &mut Transport,
        addresses: &Addresses,
    ) {
        let result = if self.track_connection(connection, open, addresses) {
            transport.broadcast(cx, &Message::Connections { open, connections: [connection].into() });
            Ok(())
        } else {
            Err(format!(
                "expected a connection to a floating address of this node, of one family, {PER_ADDRESS_MAX} at most"
            ))
        };
        transport.reply(cx, Requester::Client(id), result);
    }

    /// Adds or removes a connection. Returns false if it cannot be kept.
    pub(crate) fn track_connection(
        &mut self,
        connection: Connection,
        open: bool,
        addresses: &Addresses,
    ) -> bool {
        if !open {
            self.connections.remove(&connection);
        }
        addresses.local().configured(connection.server.ip()).is_some()
            && (!open || self.connections.add(connection))
    }

    pub(crate) fn registered(&self, address: IpAddr) -> Vec<Connection> {
        self.connections.of(address)
    }

    /// Sends the registered connections of the held addresses to a peer whose stream has just opened.
    pub(crate) fn share_registered(
        &self,
        cx: &mut Context<'_>,
        peer: IpAddr,
        transport: &mut Transport,
        addresses: &Addresses,
    ) {
        let all = addresses.local().held().map(|place| self.connections.of(place.address));
        for connections in all.filter(|connections| !connections.is_empty()) {
            transport.send(cx, peer, &Message::Connections { open: true, connections });
        }
    }

    pub(crate) fn check(&self) {
        self.resets.check();
    }

    /// A job has removed an address and destroyed its sockets, or has failed. Either has ended the watch.
    #[inline]
    pub(crate) fn removal_finished(&mut self, address: IpAddr, has_succeeded: bool) {
        self.resets.removal_finished(address, has_succeeded);
    }

    /// A job has removed an address without its sockets, or has failed. Either has made the host stop watching them.
    #[inline]
    pub(crate) fn address_detached(&mut self, address: IpAddr) {
        self.resets.suspend_watch(address);
    }

    /// The previous daemon has left sockets. Their destruction lists them, so that the next holder can reset their clients.
    pub(crate) fn sockets_inherited(&mut self, address: IpAddr) {
        self.resets.begin_list(address, true);
    }

    #[inline]
    pub(crate) const fn resets(&self) -> &Resets {
        &self.resets
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{ADDRESS, host};

    fn to(server: IpAddr) -> Connection {
        Connection::new((server, 445).into(), (host(50), 40_000).into())
    }

    #[test]
    fn a_connection_is_registered_until_it_is_closed() {
        let (mut clients, addresses) = (Clients::new(host(1), 1), Addresses::for_test());
        assert!(clients.track_connection(to(ADDRESS), true, &addresses));
        assert_eq!(clients.registered(ADDRESS), [to(ADDRESS)]);
        assert!(clients.track_connection(to(ADDRESS), false, &addresses));
        assert_eq!(clients.registered(ADDRESS), []);
    }

    #[test]
    fn a_connection_to_another_address_is_refused() {
        let (mut clients, addresses) = (Clients::new(host(1), 1), Addresses::for_test());
        assert!(!clients.track_connection(to(host(1)), true, &addresses));
        assert_eq!(clients.registered(host(1)), []);
    }
}
