//! Sending on the bus: headers, messages to one node, broadcasts.

use alloc::vec::Vec;

use standin_base::machine::LinkId;

use super::super::config::Role;
use super::super::table::Ix;
use super::super::types::NodeId;
use super::super::wire::{self, ACCEPTS_LIGHT, Header, Kind, PAUSED};
use super::Gossip;

impl Gossip {
    /// The node whose slots and epoch we tell: our master if we have one, else ourselves.
    pub(in super::super) fn speaks_for(&self) -> Ix {
        self.table.me().replicates().unwrap_or(Ix::ME)
    }

    /// The header of a message, with room for so many bytes behind it.
    pub(in super::super) fn begin(&self, kind: Kind, flags: u8, room: usize) -> Vec<u8> {
        let me = self.table.me();
        let (config_epoch, slots) = self.advertised_claim(self.speaks_for());
        let replica_of = me.master.map(|master| self.table.get(master).id);
        let paused = if self.manual.pauses() { PAUSED } else { 0 };
        let header = Header {
            kind,
            port: self.config.announced_port(),
            plain_port: self.config.announced_plain_port(),
            bus_port: self.config.announced_bus_port(),
            current_epoch: self.current_epoch,
            config_epoch,
            offset: self.offset(),
            sender: me.id,
            replica_of,
            announced_ip: self.config.announce_ip,
            flags: me.flags | ACCEPTS_LIGHT,
            state_ok: self.health.state.is_ok(),
            mflags: [flags | paused, 0, 0],
        };
        let mut out = Vec::with_capacity(wire::HEADER + room);
        wire::begin(&mut out, &header, &slots);
        out
    }

    /// What our headers say of our data: as a master how far they go, as a replica how much of
    /// them we have. A replica without data that may stand says what its master says.
    pub(super) fn offset(&self) -> u64 {
        match (self.config.role, self.table.me().master) {
            (Role::Replica { stands: true }, Some(master)) => self.table.get(master).offset,
            _ => self.data.offset(),
        }
    }

    /// Sends a message on a stream, once this input is over. Nothing goes on one that is not open.
    pub(super) fn send(&mut self, link: LinkId, kind: Kind, mut bytes: Vec<u8>) {
        if self.links.get(link).is_some_and(|link| link.open) {
            wire::finish(&mut bytes);
            self.traffic.count_sent(kind, bytes.len());
            self.staged.push((link, bytes));
        }
    }

    /// Bytes for a stream that is not of the bus.
    pub(in super::super) fn send_bytes(&mut self, link: LinkId, bytes: Vec<u8>) {
        if !bytes.is_empty() {
            self.staged.push((link, bytes));
        }
    }

    /// Ends a stream that is not of the bus, behind what was said on it.
    pub(in super::super) fn close_after_sending(&mut self, link: LinkId) {
        self.staged.push((link, Vec::new()));
    }

    /// Sends to a node on our stream to it; silently nothing if there is none.
    pub(super) fn send_to(&mut self, at: Ix, kind: Kind, bytes: Vec<u8>) {
        if let Some(link) = self.table.get(at).outbound {
            self.send(link, kind, bytes);
        }
    }

    /// All nodes we have a link to, except those in handshake.
    pub(super) fn broadcast_targets(&self) -> Vec<Ix> {
        self.table
            .iter()
            .filter(|&(at, node)| at != Ix::ME && node.has_link() && !node.in_handshake())
            .map(|(at, _)| at)
            .collect()
    }

    /// Sends the same message to all nodes.
    pub(super) fn broadcast(&mut self, kind: Kind, bytes: &[u8]) {
        for at in self.broadcast_targets() {
            self.send_to(at, kind, bytes.to_vec());
        }
    }

    /// Passes a client's message on to all nodes, or to those of our shard. Returns how many bytes that takes.
    pub(in super::super) fn send_publication(
        &mut self,
        sharded: bool,
        channel: &[u8],
        message: &[u8],
    ) -> usize {
        let kind = if sharded { Kind::PublishShard } else { Kind::Publish };
        let head = self.speaks_for();
        let mut audience = self.broadcast_targets();
        audience.retain(|&at| !sharded || at == head || self.table.get(at).master == Some(head));
        let mut spent = 0;
        for at in audience {
            let link = self.table.get(at).outbound.and_then(|link| self.links.get(link));
            let bytes = if link.is_some_and(|link| link.light) {
                wire::begin_light(kind, channel, message)
            } else {
                let mut bytes = self.begin(kind, 0, channel.len() + message.len() + 8);
                wire::push_publish(&mut bytes, channel, message);
                bytes
            };
            spent += bytes.len();
            self.send_to(at, kind, bytes);
        }
        spent
    }

    pub(super) fn broadcast_fail(&mut self, id: NodeId) {
        let mut bytes = self.begin(Kind::Fail, 0, NodeId::LENGTH);
        wire::push_fail(&mut bytes, id);
        self.broadcast(Kind::Fail, &bytes);
    }

    /// Tells a node which other one owns the slots that it claims.
    pub(super) fn send_update(&mut self, to: Ix, about: Ix) {
        let mut bytes = self.begin(Kind::Update, 0, wire::HEADER);
        let (epoch, slots) = self.advertised_claim(about);
        let mut slots = slots.into_owned();
        for slot in self.table.unclaimed.iter() {
            slots.remove(slot);
        }
        wire::push_update(&mut bytes, epoch, self.table.get(about).id, &slots);
        self.send_to(to, Kind::Update, bytes);
    }

    /// A message without a body to a node.
    pub(super) fn send_bare(&mut self, to: Ix, kind: Kind) {
        let bytes = self.begin(kind, 0, 0);
        self.send_to(to, kind, bytes);
    }
}
