//! The leader's state. It assigns an address only once it knows that no other node has it.

mod blocking;
mod reckless;
mod relative;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::difference;
use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::{Duration, Instant};

use self::blocking::{Blocked, UNREACHABLE_MAX};
use super::grants::Grants;
use super::members::Members;
use super::message::{Addresses, Message, Report, Term};
use super::own_lease::OwnLease;
use super::peers::Peers;
use super::timing::{CONFIRMATION_VALIDITY, CONFIRMATION_VALIDITY_MAX, LONGEST, Timing};
use super::{Effect, Member, Plant, Plants};

/// The retransmission interval of an expiry query.
const QUERY_RESEND: Duration = Duration::from_millis(30);
/// The retransmission interval of an assignment.
const ASSIGNMENT_RESEND: Duration = Duration::from_millis(50);
/// The interval between two expiry queries. It leaves a gap in which a node that is back can get grants.
const QUERY_INTERVAL: Duration = Duration::from_millis(250);
const _: () =
    assert!(QUERY_INTERVAL.0 > CONFIRMATION_VALIDITY.0 * 105 / 100 + Timing::NORMAL.heartbeat.0 * 12 / 10);

/// What the leader knows of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct NodeRecord {
    /// Its incarnation; `None` if its lease is known to have expired.
    incarnation: Option<u64>,
    /// Whether it holds a lease, without which it accepts no assignment.
    leased: bool,
    /// Its reported assignment plus all assignments in flight.
    may_hold: Addresses,
    /// Unassigned addresses that it has not released yet.
    releasing: Addresses,
    /// The number of the last assignment that it accepted.
    accepted: u64,
    /// The digest of its last reported lists.
    digest: u64,
    /// Whether `releasing` may be addresses that it has kept during a lapse, and would release at its first assignment.
    resuming: bool,
}

impl NodeRecord {
    /// Whether it has only kept addresses, and has been sent no others.
    fn only_keeps(&self) -> bool {
        self.resuming && self.may_hold.is_empty()
    }
}

/// An address that a node may have: it is assigned to the node, or is being released there.
struct Claim {
    address: IpAddr,
    member: Member,
    is_assigned: bool,
}

/// A running query whether all grants to a node have expired.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct ExpiryQuery {
    number: u64,
    started_at: Instant,
    sent: Instant,
    /// How long confirmations are valid. It doubles with each query that gets too few.
    validity: Duration,
    /// The nodes that have confirmed, including the leader.
    confirmed_by: SortedSet<Member>,
}

/// The rest of the node's state, as one round of the leader needs it.
pub(super) struct View<'a> {
    pub(super) now: Instant,
    pub(super) me: Member,
    pub(super) voters: &'a [Member],
    /// If a single node is a quorum: the silence after which another counts as expired. A missing grant is not enough,
    /// since a node that still sends may still be serving.
    pub(super) timeout: Option<Duration>,
    /// With [admission](super::admission): when the partner counts as expired instead.
    pub(super) apart_at: Option<Instant>,
    pub(super) timing: Timing,
    /// The nodes that the leader itself reaches.
    pub(super) reaches: Members,
    pub(super) peers: &'a Peers,
    pub(super) lease: &'a OwnLease,
    pub(super) grants: &'a mut Grants,
    pub(super) sequence: &'a mut u64,
    pub(super) plants: Plants,
}

impl View<'_> {
    fn reaches(&self, member: Member) -> bool {
        member == self.me || self.grants.is_active(self.now, member)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Leader {
    term: Term,
    since: Option<Instant>,
    nodes: SortedMap<Member, NodeRecord>,
    /// Assignments not yet acknowledged, by node and incarnation. Any of them may still be in flight.
    #[cfg_attr(feature = "serde", serde(with = "super::serde_as::pairs"))]
    assignments: BTreeMap<(Member, u64), Vec<(u64, Addresses)>>,
    queries: SortedMap<Member, ExpiryQuery>,
    blocked: SortedMap<Member, Blocked>,
    /// The target placement. Nothing is assigned until the caller has set one.
    goal: Option<BTreeMap<IpAddr, Member>>,
    /// Whether the assignments have to be computed again.
    replan: bool,
    /// When each node was last sent an assignment.
    sent: SortedMap<Member, Instant>,
    /// Recently revoked incarnations, each with the time of its revocation.
    revoked: Vec<(Member, u64, Instant)>,
    /// The voters without an unexpired grant from the leader.
    unreachable: Vec<Member>,
    /// When the next round is due, for an expiring grant or a retransmission.
    due: Instant,
    /// No address moves, because a removed voter may still hold some.
    frozen: bool,
    /// Whether nodes may keep addresses during a lapse.
    undoes_lapses: bool,
    /// `goal` was discarded, and the caller has not been asked for another yet.
    goal_outdated: bool,
}

impl Leader {
    pub(super) fn new(term: Term, undoes_lapses: bool) -> Self {
        Self { term, undoes_lapses, replan: true, ..Self::default() }
    }

    pub(super) const fn due(&self) -> Instant {
        self.due
    }

    pub(super) fn unreachable(&self) -> &[Member] {
        &self.unreachable
    }

    /// Whether this is the leader's term.
    pub(super) fn leads_term(&self, term: Term) -> bool {
        self.term == term
    }

    pub(super) fn set_goal(&mut self, goal: BTreeMap<IpAddr, Member>) {
        self.replan |= self.goal.replace(goal) != self.goal;
    }

    /// Assigns nothing until the caller has set a new placement.
    pub(super) fn clear_goal(&mut self) {
        self.goal = None;
    }

    /// Whether the caller has to set a new placement, because a report has voided the last.
    pub(super) const fn take_goal_outdated(&mut self) -> bool {
        core::mem::replace(&mut self.goal_outdated, false)
    }

    pub(super) const fn set_frozen(&mut self, frozen: bool) {
        self.replan |= self.frozen != frozen;
        self.frozen = frozen;
    }

    /// Discards the running expiry queries.
    pub(super) fn discard_queries(&mut self) {
        self.queries.clear();
        self.replan = true;
    }

    /// Records a node's report, and returns whether it changed anything. An assignment counts as held until a later one
    /// is acknowledged.
    pub(super) fn record_report(&mut self, from: Member, report: &Report) -> bool {
        let known = self.nodes.get(&from).filter(|node| node.incarnation.is_some());
        if known.is_some_and(|node| {
            node.incarnation > Some(report.life)
                || (node.incarnation == Some(report.life) && report.order < node.accepted)
        }) {
            return false;
        }
        let same = known.is_some_and(|node| {
            (node.incarnation, node.accepted, node.leased, node.digest)
                == (Some(report.life), report.order, report.leased, report.digest)
        });
        if same {
            return false;
        }
        let resuming = self.undoes_lapses && report.is_resuming();
        if resuming && !known.is_some_and(|node| node.resuming) {
            // The placement was made without this node, and would make it release what it has kept.
            self.goal_outdated |= self.goal.take().is_some();
        }
        if known.is_some_and(|node| node.incarnation == Some(report.life) && report.order > node.accepted) {
            self.record_progress(from);
        }
        self.assignments.retain(|(member, incarnation), _| *member != from || *incarnation >= report.life);
        let lists = report.lists();
        let mut may_hold = lists.holds.clone();
        if let Some(assignments) = self.assignments.get_mut(&(from, report.life)) {
            assignments.retain(|(number, _)| *number > report.order);
            assignments.iter().for_each(|(_, addresses)| may_hold.merge(addresses));
        }
        let Report { life: incarnation, leased, order: accepted, digest, .. } = *report;
        let node = NodeRecord {
            incarnation: Some(incarnation),
            leased,
            may_hold,
            releasing: lists.leaving.clone(),
            accepted,
            digest,
            resuming,
        };
        self.nodes.insert(from, node);
        self.replan = true;
        true
    }

    /// Repeats recent revocations. A voter with a faulty clock may have confirmed the expiry of a running node, and
    /// would otherwise go on granting to it.
    pub(super) fn announce_revoked(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.revoked.retain(|(.., at)| now.since(*at) < LONGEST);
        let term = self.term;
        out.extend(
            self.revoked
                .iter()
                .map(|&(of, incarnation, _)| Effect::SendAll(Message::Gone { of, life: incarnation, term })),
        );
    }

    /// Whether a node has reported or expired in this term.
    pub(super) fn has_record_of(&self, member: Member) -> bool {
        self.nodes.contains_key(&member)
    }

    /// Whether a node's lease is known to have expired.
    #[inline]
    pub(super) fn is_expired(&self, member: Member) -> bool {
        self.nodes.get(&member).is_some_and(|node| node.incarnation.is_none())
    }

    /// A node that counts as expired has to report, or to expire again, before any address is assigned.
    pub(super) fn forget_expiry(&mut self, member: Member) {
        if self.is_expired(member) {
            self.nodes.remove(&member);
            self.replan = true;
        }
    }

    fn only_keeps(&self, member: Member) -> bool {
        self.nodes.get(&member).is_some_and(NodeRecord::only_keeps)
    }

    /// Whether a node neither holds nor is assigned any address.
    pub(super) fn is_drained(&self, member: Member) -> bool {
        let empty = |node: &NodeRecord| node.may_hold.is_empty() && node.releasing.is_empty();
        self.nodes.get(&member).is_some_and(empty)
    }

    /// Each node that has reported, with the addresses that it may hold.
    pub(super) fn holders(&self) -> impl Iterator<Item = (Member, &Addresses)> {
        self.nodes
            .iter()
            .filter(|(_, node)| node.incarnation.is_some())
            .map(|(member, node)| (*member, &node.may_hold))
    }

    /// The latest assignment to the author of this report, if it has been sent and the report does not acknowledge it.
    /// One that waits for an unreachable node can still be replaced without harm.
    pub(super) fn assignment_in_flight(&self, member: Member, report: &Report) -> Option<&Addresses> {
        let (number, addresses) = self.assignments.get(&(member, report.life))?.last()?;
        (*number > report.order && self.sent.contains_key(&member)).then_some(addresses)
    }

    /// Records that `by` confirms the expiry of `of`. Returns whether a majority has.
    pub(super) fn record_confirmation(
        &mut self,
        now: Instant,
        by: Member,
        of: Member,
        number: u64,
        majority: usize,
    ) -> bool {
        let Some(query) = self.queries.get_mut(&of) else { return false };
        if query.number != number || now.since(query.started_at) >= query.validity {
            return false;
        }
        query.confirmed_by.insert(by);
        query.confirmed_by.len() >= majority
    }

    /// A node's lease has expired: its addresses are free, and its incarnation gets no further grants.
    pub(super) fn revoke(&mut self, now: Instant, of: Member, grants: &mut Grants, out: &mut Vec<Effect>) {
        self.queries.remove(&of);
        self.nodes.insert(of, NodeRecord::default());
        self.replan = true;
        let incarnation = grants.incarnation(of);
        grants.revoke(of, incarnation);
        self.revoked.push((of, incarnation, now));
        out.push(Effect::SendAll(Message::Gone { of, life: incarnation, term: self.term }));
    }

    /// One round: sends expiry queries and assignments. Returns a successor if leadership should move.
    pub(super) fn poll(&mut self, view: &mut View<'_>, out: &mut Vec<Effect>) -> Option<Member> {
        let View { now, me, voters, .. } = *view;
        let since = *self.since.get_or_insert(now);
        if !self.frozen {
            self.nodes.retain(|member, _| voters.contains(member));
            self.blocked.retain(|member, _| voters.contains(member));
        }
        if self.undoes_lapses && self.unreachable.iter().any(|voter| view.reaches(*voter)) {
            // The placement was made without that node, and would make it release its addresses.
            self.goal_outdated |= self.goal.take().is_some();
        }
        self.unreachable.clear();
        self.due = Instant::NEVER;
        for &voter in voters.iter().filter(|voter| **voter != me) {
            if view.reaches(voter) {
                self.queries.remove(&voter);
                self.due = self.due.min(view.grants.expiry(voter).unwrap_or(self.due));
            } else {
                self.unreachable.push(voter);
                if self.is_expired(voter) {
                    self.queries.remove(&voter);
                } else {
                    self.query_expiry(view, voter, out);
                    self.due = self.due.min(now + view.timing.shortened(QUERY_RESEND));
                }
            }
            // A new leader may not have heard from every node yet.
            if self.track_blocking(view, voter) && now.since(since) >= view.timing.lengthened(UNREACHABLE_MAX)
            {
                let successor = view.better_leader(voter);
                if successor.is_some() {
                    return successor;
                }
            }
        }
        self.send_assignments(view, out);
        None
    }

    /// Computes the assignments if necessary, and sends those that are not acknowledged. Until all voters have reported
    /// or expired, each node keeps only what it alone holds.
    fn send_assignments(&mut self, view: &mut View<'_>, out: &mut Vec<Effect>) {
        if self.goal.is_none() {
            return;
        }
        let reckless = [Plant::RecklessLeader, Plant::RecklessLeaderIsObeyed, Plant::LeaseOutlastsPermit];
        if reckless.into_iter().any(|plant| view.plants.has(plant)) {
            self.assign_at_random(view);
        } else if core::mem::take(&mut self.replan) {
            let all_reported = view.plants.has(Plant::GivesUnheard)
                || (!self.frozen && view.voters.iter().all(|voter| self.nodes.contains_key(voter)));
            let mut wanted = self.plan(all_reported);
            self.check_plan(&wanted);
            for &member in view.voters {
                // The placement omits an unreachable node, which would release what it has kept when it returns.
                if all_reported && view.reaches(member) || !self.only_keeps(member) {
                    self.record_assignment(view, member, wanted.remove(&member).unwrap_or_default());
                }
            }
        }
        for &member in view.voters {
            if view.reaches(member) {
                out.extend(self.send_assignment(view, member));
            }
        }
    }

    #[inline(never)]
    fn plan(&self, all_reported: bool) -> SortedMap<Member, Addresses> {
        let mut claims = Vec::new();
        // What a node has merely kept is no reason to take an address from its holder.
        for (&member, node) in self.nodes.iter().filter(|(_, node)| all_reported || !node.only_keeps()) {
            claims.extend(node.may_hold.iter().map(|&address| Claim { address, member, is_assigned: true }));
            claims.extend(node.releasing.iter().map(|&address| Claim {
                address,
                member,
                is_assigned: false,
            }));
        }
        // A stable sort merges the nodes' sorted lists, and keeps the claims to each address in the order of the nodes.
        claims.sort_by_key(|claim| claim.address);
        let mut by_address = claims.chunk_by(|one, next| one.address == next.address).peekable();
        let is_one_node = |claims: &[Claim]| claims.iter().all(|claim| claim.member == claims[0].member);
        let mut wanted: SortedMap<Member, Vec<IpAddr>> = SortedMap::new();
        if all_reported {
            for (&address, &goal) in self.goal.iter().flatten() {
                while by_address.next_if(|claims| claims[0].address < address).is_some() {}
                let to = match by_address.next_if(|claims| claims[0].address == address) {
                    None => Some(goal),
                    // The target keeps it, and any other holder is told to release it.
                    Some(claims) if claims.iter().any(|claim| claim.is_assigned && claim.member == goal) => {
                        Some(goal)
                    }
                    // Its holder has to release it first.
                    Some(claims) if is_one_node(claims) => (claims[0].member == goal).then_some(goal),
                    // It stays where it is until the extra holders have released it.
                    Some(claims) => claims.iter().find(|claim| claim.is_assigned).map(|claim| claim.member),
                };
                if let Some(to) = to {
                    wanted.entry(to).or_default().push(address);
                }
            }
        } else {
            for claims in by_address.filter(|claims| is_one_node(claims) && claims[0].is_assigned) {
                wanted.entry(claims[0].member).or_default().push(claims[0].address);
            }
        }
        wanted.into_iter().map(|(member, all)| (member, all.into_iter().collect())).collect()
    }

    /// Records a new assignment for a node that has reported, if it differs from the last.
    #[inline(never)]
    fn record_assignment(&mut self, view: &mut View<'_>, member: Member, wanted: Addresses) {
        let accepts = |node: &&mut NodeRecord| node.leased || view.plants.has(Plant::EarlyOrderKept);
        let Some(node) = self.nodes.get_mut(&member).filter(accepts) else { return };
        let Some(incarnation) = node.incarnation else { return };
        let assignments = self.assignments.entry((member, incarnation)).or_default();
        // The reported addresses may differ from the last accepted assignment after external placement.
        let known = assignments.last().map_or(&node.may_hold, |(_, last)| last);
        // The first assignment of a term is sent even if nothing changes: it shows that assignments are in use.
        if *known != wanted || assignments.is_empty() && node.accepted == 0 {
            *view.sequence += 1;
            node.may_hold.merge(&wanted);
            assignments.push((*view.sequence, wanted));
            self.sent.remove(&member);
        }
    }

    /// The latest assignment, if it is unacknowledged and due to be sent.
    fn send_assignment(&mut self, view: &View<'_>, member: Member) -> Option<Effect> {
        let node = self.nodes.get(&member)?;
        let incarnation = node.incarnation?;
        let (number, addresses) = self.assignments.get(&(member, incarnation))?.last()?;
        if *number <= node.accepted {
            return None;
        }
        let resend = view.timing.shortened(ASSIGNMENT_RESEND);
        self.due = self.due.min(view.now + resend);
        if self.sent.get(&member).is_some_and(|sent| view.now.since(*sent) < resend) {
            return None;
        }
        let answers = if member == view.me { u64::MAX } else { view.grants.number(member) };
        let (term, number, addresses) = (self.term, *number, addresses.clone());
        self.sent.insert(member, view.now);
        Some(Effect::Send(member, Message::Order { term, life: incarnation, answers, number, addresses }))
    }

    #[inline(never)]
    fn query_expiry(&mut self, view: &mut View<'_>, of: Member, out: &mut Vec<Effect>) {
        let now = view.now;
        if let Some(timeout) = view.timeout {
            let is_silent = view.peers.silence(now, of).is_none_or(|silence| silence >= timeout);
            if view.apart_at.map_or(is_silent, |at| now >= at) {
                self.revoke(now, of, view.grants, out);
            } else {
                self.due = self.due.min(view.apart_at.unwrap_or(Instant::NEVER));
            }
            return;
        }
        if view.grants.may_have_own_lease(now, of) {
            // The voters could confirm only that their grants have expired.
            return;
        }
        let before = self.queries.get(&of).map(|query| (query.started_at, query.validity));
        let first = view.timing.scaled(CONFIRMATION_VALIDITY);
        let due = |(started_at, validity): (Instant, Duration)| {
            now.since(started_at)
                >= view.timing.scaled(QUERY_INTERVAL)
                    + Duration(validity.0.saturating_sub(first.0) * 105 / 100)
        };
        if before.is_none_or(due) {
            let validity =
                before.map_or(first, |(_, validity)| validity.times(2).min(CONFIRMATION_VALIDITY_MAX));
            *view.sequence += 1;
            let confirmed_by = SortedSet::from_iter([view.me]);
            let sent = Instant::START;
            self.queries.insert(
                of,
                ExpiryQuery { number: *view.sequence, started_at: now, sent, validity, confirmed_by },
            );
            if !view.plants.has(Plant::VoucherAnswers) {
                view.grants.suspend(now, of, validity);
            }
        }
        // Many nodes that fall silent together are more often overloaded than lost.
        let (usual, factor) = (view.timing.shortened(QUERY_RESEND), self.queries.len().div_ceil(3) as u64);
        let Some(query) = self.queries.get_mut(&of) else { return };
        // Each query is still repeated in time for an answer.
        let mut resend = usual.times(factor).min(Duration(query.validity.0 * 3 / 5)).max(usual);
        // A query that overtakes a death notice gets no answer, and nothing else delays this failover.
        if view.grants.is_dead(of)
            && query.validity == first
            && query.sent <= query.started_at
            && !view.plants.has(Plant::EarlyQueryWaits)
        {
            resend = Duration(resend.0 / 6);
            self.due = self.due.min(now + resend);
        }
        if now.since(query.sent) >= resend && now.since(query.started_at) < query.validity {
            query.sent = now;
            let (number, term, validity) = (query.number, self.term, query.validity);
            let others = view.voters.iter().filter(|it| **it != of && !query.confirmed_by.contains(*it));
            out.extend(
                others.map(|voter| {
                    Effect::Send(*voter, Message::HasEnded { of, number, term, lasts: validity })
                }),
            );
        }
    }
}

impl Leader {
    /// Asserts the safety rule: a node is newly assigned an address only if no other node may have it.
    #[inline(never)]
    fn check_plan(&self, plan: &SortedMap<Member, Addresses>) {
        for (member, addresses) in plan {
            let own = self.nodes.get(member);
            for address in difference(addresses, own.into_iter().flat_map(|own| &own.may_hold)) {
                let has =
                    |node: &NodeRecord| node.may_hold.contains(address) || node.releasing.contains(address);
                let other = self.nodes.iter().find(|(other, node)| *other != member && has(node));
                assert!(
                    other.is_none(),
                    "{address} would be assigned to {member:?} while another node has it"
                );
            }
        }
    }

    /// Checks the invariants, given the node's term and the last sequence number it has used.
    pub(super) fn check(&self, term: Term, last: u64) {
        assert_eq!(self.term, term, "a leader steps down when it learns of a later term");
        for ((member, incarnation), assignments) in &self.assignments {
            let numbers = assignments.iter().map(|(number, _)| *number);
            assert!(numbers.chain([last + 1]).is_sorted_by(|a, b| a < b), "assignment numbers increase");
            if let Some(node) = self.nodes.get(member).filter(|node| node.incarnation == Some(*incarnation)) {
                assert!(
                    assignments.iter().all(|(_, sent)| difference(sent, &node.may_hold).next().is_none()),
                    "an assignment in flight counts as held"
                );
            }
        }
        for (of, query) in &self.queries {
            assert!(*of != term.leader && query.number <= last, "expiry queries are about other nodes");
        }
    }
}

#[cfg(test)]
mod tests;
