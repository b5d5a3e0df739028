//! How lease messages travel: as datagrams, and by TCP too where those do not pass.

use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::machine::Datagram;
use standin_base::time::Instant;
use standin_leases::membership::Advertisement;
use standin_leases::message::{Envelope, Lists, Message, Report, VERSION};
use standin_leases::{Input, Plant};

use super::Node;
use crate::context::Context;
use crate::datagram;
use crate::heartbeat::{Trailer, advertisement};
use crate::notice::Notice;
use crate::peers::Peer;
use crate::serials::Counter;
use crate::streams::Release;

/// The list name in a probe for release 0.2.0; no real list has it.
const PROBE: u64 = 0;

/// A longer datagram may need IP fragments, which some networks drop: IPv4's 576 bytes, without headers and encryption.
const UNFRAGMENTED_MAX: usize = 460;

impl Node {
    /// Sends a lease message to the peers that `to` selects.
    pub(super) fn send_lease(
        &self,
        cx: &mut Context<'_>,
        message: &Message,
        to: impl Fn(IpAddr, &Peer) -> bool,
    ) {
        // A heartbeat goes without its lists, which may be long, to each peer that knows them.
        let short = message.without_lists();
        let mut whole = None;
        // A node that misses the last heartbeats of a graceful stop would run `node-lost`.
        let must_arrive = self.own.state().stopping
            && self.config.hooks.node_lost.is_some()
            && matches!(message, Message::Heartbeat { .. });
        for (address, peer) in self.peers.iter().filter(|(address, peer)| to(*address, peer)) {
            let datagram = match &short {
                None if self.quorum.leases.voters().contains(&peer.member) => self.encode(cx.now, message),
                None => self.encode(cx.now, &self.with_lists(message)),
                Some((digest, short)) if self.quorum.leases.knows_lists(cx.now, peer.member, *digest) => {
                    self.encode(cx.now, short)
                }
                Some(_) => whole.get_or_insert_with(|| self.encode(cx.now, message)).clone(),
            };
            let is_long = datagram.len() > UNFRAGMENTED_MAX && !self.plants.has(Plant::LongMessagesByUdpOnly);
            let by_stream = (is_long || must_arrive).then_some(false);
            if let Some(misses_udp) = self.stream_needed(cx.now, address).or(by_stream) {
                self.streams.send_lease(cx, address, misses_udp, datagram.clone());
            }
            self.send_datagram(cx, address, datagram);
            if !peer.speaks_current_version(cx.now) && self.quorum.leases.voters().len() == 2 {
                self.probe(cx, address, message);
            }
        }
    }

    /// The leases omit a heartbeat's lists once all voters know them. A node without a vote needs them for its status.
    fn with_lists(&self, message: &Message) -> Message {
        let mut message = message.clone();
        if let Message::Heartbeat { report, .. } = &mut message {
            report.lists = Some(self.quorum.leases.lists());
        }
        message
    }

    /// Sends a lease message to a host, whether it is a peer or not.
    pub(super) fn send_lease_to(&self, cx: &mut Context<'_>, to: IpAddr, message: &Message) {
        if self.peers.get(to).is_some() {
            self.send_lease(cx, message, |address, _| address == to);
        } else {
            self.send_datagram(cx, to, self.encode(cx.now, message));
        }
    }

    /// Sends a datagram on every path to a node.
    fn send_datagram(&self, cx: &mut Context<'_>, to: IpAddr, bytes: Vec<u8>) {
        for path in self.paths.additional_to(to) {
            cx.out.send_datagram(self.socket_of(path.remote), bytes.clone());
        }
        cx.out.send_datagram(self.socket_of(to), bytes);
    }

    fn encode(&self, now: Instant, message: &Message) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(320);
        message.encode(self.quorum.me, self.quorum.list_name, &mut bytes);
        datagram::put_counter(&mut bytes, self.serials.counter());
        if matches!(message, Message::Heartbeat { .. }) {
            let founded = self.quorum.membership.advertisement().founded;
            let mut trailer = Vec::with_capacity(u8::MAX.into());
            trailer.extend(self.own.state().trailer(now, founded));
            self.pausing.advertise(now, &mut trailer);
            self.pace.limit.advertised().put(&mut trailer);
            datagram::finish(&mut bytes, &trailer);
        } else if let Some(field) = self.stop_field(message) {
            datagram::finish(&mut bytes, &field);
        } else {
            datagram::finish(&mut bytes, &[]);
        }
        bytes
    }

    /// In a pair, release 0.2.0 serves without leases and sends no heartbeats. But it replies to one of its own version
    /// that it serves, and releases what the sender holds.
    fn probe(&self, cx: &mut Context<'_>, to: IpAddr, message: &Message) {
        if let &Message::Heartbeat { number, asks, term, ref report, shuns } = message {
            let report = Report { lists: Some(self.quorum.leases.lists()), ..report.clone() };
            let mut bytes = Vec::new();
            Message::Heartbeat { number, asks, term, report, shuns }.encode_version_1(
                self.quorum.me,
                PROBE,
                &mut bytes,
            );
            cx.out.send_datagram(self.socket_of(to), bytes);
        }
    }

    pub(super) const fn socket_of(&self, node: IpAddr) -> SocketAddr {
        SocketAddr::new(node, self.endpoint.port())
    }

    pub(crate) fn stream_needed(&self, now: Instant, peer: IpAddr) -> Option<bool> {
        self.peers
            .get(peer)?
            .path
            .stream_needed(now, self.timing.lease)
            .filter(|_| self.streams.is_open(peer))
    }

    pub(crate) fn lease_by_udp(&mut self, cx: &mut Context<'_>, Datagram { peer, bytes }: &Datagram) {
        let Some((said, counter, fields)) = datagram::open(bytes) else { return };
        let (remote, from) = (peer.ip(), self.paths.node_at(peer.ip()));
        if self.peers.get_mut(from).is_some_and(|peer| peer.path.by_udp(cx.now)) {
            self.own.mark();
        }
        self.path_delivered(cx, from, remote);
        if !self.is_ignored(remote, false, bytes) {
            self.lease_received(cx, from, said, counter, fields);
        }
    }

    /// `remote` is the sender's address on the stream's path.
    pub(crate) fn lease_by_stream(
        &mut self,
        cx: &mut Context<'_>,
        remote: IpAddr,
        misses_udp: bool,
        bytes: &[u8],
    ) {
        let from = self.paths.node_at(remote);
        let (Some((said, counter, fields)), Some(peer)) = (datagram::open(bytes), self.peers.get_mut(from))
        else {
            return;
        };
        let is_stream_only = peer.path.stream_needed(cx.now, self.timing.lease) == Some(true);
        if peer.path.by_stream(cx.now, misses_udp) {
            cx.notice(Notice::HeartbeatsMissing { node: peer.member.0, at: self.socket_of(from) });
            self.own.mark();
        }
        // While another path carries datagrams, a stream does not make up for those that this one loses.
        if is_stream_only {
            self.path_delivered(cx, from, remote);
        }
        if !self.is_ignored(remote, true, bytes) {
            self.lease_received(cx, from, said, counter, fields);
        }
    }

    /// Only the first copy of a message counts.
    fn is_ignored(&mut self, remote: IpAddr, by_stream: bool, bytes: &[u8]) -> bool {
        if self.plants.has(Plant::FirstPathOnly) {
            return self.paths.node_at(remote) != remote;
        }
        self.paths.is_copy(remote, by_stream, bytes)
    }

    fn lease_received(
        &mut self,
        cx: &mut Context<'_>,
        from: IpAddr,
        said: Envelope,
        counter: Option<Counter>,
        fields: &[u8],
    ) {
        let is_known = self.peers.get(from).is_some() || self.config.nodes.contains(&from);
        self.serials.received(cx.now, counter.filter(|_| is_known));
        let trailer = Trailer::of(fields);
        if said.version != VERSION {
            return self.obsolete_message(cx, from, &said);
        }
        let says = if let Message::Heartbeat { report, .. } = &said.message {
            self.streams.set_release(
                cx.now,
                from,
                if trailer.is_some() { Release::Current } else { Release::Previous },
            );
            advertisement(report.word, trailer)
        } else {
            Advertisement::default()
        };
        let is_complete = self.quorum.membership_message(cx.now, from, &said, says);
        // The message may have made this node use another list.
        self.apply_lease_effects(cx);
        let peer = self.peers.get_mut(from).map(|peer| {
            peer.current_version = Some(cx.now);
            peer.member
        });
        if is_complete {
            return;
        }
        if peer != Some(said.from) || said.voters != self.quorum.list_name {
            return self.other_list_message(cx, from, &said);
        }
        if let Some((of, incarnation)) = said.message.as_death_notice() {
            self.quorum.input(cx.now, Input::Heard(said.from, said.message));
            return self.death_notice_received(cx, of, incarnation);
        }
        let heartbeat = if let Message::Heartbeat { number, asks, report, .. } = &said.message {
            Some((*number, *asks, report.clone()))
        } else {
            None
        };
        if let Message::Answer { number, life, .. } = said.message
            && life == self.quorum.leases.incarnation()
        {
            self.measure_round_trip(cx.now, from, number);
            self.serials.answered(said.from, number, counter, &self.quorum.leases);
        }
        self.stop_field_received(&said.message, fields);
        let revoked = if let Message::Gone { of, life, .. } = said.message { Some((of, life)) } else { None };
        self.quorum.input(cx.now, Input::Heard(said.from, said.message));
        if let Some((of, incarnation)) = revoked {
            self.revocation_seen(cx, of, incarnation);
        }
        if let Some((number, requested, mut report)) = heartbeat {
            self.pause_heard(cx, from, Trailer::tagged(fields));
            // The leases may have the sender's lists from another message.
            let known = self.quorum.leases.report_of(said.from).filter(|known| known.digest == report.digest);
            report.lists = report.lists.or_else(|| known?.lists.clone());
            self.heartbeat_received(cx, from, number, &report, trailer);
            if self.peers.get(from).is_some_and(|peer| peer.is_newest((report.life, number))) {
                self.timing_heard(cx, from, requested, Trailer::tagged(fields));
            }
        }
    }

    /// Handles a message from a node that uses another list, and may not be a peer.
    fn other_list_message(&mut self, cx: &mut Context<'_>, from: IpAddr, said: &Envelope) {
        let member = self.peers.get_mut(from).map(|peer| {
            self.revision += u64::from(!peer.has_other_list(cx.now));
            peer.other_list = Some(cx.now);
            peer.member
        });
        if let Message::Heartbeat { report: Report { lists: Some(lists), .. }, .. } = &said.message
            && self.belongs_to_another_cluster(lists)
        {
            return;
        }
        let prevail = self.quorum.membership.prevails_over(cx.now, from, said.voters);
        if let Some(reply) = self.quorum.foreign_message(cx, (from, member), &said.message, prevail) {
            self.send_lease_to(cx, from, &reply);
        }
    }

    /// Whether a node holds addresses, and none of ours: it only has an outdated line in its file.
    fn belongs_to_another_cluster(&self, lists: &Lists) -> bool {
        let is_ours = |address: &IpAddr| self.local.configured(*address).is_some();
        !lists.holds.is_empty() && self.local.configured_count() > 0 && !lists.holds.iter().any(is_ours)
    }

    /// Handles a message of release 0.2.0. This node grants such a peer nothing, and stands back while it serves.
    fn obsolete_message(&mut self, cx: &mut Context<'_>, from: IpAddr, said: &Envelope) {
        let is_heartbeat = matches!(said.message, Message::Heartbeat { .. });
        let is_probe = is_heartbeat && said.voters == PROBE;
        if is_probe || !self.peers.get_mut(from).is_some_and(|peer| peer.obsolete_message(cx.now)) {
            return;
        }
        if is_heartbeat {
            // No list of nodes changes while a node runs that could not follow.
            self.quorum.membership.record_heartbeat(cx.now, from, 0);
        }
        if is_heartbeat || matches!(said.message, Message::ServedElsewhere { .. }) {
            self.quorum.foreign_message(cx, (from, None), &said.message, false);
        }
    }
}
