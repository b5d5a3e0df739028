//! Classifies the sender of a beacon, to choose the rule that keeps it and this node from serving the same address.
//!
//! Every other daemon must fall under one rule: the leases of a shared majority, the pair rule, or the rule for rivals. This
//! node ignores the addresses of a [`Member`](Relation::Member), so a sender counts as one only if the leases are known to
//! cover it. In doubt it is a [`Rival`](Relation::Rival).
//!
//! - A node is a *quorum alone* if it can serve without any other: a single voter, or a node of a pair (two voters).
//! - A *clone* is another daemon with the same node address, as on a copied virtual machine.
//! - A *former partner* was in a pair with this node, and may not know yet that the pair has ended.
//!
//! `receiving.rs` classifies each beacon, and `rivals.rs` classifies known holders again when it polls. A `Sender`
//! (`frame.rs`) is how a beacon describes its node: `list_name` identifies its node list, `version` orders lists, `founded`
//! identifies its cluster (0 until the first list is committed), and `generation` counts forced quorums. `Partner::is_sender`
//! (`partner.rs`) recognises the other node of this pair.

use super::former_partners::FormerPartners;
use super::frame::Sender;
use super::partner::Partner;
use crate::transport::peers::Peers;

/// What the sender of a beacon is to this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Relation {
    /// The frame comes from another interface of this host, or from a clone that a majority keeps from serving.
    Itself,
    /// The sender is the other node of this pair. The [pair rule](super::pair_rule) prevents split brain.
    Partner,
    /// The sender is in this cluster. The leases prevent split brain, so this node ignores the beacon's addresses.
    Member,
    /// The sender does not vote with this node. Only beacons prevent split brain: see [`rivals`](super::rivals).
    Rival,
}

/// What this node knows of the hosts that it may hear.
pub(super) struct Senders<'a> {
    /// This node, as its own beacons describe it.
    pub(super) own: &'a Sender,
    /// The other node, if this one is in a pair.
    pub(super) partner: Option<&'a Partner>,
    /// The nodes whose heartbeats have not named this node's list since a change of voters.
    pub(super) former: &'a FormerPartners,
    /// The other listed nodes. One is `up` while its heartbeats arrive and name this node's list.
    pub(super) peers: &'a Peers,
}

/// Whether the node lists of two senders descend from one majority. Forcing the quorum breaks that line of descent.
pub(super) const fn is_same_cluster(first: &Sender, second: &Sender) -> bool {
    first.founded == second.founded && first.generation() == second.generation()
}

impl Senders<'_> {
    /// Classifies the sender of a beacon.
    pub(super) fn relation(&self, sender: &Sender) -> Relation {
        if sender.address == self.own.address {
            let is_harmless = sender.daemon == self.own.daemon || self.is_harmless_clone(sender);
            if is_harmless { Relation::Itself } else { Relation::Rival }
        } else if self.partner.is_some_and(|partner| partner.is_sender(self.own, sender)) {
            Relation::Partner
        } else if self.uses_same_list(sender) || self.uses_adjacent_list(sender) {
            Relation::Member
        } else {
            Relation::Rival
        }
    }

    /// Whether a rival's beacons keep this node even from addresses that its own cluster has been serving.
    ///
    /// Beacons can be forged, and must not delay the failovers of a majority. So only a former partner binds a majority.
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

    /// Whether the sender is a member that is one step ahead of or behind this node in a change of the node list. The leases
    /// cover such a member, because majorities of consecutive lists intersect.
    ///
    /// Versions alone do not tell: a restored list may have been changed again, and then looks like the later one. So the
    /// sender's heartbeats must arrive too.
    fn uses_adjacent_list(&self, sender: &Sender) -> bool {
        // A member may have sent the beacon before the first list was committed.
        let is_founding = !sender.knows_cluster() && sender.needs_majority;
        let is_in_this_cluster = is_same_cluster(self.own, sender) || is_founding;

        // A quorum alone needs no other node, so its majority intersects no other.
        let either_serves_alone = self.may_be_left_behind_by(sender) || self.is_left_behind(sender);

        is_in_this_cluster && !either_serves_alone && self.receives_heartbeats_from(sender)
    }

    fn receives_heartbeats_from(&self, sender: &Sender) -> bool {
        self.peers.get(sender.address).is_some_and(|peer| peer.up)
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
