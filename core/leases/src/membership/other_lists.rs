//! The lists that the other configured nodes use, and how this node learns them.
//!
//! Heartbeats go only to the nodes of their sender's list, so nodes with different lists may never hear each other.
//! A node without a lease therefore sends its list to such nodes, and they answer with theirs. It may then
//! [adopt](super::adoption) one. It remembers those that it refuses, because an operator needs to see them before
//! forcing a quorum.
//!
//! The state is `received`, the refused lists, and `active_elsewhere`, when each node last answered that it is active under
//! another list. `receiving.rs` fills the latter, and the polls prune both with `ask_for_lists`. An entry in `received` tells
//! the other modules that a node has answered with no list to adopt, so it must be made only after that check.
//!
//! `list` is the list in use, and `name` its digest. On a removed node, `removed_by` and `latest_list()` are the list that
//! omits it. A node is *active* while it has a lease and its start-up silence is over.

use alloc::vec::Vec;
use core::iter;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::{Membership, PEER_TIMEOUT};
use crate::message::Message;
use crate::node_list::NodeList;
use crate::{Effect, Leases};

/// The list that a node is known to use.
#[derive(Clone, Copy, Debug)]
pub struct KnownList<'a> {
    /// The node's address.
    pub node: IpAddr,
    /// Its list.
    pub list: &'a NodeList,
    /// Whether the node is active under that list, so that it may serve addresses.
    pub is_active: bool,
}

/// How often a node without a lease asks for the others' lists. It is well below [`PEER_TIMEOUT`], for which an answer counts.
const ASK_INTERVAL: Duration = Duration::from_millis(400);

/// A list that another node has sent, and that this node has not adopted.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct ReceivedList {
    pub(super) list: NodeList,
    received_at: Instant,
}

impl Membership {
    /// The list of this node, and then that of each configured node whose list is known.
    pub fn known_lists<'m>(
        &'m self,
        now: Instant,
        leases: &Leases,
    ) -> impl Iterator<Item = KnownList<'m>> + use<'m> {
        let own = KnownList { node: self.me, list: self.latest_list(), is_active: leases.is_active(now) };
        let others = self.configured.iter().filter(|node| **node != self.me).filter_map(move |&node| {
            let list = self.list_of(now, node)?;
            let is_active = self.is_peer_active(now, node) || self.is_active_elsewhere(now, node);
            Some(KnownList { node, list, is_active })
        });
        iter::once(own).chain(others)
    }

    /// The list that another node uses, if this node knows it.
    fn list_of(&self, now: Instant, node: IpAddr) -> Option<&NodeList> {
        if self.peer_with_same_list(now, node).is_some() {
            return Some(&self.list);
        }
        self.received.get(&node).map(|received| &received.list)
    }

    /// Whether a configured node has lately sent its list, and this node has not adopted it.
    pub(super) fn has_refused_list_of(&self, node: IpAddr) -> bool {
        self.received.contains_key(&node)
    }

    /// Whether a node has lately answered this one that it is active under another list.
    pub(super) fn is_active_elsewhere(&self, now: Instant, node: IpAddr) -> bool {
        self.active_elsewhere.get(&node).is_some_and(|answered_at| now.since(*answered_at) < PEER_TIMEOUT)
    }

    /// Forgets old answers. Then, without a lease, sends the list to the configured nodes that get no heartbeats from
    /// this node, and to the voters that have removed it. They answer with theirs.
    pub(super) fn ask_for_lists(&mut self, now: Instant, leases: &Leases, out: &mut Vec<Effect>) {
        if now.since(self.asked_at) < ASK_INTERVAL {
            return;
        }

        self.asked_at = now;
        self.received.retain(|_, received| now.since(received.received_at) < PEER_TIMEOUT);
        self.active_elsewhere.retain(|_, answered_at| now.since(*answered_at) < PEER_TIMEOUT);

        // A node with a lease needs no other list, and neither does one that its own configuration omits.
        if leases.lease_end().is_some() || !self.configured.contains(&self.me) {
            return;
        }

        let removers = self.removed_by.iter().flat_map(NodeList::voter_addresses);
        let candidates = self.configured.iter().copied().chain(removers);
        let recipients: Vec<IpAddr> = candidates.filter(|node| self.needs_asking(*node)).collect();
        for node in recipients {
            self.send_list(node, out);
        }
    }

    /// Whether this node has to ask for another node's list, because the two share no list under which heartbeats flow.
    fn needs_asking(&self, node: IpAddr) -> bool {
        node != self.me && (self.is_removed() || self.list.find(node).is_none())
    }

    /// Records a list that this node has not adopted, and answers its sender.
    pub(super) fn handle_refused_list(
        &mut self,
        now: Instant,
        from: IpAddr,
        list: &NodeList,
        leases: &Leases,
        out: &mut Vec<Effect>,
    ) {
        if self.configured.contains(&from) {
            self.received.insert(from, ReceivedList { list: list.clone(), received_at: now });
        }
        if list.name() != self.name {
            self.send_list_if_related(from, out);
        }

        // A removed node receives no heartbeats, and must not conclude from that that the quorum is lost.
        let sender_is_removed = list.is_of_same_cluster(&self.list) && list.find(from).is_none();
        if sender_is_removed && leases.is_active(now) {
            out.push(Effect::SendToAddress(from, Message::ServedElsewhere { by_sender: true }));
        }
    }
}
