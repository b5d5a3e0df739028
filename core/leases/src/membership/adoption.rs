//! Whether a node gives up its list for a committed one that another host has sent.

use alloc::vec::Vec;
use core::cmp::Reverse;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::{Membership, Peer};
use crate::node_list::{Identity, ListVersion, NodeList};
use crate::{Effect, Leases, Plant};

/// How often a node sends its list unasked: well within the time for which that counts.
const ANNOUNCE_INTERVAL: Duration = Duration::from_millis(400);

/// How an adopted list relates to the one that it replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Adoption {
    /// It continues that list: the node keeps its lease and its addresses.
    Later,
    /// That list came from the configuration, and had other voters.
    First,
    /// It is another cluster's.
    Foreign,
}

/// Which committed list a node has sent, and when.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Answer {
    pub(super) at: Instant,
    pub(super) cluster: Option<Identity>,
    pub(super) version: ListVersion,
}

impl Membership {
    /// How `list`, which `from` uses, replaces this node's; `None` if it does not.
    pub(super) fn adoption(
        &self,
        now: Instant,
        from: IpAddr,
        list: &NodeList,
        leases: &Leases,
    ) -> Option<Adoption> {
        let name = list.name();
        let sender_has_lease = self.peer(now, from).is_some_and(|peer| peer.list == name && peer.leased);
        let (has_lease, is_configured) = (leases.lease_end().is_some(), list.matches(&self.configured));
        let own = list.find(self.me).and_then(|me| list.get(me));
        if self.is_unconfirmed() {
            let same_voters = list.voter_addresses().eq(self.list.voter_addresses());
            let adopts = if list.made == ListVersion::default() {
                // Between initial lists that order the same nodes differently, the lower name wins.
                !has_lease && is_configured && list.matches_nodes_of(&self.list) && name < self.name
            } else {
                // This node may have lost its disk. Its vote must not revive a list that was superseded long ago.
                // One from the middle of a change matches the configuration too, but has other majorities.
                let is_current = is_configured && is_settled(list)
                    || self.hears_configured_majority(now, leases)
                        && (is_configured
                            || self.can_revive(now, from, list, leases)
                            || self.is_last_missing_vote(now, list, leases));
                is_current && !self.knows_later(list, leases)
                    || sender_has_lease
                    || list.made == self.promised
                    || same_voters && self.promised != ListVersion::default() && list.made > self.promised
                    || !own?.votes
            };
            return own
                .filter(|_| adopts)
                .map(|_| if same_voters { Adoption::Later } else { Adoption::First });
        }
        if !self.is_known(from) || list.made == ListVersion::default() {
            return None;
        }
        let is_later = list.made > self.list.made;
        let same_cluster = match (self.list.identity, list.identity) {
            // The cluster may have got its identity while this node was down.
            (None, Some(_)) => is_later,
            (ours, theirs) => ours == theirs,
        };
        if same_cluster || leases.plants.has(Plant::NoClusterIdentity) {
            return is_later.then_some(Adoption::Later);
        }
        // Versions of different clusters cannot be compared. The configuration decides, then who serves, then age.
        let rank = |list: &NodeList, leased: bool| {
            (leased, list.matches(&self.configured), is_settled(list), list.identity.map(Reverse))
        };
        let agrees = |node: &IpAddr| self.digest_of(now, *node) == Some(self.configured_digest);
        // If no list names the configured nodes and none has a majority, one must give way.
        let is_stuck = || {
            let answers = |node: &IpAddr| self.answers.contains_key(node) && self.peer(now, *node).is_none();
            !has_lease
                && self.configured.iter().all(|node| agrees(node) || answers(node))
                && self.can_revive(now, from, list, leases)
                && !self.knows_later(list, leases)
                && !leases.plants.has(Plant::StuckListsWait)
        };
        let joins = own.is_some() && name != self.name && (is_configured || is_stuck());
        // No other node can adopt a removed node's list. But it sends no heartbeats, so nobody warns it of a cluster that
        // serves. Heartbeats of all configured nodes show at least that none of them is in one.
        let is_idle = |node: &IpAddr| agrees(node) && self.peer(now, *node).is_none_or(|peer| !peer.leased);
        let is_superseded = self.is_removed()
            && self.configured.iter().all(is_idle)
            && !leases.plants.has(Plant::RemovedNodeKeepsItsList);
        let ranks_higher = rank(list, sender_has_lease) > rank(&self.list, has_lease);
        (joins && (ranks_higher || is_superseded && is_stuck())).then_some(Adoption::Foreign)
    }

    /// Whether a node without a committed list goes over to the nodes of its changed configuration.
    ///
    /// One that has never been part of a cluster does, as it would at a restart. So does one whose cluster has lost its
    /// quorum before its first list, because the others have restarted with that configuration.
    pub(super) fn adoption_of_configured(&self, now: Instant, leases: &Leases) -> Option<Adoption> {
        let is_idle = leases.lease_end().is_none() && !self.is_pair;
        // A node that has only reloaded still uses this list, and may be serving out of reach by now.
        let has_gone_over = |voter: &IpAddr| {
            self.peer(now, *voter).is_some_and(|Peer { list, says, .. }| {
                *list != self.name
                    && says.upgraded
                    // It has an identity once it has accepted a first list, committed or not.
                    && (says.founded == 0 || *list == NodeList::from_config(&self.configured).name())
                    && says.configured == self.configured_digest
            })
        };
        let gone_over = self.list.voter_addresses().filter(has_gone_over).count();
        if self.promised == ListVersion::default() {
            let follows = is_idle && gone_over > 0 && self.majority_agrees(now);
            return (!self.had_lease || follows).then_some(Adoption::First);
        }
        // The list that this node has accepted cannot have a majority any more, or none beside one of the configured nodes.
        let voters = self.list.voters().count();
        let kept = self.list.voter_addresses().filter(|voter| self.configured.contains(voter)).count();
        let differs_by_one = voters + self.configured.len() == 2 * kept + 1 && kept > 2;
        // A node that another cluster has removed sends no heartbeats, but answers them with that cluster's list.
        let is_elsewhere = |voter: &IpAddr| {
            let is_foreign = |answer: &Answer| {
                answer.version != ListVersion::default() && answer.cluster != self.list.identity
            };
            self.peer(now, *voter).is_none() && self.answers.get(voter).is_some_and(is_foreign)
        };
        let is_awaited = self.configured.iter().any(has_gone_over)
            && self.hears_configured_majority(now, leases)
            && !leases.defers_to_foreign_list(now);
        let left =
            gone_over + self.list.voter_addresses().filter(|voter| is_awaited && is_elsewhere(voter)).count();
        let is_abandoned = if leases.plants.has(Plant::AbandonedListIsKept) {
            gone_over > voters / 2
        } else {
            2 * left >= voters
        };
        let follows = is_abandoned || differs_by_one && gone_over > 0 && self.majority_agrees(now);
        (is_idle && follows).then_some(Adoption::Foreign)
    }

    /// Sends the list to the configured nodes that get no heartbeats from this one, because it was removed or its list
    /// omits them. Without a majority, they may be waiting to learn every node's list before one gives up its own.
    pub(super) fn announce_list(&mut self, now: Instant, leases: &Leases, out: &mut Vec<Effect>) {
        if now.since(self.announced_at) < ANNOUNCE_INTERVAL || leases.plants.has(Plant::RemovedNodeIsSilent) {
            return;
        }
        self.announced_at = now;
        let is_stuck = || {
            !self.is_unconfirmed()
                && leases.lease_end().is_none()
                && !leases.is_quarantined(now)
                && !self.hears_own_majority(now)
        };
        if self.configured.contains(&self.me) && (self.is_removed() || is_stuck()) {
            let is_unaware =
                |node: &IpAddr| *node != self.me && (self.is_removed() || self.list.find(*node).is_none());
            let others: Vec<IpAddr> = self.configured.iter().copied().filter(is_unaware).collect();
            others.into_iter().for_each(|node| self.send_list(node, out));
        }
    }

    /// Whether a configured node has sent a later list of the same cluster.
    fn knows_later(&self, list: &NodeList, leases: &Leases) -> bool {
        self.answers.values().any(|answer| answer.cluster == list.identity && answer.version > list.made)
            && !leases.plants.has(Plant::OutdatedListIsRevived)
    }

    /// Whether so many other configured nodes are heard that one of them would know a later list.
    fn hears_configured_majority(&self, now: Instant, leases: &Leases) -> bool {
        let heard = self.configured.iter().filter(|node| self.peer(now, **node).is_some()).count();
        // A node whose list omits this one sends it no heartbeats, but it answers them.
        let is_heard = |node: &IpAddr| {
            *node == self.me
                || self.peer(now, *node).is_some()
                || self.answers.contains_key(node) && !leases.plants.has(Plant::RemovedNodesAreNotHeard)
        };
        heard > self.configured.len() / 2 || self.configured.iter().all(is_heard)
    }

    /// Whether a configured node's list would have a majority with this node. If no list names the configured nodes, that
    /// is the only way to a leader who can change one, unless other nodes serve.
    fn can_revive(&self, now: Instant, from: IpAddr, list: &NodeList, leases: &Leases) -> bool {
        let name = list.name();
        let uses_it = |voter: &IpAddr| {
            *voter == self.me || self.peer(now, *voter).is_some_and(|peer| peer.list == name)
        };
        self.configured.contains(&from)
            && (!leases.defers_to_foreign_list(now) || leases.plants.has(Plant::OutdatedListIsRevived))
            && list.voter_addresses().filter(uses_it).count() > list.voters().count() / 2
    }

    /// Whether a list lacks only this node's vote, counting hosts that the configuration does not name. Those may be long
    /// outdated, so this is the last resort: all configured nodes are heard, and too many belong to that cluster to found another.
    fn is_last_missing_vote(&self, now: Instant, list: &NodeList, leases: &Leases) -> bool {
        let name = list.name();
        let uses = |node: &IpAddr, name: u64| {
            *node == self.me
                || self.peer(now, *node).or(self.unnamed.get(node)).is_some_and(|peer| peer.list == name)
        };
        // A removed node does not count: nobody tells it of later lists.
        let is_member = |node: &IpAddr| {
            list.find(*node).is_some()
                && self.answers.get(node).is_some_and(|answer| {
                    answer.cluster == list.identity && answer.version != ListVersion::default()
                })
        };
        let members = self.configured.iter().filter(|node| is_member(node)).count();
        !self.is_pair
            && 2 * members >= self.configured.len()
            && self.configured.iter().all(|node| is_member(node) || uses(node, self.name))
            && !leases.defers_to_foreign_list(now)
            && list.voter_addresses().filter(|voter| uses(voter, name)).count() > list.voters().count() / 2
            && !leases.plants.has(Plant::UnnamedVotersAreIgnored)
    }
}

/// Whether no node is joining or leaving.
fn is_settled(list: &NodeList) -> bool {
    list.iter().all(|(_, entry)| entry.votes && entry.stays)
}
