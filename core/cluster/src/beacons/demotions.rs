//! A pair without heartbeats learns from beacons that a [demotion](crate::hooks::promotions) has not ended.
//!
//! They have only a flag for that, which counts for all addresses.

use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Member;

use super::Beacons;
use super::frame::{Flags, Header};
use crate::transport::peers::Peers;

#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Demotions {
    has_own: bool,
    /// Until when the flag in the partner's last beacon counts.
    partner_until: Instant,
}

impl Demotions {
    /// What this node's beacons report.
    pub(super) const fn flags(self) -> Flags {
        if self.has_own { Flags::DEMOTING } else { Flags::empty() }
    }

    /// Takes in a beacon of the partner.
    pub(super) fn hear(&mut self, now: Instant, from: &Header<'_>) {
        self.partner_until = if from.flags.contains(Flags::DEMOTING) { now + from.grant } else { now };
    }
}

impl Beacons {
    /// To be called before beacons are sent.
    pub(crate) fn follow_demotions(&mut self, mut own: impl Iterator<Item = IpAddr>) {
        if let Some(partner) = &mut self.partner {
            partner.demotions.has_own = own.next().is_some();
        }
    }

    /// The partner, if its beacons show that it holds an address too, or report a demotion while its heartbeats are missing.
    pub(crate) fn yet_to_demote(&self, now: Instant, address: IpAddr, peers: &Peers) -> Option<Member> {
        let partner = self.partner.as_ref()?;
        let peer = peers.get(partner.address)?;
        let is_demoting = !peer.up && !peer.is_dead() && now < partner.demotions.partner_until;
        (is_demoting || partner.rule.has_conflict(address)).then_some(peer.member)
    }
}
