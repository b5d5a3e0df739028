//! Contact with a *rival*: a second cluster for the same addresses, which hosts without a stored list may found.
//!
//! The two clusters have their own majorities, so their leases cannot keep them apart. The rules here end such a split
//! brain once the clusters hear each other, or keep the second one from being founded. The older cluster prevails, since
//! it has the clients.
//!
//! The contact may be one-sided, because a host sends heartbeats only to the nodes of its own list. Then the node that
//! receives them decides, and their sender obeys in [`Leases::handle_foreign`].
//!
//! `Membership::receive` calls `answer_rival` for a heartbeat under another list that does not show this node's cluster. The
//! cluster machine calls `prevails_over` (`node/receiving.rs`), and passes the result to `handle_foreign`.
//!
//! A heartbeat has only the *name* of its sender's list, a digest, and `founded`: when its cluster was founded, or
//! `NO_IDENTITY`. `self.name` and `self.founded()` are this node's. The *generation* of a list grows with each forced quorum.
//!
//! This file changes no state. Both sides must rank two clusters alike, or else both could keep an address.

use alloc::vec::Vec;
use core::cmp::Reverse;
use core::net::IpAddr;

use standin_base::time::Instant;

use super::heartbeats::Peer;
use super::{Membership, NO_IDENTITY};
use crate::message::{Message, Report};
use crate::{Effect, Leases};

/// Decides between two clusters that hold the same address: the greater one prevails. The fields are compared in order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Precedence {
    has_identity: bool,
    /// The earlier founding prevails.
    founded: Reverse<u64>,
    /// Only breaks ties.
    list_name: u64,
}

impl Precedence {
    const fn new(founded: u64, list_name: u64) -> Self {
        Self { has_identity: founded != NO_IDENTITY, founded: Reverse(founded), list_name }
    }
}

impl Membership {
    /// Whether this node keeps an address that it holds together with `other`, whose message has just been
    /// [received](Self::receive) under the list named `name`.
    #[must_use]
    pub fn prevails_over(&self, now: Instant, other: IpAddr, name: u64) -> bool {
        // Without a heartbeat under that list, this node cannot compare the clusters, and leaves the decision to the other.
        let Some(rival) = self.peer_or_stranger(now, other).filter(|peer| peer.list_name == name) else {
            return false;
        };

        // Within a cluster the latest forced quorum prevails: the other side is about to adopt it.
        let is_same_cluster = rival.advertisement.founded == self.founded();
        if is_same_cluster && rival.generation != self.list.generation() {
            return self.list.generation() > rival.generation;
        }

        Precedence::new(self.founded(), self.name) > Precedence::new(rival.advertisement.founded, name)
    }

    /// Answers the heartbeat of another cluster's host that the list does not name. This node speaks for its whole
    /// cluster, because it may be the only one that hears that host.
    pub(super) fn answer_rival(
        &self,
        now: Instant,
        from: IpAddr,
        sender: &Peer,
        report: &Report,
        leases: &Leases,
        out: &mut Vec<Effect>,
    ) {
        let is_in_cluster = self.founded() != NO_IDENTITY && !self.is_removed();
        let is_rival = sender.advertisement.founded != self.founded() && self.list.find(from).is_none();
        if !is_in_cluster || !is_rival {
            return;
        }

        // The leases handle a conflict over this node's own addresses. This one is over those of its peers.
        let rival_addresses = &report.lists().holds;
        let heard_within = leases.timing.lease;
        if leases.peers.any_holds(now, heard_within, rival_addresses) {
            if self.prevails_over(now, from, sender.list_name) {
                // `Revoked` tells the rival host to give up its lease and its addresses.
                out.push(Effect::SendToAddress(from, Message::Revoked { incarnation: report.incarnation }));
            }
            return;
        }

        // This cluster serves, or will once its nodes have started. The sender must not found another meanwhile. A node
        // that itself defers to a foreign list cannot claim that.
        let sender_has_no_cluster = !sender.advertisement.has_identity();
        if sender_has_no_cluster && self.hears_own_majority(now) && !leases.defers_to_foreign_list(now) {
            // This warning keeps the sender from granting and voting for a while.
            out.push(Effect::SendToAddress(from, Message::ServedElsewhere { by_sender: true }));
        }
    }

    /// Whether a majority of the voters, counting this node, runs with this node's list and is willing to vote.
    pub(super) fn hears_own_majority(&self, now: Instant) -> bool {
        let present =
            self.list.voter_addresses().filter(|voter| *voter == self.me || self.will_vote(now, *voter));
        present.count() >= self.list.majority()
    }

    fn will_vote(&self, now: Instant, voter: IpAddr) -> bool {
        self.peer_with_same_list(now, voter).is_some_and(|peer| !peer.advertisement.abstains)
    }
}
