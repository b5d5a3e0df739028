//! The lists of the file's other nodes, which an operator needs to see before forcing a quorum.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::{Membership, PEER_TIMEOUT, Peer};
use crate::message::Message;
use crate::node_list::NodeList;
use crate::{Effect, Leases};

/// Well within the time for which an answer counts.
const ASK_INTERVAL: Duration = Duration::from_millis(400);

impl Membership {
    /// This node and each configured one whose list is known, with that list and whether the node is active.
    pub fn known_lists<'m>(
        &'m self,
        now: Instant,
        leases: &Leases,
    ) -> impl Iterator<Item = (IpAddr, &'m NodeList, bool)> + use<'m> {
        let others = self.configured.iter().filter(|node| **node != self.me).filter_map(move |&node| {
            let peer = self.peer(now, node);
            let list = match peer {
                Some(peer) if peer.list == self.name => &self.list,
                _ => &self.received.get(&node)?.0,
            };
            Some((node, list, peer.is_some_and(Peer::is_active) || self.says_it_is_active(now, node)))
        });
        [(self.me, self.latest(), leases.is_active(now))].into_iter().chain(others)
    }

    /// Whether a node has lately answered this one that it is active.
    pub(super) fn says_it_is_active(&self, now: Instant, node: IpAddr) -> bool {
        self.active_elsewhere.get(&node).is_some_and(|at| now.since(*at) < PEER_TIMEOUT)
    }

    /// Without a quorum, sends the list to the configured nodes that get no heartbeats from this one, and to the voters
    /// that have removed it. They answer with theirs.
    pub(super) fn ask_for_lists(&mut self, now: Instant, leases: &Leases, out: &mut Vec<Effect>) {
        if now.since(self.asked_at) < ASK_INTERVAL {
            return;
        }
        self.asked_at = now;
        self.received.retain(|_, (_, at)| now.since(*at) < PEER_TIMEOUT);
        self.active_elsewhere.retain(|_, at| now.since(*at) < PEER_TIMEOUT);
        if leases.lease_end().is_none() && self.configured.contains(&self.me) {
            let is_unaware =
                |node: &IpAddr| *node != self.me && (self.is_removed() || self.list.find(*node).is_none());
            let removers = self.removed_by.iter().flat_map(NodeList::voter_addresses);
            let others: Vec<IpAddr> =
                self.configured.iter().copied().chain(removers).filter(is_unaware).collect();
            others.into_iter().for_each(|node| self.send_list(node, out));
        }
    }

    /// Records a list that this node has not adopted, and answers its sender.
    pub(super) fn list_refused(
        &mut self,
        now: Instant,
        (from, list): (IpAddr, &NodeList),
        leases: &Leases,
        out: &mut Vec<Effect>,
    ) {
        if self.configured.contains(&from) {
            self.received.insert(from, (list.clone(), now));
        }
        if list.name() != self.name {
            self.inform(from, out);
        }
        // A removed node receives no heartbeats, and must not conclude from that that the quorum is lost.
        if list.is_of_same_cluster(&self.list) && list.find(from).is_none() && leases.is_active(now) {
            out.push(Effect::Tell(from, Message::ServedElsewhere { by_sender: true }));
        }
    }
}
