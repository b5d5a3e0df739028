//! Handles the replies to this node's heartbeats: grants, denials, and the news that it has been revoked.
//!
//! *Grants* from a quorum renew this node's lease. An *incarnation* is the number that a node increases whenever it starts
//! or loses its lease. `start_incarnation` adds one to it, and gives up the lease, the addresses and any leadership.
//!
//! These rules must survive any change: a grant counts only for the incarnation that requested it, and only from when
//! its heartbeat was sent. A revoked incarnation releases all addresses at once.
//!
//! `dispatch.rs` calls `on_reply` and `on_revoked`. This file has no state of its own, and records the grants in `lease`.
//! `retry_soon` brings the next heartbeat of a node without a lease forward. In a *pair*, either of the two voters is a
//! quorum. A condition `plants.has(…)` is a deliberate bug for the tests. It is always false in a daemon.

use alloc::vec::Vec;

use standin_base::time::Instant;

use crate::heartbeat::answers::{DENIAL, NO_INCARNATION};
use crate::message::Term;
use crate::{Effect, Leases, Member, Mode, Plant};

/// More incarnations than a daemon goes through unnoticed by one of its peers.
const INCARNATION_GAP: u64 = 1_000_000;

/// A voter's reply to a heartbeat. Grants and denials share this message.
#[derive(Clone, Copy)]
pub(super) struct Reply {
    /// The number of the granted heartbeat, or [`DENIAL`].
    pub(super) number: u64,
    /// This node's incarnation as the voter knows it, or [`NO_INCARNATION`].
    pub(super) incarnation: u64,
    /// The latest term, one leader's period in office, that the voter knows.
    pub(super) term: Term,
    /// The digest, a hash, of this node's address lists as the voter knows them.
    pub(super) known_digest: u64,
}

impl Reply {
    const fn is_denial(self) -> bool {
        self.number == DENIAL
    }

    /// Whether it answers a heartbeat whose address lists the voter lacks, or a candidate with an outdated term.
    const fn has_only_term_and_digest(self) -> bool {
        self.incarnation == NO_INCARNATION && self.is_denial()
    }
}

impl Leases {
    /// Handles a grant or a denial.
    pub(super) fn on_reply(&mut self, now: Instant, from: Member, reply: Reply, out: &mut Vec<Effect>) {
        self.observe_term(reply.term);
        self.peers.acknowledge(from, reply.known_digest);

        if reply.incarnation == self.incarnation {
            // A denial's number matches no heartbeat, so it adds no grant.
            self.record_grant(now, from, reply.number);
            self.renew_lease(now, out);
        } else if reply.incarnation > self.incarnation {
            self.on_later_incarnation(now, reply, out);
        }

        if reply.has_only_term_and_digest() {
            self.resend_missing_lists(now, from);
        }
    }

    /// Counts a grant. If it completes a majority for a newer heartbeat, the pacing of retries (`backoff.rs`) learns how
    /// long that took.
    fn record_grant(&mut self, now: Instant, from: Member, number: u64) {
        // The planted bug counts the grant from its arrival. It must count from when its heartbeat was sent.
        if self.plants.has(Plant::CountsFromAnswer) {
            self.lease.count_grant(from, now);
        }

        // The time of a renewal is when the heartbeat was sent that a quorum has granted.
        let previous_renewal = self.lease_renewed_at(now);
        self.lease.record_grant(from, number);

        if let Some(renewal) = self.lease_renewed_at(now)
            && previous_renewal.is_none_or(|previous| renewal > previous)
        {
            self.on_majority_grant(now, renewal);
        }
    }

    /// Handles a reply that names a later incarnation of this node than its current one.
    ///
    /// A daemon's first incarnation is the time of day, so this happens if the clock was set back before the start. The
    /// peer denies all heartbeats until this node has skipped beyond the incarnation that it knows.
    fn on_later_incarnation(&mut self, now: Instant, reply: Reply, out: &mut Vec<Effect>) {
        // Skipping ends the lease, and this node may have one all the same: in a pair, or from peers that have restarted.
        // - A denial is how a peer refuses a superseded incarnation, and it would go on refusing, so the node skips.
        // - A grant for a later incarnation answers another daemon, such as a clone of this host. A lease from a majority
        //   shows that the voters accept this daemon, so it stays. In a pair the lease is self-granted, and shows nothing.
        // The planted bug makes every lease holder ignore the reply.
        let gives_up_lease = (reply.is_denial() || self.mode() == Mode::Pair)
            && !self.plants.has(Plant::PairKeepsItsIncarnation);
        if self.lease.is_held() && !gives_up_lease {
            return;
        }

        self.retry_soon(now);
        self.incarnation = reply.incarnation.saturating_add(self.incarnation_gap());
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
        // names it. Otherwise the next regular heartbeat suffices. `on_reply` has just recorded the digest in the denial. If
        // that is the current one, the voter has the lists, as when it has only answered an outdated request for a vote.
        if self.requires_permits && !self.has_answered_lists(voter) {
            self.heartbeats.send_at(now);
        }
    }

    /// Handles a voter's reply that an incarnation of this node was revoked. Others may have its addresses already.
    #[inline(never)]
    pub(super) fn on_revoked(&mut self, now: Instant, incarnation: u64, out: &mut Vec<Effect>) {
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
}
