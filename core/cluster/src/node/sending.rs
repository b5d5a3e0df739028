//! Carries out what the leases ask for. Their messages travel as datagrams, and by TCP too where those do not pass.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::Datagram;
use standin_base::time::Instant;
use standin_leases::message::Message;
use standin_leases::{Effect, Plant};

use super::Node;
use crate::context::Context;
use crate::shutdown::Shutdown;
use crate::transport::datagram;
use crate::transport::hook_progress::HookProgress;
use crate::transport::peers::Peer;

/// A longer datagram may need IP fragments, which some networks drop: IPv4's 576 bytes, without headers and encryption.
const UNFRAGMENTED_MAX: usize = 460;

impl Node {
    /// Carries out what the leases and the membership have asked for, and follows a new list of nodes.
    #[inline]
    pub(super) fn apply_lease_effects(&mut self, cx: &mut Context<'_>) {
        if self.quorum.has_effects() {
            self.drain_lease_effects(cx);
        }
        self.follow_node_list(cx);
    }

    #[inline(never)]
    fn drain_lease_effects(&mut self, cx: &mut Context<'_>) {
        let mut effects = self.quorum.take_effects();
        for effect in &effects {
            match *effect {
                Effect::Send(to, ref message) => self.send_lease(cx, message, |_, peer| peer.member == to),
                Effect::SendAll(ref message) => {
                    self.send_lease(cx, message, |_, _| true);
                    if let Message::Revocation { node: of, incarnation: life, .. } = *message
                        && message.as_death_notice().is_none()
                    {
                        self.revocation_seen(cx, of, life);
                    } else if let Message::Heartbeat { number, .. } = *message {
                        self.commands.crossed_moves.heartbeat_sent(number);
                        self.addresses.heartbeat_sent(number, self.quorum.leases());
                        self.quorum.heartbeat_sent(
                            cx.now,
                            self.settings.endpoint.ip(),
                            message,
                            self.pace.timing(),
                        );
                    }
                }
                Effect::SendToAddress(to, ref message) => self.send_lease_to(cx, to, message),
                Effect::Acquire(address) => self.addresses.assigned(address),
                Effect::Release(address) => {
                    if !self.commands.crossed_moves.keeps_pin(cx.now, address, self.quorum.leases()) {
                        self.own.unpin(address);
                    }
                    self.addresses.unassigned(address);
                }
                Effect::StoreList(ref list) => self.quorum.store_list(cx, list),
                // The driver reads the end of the lease after each input.
                Effect::HoldUntil(_) => {}
            }
        }
        effects.clear();
        self.quorum.recycle_effects(effects);
    }

    /// Sends a lease message to the peers that `to` selects.
    fn send_lease(&self, cx: &mut Context<'_>, message: &Message, to: impl Fn(IpAddr, &Peer) -> bool) {
        // A heartbeat goes without its lists, which may be long, to each peer that knows them.
        let short = message.without_lists();
        let mut whole = None;
        // A node that misses the last heartbeats of a graceful stop would run `node-lost`, or keep its reservations.
        let is_repeated = matches!(self.shutdown, Shutdown::Confirming { .. });
        let must_arrive = self.own.state().stopping
            && (is_repeated || self.settings.config.hooks.node_lost.is_some())
            && matches!(message, Message::Heartbeat { .. });
        for (address, peer) in self.peers.iter().filter(|(address, peer)| to(*address, peer)) {
            let datagram = match &short {
                None if self.quorum.leases().voters().contains(&peer.member) => self.encode(cx, message),
                None => self.encode(cx, &self.with_lists(message)),
                Some((digest, short)) if self.quorum.leases().knows_lists(cx.now, peer.member, *digest) => {
                    self.encode(cx, short)
                }
                Some(_) => whole.get_or_insert_with(|| self.encode(cx, message)).clone(),
            };
            let is_long =
                datagram.len() > UNFRAGMENTED_MAX && !self.settings.plants.has(Plant::LongMessagesByUdpOnly);
            let is_missed = self.beacons.needs_stream(cx.now, address);
            let by_stream = (is_long || must_arrive || is_missed).then_some(false);
            if let Some(misses_udp) = self.stream_needed(cx.now, address).or(by_stream) {
                self.transport.streams().send_lease(cx, address, misses_udp, datagram.clone());
            }
            self.transport.send_datagram(cx, address, datagram, &self.settings);
        }
    }

    /// The leases omit a heartbeat's lists once all voters know them. A node without a vote needs them for its status.
    fn with_lists(&self, message: &Message) -> Message {
        let mut message = message.clone();
        if let Message::Heartbeat { report, .. } = &mut message {
            report.lists = Some(self.quorum.leases().lists());
        }
        message
    }

    /// Sends a lease message to a host, whether it is a peer or not.
    pub(super) fn send_lease_to(&self, cx: &mut Context<'_>, to: IpAddr, message: &Message) {
        if self.peers.get(to).is_some() {
            self.send_lease(cx, message, |address, _| address == to);
        } else {
            let datagram = self.encode(cx, message);
            self.transport.send_datagram(cx, to, datagram, &self.settings);
        }
    }

    fn encode(&self, cx: &mut Context<'_>, message: &Message) -> Vec<u8> {
        let (now, mut bytes) = (cx.now, cx.out.buffer());
        bytes.reserve(320);
        message.encode(self.quorum.me(), self.quorum.list_name(), &mut bytes);
        if let Some(refused) = self.quorum.refused_by(message) {
            datagram::put_refused(&mut bytes, refused);
        }
        if let (Message::Grant { incarnation: life, .. }, Some((asked_by, taken))) =
            (message, &self.objections)
            && life == asked_by
        {
            datagram::put_taken(&mut bytes, taken);
        }
        datagram::put_counter(&mut bytes, self.addresses.serials().counter());
        if matches!(message, Message::Heartbeat { .. }) {
            let start = bytes.len();
            bytes.extend_from_slice(&self.own.state().trailer(now, self.quorum.advertisement(now)));
            self.own.state().put_field(&mut bytes);
            self.maintenance.advertise_pause(now, &mut bytes);
            self.pace.advertised_limit().put(&mut bytes);
            self.quorum.put_leaving_is_open(&mut bytes);
            self.addresses.sockets().put_field(&self.quorum.leases().lists().holds, &mut bytes);
            self.addresses.releases().put_field(&mut bytes);
            self.transport.stalled_streams().put_field(&mut bytes);
            self.beacons.put_fields(now, &mut bytes);
            let room = datagram::FIELDS_MAX.saturating_sub(bytes.len() - start);
            let promoting = self.hooks.promoting(&self.settings.config.hooks);
            HookProgress::new(room, self.hooks.demoting(), promoting).put_fields(&mut bytes);
            self.beacons.put_relayed(now, start, &mut bytes);
            if let Some(turn) = self.own.state().turn {
                turn.put_field(datagram::FIELDS_MAX.saturating_sub(bytes.len() - start), &mut bytes);
            }
            datagram::finish_from(&mut bytes, start);
        } else if matches!(message, Message::ServedElsewhere { by_sender: true }) {
            datagram::finish(&mut bytes, &self.quorum.served_field(&self.settings.config));
        } else if let Some(field) = self.peers.stop_field(message) {
            datagram::finish(&mut bytes, &field);
        } else {
            datagram::finish(&mut bytes, &[]);
        }
        bytes
    }

    fn stream_needed(&self, now: Instant, peer: IpAddr) -> Option<bool> {
        self.peers
            .get(peer)?
            .path
            .stream_needed(now, self.pace.timing().lease)
            .filter(|_| self.transport.streams().is_ready(peer))
    }

    pub(crate) fn death_notice(&self) -> Vec<Datagram> {
        if self.beacons.withholds_death_notice() {
            return Vec::new();
        }

        let mut bytes = Vec::new();
        self.quorum.leases().death_notice().encode(self.quorum.me(), self.quorum.list_name(), &mut bytes);
        datagram::finish(&mut bytes, &[]);
        self.transport.to_all_paths(&bytes, &self.settings, &self.peers)
    }

    pub(crate) fn death_notice_revision(&self) -> u64 {
        let revision = self.quorum.leases().incarnation().wrapping_add(self.transport.paths_revision() << 40);
        if self.beacons.withholds_death_notice() { !revision } else { revision }
    }
}
