//! Switching to a committed list, and leaving a cluster whose list omits this node.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::Membership;
use super::adoption::Adoption;
use super::two_nodes::is_in_pair;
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
        let lease_limit = self.lease_limit(now, &list, leases);
        (self.accepted, self.proposal) = (None, None);
        self.awaits_contact = false;
        self.is_in_doubt = false;
        self.founding.restart();
        let Some(me) = list.find(self.me) else { return self.leave(now, &list, leases, out) };
        // The partner has removed this node and added it again, while it may have been serving alone. Or a node of a
        // pair has missed this node's promotion, and made a later list by itself.
        let missed_removal =
            (self.is_pair || list.is_pair()) && self.list.is_voter(self.me) && !list.is_voter(self.me);
        let start_over = adoption != Adoption::Later
            || missed_removal
            || self.was_left_behind(now, &list, leases)
            || self.is_removed()
            || self.is_other_generation(&list)
            || !list.has_same_numbers(&self.list);
        if adoption == Adoption::Foreign {
            self.promised = ListVersion::default();
        } else if !self.is_blank() {
            // A list that was stored in format 1 has no identity.
            list.identity = list.identity.or(self.list.identity);
        }
        self.allow_for_leases_of_pair(now, &list, leases);
        let keeps_rule = list.two_node_rule.is_none() && list.has_same_voters(&self.list) && !start_over;
        self.is_pair = is_in_pair(&list, self.me, &self.configured) || self.is_pair && keeps_rule;
        self.removed_nodes.extend(self.list.iter().map(|(_, entry)| entry.address));
        self.removed_nodes.retain(|address| list.find(*address).is_none());
        for (member, entry) in self.list.iter() {
            if list.get(member).is_none_or(|other| other.address != entry.address) {
                leases.peers.forget(member);
            }
        }
        leases.adopt_voters(now, (me, list.voters().collect()), start_over, out);
        if let Some(end) = lease_limit {
            leases.lease.limit_carried_over(end);
            self.reinstate_partner(leases);
        }
        (self.name, self.list, self.removed_by, self.changed) = (list.name(), list, None, true);
        self.constrain(now, leases);
        if !self.informed.is_empty() {
            self.informed.clear();
        }
        if self.list.made.max(self.promised) != ListVersion::default() {
            self.storage.invalidate();
            self.store(now, leases, out);
        }
    }

    /// A later list omits this node.
    fn leave(&mut self, now: Instant, list: &NodeList, leases: &mut Leases, out: &mut Vec<Effect>) {
        if self.removed_by.replace(list.clone()).is_none() {
            // A node of a pair may have been serving alone, beside the nodes that have removed it.
            let start_over = core::mem::take(&mut self.is_pair) || self.is_other_generation(list);
            self.changed = true;
            // This node's number may belong to another node by now.
            let me = leases.me;
            let voters = list.voters().filter(|voter| *voter != me).collect();
            leases.adopt_voters(now, (me, voters), start_over, out);
            self.constrain(now, leases);
        }
    }
}
