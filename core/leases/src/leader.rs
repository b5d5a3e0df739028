//! The leader's state: what it knows of each node, and the rounds in which it acts on that.
//!
//! The caller sets a *goal*, which names a node for each address. The leader works towards it in *rounds*
//! ([`Leader::poll`]), by sending each node an *assignment*: the complete set of addresses that one *incarnation* of that
//! node may hold. A node starts a new incarnation whenever it restarts or loses its lease. Its heartbeats carry a
//! *report*, which lists its addresses and acknowledges its last assignment. The leader *reaches* a node while its own
//! grant to that node has not expired.
//!
//! # Why no address is assigned twice
//!
//! 1. For each node the leader records every address that the node may have: those that it has reported as held or as not
//!    yet released, and those of all assignments that it has not acknowledged ([`NodeRecord`]).
//! 2. The leader gives a node another address only if no other record has that address ([`plan`]).
//! 3. A new leader has no records. It moves nothing until every voter has reported in its term or has been revoked
//!    ([`assignments`]).
//! 4. A record loses an address only by a later report of its node ([`Leader::record_report`]), or by a *revocation*,
//!    once the node's lease is known to have expired ([`expiry`]).
//!
//! # Context
//!
//! This file defines the state, records the reports, and runs the steps of a round, which are in the child modules.
//! `election.rs` creates a `Leader` for each *term*, one leader's period in office. `leading.rs` runs its rounds, and lends
//! it the rest of the node as a [`View`].
//!
//! A node whose lease ends may *keep* its addresses on the host, silenced by its fence (`lapse.rs`). It reports them as not
//! released, and is *resuming* from its next lease until its first assignment.

mod assignments;
mod blocking;
mod expiry;
mod plan;
mod reckless;
mod relative;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::{SortedMap, difference};
use standin_base::time::{Duration, Instant};

use self::blocking::{Advice, Blocked};
use self::expiry::{ExpiryQuery, Revocation};
use super::grants::Grants;
use super::members::Members;
use super::message::{Addresses, Report, Term};
use super::own_lease::OwnLease;
use super::peers::Peers;
use super::timing::Timing;
use super::{Effect, Member, Plants};

/// The state that a node has only while it leads. Each term starts with a new one.
///
/// `goal` is set by the caller, `replan` says that the assignments lag behind the goal or the records, and
/// `goal_outdated` says that the caller has to be asked for a goal. A round clears `replan`, and `leading.rs` takes
/// `goal_outdated`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Leader {
    term: Term,
    /// When the first round of this term ran.
    since: Option<Instant>,
    /// The nodes that have reported or have been revoked in this term.
    nodes: SortedMap<Member, NodeRecord>,
    /// The unacknowledged assignments by node and incarnation, oldest first. Any of them may still arrive.
    #[cfg_attr(feature = "serde", serde(with = "super::serde_as::pairs"))]
    assignments: BTreeMap<(Member, u64), Vec<PendingAssignment>>,
    /// The running queries whether the voters' grants to a node have expired, by the node that they are about.
    queries: SortedMap<Member, ExpiryQuery>,
    /// For how long each node has kept the leader waiting, and whether it is denied all grants for that.
    blocked: SortedMap<Member, Blocked>,
    /// The node that should hold each address. Nothing is assigned until the caller has set this.
    goal: Option<BTreeMap<IpAddr, Member>>,
    /// Whether the assignments have to be computed again.
    replan: bool,
    /// When each node was last sent its latest assignment. A new assignment removes the entry, so that it is due at once.
    sent: SortedMap<Member, Instant>,
    /// The recent revocations, which the leader repeats with its heartbeats.
    revoked: Vec<Revocation>,
    /// The voters that the leader did not reach in its last round.
    unreachable: Vec<Member>,
    /// When the next round is due, for an expiring grant or a retransmission.
    due: Instant,
    /// Whether all addresses must stay where they are, because a removed voter may still hold some.
    frozen: bool,
    /// Whether a node that loses its lease may keep its addresses behind the fence, in case it gets them back.
    ///
    /// It is fixed at the election, and describes the cluster: true with `standin.toml` even if the leader itself keeps none,
    /// and false in CTDB mode. If set, the leader asks for a new goal when a node returns, and records who is `resuming`.
    undoes_lapses: bool,
    /// Whether the leader has discarded `goal`, and has yet to ask the caller for another.
    goal_outdated: bool,
}

/// What the leader knows of a node. The default is the record of a revoked node, which has no address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct NodeRecord {
    /// The node's incarnation; `None` if its lease is known to have expired.
    incarnation: Option<u64>,
    /// Whether the node holds a lease, without which it accepts no assignment.
    leased: bool,
    /// The addresses that the node has reported as held, plus those of its unacknowledged assignments.
    may_hold: Addresses,
    /// The addresses that are no longer assigned to the node, but that it has not released yet.
    releasing: Addresses,
    /// The number of the last assignment that the node has accepted; 0 if none.
    accepted: u64,
    /// The digest of the address lists in the node's last report.
    digest: u64,
    /// Whether the node may have kept `releasing` behind its fence while it had no lease. If so, it releases those
    /// addresses only if its first assignment lacks them.
    ///
    /// No report says so. `Report::is_resuming` infers it: the node has a lease, has accepted no assignment and holds nothing,
    /// but has addresses that it has not released. It is always false unless the leader `undoes_lapses`.
    resuming: bool,
}

impl NodeRecord {
    /// Whether the node has nothing but addresses that it has kept while it had no lease: it is `resuming`, and no assignment
    /// with an address is on its way to it.
    ///
    /// Kept addresses are silent, so they are no reason to take one from another holder. And an empty assignment would make
    /// the node release them, so it gets none until the goal includes it.
    fn only_keeps(&self) -> bool {
        self.resuming && self.may_hold.is_empty()
    }

    /// Whether an address may be on the node's host, now or once an assignment has arrived.
    fn may_have(&self, address: &IpAddr) -> bool {
        self.may_hold.contains(address) || self.releasing.contains(address)
    }

    /// Whether this record comes from a later report than `report`.
    fn is_newer_than(&self, report: &Report) -> bool {
        let is_same_incarnation = self.incarnation == Some(report.incarnation);
        self.incarnation > Some(report.incarnation)
            || (is_same_incarnation && self.accepted > report.assignment)
    }

    /// Whether `report` only repeats what is recorded.
    fn matches(&self, report: &Report) -> bool {
        self.incarnation == Some(report.incarnation)
            && self.accepted == report.assignment
            && self.leased == report.leased
            && self.digest == report.digest
    }
}

/// An assignment that its node has not acknowledged yet.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct PendingAssignment {
    /// Increases with each assignment. A report acknowledges all assignments up to the number that it names.
    number: u64,
    addresses: Addresses,
}

/// The rest of the leading node's state, as one round needs it.
pub(super) struct View<'a> {
    pub(super) now: Instant,
    pub(super) me: Member,
    /// All voters, normally including the leader.
    pub(super) voters: &'a [Member],
    /// Set only if a single node is a quorum: the silence after which another node counts as expired. A missing grant is
    /// not enough there, since a node that still sends may still be serving.
    pub(super) peer_timeout: Option<Duration>,
    /// Set only in a pair with [admission](super::admission): when the partner counts as expired. It replaces the timeout.
    pub(super) apart_at: Option<Instant>,
    pub(super) timing: Timing,
    /// The other nodes that the leader reaches.
    pub(super) reached: Members,
    /// When each other node was last heard, and its last report.
    pub(super) peers: &'a Peers,
    /// The grants that the leader has received.
    pub(super) lease: &'a OwnLease,
    /// The grants that the leader has given.
    pub(super) grants: &'a mut Grants,
    /// The last number given to an assignment or an expiry query.
    pub(super) sequence: &'a mut u64,
    /// A deliberate bug for the tests. A daemon has none.
    pub(super) plants: Plants,
}

impl View<'_> {
    /// Whether a node is the leader itself, or has an unexpired grant from it.
    fn reaches(&self, member: Member) -> bool {
        member == self.me || self.grants.is_active(self.now, member)
    }

    /// Takes the number for a new assignment or expiry query.
    const fn next_number(&mut self) -> u64 {
        *self.sequence += 1;
        *self.sequence
    }
}

/// The goal, and what the rest of the node asks about the leader's knowledge.
impl Leader {
    pub(super) fn new(term: Term, undoes_lapses: bool) -> Self {
        Self { term, undoes_lapses, replan: true, ..Self::default() }
    }

    /// When the next round is due.
    pub(super) const fn due(&self) -> Instant {
        self.due
    }

    /// The voters that the leader did not reach in its last round.
    pub(super) fn unreachable(&self) -> &[Member] {
        &self.unreachable
    }

    /// Whether `term` is the leader's term.
    pub(super) fn leads_term(&self, term: Term) -> bool {
        self.term == term
    }

    /// Sets the node that should hold each address.
    pub(super) fn set_goal(&mut self, goal: BTreeMap<IpAddr, Member>) {
        if self.goal.as_ref() != Some(&goal) {
            self.goal = Some(goal);
            self.replan = true;
        }
    }

    /// Assigns nothing until the caller has set a new goal. Unlike `discard_outdated_goal` this does not ask for one, so
    /// whoever calls it has to increase `Leases::offers_changed`.
    pub(super) fn clear_goal(&mut self) {
        self.goal = None;
    }

    /// Clears the goal, and remembers to ask the caller for a new one.
    fn discard_outdated_goal(&mut self) {
        if self.goal.is_some() {
            self.goal = None;
            self.goal_outdated = true;
        }
    }

    /// Whether the leader has discarded its goal since the last call, so that the caller has to set a new one.
    pub(super) const fn take_goal_outdated(&mut self) -> bool {
        core::mem::replace(&mut self.goal_outdated, false)
    }

    /// Sets whether all addresses must stay where they are, because a removed voter may still hold some.
    pub(super) const fn set_frozen(&mut self, frozen: bool) {
        if self.frozen != frozen {
            self.frozen = frozen;
            self.replan = true;
        }
    }

    /// Whether a node has reported or has been revoked in this term.
    pub(super) fn has_record_of(&self, member: Member) -> bool {
        self.nodes.contains_key(&member)
    }

    /// Whether a node's lease is known to have expired.
    #[inline]
    pub(super) fn is_expired(&self, member: Member) -> bool {
        self.nodes.get(&member).is_some_and(|node| node.incarnation.is_none())
    }

    /// Whether a node is known to neither hold nor be assigned any address.
    pub(super) fn is_drained(&self, member: Member) -> bool {
        self.nodes.get(&member).is_some_and(|node| node.may_hold.is_empty() && node.releasing.is_empty())
    }

    /// Each node that has reported, with the addresses that it may hold.
    pub(super) fn holders(&self) -> impl Iterator<Item = (Member, &Addresses)> {
        self.nodes
            .iter()
            .filter(|(_, node)| node.incarnation.is_some())
            .map(|(member, node)| (*member, &node.may_hold))
    }

    /// A node's latest assignment, if the leader has sent it and the node's `report` does not acknowledge it.
    pub(super) fn assignment_in_flight(&self, member: Member, report: &Report) -> Option<&Addresses> {
        let latest = self.latest_assignment(member, report.incarnation)?;

        // An assignment that still waits for an unreachable node can be replaced without harm.
        let is_in_flight = latest.number > report.assignment && self.sent.contains_key(&member);
        is_in_flight.then_some(&latest.addresses)
    }

    fn latest_assignment(&self, member: Member, incarnation: u64) -> Option<&PendingAssignment> {
        self.assignments.get(&(member, incarnation))?.last()
    }
}

/// Reports and rounds.
impl Leader {
    /// Records a node's report, and returns whether it changed anything.
    ///
    /// The report must be from the leader's term and include its address lists: omitted lists would read as empty.
    pub(super) fn record_report(&mut self, from: Member, report: &Report) -> bool {
        let incarnation = report.incarnation;
        let accepted = report.assignment;

        // Reports can arrive out of order, and an old one may lack an address that the node has acquired since.
        let known = self.nodes.get(&from).filter(|node| node.incarnation.is_some());
        if known.is_some_and(|node| node.is_newer_than(report) || node.matches(report)) {
            return false;
        }
        let was_resuming = known.is_some_and(|node| node.resuming);
        let has_progressed =
            known.is_some_and(|node| node.incarnation == Some(incarnation) && accepted > node.accepted);

        let resuming = self.undoes_lapses && report.is_resuming();
        if resuming && !was_resuming {
            // The caller made the goal without this node, which would have to release what it has kept.
            self.discard_outdated_goal();
        }
        if has_progressed {
            // The node is not one that keeps the leader waiting.
            self.record_progress(from);
        }

        // In a report, `holds` is the accepted assignment, and `leaving` what the host still has beyond that.
        let lists = report.lists();
        let mut may_hold = lists.holds.clone();

        // The node ignores assignments to its earlier incarnations, and those that are older than one it has accepted.
        // Any other may still arrive, so its addresses count as held.
        self.assignments.retain(|(member, addressee), _| *member != from || *addressee >= incarnation);
        if let Some(pending) = self.assignments.get_mut(&(from, incarnation)) {
            pending.retain(|assignment| assignment.number > accepted);
            for assignment in pending {
                may_hold.merge(&assignment.addresses);
            }
        }

        let node = NodeRecord {
            incarnation: Some(incarnation),
            leased: report.leased,
            may_hold,
            releasing: lists.leaving.clone(),
            accepted,
            digest: report.digest,
            resuming,
        };
        self.nodes.insert(from, node);
        self.replan = true;
        true
    }

    /// Runs one round, which sends expiry queries and assignments. Returns a successor if leadership should move.
    pub(super) fn poll(&mut self, view: &mut View<'_>, out: &mut Vec<Effect>) -> Option<Member> {
        let View { now, me, voters, .. } = *view;
        let leading_since = *self.since.get_or_insert(now);

        // The leader forgets a removed voter only when that node's lease has surely expired.
        if !self.frozen {
            self.nodes.retain(|member, _| voters.contains(member));
            self.blocked.retain(|member, _| voters.contains(member));
        }

        if self.undoes_lapses && self.unreachable.iter().any(|voter| view.reaches(*voter)) {
            // A node is back. The caller made the goal without it, so it would have to release what it has kept.
            self.discard_outdated_goal();
        }

        // The round computes both anew. The check above needed the last round's `unreachable`.
        self.unreachable.clear();
        self.due = Instant::NEVER;
        for &voter in voters.iter().filter(|voter| **voter != me) {
            // This adds the voter to `unreachable` if its grant has expired, and then works towards its revocation.
            self.watch_lease(view, voter, out);

            // If the voter keeps the leader waiting, a better connected node may take over. A new leader may not have heard
            // from every node yet, so it does not hand over at once.
            let advice = self.track_blocking(view, voter);
            if advice == Advice::HandOver
                && now.since(leading_since) >= view.handover_delay()
                && let Some(successor) = view.better_leader(voter)
            {
                return Some(successor);
            }
        }

        self.send_assignments(view, out);
        None
    }

    /// Makes the next round due no later than `deadline`.
    fn poll_again_by(&mut self, deadline: Instant) {
        self.due = self.due.min(deadline);
    }
}

/// Assertions.
impl Leader {
    /// Asserts the invariants, given the node's term and the last number that it has given to an assignment or a query.
    pub(super) fn check(&self, term: Term, last_number: u64) {
        assert_eq!(self.term, term, "a leader steps down when it learns of a later term");

        for ((member, incarnation), pending) in &self.assignments {
            // The appended number also checks that none exceeds the last one given out.
            let numbers = pending.iter().map(|assignment| assignment.number).chain([last_number + 1]);
            assert!(numbers.is_sorted_by(|earlier, later| earlier < later), "assignment numbers increase");

            if let Some(node) = self.nodes.get(member)
                && node.incarnation == Some(*incarnation)
            {
                for assignment in pending {
                    let mut uncounted = difference(&assignment.addresses, &node.may_hold);
                    assert!(uncounted.next().is_none(), "an assignment in flight counts as held");
                }
            }
        }

        for (member, query) in &self.queries {
            assert_ne!(*member, term.leader, "expiry queries are about other nodes");
            assert!(query.number <= last_number, "an expiry query has a number that was given out");
        }
    }
}

#[cfg(test)]
mod tests;
