//! Handles the messages by which the leader proves that a silent node has lost its lease.
//!
//! 1. The leader sends an *expiry query* about the node to the other voters.
//! 2. A voter replies with a *confirmation* if its *grant* has expired: its commitment not to declare that node's lease
//!    expired.
//! 3. With confirmations from a majority, the leader *revokes* the node's *incarnation*, the number that a node increases
//!    whenever it starts or loses its lease. It announces that, and may assign the node's addresses to others.
//!
//! This rule must survive any change: a confirmation stays true for as long as the leader counts it.
//!
//! `dispatch.rs` calls the handlers, and the leader's round sends the queries. This file has no state of its own: `grants` has
//! the grants that this node has given, and the revocations. A query or revocation names its leader's *term*, or period in office,
//! and `observe_term` adopts that if it is later than the current one.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use crate::message::{Message, Term};
use crate::timing::SUSPENSION_MAX;
use crate::{Effect, Leases, Member, Plant};

/// Identifies an expiry query. Its confirmations repeat these fields.
#[derive(Clone, Copy)]
pub(super) struct QueryId {
    /// The node whose lease is in question.
    pub(super) node: Member,
    pub(super) number: u64,
    /// The term of the leader that asks.
    pub(super) term: Term,
}

impl Leases {
    /// Confirms to the leader that this node's grant to the queried node has expired, if it has. The leader counts the
    /// confirmation for the time `validity`.
    #[inline(never)]
    pub(super) fn on_expiry_query(
        &mut self,
        now: Instant,
        from: Member,
        query: QueryId,
        validity: Duration,
        out: &mut Vec<Effect>,
    ) {
        let QueryId { node, number, term } = query;
        self.observe_term(term);

        // A node is quarantined above all after its start, when a grant of its previous daemon may still be running.
        if term != self.term() || self.is_quarantined(now) {
            return;
        }

        let is_third_voter = self.is_other_voter(node) && node != from;
        if !is_third_voter || self.grants.is_active(now, node) {
            return;
        }

        // The confirmation must still be true when the leader counts it, so the node gets no grant while it is valid.
        // `SUSPENSION_MAX` exceeds every validity that a correct leader asks for.
        // The plant is a deliberate bug for the tests, which a daemon never has.
        if !self.plants.has(Plant::VoucherAnswers) {
            self.grants.suspend(now, node, validity.min(SUSPENSION_MAX));
        }
        out.push(Effect::Send(from, Message::ExpiryConfirmation { node, number, term }));
    }

    /// Counts a confirmation if this node leads the query's term, and revokes the queried node once a majority agrees.
    #[inline(never)]
    pub(super) fn on_expiry_confirmation(
        &mut self,
        now: Instant,
        from: Member,
        query: QueryId,
        out: &mut Vec<Effect>,
    ) {
        let QueryId { node, number, term } = query;
        let Some(leader) = self.election.as_leader_mut() else { return };

        // The leader is part of the majority, so its own grant must have expired too.
        if !leader.leads_term(term) || self.grants.is_active(now, node) {
            return;
        }

        let has_majority = leader.record_confirmation(now, from, node, number, self.voters.quorum());
        if has_majority {
            // The revocation frees the node's addresses, and the leader's round (`poll_leader`) assigns them to others.
            leader.revoke(now, node, &mut self.grants, out);
            self.poll_leader(now, out);
        }
    }

    /// Handles the leader's announcement that it has revoked an incarnation of another node.
    pub(super) fn on_revocation(&mut self, node: Member, incarnation: u64, term: Term) {
        self.observe_term(term);

        // Only one revocation is stored for each node, so one of another incarnation must not replace it.
        if term == self.term()
            && self.is_other_voter(node)
            && self.grants.latest_granted(node).incarnation == incarnation
        {
            self.grants.revoke(node, incarnation);
        }
    }
}
