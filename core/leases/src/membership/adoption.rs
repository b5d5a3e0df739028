//! When a node gives up its list for another.
//!
//! A node is *blank* while it has no committed list, and *active* while it has a lease and its start-up silence is over.
//! Lists of one cluster share an *identity*, which also orders clusters by age.
//!
//! Split brain needs two lists in use whose majorities are disjoint, so no rule may create a second majority:
//!
//! | rule | a node adopts | why that is safe |
//! |---|---|---|
//! | *update* | a later list of its own cluster | successive lists differ by one vote |
//! | *follow* | the list of an active sender | that list has a majority already |
//! | *twin* | an older cluster's list with the same voters | all majorities of those voters intersect |
//! | *found* | its configured nodes, while blank and not active | their majorities intersect, if no cluster has other voters |
//!
//! *Found* relies on the configuration, which may be wrong, so `founding.rs` decides whether the node votes under that list.
//!
//! Whatever no rule allows is refused, and may need a forced quorum. `docs/development/lease-protocol.md` has the whole
//! argument, and its limits.
//!
//! This file only decides, and changes no state. `adoption` is asked about each list that another node uses and has sent, which
//! is uncommitted if that node is blank. Each poll asks `list_of_edited_configuration`, unless this node leads with a lease.
//!
//! `list` is the list in use, and `name` its digest. `latest_list()` is the same list, except on a removed node, where it is
//! the list that omits the node. `configured` are the nodes of the configuration, and `promised` is the latest accepted
//! version.
//!
//! A `Plant` is a deliberate bug that the tests must find. In production `plants.has(..)` is always false.

use core::net::IpAddr;

use standin_base::time::Instant;

use super::Membership;
use crate::node_list::{Identity, NodeList};
use crate::{Leases, Plant};

/// How an adopted list relates to the one that it replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Adoption {
    /// The new list continues the old one, so the node can keep its lease and its addresses.
    Later,
    /// The new list is of the same cluster, but the node releases everything and restarts its silence.
    Restart,
    /// The new list is another cluster's. The node restarts, and also forgets what it has promised.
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
        if self.is_own_cluster(list, leases) {
            return self.update_rule(from, list);
        }

        let is_offered = self.is_offered(from, list);
        let adopts = (is_offered && self.may_follow(now, from, list, leases))
            || (is_offered && self.is_twin(now, list, leases))
            || self.is_twin_pair(now, from, list, leases);
        if !adopts {
            return None;
        }

        if self.is_own_first_list(list) { Some(Adoption::Later) } else { Some(Adoption::Foreign) }
    }

    /// Whether this node is blank and `list` has its voters, so that it merely sees its first list committed.
    fn is_own_first_list(&self, list: &NodeList) -> bool {
        self.is_blank() && list.has_same_voters(&self.list)
    }

    /// Whether `list` is a committed list of this node's cluster.
    fn is_own_cluster(&self, list: &NodeList, leases: &Leases) -> bool {
        if !list.is_committed() {
            return false;
        }

        if self.is_blank() {
            // A blank node belongs to the cluster whose proposal it has accepted.
            self.list.is_of_same_cluster(list) || list.version == self.promised
        } else if self.list.identity.is_none() && list.identity.is_some() {
            // The cluster may have got its identity while this node was down.
            list.version > self.list.version
        } else {
            // Two lists of format 1 both lack an identity, and count as one cluster. The planted bug accepts any cluster.
            self.list.identity == list.identity || leases.plants.has(Plant::NoClusterIdentity)
        }
    }

    /// *Update*: a listed or configured node has sent a later list of this node's cluster, or the whole of this node's cut list.
    fn update_rule(&self, from: IpAddr, list: &NodeList) -> Option<Adoption> {
        if !self.is_listed_or_configured(from) {
            return None;
        }
        // A truncated list (`older_lists.rs`) has the same version as the whole one, so this precedes the next check.
        if self.own_list_is_cut_from(list) {
            return Some(Adoption::Restart);
        }
        if list.version <= self.latest_list().version {
            return None;
        }

        // A lease that a blank node has from other voters means nothing under the committed list.
        if self.is_blank() && !self.is_own_first_list(list) {
            Some(Adoption::Restart)
        } else {
            Some(Adoption::Later)
        }
    }

    /// What both *follow* and *twin* require: `list` is another list that names this node, and the configuration names
    /// its sender.
    fn is_offered(&self, from: IpAddr, list: &NodeList) -> bool {
        // When all nodes are replaced at once, the configuration of a new one names none of the senders. Then it
        // suffices that the list is changing to the configured nodes.
        let is_wanted = self.configured.contains(&from) || self.is_blank_and_configured_as(list);
        is_wanted && list.find(self.me).is_some() && list.name() != self.name
    }

    /// Whether this node is blank, and the staying nodes of `list` are the configured ones.
    fn is_blank_and_configured_as(&self, list: &NodeList) -> bool {
        self.is_blank() && list.has_staying_nodes(&self.configured)
    }

    /// *Follow*: the sender is active under `list`, and this node's cluster is not active, or is younger.
    fn may_follow(&self, now: Instant, from: IpAddr, list: &NodeList, leases: &Leases) -> bool {
        // The planted bug confines this rule to blank nodes.
        if !self.is_blank() && leases.plants.has(Plant::StuckListsWait) {
            return false;
        }

        // Only a lease shows that a list has a majority. Without one the list may be outdated, and this node's vote
        // could revive it.
        let sender = self.peer_or_stranger(now, from);
        let sender_is_active = sender.is_some_and(|peer| peer.is_active() && peer.list_name == list.name());
        let bug_revives_list =
            self.is_blank() && list.is_committed() && leases.plants.has(Plant::OutdatedListIsRevived);
        if !sender_is_active && !bug_revives_list {
            return false;
        }

        // Only a blank node follows a list that is not committed yet, and only if it is configured with those nodes.
        if !list.is_committed() && !self.is_blank_and_configured_as(list) {
            return false;
        }
        !self.is_own_list_active(now, leases) || is_older(list, &self.list)
    }

    /// *Twin*: this node's cluster is not active, the other is older, and the voters of both are the configured nodes.
    fn is_twin(&self, now: Instant, list: &NodeList, leases: &Leases) -> bool {
        self.may_rely_on_configuration(leases)
            && !self.is_own_list_active(now, leases)
            && is_older(list, &self.list)
            && list.has_voters(&self.configured)
            && self.latest_list().has_voters(&self.configured)
    }

    /// *Twin*, for a pair that was founded twice. Each node is a quorum whatever its configuration says, so that does
    /// not matter here.
    fn is_twin_pair(&self, now: Instant, from: IpAddr, list: &NodeList, leases: &Leases) -> bool {
        let partners = [self.me, from];
        is_committed_pair(list, &partners)
            && is_committed_pair(self.latest_list(), &partners)
            && !self.is_own_list_active(now, leases)
            && is_older(list, &self.list)
    }

    /// *Found*: the voters of a blank node are its configured nodes. Returns their list if the configuration file has
    /// changed, and this node has to switch.
    pub(super) fn list_of_edited_configuration(&self, now: Instant, leases: &Leases) -> Option<NodeList> {
        // An active node may be serving, so it first commits its list, and then changes that like any other.
        let switches = self.is_blank()
            && !self.list.has_staying_nodes(&self.configured)
            && self.configured.contains(&self.me)
            && !leases.is_active(now);
        switches.then(|| NodeList::from_config(&self.configured))
    }

    /// Whether *twin* may rely on the configuration file. `new-cluster = false` forbids that, as it forbids
    /// [founding](super::founding).
    fn may_rely_on_configuration(&self, leases: &Leases) -> bool {
        self.new_cluster != Some(false) || leases.plants.has(Plant::JoiningNodeFounds)
    }

    /// Whether this node is active, or hears an active node with its list.
    fn is_own_list_active(&self, now: Instant, leases: &Leases) -> bool {
        if leases.is_active(now) {
            return true;
        }

        // Peers count too. Otherwise a node that two clusters name would alternate between them during its silence.
        !self.is_removed()
            && self.running_peers(now).any(|(_, peer)| peer.is_active() && peer.list_name == self.name)
    }
}

fn is_committed_pair(list: &NodeList, partners: &[IpAddr; 2]) -> bool {
    list.is_committed() && list.is_pair() && list.has_voters(partners)
}

/// Whether the cluster of `list` is older than that of `other`. All nodes agree on this order, so only one side yields.
fn is_older(list: &NodeList, other: &NodeList) -> bool {
    Seniority::of(list) < Seniority::of(other)
}

/// Orders clusters from the oldest to the youngest. The lists' names break ties.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Seniority {
    WithIdentity { identity: Identity, name: u64 },
    WithoutIdentity { name: u64 },
    Uncommitted { name: u64 },
}

impl Seniority {
    fn of(list: &NodeList) -> Self {
        let name = list.name();
        if !list.is_committed() {
            return Self::Uncommitted { name };
        }

        match list.identity {
            Some(identity) => Self::WithIdentity { identity, name },
            None => Self::WithoutIdentity { name },
        }
    }
}
