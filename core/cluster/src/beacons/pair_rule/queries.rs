//! What the rest of the node may ask the [pair rule](super): for its timers, its status, and the end of a pair.
//!
//! These methods only read. The results on which the rule's safety rests (`marks`, `may_hold` and `fence_end`) are beside
//! the rule itself.
//!
//! A `Slot` is the state of one address. A *block* is a time during which the partner may hold an address. A *notice* is the
//! time for which beacons must want an address before this node acquires it. An *echo* is the number of a heartbeat of this
//! node, repeated in one of the partner.

use core::net::IpAddr;

use standin_base::time::Instant;

use super::{PairRule, Times};

/// An address that the partner may hold.
pub(in crate::beacons) struct Block {
    pub(in crate::beacons) address: IpAddr,
    pub(in crate::beacons) until: Instant,
}

/// The last beacon in which the partner served an address.
pub(in crate::beacons) struct PartnerService {
    /// When the beacon arrived.
    pub(in crate::beacons) heard_at: Instant,
    /// Until when the beacon counts.
    pub(in crate::beacons) valid_until: Instant,
}

impl PairRule {
    /// Whether this node's beacons block an address for the partner, and the partner does not hold it already.
    #[must_use]
    pub fn defends(&self, now: Instant, address: IpAddr) -> bool {
        self.slot(address).is_some_and(|slot| {
            let is_named_in_beacons = (slot.is_assigned || slot.is_leaving) && !slot.lacks_carrier;
            let partner_holds = now < slot.partner_held.until;
            is_named_in_beacons && !partner_holds
        })
    }

    /// Whether the partner's last heartbeat is recent enough to show what it holds.
    pub(in crate::beacons) fn has_recent_heartbeat(&self, now: Instant) -> bool {
        now < self.claimed_until
    }

    /// The addresses that the partner may hold by its beacons, and until when.
    pub(in crate::beacons) fn blocks(&self, now: Instant) -> impl Iterator<Item = Block> {
        self.groups
            .iter()
            .flatten()
            .filter(move |(_, slot)| now < slot.blocked_until && !slot.is_held())
            .map(|(address, slot)| Block { address: *address, until: slot.blocked_until })
    }

    /// Whether an input or a timer has asked for a poll. The poll resets this.
    pub(in crate::beacons) fn is_due(&self, now: Instant) -> bool {
        now >= self.due
    }

    /// When the rule needs its next input. Beacons that have been handed to the host need one at once, because only a later
    /// input confirms that they have left.
    pub(in crate::beacons) fn next_deadline(&self) -> Instant {
        self.unconfirmed.map_or(self.due, |beacons| beacons.handed_over_at)
    }

    /// Whether heartbeats have just passed in both directions.
    pub(in crate::beacons) fn has_recent_echo(&self, now: Instant, times: &Times) -> bool {
        self.recent_echo(now, times).is_some()
    }

    /// The addresses that both nodes hold.
    pub(in crate::beacons) fn contested_addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.groups.iter().flatten().filter(|(_, slot)| slot.conflict.is_some()).map(|(address, _)| *address)
    }

    /// Whether both nodes hold this address.
    pub(in crate::beacons) fn has_conflict(&self, address: IpAddr) -> bool {
        self.slot(address).is_some_and(|slot| slot.conflict.is_some())
    }

    /// Whether the partner keeps an address if both hold it; `None` if the gateways have not decided.
    pub(in crate::beacons) fn partner_keeps(&self, address: IpAddr) -> Option<bool> {
        self.slot(address)?.link.partner_keeps
    }

    /// Whether some address is assigned but not acquired, as of the last poll.
    pub(in crate::beacons) const fn has_unacquired_assignment(&self) -> bool {
        self.is_waiting
    }

    /// Whether the notice for some address is running, as of the last poll.
    pub(in crate::beacons) const fn gives_notice(&self) -> bool {
        self.gives_notice
    }

    /// What the partner's beacons last showed of an address that it serves.
    pub(in crate::beacons) fn partner_service(&self, address: IpAddr) -> Option<PartnerService> {
        let hold = self.slot(address)?.partner_held;
        hold.has_served().then_some(PartnerService { heard_at: hold.served_at, valid_until: hold.until })
    }
}
