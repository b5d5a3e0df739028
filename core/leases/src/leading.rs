//! Connects the [`Leader`] to the rest of its node: runs its rounds, answers the caller's questions about the cluster, and
//! chooses a successor when leadership should move.
//!
//! The caller sets a *goal*, which names a node for each address. In each *round* the leader sends the nodes *assignments*
//! that approach the goal, and it assigns an address only when no other node may have it. The leading node is no exception:
//! it reports to itself, and its assignments pass the same checks as those that arrive in a message.
//!
//! A node *hears* another if it has recently received any message from it. It *reaches* another, which is then *live*, if it
//! has given it a grant that has not expired. That takes a link that works both ways.
//!
//! # Context
//!
//! The caller sets the goal with `assign` (`placement/` in `core/cluster`). `poll_leader` runs with each own heartbeat, when the
//! leader's timer is due, and whenever a report, a vote, a confirmation or a death notice may allow progress. This file
//! uses:
//!
//! - `election` (`election.rs`): owns the `Leader` while this node leads. `transfer_leadership` resigns and names a
//!   successor, which still has to win an election.
//! - `Report` (`message.rs`): a node's description of itself. `leased` says that it has a lease, and `lists().holds` is
//!   its assignment. `hears` and `reaches` are sets of nodes, as defined above. `peers.reports()` has the last report
//!   of each peer, however old.
//! - `on_assignment` (`holdings.rs`): accepts an assignment, and acquires and releases addresses accordingly.
//! - `voters_are_changing` (`voters.rs`): whether a removed voter may still have a lease, so that no address may move.
//! - `peer_timeout` and `apart_at`: when the other node of a *pair*, where either is a quorum, counts as lost. The second
//!   applies instead of the first if the caller admits each address (`admission.rs`).

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::difference;
use standin_base::time::Instant;

use super::holdings::Assignment;
use super::leader::{Leader, View};
use super::message::{Addresses, Message, Report};
use super::{Effect, Leases, Member};

impl Leases {
    /// Sets the placement that the leader works towards. Does nothing on other nodes.
    pub fn assign(&mut self, now: Instant, goal: BTreeMap<IpAddr, Member>, out: &mut Vec<Effect>) {
        if let Some(leader) = self.election.as_leader_mut() {
            leader.set_goal(goal);
            self.poll_leader(now, out);
        }
    }

    /// Whether this node is the leader and has established that a node's lease has expired.
    #[must_use]
    #[inline]
    pub fn is_expired(&self, member: Member) -> bool {
        self.election.as_leader().is_some_and(|leader| leader.is_expired(member))
    }

    /// Whether this node is the leader and knows that a node neither holds nor is assigned any address.
    #[must_use]
    pub fn is_drained(&self, member: Member) -> bool {
        self.election.as_leader().is_some_and(|leader| leader.is_drained(member))
    }

    /// On the leader: each node that has reported, with the addresses that it may hold. Empty on other nodes.
    pub fn holders(&self) -> impl Iterator<Item = (Member, &Addresses)> {
        self.election.as_leader().into_iter().flat_map(Leader::holders)
    }

    /// On the leader: changes what each node reports as held into what it will hold once its assignment has arrived.
    ///
    /// The node obeys that assignment in any case. A placement that ignored it could choose otherwise, which would move
    /// addresses twice, and change the reports again.
    pub fn anticipate_assignments(&self, reports: &mut [(Member, Report)]) {
        let Some(leader) = self.election.as_leader() else { return };

        // The loop uses indices, because it reads all reports in order to change one.
        for index in 0..reports.len() {
            let (member, report) = &reports[index];
            let Some(assigned) = leader.assignment_in_flight(*member, report) else { continue };

            // After a pair's split, the caller may already count an address for the other node. It stays with that one.
            let mut holds = assigned.clone();
            for (other, other_report) in reports.iter() {
                if other != member {
                    holds = difference(&holds, &other_report.lists().holds).copied().collect();
                }
            }

            let (_, report) = &mut reports[index];
            if let Some(lists) = &mut report.lists {
                Arc::make_mut(lists).holds = holds;
            }
        }
    }

    /// Runs one round of the leader, which sends expiry queries and assignments. Does nothing on other nodes.
    pub(super) fn poll_leader(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if !self.leads() {
            return;
        }

        // These need the whole node, so they are computed before the leader is borrowed from it.
        let own_report = self.report(now);
        let voters_are_changing = self.voters_are_changing(now);
        let peer_timeout = self.mode().is_quorum_alone().then(|| self.peer_timeout());
        let apart_at = self.partner().is_some().then(|| self.apart_at());

        let Some(leader) = self.election.as_leader_mut() else { return };
        // A frozen leader moves no address.
        leader.set_frozen(voters_are_changing);
        leader.record_report(self.me, &own_report);

        // `out` may hold earlier effects. Only those of this round are searched for the leader's own assignments.
        let first_new_effect = out.len();
        let unreachable_before = leader.unreachable().to_vec();
        let mut view = View {
            now,
            me: self.me,
            voters: self.voters.all(),
            peer_timeout,
            apart_at,
            timing: self.timing,
            reached: own_report.reaches,
            peers: &self.peers,
            lease: &self.lease,
            grants: &mut self.grants,
            sequence: &mut self.sequence,
            plants: self.plants,
        };
        let successor = leader.poll(&mut view, out);

        // The caller computes a new goal when `offers_changed` changes. The goal omits the nodes that are unreachable.
        let is_goal_outdated = leader.take_goal_outdated();
        if is_goal_outdated || leader.unreachable() != unreachable_before {
            self.offers_changed += 1;
        }

        if out.len() > first_new_effect {
            self.deliver_own_assignments(now, first_new_effect, out);
        }
        if let Some(successor) = successor {
            self.transfer_leadership(successor, out);
        }
    }

    /// Takes the assignments that the leader has sent to itself out of `out[first_effect..]`, and handles them at once.
    fn deliver_own_assignments(&mut self, now: Instant, first_effect: usize, out: &mut Vec<Effect>) {
        let own: Vec<Effect> = out
            .extract_if(first_effect.., |effect| matches!(effect, Effect::Send(to, _) if *to == self.me))
            .collect();

        for effect in own {
            let Effect::Send(_, message) = effect else { unreachable!("only messages were taken out") };
            let Message::Assignment { term, incarnation, granted_heartbeat, number, addresses } = message
            else {
                unreachable!("a leader sends itself only assignments");
            };
            let assignment = Assignment { term, incarnation, granted_heartbeat, number, addresses };
            self.on_assignment(now, assignment, out);
        }
    }

    /// If this node leads and does not hear the node `unreachable`, transfers leadership to a lease holder that does. The
    /// successor must also hear all `needed` nodes, and be connected at least as well as this one. Returns whether
    /// leadership was transferred.
    pub fn transfer_leadership_towards(
        &mut self,
        now: Instant,
        unreachable: Member,
        needed: &[Member],
        out: &mut Vec<Effect>,
    ) -> bool {
        let is_heard =
            self.time_since_contact(now, unreachable).is_some_and(|silence| silence < self.timing.lease);
        if !self.leads() || is_heard {
            return false;
        }

        // If the leader has told the voters to deny that node their grants (`leader/blocking.rs`), nobody reaches it. So what
        // the candidates hear counts instead.
        let own_reach = self.live_peer_count(now);
        let candidates = self.peers.reports().iter().filter(|(member, report)| {
            report.leased
                && self.is_live(now, **member)
                && report.hears.contains(unreachable)
                && needed.iter().all(|node| node == *member || report.hears.contains(*node))
                && report.hears.len() as usize >= own_reach
        });
        let Some((&successor, _)) = candidates.max_by_key(|(_, report)| report.hears.len()) else {
            return false;
        };

        self.transfer_leadership(successor, out);
        true
    }

    /// Transfers leadership to the best connected live lease holder among the `eligible` nodes, if there is one.
    ///
    /// `membership/changes.rs` calls this if the leader is about to leave, or its configuration is outvoted.
    pub(super) fn transfer_leadership_among(
        &mut self,
        now: Instant,
        eligible: impl Fn(&Member) -> bool,
        out: &mut Vec<Effect>,
    ) {
        // A node that reaches fewer nodes than this one would hand leadership back.
        let own_reach = self.live_peer_count(now);
        let candidates = self.peers.reports().iter().filter(|(member, report)| {
            report.leased
                && eligible(member)
                && self.is_live(now, **member)
                && report.reaches.len() as usize >= own_reach
        });

        if let Some((&successor, _)) = candidates.max_by_key(|(_, report)| report.reaches.len()) {
            self.transfer_leadership(successor, out);
        }
    }

    /// How many other voters this node reaches.
    pub(super) fn live_peer_count(&self, now: Instant) -> usize {
        self.others().filter(|other| self.is_live(now, *other)).count()
    }
}
