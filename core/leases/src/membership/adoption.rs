//! When a node gives up its list for another. `docs/development/lease-protocol.md` argues why these rules are safe.
//!
//! A node is *blank* while it has no committed list, and *active* while it has a lease and its start-up silence is over.
//! Whatever no rule allows is refused, and may need a forced quorum.

use core::net::IpAddr;

use standin_base::time::Instant;

use super::Membership;
use crate::node_list::NodeList;
use crate::{Leases, Plant};

/// How an adopted list relates to the one that it replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Adoption {
    /// It continues that list: the node keeps its lease and its addresses.
    Later,
    /// It is of the same cluster, but the node releases everything and restarts its silence.
    Restart,
    /// It is another cluster's, so the node also forgets what it has promised.
    Foreign,
}

impl Membership {
    /// How `list`, which `from` has sent, replaces this node's; `None` if it does not.
    pub(super) fn adoption(
        &self,
        now: Instant,
        from: IpAddr,
        list: &NodeList,
        leases: &Leases,
    ) -> Option<Adoption> {
        // A blank node that keeps its voters merely sees its first list committed.
        let is_own_first = self.is_blank() && list.has_same_voters(&self.list);
        if self.is_own_cluster(list, leases) {
            if self.is_known(from) && self.is_cut_from(list) {
                return Some(Adoption::Restart);
            }
            // Update: a later version of its own cluster's list.
            let adoption = if is_own_first || !self.is_blank() { Adoption::Later } else { Adoption::Restart };
            return (self.is_known(from) && list.made > self.latest().made).then_some(adoption);
        }
        // When all nodes are replaced at once, the file of a new one names none of the senders.
        let is_wanted = self.configured.contains(&from) || self.is_blank() && list.matches(&self.configured);
        let is_offered = is_wanted && list.find(self.me).is_some() && list.name() != self.name;
        let adopts = is_offered && (self.follows(now, from, list, leases) || self.is_twin(now, list, leases))
            || self.is_twin_pair(now, from, list, leases);
        adopts.then_some(if is_own_first { Adoption::Later } else { Adoption::Foreign })
    }

    fn is_own_cluster(&self, list: &NodeList, leases: &Leases) -> bool {
        list.is_committed()
            && match (self.list.identity, list.identity) {
                _ if self.is_blank() => self.list.is_of_same_cluster(list) || list.made == self.promised,
                // The cluster may have got its identity while this node was down.
                (None, Some(_)) => list.made > self.list.made,
                (ours, theirs) => ours == theirs || leases.plants.has(Plant::NoClusterIdentity),
            }
    }

    /// Follow: the sender is active, and this node's cluster is not, or is younger.
    fn follows(&self, now: Instant, from: IpAddr, list: &NodeList, leases: &Leases) -> bool {
        let sender = self.heartbeat_of(now, from);
        let is_active = sender.is_some_and(|peer| peer.is_active() && peer.list == list.name())
            || self.is_blank() && list.is_committed() && leases.plants.has(Plant::OutdatedListIsRevived);
        is_active
            && (list.is_committed() || self.is_blank() && list.matches(&self.configured))
            && (!self.is_list_active(now, leases) || is_older(list, &self.list))
            && (self.is_blank() || !leases.plants.has(Plant::StuckListsWait))
    }

    /// Twin: this node's cluster is not active, the other is older, and the voters of both are the file's nodes.
    fn is_twin(&self, now: Instant, list: &NodeList, leases: &Leases) -> bool {
        self.trusts_file(leases)
            && !self.is_list_active(now, leases)
            && is_older(list, &self.list)
            && list.has_voters(&self.configured)
            && self.latest().has_voters(&self.configured)
    }

    /// Twin, for a pair that was founded twice. Each node is a quorum whatever its file says, so the file does not matter.
    fn is_twin_pair(&self, now: Instant, from: IpAddr, list: &NodeList, leases: &Leases) -> bool {
        let is_theirs =
            |list: &NodeList| list.is_committed() && list.is_pair() && list.has_voters(&[self.me, from]);
        is_theirs(list)
            && is_theirs(self.latest())
            && !self.is_list_active(now, leases)
            && is_older(list, &self.list)
    }

    /// Found: the voters of a blank node are its file's nodes. Returns their list if the node has to switch to it.
    pub(super) fn list_of_changed_file(&self, now: Instant, leases: &Leases) -> Option<NodeList> {
        let switches = self.is_blank()
            && !self.list.matches(&self.configured)
            && self.configured.contains(&self.me)
            && !leases.is_active(now);
        switches.then(|| NodeList::from_config(&self.configured))
    }

    /// Whether the rules that rely on the file apply: *twin*, and *found* with [its own conditions](super::founding).
    pub(super) fn trusts_file(&self, leases: &Leases) -> bool {
        self.new_cluster != Some(false) || leases.plants.has(Plant::JoiningNodeFounds)
    }

    /// Whether this node is active, or hears an active node with its list. Without the latter, a node that two clusters
    /// name would alternate between them during its silence.
    fn is_list_active(&self, now: Instant, leases: &Leases) -> bool {
        let mut peers = self.peers.keys().filter_map(|node| self.peer(now, *node));
        leases.is_active(now)
            || !self.is_removed() && peers.any(|peer| peer.is_active() && peer.list == self.name)
    }
}

/// Orders clusters by age. Those without an identity come later, and uncommitted lists last, by name.
fn is_older(one: &NodeList, other: &NodeList) -> bool {
    let age = |list: &NodeList| {
        let identity = list.identity.filter(|_| list.is_committed());
        (!list.is_committed(), identity.is_none(), identity, list.name())
    };
    age(one) < age(other)
}
