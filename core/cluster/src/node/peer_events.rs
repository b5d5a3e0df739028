//! What follows when other nodes join, report, fall silent or leave.

use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::time::{Duration, Instant};
use standin_leases::Plant;
use standin_leases::message::{Lists, Report};
use standin_leases::timing::peer_silence;

use super::Node;
use crate::context::Context;
use crate::heartbeat::{FlagsCause, Trailer};
use crate::host::Job;
use crate::notice::Notice;
use crate::streams::Event;
use crate::wire::Message;

impl Node {
    /// Follows the list of nodes, if the membership uses another than before.
    pub(super) fn follow_node_list(&mut self, cx: &mut Context<'_>) {
        if !self.quorum.membership.take_changed() {
            return;
        }
        let (own, membership) = (self.endpoint.ip(), &self.quorum.membership);
        let list = Some(membership.list()).filter(|_| !membership.is_removed());
        let (added, removed) = self.peers.follow(cx.now, own, list);
        match list {
            None => cx.notice(Notice::LeftCluster),
            // The first list is no change.
            Some(list) if self.revision > 0 && (added > 0 || !removed.is_empty()) => {
                cx.notice(Notice::NodesChanged {
                    count: list.iter().count() as u32,
                    added,
                    removed: removed.len() as u32,
                });
            }
            Some(_) => {}
        }
        self.quorum.me = membership.list().find(own).expect("a node only uses lists that name it");
        self.quorum.list_name = membership.list().name();
        self.moves.renumber(membership.list());
        self.follow_forced_list(cx);
        self.update_paths(cx);
        self.assignment.invalidate();
        self.revision += 1;
        for peer in removed {
            self.peer_lists_changed(cx, peer.member, &peer.lists, &Lists::default());
        }
    }

    pub(super) fn update_streams(&mut self, cx: &mut Context<'_>) {
        self.paths_revision += 1;
        let ends = |peer| {
            let additional = self.paths.additional_to(peer).iter().map(|path| (path.local, path.remote));
            (peer, [(self.endpoint.ip(), peer)].into_iter().chain(additional).collect())
        };
        let peers = self.peers.iter().filter(|(_, peer)| !peer.excluded).map(|(address, _)| ends(address));
        self.streams.set_peers(cx, &peers.collect());
    }

    /// Takes in a peer's heartbeat that names this node's list.
    pub(super) fn heartbeat_received(
        &mut self,
        cx: &mut Context<'_>,
        at: IpAddr,
        number: u64,
        report: &Report,
        trailer: Option<Trailer>,
    ) {
        let Some(peer) = self.peers.get_mut(at) else { return };
        let (incarnation, heard) = (peer.incarnation(), peer.heard);
        let is_consecutive = peer.is_newest((report.life, number.wrapping_sub(1))) && !peer.lists_outdated;
        let Some(update) = peer.heartbeat(cx.now, number, report, trailer) else { return };
        let (member, node, state) = (peer.member, peer.member.0, peer.state);
        let lists = update.lists_before.map(|before| (before, peer.lists.clone()));
        self.watch_for_loss(at, report, trailer.is_some());
        if update.returned {
            self.streams.peer_returned(cx.now, at);
            self.reclaim_clients(cx, member);
        }
        if update.is_first && !self.plants.has(Plant::HalfOpenStreamIsKept) {
            self.streams.peer_appeared(cx, at);
        }
        if update.restarted && !self.plants.has(Plant::HalfOpenStreamIsKept) {
            // After a reboot the stream is open on this side only. Writing finds that out before a command is lost.
            self.streams.send(cx, at, &Message::Details { details: self.details(cx.now).into() });
        }
        if !update.was_up {
            let (up, all) = self.peers.counts();
            cx.notice(Notice::NodeUp { node, at, up, all });
        }
        let (from, to) = (update.state_before.flags, state.flags);
        if from != to {
            cx.notice(Notice::FlagsChanged { node, at, from, to, cause: FlagsCause::Itself });
        }
        if to.is_empty() && (from != to || update.returned) {
            self.moves.node_eligible(cx.now, member);
        }
        if state.cluster_started {
            self.assignment.set_cluster_started();
        }
        if let Some(millionths) = update.clock_apart.filter(|_| !self.plants.has(Plant::ClocksAreNotCompared))
        {
            cx.notice(Notice::ClockApart { node, at, millionths });
        }
        if update.returned || update.lease_changed || update.state_before != state || lists.is_some() {
            self.revision += 1;
        }
        if let Some(heard) = heard.filter(|_| incarnation != report.life) {
            self.peer_lease_ended(cx.now, member, heard, update.restarted);
        }
        self.partner_heard(cx, at, update.returned, lists.as_ref().map(|(before, _)| &**before));
        if let Some((before, after)) = lists {
            if !is_consecutive && incarnation == report.life && !self.plants.has(Plant::OutdatedReportIsAMove)
            {
                self.report_overtaken(cx.now, member, &before, &after);
            }
            self.peer_lists_changed(cx, member, &before, &after);
        }
    }

    /// Finds the peers that have fallen silent, and those of an obsolete release.
    pub(super) fn poll_peers(&mut self, cx: &mut Context<'_>) {
        let (now, timeout) = (cx.now, self.quorum.leases.peer_timeout());
        let (mut lost, mut exclusions_changed) = (Vec::new(), false);
        self.clock.peer_timeout = Instant::NEVER;
        for (at, peer) in self.peers.iter_mut() {
            let timeout = peer_silence(timeout, peer.requested);
            match peer.heard.filter(|_| peer.up).map(|heard| (heard + timeout).max(self.clock.grace_ends)) {
                Some(deadline) if now >= deadline || peer.is_dead() => {
                    lost.push((at, peer.member, peer.has_stopped(), peer.lose()));
                }
                Some(deadline) => self.clock.peer_timeout = self.clock.peer_timeout.min(deadline),
                None => {}
            }
            if peer.excluded != peer.is_obsolete(now) {
                (peer.excluded, exclusions_changed) = (!peer.excluded, true);
                if peer.excluded {
                    cx.notice(Notice::ObsoleteVersion { at });
                }
            }
        }
        if exclusions_changed {
            self.update_streams(cx);
            self.revision += 1;
        }
        for (at, member, has_stopped, lists) in lost {
            let (up, all) = self.peers.counts();
            let node = member.0;
            cx.notice(match has_stopped {
                true => Notice::NodeStopped { node, at, up, all },
                false => Notice::NodeDown { node, at, up, all },
            });
            self.streams.peer_lost(cx, at);
            self.forget_losses_if_cut_off(cx, at);
            self.revision += 1;
            self.peer_lists_changed(cx, member, &lists, &Lists::default());
        }
    }

    pub(super) fn stream_event(&mut self, cx: &mut Context<'_>, event: Event) {
        let number = |at| self.peers.get(self.paths.node_at(at)).map_or(u32::MAX, |peer| peer.member.0);
        match event {
            Event::Ready(peer) => {
                self.streams.send(cx, peer, &Message::Details { details: self.details(cx.now).into() });
                let all = self.local.held().map(|place| self.connections.of(place.address));
                for connections in all.filter(|connections| !connections.is_empty()) {
                    self.streams.send(cx, peer, &Message::Connections { open: true, connections });
                }
                self.share_clients(cx, peer);
                self.share_serials(cx, peer);
            }
            Event::Received(remote, message) => self.message_received(cx, remote, message),
            Event::Undecodable(at, error) => cx.notice(Notice::FrameRefused { node: number(at), at, error }),
            Event::Unreachable(at, since, why) => {
                let (node, at) = (number(at), SocketAddr::new(at, self.endpoint.port()));
                self.defer_unreachable(cx.now, at, since, why);
                cx.notice(Notice::NodeUnreachable { node, at, since, why });
            }
        }
    }

    fn message_received(&mut self, cx: &mut Context<'_>, remote: IpAddr, message: Message) {
        let from = self.paths.node_at(remote);
        match message {
            Message::Details { details } => {
                let details = *details;
                if let Some(peer) = self.peers.get_mut(from) {
                    peer.details = Some((details, cx.now));
                    self.revision += 1;
                }
                self.compare_file_of(cx, from);
            }
            Message::Lease { misses_udp, datagram } => {
                self.lease_by_stream(cx, remote, misses_udp, &datagram);
            }
            Message::Command { id, command } => self.command_received(cx, from, id, command),
            Message::CommandResult { id, error } => self.result_received(cx, from, id, error),
            Message::Connections { open, connections } => {
                for connection in connections {
                    self.track_connection(connection, open);
                }
            }
            Message::Clients { list, replace, opened, closed } => {
                self.clients_received(cx, (from, list), replace, (opened, closed));
            }
            Message::ClientsOffered { list, digest } => self.clients_offered(cx, from, list, digest),
            Message::ClientsWanted { list } => self.clients_wanted(cx, from, list),
            Message::ClientsReset { list } => self.clients_reset(cx, from, list),
            Message::Repaired { address, from: before, to, downtime } => {
                if let Some(peer) = self.peers.get(from) {
                    self.moves.repaired(cx.now, (peer.member, address), (before, to), Duration(downtime));
                }
            }
            Message::Serials { serials } => self.serials_received(from, serials),
            Message::Tunnel { bytes } => self.tunneled.push((from, bytes)),
            Message::Relay { bytes } => _ = cx.run(Job::Relayed { from, bytes }),
            // The streams have unwrapped it, and no node sends one within another.
            Message::Copy { .. } => {}
        }
    }

    pub(super) fn relay(&mut self, cx: &mut Context<'_>, to: IpAddr, bytes: Vec<u8>) {
        self.streams.send(cx, to, &Message::Relay { bytes });
    }

    pub(crate) fn last_heard(&self) -> impl Iterator<Item = (IpAddr, Instant)> {
        self.peers.iter().filter_map(|(address, peer)| Some((address, peer.heard?)))
    }

    pub(crate) fn send_tunnel(&mut self, cx: &mut Context<'_>, to: IpAddr, bytes: Vec<u8>) -> bool {
        self.streams.send(cx, to, &Message::Tunnel { bytes })
    }
}
