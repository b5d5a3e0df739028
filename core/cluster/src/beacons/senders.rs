//! How the sender of a beacon relates to this node, which decides the rule that keeps the two from serving one address.

use super::former_partners::FormerPartners;
use super::frame::Sender;
use super::partner::Partner;
use crate::transport::peers::Peers;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    /// The frame comes from another interface of this host, or from a clone that a majority keeps from serving.
    Itself,
    /// The [pair rule](super::pair_rule) keeps the two apart.
    Partner,
    /// The leases keep the two apart, so this node ignores the addresses in the beacon.
    Member,
    /// Only beacons keep the two apart: see [`rivals`](super::rivals).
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
    one.founded == other.founded && one.generation() == other.generation()
}

impl Senders<'_> {
    pub(super) fn relation(&self, sender: &Sender) -> Relation {
        if sender.address == self.own.address {
            let is_harmless = sender.daemon == self.own.daemon || self.is_harmless_clone(sender);
            if is_harmless { Relation::Itself } else { Relation::Rival }
        } else if self.partner.is_some_and(|partner| partner.is(self.own, sender)) {
            Relation::Partner
        } else if self.uses_same_list(sender) || self.uses_adjacent_list(sender) {
            Relation::Member
        } else {
            Relation::Rival
        }
    }

    /// Whether a rival's beacons keep this node even from addresses that its cluster has been serving.
    pub(super) fn is_binding(&self, rival: &Sender) -> bool {
        !self.own.needs_majority || self.is_left_behind(rival)
    }

    /// Whether another daemon with this node's address can be ignored.
    fn is_harmless_clone(&self, sender: &Sender) -> bool {
        // The voters grant a lease to only one of the two.
        self.own.needs_majority && (self.uses_same_list(sender) || is_same_cluster(self.own, sender))
    }

    const fn uses_same_list(&self, sender: &Sender) -> bool {
        sender.list_name == self.own.list_name
    }

    /// Whether the sender is a member that is just before or behind this node in a change of the node list. Majorities of
    /// consecutive lists intersect.
    ///
    /// Versions alone do not tell: a restored list may have been changed again, and then looks like the later one. So the
    /// sender's heartbeats must arrive too.
    fn uses_adjacent_list(&self, sender: &Sender) -> bool {
        // A beacon may be from before the first list was committed.
        let is_founding = !sender.knows_cluster() && sender.needs_majority;
        let is_ours = is_same_cluster(self.own, sender) || is_founding;
        // A quorum of one needs no other node, so its majority intersects no other.
        let one_serves_alone = self.may_be_left_behind_by(sender) || self.is_left_behind(sender);
        is_ours && !one_serves_alone && self.peers.get(sender.address).is_some_and(|peer| peer.up)
    }

    /// Whether this node is a quorum alone, and has missed a list that the sender uses.
    fn may_be_left_behind_by(&self, sender: &Sender) -> bool {
        !self.own.needs_majority && self.own.version < sender.version
    }

    /// Whether the sender is still a quorum alone, because it has missed the end of its pair.
    fn is_left_behind(&self, sender: &Sender) -> bool {
        sender.is_quorum_alone() && self.former.contains(sender.address)
    }
}

#[cfg(test)]
mod tests;
