//! How the connections of an address get from its holder to the next one, and when their clients are reset.
//!
//! The holder sends every change to all peers. A node that sees a new holder offers it the lists that it knows, since that
//! one may have restarted or missed messages. All nodes keep a list until a holder has finished resetting it.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_leases::{Member, Plant};

use super::Clients;
use super::resets::Clearance;
use crate::addresses::Addresses;
use crate::addresses::local::Outcome;
use crate::api::host::{Connection, Job};
use crate::context::Context;
use crate::quorum::Quorum;
use crate::settings::Settings;
use crate::transport::Transport;
use crate::transport::peers::Peers;
use crate::transport::wire::{Client, ListId, Message};

impl Clients {
    /// Before an address is released: if no successor will reset its clients, this host does while it still can.
    /// Otherwise that is left to the successor, so that clients do not reconnect to this host. Where sockets may be kept,
    /// clients wait for an address that no node can take. Returns whether this host has reset them.
    pub(crate) fn before_reconcile(
        &mut self,
        cx: &mut Context<'_>,
        (address, is_open, may_keep): (IpAddr, bool, bool),
        peers: &Peers,
        transport: &Transport,
        quorum: &Quorum,
        addresses: &Addresses,
    ) -> bool {
        let Some(place) = addresses.local().reachable_place(address) else {
            return self.resets.is_closed(address);
        };
        let is_looked_after = || match peers.can_take(address) {
            true => peers
                .iter()
                .all(|(at, peer)| !peer.up || !peer.can_take(address) || transport.streams().is_ready(at)),
            false => may_keep,
        };
        let is_abandoned = addresses.local().configured(address).is_none() || !is_open && !is_looked_after();
        if is_abandoned && quorum.has_unbroken_lease(cx.now) && !addresses.sockets().has(address) {
            self.resets.close(cx, place);
        }
        self.resets.is_closed(address)
    }

    /// Tracks the connections of an address while it is here, and resets the earlier ones when it has arrived. `was_kept`
    /// is where it has been kept during a lapse, with its connections.
    pub(crate) fn after_reconcile(
        &mut self,
        cx: &mut Context<'_>,
        (address, outcome, was_kept): (IpAddr, &Outcome, Option<&Placed>),
        settings: &Settings,
        peers: &Peers,
        transport: &mut Transport,
        addresses: &Addresses,
    ) {
        match outcome {
            Outcome::Pending => {}
            Outcome::Absent(_)
                if addresses.local().kept_place(address).is_some() || addresses.sockets().has(address) => {}
            Outcome::Absent(place) => {
                let Some(place) = place.as_ref().or(was_kept) else { return };
                self.unwatch(cx, address);
                self.resets.released(cx, place);
                if addresses.local().configured(address).is_none() {
                    self.forget_unless_served(self.resets.lists().ids_of(address).collect(), peers);
                }
            }
            Outcome::Present | Outcome::Repaired { .. } => self.watch(cx, address, settings, addresses),
            Outcome::Acquired(_) if was_kept.is_some() => {
                self.watch(cx, address, settings, addresses);
                // Another node may have served it meanwhile.
                self.resets.start(cx.now, address, &[]);
            }
            Outcome::Acquired(_) => {
                // This node has no connection yet: the registered ones were the previous holder's.
                let connections = self.connections.take(address);
                self.watch(cx, address, settings, addresses);
                self.resets.start(cx.now, address, &connections);
                if !connections.is_empty() {
                    transport.broadcast(cx, &Message::Connections { open: false, connections });
                }
            }
        }
    }

    /// An address is in the kernel. If it has left in between, its list is outdated, and the clients in that are tickled
    /// unless their sockets `are_intact`.
    pub(crate) fn address_returned(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        are_intact: bool,
        transport: &mut Transport,
    ) {
        if let Some(list) = self.resets.end_suspended_watch(address)
            && are_intact
            && self.resets.lists().len_of(list) > 0
        {
            self.forget_everywhere(cx, list, transport);
        }
    }

    /// The sockets that a released address had kept are gone. Their list stays for the next holder.
    pub(crate) fn sockets_destroyed(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        peers: &Peers,
        addresses: &Addresses,
    ) {
        if self.resets.end_suspended_watch(address).is_none() {
            self.unwatch(cx, address);
        }
        self.resets.sockets_destroyed(address);
        if addresses.local().configured(address).is_none() {
            self.forget_unless_served(self.resets.lists().ids_of(address).collect(), peers);
        }
    }

    fn watch(&mut self, cx: &mut Context<'_>, address: IpAddr, settings: &Settings, addresses: &Addresses) {
        self.resets.serving(address);
        let place = addresses.local().place(address).filter(|_| settings.config.reset_clients);
        if place.is_some_and(|place| self.resets.watch(cx, place)) {
            // The connections are gone if the address was removed meanwhile, if only to change its interface.
            self.resets.start(cx.now, address, &[]);
        }
    }

    fn unwatch(&mut self, cx: &mut Context<'_>, address: IpAddr) -> Option<ListId> {
        let list = self.resets.watch_ended(address)?;
        cx.run(Job::UnwatchConnections(address));
        Some(list)
    }

    /// Follows a reload. If that has enabled resets, reconciling begins the watches.
    pub(crate) fn reconfigure_resets(
        &mut self,
        cx: &mut Context<'_>,
        settings: &Settings,
        peers: &Peers,
        transport: &mut Transport,
        addresses: &Addresses,
    ) {
        if !settings.config.reset_clients {
            for address in addresses
                .local()
                .held()
                .chain(addresses.local().kept())
                .map(|place| place.address)
                .collect::<Vec<_>>()
            {
                if let Some(list) = self.unwatch(cx, address) {
                    self.forget_everywhere(cx, list, transport);
                }
            }
        }
        let configured: BTreeSet<IpAddr> = settings.config.addresses.iter().map(|one| one.address).collect();
        let removed = self.resets.lists().ids().filter(|list| !configured.contains(&list.address));
        self.forget_unless_served(removed.collect(), peers);
    }

    /// Drops lists of addresses that the file does not have, unless a peer still serves them.
    fn forget_unless_served(&mut self, lists: Vec<ListId>, peers: &Peers) {
        for list in lists {
            if !peers.iter().any(|(_, peer)| peer.serves(list.address)) {
                self.resets.forget(list);
            }
        }
    }

    fn forget_everywhere(&mut self, cx: &mut Context<'_>, list: ListId, transport: &mut Transport) {
        self.resets.forget(list);
        transport.broadcast(cx, &Message::ClientsReset { list });
    }

    /// The host has found connections opened or closed.
    pub(crate) fn connections_changed(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        changes: (&[Connection], &[Connection]),
        transport: &mut Transport,
    ) {
        if let Some(message) = self.resets.host_reported(cx, address, changes) {
            transport.broadcast(cx, &message);
        }
    }

    /// Brings a peer up to date whose stream has just opened.
    pub(crate) fn share_clients(
        &mut self,
        cx: &mut Context<'_>,
        to: IpAddr,
        settings: &Settings,
        peers: &Peers,
        transport: &mut Transport,
    ) {
        let Some(peer) = peers.get(to) else { return };
        if settings.plants.has(Plant::LatePeerGetsNoConnections) {
            return;
        }
        let served: Vec<_> = self.resets.lists().ids().filter(|list| peer.serves(list.address)).collect();
        transport.send_all(cx, to, self.resets.greeting(to));
        self.offer(cx, to, served, transport);
    }

    /// A peer has begun to serve an address.
    pub(crate) fn offer_clients(
        &mut self,
        cx: &mut Context<'_>,
        holder: Member,
        address: IpAddr,
        peers: &Peers,
        transport: &mut Transport,
    ) {
        if let Some((to, _)) = peers.by_member(holder) {
            self.offer(cx, to, self.resets.lists().ids_of(address).collect(), transport);
        }
    }

    fn offer(&mut self, cx: &mut Context<'_>, to: IpAddr, lists: Vec<ListId>, transport: &mut Transport) {
        for list in lists {
            transport.send(
                cx,
                to,
                &Message::ClientsOffered { list, digest: self.resets.lists().digest(list) },
            );
        }
    }

    pub(crate) fn clients_received(
        &mut self,
        cx: &mut Context<'_>,
        (from, list): (IpAddr, ListId),
        replace: bool,
        changes: (Vec<Client>, Vec<Client>),
        addresses: &Addresses,
    ) {
        if replace {
            self.resets.forget(list);
        }
        self.resets.peer_reported(cx, (from, list), changes, addresses.local().holds(list.address));
    }

    pub(crate) fn clients_offered(
        &mut self,
        cx: &mut Context<'_>,
        from: IpAddr,
        list: ListId,
        digest: u64,
        transport: &mut Transport,
        addresses: &Addresses,
    ) {
        if addresses.local().holds(list.address) && self.resets.offered(from, list, digest) {
            transport.send(cx, from, &Message::ClientsWanted { list });
        }
    }

    pub(crate) fn clients_wanted(
        &mut self,
        cx: &mut Context<'_>,
        from: IpAddr,
        list: ListId,
        transport: &mut Transport,
    ) {
        transport.send_all(cx, from, self.resets.snapshot(list, false));
    }

    /// A holder has finished with a list. If that is still in use here, the two were a split pair.
    pub(crate) fn clients_reset(
        &mut self,
        cx: &mut Context<'_>,
        from: IpAddr,
        list: ListId,
        transport: &mut Transport,
    ) {
        self.resets.forget(list);
        if self.resets.is_tracked(list) {
            transport.send_all(cx, from, self.resets.snapshot(list, true));
        }
    }

    /// Sends the tickles that are due. To be called after the announcements.
    #[inline(never)]
    pub(crate) fn poll_resets(
        &mut self,
        cx: &mut Context<'_>,
        settings: &Settings,
        peers: &Peers,
        transport: &mut Transport,
        quorum: &Quorum,
        addresses: &Addresses,
    ) {
        let now = cx.now;
        // Resetting a client of a partner that still serves could end a healthy connection.
        let clearance = |address| match addresses.local().reachable_place(address) {
            // Until then the provider may drop the tickles, or route the clients' answers elsewhere.
            Some(_) if addresses.claims().is_unverified(address) => Clearance::Wait,
            // Clients would answer the previous holder.
            Some(_) if addresses.local().awaits_announcement(address) => Clearance::Wait,
            Some(place)
                if quorum.leases().serves(address)
                    && !addresses.may_be_shared(now, address, peers, quorum) =>
            {
                let interface = place.interface.clone();
                if addresses.local().is_reachable(address) {
                    Clearance::Granted(interface)
                } else {
                    Clearance::Impaired(interface)
                }
            }
            _ if addresses.local().holds(address) => Clearance::Wait,
            _ => Clearance::NotHeld,
        };
        for list in self.resets.poll(cx, settings.config.reset_clients, clearance) {
            self.forget_everywhere(cx, list, transport);
        }
    }
}
