//! Whether a replica gets this node's vote.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::super::notice::{NoVote, Notice};
use super::super::plant::Plant;
use super::super::rules::{self, Ballot};
use super::super::table::Ix;
use super::super::types::{Epoch, NodeFlags, NodeId};
use super::super::wire::{Kind, Packet};
use super::{Gossip, Out, Todo};

/// A vote of a node that goes on talking while it saves.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct UnsavedVote {
    /// The number of the first save that has it.
    save: u64,
    to: NodeId,
    epoch: Epoch,
    /// Made when the vote was decided: with a later epoch in its header, it would count in a later election.
    packet: Vec<u8>,
}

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
        if self.save_has_failed() && !self.waits_for_disk() {
            return out.notice(Notice::VoteRefused { to, why: NoVote::CannotSave });
        }
        self.last_vote = self.current_epoch;
        if let Some(at) = master {
            self.table.get_mut(at).voted = Some(now);
        }
        if !plants.has(Plant::VoteNotPersisted) {
            self.todo |= Todo::SYNC;
        }
        let (epoch, packet) = (self.current_epoch, self.begin(Kind::AuthAck, 0, 0));
        // Its earlier election is over.
        self.unsaved_votes.retain(|vote| vote.to != to);
        match self.save_in_background() {
            Some(save) => self.unsaved_votes.push(UnsavedVote { save, to, epoch, packet }),
            None => self.send_vote(now, out, by, epoch, packet),
        }
    }

    /// A save has ended: sends the votes that are on disk now, and withholds all if it failed.
    pub(super) fn send_saved_votes(&mut self, now: Instant, out: Out<'_>) {
        for vote in core::mem::take(&mut self.unsaved_votes) {
            let Some(at) = self.table.find(&vote.to).filter(|_| !self.over) else { continue };
            if self.is_saved(vote.save) {
                self.send_vote(now, out, at, vote.epoch, vote.packet);
            } else if self.save_has_failed() {
                out.notice(Notice::VoteRefused { to: vote.to, why: NoVote::CannotSave });
            } else {
                self.unsaved_votes.push(vote);
            }
        }
    }

    fn send_vote(&mut self, now: Instant, out: Out<'_>, at: Ix, epoch: Epoch, packet: Vec<u8>) {
        let node = self.table.get(at);
        let to = node.id;
        out.notice(Notice::VoteGranted { to, epoch });
        match node.inbound.filter(|_| !self.keeps_data() && !self.reaches(now, node)) {
            // Never on both links: Redis counts votes, not voters.
            Some(link) => {
                out.notice(Notice::VoteDetoured { to });
                self.send(link, Kind::AuthAck, packet);
            }
            None => self.send_to(at, Kind::AuthAck, packet),
        }
    }
}
