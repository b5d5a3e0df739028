//! This node as a voter: it reserves addresses for the peers whose heartbeats the leases grant.
//!
//! The leases decide whether a heartbeat gets a *grant*, which renews its sender's lease. `Admission::reservations` then
//! reserves the addresses that the heartbeat names, except those that are reserved for another daemon: it *refuses* them.
//! The sender takes every address that a grant does not refuse as reserved. So a grant must never leave without its refusal.
//!
//! The leases' `Message::Grant` has no room for that, so `Admission::refusals` keeps it for the length of one input:
//!
//! 1. `node/receiving.rs` calls [`Quorum::receive`]. The leases queue the grant in `Quorum::effects`, and the refusal is noted.
//! 2. `node/sending.rs` sends the grant, together with what [`Quorum::refused_by`] returns for it.
//! 3. Once the whole queue is sent, [`Quorum::forget_refusals`] is called.

use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Effect;
use standin_leases::lists::Addresses;
use standin_leases::message::{Envelope, Message};

use super::LEAVING_IS_OPEN_TAG;
use crate::quorum::Quorum;
use crate::quorum::permits::{Heartbeat, HeartbeatId};
use crate::transport::datagram;

/// The addresses that this node's grant of a peer's heartbeat refuses.
#[derive(Clone, Debug)]
pub(super) struct Refusal {
    heartbeat: HeartbeatId,
    addresses: Addresses,
}

impl Quorum {
    /// Passes a message from the peer `node` to the leases, and reserves what they grant. `tagged` is the optional fields
    /// that follow the message in its datagram.
    pub(crate) fn receive(&mut self, now: Instant, node: IpAddr, envelope: &Envelope, tagged: &[u8]) {
        // The leases do not return their verdict on a heartbeat. It shows in the effects that they append from here on.
        let earlier_effects = self.effects.len();
        self.leases.handle_message(now, envelope.from, &envelope.message, &mut self.effects);

        // The message may release an address that this node has refused to itself, so the next poll must check its permits.
        if !self.admission.own_refusal.is_empty() {
            self.admission.has_news = true;
        }

        let Message::Heartbeat { number, requested, ref report, .. } = envelope.message else {
            self.follow_death_notice(&envelope.message);
            return;
        };
        // A heartbeat may carry only the digest of its address lists. The leases deny it if they do not know those.
        let Some(lists) = self.leases.lists_of(envelope.from, report) else { return };
        let heartbeat = Heartbeat {
            node,
            incarnation: report.incarnation,
            number,
            length: requested,
            lists,
            digest: report.digest,
            leaving_is_open: datagram::field(tagged, LEAVING_IS_OPEN_TAG).is_some(),
        };

        let reservations = &mut self.admission.reservations;
        let is_granted = self.effects[earlier_effects..].iter().any(is_grant);
        if is_granted {
            let refused = reservations.reserve(now, &heartbeat);
            if !refused.is_empty() {
                self.admission.refusals.push(Refusal { heartbeat: heartbeat.id(), addresses: refused });
            }
        } else if !self.leases.voters().contains(&envelope.from) {
            // A node without a vote gets no grant, but may still be serving. This node acquires nothing that it reserves here.
            reservations.reserve(now, &heartbeat);
        } else {
            // A denied heartbeat still shows which addresses its sender has given up.
            reservations.release(now, &heartbeat);
        }
    }

    /// Ends a daemon's reservation if the message is the notice of its death, and the leases have accepted that.
    fn follow_death_notice(&mut self, message: &Message) {
        if let Some((member, incarnation)) = message.as_death_notice()
            && let Some(dead_node) = self.membership.list().get(member)
            && self.leases.is_dead(member, incarnation)
        {
            self.admission.reservations.death_notice(dead_node.address, incarnation);
        }
    }

    /// The addresses that must be sent with a message, because it is a grant that refuses them.
    pub(crate) fn refused_by(&self, message: &Message) -> Option<&Addresses> {
        let &Message::Grant { incarnation, number, .. } = message else { return None };
        let granted = HeartbeatId { incarnation, number };
        let refusal = self.admission.refusals.iter().find(|refusal| refusal.heartbeat == granted)?;
        Some(&refusal.addresses)
    }

    /// Forgets the refusals, once their grants have been sent.
    pub(in crate::quorum) fn forget_refusals(&mut self) {
        self.admission.refusals.clear();
    }
}

/// Whether an effect sends a grant. One with the number 0 is a denial.
const fn is_grant(effect: &Effect) -> bool {
    matches!(effect, Effect::Send(_, Message::Grant { number: 1.., .. }))
}
