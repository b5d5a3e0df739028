//! Death notices, which make failover faster when a daemon crashes: nobody has to wait for its lease to expire.
//!
//! The *guard* is a process that outlives the daemon and silences its addresses. It then sends a *death notice*, which
//! names the node and its *incarnation* (the number that a node increases whenever it starts or loses its lease). On
//! the wire, the notice is a revocation with the zero term, which no leader has. This applies only with `standin.toml`.
//!
//! This file's part of the guarantee: a notice only ends the receiver's grant early, and only the grant to the very
//! incarnation that has died. The leader still needs a majority's confirmations before it moves the addresses.
//!
//! 1. The daemon gives its guard the notice for each new incarnation. The guard sends it when the daemon has died and
//!    no address can answer any more.
//! 2. A receiver acts only if that incarnation is the latest that it has granted. A grant to any other may belong to
//!    another process, so late and repeated notices do nothing.
//! 3. It ends its grant, answers later heartbeats of that incarnation with *revoked*, and relays the notice to all.
//!    With more than 16 voters only the leader relays it.
//! 4. Election and expiry query follow as after any expiry, except that voters without a grant lose their turn to
//!    campaign. In a pair the notice replaces the peer timeout.
//!
//! # Context
//!
//! The caller does step 1 with `death_notice`. `dispatch.rs` passes each notice to `on_death_notice`, and sends the
//! *revoked* of step 3. Step 4 is in `election.rs` and `leader/expiry.rs`.
//!
//! This file has no state of its own. `grants` records the death with the *grant*, this node's commitment not to declare
//! a peer's lease expired before a certain time. In a *pair* either of two voters is a quorum, and takes over from the
//! other after a silence, the *peer timeout*.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::message::{Message, Term};
use super::{Effect, Leases, Member};

/// The largest cluster in which every receiver relays a notice. That takes a quadratic number of messages, so in a
/// larger cluster only the leader does.
const RELAYING_VOTERS_MAX: usize = 16;

impl Leases {
    /// The notice that this node's current incarnation is dead. It may be sent only after this node's process has
    /// ended, and none of its addresses can answer any more.
    #[must_use]
    pub fn death_notice(&self) -> Message {
        death_notice_of(self.me, self.incarnation)
    }

    /// Whether this node has accepted the death notice of this incarnation of `member`, and has granted no later one.
    pub fn is_dead(&self, member: Member, incarnation: u64) -> bool {
        self.grants.is_dead(member) && self.grants.latest_granted(member).incarnation == incarnation
    }

    /// Handles the notice that an incarnation of `node` has died. It may come from that node's guard, or from any
    /// voter.
    pub(super) fn on_death_notice(
        &mut self,
        now: Instant,
        node: Member,
        incarnation: u64,
        out: &mut Vec<Effect>,
    ) {
        if !self.is_other_voter(node) {
            return;
        }

        // A repeated notice ends no grant, so each node relays a notice at most once.
        let has_ended_grant = self.grants.end_after_death_notice(now, node, incarnation);
        if !has_ended_grant {
            return;
        }

        // Timeouts count from these two records of the last contact, and none has to wait for the dead node any more.
        self.peers.forget_contact(node);
        self.pair.mutual_at = None;

        // Other voters ignore the vote requests and expiry queries that follow while their own grants are running. So
        // this node sends them the notice first.
        if self.leads() || self.voters().len() <= RELAYING_VOTERS_MAX {
            out.push(Effect::SendAll(death_notice_of(node, incarnation)));
        }

        // If this node leads, it can begin to revoke the dead one without waiting for its timer.
        self.poll_leader(now, out);
    }
}

impl Message {
    /// If this is a death notice, returns the node and the incarnation that has died.
    pub fn as_death_notice(&self) -> Option<(Member, u64)> {
        if let Self::Revocation { node, incarnation, term } = *self
            && term == Term::default()
        {
            Some((node, incarnation))
        } else {
            None
        }
    }
}

/// A revocation with the zero term, which marks it as a death notice.
fn death_notice_of(node: Member, incarnation: u64) -> Message {
    Message::Revocation { node, incarnation, term: Term::default() }
}
