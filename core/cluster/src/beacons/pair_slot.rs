//! What the [pair rule](super::pair_rule) knows of one address.

use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::ranks::Rank;

use super::frame::{Fitness, Mark};
use super::pair_rule::Steps;

/// What the [gateway](super::gateway) of an address's link has decided.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct LinkState {
    pub(super) is_demoted: bool,
    /// Whether the partner keeps what both hold.
    pub(super) partner_keeps: Option<bool>,
}

/// Both nodes hold an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Conflict {
    /// When this node announces it: just after the partner, which may have acquired it only now.
    pub(super) announce_at: Instant,
    /// Since when both know of the conflict.
    pub(super) mutual_since: Option<Instant>,
    pub(super) is_lost: bool,
}

/// The state of one address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Slot {
    pub(super) offer: Rank,
    /// Failed weighted checks would cost this node the address.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_outweighed: bool,
    pub(super) is_assigned: bool,
    pub(super) is_leaving: bool,
    /// It has been given up, but still answers under the same lease.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) still_answers: bool,
    /// Its beacons hold it for that reason, whatever `mark` is.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_defended: bool,
    /// None of its interfaces has a carrier, so no beacon defends it.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) lacks_carrier: bool,
    /// A host other than the partner holds it, or a member of its group.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_barred: bool,
    /// Beacons have never passed on a link of its group, so the partner's silence does not free it.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_withheld: bool,
    /// It has been acquired, but does not work yet, so the host tries again and again.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_retried: bool,
    /// What this node's beacons say of it.
    pub(super) mark: Option<Mark<Instant>>,
    /// By when the first beacon that wants it had been sent.
    pub(super) wanted_since: Option<Instant>,
    /// Its notice is over, and nothing blocks it.
    pub(super) is_free: bool,
    pub(super) blocked_until: Instant,
    /// The end of the blocks during which this node does not even want it.
    pub(super) defers_until: Instant,
    /// The last beacon in which the partner held it ([`Instant::START`] if it did not serve it yet), and until when that counts.
    pub(super) partner_held: (Instant, Instant),
    pub(super) partner_serves: bool,
    pub(super) partner_stands_by_until: Instant,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) partner_fitness: Fitness,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) link: LinkState,
    pub(super) conflict: Option<Conflict>,
}

impl Slot {
    pub(super) const fn held_since(&self) -> Option<Instant> {
        if let Some(Mark::Held(since)) = self.mark { Some(since) } else { None }
    }

    pub(super) fn block(&mut self, until: Instant, defers_until: Instant) {
        self.blocked_until = self.blocked_until.max(until);
        self.defers_until = self.defers_until.max(defers_until);
    }

    /// Follows whether the partner serves the address. Returns when to do so again.
    pub(super) fn follow_partner(
        &mut self,
        now: Instant,
        address: IpAddr,
        is_apart: bool,
        steps: &mut Steps,
    ) -> Instant {
        let partner_holds = now < self.partner_held.1 && is_apart;
        let serves = partner_holds && self.partner_held.0 > Instant::START;
        if core::mem::replace(&mut self.partner_serves, serves) != serves {
            steps.partner_changed.push(address);
        }
        if partner_holds { self.partner_held.1 } else { Instant::NEVER }
    }

    /// Ends a conflict that is over or no longer believed, and announces the address when that is due. Returns when to do so again.
    pub(super) fn follow_conflict(
        &mut self,
        now: Instant,
        address: IpAddr,
        is_believed: bool,
        steps: &mut Steps,
    ) -> Instant {
        let partner_holds = now < self.partner_held.1 && is_believed;
        let is_held = self.held_since().is_some();
        let mut announces = self.conflict.take_if(|_| !partner_holds || !is_held).is_some() && is_held;
        if let Some(conflict) = self.conflict.as_mut().filter(|it| now >= it.announce_at) {
            (conflict.announce_at, announces) = (Instant::NEVER, true);
        }
        steps.announce.extend(announces.then_some(address));
        self.conflict.map_or(Instant::NEVER, |conflict| self.partner_held.1.min(conflict.announce_at))
    }
}
