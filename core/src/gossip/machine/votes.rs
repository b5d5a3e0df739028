//! Whether a replica gets this node's vote.

use super::super::notice::{NoVote, Notice};
use super::super::plant::Plant;
use super::super::rules::{self, Ballot};
use super::super::table::Ix;
use super::super::types::{Epoch, NodeFlags};
use super::super::wire::{Kind, Packet};
use super::{Gossip, Out, Todo};
use crate::time::Instant;

impl Gossip {
    /// A replica asks for our vote.
    pub(super) fn receive_vote_request(&mut self, now: Instant, out: Out<'_>, by: Ix, packet: &Packet<'_>) {
        if !self.table.me().is_owner() {
            return;
        }
        let node = self.table.get(by);
        let master = node.replicates();
        let plants = self.config.plants;
        let newer = self.later_owners(packet).next();
        let ballot = Ballot {
            asked_in: packet.current_epoch,
            current: self.current_epoch,
            last_vote: if plants.has(Plant::VotesTwice) { Epoch(0) } else { self.last_vote },
            is_replica: master.is_some(),
            master_failed: master.is_some_and(|at| self.table.get(at).flags.contains(NodeFlags::FAIL)),
            forced: packet.force_ack(),
            // One vote an epoch is what safety takes. The pause of Redis up to 8 only delays an election that has to
            // be held again; Valkey makes none either.
            since_last: None,
            node_timeout: self.config.node_timeout,
            slots_fresh: newer.is_none(),
        };
        let to = node.id;
        if let Err(why) = rules::vote(&ballot) {
            out.notice(Notice::VoteRefused { to, why });
            // A replica that is behind is told, or it would be refused for ever: it may have missed that its
            // master took a new epoch, and no other node tells it once that master is gone.
            if let Some(owner) = newer.filter(|_| why == NoVote::StaleSlots) {
                self.send_update(by, owner);
            }
            return;
        }
        self.last_vote = self.current_epoch;
        if let Some(at) = master {
            self.table.get_mut(at).voted = Some(now);
        }
        out.notice(Notice::VoteGranted { to, epoch: self.current_epoch });
        if !plants.has(Plant::VoteNotPersisted) {
            self.todo |= Todo::SYNC;
        }
        let node = self.table.get(by);
        match node.inbound.filter(|_| !self.keeps_data() && !self.reaches(now, node)) {
            // Never on both links: Redis counts votes, not voters.
            Some(link) => {
                out.notice(Notice::VoteDetoured { to });
                self.send(link, Kind::AuthAck, self.begin(Kind::AuthAck, 0, 0));
            }
            None => self.send_bare(by, Kind::AuthAck),
        }
    }
}
