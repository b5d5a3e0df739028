//! The last heartbeat of each other host, under whichever list.
//!
//! The leases count only messages under this node's own list. A change of the nodes also has to know who runs under
//! other lists, and with which configuration, so the membership keeps its own record. A host is *down* once its last
//! heartbeat is older than [`PEER_TIMEOUT`]. That says nothing about its lease, which only the leases can declare expired.
//!
//! `Membership::receive` records each heartbeat, and `Membership::poll` drops the old ones. The other modules of the membership
//! use the queries. The records are two maps in `membership.rs`: `peers` for hosts that are listed or configured
//! (`is_listed_or_configured`), and `strangers` for all others. A list's *name* is its digest, and `self.name` is that of
//! this node's list.

use core::net::IpAddr;

use standin_base::time::Instant;

use super::{Advertisement, Membership, PEER_TIMEOUT};
use crate::node_list::NODES_MAX;

/// Another host, as its last heartbeat has described it.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Peer {
    #[cfg_attr(feature = "serde", serde(alias = "at"))]
    pub(super) received_at: Instant,
    pub(super) sequence: Sequence,
    /// The name of the list that the host uses.
    #[cfg_attr(feature = "serde", serde(alias = "list"))]
    pub(super) list_name: u64,
    /// Whether the host has a lease under that list.
    pub(super) leased: bool,
    /// The [generation](crate::node_list::NodeList::generation) of that list.
    pub(super) generation: u64,
    /// Whether the host receives this node's messages under that list.
    pub(super) hears_me: bool,
    /// What the heartbeat has carried for the membership, such as the digest of the host's configuration.
    #[cfg_attr(feature = "serde", serde(alias = "says"))]
    pub(super) advertisement: Advertisement,
}

/// Orders the heartbeats of one host: first by incarnation, which grows when the host restarts or gives up its lease,
/// and then by number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Sequence {
    pub(super) incarnation: u64,
    pub(super) number: u64,
}

impl Peer {
    /// Whether the host has a lease, and its start-up silence is over.
    pub(super) const fn is_active(&self) -> bool {
        self.leased && !self.advertisement.silent
    }

    fn is_recent(&self, now: Instant) -> bool {
        now.since(self.received_at) < PEER_TIMEOUT
    }
}

impl Membership {
    /// Stores a host's heartbeat. Even a delayed one replaces the record, unless it would make an inactive host active.
    pub(super) fn record_heartbeat(&mut self, from: IpAddr, peer: Peer) {
        if let Some(recorded) = self.peers.get_mut(&from) {
            // A delayed heartbeat must not make its sender look active again: other nodes adopt an active node's list.
            let is_delayed = peer.sequence < recorded.sequence;
            let revives_sender = is_delayed && peer.is_active() && !recorded.is_active();
            if !revives_sender {
                *recorded = peer;
            }
        } else if self.is_listed_or_configured(from) {
            self.peers.insert(from, peer);
        } else {
            // No list limits the number of strangers, so this node does. It drops the one with the lowest address.
            if self.strangers.len() >= NODES_MAX {
                self.strangers.pop_first();
            }
            self.strangers.insert(from, peer);
        }
    }

    pub(super) fn forget_old_heartbeats(&mut self, now: Instant) {
        self.peers.retain(|_, peer| peer.is_recent(now));
        self.strangers.retain(|_, stranger| stranger.is_recent(now));
    }

    /// Whether another node's last heartbeat is recent, and says that it has a lease and that its start-up silence is over.
    #[must_use]
    pub fn is_peer_active(&self, now: Instant, node: IpAddr) -> bool {
        self.peer(now, node).is_some_and(Peer::is_active)
    }

    /// The last heartbeat of a listed or configured node; `None` if the node is down.
    pub(super) fn peer(&self, now: Instant, node: IpAddr) -> Option<&Peer> {
        self.peers.get(&node).filter(|peer| peer.is_recent(now))
    }

    /// The last heartbeat of any host, even an unknown one; `None` if the host is down.
    pub(super) fn peer_or_stranger(&self, now: Instant, host: IpAddr) -> Option<&Peer> {
        self.peer(now, host).or_else(|| self.strangers.get(&host).filter(|stranger| stranger.is_recent(now)))
    }

    /// The listed or configured nodes that are not down, in the order of their addresses.
    pub(super) fn running_peers(&self, now: Instant) -> impl Iterator<Item = (&IpAddr, &Peer)> {
        self.peers.iter().filter(move |(_, peer)| peer.is_recent(now))
    }

    /// The last heartbeat of another node, if that node runs and uses this node's list.
    pub(super) fn peer_with_same_list(&self, now: Instant, node: IpAddr) -> Option<&Peer> {
        self.peer(now, node).filter(|peer| peer.list_name == self.name)
    }

    /// The digest of a node's configuration, this node's too; `None` if the node is down.
    pub(super) fn configured_digest_of(&self, now: Instant, node: IpAddr) -> Option<u32> {
        if node == self.me {
            return Some(self.configured_digest);
        }
        self.peer(now, node).map(|peer| peer.advertisement.configured_digest)
    }

    /// Whether a node runs with a configuration that names other nodes than this node's does.
    pub(super) fn runs_other_configuration(&self, now: Instant, node: IpAddr) -> bool {
        self.configured_digest_of(now, node).is_some_and(|digest| digest != self.configured_digest)
    }
}
