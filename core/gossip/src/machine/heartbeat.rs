//! PING, PONG and MEET: which nodes get them, and which others they tell of.

use alloc::vec::Vec;

use standin_base::machine::LinkId;
use standin_base::time::Instant;

use super::super::config::Role;
use super::super::notice::Notice;
use super::super::table::{AT_ONCE, Ix, Marks, PacketFields, When};
use super::super::types::NodeFlags;
use super::super::wire::{self, Kind};
use super::{Gossip, Out};

/// Nodes that a message tells of at least, if there are as many.
const LEAST: usize = 3;
/// Forgotten nodes that a message tells of at most.
pub(super) const FORGOTTEN_TOLD: usize = 1_000;

impl Gossip {
    /// The first word on a stream of ours that has opened.
    pub(super) fn greet(&mut self, now: Instant, out: Out<'_>, link: LinkId, at: Ix) {
        let mut node = self.table.get_mut(at);
        let waiting = node.ping_sent;
        let meet = node.flags.contains(NodeFlags::MEET);
        node.flags.remove(NodeFlags::MEET);
        let id = node.id;
        let in_handshake = node.in_handshake();
        drop(node);
        if self.is_sparing() && !in_handshake && !meet && waiting.is_never() {
            self.greet_briefly(now, link, at);
        } else {
            self.ping(now, at, if meet { Kind::Meet } else { Kind::Ping });
        }
        if !waiting.is_never() {
            self.table.get_mut(at).ping_sent = waiting;
        }
        if !in_handshake {
            out.notice(Notice::Connected { id });
        }
    }

    /// Redis pings, full of gossip, and is answered so: a thousand times for each node that starts. In a large
    /// cluster ours is a ping without gossip; where the other has dialled us at the address we dial from, and so
    /// knows it, not even that.
    fn greet_briefly(&mut self, now: Instant, link: LinkId, at: Ix) {
        let local = |link| self.links.get(link).and_then(|known| known.local);
        let knows_us = self.table.get(at).inbound.is_some_and(|theirs| local(theirs) == local(link));
        let kind = if knows_us { Kind::Pong } else { Kind::Ping };
        if !knows_us {
            self.table.get_mut(at).ping_sent = now.into();
        }
        let hello = self.message_about(now, &[], kind, Some(at));
        self.send(link, kind, hello);
    }

    /// PING, MEET or an unasked PONG to a node. A ping begins to wait for its answer, even where
    /// the stream is not open yet.
    pub(super) fn ping(&mut self, now: Instant, at: Ix, kind: Kind) {
        let Some(link) = self.table.get(at).outbound else { return };
        if kind == Kind::Ping {
            self.table.get_mut(at).ping_sent = now.into();
        }
        if self.links.get(link).is_some_and(|link| link.open) {
            let bytes = self.gossip_message(now, kind, Some(at));
            self.send(link, kind, bytes);
        }
    }

    /// Sends an unasked PONG to all nodes, each with gossip of its own.
    pub(super) fn broadcast_pong(&mut self, now: Instant) {
        for at in self.broadcast_targets() {
            self.ping(now, at, Kind::Pong);
        }
    }

    /// An unasked PONG to the other replicas of our master.
    pub(super) fn pong_siblings(&mut self, now: Instant) {
        let Some(master) = self.table.me().master else { return };
        for at in self.broadcast_targets() {
            if self.table.get(at).master == Some(master) {
                self.ping(now, at, Kind::Pong);
            }
        }
    }

    /// A PING, PONG or MEET: a tenth of the nodes, at least three, and all those in PFAIL.
    pub(super) fn gossip_message(&mut self, now: Instant, kind: Kind, to: Option<Ix>) -> Vec<u8> {
        let mut chosen = core::mem::take(&mut self.chosen);
        self.choose_entries(&mut chosen);
        let bytes = self.message_about(now, &chosen, kind, to);
        self.chosen = chosen;
        bytes
    }

    /// A PING, PONG or MEET to this node, if we know it, that tells of these.
    pub(super) fn message_about(&self, now: Instant, chosen: &[Ix], kind: Kind, to: Option<Ix>) -> Vec<u8> {
        let mut bytes = self.begin(kind, 0, chosen.len() * wire::ENTRY + 128);
        // An observer does not say which nodes it cannot reach: only members report failures.
        let observes = self.config.role == Role::Observer;
        let hidden = if observes { NodeFlags::PFAIL | NodeFlags::FAIL } else { NodeFlags::empty() };
        let seconds = |at: When| at.get().map_or(0, |at| self.wall.seconds(at));
        self.table.tell(chosen, hidden, seconds, &mut bytes);
        wire::count_entries(&mut bytes);
        wire::accept_extensions(&mut bytes);
        if let Some(hostname) = &self.table.me().hostname {
            wire::push_hostname(&mut bytes, hostname);
        }
        if to.is_some_and(|to| self.table.get(to).takes_extensions) {
            // A replica is of its master's shard. Redis 7.2 does not start again from a file in which the two
            // differ, and makes up an id for a master that tells none.
            if let Some(shard_id) = &self.table.get(self.speaks_for()).shard_id {
                wire::push_shard_id(&mut bytes, **shard_id);
            }
            if let Some(zone) = &self.config.zone {
                wire::push_zone(&mut bytes, zone);
            }
            // Rounded down: else two nodes could remind each other for ever.
            let forgotten = self.blacklist.iter().map(|(&id, until)| (id, until.since(now).as_secs()));
            for (id, seconds) in forgotten.filter(|&(_, left)| left > 0).take(FORGOTTEN_TOLD) {
                wire::push_forgotten(&mut bytes, id, seconds);
            }
        }
        bytes
    }

    /// The nodes that the next message tells of: those drawn at random, in a large cluster only the
    /// least of them and the latest news.
    fn choose_entries(&mut self, chosen: &mut Vec<Ix>) {
        chosen.clear();
        let mut named = core::mem::take(&mut self.named);
        named.clear();
        named.grow(self.table.places_ever());
        let known = self.table.len();
        let mut fresh = known.saturating_sub(2);
        let wanted = LEAST.max(known / 10).min(fresh);
        let mut left = if self.is_sparing() { LEAST.min(wanted) } else { wanted };
        let mut draws = 3 * left;
        let mut drawn = [(Ix::ME, PacketFields::EMPTY); AT_ONCE];
        while draws > 0 && fresh > 0 && left > 0 {
            // No more than are needed in any case: each draw fills a place at most.
            let some = &mut drawn[..left.min(fresh).min(draws).min(AT_ONCE)];
            self.table.draw_each(&mut self.rng.gossip, some);
            draws -= some.len();
            for &(at, glance) in some.iter() {
                let (flags, linked) = (glance.flags, glance.marks.contains(Marks::LINKED));
                if at == Ix::ME || flags.contains(NodeFlags::PFAIL) {
                    continue;
                }
                let unknown = flags.intersects(NodeFlags::HANDSHAKE | NodeFlags::NOADDR);
                if unknown || !linked && self.table.get(at).slots().is_empty() {
                    fresh -= 1;
                    continue;
                }
                if !named.put(at.number()) {
                    chosen.push(at);
                    fresh -= 1;
                    left -= 1;
                }
            }
        }
        if self.is_sparing() {
            self.choose_news(wanted, &mut named, chosen);
        }
        self.named = named;
        // An observer reports no failures, as above.
        if self.config.role != Role::Observer {
            let suspected = |at: &&Ix| {
                let node = self.table.get(**at);
                node.flags.contains(NodeFlags::PFAIL) && node.is_gossipable()
            };
            let told = self.suspects.iter().filter(suspected).take(self.suspects_seen);
            chosen.extend(told);
        }
    }
}
