//! Tells the *partner*, which is the other node of a pair, from other hosts with its node address.
//!
//! The partner's heartbeats give this node consent to acquire addresses, by an *echo* of its own. That is safe only if they
//! come from the daemon that could hold those addresses. Three other kinds of host can appear:
//!
//! - A node of **another pair** may use the same node addresses on its own cable. It is in another cluster, and is no partner.
//! - A **twin** has founded a cluster of its own, because the two nodes have never exchanged heartbeats. It shares virtual
//!   IPs with this node, and counts as the partner.
//! - A **clone** is a copy of the partner's machine. While one daemon holds addresses and another sends the heartbeats, no
//!   echo counts.
//!
//! `Partner` owns this state, and passes it the heartbeats and beacons from that address. A `Sender` is how a beacon describes
//! its node: `founded` identifies its cluster once it `knows_cluster`, `daemon` identifies its process, and `has_partner` is
//! its own [`Identity::is_present`]. A *grant* is the longest time for which a node may serve without renewing its lease.

use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::membership::nodes_digest;

use crate::beacons::frame::Sender;

/// For so long after its last heartbeat or beacon, no node of another cluster can be taken for the partner.
const PRESENT_FOR: Duration = Duration::from_millis(1_500);
/// No daemon has this number.
const UNKNOWN_DAEMON: u64 = 0;

/// What tells the partner from other hosts with its node address.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Identity {
    /// The digest of the two node addresses.
    pair: u32,
    /// Until when the partner counts as heard, by a heartbeat or by a beacon of the same cluster.
    present_until: Instant,
    /// [`Sender::founded`] of the last host with the partner's node address that listed one of this node's virtual IPs.
    twin: u64,
    /// The daemon that has sent the newest heartbeat, or [`UNKNOWN_DAEMON`].
    daemon: u64,
    /// The last two daemons whose beacons have held an address, the latest first.
    holders: [Holder; 2],
    /// The partner's last beacon came from another cluster.
    is_twin: bool,
}

/// A daemon whose beacons have held an address.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Holder {
    daemon: u64,
    /// Until when its last such beacon counts.
    until: Instant,
}

impl Identity {
    pub(super) fn new(own: IpAddr, partner: IpAddr) -> Self {
        Self { pair: nodes_digest(&[own, partner]), ..Self::default() }
    }

    pub(super) const fn pair_digest(&self) -> u32 {
        self.pair
    }

    /// Whether the partner has lately been heard as a node of this cluster.
    pub(super) fn is_present(&self, now: Instant) -> bool {
        now < self.present_until
    }

    /// Whether a node of another cluster has taken the place of a partner that was known.
    pub(super) fn is_replaced(&self) -> bool {
        let was_ever_present = self.present_until > Instant::START;
        self.is_twin && was_ever_present
    }

    /// Whether the cluster of a `sender` with the partner's node address lets it count as the partner.
    pub(super) fn accepts_cluster_of(&self, own: &Sender, sender: &Sender) -> bool {
        // Other pairs may use the same node addresses on their own cables, so the cluster must be the same.
        let is_same_cluster = sender.founded == own.founded;
        // But two nodes that have never exchanged heartbeats have each founded one. They share virtual IPs, and neither
        // has another partner.
        let is_twin = sender.founded == self.twin && !own.has_partner && !sender.has_partner;
        // The two commit their first list one after the other.
        let both_know_cluster = sender.knows_cluster() && own.knows_cluster();
        let is_founding = !both_know_cluster && sender.daemon == self.daemon;

        is_same_cluster || is_founding || is_twin
    }

    /// Notes that a host with the partner's node address lists one of this node's virtual IPs, so that it may be a twin.
    pub(super) const fn record_possible_twin(&mut self, sender: &Sender) {
        self.twin = sender.founded;
    }

    /// Notes a beacon of the partner.
    pub(super) fn record_beacon(&mut self, now: Instant, own: &Sender, sender: &Sender) {
        let both_know_cluster = sender.knows_cluster() && own.knows_cluster();
        let is_same_cluster = sender.founded == own.founded;
        self.is_twin = both_know_cluster && !is_same_cluster;
        if both_know_cluster && is_same_cluster {
            self.present_until = now + PRESENT_FOR;
        }
    }

    /// Notes a heartbeat of the partner, and the `daemon` that it names.
    pub(super) fn record_heartbeat(&mut self, now: Instant, daemon: Option<u64>) {
        self.daemon = daemon.unwrap_or(UNKNOWN_DAEMON);
        self.present_until = now + PRESENT_FOR;
    }

    /// Notes a beacon in which `daemon` holds an address and states this `grant`.
    pub(super) fn record_holder(&mut self, now: Instant, daemon: u64, grant: Duration) {
        // The previous daemon moves to the second place, and the first is overwritten below.
        if self.holders[0].daemon != daemon {
            self.holders.swap(0, 1);
        }

        // A clone with a partner of its own sends this node only its broadcasts, which are further apart than a grant.
        let pause = if daemon == self.daemon { Duration::ZERO } else { PRESENT_FOR };
        self.holders[0] = Holder { daemon, until: now + grant + pause };
    }

    /// The daemon that has sent the newest heartbeat holds nothing.
    pub(super) fn forget_holder(&mut self) {
        for holder in &mut self.holders {
            if holder.daemon == self.daemon {
                holder.until = Instant::START;
            }
        }
    }

    /// Whether another daemon holds addresses than the one whose heartbeats arrive, which may then be a clone.
    pub(super) fn may_be_cloned(&self, now: Instant) -> bool {
        self.daemon != UNKNOWN_DAEMON
            && self.holders.iter().any(|holder| holder.daemon != self.daemon && now < holder.until)
    }
}
