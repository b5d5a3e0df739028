//! The leader's part in a change of the nodes: which list to propose next, and when that list is committed.
//!
//! A change first marks the nodes: new ones join without a vote, and leaving ones are drained of their addresses. Then
//! each further list promotes one node to a voter, or removes one.
//!
//! Three rules keep every two majorities that can grant leases intersecting:
//!
//! 1. A list changes at most one vote, and is committed only once majorities of its own voters and of the previous
//!    list's have acknowledged it.
//! 2. After a commit, the leader proposes no further change until all leases that the old voters granted have expired.
//! 3. A leader's first list changes no vote. It supersedes whatever earlier leaders have proposed.
//!
//! A *pair* is two voters of which either is a quorum. [`two_nodes`](super::two_nodes) has its additional rules.
//!
//! `Membership::poll` calls `poll_list_changes` while this node leads and has a lease. The state of this file is `proposal`, the
//! list that awaits acknowledgements. `list` is the committed list, and `configured` the nodes that it should have.
//! A node is *blank* until it has a committed list, and a list's *identity* tells its cluster from others.
//!
//! A `Plant` is a deliberate bug that the tests must find. In production `plants.has(..)` is always false.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedSet;
use standin_base::time::{Duration, Instant};

use super::Membership;
use super::adoption::Adoption;
use crate::message::{Message, Term};
use crate::node_list::{ListVersion, NODES_MAX, NodeList};
use crate::{Effect, Leases, Member, Plant};

/// What the leader does next about the list.
enum NextStep {
    /// It wants to commit this list, whose version is not set yet.
    Propose(NodeList),
    /// It is the last node to leave. A leader never removes itself, so it lets the next leader do that.
    HandOver,
    /// The committed list needs no change, or none can be made now.
    Wait,
}

/// How long the leader waits for live voters beyond both majorities, so that a voter with a slow disk does not fall behind the
/// others' list. The wait counts from `Proposal::since`, not from when the majorities were reached.
const SLOW_DISK_WAIT: Duration = Duration::from_secs(1);

/// A list that this node has proposed.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Proposal {
    list: NodeList,
    /// The nodes that have stored its version, possibly including this one.
    acknowledged_by: SortedSet<IpAddr>,
    /// When it was first proposed.
    since: Instant,
}

impl Proposal {
    pub(super) const fn version(&self) -> ListVersion {
        self.list.version
    }

    /// Counts a node's acknowledgement, unless it is for another proposal.
    pub(super) fn record_acknowledgement(&mut self, node: IpAddr, version: ListVersion) {
        if version == self.version() {
            self.acknowledged_by.insert(node);
        }
    }

    fn is_acknowledged_by(&self, node: IpAddr) -> bool {
        self.acknowledged_by.contains(&node)
    }

    /// Whether this proposal was made in `term`, and has the nodes and the quorum of `wanted`.
    fn proposes(&self, wanted: &NodeList, term: Term) -> bool {
        self.version().term == term
            && self.list.two_node_rule == wanted.two_node_rule
            && self.list.iter().eq(wanted.iter())
    }
}

impl Membership {
    /// One round of the leader: proposes the next list, and repeats or commits that proposal.
    pub(super) fn poll_list_changes(&mut self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) {
        if let Some(digest) = self.poll_outvoted(now) {
            // A node with the prevailing configuration takes over, because that may not even name this node.
            leases.transfer_leadership_among(now, |member| self.has_configuration(now, *member, digest), out);
            return;
        }

        // Dropping a proposal is safe, because only its proposer could commit it.
        match self.next_step(now, leases) {
            NextStep::Propose(wanted) => self.pursue(now, wanted, leases, out),
            NextStep::HandOver => {
                leases.transfer_leadership_among(now, |member| self.is_staying_voter(*member), out);
                self.proposal = None;
            }
            NextStep::Wait => self.proposal = None,
        }
    }

    /// Proposes `wanted` unless it is the proposal already, and then commits or repeats it.
    fn pursue(&mut self, now: Instant, wanted: NodeList, leases: &mut Leases, out: &mut Vec<Effect>) {
        let term = leases.term();
        let is_proposed = self.proposal.as_ref().is_some_and(|proposal| proposal.proposes(&wanted, term));
        if !is_proposed {
            self.propose(now, wanted, leases, out);
        }
        // The leader's own acknowledgement is retried in each round, because its write or its silence may not have ended.
        self.acknowledge_if_ready(now, leases, out);
        self.drive_proposal(now, leases, out);
    }

    /// Decides what this node does next about the list.
    fn next_step(&self, now: Instant, leases: &Leases) -> NextStep {
        // Rule 2. The list that begins a pair changes no voter, so it need not wait for earlier leases.
        let earlier_leases_have_expired = leases.voters_are_settled(now);
        if !earlier_leases_have_expired && !self.has_yet_to_begin_pair() {
            return NextStep::Wait;
        }

        match self.next_step_for_nodes(now, leases) {
            NextStep::Propose(_) if !leases.leads() => NextStep::Wait,
            NextStep::Propose(mut list) => {
                list.set_two_node_rule(self.proposal_needs_two_node_rule(&list, leases));
                NextStep::Propose(list)
            }
            step @ (NextStep::HandOver | NextStep::Wait) => step,
        }
    }

    /// The next step towards the configured nodes. `next_step` sets the two-node rule of a proposed list.
    fn next_step_for_nodes(&self, now: Instant, leases: &Leases) -> NextStep {
        // Before anything changes, the present nodes commit their first list, or what an older format did not store.
        if self.is_blank() || self.list.identity.is_none() || self.is_pair_under_older_format() {
            return NextStep::Propose(self.list.clone());
        }
        if !self.all_configured_agree(now) {
            return NextStep::Wait;
        }
        let nodes_are_marked = self.list.has_staying_nodes(&self.configured);
        if !nodes_are_marked {
            return self.list_with_marked_nodes(now, leases).map_or(NextStep::Wait, NextStep::Propose);
        }
        if self.has_yet_to_begin_pair() {
            // Only two voters are left. They stay as they are, and `next_step` adds the two-node rule.
            return NextStep::Propose(self.list.clone());
        }

        let Some(changed) = self.list_with_one_vote_changed(now, leases) else {
            return if self.is_last_to_leave() { NextStep::HandOver } else { NextStep::Wait };
        };

        // Rule 3: a leader's first list changes no vote.
        let has_own_list = self.list.version.term == leases.term();
        NextStep::Propose(if has_own_list { changed } else { self.list.clone() })
    }

    /// The list that begins a change: it adds the new nodes without a vote, and marks the unconfigured ones as leaving.
    fn list_with_marked_nodes(&self, now: Instant, leases: &Leases) -> Option<NodeList> {
        // One edited file must not change the cluster. The planted bug lets it.
        if !self.majority_agrees(now) && !leases.plants.has(Plant::OneFileSuffices) {
            return None;
        }

        let mut list = self.list.clone();
        list.set_configured(&self.configured);
        (list.iter().count() <= NODES_MAX).then_some(list)
    }

    /// Whether this node is leaving, and no other is.
    fn is_last_to_leave(&self) -> bool {
        let others_stay = self.list.iter().all(|(_, entry)| entry.stays || entry.address == self.me);
        others_stay && !self.stays()
    }

    fn is_staying_voter(&self, member: Member) -> bool {
        self.list.get(member).is_some_and(|entry| entry.stays && entry.votes)
    }

    /// The committed list with one node promoted or removed, such that it can be committed now.
    fn list_with_one_vote_changed(&self, now: Instant, leases: &Leases) -> Option<NodeList> {
        for member in self.nodes_to_change(now, leases) {
            let mut list = self.list.clone();
            if self.list.get(member).is_some_and(|entry| entry.stays) {
                list.promote(member);
            } else {
                list.remove(member);
            }

            // The planted bug also proposes a list whose voters are down.
            let can_commit = self.has_both_majorities(&list, leases, |node| self.can_acknowledge(now, node));
            if can_commit || leases.plants.has(Plant::ProposalCountsAtAStart) {
                return Some(list);
            }
        }
        None
    }

    /// The nodes that are ready to be promoted or removed, in the order in which the leader prefers them.
    fn nodes_to_change(&self, now: Instant, leases: &Leases) -> Vec<Member> {
        let mut members = Vec::new();

        // Removing a non-voter changes no majority.
        for (member, entry) in self.list.leaving() {
            if entry.address != self.me && !entry.votes {
                members.push(member);
            }
        }
        for (member, entry) in self.list.joining() {
            if self.can_acknowledge(now, entry.address) {
                members.push(member);
            }
        }

        // While a new node still lacks its vote, a voter is removed only if at least three remain. The new node may never
        // start, and two remaining voters would need each other, since the configuration does not make them a pair. With more
        // than three, the removal need not wait. The planted bug removes voters regardless, and lets any two be a pair.
        let may_remove_voter = self.list.joining().next().is_none()
            || self.list.voters().count() > 3
            || leases.plants.has(Plant::AnyTwoVotersAreAPair);
        if !may_remove_voter {
            return members;
        }

        // A voter is removed only when it can hold no address: its lease has expired, or it has released them all.
        for (member, entry) in self.list.leaving() {
            let is_other = entry.address != self.me;
            let is_down = self.peer(now, entry.address).is_none();
            if is_other && is_down && leases.is_expired(member) {
                members.push(member);
            }
        }
        for (member, entry) in self.list.leaving() {
            let is_other = entry.address != self.me;
            // `retained` are the nodes that the cluster machine does not want removed yet.
            let has_released_all = leases.is_drained(member);
            if is_other && has_released_all && !self.retained.contains(&entry.address) {
                members.push(member);
            }
        }
        members
    }

    /// Gives `list` the next version, and makes it this node's proposal in place of any earlier one.
    fn propose(&mut self, now: Instant, mut list: NodeList, leases: &mut Leases, out: &mut Vec<Effect>) {
        let term = leases.term();
        let latest = self.latest_version();
        let number = if latest.term == term { latest.number.saturating_add(1) } else { 0 };
        list.version = ListVersion { term, number };
        list.ensure_identity();

        self.proposal = Some(Proposal { list: list.clone(), acknowledged_by: SortedSet::new(), since: now });

        // The leader stores its promise like any other node before its own acknowledgement counts.
        self.accept(now, self.me, &list, leases, out);
    }

    /// Commits the proposal if enough nodes have acknowledged it, and otherwise sends it to those that have not.
    fn drive_proposal(&mut self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) {
        let Some(proposal) = &self.proposal else { return };

        if self.may_commit(now, proposal, leases) {
            let list = proposal.list.clone();
            self.commit(now, list, leases, out);
            return;
        }

        for node in self.yet_to_acknowledge(proposal) {
            if node != self.me {
                let list = Box::new(proposal.list.clone());
                out.push(Effect::SendToAddress(node, Message::NodeList { list, is_committed: false }));
            }
        }
    }

    /// The nodes that have not acknowledged a proposal. They are taken from the committed list, because a leaving voter
    /// is needed too, although the proposal may omit it.
    fn yet_to_acknowledge(&self, proposal: &Proposal) -> impl Iterator<Item = IpAddr> {
        self.list.iter().map(|(_, entry)| entry.address).filter(|node| !proposal.is_acknowledged_by(*node))
    }

    fn may_commit(&self, now: Instant, proposal: &Proposal, leases: &Leases) -> bool {
        // Rule 1.
        if !self.has_both_majorities(&proposal.list, leases, |node| proposal.is_acknowledged_by(node)) {
            return false;
        }

        // Ending a pair now would delay the takeover from a silent partner.
        if proposal.list.voters().count() > 2 && self.awaits_takeover(now, leases) {
            return false;
        }

        // A node gets its vote only after its own acknowledgement, which shows that it is ready to grant.
        let mut promoted = proposal.list.voter_addresses().filter(|node| !self.list.is_voter(*node));
        if !promoted.all(|node| proposal.is_acknowledged_by(node)) {
            return false;
        }

        let awaits_slow_voter = self
            .yet_to_acknowledge(proposal)
            .any(|node| self.list.is_voter(node) && self.can_acknowledge(now, node));
        !awaits_slow_voter || now.since(proposal.since) >= SLOW_DISK_WAIT
    }

    /// Switches to the proposed list. The other nodes learn of the commit from the name in this node's next message.
    fn commit(&mut self, now: Instant, list: NodeList, leases: &mut Leases, out: &mut Vec<Effect>) {
        // The partner is looked up first, because `activate` replaces `list` and `is_pair`.
        let removed_partner = if self.is_pair {
            self.list.voter_addresses().find(|voter| list.find(*voter).is_none())
        } else {
            None
        };

        self.activate(now, list, Adoption::Later, leases, out);

        if let Some(partner) = removed_partner {
            // The partner gets no more heartbeats, and would take over while this node's next lease is running.
            self.send_list(partner, out);
        }
        // If this commit has left two voters, the list that begins their pair should follow without waiting for a poll.
        self.poll_early_if_pair_begins();
    }

    /// Whether the nodes for which `counts` is true are a quorum of both the committed voters and those of `next`.
    /// A pair [needs more](Self::may_end_pair) to grow.
    fn has_both_majorities(&self, next: &NodeList, leases: &Leases, counts: impl Fn(IpAddr) -> bool) -> bool {
        self.has_quorum(&self.list, leases, &counts)
            && self.has_quorum(next, leases, &counts)
            && self.may_end_pair(next, leases, &counts)
    }

    /// Whether the nodes for which `counts` is true are a quorum of the voters of `list`.
    fn has_quorum(&self, list: &NodeList, leases: &Leases, counts: impl Fn(IpAddr) -> bool) -> bool {
        // The two-node rule applies to changes too. Otherwise a survivor could not replace its dead partner.
        let is_current_pair = self.is_pair && list.has_same_voters(&self.list);
        let one_suffices =
            list.voters().count() == 2 && (is_current_pair || leases.plants.has(Plant::AnyTwoVotersAreAPair));
        let needed = if one_suffices { 1 } else { list.majority() };

        list.voter_addresses().filter(|voter| counts(*voter)).count() >= needed
    }

    /// Whether a node can acknowledge a proposal: it runs, uses the committed list and has a working disk.
    fn can_acknowledge(&self, now: Instant, node: IpAddr) -> bool {
        if node == self.me {
            return !self.storage.has_failed();
        }
        self.peer_with_same_list(now, node).is_some_and(|peer| !peer.advertisement.storage_failed)
    }
}
