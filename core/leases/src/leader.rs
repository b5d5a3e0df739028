//! The leader's state: what it knows of each node, and the assignments and expiry queries that follow from that.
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
//! 2. The leader gives a node another address only if no other record has that address ([`next_holder`]).
//! 3. A new leader has no records. It moves nothing until every voter has reported in its term or has been revoked.
//! 4. A record loses an address only by a later report of its node, or by a *revocation*. The leader revokes a node once a
//!    majority has confirmed, in reply to an *expiry query*, that their grants to it have expired, and that they give it
//!    no new ones for now. A lease needs grants from a majority, and two majorities share a voter. So that node has no
//!    lease, and since a grant also covers the time that fencing takes, its addresses are silent.
//!
//! Where a single node is a quorum, as in a pair, nobody can confirm an expiry. The leader then revokes a node after a
//! timeout, and these rules alone do not prevent split brain.
//!
//! # Context
//!
//! `election.rs` creates the `Leader`, and `leading.rs` runs its rounds and lends it the rest of the node as a `View`.
//! Reports come from `heartbeat.rs` and from votes, and confirmations from `dispatch.rs`. A *term* is one leader's period
//! in office. This file uses:
//!
//! - `leader/blocking.rs`: `track_blocking` and `record_progress`, which *exclude* a node from all grants if it keeps the
//!   leader waiting, and `better_leader`, which finds a better connected successor.
//! - `Grants` (`grants.rs`): the grants that this node has given. `suspend` denies a node new ones for a time, `revoke`
//!   refuses an incarnation for good, and `is_dead` says that its daemon is known to have died.
//! - `Timing` (`timing.rs`): `shortened` scales a delay down for short leases, `lengthened` up for long ones, and
//!   `scaled` does both. With the normal timing none changes it, and a confirmation is valid for 100 ms at first, and 700
//!   ms at most.
//! - `lapse.rs`: a node whose lease ends may *keep* its addresses on the host, silenced by its *fence*. It reports them
//!   as not released, and is *resuming* from its next lease until its first assignment.
//!
//! A condition `plants.has(…)` is a deliberate bug for the tests. It is always false in a daemon. `leader/reckless.rs` is
//! such a bug too, and only the model checker uses `leader/relative.rs`.

mod blocking;
mod reckless;
mod relative;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::{SortedMap, SortedSet, difference};
use standin_base::time::{Duration, Instant};

use self::blocking::{Advice, Blocked, UNREACHABLE_MAX};
use super::grants::Grants;
use super::members::Members;
use super::message::{Addresses, Message, Report, Term};
use super::own_lease::OwnLease;
use super::peers::Peers;
use super::timing::{CONFIRMATION_VALIDITY, CONFIRMATION_VALIDITY_MAX, LONGEST, Timing};
use super::{Effect, Member, Plant, Plants};

/// The granted heartbeat that the leader names in an assignment to itself, since it grants itself none. It is later than any
/// real heartbeat, so the assignment never counts as stale. That is safe, because `leading.rs` delivers it at once.
const AFTER_ALL_HEARTBEATS: u64 = u64::MAX;

/// The retransmission interval of an expiry query.
const QUERY_RESEND: Duration = Duration::from_millis(30);
/// The retransmission interval of an assignment.
const ASSIGNMENT_RESEND: Duration = Duration::from_millis(50);
/// The interval between two expiry queries about the same node.
const QUERY_INTERVAL: Duration = Duration::from_millis(250);

// Voters deny a node all grants while their confirmations are valid. Between two queries there must be room for a
// heartbeat, or a node that is back would never get a lease. The 5 % cover the margin for clock drift that voters add to
// the validity, and the 20 % a heartbeat that is late.
const _: () =
    assert!(QUERY_INTERVAL.0 > CONFIRMATION_VALIDITY.0 * 105 / 100 + Timing::NORMAL.heartbeat.0 * 12 / 10);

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
    /// The running expiry queries, by the node that they are about.
    queries: SortedMap<Member, ExpiryQuery>,
    /// For how long each node has kept the leader waiting, and whether it is excluded for that.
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
    /// The number of the last assignment that the node has accepted.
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
    /// Kept addresses are silent, so they are no reason to take one from another holder (`sorted_claims`). And an empty
    /// assignment would make the node release them, so `update_assignments` waits until the plan includes the node.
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
    number: u64,
    addresses: Addresses,
}

/// A running query whether the voters' grants to a node have expired.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct ExpiryQuery {
    /// Confirmations repeat this number, so that those of an earlier query do not count.
    number: u64,
    started_at: Instant,
    /// When the query was last sent; `Instant::START` until the first time.
    sent: Instant,
    /// For how long after `started_at` confirmations count. It doubles with each query that gets too few.
    validity: Duration,
    /// The voters that have confirmed, including the leader.
    confirmed_by: SortedSet<Member>,
}

impl ExpiryQuery {
    /// Whether confirmations still count. A voter denies the node its grants for `validity` from when it received the
    /// query, so until then none of those that have confirmed can have granted again.
    fn is_open(&self, now: Instant) -> bool {
        now.since(self.started_at) < self.validity
    }

    /// Whether the leader may replace this query with a new one.
    fn is_due_for_replacement(&self, now: Instant, timing: &Timing) -> bool {
        // The interval grows with the validity, which preserves the gap in which the node can get grants. The 5 % cover
        // the voters' margin for clock drift.
        let extra_validity = self.validity.0.saturating_sub(timing.scaled(CONFIRMATION_VALIDITY).0);
        let interval = timing.scaled(QUERY_INTERVAL) + Duration(extra_validity * 105 / 100);
        now.since(self.started_at) >= interval
    }
}

/// An incarnation that the leader has revoked.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Revocation {
    member: Member,
    incarnation: u64,
    revoked_at: Instant,
}

impl Revocation {
    /// Tells all voters to refuse the incarnation.
    fn announcement(&self, term: Term) -> Effect {
        Effect::SendAll(Message::Revocation { node: self.member, incarnation: self.incarnation, term })
    }
}

/// An address that a node may have.
struct Claim {
    address: IpAddr,
    member: Member,
    /// True if the address is assigned to the node; false if the node is releasing it.
    is_assigned: bool,
}

/// The rest of the leading node's state, as one round needs it.
pub(super) struct View<'a> {
    pub(super) now: Instant,
    pub(super) me: Member,
    pub(super) voters: &'a [Member],
    /// Set only if a single node is a quorum: the silence after which another node counts as expired. A missing grant is
    /// not enough there, since a node that still sends may still be serving.
    pub(super) peer_timeout: Option<Duration>,
    /// Set only in a pair with [admission](super::admission): when the partner counts as expired. It replaces the timeout.
    pub(super) apart_at: Option<Instant>,
    pub(super) timing: Timing,
    /// The other nodes that the leader reaches.
    pub(super) reached: Members,
    pub(super) peers: &'a Peers,
    /// The grants that the leader has received.
    pub(super) lease: &'a OwnLease,
    /// The grants that the leader has given.
    pub(super) grants: &'a mut Grants,
    /// The last number given to an assignment or an expiry query.
    pub(super) sequence: &'a mut u64,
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
            self.record_progress(from);
        }

        // The node ignores assignments to its earlier incarnations, and those that are older than one it has accepted.
        // Any other may still arrive, so its addresses count as held.
        let lists = report.lists();
        let mut may_hold = lists.holds.clone();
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
            self.watch_lease(view, voter, out);

            // A new leader may not have heard from every node yet, so it does not hand over at once.
            let advice = self.track_blocking(view, voter);
            if advice == Advice::HandOver
                && now.since(leading_since) >= view.timing.lengthened(UNREACHABLE_MAX)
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

/// Establishing that a node's lease has expired.
impl Leader {
    /// Waits for the leader's own grant to a voter to expire, and then tries to establish that the voter has no lease.
    fn watch_lease(&mut self, view: &mut View<'_>, voter: Member, out: &mut Vec<Effect>) {
        if view.reaches(voter) {
            self.queries.remove(&voter);
            if let Some(expiry) = view.grants.expiry(voter) {
                self.poll_again_by(expiry);
            }
            return;
        }

        self.unreachable.push(voter);
        if self.is_expired(voter) {
            self.queries.remove(&voter);
        } else {
            self.establish_expiry(view, voter, out);
            self.poll_again_by(view.now + view.timing.shortened(QUERY_RESEND));
        }
    }

    /// Takes the next step towards revoking a node whose grant from the leader has expired.
    #[inline(never)]
    fn establish_expiry(&mut self, view: &mut View<'_>, member: Member, out: &mut Vec<Effect>) {
        if let Some(timeout) = view.peer_timeout {
            self.revoke_after_timeout(view, member, timeout, out);
            return;
        }

        // A node of a former pair may have granted itself a lease. The voters could not confirm that this one has expired.
        if view.grants.may_have_own_lease(view.now, member) {
            return;
        }

        self.start_query_if_due(view, member);
        self.send_query_if_due(view, member, out);
    }

    /// Revokes a node without confirmations, which is all that a leader can do where a single node is a quorum.
    fn revoke_after_timeout(
        &mut self,
        view: &mut View<'_>,
        member: Member,
        timeout: Duration,
        out: &mut Vec<Effect>,
    ) {
        let now = view.now;
        let is_lost = match view.apart_at {
            Some(apart_at) => now >= apart_at,
            None => view.peers.silence(now, member).is_none_or(|silence| silence >= timeout),
        };

        if is_lost {
            self.revoke(now, member, view.grants, out);
        } else if let Some(apart_at) = view.apart_at {
            self.poll_again_by(apart_at);
        }
    }

    /// Starts an expiry query about a node, unless the last one is too recent.
    fn start_query_if_due(&mut self, view: &mut View<'_>, member: Member) {
        let now = view.now;
        let validity = match self.queries.get(&member) {
            None => view.timing.scaled(CONFIRMATION_VALIDITY),
            // Confirmations may have come too late because the network is slow, so they get more time.
            Some(last) if last.is_due_for_replacement(now, &view.timing) => {
                last.validity.times(2).min(CONFIRMATION_VALIDITY_MAX)
            }
            Some(_) => return,
        };

        let query = ExpiryQuery {
            number: view.next_number(),
            started_at: now,
            sent: Instant::START,
            validity,
            confirmed_by: SortedSet::from_iter([view.me]),
        };
        self.queries.insert(member, query);

        // The leader counts as the first to confirm, so like any such voter it must deny the node its grants meanwhile.
        if !view.plants.has(Plant::VoucherAnswers) {
            view.grants.suspend(now, member, validity);
        }
    }

    /// Sends or repeats the expiry query about a node, to the other voters that have not confirmed it.
    fn send_query_if_due(&mut self, view: &View<'_>, member: Member, out: &mut Vec<Effect>) {
        let now = view.now;
        let running_queries = self.queries.len();
        let Some(query) = self.queries.get_mut(&member) else { return };

        // Many nodes that fall silent together are more often overloaded than lost, so the leader repeats its queries less
        // often. It still repeats each in time for a confirmation to count.
        // The interval is the usual one for every three queries, but at most 60 % of the validity.
        let usual = view.timing.shortened(QUERY_RESEND);
        let slowed = usual.times(running_queries.div_ceil(3) as u64);
        let longest = Duration(query.validity.0 * 3 / 5);
        let mut interval = slowed.min(longest).max(usual);

        // A voter ignores a query that has overtaken the node's death notice. Nothing else delays such a failover, so the
        // first repetition comes early: after a sixth of the interval, normally 5 ms. The last two conditions select the
        // first query about the node, which has not been repeated yet.
        let may_overtake_death_notice = view.grants.is_dead(member)
            && query.validity == view.timing.scaled(CONFIRMATION_VALIDITY)
            && query.sent <= query.started_at;
        if may_overtake_death_notice && !view.plants.has(Plant::EarlyQueryWaits) {
            interval = Duration(interval.0 / 6);
            self.due = self.due.min(now + interval);
        }

        if now.since(query.sent) < interval || !query.is_open(now) {
            return;
        }

        query.sent = now;
        let ExpiryQuery { number, validity, .. } = *query;
        for &voter in view.voters {
            if voter != member && !query.confirmed_by.contains(&voter) {
                let message = Message::ExpiryQuery { node: member, number, term: self.term, validity };
                out.push(Effect::Send(voter, message));
            }
        }
    }

    /// Records that `voter` confirms the query with this `number` about `member`. Returns whether a majority has.
    pub(super) fn record_confirmation(
        &mut self,
        now: Instant,
        voter: Member,
        member: Member,
        number: u64,
        majority: usize,
    ) -> bool {
        let Some(query) = self.queries.get_mut(&member) else { return false };
        if query.number != number || !query.is_open(now) {
            return false;
        }

        query.confirmed_by.insert(voter);
        query.confirmed_by.len() >= majority
    }

    /// Discards the running expiry queries with their confirmations.
    ///
    /// This happens when the voters change, since confirmations of the old and the new ones must not add up.
    pub(super) fn discard_queries(&mut self) {
        self.queries.clear();
        self.replan = true;
    }

    /// Frees the addresses of a node whose lease has expired, and tells all voters to refuse its incarnation.
    pub(super) fn revoke(
        &mut self,
        now: Instant,
        member: Member,
        grants: &mut Grants,
        out: &mut Vec<Effect>,
    ) {
        self.queries.remove(&member);
        // The default record has no incarnation and no addresses, which marks the node as expired.
        self.nodes.insert(member, NodeRecord::default());
        self.replan = true;

        let incarnation = grants.latest_granted(member).incarnation;
        grants.revoke(member, incarnation);

        let revocation = Revocation { member, incarnation, revoked_at: now };
        out.push(revocation.announcement(self.term));
        self.revoked.push(revocation);
    }

    /// Repeats recent revocations. A voter with a faulty clock may have confirmed the expiry of a running node, and
    /// would otherwise go on granting to it.
    pub(super) fn announce_revoked(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.revoked.retain(|revocation| now.since(revocation.revoked_at) < LONGEST);
        for revocation in &self.revoked {
            out.push(revocation.announcement(self.term));
        }
    }

    /// Forgets that a node's lease has expired. No address moves until the node has reported or has been revoked again.
    ///
    /// `membership/two_nodes.rs` calls this, because a node of a pair can have a lease without any grant.
    pub(super) fn forget_expiry(&mut self, member: Member) {
        if self.is_expired(member) {
            self.nodes.remove(&member);
            self.replan = true;
        }
    }
}

/// Computing and sending assignments.
impl Leader {
    /// Computes the assignments if anything has changed, and sends those that are not acknowledged.
    fn send_assignments(&mut self, view: &mut View<'_>, out: &mut Vec<Effect>) {
        if self.goal.is_none() {
            return;
        }

        if reckless::is_planted(view.plants) {
            self.assign_at_random(view);
        } else if self.replan {
            self.replan = false;
            self.update_assignments(view);
        }

        for &member in view.voters {
            if view.reaches(member) {
                self.send_assignment_if_due(view, member, out);
            }
        }
    }

    /// Decides what each voter may hold now, and records the assignments that this takes.
    fn update_assignments(&mut self, view: &mut View<'_>) {
        // A voter without a record may have any address, and so may a removed voter while the leader is frozen. The
        // planted bug ignores both.
        let knows_all_holders = view.plants.has(Plant::GivesUnheard)
            || (!self.frozen && view.voters.iter().all(|voter| self.has_record_of(*voter)));

        let mut plan = self.plan(knows_all_holders);
        self.check_plan(&plan);

        for &member in view.voters {
            // A node releases what it has kept if its first assignment lacks it. So that assignment waits until the plan
            // follows a goal that includes the node, and the goal omits a node that is unreachable.
            let is_in_plan = knows_all_holders && view.reaches(member);
            if !is_in_plan && self.nodes.get(&member).is_some_and(NodeRecord::only_keeps) {
                continue;
            }
            self.record_assignment(view, member, plan.remove(&member).unwrap_or_default());
        }
    }

    /// The addresses that each node may hold now. Unless the leader knows all holders, each keeps what it alone holds.
    #[inline(never)]
    fn plan(&self, knows_all_holders: bool) -> SortedMap<Member, Addresses> {
        let claims = self.sorted_claims(knows_all_holders);
        let mut by_address = claims.chunk_by(|claim, next| claim.address == next.address).peekable();

        let mut plan: SortedMap<Member, Vec<IpAddr>> = SortedMap::new();
        if knows_all_holders {
            // The goal and the claims are both sorted by address, so one pass matches them.
            for (&address, &target) in self.goal.iter().flatten() {
                // An address that the goal lacks is assigned to nobody, so its holder releases it.
                while by_address.next_if(|claims| claims[0].address < address).is_some() {}

                let claims = by_address.next_if(|claims| claims[0].address == address).unwrap_or_default();
                if let Some(holder) = next_holder(claims, target) {
                    plan.entry(holder).or_default().push(address);
                }
            }
        } else {
            for claims in by_address {
                let first = &claims[0];
                if first.is_assigned && all_belong_to(claims, first.member) {
                    plan.entry(first.member).or_default().push(first.address);
                }
            }
        }

        plan.into_iter().map(|(member, addresses)| (member, addresses.into_iter().collect())).collect()
    }

    /// The claims of all nodes, sorted by address and then by node.
    fn sorted_claims(&self, knows_all_holders: bool) -> Vec<Claim> {
        let mut claims = Vec::new();
        for (&member, node) in &self.nodes {
            // While nothing moves, an address that a node has merely kept is no reason to take it from its holder.
            if !knows_all_holders && node.only_keeps() {
                continue;
            }

            let assigned = node.may_hold.iter().map(|&address| Claim { address, member, is_assigned: true });
            claims.extend(assigned);
            let releasing =
                node.releasing.iter().map(|&address| Claim { address, member, is_assigned: false });
            claims.extend(releasing);
        }

        // A stable sort merges the nodes' sorted lists, and keeps the claims to each address in the order of the nodes.
        claims.sort_by_key(|claim| claim.address);
        claims
    }

    /// Records a new assignment for a node that has reported with a lease, unless it would change nothing.
    #[inline(never)]
    fn record_assignment(&mut self, view: &mut View<'_>, member: Member, addresses: Addresses) {
        let Some(node) = self.nodes.get_mut(&member) else { return };
        let Some(incarnation) = node.incarnation else { return };
        // A node without a lease would ignore the assignment.
        if !node.leased && !view.plants.has(Plant::EarlyOrderKept) {
            return;
        }

        // Without a pending assignment the node's report counts. After external placement, that may differ from the last
        // assignment that the node has accepted.
        let pending = self.assignments.entry((member, incarnation)).or_default();
        let expected = pending.last().map_or(&node.may_hold, |latest| &latest.addresses);

        // The first assignment of a term is sent even if nothing changes: it shows the node that assignments are in use.
        let is_first = pending.is_empty() && node.accepted == 0;
        if *expected == addresses && !is_first {
            return;
        }

        // The addresses count as held from now on, since the leader cannot know when the assignment arrives.
        node.may_hold.merge(&addresses);
        pending.push(PendingAssignment { number: view.next_number(), addresses });
        self.sent.remove(&member);
    }

    /// Sends or repeats a node's latest assignment, until the node acknowledges it.
    fn send_assignment_if_due(&mut self, view: &View<'_>, member: Member, out: &mut Vec<Effect>) {
        let Some(node) = self.nodes.get(&member) else { return };
        let Some(incarnation) = node.incarnation else { return };
        let Some(latest) = self.latest_assignment(member, incarnation) else { return };
        if latest.number <= node.accepted {
            return;
        }

        let interval = view.timing.shortened(ASSIGNMENT_RESEND);
        let is_due = self.sent.get(&member).is_none_or(|sent_at| view.now.since(*sent_at) >= interval);
        if is_due {
            // An assignment names the receiver's last heartbeat that the leader has granted. The receiver ignores it if that is
            // from before its lease, because it may have been revoked since (`is_stale_assignment` in `holdings.rs`).
            let granted_heartbeat = if member == view.me {
                AFTER_ALL_HEARTBEATS
            } else {
                view.grants.latest_granted(member).number
            };
            let message = Message::Assignment {
                term: self.term,
                incarnation,
                granted_heartbeat,
                number: latest.number,
                addresses: latest.addresses.clone(),
            };
            out.push(Effect::Send(member, message));
            self.sent.insert(member, view.now);
        }

        self.poll_again_by(view.now + interval);
    }
}

/// The node that may hold an address now, given all `claims` to it and the `target` that the goal names for it. `None` if
/// nobody may, because the address has to be released first.
fn next_holder(claims: &[Claim], target: Member) -> Option<Member> {
    // No other node may have the address. This is the only case in which a node gets one that it was not assigned before.
    if all_belong_to(claims, target) {
        return Some(target);
    }

    // The target has it already and keeps it. The other holders' assignments lack it, so they release it.
    if claims.iter().any(|claim| claim.is_assigned && claim.member == target) {
        return Some(target);
    }

    // One other node has it. The target waits until that node reports that it has released it.
    // `claims` is not empty here, or the first case would have applied.
    if all_belong_to(claims, claims[0].member) {
        return None;
    }

    // Several nodes have it, as after a pair's split. It stays with the first until the others have released it.
    claims.iter().find(|claim| claim.is_assigned).map(|claim| claim.member)
}

/// Whether no node but `member` has any of these claims. That is also so if there are none.
fn all_belong_to(claims: &[Claim], member: Member) -> bool {
    claims.iter().all(|claim| claim.member == member)
}

/// Assertions.
impl Leader {
    /// Asserts the safety rule: a node is newly assigned an address only if no other node may have it.
    #[inline(never)]
    fn check_plan(&self, plan: &SortedMap<Member, Addresses>) {
        for (member, addresses) in plan {
            let already_assigned = self.nodes.get(member).into_iter().flat_map(|node| &node.may_hold);
            for address in difference(addresses, already_assigned) {
                let is_taken =
                    self.nodes.iter().any(|(other, node)| other != member && node.may_have(address));
                assert!(!is_taken, "{address} would be assigned to {member:?} while another node has it");
            }
        }
    }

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
