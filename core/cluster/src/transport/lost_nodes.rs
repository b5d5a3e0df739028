//! When the hook `node-lost` runs: once for each incarnation of a peer that had a lease and was revoked.
//!
//! Silence is not enough, since this node may be the one that is cut off. The evidence is the leader's revocation, which a
//! majority has confirmed. A node that stops gracefully is revoked too. Its last heartbeats say that it stops, and
//! confirmations and revocations pass that on to the nodes that missed them.

use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::membership::Membership;
use standin_leases::message::{Message, Report};
use standin_leases::{Leases, Member, Plant};

use super::peers::Peers;
use crate::settings::Settings;

impl Peers {
    /// Takes in a heartbeat that the peer's record has accepted.
    pub(crate) fn watch_for_loss(
        &mut self,
        at: IpAddr,
        report: &Report,
        settings: &Settings,
        leases: &Leases,
        membership: &Membership,
    ) {
        let has_majorities = has_majorities(leases, membership);
        let Some(peer) = self.get_mut(at) else { return };
        if peer.state.stopping && !settings.plants.has(Plant::StopCountsAsLoss) {
            peer.loss.stopped = peer.loss.stopped.max(report.incarnation);
        }
        if !has_majorities {
            peer.loss.leased = 0;
        } else if report.leased {
            peer.loss.leased = peer.loss.leased.max(report.incarnation);
        }
    }

    /// A peer has fallen silent. A node that is cut off from the majority is no survivor, not even after it has returned.
    pub(crate) fn forget_losses_if_cut_off(&mut self, leases: &Leases) {
        let voters = leases.voters();
        let heard = self.iter().filter(|(_, peer)| peer.up && voters.contains(&peer.member)).count();
        if (heard + 1) * 2 <= voters.len() {
            self.iter_mut().for_each(|(_, peer)| peer.loss.leased = 0);
        }
    }

    /// The field after a confirmation or a revocation: the last incarnation of its subject that has stopped gracefully.
    pub(crate) fn stop_field(&self, message: &Message) -> Option<[u8; 8]> {
        let (_, peer) = self.by_member(subject(message)?)?;
        (peer.loss.stopped > 0).then(|| peer.loss.stopped.to_le_bytes())
    }

    /// Takes in the [`stop_field`](Self::stop_field) of another node.
    pub(crate) fn stop_field_received(&mut self, message: &Message, fields: &[u8]) {
        let Some((of, field)) = subject(message).zip(fields.first_chunk()) else { return };
        if let Some((_, peer)) = self.iter_mut().find(|(_, peer)| peer.member == of) {
            peer.loss.stopped = peer.loss.stopped.max(u64::from_le_bytes(*field));
        }
    }

    /// The peer that a revocation proves to be lost.
    pub(crate) fn lost_by_revocation(
        &self,
        now: Instant,
        of: Member,
        incarnation: u64,
        leases: &Leases,
        membership: &Membership,
    ) -> Option<IpAddr> {
        let (at, peer) = self.by_member(of)?;
        // A leader that has just started has never granted to the node, and cannot name its last incarnation.
        let is_out_of_reach = || {
            let reaches = |other| leases.report_of(other).is_some_and(|report| report.reaches.contains(of));
            !leases.others().any(|other| leases.is_live(now, other) && (other == of || reaches(other)))
        };
        let has_ended = incarnation >= peer.loss.leased || !peer.up && is_out_of_reach();
        (has_ended && leases.lease_end().is_some() && has_majorities(leases, membership)).then_some(at)
    }

    /// Whether the loss of a peer has yet to be reported. True once for each incarnation.
    pub(crate) fn take_loss(&mut self, at: IpAddr) -> bool {
        self.get_mut(at).is_some_and(|peer| peer.loss.take())
    }
}

/// The node whose expiry a message confirms or announces.
const fn subject(message: &Message) -> Option<Member> {
    if let Message::ExpiryConfirmation { node: of, .. } | Message::Revocation { node: of, .. } = message {
        Some(*of)
    } else {
        None
    }
}

/// A node of a pair revokes its partner on silence alone, while the partner may still be serving. While a cluster
/// shrinks to a pair, another node may be following that rule already.
fn has_majorities(leases: &Leases, membership: &Membership) -> bool {
    let staying = membership.list().iter().filter(|(_, entry)| entry.stays);
    leases.voters().len() > 2 && staying.count() != 2
}
