//! Routes each message from another voter to its handler, and handles the replies to heartbeats and the messages about
//! expired leases.
//!
//! - A *grant* answers one of this node's heartbeats. Grants from a majority renew its lease.
//! - An *expiry query* is the leader's question whether this node's grant to a third node has expired. The answer, if
//!   it has, is an *expiry confirmation*.
//! - With confirmations from a majority, the leader *revokes* that node's *incarnation*, which is the number that a
//!   node increases whenever it starts or loses its lease. The leader may then assign its addresses to others.
//!
//! This file's part of the guarantee: a grant counts only for the incarnation that requested it, and a confirmation
//! stays true for as long as the leader counts it.
//!
//! # Context
//!
//! `handle` and `handle_message` in `lib.rs` call `receive`, after they have ended a lease that has expired. The other
//! handlers are in `heartbeat.rs`, `election.rs` (candidates, votes, resignations), `holdings.rs` (assignments),
//! `death.rs` and `foreign_lists.rs` (`ServedElsewhere`). This file uses:
//!
//! - `lease` (`own_lease.rs`), the grants that this node has *received*, and `grants` (`grants.rs`), those that it has
//!   *given*.
//! - `peers` (`peers.rs`): when each peer was last heard, and which address lists it knows by their *digest*, a hash.
//! - `observe_term` (`election.rs`): adopts a later *term*, one leader's period in office. A leader then steps down.
//! - `is_quarantined` (`lib.rs`): true above all during the *start-up silence*, in which a node does not grant, vote or
//!   confirm an expiry, because it has forgotten its earlier grants.
//! - `retry_soon` (`backoff.rs`): brings the next heartbeat of a node without a lease forward.
//! - `start_incarnation` (`lib.rs`): adds one to the incarnation, and gives up the lease, the addresses and any
//!   leadership.
//!
//! In a *pair*, either of the two voters is a quorum. A condition `plants.has(…)` is a deliberate bug for the tests. It
//! is always false in a daemon.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use super::election::{Ballot, Round};
use super::heartbeat::{DENIAL, Heartbeat, NO_INCARNATION};
use super::holdings::Assignment;
use super::message::{Message, Term};
use super::quarantine::Knowledge;
use super::timing::SUSPENSION_MAX;
use super::{Effect, Leases, Member, Mode, Plant};

/// More incarnations than a daemon goes through unnoticed by one of its peers.
const INCARNATION_GAP: u64 = 1_000_000;

/// Identifies an expiry query. Its confirmations repeat these fields.
#[derive(Clone, Copy)]
struct QueryId {
    /// The node whose lease is in question.
    node: Member,
    number: u64,
    /// The term of the leader that asks.
    term: Term,
}

impl Leases {
    /// Handles a message, unless its sender is not a voter.
    pub(super) fn receive(&mut self, now: Instant, from: Member, message: &Message, out: &mut Vec<Effect>) {
        if !self.is_other_voter(from) {
            return;
        }

        // Neither a death notice nor a heartbeat that one has overtaken shows that the sender is alive, so neither
        // counts as contact.
        if let Some((node, incarnation)) = message.as_death_notice() {
            self.on_death_notice(now, node, incarnation, out);
            return;
        }
        if let Message::Heartbeat { report, .. } = message
            && self.is_dead(from, report.incarnation)
        {
            out.push(Effect::Send(from, Message::Revoked { incarnation: report.incarnation }));
            return;
        }

        self.record_contact(now, from);
        self.dispatch(now, from, message, out);
    }

    /// Records that a voter's messages arrive, and reacts if they had not for the length of a lease.
    fn record_contact(&mut self, now: Instant, from: Member) {
        let was_silent = self.peers.record_contact(now, from, self.timing.lease);
        if !was_silent {
            return;
        }

        let is_pair = self.mode() == Mode::Pair;
        if is_pair {
            // For one lease from now, `pair.rs` does not yield to a leader merely because that has not heard this node
            // yet.
            self.pair.contact_resumed(now);
        }

        // The peer grants nothing until a heartbeat shows that this node hears it.
        if is_pair || !self.lease.is_held() {
            self.heartbeats.send_at(now);
        }
    }

    /// Calls the handler for a message from a voter that is not known to be dead.
    fn dispatch(&mut self, now: Instant, from: Member, message: &Message, out: &mut Vec<Effect>) {
        match *message {
            Message::Heartbeat { number, requested, term, ref report, excluded } => {
                let heartbeat = Heartbeat { from, number, requested, term, report: report.clone(), excluded };
                self.on_heartbeat(now, heartbeat, out);
            }
            Message::Grant { number, incarnation, term, known_digest } => {
                self.observe_term(term);
                self.peers.acknowledge(from, known_digest);
                self.on_grant(now, from, incarnation, number, out);

                // This is the reply to a heartbeat whose lists the voter lacks, or to a candidate with an outdated term.
                if incarnation == NO_INCARNATION && number == DENIAL {
                    self.resend_missing_lists(now, from);
                }
            }
            Message::Revoked { incarnation } => self.on_revoked(now, incarnation, out),
            Message::ExpiryQuery { node, number, term, validity } => {
                self.on_expiry_query(now, from, QueryId { node, number, term }, validity, out);
            }
            Message::ExpiryConfirmation { node, number, term } => {
                self.on_expiry_confirmation(now, from, QueryId { node, number, term }, out);
            }
            Message::Revocation { node, incarnation, term } => {
                self.on_revocation(node, incarnation, term);
            }
            Message::Candidate { term, is_binding, reaches } => {
                // The election needs this node to have a lease, and the candidate is evidently there to grant one.
                self.retry_soon(now);
                let ballot = Ballot { term, round: Round::from_flag(is_binding) };
                self.on_vote_request(now, from, ballot, reaches, out);
            }
            Message::Vote { term, is_binding, ref report } => {
                // A new leader builds on the reports in its votes, so a vote is useless without its address lists.
                if let Some(report) = self.peers.resolve_lists(from, report.clone()) {
                    let ballot = Ballot { term, round: Round::from_flag(is_binding) };
                    self.on_vote(now, from, ballot, report, out);
                }
            }
            Message::Resigned { term, successor } => self.election.on_resignation(term, successor),
            Message::ServedElsewhere { by_sender: true } => {
                self.defer_to_foreign_list(now, Knowledge::FirstHand);
            }
            Message::ServedElsewhere { by_sender: false } => {
                self.defer_to_foreign_list(now, Knowledge::Indirect);
            }
            Message::Assignment { term, incarnation, granted_heartbeat, number, ref addresses } => {
                let addresses = addresses.clone();
                let assignment = Assignment { term, incarnation, granted_heartbeat, number, addresses };
                self.on_assignment(now, assignment, out);
            }
            // The caller passes these to `Membership`.
            Message::NodeList { .. } | Message::ListStored { .. } => {}
        }
    }

    /// Handles a voter's reply to the heartbeat with this `number`. If that is [`DENIAL`], the reply grants nothing.
    fn on_grant(&mut self, now: Instant, from: Member, incarnation: u64, number: u64, out: &mut Vec<Effect>) {
        if incarnation == self.incarnation {
            self.record_grant(now, from, number);
            self.renew_lease(now, out);
        } else if incarnation > self.incarnation {
            self.on_later_incarnation(now, incarnation, number, out);
        }
    }

    /// Counts a grant. If it completes a majority for a newer heartbeat, the back-off learns how long that took.
    fn record_grant(&mut self, now: Instant, from: Member, number: u64) {
        // The planted bug counts the grant from its arrival. It must count from when its heartbeat was sent.
        if self.plants.has(Plant::CountsFromAnswer) {
            self.lease.count_grant(from, now);
        }

        // `renewed_at` is the send time of the latest heartbeat that this many other voters have granted.
        let needed = self.grants_needed(now);
        let previous_renewal = self.lease.renewed_at(needed);
        self.lease.record_grant(from, number);

        if let Some(renewal) = self.lease.renewed_at(needed)
            && previous_renewal.is_none_or(|previous| renewal > previous)
        {
            self.on_majority_grant(now, renewal);
        }
    }

    /// Handles a reply that names a later incarnation of this node than its current one.
    ///
    /// A daemon's first incarnation is the time of day, so this happens if the clock was set back before the start. The
    /// peer denies all heartbeats until this node has skipped beyond the incarnation that it knows.
    fn on_later_incarnation(&mut self, now: Instant, incarnation: u64, number: u64, out: &mut Vec<Effect>) {
        // Skipping ends the lease, and this node may have one all the same: in a pair, or from peers that have restarted.
        // - A denial is how a peer refuses a superseded incarnation, and it would go on refusing, so the node skips.
        // - A grant for a later incarnation answers another daemon, such as a clone of this host. A lease from a majority
        //   shows that the voters accept this daemon, so it stays. In a pair the lease is self-granted, and shows nothing.
        // The planted bug makes every lease holder ignore the reply.
        let gives_up_lease = (number == DENIAL || self.mode() == Mode::Pair)
            && !self.plants.has(Plant::PairKeepsItsIncarnation);
        if self.lease.is_held() && !gives_up_lease {
            return;
        }

        self.retry_soon(now);
        self.incarnation = incarnation.saturating_add(self.incarnation_gap());
        self.start_incarnation(out);
    }

    /// How far to skip beyond an incarnation of an earlier daemon.
    ///
    /// That daemon may have gone on to further incarnations. If this node reused one, a peer that knows it would take
    /// this node's heartbeats for duplicates, and answer them without renewing its grant. The gap depends on the
    /// current incarnation, so that successive daemons do not skip to the same number.
    fn incarnation_gap(&self) -> u64 {
        if self.plants.has(Plant::IncarnationIsReused) {
            0
        } else {
            INCARNATION_GAP + self.incarnation % INCARNATION_GAP
        }
    }

    /// Sends a heartbeat at once if `voter` has denied one because it lacks this node's address lists.
    ///
    /// The caller omits lists whose digest the voter has acknowledged. If the lists change and then change back, the
    /// voter may have replaced them in between.
    fn resend_missing_lists(&mut self, now: Instant, voter: Member) {
        // Only with permits (`admission.rs`) is this urgent: an address waits until a majority has granted a heartbeat that
        // names it. Otherwise the next regular heartbeat suffices. `dispatch` has just recorded the digest in the denial. If
        // that is the current one, the voter has the lists, as when it has only answered an outdated request for a vote.
        if self.requires_permits && !self.has_answered_lists(voter) {
            self.heartbeats.send_at(now);
        }
    }

    /// Handles a voter's reply that an incarnation of this node was revoked. Others may have its addresses already.
    #[inline(never)]
    fn on_revoked(&mut self, now: Instant, incarnation: u64, out: &mut Vec<Effect>) {
        if incarnation != self.incarnation {
            return;
        }

        self.retry_soon(now);

        // The fence, which silences the addresses even if the host does not remove them, does not learn of the
        // revocation. It acts when the lease would have ended. That time is read first, because the new incarnation
        // discards it, and `expect_fence` comes last, because it notes which addresses are being released.
        let lease_end = self.lease_end().map_or(now, |end| end.max(now));
        self.release_all(out);
        self.start_incarnation(out);
        self.holdings.expect_fence(lease_end + self.timing.fence);
    }

    /// Handles the leader's announcement that it has revoked an incarnation of another node.
    fn on_revocation(&mut self, node: Member, incarnation: u64, term: Term) {
        self.observe_term(term);

        // Only one revocation is stored for each node, so one of another incarnation must not replace it.
        if term == self.term()
            && self.is_other_voter(node)
            && self.grants.latest_granted(node).incarnation == incarnation
        {
            self.grants.revoke(node, incarnation);
        }
    }

    /// Confirms to the leader that this node's grant to the queried node has expired, if it has.
    #[inline(never)]
    fn on_expiry_query(
        &mut self,
        now: Instant,
        from: Member,
        query: QueryId,
        validity: Duration,
        out: &mut Vec<Effect>,
    ) {
        let QueryId { node, number, term } = query;
        self.observe_term(term);

        // During its start-up silence, this node cannot know whether a grant of its previous daemon is still running.
        if term != self.term() || self.is_quarantined(now) {
            return;
        }

        let is_third_voter = self.is_other_voter(node) && node != from;
        if !is_third_voter || self.grants.is_active(now, node) {
            return;
        }

        // The confirmation must still be true when the leader counts it, so the node gets no grant while it is valid.
        // `SUSPENSION_MAX` exceeds every validity that a correct leader asks for. The planted bug omits the suspension.
        if !self.plants.has(Plant::VoucherAnswers) {
            self.grants.suspend(now, node, validity.min(SUSPENSION_MAX));
        }
        out.push(Effect::Send(from, Message::ExpiryConfirmation { node, number, term }));
    }

    /// Counts a confirmation if this node leads the query's term, and revokes the queried node once a majority agrees.
    #[inline(never)]
    fn on_expiry_confirmation(&mut self, now: Instant, from: Member, query: QueryId, out: &mut Vec<Effect>) {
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
}
