//! How a pair begins and ends.
//!
//! A *pair* is two voters under the *two-node rule*: either of them is a quorum, and can grant itself a lease. Two quorums
//! of a pair need not intersect, so the usual argument for a change of the voters does not hold. The rules here keep a node
//! that still counts itself as a pair from serving beside a majority.
//!
//! # Beginning
//!
//! The list that leaves two of three voters does not begin the two-node rule: a voter that missed its commit would still form
//! a majority with the removed node. A further list does, which both acknowledge only once they have stored the former. Until
//! then they need each other. The rule is part of the list, so it lasts until the voters change, whatever the configuration says.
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
//! `changes.rs` asks this file which list to propose and when to commit it (rule 1). `activation.rs` applies rules 2 and 3 while
//! it switches lists, when `self.list` is still the old list and `next` the new one.
//!
//! # Terms
//!
//! - `self.is_pair`: this node is one of the two voters, and follows the rule now. This decides its quorum.
//! - `list.is_pair()`: the list is a pair's, whoever reads it, so it is also true on a new node that has no vote yet. It guesses
//!   if the list does not state the rule (`two_node_rule` is `None`), as in file formats 1 and 2.
//! - A *grant* is a voter's reply to a heartbeat: it will not declare the sender's lease expired for a while. A leader gives a
//!   node's addresses to others after it has *revoked* that node's *incarnation*, the number that changes when a lease is lost.
//!   In a majority, that takes a majority whose grants to the node have expired. In a pair, the node's silence suffices.
//! - *Beacons* are frames on the clients' network that show which addresses a host serves (`core/cluster/src/beacons`).
//! - A `Plant` is a deliberate bug that the tests must find. In production `plants.has(..)` is always false. Here each one
//!   switches off the rule in which it appears.

use core::net::IpAddr;

use standin_base::time::Instant;

use super::Membership;
use crate::node_list::NodeList;
use crate::timing::with_drift;
use crate::{Leases, Member, Plant};

/// Whether the node `me` follows the two-node rule under a list.
pub(super) fn follows_two_node_rule(list: &NodeList, me: IpAddr, configured: &[IpAddr]) -> bool {
    // A list that was stored in format 1 or 2 does not state the rule, and leaves it to the configuration.
    let is_configured_pair = list.two_node_rule.is_none() && list.has_two_voters(configured);
    list.is_voter(me) && (list.is_pair() || is_configured_pair)
}

// Beginning a pair.
impl Membership {
    /// Whether two voters still need each other although the configuration names only them.
    pub(super) fn has_yet_to_begin_pair(&self) -> bool {
        !self.is_pair
            && self.list.has_two_voters(&self.configured)
            && self.list.has_staying_nodes(&self.configured)
    }

    /// Whether the two-node rule applies, but the committed list is of a release that did not state it.
    pub(super) const fn is_pair_under_older_format(&self) -> bool {
        self.is_pair && self.list.two_node_rule.is_none()
    }

    /// Whether the two-node rule is to apply under `next`, which this node is about to propose.
    pub(super) fn proposal_needs_two_node_rule(&self, next: &NodeList, leases: &Leases) -> bool {
        if next.has_same_voters(&self.list) {
            // Lowering the quorum is a change, and a leader's first list makes none.
            let has_own_list = self.list.version.term == leases.term();
            return self.is_pair || (self.has_yet_to_begin_pair() && has_own_list);
        }

        // A single voter becomes a pair in one step: it leaves no majority behind, and the node that it promotes has to
        // acknowledge the list.
        let begins_at_once = self.list.voters().count() == 1 || leases.plants.has(Plant::PairBeginsAtOnce);
        begins_at_once && next.has_two_voters(&self.configured)
    }

    /// Makes a poll due if the pair is about to begin, because until then the loss of either node is an outage. That
    /// includes the time from the acknowledgement of the list of two voters to its commit.
    pub(super) fn poll_early_if_pair_begins(&mut self) {
        let has_accepted_two_voters =
            self.accepted.as_ref().is_some_and(|accepted| accepted.list.has_two_voters(&self.configured));
        if self.has_yet_to_begin_pair() || (!self.is_pair && has_accepted_two_voters) {
            self.polled_at = Instant::START;
        }
    }
}

// Ending a pair.
impl Membership {
    /// Whether this node is in a pair to which `next` gives more voters.
    fn adds_voter_to_pair(&self, next: &NodeList) -> bool {
        self.is_pair && next.voters().count() > 2
    }

    /// Rule 1: whether the nodes for which `counts` is true may commit `next`. Always true unless `next` gives this pair
    /// a third voter.
    pub(super) fn may_end_pair(
        &self,
        next: &NodeList,
        leases: &Leases,
        counts: impl Fn(IpAddr) -> bool,
    ) -> bool {
        if !self.adds_voter_to_pair(next) || leases.plants.has(Plant::BothHalvesGrow) {
            return true;
        }

        // Any two sets that may commit share a node, which uses only the later of their two lists:
        // - Two sets with both partners share those.
        // - Two sets with all new nodes share those. There is at least one, because `next` promotes it.
        // - A set of each kind shares a partner. That is not checked here: the caller, `has_both_majorities`, also requires
        //   `has_quorum` of the pair, so a set with all new nodes has a partner too.
        let has_both_partners = self.list.voter_addresses().all(&counts);
        let has_all_new_nodes = self.list.joining().all(|(_, entry)| counts(entry.address));
        has_both_partners || has_all_new_nodes
    }

    /// Whether this node is about to take over from a partner that has fallen silent.
    ///
    /// With a long timing, the takeover needs more time than a proposal waits for the partner. If the leader ended the pair
    /// meanwhile, rule 2 would begin the wait for the partner's lease again.
    pub(super) fn awaits_takeover(&self, now: Instant, leases: &Leases) -> bool {
        self.is_pair
            && leases.others().any(|partner| self.is_down(now, partner) && !leases.is_expired(partner))
    }

    /// Whether another node is listed, and has sent no recent heartbeat.
    fn is_down(&self, now: Instant, member: Member) -> bool {
        self.list.get(member).is_some_and(|entry| self.peer(now, entry.address).is_none())
    }

    /// Rule 2: if `next` gives a pair more voters, waits out the leases that its nodes may have granted themselves.
    ///
    /// Expired grants prove nothing about such a lease. Every node notes the wait when it switches, since any may lead next.
    /// The switch is no earlier than the commit, so the wait outlasts every lease that was running at the commit.
    pub(super) fn allow_for_leases_of_pair(&self, now: Instant, next: &NodeList, leases: &mut Leases) {
        // A new node is not in the pair, but uses its list and has to wait too.
        let was_pair = self.is_pair || (!self.is_blank() && self.list.is_pair());
        let ends_pair = was_pair && next.voters().count() > 2;
        if !ends_pair || leases.plants.has(Plant::PairLeaseIsForgotten) {
            return;
        }

        let until = now + with_drift(leases.longest_grant());
        for voter in self.list.voters() {
            if voter == leases.me {
                continue;
            }
            leases.grants.allow_for_own_lease(voter, until);

            // In a pair, silence alone has counted as an expiry. Now a majority has to confirm it.
            if let Some(leader) = leases.election.as_leader_mut() {
                leader.forget_expiry(voter);
            }
        }
    }

    /// Rule 3: when this node's lease ends at the latest under `next`; `None` unless another node has ended its pair.
    ///
    /// A lease normally survives a switch of lists. That is unsafe for B if A has committed the list of A, B and C:
    ///
    /// 1. Until B learns of the list, it goes on granting itself leases. Rule 2 covers only those from before the commit, so
    ///    A and C may revoke B while it has a later one. Only B's beacons keep them from its addresses then.
    /// 2. Once B has switched, it is an ordinary voter, and the others rely on their grants to tell when its lease has ended.
    ///    So B may keep only as much of its lease as a grant covers.
    /// 3. A's grant suffices. B does not confirm its own expiry, so a majority of the three needs A, and A does not confirm
    ///    while its grant runs. That grant outlasts a lease that counts from the sending of the granted heartbeat.
    ///
    /// The node that commits needs no limit: it stops granting itself leases at the commit, so rule 2 covers its last one.
    pub(super) fn lease_limit_after_pair(
        &self,
        now: Instant,
        next: &NodeList,
        leases: &Leases,
    ) -> Option<Instant> {
        let is_own_commit = self.proposal.as_ref().is_some_and(|proposal| proposal.version() == next.version);
        if !self.adds_voter_to_pair(next)
            || is_own_commit
            || leases.plants.has(Plant::LatePartnerKeepsItsLease)
        {
            return None;
        }

        // The leases still have the old voters, so the only other one is the partner. If it has granted no heartbeat within
        // the length of a lease, the lease ends now.
        match leases.others().find_map(|partner| leases.last_granted_by(partner)) {
            Some(sent_at) => Some(now.max(sent_at + leases.timing.lease)),
            None => Some(now),
        }
    }

    /// Withdraws this node's revocation of its partner, when it learns that others have ended the pair.
    ///
    /// This node may have revoked the partner for its silence alone, while the partner kept its lease and its clients. A pair
    /// [spares](Leases::spares_partner) such an incarnation: it only denies its heartbeats until the two agree on a term. In a
    /// majority this node would reply `Revoked`, and the partner would release all its addresses and end their connections.
    ///
    /// The withdrawal is safe, because no majority has confirmed the revocation, so nothing under the new list rests on it.
    /// If this node leads, rule 2 has made it forget the expiry too. `activate` calls this whenever `lease_limit_after_pair`
    /// applies.
    pub(super) fn reinstate_partner(&self, leases: &mut Leases) {
        for voter in self.list.voters() {
            // A revocation after a death notice stays, because that incarnation has certainly ended.
            if voter != leases.me && !leases.grants.is_dead(voter) {
                leases.grants.reinstate(voter);
            }
        }
    }

    /// Whether others have ended this node's pair while it was apart from them and had addresses. If so, `activate` makes it
    /// *start over*: it releases everything, forgets its grants and terms, and keeps a start-up silence.
    ///
    /// A node that has lost its partner leads itself, and assigns itself addresses of which the other side knows nothing. The
    /// others may serve those by now, and the rules that resolve such a conflict (`pair.rs`) end with the pair. Rule 3 does
    /// less: it applies only if `next` has more than two voters, and only shortens the lease, after which the addresses may
    /// stay on the host behind the fence (`lapse.rs`).
    ///
    /// Starting over costs the cluster this node's grants and vote during the silence, so it is avoided where it is needless:
    ///
    /// - The nodes are in contact, so each knows what the other holds.
    /// - This node has made the list, so it is not the one that has missed the change.
    /// - The voters stay the same, so nothing has ended the pair.
    /// - This node serves no address, and has none left to remove.
    pub(super) fn was_left_behind(&self, now: Instant, next: &NodeList, leases: &Leases) -> bool {
        let partner_lost_at = leases.apart_at();
        let is_apart = leases.partner().is_some() && now >= partner_lost_at;
        // A list's term names the leader that has made it.
        let is_own_list = next.get(next.version.term.leader).is_some_and(|leader| leader.address == self.me);
        if !is_apart || is_own_list || next.has_same_voters(&self.list) {
            return false;
        }

        leases.serving().next().is_some() || leases.is_releasing()
    }
}
