//! Tells a node of a pair without heartbeats that its partner is still demoting a service.
//!
//! A *demotion* is the hook that takes a service out of its primary role when its address leaves a host. The new holder
//! delays its [promotion](crate::hooks::promotions) until that has ended, so that the service does not have two primaries.
//!
//! Heartbeats report demotions by address. Beacons have only one flag for them, which therefore counts for all addresses.
//!
//! A *pair* is a cluster of two voters, and `Partner` owns this state. `node/settle.rs` reports this node's demotions,
//! `Partner::hear_beacon` passes the partner's flag in, and `node/promoting.rs` asks `yet_to_demote`. A *grant* is the
//! longest time for which a node may serve without renewing its lease. The demotion of a host by its gateway (`probing.rs`)
//! is unrelated.

use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::Member;

use super::Beacons;
use super::frame::{Flags, Header};
use crate::transport::peers::Peers;

/// Which nodes of a pair are demoting, as far as beacons are concerned.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Demotions {
    /// A demotion is queued or runs on this node.
    has_own: bool,
    /// Until when the flag in the partner's last beacon counts.
    partner_until: Instant,
}

impl Demotions {
    /// The flags that this node's beacons are to carry.
    pub(super) const fn flags(self) -> Flags {
        if self.has_own { Flags::DEMOTING } else { Flags::empty() }
    }

    /// Takes in a beacon of the partner.
    pub(super) fn record_partner_flag(&mut self, now: Instant, header: &Header<'_>) {
        // The flag expires with the partner's grant, so that a partner that dies while demoting delays nothing for long.
        let is_demoting = header.flags.contains(Flags::DEMOTING);
        self.partner_until = if is_demoting { now + header.grant } else { now };
    }
}

impl Beacons {
    /// Notes whether this node is `demoting` any address. To be called before beacons are sent.
    pub(crate) fn follow_demotions(&mut self, mut demoting: impl Iterator<Item = IpAddr>) {
        if let Some(partner) = &mut self.partner {
            partner.demotions.has_own = demoting.next().is_some();
        }
    }

    /// The partner, if its beacons show that the promotion for an address has to wait for it.
    pub(crate) fn yet_to_demote(&self, now: Instant, address: IpAddr, peers: &Peers) -> Option<Member> {
        let partner = self.partner.as_ref()?;
        let peer = peers.get(partner.address)?;

        // While heartbeats arrive, they say which addresses are concerned, and a dead partner demotes nothing.
        let heartbeats_arrive = peer.up;
        let relies_on_beacons = !heartbeats_arrive && !peer.is_dead();
        let is_demoting = relies_on_beacons && now < partner.demotions.partner_until;
        // A conflict means that both nodes hold the address, so the partner has not even begun its demotion.
        let still_holds = partner.rule.has_conflict(address);
        (is_demoting || still_holds).then_some(peer.member)
    }
}
