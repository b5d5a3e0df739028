//! Establishes that a node's lease has expired, and then *revokes* the node, which frees its addresses for others.
//!
//! A lease needs *grants* from a majority of the voters. Once the leader's own grant to a node has expired, it sends the
//! other voters an *expiry query*. A voter *confirms* that its grant has expired too, and gives that node no new one for the
//! query's *validity*.
//!
//! The rule to preserve: the leader revokes a node only if the confirmations of a majority are valid at the same moment.
//! Two majorities share a voter, so that node has no lease. And since a grant also covers the time that fencing takes, its
//! addresses are silent.
//!
//! Where a single node is a quorum, as in a pair, nobody can confirm an expiry. The leader then revokes a node after a
//! timeout, which alone does not prevent split brain.
//!
//! # Context
//!
//! This file owns the leader's `queries` and `revoked`, and fills `unreachable`. Each round calls `watch_lease` for each other
//! voter. `dispatch/expiry.rs` passes in the confirmations, and calls `revoke` when they are a majority. Setting `replan` makes the
//! next round compute the assignments again.
//!
//! `view` is the rest of the leading node, and `view.grants` are the grants that it has given. `timing.shortened` scales a
//! delay down for short leases, and `scaled` also up for long ones. With the normal timing neither changes it, and the
//! validity is 100 ms at first, and 700 ms at most.
//!
//! A condition `plants.has(…)` is a deliberate bug for the tests. It is always false in a daemon.

use alloc::vec::Vec;

use standin_base::sorted::SortedSet;
use standin_base::time::{Duration, Instant};

use super::{Leader, NodeRecord, View};
use crate::grants::Grants;
use crate::message::{Message, Term};
use crate::timing::{CONFIRMATION_VALIDITY, CONFIRMATION_VALIDITY_MAX, LONGEST, Timing};
use crate::{Effect, Member, Plant};

/// The retransmission interval of an expiry query.
const QUERY_RESEND: Duration = Duration::from_millis(30);
/// The interval between two expiry queries about the same node.
const QUERY_INTERVAL: Duration = Duration::from_millis(250);
/// Each further group of this many running queries adds `QUERY_RESEND` to the retransmission interval.
const QUERIES_PER_SLOWDOWN: usize = 3;
/// For how long the leader repeats a revocation: the usual limit of a grant.
pub(super) const REVOCATION_REPEATED_FOR: Duration = LONGEST;

// Voters deny a node all grants while their confirmations are valid. Between two queries there must be room for a
// heartbeat, or a node that is back would never get a lease. The 5 % cover the margin for clock drift that voters add to
// the validity, and the 20 % a heartbeat that is late.
const _: () =
    assert!(QUERY_INTERVAL.0 > CONFIRMATION_VALIDITY.0 * 105 / 100 + Timing::NORMAL.heartbeat.0 * 12 / 10);

/// A running query whether the voters' grants to a node have expired.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct ExpiryQuery {
    /// Confirmations repeat this number, so that those of an earlier query do not count.
    pub(super) number: u64,
    pub(super) started_at: Instant,
    /// When the query was last sent; `Instant::START` until the first time.
    pub(super) sent: Instant,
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

    /// The retransmission interval, while the leader runs this many queries.
    ///
    /// Many nodes that fall silent together are more often overloaded than lost, so the leader repeats its queries less often.
    fn resend_interval(&self, running_queries: usize, timing: &Timing) -> Duration {
        let usual = timing.shortened(QUERY_RESEND);
        let slowed = usual.times(running_queries.div_ceil(QUERIES_PER_SLOWDOWN) as u64);

        // After 60 % of the validity, there is still time for a confirmation to count.
        let longest = Duration(self.validity.0 * 3 / 5);
        slowed.min(longest).max(usual)
    }

    /// Whether this is the first query about its node, and has not been repeated yet.
    fn is_first_attempt(&self, timing: &Timing) -> bool {
        self.validity == timing.scaled(CONFIRMATION_VALIDITY) && self.sent <= self.started_at
    }
}

/// An incarnation that the leader has revoked. A node starts a new *incarnation* whenever it restarts or loses its lease.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Revocation {
    pub(super) member: Member,
    pub(super) incarnation: u64,
    pub(super) revoked_at: Instant,
}

impl Revocation {
    /// Tells all voters to refuse the incarnation.
    fn announcement(&self, term: Term) -> Effect {
        Effect::SendAll(Message::Revocation { node: self.member, incarnation: self.incarnation, term })
    }
}

impl Leader {
    /// Waits for the leader's own grant to a voter to expire, and then tries to establish that the voter has no lease.
    pub(super) fn watch_lease(&mut self, view: &mut View<'_>, voter: Member, out: &mut Vec<Effect>) {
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
        // This timeout is set only where a single node is a quorum.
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

        // A pair whose caller admits each address has its own deadline for the partner, which replaces the timeout.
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
        let mut interval = query.resend_interval(running_queries, &view.timing);

        // A *death notice* tells the voters that a node's daemon has died, which ends their grants to it. A voter ignores a query
        // that has overtaken the notice. Nothing else delays such a failover, so the first repetition comes early: after a
        // sixth of the interval, normally 5 ms.
        let may_overtake_death_notice = view.grants.is_dead(member) && query.is_first_attempt(&view.timing);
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
    pub(crate) fn record_confirmation(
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
    pub(crate) fn discard_queries(&mut self) {
        self.queries.clear();
        self.replan = true;
    }

    /// Frees the addresses of a node whose lease has expired, and tells all voters to refuse its incarnation.
    ///
    /// The caller must have established the expiry: nothing here checks it.
    pub(crate) fn revoke(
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

    /// Repeats recent revocations with each heartbeat. A voter with a faulty clock may have confirmed the expiry of a running
    /// node, and would otherwise go on granting to it.
    pub(crate) fn announce_revoked(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.revoked.retain(|revocation| now.since(revocation.revoked_at) < REVOCATION_REPEATED_FOR);
        for revocation in &self.revoked {
            out.push(revocation.announcement(self.term));
        }
    }

    /// Forgets that a node's lease has expired. No address moves until the node has reported or has been revoked again.
    ///
    /// `membership/two_nodes.rs` calls this, because a node of a pair can have a lease without any grant.
    pub(crate) fn forget_expiry(&mut self, member: Member) {
        if self.is_expired(member) {
            self.nodes.remove(&member);
            self.replan = true;
        }
    }
}
