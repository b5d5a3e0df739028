//! Proof of death: once a daemon has died and its addresses are silent, nobody has to wait for its lease.
//!
//! The notice is a revocation with the zero term, which no leader has. It only ends the receiver's grant early.
//! Elections and expiry queries then run as usual.
//!
//! This applies only with `standin.toml`.
//!
//! 1. The daemon gives its guard the notice for each new incarnation. The guard sends it when the daemon has died and
//!    no address can answer any more.
//! 2. A receiver acts only if that incarnation is the latest that it has granted. A grant to any other may belong to
//!    another process, so late and repeated notices do nothing.
//! 3. It ends its grant, answers later heartbeats of that incarnation with *revoked*, and relays the notice to all.
//!    With more than 16 voters only the leader relays it.
//! 4. Election and expiry query follow as after any expiry, except that voters without a grant lose their turn to
//!    campaign. In a pair the notice replaces the peer timeout.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::message::{Message, Term};
use super::{Effect, Leases, Member};

/// With more voters than this only the leader relays a notice, since all would send to all.
const RELAYED_MAX: usize = 16;

impl Leases {
    /// The notice that this incarnation is dead. It may be sent only after this node's process has ended, and none of its
    /// addresses can answer any more.
    #[must_use]
    pub fn death_notice(&self) -> Message {
        notice(self.me, self.incarnation)
    }

    /// Whether this node has accepted the death notice of this incarnation, and granted no later one.
    pub fn is_dead(&self, member: Member, incarnation: u64) -> bool {
        self.grants.is_dead(member) && self.grants.incarnation(member) == incarnation
    }

    /// Handles a death notice, or a heartbeat that one has overtaken. Returns false for any other message.
    pub(super) fn handle_death(
        &mut self,
        now: Instant,
        from: Member,
        message: &Message,
        out: &mut Vec<Effect>,
    ) -> bool {
        if let Message::Heartbeat { report, .. } = message {
            let is_dead = self.is_dead(from, report.life);
            if is_dead {
                out.push(Effect::Send(from, Message::Over { life: report.life }));
            }
            return is_dead;
        }
        let Some((of, incarnation)) = message.as_death_notice() else { return false };
        // A grant to any other incarnation may belong to another process, whose clock was set back or not.
        if self.is_other_voter(of) && self.grants.end_by_death(now, of, incarnation) {
            self.peers.forget_contact(of);
            self.pair.mutual_at = None;
            // The notice must not arrive after the vote requests and expiry queries that follow from it.
            if self.leads() || self.voters().len() <= RELAYED_MAX {
                out.push(Effect::SendAll(notice(of, incarnation)));
            }
            self.lead(now, out);
        }
        true
    }
}

impl Message {
    /// For a death notice: the node and its incarnation.
    pub fn as_death_notice(&self) -> Option<(Member, u64)> {
        let &Self::Gone { of, life, term } = self else { return None };
        (term == Term::default()).then_some((of, life))
    }
}

fn notice(of: Member, incarnation: u64) -> Message {
    Message::Gone { of, life: incarnation, term: Term::default() }
}
