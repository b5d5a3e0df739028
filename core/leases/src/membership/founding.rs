//! When a *blank* node, which has no committed list, may vote, and so help to found a cluster.
//!
//! Such a node cannot tell a host that is not installed yet from one that serves out of its reach. If it voted in the
//! second case, two clusters could serve the same addresses. So with three or more nodes it abstains until it has heard
//! all of them, and none has a list. It need not hear them if they are exactly the `founders`, which an operator's tool has
//! found blank, or if it has already accepted a proposal for their first list. A single node and a pair are a quorum alone,
//! and do not wait.
//!
//! The option `new-cluster` overrides this in either direction: see [`Membership::set_new_cluster`].
//!
//! The state is `Founding` and `new_cluster`. Each poll calls `poll_founding`, and makes the leases abstain unless
//! `votes_while_blank`. The cluster machine sets the options, and reports the missing founders to the operator.
//! This file reads these parts of `Membership`:
//!
//! - `list` has the configured nodes while this node is blank, and `name` is its digest.
//! - `peer` is a node's recent heartbeat (`heartbeats.rs`), which has only the name of its list. `received` has the whole
//!   lists that other nodes have sent, and that this node has not adopted (`other_lists.rs`).
//! - `promised` is the version of the latest proposal that this node has accepted, or the default if there is none.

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
    /// Nodes that are known to be blank without being heard: see [`Membership::set_founders`].
    founders: Vec<IpAddr>,
    /// Whether all nodes of the list have been heard blank at once. The founding goes on if one of them is lost later.
    has_heard_all: bool,
    /// Whether [`Membership::take_missing_founders`] has returned nodes for this list.
    is_reported: bool,
}

impl Founding {
    /// Forgets what the node has heard and reported, because it has switched to another list.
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
    /// | `None` | does so only after it has heard all of them, and none has a list |
    /// | `Some(false)` | only joins a cluster that is active |
    ///
    /// With `None` it does not wait if the nodes are fewer than three, if they are exactly those given to `set_founders`, or if
    /// it has accepted a proposal.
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
        let waits_for_founders =
            self.is_blank() && !self.only_joins() && !self.may_found() && !leases.is_active(now);
        if !waits_for_founders {
            return Vec::new();
        }

        self.list.voter_addresses().filter(|voter| !self.is_heard_blank(now, *voter)).collect()
    }

    /// The [missing founders](Self::missing_founders), once for each list, and only after a grace period.
    pub fn take_missing_founders(&mut self, now: Instant, leases: &Leases) -> Option<Vec<IpAddr>> {
        if self.founding.is_reported || now.since(self.configured_at) < REPORT_AFTER {
            return None;
        }

        let missing = self.missing_founders(now, leases);
        if missing.is_empty() {
            return None;
        }
        self.founding.is_reported = true;
        Some(missing)
    }

    /// Whether this node, which is blank, may found a cluster of the nodes of its list.
    pub(super) fn may_found(&self) -> bool {
        if let Some(is_allowed) = self.new_cluster {
            return is_allowed;
        }

        // This node could accept a proposal only while it was permitted to found. Its promise is stored, so a restart
        // does not interrupt the founding.
        let has_begun = self.promised != ListVersion::default();
        let is_quorum_alone = self.list.voters().count() < 3;

        is_quorum_alone
            || self.founding.has_heard_all
            || self.list.has_voters(&self.founding.founders)
            || has_begun
    }

    /// Whether this node, which is blank, votes: it [may found a cluster](Self::may_found), or a planted bug lets it.
    pub(super) fn votes_while_blank(&self, leases: &Leases) -> bool {
        // Each reason to abstain has its own deliberate bug, which lets the node vote all the same. Only tests enable them.
        let plant = if self.only_joins() { Plant::JoiningNodeFounds } else { Plant::MajorityFounds };
        self.may_found() || leases.plants.has(plant)
    }

    /// Notes when all nodes are heard without a list, and forgets that if one turns out to have a list.
    pub(super) fn poll_founding(&mut self, now: Instant) {
        if !self.is_blank() || self.new_cluster.is_some() {
            return;
        }

        if self.list.voter_addresses().all(|voter| self.is_heard_blank(now, voter)) {
            self.founding.has_heard_all = true;
        } else if self.received.values().any(|received| received.list.is_committed()) {
            self.founding.has_heard_all = false;
        }
    }

    /// Whether a node's recent heartbeat shows this blank node that the other is in no cluster either.
    fn is_heard_blank(&self, now: Instant, node: IpAddr) -> bool {
        if node == self.me {
            return true;
        }
        let Some(peer) = self.peer(now, node) else { return false };

        // A name covers the list's version, so a node that uses this node's list is blank too.
        if peer.list_name == self.name {
            return true;
        }

        // The node's configuration differs, so only its list can show that it is blank. If it has a lease, it is about
        // to found a cluster of other nodes.
        let Some(received) = self.received.get(&node) else { return false };
        received.list.name() == peer.list_name && !received.list.is_committed() && !peer.leased
    }
}
