//! Switching to a committed list, and leaving a cluster whose list omits this node.
//!
//! Whether to switch is decided elsewhere: by the leader's commit, by the rules of [adoption](super::adoption), or by
//! force. This file decides what survives the switch. If the new list continues the old one, the node keeps its lease, and
//! only the new voters can renew it. The lease may end earlier than it would have, in particular if another node has ended
//! this node's pair. Otherwise the node *starts over*: it releases all addresses, forgets its grants, and keeps a start-up
//! silence that outlasts them. So no lease is carried into a list whose voters would not respect it.
//!
//! The only entry point is `activate`, and nothing else replaces `list`. The caller's `Adoption` says whether the new list
//! continues the old one (`Later`), does not (`Restart`), or is another cluster's (`Foreign`). The order of the steps matters:
//! all that compare the two lists come before `install`.
//!
//! A *pair* is two voters of which either is a quorum, and can grant itself a lease. A node is *blank* while it has no committed
//! list, and `promised` is the latest version that it has accepted.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::Membership;
use super::adoption::Adoption;
use super::two_nodes::follows_two_node_rule;
use crate::node_list::{ListVersion, NodeList};
use crate::{Effect, Leases};

impl Membership {
    /// Switches to a committed list. It need not be stored first: until it is, no later list is acknowledged.
    pub(super) fn activate(
        &mut self,
        now: Instant,
        mut list: NodeList,
        adoption: Adoption,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        // The limit depends on whether the list is this node's own proposal, which the next step forgets.
        let lease_limit = self.lease_limit_after_pair(now, &list, leases);
        self.forget_proposals_and_waits();

        let Some(me) = list.find(self.me) else {
            self.leave(now, list, leases, out);
            return;
        };
        let start_over = adoption != Adoption::Later || self.must_start_over(now, &list, leases);

        if adoption == Adoption::Foreign {
            // The versions of different clusters cannot be compared.
            self.promised = ListVersion::default();
        } else if !self.is_blank() && list.identity.is_none() {
            // The sender has stored the list in format 1, which has no identity.
            list.identity = self.list.identity;
        }

        // If a pair ends, the leader has to wait out the leases that its nodes have granted themselves.
        self.allow_for_leases_of_pair(now, &list, leases);
        let continues_pair = self.keeps_unstated_pair(&list) && !start_over;
        self.is_pair = follows_two_node_rule(&list, self.me, &self.configured) || continues_pair;
        self.forget_removed_nodes(&list, leases);

        let voters = list.voters().collect();
        if start_over {
            leases.start_over_with_voters(now, me, voters, out);
        } else {
            leases.continue_with_voters(now, voters);
        }
        if let Some(limit) = lease_limit {
            // Another node has ended this node's pair. The lease lasts only as far as the partner has granted it, and this
            // node's revocation of the partner no longer counts. This must follow the switch, which carries the lease over.
            leases.lease.limit_carried_over(limit);
            self.reinstate_partner(leases);
        }

        self.install(now, list, leases, out);
    }

    /// Whether this node's pair goes on under a list of an older format, which does not state the two-node rule.
    fn keeps_unstated_pair(&self, next: &NodeList) -> bool {
        self.is_pair && next.two_node_rule.is_none() && next.has_same_voters(&self.list)
    }

    /// Forgets what applied only under the old list.
    fn forget_proposals_and_waits(&mut self) {
        self.accepted = None;
        self.proposal = None;
        // These waits guard against an outdated or truncated stored list, and that list is being replaced.
        self.awaits_contact = false;
        self.is_in_doubt = false;
        self.founding.restart();
    }

    /// Whether this node has to start over although `next` is a later list of its own cluster.
    fn must_start_over(&self, now: Instant, next: &NodeList, leases: &Leases) -> bool {
        // The partner has removed this node and added it again, while this node may have been serving alone. Or a node of
        // a pair has missed this node's promotion, and made a later list by itself.
        let loses_vote = self.list.is_voter(self.me) && !next.is_voter(self.me);
        let missed_removal = loses_vote && (self.is_pair || next.is_pair());

        // Grants are recorded by the nodes' numbers, so they mean nothing once those have changed.
        let is_renumbered = !next.has_same_numbers(&self.list);

        // Others have ended this node's pair while it served alone, so they may serve the same addresses by now.
        let has_served_apart = self.was_left_behind(now, next, leases);

        // After a forced quorum, the majorities of the two lists need not intersect.
        let quorum_was_forced = self.is_other_generation(next);

        missed_removal || is_renumbered || has_served_apart || self.is_removed() || quorum_was_forced
    }

    /// Notes which nodes `next` omits, and makes the leases forget them.
    fn forget_removed_nodes(&mut self, next: &NodeList, leases: &mut Leases) {
        self.removed_nodes.extend(self.list.iter().map(|(_, entry)| entry.address));
        self.removed_nodes.retain(|address| next.find(*address).is_none());

        // A new node may get the number of a removed one, and must not inherit its reports.
        for (member, entry) in self.list.iter() {
            let is_same_node = next.get(member).is_some_and(|next_entry| next_entry.address == entry.address);
            if !is_same_node {
                leases.peers.forget(member);
            }
        }
    }

    /// Makes `list` the one that this node uses, and starts to store it.
    fn install(&mut self, now: Instant, list: NodeList, leases: &mut Leases, out: &mut Vec<Effect>) {
        self.name = list.name();
        self.list = list;
        self.removed_by = None;
        self.changed = true;
        self.configure_leases(now, leases);

        // Nodes that have just been sent the old list may be sent the new one at once.
        self.informed.clear();

        // A node that has neither a committed list nor a promise has nothing to remember.
        if self.latest_version() != ListVersion::default() {
            self.storage.invalidate();
            self.store_if_due(now, leases, out);
        }
    }

    /// Handles a later list that omits this node. This node is no voter any more, so its lease is not renewed.
    fn leave(&mut self, now: Instant, list: NodeList, leases: &mut Leases, out: &mut Vec<Effect>) {
        // The leases were switched at the first removal, so only the latest list has to be remembered.
        if self.is_removed() {
            self.removed_by = Some(list);
            return;
        }

        // A node of a pair may have been serving alone, beside the nodes that have removed it.
        let quorum_was_forced = self.is_other_generation(&list);
        let start_over = self.is_pair || quorum_was_forced;

        // This node's number may belong to another node by now.
        let me = leases.me;
        let voters = list.voters().filter(|voter| *voter != me).collect();

        self.removed_by = Some(list);
        self.is_pair = false;
        self.changed = true;
        if start_over {
            leases.start_over_with_voters(now, me, voters, out);
        } else {
            leases.continue_with_voters(now, voters);
        }
        self.configure_leases(now, leases);
    }
}
