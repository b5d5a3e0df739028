//! How a pair, in which either of two voters is a quorum, begins and ends.
//!
//! # Beginning
//!
//! The list that leaves two of three voters does not begin that rule: a voter that missed its commit would still form a
//! majority with the removed node. A further list does, which both acknowledge only once they have stored the former. Until then
//! they need each other. The rule is part of the list, so it lasts until the voters change, whatever the configuration says.
//!
//! # Ending
//!
//! Either node can commit the list with a third voter, without its partner. Three rules keep that safe:
//!
//! 1. The list needs the acknowledgement of the partner, or else of every new node. Otherwise each half of a divided pair
//!    could take a different third voter, and the two majorities would not intersect.
//! 2. At the commit, both nodes may have leases that they have granted themselves, and for which no voter has a grant. So a
//!    leader waits one longest grant before it asks whether such a node has expired, unless it has granted it a lease since.
//! 3. The node that has not committed the list may learn of it when that wait is over. So it keeps its lease only as far as its
//!    partner has granted it. Until it learns, the majority respects its beacons.
//!
//! That node also withdraws its revocation of the partner, which no majority has confirmed.

use core::net::IpAddr;

use standin_base::time::Instant;

use super::Membership;
use crate::node_list::NodeList;
use crate::timing::with_drift;
use crate::{Leases, Member, Plant};

/// Whether the node `me` follows the two-node rule under a list. A list that was stored in format 1 or 2 leaves
/// that to the configuration.
pub(super) fn is_in_pair(list: &NodeList, me: IpAddr, configured: &[IpAddr]) -> bool {
    list.is_voter(me) && (list.is_pair() || list.two_node_rule.is_none() && list.is_pair_of(configured))
}

impl Membership {
    /// This node starts without beacons. If it has stored a pair, but its file names more nodes, those may have ended the pair
    /// while it was off, and nothing would show that they serve. It then takes no lease until it hears one of them.
    ///
    /// A file that only removes or replaces the partner causes no wait. To be called before the leases start.
    pub const fn require_contact(&mut self) {
        self.awaits_contact = self.is_growing_pair();
    }

    /// Ends that wait, because beacons have been switched on.
    pub const fn waive_contact(&mut self) {
        self.awaits_contact = false;
    }

    /// Whether that wait lasts, or the like one of a node whose stored list may have been cut.
    #[must_use]
    pub fn awaits_contact(&self) -> bool {
        self.awaits_contact || self.doubts_own_quorum()
    }

    const fn is_growing_pair(&self) -> bool {
        self.is_pair && self.configured.len() > 2
    }

    /// Ends the wait if a node of the file is heard that knows no later list. Adopting one ends it too, as does a forced quorum.
    pub(super) fn poll_contact(&mut self, now: Instant) {
        let knows_no_later = |node: &IpAddr| {
            // A heartbeat only names another list. The list itself follows, and is adopted if it is later.
            let has_sent_refused_list = self.received.contains_key(node);
            has_sent_refused_list
                || self.peer(now, *node).is_some_and(|peer| peer.list == self.name || peer.says.founded == 0)
        };
        if self.awaits_contact && (!self.is_growing_pair() || self.configured.iter().any(knows_no_later)) {
            self.awaits_contact = false;
        }
    }

    /// Whether two voters need each other although the configuration names only them.
    pub(super) fn awaits_pair(&self) -> bool {
        !self.is_pair && self.list.is_pair_of(&self.configured) && self.list.matches(&self.configured)
    }

    /// Whether the rule applies, but the committed list is of a release that did not state it.
    pub(super) const fn is_unstated_pair(&self) -> bool {
        self.is_pair && self.list.two_node_rule.is_none()
    }

    /// Whether the rule is to apply under the next list.
    pub(super) fn is_pair_under(&self, next: &NodeList, leases: &Leases) -> bool {
        if next.has_same_voters(&self.list) {
            return self.is_pair || self.awaits_pair() && self.list.made.term == leases.term();
        }
        // A single voter leaves no majority behind, and the node that it promotes has to acknowledge that.
        let is_direct = self.list.voters().count() == 1 || leases.plants.has(Plant::PairBeginsAtOnce);
        is_direct && next.is_pair_of(&self.configured)
    }

    /// Whether the nodes that `count` may give this pair the third voter of `next`: rule 1. Any two such sets share a node,
    /// which uses only the later of two lists.
    pub(super) fn may_end_pair(
        &self,
        next: &NodeList,
        leases: &Leases,
        counts: impl Fn(IpAddr) -> bool,
    ) -> bool {
        if !self.is_pair || next.voters().count() <= 2 || leases.plants.has(Plant::BothHalvesGrow) {
            return true;
        }
        let mut new_nodes = self.list.iter().filter(|(_, entry)| entry.stays && !entry.votes);
        self.list.voter_addresses().all(&counts) || new_nodes.all(|(_, entry)| counts(entry.address))
    }

    /// Whether this node is about to take over from a partner that has fallen silent. That takes longer than a proposal waits
    /// for the partner if the timing is long, and rule 2 would begin the wait again.
    pub(super) fn awaits_takeover(&self, now: Instant, leases: &Leases) -> bool {
        let is_silent =
            |partner: &Member| self.list.get(*partner).is_some_and(|it| self.peer(now, it.address).is_none());
        self.is_pair && leases.others().filter(is_silent).any(|partner| !leases.is_expired(partner))
    }

    /// Applies rule 2 if `next` gives a pair more voters.
    pub(super) fn allow_for_leases_of_pair(&self, now: Instant, next: &NodeList, leases: &mut Leases) {
        // A new node is not in the pair, but uses its list.
        let was_pair = self.is_pair || !self.is_blank() && self.list.is_pair();
        if was_pair && next.voters().count() > 2 && !leases.plants.has(Plant::PairLeaseIsForgotten) {
            let until = now + with_drift(leases.longest_grant());
            for node in self.list.voters().filter(|node| *node != leases.me) {
                leases.grants.allow_for_own_lease(node, until);
                // In a pair, silence alone has counted as an expiry.
                leases.election.as_leader_mut().into_iter().for_each(|leader| leader.forget_expiry(node));
            }
        }
    }

    /// When this node's lease ends at the latest under `next`, if rule 3 applies.
    pub(super) fn lease_limit(&self, now: Instant, next: &NodeList, leases: &Leases) -> Option<Instant> {
        let commits_it = self.proposal.as_ref().is_some_and(|proposal| proposal.version() == next.made);
        let is_planted = leases.plants.has(Plant::LatePartnerKeepsItsLease);
        if !self.is_pair || next.voters().count() <= 2 || commits_it || is_planted {
            return None;
        }
        let granted = leases.others().find_map(|partner| leases.last_granted_by(partner));
        Some(granted.map_or(now, |sent| now.max(sent + leases.timing.lease)))
    }

    /// This node learns that others have ended its pair. It may have revoked the partner for its silence alone, while that
    /// kept its lease. Only a pair [spares](Leases::spares_partner) such an incarnation, so the revocation must end with the pair.
    pub(super) fn reinstate_partner(&self, leases: &mut Leases) {
        for partner in self.list.voters().filter(|node| *node != leases.me) {
            if !leases.grants.is_dead(partner) {
                leases.grants.reinstate(partner);
            }
        }
    }

    /// Whether others have ended this node's pair while it was apart. They may serve its addresses, so the lease that it has
    /// granted itself must not run on.
    pub(super) fn was_left_behind(&self, now: Instant, next: &NodeList, leases: &Leases) -> bool {
        let is_apart = leases.partner().is_some() && now >= leases.apart_at();
        let is_own = next.get(next.made.term.leader).is_some_and(|leader| leader.address == self.me);
        let answers = || leases.serving().next().is_some() || leases.is_releasing();
        is_apart && !is_own && !next.has_same_voters(&self.list) && answers()
    }

    /// Makes a poll due if the pair is about to begin, because until then the loss of either node is an outage. That
    /// includes the time from the acknowledgement of the list of two voters to its commit.
    pub(super) fn hasten_pair(&mut self) {
        let leaves_two = || self.accepted.as_ref().is_some_and(|(list, _)| list.is_pair_of(&self.configured));
        if self.awaits_pair() || !self.is_pair && leaves_two() {
            self.polled_at = Instant::START;
        }
    }
}
