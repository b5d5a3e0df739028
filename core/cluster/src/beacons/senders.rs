//! How the sender of a beacon relates to this node, which decides the rule that applies to it.

use standin_leases::node_list::GENERATION_SHIFT;

use super::former_partners::FormerPartners;
use super::frame::Sender;
use super::partner::Partner;
use crate::transport::peers::Peers;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    /// The frame comes from another interface of this host, or from a clone that a majority keeps from serving.
    Itself,
    /// The rule of a pair keeps the two apart.
    Partner,
    /// The leases do.
    Member,
    /// Neither does.
    Rival,
}

/// What this node knows of the hosts that it may hear.
pub(super) struct Senders<'a> {
    pub(super) own: &'a Sender,
    pub(super) partner: Option<&'a Partner>,
    pub(super) former: &'a FormerPartners,
    pub(super) peers: &'a Peers,
}

/// Whether two lists descend from one majority.
pub(super) const fn is_same_cluster(one: &Sender, other: &Sender) -> bool {
    one.founded == other.founded && one.version.0 >> GENERATION_SHIFT == other.version.0 >> GENERATION_SHIFT
}

impl Senders<'_> {
    pub(super) fn relation(&self, sender: &Sender) -> Relation {
        let own = self.own;
        if sender.address == own.address {
            let is_alike = sender.list_name == own.list_name || is_same_cluster(own, sender);
            let is_itself =
                sender.daemon == own.daemon || is_alike && (own.needs_majority || sender.daemon == 0);
            if is_itself { Relation::Itself } else { Relation::Rival }
        } else if self.partner.is_some_and(|partner| partner.is(own, sender)) {
            Relation::Partner
        } else if self.votes_with(sender) {
            Relation::Member
        } else {
            Relation::Rival
        }
    }

    /// Whether a rival's beacons keep this node even from addresses that its cluster has been serving.
    pub(super) fn is_binding(&self, rival: &Sender) -> bool {
        !self.own.needs_majority || self.is_left_behind(rival)
    }

    fn is_left_behind(&self, sender: &Sender) -> bool {
        sender.is_quorum_alone() && self.former.contains(sender.address)
    }

    /// Versions alone do not tell: a restored list may have been changed again, and then looks like the later one.
    fn votes_with(&self, sender: &Sender) -> bool {
        let own = self.own;
        // Majorities of consecutive lists intersect, but a quorum of one that misses a change meets nobody.
        let may_miss_change =
            !own.needs_majority && own.version < sender.version || self.is_left_behind(sender);
        let is_up = || self.peers.get(sender.address).is_some_and(|peer| peer.up);
        // A beacon may be from before the first list was committed.
        let is_ours = is_same_cluster(own, sender) || sender.founded == 0 && sender.needs_majority;
        sender.list_name == own.list_name || is_ours && is_up() && !may_miss_change
    }
}
