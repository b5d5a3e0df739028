//! When a node without a committed list may vote, and so help to found a cluster.
//!
//! Such a node cannot tell a host that is not installed yet from one that serves out of its reach. So with three or more
//! nodes it abstains until it has heard all of them, and none has a list. A single node and a pair are a quorum alone, and
//! do not wait.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::Membership;
use crate::node_list::ListVersion;
use crate::{Leases, Plant};

/// The nodes of a new cluster start one after another, so a shorter wait is not reported.
const REPORT_AFTER: Duration = Duration::from_secs(3);

/// What permits a node to found a cluster while `new-cluster` is unset.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Founding {
    /// See [`Membership::set_founders`].
    founders: Vec<IpAddr>,
    /// All nodes of the list have been heard without a committed one. The founding goes on if one of them is lost.
    has_heard_all: bool,
    is_reported: bool,
}

impl Founding {
    /// The node has switched to another list, so what it has heard no longer counts.
    pub(super) const fn restart(&mut self) {
        self.has_heard_all = false;
        self.is_reported = false;
    }
}

impl Membership {
    /// Sets the option `new-cluster`, which decides what this node does while it has no committed list.
    ///
    /// | value | the node |
    /// |---|---|
    /// | `Some(true)`, as after [`new`](Self::new) | founds a cluster with any majority of its configuration's nodes |
    /// | `None` | does so only after it has heard all of them, unless they are fewer than three |
    /// | `Some(false)` | only joins a cluster that is active |
    pub const fn set_new_cluster(&mut self, option: Option<bool>) {
        self.new_cluster = option;
    }

    /// Names nodes of which an operator's tool has found that none has a list. A majority of exactly these may found a cluster.
    pub fn set_founders(&mut self, nodes: &[IpAddr]) {
        self.founding.founders = nodes.to_vec();
    }

    /// Whether this node has no committed list, and `new-cluster = false`.
    #[must_use]
    pub fn only_joins(&self) -> bool {
        self.is_blank() && self.new_cluster == Some(false)
    }

    /// The nodes that keep this one from founding a cluster: it does not hear them, or they have a list.
    #[must_use]
    pub fn missing_founders(&self, now: Instant, leases: &Leases) -> Vec<IpAddr> {
        if !self.is_blank() || self.only_joins() || self.may_found() || leases.is_active(now) {
            return Vec::new();
        }
        self.list.voter_addresses().filter(|node| !self.is_heard_blank(now, *node)).collect()
    }

    /// The [missing founders](Self::missing_founders), once for each list, and only after a grace period.
    pub fn take_missing_founders(&mut self, now: Instant, leases: &Leases) -> Option<Vec<IpAddr>> {
        if self.founding.is_reported || now.since(self.configured_at) < REPORT_AFTER {
            return None;
        }

        let missing = self.missing_founders(now, leases);
        self.founding.is_reported = !missing.is_empty();
        self.founding.is_reported.then_some(missing)
    }

    /// Whether this node, which is blank, may found a cluster of the nodes of its list.
    pub(super) fn may_found(&self) -> bool {
        // It could accept a proposal only while it was permitted to found, so a restart does not interrupt that.
        let has_begun = self.promised != ListVersion::default();

        self.new_cluster.unwrap_or_else(|| {
            self.list.voters().count() < 3
                || self.founding.has_heard_all
                || self.list.has_voters(&self.founding.founders)
                || has_begun
        })
    }

    /// The same, unless a planted bug lets it vote anyway.
    pub(super) fn votes_while_blank(&self, leases: &Leases) -> bool {
        let plant = if self.only_joins() { Plant::JoiningNodeFounds } else { Plant::MajorityFounds };
        self.may_found() || leases.plants.has(plant)
    }

    /// Notes when all nodes are heard without a list, and forgets that if one turns out to have a list.
    pub(super) fn poll_founding(&mut self, now: Instant) {
        if !self.is_blank() || self.new_cluster.is_some() {
            return;
        }

        if self.list.voter_addresses().all(|node| self.is_heard_blank(now, node)) {
            self.founding.has_heard_all = true;
        } else if self.received.values().any(|(list, _)| list.is_committed()) {
            self.founding.has_heard_all = false;
        }
    }

    /// Whether a node's recent heartbeat shows that it is in no cluster.
    fn is_heard_blank(&self, now: Instant, node: IpAddr) -> bool {
        if node == self.me {
            return true;
        }
        let Some(peer) = self.peer(now, node) else { return false };
        if peer.list == self.name {
            return true;
        }

        // Its file differs. With a lease, it is about to found a cluster of those other nodes.
        let is_blank = self
            .received
            .get(&node)
            .is_some_and(|(list, _)| list.name() == peer.list && !list.is_committed());
        is_blank && !peer.leased
    }
}
