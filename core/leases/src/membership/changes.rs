//! The leader's part: which list to propose next, and when it is committed.
//!
//! A change first marks the nodes: new ones join without a vote, and leaving ones are drained. Then each list promotes
//! or removes one node.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedSet;
use standin_base::time::{Duration, Instant};

use super::adoption::Adoption;
use super::{MISMATCH_GRACE, Membership, nodes_digest};
use crate::message::Message;
use crate::node_list::{Identity, ListVersion, NODES_MAX, NodeList};
use crate::{Effect, Leases, Member, Plant};

/// How long the leader waits for the remaining live voters once it has both majorities, so that a voter with a slow disk
/// does not fall behind the others' list.
const SLOW_DISK_WAIT: Duration = Duration::from_secs(1);

/// A list that this node has proposed.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Proposal {
    list: NodeList,
    acknowledged_by: SortedSet<IpAddr>,
    since: Instant,
}

impl Proposal {
    pub(super) const fn version(&self) -> ListVersion {
        self.list.made
    }

    pub(super) fn acknowledged(&mut self, by: IpAddr, version: ListVersion) {
        if version == self.list.made {
            self.acknowledged_by.insert(by);
        }
    }
}

impl Membership {
    /// One round of the leader. A proposal that is no longer wanted is dropped: only its proposer could commit it.
    pub(super) fn lead(&mut self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) {
        if let Some(digest) = self.outvoted_by(now) {
            // A node with the new configuration takes over: this node may not even be in it.
            let has_it = |member: &Member| {
                self.list.get(*member).is_some_and(|entry| self.digest_of(now, entry.address) == Some(digest))
            };
            return leases.transfer_leadership_among(now, has_it, out);
        }
        // The list that begins a pair changes no voter, so it need not wait for earlier leases.
        let wanted = (leases.voters_are_settled(now) || self.awaits_pair())
            .then(|| self.next_list(now, leases, out))
            .flatten();
        let Some(mut list) = wanted.filter(|_| leases.leads()) else { return self.proposal = None };
        list.set_two_node_rule(self.is_pair_under(&list, leases));
        let term = leases.term();
        let is_running = |proposal: &Proposal| {
            proposal.list.made.term == term
                && proposal.list.two_node_rule == list.two_node_rule
                && proposal.list.iter().eq(list.iter())
        };
        if !self.proposal.as_ref().is_some_and(is_running) {
            let last = self.list.made.max(self.promised);
            list.made = ListVersion {
                term,
                number: if last.term == term { last.number.saturating_add(1) } else { 0 },
            };
            list.identity = list.identity.or_else(|| Some(Identity::of_first(&list)));
            self.proposal =
                Some(Proposal { list: list.clone(), acknowledged_by: SortedSet::new(), since: now });
            self.accept(now, (&list, self.me), leases, out);
        }
        self.acknowledge(now, leases, out);
        self.drive_proposal(now, leases, out);
    }

    /// Commits the proposal if enough nodes have acknowledged it, and else sends it to the others.
    fn drive_proposal(&mut self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) {
        let Some(Proposal { list, acknowledged_by, since }) = &self.proposal else { return };
        let has = |node: IpAddr| acknowledged_by.contains(&node);
        // The voters among the leaving nodes are needed too, although the proposal may omit them.
        let missing = || self.list.iter().map(|(_, entry)| entry.address).filter(|node| !has(*node));
        let mut promoted = list.voter_addresses().filter(|node| !self.list.is_voter(*node));
        let is_waiting = || missing().any(|node| self.list.is_voter(node) && self.can_store(now, node));
        let delays_takeover = list.voters().count() > 2 && self.awaits_takeover(now, leases);
        if self.has_both_majorities(list, leases, has)
            && !delays_takeover
            && promoted.all(has)
            && (now.since(*since) >= SLOW_DISK_WAIT || !is_waiting())
        {
            let list = list.clone();
            drop(promoted);
            let removed_partner =
                self.list.voter_addresses().find(|node| self.is_pair && list.find(*node).is_none());
            self.activate(now, list, Adoption::Later, leases, out);
            if let Some(partner) = removed_partner {
                // It gets no more heartbeats, and would take over while this node's next lease is running.
                self.send_list(partner, out);
            }
            return self.hasten_pair();
        }
        let message = || Message::Nodes { list: Box::new(list.clone()), in_use: false };
        out.extend(missing().filter(|node| *node != self.me).map(|node| Effect::Tell(node, message())));
    }

    /// Whether the nodes that `count` are a majority of both the committed voters and those of `next`. A pair's rule
    /// applies here too, or a survivor could not replace its dead partner. But a pair [needs more](Self::may_end_pair) to grow.
    fn has_both_majorities(&self, next: &NodeList, leases: &Leases, counts: impl Fn(IpAddr) -> bool) -> bool {
        let has_majority = |list: &NodeList| {
            let is_pair = self.is_pair && list.has_same_voters(&self.list);
            let needed = match list.voters().count() {
                2 if is_pair || leases.plants.has(Plant::AnyTwoVotersAreAPair) => 1,
                voters => voters / 2 + 1,
            };
            list.voter_addresses().filter(|node| counts(*node)).count() >= needed
        };
        has_majority(&self.list) && has_majority(next) && self.may_end_pair(next, leases, &counts)
    }

    /// Whether a node runs, uses the committed list and has a working disk.
    fn can_store(&self, now: Instant, node: IpAddr) -> bool {
        if node == self.me {
            return !self.storage.has_failed();
        }
        self.peer(now, node).is_some_and(|peer| peer.list == self.name && !peer.says.storage_failed)
    }

    /// Whether a majority of the committed voters has this node's configuration. In a pair one suffices if the other is
    /// down.
    pub(super) fn majority_agrees(&self, now: Instant) -> bool {
        let digests = || self.list.voter_addresses().map(|voter| self.digest_of(now, voter));
        let agreeing = digests().filter(|digest| *digest == Some(self.configured_digest)).count();
        agreeing > digests().count() / 2 || self.is_pair && digests().any(|digest| digest.is_none())
    }

    /// Another configuration that has prevailed for the grace period: a majority of the voters has it, or the committed
    /// list is on its way there and all staying nodes that run have it.
    fn outvoted_by(&mut self, now: Instant) -> Option<u32> {
        let is_other = |digest: &u32| *digest != 0 && *digest != self.configured_digest;
        let differs = self.peers.values().any(|peer| is_other(&peer.says.configured));
        // A leader that can go on does so. Else it and a majority of leaving nodes would take turns for ever.
        let can_go_on = || {
            self.all_configured_agree(now)
                && (self.list.matches(&self.configured) || self.majority_agrees(now))
        };
        let prevailing = (differs && !can_go_on()).then(|| {
            let digests = || self.list.voter_addresses().filter_map(|voter| self.digest_of(now, voter));
            let majority = self.list.voters().count() / 2 + 1;
            let has_majority = |digest: &u32| digests().filter(|other| other == digest).count() >= majority;
            let staying: Vec<IpAddr> =
                self.list.iter().filter(|(_, entry)| entry.stays).map(|(_, entry)| entry.address).collect();
            let is_shared = |digest: &u32| {
                staying.iter().filter_map(|node| self.digest_of(now, *node)).all(|other| other == *digest)
            };
            let of_staying = Some(nodes_digest(&staying)).filter(is_shared);
            digests().find(has_majority).filter(is_other).or(of_staying.filter(is_other))
        });
        let digest = prevailing.flatten();
        self.outvoted_since = digest.and(self.outvoted_since.or(Some(now)));
        digest.filter(|_| self.outvoted_since.is_some_and(|since| now.since(since) >= MISMATCH_GRACE))
    }

    /// Whether every running node that the configuration names has the same configuration.
    fn all_configured_agree(&self, now: Instant) -> bool {
        let mut digests = self.configured.iter().filter_map(|node| self.digest_of(now, *node));
        digests.all(|digest| digest == self.configured_digest)
    }

    /// The nodes of the next list; `None` if the committed one needs no change, or none can be made now.
    fn next_list(&self, now: Instant, leases: &mut Leases, out: &mut Vec<Effect>) -> Option<NodeList> {
        if self.is_blank() || self.list.identity.is_none() || self.is_unstated_pair() {
            return Some(self.list.clone());
        }
        if !self.all_configured_agree(now) {
            return None;
        }
        if !self.list.matches(&self.configured) {
            let mut list = self.list.clone();
            list.set_configured(&self.configured);
            let agreed = self.majority_agrees(now) || leases.plants.has(Plant::OneFileSuffices);
            return (agreed && list.iter().count() <= NODES_MAX).then_some(list);
        }
        if self.awaits_pair() {
            return Some(self.list.clone());
        }
        let list = self.change_one_vote(now, leases);
        let others_stay = || self.list.iter().all(|(_, entry)| entry.stays || entry.address == self.me);
        if list.is_none() && !self.stays() && others_stay() {
            // The next leader removes this node.
            let staying =
                |member: &Member| self.list.get(*member).is_some_and(|entry| entry.stays && entry.votes);
            leases.transfer_leadership_among(now, staying, out);
        }
        // A leader's first list changes no vote.
        list.map(|list| if self.list.made.term == leases.term() { list } else { self.list.clone() })
    }

    /// The committed list with one node promoted or removed, such that it can be committed now.
    fn change_one_vote(&self, now: Instant, leases: &Leases) -> Option<NodeList> {
        let joining = || self.list.iter().filter(|(_, entry)| entry.stays && !entry.votes);
        let leaving = || self.list.iter().filter(|(_, entry)| !entry.stays && entry.address != self.me);
        let is_running = |node: IpAddr| self.peer(now, node).is_some();
        // Adding comes first. A new node that cannot get its vote yet holds up only the last three old ones.
        let may_remove = joining().next().is_none()
            || self.list.voters().count() > 3
            || leases.plants.has(Plant::AnyTwoVotersAreAPair);
        let without_vote = leaving().filter(|(_, entry)| !entry.votes);
        let ready = joining().filter(|(_, entry)| self.can_store(now, entry.address));
        let dead =
            leaving().filter(|(member, entry)| !is_running(entry.address) && leases.is_expired(*member));
        let drained = leaving()
            .filter(|(member, entry)| leases.is_drained(*member) && !self.retained.contains(&entry.address));
        let steps = without_vote.chain(ready).chain(dead.chain(drained).filter(|_| may_remove));
        let mut lists = steps.map(|(member, entry)| {
            let mut list = self.list.clone();
            if entry.stays {
                list.promote(member);
            } else {
                list.remove(member);
            }
            list
        });
        lists.find(|list| {
            self.has_both_majorities(list, leases, |node| self.can_store(now, node))
                || leases.plants.has(Plant::ProposalCountsAtAStart)
        })
    }
}
