//! Routes the datagrams and stream messages of other nodes.

use core::net::{IpAddr, SocketAddr};

use standin_base::machine::Datagram;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::Addresses;
use standin_leases::membership::{Advertisement, Incoming, Routing};
use standin_leases::message::{Envelope, Message, Report};
use standin_leases::{ForeignMessage, Member, Plant};

use super::Node;
use crate::addresses::kept_sockets::KeptSockets;
use crate::api::host::Job;
use crate::api::notice::Notice;
use crate::changes::Changed;
use crate::context::Context;
use crate::transport::datagram::Counter;
use crate::transport::heartbeat::{Advertised, Trailer, advertisement};
use crate::transport::obsolete::{CTDB_DIALS_WITHIN, Sign};
use crate::transport::replies::Requester;
use crate::transport::streams::Event;
use crate::transport::{clones, datagram, wire};

impl Node {
    pub(super) fn stream_event(&mut self, cx: &mut Context<'_>, event: Event) {
        let number =
            |at| self.peers.get(self.transport.paths().node_at(at)).map_or(u32::MAX, |peer| peer.member.0);
        match event {
            Event::Ready(peer) => {
                self.transport.send(cx, peer, &self.details_message(cx.now));
                self.clients.share_registered(cx, peer, &mut self.transport, &self.addresses);
                self.clients.share_clients(cx, peer, &self.settings, &self.peers, &mut self.transport);
                self.addresses.share_serials(cx, peer, &mut self.transport);
                for (requester, command) in self.commands.stream_ready(cx, peer, &mut self.transport) {
                    self.execute(cx, requester, command);
                }
            }
            Event::Redialled(_) if self.settings.plants.has(Plant::HalfOpenStreamIsKept) => {}
            // Writing finds out whether the link still works.
            Event::Redialled(peer) => _ = self.transport.send(cx, peer, &self.details_message(cx.now)),
            Event::Received(remote, message) => self.message_received(cx, remote, message),
            Event::Undecodable(at, error) => cx.notice(Notice::FrameRefused { node: number(at), at, error }),
            Event::HostChanged => self.changes.record(Changed::STATUS),
            Event::Closed(remote) => self.stream_closed(cx.now, remote),
            Event::Unreadable(remote, sign) => self.sign_received(cx, remote, sign),
            Event::Unreachable(at, since, why) => {
                let (node, at) = (number(at), SocketAddr::new(at, self.settings.endpoint.port()));
                self.alerts.defer_unreachable(cx.now, at, since, why, &self.peers, &self.transport);
                cx.notice(Notice::NodeUnreachable { node, at, since, why });
            }
        }
    }

    fn message_received(&mut self, cx: &mut Context<'_>, remote: IpAddr, message: wire::Message) {
        let from = self.transport.paths().node_at(remote);
        match message {
            wire::Message::Details { details } => {
                if self.peers.get(from).is_some() {
                    self.moves.orders_reported(cx.now, from, &details.orders);
                }
                self.changes.record(self.peers.details_received(cx.now, from, *details));
                self.changes.record(self.maintenance.learn_who_paused(&self.peers));
                self.changes.record(Changed::OFFERS.when(self.addresses.follows_peers()));
                self.alerts.compare_file_of(cx, from, &self.settings, &self.peers);
                self.moves.details_received(cx.now, &overview!(self));
                self.peer_histories.follow(cx, &self.peers);
                self.router_watch.details_received(from, &self.settings, &self.peers);
            }
            wire::Message::Lease { misses_udp, datagram } => {
                self.lease_by_stream(cx, remote, misses_udp, &datagram);
            }
            wire::Message::Command { id, command, expires, by } => {
                self.commands.attributions.remember(Requester::Peer(from, id), by);
                self.command_received(cx, (from, id), command, expires);
            }
            wire::Message::CommandResult { id, error } => {
                self.commands.result_received(cx, from, id, error, &mut self.transport);
            }
            wire::Message::Connections { open, connections } => {
                for connection in connections {
                    self.clients.track_connection(connection, open, &self.addresses);
                }
            }
            wire::Message::Clients { list, replace, opened, closed } => {
                self.clients.clients_received(cx, (from, list), replace, (opened, closed), &self.addresses);
            }
            wire::Message::ClientsOffered { list, digest } => {
                self.clients.clients_offered(cx, from, list, digest, &mut self.transport, &self.addresses);
            }
            wire::Message::ClientsWanted { list } => {
                self.clients.clients_wanted(cx, from, list, &mut self.transport);
            }
            wire::Message::ClientsReset { list } => {
                self.clients.clients_reset(cx, from, list, &mut self.transport);
            }
            wire::Message::Repaired { address, from: before, to, downtime } => {
                if let Some(peer) = self.peers.get(from) {
                    self.moves.repaired(cx.now, (peer.member, address), (before, to), Duration(downtime));
                }
            }
            wire::Message::Serials { serials } => {
                self.moves.serials_reported(
                    cx.now,
                    from,
                    serials.iter().map(|one| (one.address, one.serial)),
                );
                self.changes.record(self.peers.serials_received(from, serials));
            }
            wire::Message::StandbyQuery { id } => {
                let addresses = self.commands.standby_addresses(&overview!(self));
                self.transport.send(cx, from, &wire::Message::StandbyReply { id, addresses });
            }
            wire::Message::StandbyReply { id, addresses } => {
                self.commands.standby_replied(from, id, addresses);
                self.poll_reload(cx);
            }
            wire::Message::Tunnel { bytes } => self.transport.tunnel_received(from, bytes),
            wire::Message::Relay { bytes } => _ = cx.run(Job::Relayed { from, bytes }),
            // The streams have unwrapped it, and no node sends one within another.
            wire::Message::Copy { .. } => {}
        }
    }

    pub(crate) fn lease_by_udp(&mut self, cx: &mut Context<'_>, Datagram { peer, bytes }: &Datagram) {
        let Some((message, counter, fields)) = datagram::split(bytes) else {
            if let Some(sign) = Sign::of_datagram(bytes) {
                self.sign_received(cx, peer.ip(), sign);
            }
            return;
        };
        let Ok(said) = &Message::decode(message) else { return };
        let (remote, from) = (peer.ip(), self.transport.paths().node_at(peer.ip()));
        if self.beacons.ignores(cx.now, from, &said.message, self.quorum.leases()) {
            return;
        }
        self.changes.record(self.peers.heard_by_udp(cx.now, from));
        self.changes.record(self.transport.path_delivered(cx, from, remote, &self.peers));
        if !self.transport.is_ignored(remote, false, bytes, &self.settings) {
            self.lease_received(cx, from, (said, message), counter, fields);
        }
    }

    /// `remote` is the sender's address on the stream's path.
    fn lease_by_stream(&mut self, cx: &mut Context<'_>, remote: IpAddr, misses_udp: bool, bytes: &[u8]) {
        let from = self.transport.paths().node_at(remote);
        let Some((message, counter, fields)) = datagram::split(bytes) else { return };
        let (Ok(said), Some(peer)) = (&Message::decode(message), self.peers.get(from)) else { return };
        if self.beacons.ignores(cx.now, from, &said.message, self.quorum.leases()) {
            return;
        }
        let is_stream_only = peer.path.stream_needed(cx.now, self.pace.timing().lease) == Some(true);
        self.changes.record(self.peers.heard_by_stream(cx, self.settings.socket_of(from), misses_udp));
        // While another path carries datagrams, a stream does not make up for those that this one loses.
        if is_stream_only {
            self.changes.record(self.transport.path_delivered(cx, from, remote, &self.peers));
        }
        if !self.transport.is_ignored(remote, true, bytes, &self.settings) {
            self.lease_received(cx, from, (said, message), counter, fields);
        }
    }

    fn lease_received(
        &mut self,
        cx: &mut Context<'_>,
        from: IpAddr,
        (said, encoded): (&Envelope, &[u8]),
        counter: Option<Counter>,
        fields: &[u8],
    ) {
        let is_known = self.peers.get(from).is_some() || self.settings.config.nodes.contains(&from);
        self.addresses.counter_received(cx.now, counter.filter(|_| is_known));
        let trailer = Trailer::of(fields);
        let says = if let Message::Heartbeat { report, .. } = &said.message {
            advertisement(report.flags, trailer)
        } else {
            Advertisement::default()
        };
        let routing =
            self.quorum.pass_to_membership(cx.now, Incoming { from, envelope: said, advertisement: says });
        // The message may have made this node use another list.
        self.apply_lease_effects(cx);
        let peer = self.peers.message_heard(from);
        if routing == Routing::Consumed {
            return;
        }
        if peer != Some(said.from) || said.voters != self.quorum.list_name() {
            return self.other_list_message(cx, from, said, fields);
        }
        if let Some((of, incarnation)) = said.message.as_death_notice() {
            self.quorum.receive(cx.now, from, said, Trailer::tagged(fields));
            if self.peers.peer_died(cx, of, incarnation, self.quorum.leases()) {
                self.beacons.peer_died(incarnation);
                self.poll_peers(cx);
            }
            return;
        }
        if self.peers.is_from_clone(
            cx.now,
            from,
            (&said.message, trailer),
            self.quorum.me(),
            self.quorum.leases(),
        ) && !clones::DISABLED_BY.into_iter().any(|plant| self.settings.plants.has(plant))
        {
            return;
        }
        if self.peers.is_stale_heartbeat(cx.now, from, &said.message, trailer) {
            return;
        }

        if let Message::Grant { number, incarnation: life, .. } = said.message
            && life == self.quorum.leases().incarnation()
        {
            let Some([refused, taken]) = datagram::refused_and_taken(encoded) else { return };
            if !self.settings.plants.has(Plant::OldSocketsReturn) {
                taken.iter().for_each(|address| self.addresses.address_taken(*address));
            }
            self.quorum.heartbeat_granted(from, number, refused);
            self.peers.measure_round_trip(cx.now, from, number, self.quorum.leases());
            self.addresses.heartbeat_answered(cx.now, said.from, number, counter, self.quorum.leases());
        }
        self.peers.stop_field_received(&said.message, fields);
        if matches!(said.message, Message::Heartbeat { .. })
            && self.beacons.was_partner_cut_off(Trailer::tagged(fields), self.addresses.local())
        {
            self.quorum.leases_mut().ignore_start_order();
        }
        if let Message::Assignment { granted_heartbeat, ref addresses, .. } = said.message {
            self.commands.crossed_moves.assignment_received(granted_heartbeat, addresses);
        }

        self.quorum.receive(cx.now, from, said, Trailer::tagged(fields));
        if let Message::Revocation { node: of, incarnation, .. } = said.message {
            self.revocation_seen(cx, of, incarnation);
        }
        if let Message::Heartbeat { number, requested, ref report, .. } = said.message {
            self.objections = KeptSockets::is_asking(Trailer::tagged(fields))
                .then(|| self.objections_to(from, said.from, report))
                .flatten();
            let changed = self.maintenance.pause_heard(
                cx,
                from,
                Trailer::tagged(fields),
                &self.settings,
                &self.peers,
                &mut self.quorum,
            );
            self.follow_pause(changed);
            // The leases may have the sender's lists from another message.
            let known =
                self.quorum.leases().report_of(said.from).filter(|known| known.digest == report.digest);
            let report = Report { lists: report.lists.clone().or_else(|| known?.lists.clone()), ..*report };
            let wanted = self.heartbeat_received(cx, from, number, &report, fields);
            if !wanted.is_empty() {
                self.moves_replaced(cx, from, said.from, &wanted);
            }
            if self
                .peers
                .get(from)
                .is_some_and(|peer| peer.up && peer.is_newest((report.incarnation, number)))
            {
                self.newest_heartbeat(cx, from, requested, (number, &report, Trailer::tagged(fields)));
            }
        }
    }

    /// The addresses that a peer is about to add again, and whose old sockets it must destroy first.
    #[inline(never)]
    fn objections_to(&self, at: IpAddr, member: Member, report: &Report) -> Option<(u64, Addresses)> {
        let leases = self.quorum.leases();
        let (lists, own) = (leases.lists_of(member, report)?, leases.lists());
        let taken = self.addresses.last_holders().objections((at, lists, report.hears), &own, &self.peers);
        (!taken.is_empty()).then_some((report.incarnation, taken))
    }

    /// Follows a peer's newest heartbeat: its number, its report and its tagged fields.
    fn newest_heartbeat(
        &mut self,
        cx: &mut Context<'_>,
        from: IpAddr,
        requested: Duration,
        said: (u64, &Report, &[u8]),
    ) {
        let (_, report, fields) = said;
        if self.peers.timing_heard(from, requested, Advertised::from_fields(fields)) {
            self.changes.record(self.pace.follow_timing(cx, &self.settings, &self.peers, &mut self.quorum));
        }
        self.changes.record(self.peers.hearing_reported(
            cx.now,
            from,
            report,
            self.quorum.me(),
            self.quorum.leases(),
        ));
        self.beacons.heartbeat(cx.now, from, said, &beacon_parts!(self), &mut self.quorum);
    }

    /// Handles a message from a node that uses another list, and may not be a peer.
    #[inline(never)]
    fn other_list_message(&mut self, cx: &mut Context<'_>, from: IpAddr, said: &Envelope, fields: &[u8]) {
        self.changes.record(self.peers.other_list_heard(cx.now, from, &said.message));
        let member = self.peers.get(from).map(|peer| peer.member);
        if !self.quorum.concerns_own_addresses(&said.message, fields, &self.settings) {
            return;
        }
        let own_list_prevails = self.quorum.membership().prevails_over(cx.now, from, said.voters);
        let foreign = ForeignMessage { from: member, message: &said.message, own_list_prevails };
        if let Some(reply) = self.quorum.handle_foreign_message(cx, from, foreign) {
            self.send_lease_to(cx, from, &reply);
        }
    }

    /// A partner that closes its stream and has sent no heartbeat may be [unreadable](crate::transport::obsolete). A node that
    /// starts stays silent until that would have shown.
    fn stream_closed(&mut self, now: Instant, remote: IpAddr) {
        let Some(peer) = self.peers.get(self.transport.paths().node_at(remote)) else { return };
        let is_unheard_partner = peer.heard.is_none() && self.quorum.leases().partner() == Some(peer.member);
        if is_unheard_partner && now < Instant::START + CTDB_DIALS_WITHIN {
            self.quorum.leases_mut().prolong_silence(now);
        }
    }

    /// A node of a pair serves nothing while its partner is [unreadable](crate::transport::obsolete).
    pub(super) fn avoid_unreadable_partner(&mut self, cx: &mut Context<'_>) {
        let partner = self.quorum.leases().partner().and_then(|partner| self.peers.by_member(partner));
        if let Some((at, peer)) = partner
            && peer.is_unreadable(cx.now)
        {
            self.quorum.stand_back(cx, at);
            self.apply_lease_effects(cx);
        }
    }

    /// Handles something [unreadable](crate::transport::obsolete) from the address `remote`.
    #[cold]
    fn sign_received(&mut self, cx: &mut Context<'_>, remote: IpAddr, sign: Sign) {
        let from = self.transport.paths().node_at(remote);
        if self.peers.sign_heard(cx.now, from, sign) && sign.serves() {
            // It may use another node list, whose majority does not intersect this node's.
            let warning = Message::ServedElsewhere { by_sender: true };
            let foreign = ForeignMessage { from: None, message: &warning, own_list_prevails: false };
            self.quorum.handle_foreign_message(cx, from, foreign);
        }
    }
}
