//! The last heartbeat of each other host, under whichever list.

use core::net::IpAddr;

use standin_base::time::Instant;

use super::{Advertisement, Membership, PEER_TIMEOUT, Peer};
use crate::node_list::NODES_MAX;

impl Membership {
    /// Records a heartbeat of which only the [`nodes_digest`] of its sender's configuration is known.
    pub fn record_heartbeat(&mut self, now: Instant, from: IpAddr, digest: u32) {
        // A node that has just started also sends version 1, which carries no digest.
        let configured = if digest == 0 { self.digest_of(now, from).unwrap_or(0) } else { digest };
        let says = Advertisement { configured, ..Advertisement::default() };
        self.record(
            from,
            Peer {
                at: now,
                sequence: (0, 0),
                list: self.name,
                leased: false,
                generation: 0,
                hears_me: false,
                says,
            },
        );
    }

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
