//! How the connections of an address get from its holder to the next one, and when their clients are reset.
//!
//! The holder sends every change to all peers. A node that sees a new holder offers it the lists that it knows, since that
//! one may have restarted or missed messages. All nodes keep a list until a holder has finished resetting it.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::time::Duration;
use standin_leases::{Member, Plant};

use super::Node;
use crate::client_lists::{Client, ListId};
use crate::context::Context;
use crate::host::{Connection, Job};
use crate::local::Outcome;
use crate::resets::{Clearance, ConnectionCounts};
use crate::wire::Message;

/// How long a node of a pair waits for a silent partner to answer for an address, before it resets that partner's clients.
const PARTNER_ANSWERS_WITHIN: Duration = Duration::from_millis(300);
/// For how long its answer counts. The host asks again after two seconds.
const ANSWER_COUNTS_FOR: Duration = Duration::from_millis(2_500);

impl Node {
    pub(crate) const fn connection_counts(&self) -> ConnectionCounts {
        self.resets.counts()
    }

    /// Before an address is released: if no successor will reset its clients, this host does while it still can.
    /// Otherwise that is left to the successor, so that clients do not reconnect to this host.
    pub(super) fn before_reconcile(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        let Some(place) = self.local.reachable_place(address) else { return };
        let has_successor = || {
            self.peers.can_take(address)
                && self.peers.iter().all(|(at, peer)| !peer.up || self.streams.is_ready(at))
        };
        let is_abandoned =
            self.local.configured(address).is_none() || !self.is_assigned(address) && !has_successor();
        if is_abandoned && self.quorum.leases.lease_end().is_some() {
            self.resets.close(cx, place);
        }
    }

    /// Tracks the connections of an address while it is here, and resets the earlier ones when it has arrived. `was_kept`
    /// is where it has been kept during a lapse, with its connections.
    pub(super) fn after_reconcile(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        outcome: &Outcome,
        was_kept: Option<&Placed>,
    ) {
        match outcome {
            Outcome::Pending => {}
            Outcome::Absent(_) if self.local.kept_place(address).is_some() => {}
            Outcome::Absent(place) => {
                let Some(place) = place.as_ref().or(was_kept) else { return };
                self.unwatch(cx, address);
                self.resets.released(cx, place);
                if self.local.configured(address).is_none() {
                    self.forget_unless_served(self.resets.lists().ids_of(address).collect());
                }
            }
            Outcome::Present | Outcome::Repaired { .. } => self.watch(cx, address),
            Outcome::Acquired(_) if was_kept.is_some() => {
                self.watch(cx, address);
                // Another node may have served it meanwhile.
                self.resets.start(cx.now, address, &[]);
            }
            Outcome::Acquired(_) => {
                // This node has no connection yet: the registered ones were the previous holder's.
                let connections = self.connections.take(address);
                self.watch(cx, address);
                self.resets.start(cx.now, address, &connections);
                if !connections.is_empty() {
                    self.streams.broadcast(cx, &Message::Connections { open: false, connections });
                }
            }
        }
    }

    fn watch(&mut self, cx: &mut Context<'_>, address: IpAddr) {
        self.resets.serving(address);
        let place = self.local.place(address).filter(|_| self.config.reset_clients);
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
    pub(super) fn reconfigure_resets(&mut self, cx: &mut Context<'_>) {
        if !self.config.reset_clients {
            for address in
                self.local.held().chain(self.local.kept()).map(|place| place.address).collect::<Vec<_>>()
            {
                if let Some(list) = self.unwatch(cx, address) {
                    self.forget_everywhere(cx, list);
                }
            }
        }
        let configured: BTreeSet<IpAddr> = self.config.addresses.iter().map(|one| one.address).collect();
        let removed = self.resets.lists().ids().filter(|list| !configured.contains(&list.address));
        self.forget_unless_served(removed.collect());
    }

    /// Drops lists of addresses that the file does not have, unless a peer still serves them.
    fn forget_unless_served(&mut self, lists: Vec<ListId>) {
        for list in lists {
            if !self.peers.iter().any(|(_, peer)| peer.serves(list.address)) {
                self.resets.forget(list);
            }
        }
    }

    fn forget_everywhere(&mut self, cx: &mut Context<'_>, list: ListId) {
        self.resets.forget(list);
        self.streams.broadcast(cx, &Message::ClientsReset { list });
    }

    /// The host has found connections opened or closed.
    pub(super) fn connections_changed(
        &mut self,
        cx: &mut Context<'_>,
        address: IpAddr,
        changes: (&[Connection], &[Connection]),
    ) {
        if let Some(message) = self.resets.host_reported(cx, address, changes) {
            self.streams.broadcast(cx, &message);
        }
    }

    /// Brings a peer up to date whose stream has just opened.
    pub(super) fn share_clients(&mut self, cx: &mut Context<'_>, to: IpAddr) {
        let Some(peer) = self.peers.get(to) else { return };
        if self.plants.has(Plant::LatePeerGetsNoConnections) {
            return;
        }
        let served: Vec<_> = self.resets.lists().ids().filter(|list| peer.serves(list.address)).collect();
        self.send_all(cx, to, self.resets.greeting(to));
        self.offer(cx, to, served);
    }

    /// A peer has begun to serve an address.
    pub(super) fn offer_clients(&mut self, cx: &mut Context<'_>, holder: Member, address: IpAddr) {
        if let Some((to, _)) = self.peers.by_member(holder) {
            self.offer(cx, to, self.resets.lists().ids_of(address).collect());
        }
    }

    fn offer(&mut self, cx: &mut Context<'_>, to: IpAddr, lists: Vec<ListId>) {
        for list in lists {
            self.streams.send(
                cx,
                to,
                &Message::ClientsOffered { list, digest: self.resets.lists().digest(list) },
            );
        }
    }

    fn send_all(&mut self, cx: &mut Context<'_>, to: IpAddr, messages: Vec<Message>) {
        for message in messages {
            self.streams.send(cx, to, &message);
        }
    }

    pub(super) fn clients_received(
        &mut self,
        cx: &mut Context<'_>,
        (from, list): (IpAddr, ListId),
        replace: bool,
        changes: (Vec<Client>, Vec<Client>),
    ) {
        if replace {
            self.resets.forget(list);
        }
        self.resets.peer_reported(cx, (from, list), changes, self.local.holds(list.address));
    }

    pub(super) fn clients_offered(&mut self, cx: &mut Context<'_>, from: IpAddr, list: ListId, digest: u64) {
        if self.local.holds(list.address) && self.resets.offered(from, list, digest) {
            self.streams.send(cx, from, &Message::ClientsWanted { list });
        }
    }

    pub(super) fn clients_wanted(&mut self, cx: &mut Context<'_>, from: IpAddr, list: ListId) {
        self.send_all(cx, from, self.resets.snapshot(list, false));
    }

    /// A holder has finished with a list. If that is still in use here, the two were a split pair.
    pub(super) fn clients_reset(&mut self, cx: &mut Context<'_>, from: IpAddr, list: ListId) {
        self.resets.forget(list);
        if self.resets.is_tracked(list) {
            self.send_all(cx, from, self.resets.snapshot(list, true));
        }
    }

    /// The silent partner of a pair has answered for an address that this node has taken over.
    pub(super) fn partner_answered(&mut self, cx: &Context<'_>) {
        self.clock.partner_serves_until = cx.now + ANSWER_COUNTS_FOR;
    }

    /// Sends the tickles that are due. To be called after the announcements.
    pub(super) fn poll_resets(&mut self, cx: &mut Context<'_>) {
        let (now, is_pair) = (cx.now, self.quorum.membership.is_pair());
        // Resetting a client of a partner that still serves could end a healthy connection.
        let is_contested =
            now < self.clock.partner_serves_until.max(self.clock.contested + PARTNER_ANSWERS_WITHIN);
        let may_be_shared = |address| {
            is_contested && self.provisional.contains(&address)
                || is_pair && self.peers.iter().any(|(_, peer)| peer.serves(address))
        };
        let clearance = |address| match self.local.reachable_place(address) {
            // Until then the provider may drop the tickles, or route the clients' answers elsewhere.
            Some(_) if self.claims.is_unverified(address) => Clearance::Wait,
            Some(place) if self.quorum.leases.serves(address) && !may_be_shared(address) => {
                Clearance::Granted(place.interface.clone())
            }
            _ if self.local.holds(address) => Clearance::Wait,
            _ => Clearance::NotHeld,
        };
        for list in self.resets.poll(cx, self.config.reset_clients, clearance) {
            self.forget_everywhere(cx, list);
        }
    }
}
