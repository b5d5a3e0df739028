//! What a node does as the leader: runs the rounds of [`Leader`] and answers the caller's questions about the cluster.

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
            self.lead(now, out);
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

        for index in 0..reports.len() {
            let (member, report) = &reports[index];
            let Some(assigned) = leader.assignment_in_flight(*member, report) else { continue };

            // After a pair's split, the caller may already count an address for the other node.
            let mut holds = assigned.clone();
            for (_, other) in reports.iter().filter(|(other, _)| other != member) {
                holds = difference(&holds, &other.lists().holds).copied().collect();
            }

            if let Some(lists) = &mut reports[index].1.lists {
                Arc::make_mut(lists).holds = holds;
            }
        }
    }

    /// One round of the leader: its own report, expiry queries, assignments. Its own assignment applies immediately.
    pub(super) fn lead(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if !self.leads() {
            return;
        }
        let (report, frozen) = (self.report(now), self.voters_are_changing(now));
        let timeout = self.mode().is_quorum_alone().then(|| self.peer_timeout());
        let apart_at = self.partner().map(|_| self.apart_at());
        let Some(leader) = self.election.as_leader_mut() else { return };
        leader.set_frozen(frozen);
        leader.record_report(self.me, &report);
        let (first_new, unreachable) = (out.len(), leader.unreachable().to_vec());
        let mut view = View {
            now,
            me: self.me,
            voters: self.voters.all(),
            timeout,
            apart_at,
            timing: self.timing,
            reaches: report.reaches,
            peers: &self.peers,
            lease: &self.lease,
            grants: &mut self.grants,
            sequence: &mut self.sequence,
            plants: self.plants,
        };
        let successor = leader.poll(&mut view, out);
        if leader.take_goal_outdated() || leader.unreachable() != unreachable {
            self.offers_changed += 1;
        }
        let to_me = |effect: &mut Effect| matches!(effect, Effect::Send(to, _) if *to == self.me);
        let loopback: Vec<Effect> =
            if out.len() > first_new { out.extract_if(first_new.., to_me).collect() } else { Vec::new() };
        for effect in loopback {
            let Effect::Send(
                _,
                Message::Order { term, life: incarnation, answers: heartbeat, number, addresses },
            ) = effect
            else {
                unreachable!("a leader sends itself only assignments");
            };
            self.on_assignment(now, Assignment { term, incarnation, heartbeat, number, addresses }, out);
        }
        if let Some(successor) = successor {
            self.transfer_leadership(successor, out);
        }
    }

    /// Transfers leadership to a node that hears one which this node does not reach, hears the `needed` ones, and is
    /// connected at least as well.
    /// Returns whether there is one. Excluded nodes get no grants, so this goes by what the nodes hear.
    pub fn transfer_leadership_towards(
        &mut self,
        now: Instant,
        unreachable: Member,
        needed: &[Member],
        out: &mut Vec<Effect>,
    ) -> bool {
        let own = self.others().filter(|other| self.is_live(now, *other)).count() as u32;
        let qualifies = |(member, report): &(&Member, &Report)| {
            report.leased
                && self.is_live(now, **member)
                && report.hears.contains(unreachable)
                && needed.iter().all(|one| one == *member || report.hears.contains(*one))
                && report.hears.len() >= own
        };
        let best = self.peers.reports().iter().filter(qualifies).max_by_key(|(_, report)| report.hears.len());
        let is_cut = self.silence(now, unreachable).is_none_or(|silence| silence >= self.timing.lease);
        let Some(successor) = best.map(|(member, _)| *member).filter(|_| self.leads() && is_cut) else {
            return false;
        };
        self.transfer_leadership(successor, out);
        true
    }

    /// Transfers leadership to the best connected live lease holder among the `eligible` nodes, if there is one.
    pub(super) fn transfer_leadership_among(
        &mut self,
        now: Instant,
        eligible: impl Fn(&Member) -> bool,
        out: &mut Vec<Effect>,
    ) {
        // A node that reaches fewer nodes than this one would hand leadership back.
        let own = self.others().filter(|other| self.is_live(now, *other)).count() as u32;
        let qualifies = |(member, report): &(&Member, &Report)| {
            report.leased && eligible(member) && self.is_live(now, **member) && report.reaches.len() >= own
        };
        let best =
            self.peers.reports().iter().filter(qualifies).max_by_key(|(_, report)| report.reaches.len());
        if let Some(successor) = best.map(|(member, _)| *member) {
            self.transfer_leadership(successor, out);
        }
    }
}
