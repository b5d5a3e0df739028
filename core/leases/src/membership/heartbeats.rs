//! The last heartbeat of each other host, under whichever list.

use core::net::IpAddr;

use standin_base::time::Instant;

use super::{Membership, PEER_TIMEOUT, Peer};
use crate::node_list::NODES_MAX;

impl Membership {
    pub(super) fn record(&mut self, from: IpAddr, peer: Peer) {
        match self.peers.get_mut(&from) {
            // A delayed heartbeat must not make its sender look active again.
            Some(known) if peer.is_active() && !known.is_active() && peer.sequence < known.sequence => {}
            Some(known) => *known = peer,
            None => {
                if self.is_known(from) {
                    self.peers.insert(from, peer);
                } else {
                    if self.strangers.len() >= NODES_MAX {
                        self.strangers.pop_first();
                    }
                    self.strangers.insert(from, peer);
                }
            }
        }
    }

    /// Whether another node's last heartbeat is recent, and says that it has a lease and that its start-up silence is over.
    #[must_use]
    pub fn is_peer_active(&self, now: Instant, node: IpAddr) -> bool {
        self.peer(now, node).is_some_and(Peer::is_active)
    }

    /// Another node's last heartbeat; `None` if the node is down.
    pub(super) fn peer(&self, now: Instant, node: IpAddr) -> Option<&Peer> {
        self.peers.get(&node).filter(|peer| now.since(peer.at) < PEER_TIMEOUT)
    }

    /// The same for any host.
    pub(super) fn heartbeat_of(&self, now: Instant, host: IpAddr) -> Option<&Peer> {
        self.peer(now, host)
            .or_else(|| self.strangers.get(&host).filter(|peer| now.since(peer.at) < PEER_TIMEOUT))
    }

    /// A node's configuration digest; `None` if the node is down.
    pub(super) fn digest_of(&self, now: Instant, node: IpAddr) -> Option<u32> {
        if node == self.me {
            return Some(self.configured_digest);
        }
        self.peer(now, node).map(|peer| peer.says.configured)
    }
}
