//! One packet, in Redis' order: liveness, epochs, greeting, handshake, role, slots, gossip.

use standin_base::machine::LinkId;
use standin_base::time::Instant;

use super::super::notice::{Notice, PacketProblem, UnknownFeature};
use super::super::plant::Plant;
use super::super::table::Ix;
use super::super::types::NodeFlags;
use super::super::wire::{self, ACCEPTS_LIGHT, Body, ClientAddress, Extensions, Kind, Packet, PacketError};
use super::{Gossip, Out, Todo};

/// Where a packet came in.
#[derive(Clone, Copy, Debug)]
struct PacketSource {
    link: LinkId,
    inbound: bool,
    /// The node the stream is bound to.
    bound: Option<Ix>,
}

/// A message that another node has us pass on to the subscribers among our clients.
#[derive(Clone, Copy, Debug)]
pub(super) struct Publication<'f> {
    pub(super) sharded: bool,
    pub(super) channel: &'f [u8],
    pub(super) message: &'f [u8],
}

impl Gossip {
    /// Takes a packet in. Returns what is for clients.
    pub(super) fn receive_packet<'f>(
        &mut self,
        now: Instant,
        out: Out<'_>,
        link: LinkId,
        frame: &'f [u8],
    ) -> Option<Publication<'f>> {
        if let Some(kind) = wire::light_kind(frame) {
            return self.receive_light(now, out, link, kind, frame);
        }
        if let Some(kind) = Packet::kind_of(frame) {
            self.traffic.count_received(kind);
        }
        let packet = Packet::read(frame).inspect_err(|why| self.refused(out, link, why)).ok()?;
        let known = self.links.get(link)?;
        let way = PacketSource { link, inbound: known.inbound, bound: known.node };
        let sender = match way.bound.filter(|&at| !self.table.get(at).in_handshake()) {
            Some(at) => Some(at),
            None => packet.sender.and_then(|id| self.table.find(&id)),
        };
        if sender == Some(Ix::ME) && !self.is_greeting(way) {
            if way.inbound && matches!(packet.kind, Ok(Kind::Ping | Kind::Meet)) {
                // We were told to meet ourselves: the answer ends it.
                let pong = self.gossip_message(now, Kind::Pong, None);
                self.send(way.link, Kind::Pong, pong);
            } else {
                out.notice(Notice::PacketRefused { of: packet.sender, why: PacketProblem::FromMyself });
            }
            return None;
        }
        if let Some(at) = sender
            && at != Ix::ME
        {
            if way.inbound && way.bound.is_none() {
                self.bind_inbound(now, out, link, at);
            }
            // Redis takes whatever comes on a node's stream for its own, even the epochs of another node at
            // its address now: a node that missed a slot move would never learn of it.
            if packet.sender.is_none_or(|id| id == self.table.get(at).id) {
                self.table.get_mut(at).data_received = now.into();
                if !self.table.get(at).in_handshake() {
                    self.learn(out, at, &packet);
                }
            }
        }
        match (packet.body, sender.filter(|&at| at != Ix::ME)) {
            (Body::Gossip { .. }, _) => self.receive_heartbeat(now, out, way, sender, &packet),
            (Body::Unknown(number), Some(by)) => self.is_newer(out, by, UnknownFeature::Packet(number)),
            (Body::Unknown(number), None) => {
                out.notice(Notice::PacketRefused { of: packet.sender, why: PacketProblem::Type(number) });
            }
            // All else counts only if another known node says it.
            (_, None) => {}
            (Body::Fail(id), Some(by)) => self.receive_fail(now, out, self.table.find(&id?)?, by),
            (Body::Publish { channel, message }, _) => {
                let sharded = packet.kind == Ok(Kind::PublishShard);
                return Some(Publication { sharded, channel, message });
            }
            (Body::AuthRequest, Some(by)) => self.receive_vote_request(now, out, by, &packet),
            (Body::AuthAck, Some(by)) => self.receive_vote(out, by, packet.current_epoch),
            (Body::Update { config_epoch, id, slots }, _) => match self.table.find(&id?) {
                Some(owner) => self.receive_update(out, owner, config_epoch, slots),
                None => self.claimed_by_stranger(now, slots),
            },
            (Body::MfStart, Some(by)) => self.receive_mfstart(now, out, link, by),
            // Modules live in real nodes only.
            (Body::Module { .. }, _) => {}
        }
        None
    }

    /// A published message with the light header. It counts only on the connection of a known node.
    fn receive_light<'f>(
        &mut self,
        now: Instant,
        out: Out<'_>,
        link: LinkId,
        kind: Kind,
        frame: &'f [u8],
    ) -> Option<Publication<'f>> {
        self.traffic.count_received(kind);
        let body = wire::read_light(kind, frame).inspect_err(|why| self.refused(out, link, why)).ok()?;
        let sender = self.links.get(link)?.node.filter(|&at| !self.table.get(at).in_handshake())?;
        self.table.get_mut(sender).data_received = now.into();
        let Body::Publish { channel, message } = body else { return None };
        Some(Publication { sharded: kind == Kind::PublishShard, channel, message })
    }

    fn refused(&self, out: Out<'_>, link: LinkId, refused: &PacketError) {
        let of = self.links.get(link).and_then(|link| link.node).map(|at| self.table.get(at).id);
        let why = match refused {
            PacketError::Silent => PacketProblem::Version,
            PacketError::BadExtension { .. } => PacketProblem::Extension,
            PacketError::Cut { .. } | PacketError::GossipBeyondEnd { .. } | PacketError::Length { .. } => {
                PacketProblem::Length
            }
        };
        out.notice(Notice::PacketRefused { of, why });
    }

    /// Whether a stream of ours still waits for the name of the node that answers on it.
    fn is_greeting(&self, way: PacketSource) -> bool {
        !way.inbound && way.bound.is_some_and(|at| self.table.get(at).in_handshake())
    }

    /// What any packet of a known sender tells: epochs and its offset.
    fn learn(&mut self, out: Out<'_>, at: Ix, packet: &Packet<'_>) {
        let of = self.table.get(at).id;
        if packet.current_epoch > self.current_epoch {
            self.current_epoch = packet.current_epoch;
            out.notice(Notice::EpochLearnt { epoch: packet.current_epoch, of });
        }
        let mut node = self.table.get_mut(at);
        if packet.config_epoch > node.epoch {
            node.epoch = packet.config_epoch;
            self.todo |= Todo::SYNC;
        }
        node.offset = packet.offset;
        drop(node);
        self.learn_manual_offset(at, packet);
    }

    /// PING, PONG or MEET.
    fn receive_heartbeat(
        &mut self,
        now: Instant,
        out: Out<'_>,
        way: PacketSource,
        sender: Option<Ix>,
        packet: &Packet<'_>,
    ) {
        let Body::Gossip { entries, extensions } = packet.body else { return };
        let kind = packet.kind.unwrap_or(Kind::Ping);
        if kind != Kind::Pong {
            self.learn_own_address(now, out, way.link, kind);
            if kind == Kind::Meet && sender.is_none() {
                self.receive_meet(now, out, way.link, packet);
            } else if sender.is_none() {
                self.pinged_by_stranger();
            }
            let greets = self.is_sparing() && entries.is_empty();
            let pong = match greets {
                true => self.message_about(now, &[], Kind::Pong, sender),
                false => self.gossip_message(now, Kind::Pong, sender),
            };
            self.send(way.link, Kind::Pong, pong);
        }
        if !way.inbound
            && let Some(at) = way.bound
            && !self.check_identity(now, out, at, sender, packet)
        {
            return;
        }
        // A node that has just been recognised counts as unknown until its next packet.
        let Some(at) = sender.filter(|&at| at != Ix::ME) else {
            if self.config.plants.has(Plant::StrangerBelieved) {
                entries.iter().for_each(|entry| self.add_from_gossip(now, out, Ix::ME, &entry));
            }
            return;
        };
        let no_failover = packet.flags.contains(NodeFlags::NOFAILOVER);
        self.table.get_mut(at).flags.set(NodeFlags::NOFAILOVER, no_failover);
        if kind == Kind::Ping && way.inbound && !self.table.get(at).in_handshake() {
            self.follow_address(now, out, way.link, at, packet);
        }
        if kind == Kind::Pong && !way.inbound {
            self.answered(now, out, at);
            // Valkey closes a connection on which a light header arrives before it knows the sender. It does know us
            // once it has connected to us and answered on this connection.
            let light = packet.flags.contains(ACCEPTS_LIGHT) && self.table.get(at).inbound.is_some();
            if let Some(link) = self.links.get_mut(way.link) {
                link.light = light;
            }
        }
        self.learn_role(out, at, packet);
        self.receive_slot_claim(out, at, packet);
        self.resolve_epoch_collision(out, at, packet);
        // A node that is to be forgotten is no reporter of what the same packet tells.
        for (id, seconds) in extensions.forgotten() {
            self.receive_forget(now, out, at, &id, seconds);
        }
        self.receive_gossip(now, out, at, entries);
        self.learn_extensions(at, packet, &extensions);
        self.look_for_newer(out, at, packet, &extensions);
    }

    /// What a sender tells of itself beyond the header.
    fn learn_extensions(&mut self, at: Ix, packet: &Packet<'_>, extensions: &Extensions<'_>) {
        let hostname = extensions.hostname();
        let shard_id = extensions.shard_id();
        let mut node = self.table.get_mut(at);
        node.takes_extensions = packet.takes_extensions();
        if node.hostname.as_deref() != hostname {
            node.hostname = hostname.map(Into::into);
            self.todo |= Todo::SAVE;
        }
        if node.zone.as_deref() != extensions.zone() {
            node.zone = extensions.zone().map(Into::into);
        }
        let for_clients = extensions.client_address();
        if node.for_clients.as_deref().copied().unwrap_or_default() != for_clients {
            let told = for_clients != ClientAddress::default();
            node.for_clients = told.then(|| for_clients.into());
            self.todo |= Todo::SAVE;
        }
        // Not told before it knows that we take it. It tells it all the time then: nothing to save for.
        if shard_id.is_some() && node.shard_id.as_deref() != shard_id.as_ref() {
            node.shard_id = shard_id.map(Into::into);
        }
    }
}
