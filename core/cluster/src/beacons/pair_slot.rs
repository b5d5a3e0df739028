//! What the [pair rule](super::pair_rule) knows of one address.
//!
//! A *mark* is what a beacon says of an address: that its sender holds it, wants it, or stands by for it. A *block* is a
//! time during which the partner may hold the address, so that no notice lets this node acquire it. Blocks are only ever
//! extended here, never cut short.
//!
//! The *partner* is the other node of a cluster of two voters. The two are *apart* once heartbeats have failed for a *grant*,
//! the longest time for which a node may serve without renewing its lease. A *notice* is the time for which beacons must want
//! an address before this node acquires it without the partner's consent.
//!
//! `PairRule` owns the slots. The fields have three main sources:
//!
//! - This node's own state, which `pair_rule/own_state.rs` copies in: `link`, and the fields from `offer` to `is_retried`,
//!   except `is_defended`.
//! - The partner's beacons: the blocks, `partner_held`, the standby's fields, and a new `conflict`.
//! - The rule's poll. It sets `mark` and `is_free`, and then calls `update_defence`, `poll_partner_service` and
//!   `poll_conflict`. The last two add to its `Steps`, the actions that the caller has to carry out.
//!
//! Without consent, `mark` becomes `Wanted`, `wanted_since` is set once that beacon has left, `is_free` is set after the
//! notice and all blocks, and `mark` becomes `Held` once the address is also assigned.

use core::net::IpAddr;

use standin_base::time::{Duration, Instant};
use standin_leases::ranks::Rank;

use super::frame::{Fitness, Mark};
use super::pair_conflict::Conflict;
use super::pair_rule::Steps;
use super::pair_times::Times;

/// What the [gateway](crate::reachability) of an address's link has decided.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct LinkState {
    /// This node counts as cut off on the link.
    pub(super) is_demoted: bool,
    /// Whether the partner keeps an address that both hold; `None` without a verdict.
    pub(super) partner_keeps: Option<bool>,
}

/// The last beacon in which the partner held an address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct PartnerHold {
    /// When the beacon arrived, or [`Instant::START`] if the partner did not serve the address yet.
    pub(super) served_at: Instant,
    /// Until when the beacon counts.
    pub(super) until: Instant,
}

impl PartnerHold {
    pub(super) fn has_served(self) -> bool {
        self.served_at > Instant::START
    }
}

/// The state of one address.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Slot {
    /// The rank with which this node offers to serve the address.
    pub(super) offer: Rank,
    /// Failed weighted checks would cost this node the address.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_outweighed: bool,
    /// A leader has assigned the address to this node, which may not have acquired it yet.
    pub(super) is_assigned: bool,
    /// This node is releasing the address.
    pub(super) is_leaving: bool,
    /// The address has been given up, but still answers under the same lease.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) still_answers: bool,
    /// Beacons mark the address as held because it still answers, whatever `mark` is.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_defended: bool,
    /// None of the address's interfaces has a carrier, so no beacon defends it.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) lacks_carrier: bool,
    /// A host other than the partner holds the address, or a member of its group.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_barred: bool,
    /// Beacons have never passed on a link of the group, so the partner's silence does not free the address.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_withheld: bool,
    /// The address has been acquired, but does not work yet, so the host tries again and again.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) is_retried: bool,
    /// Whether this node holds the address, wants it, or stands by for it.
    pub(super) mark: Option<Mark<Instant>>,
    /// By when the first beacon that wants the address had been sent.
    pub(super) wanted_since: Option<Instant>,
    /// This node may acquire the address: its notice is over and nothing blocks it, or the partner has died.
    pub(super) is_free: bool,
    /// The end of the last block, whether from the partner's beacons or from listening.
    pub(super) blocked_until: Instant,
    /// The end of the blocks during which this node does not even give notice of a takeover.
    pub(super) defers_until: Instant,
    /// The partner's last beacon that held the address.
    pub(super) partner_held: PartnerHold,
    /// At the last poll the nodes were apart, and the partner served the address.
    pub(super) partner_serves: bool,
    /// Until when the partner's last mark as a standby counts.
    pub(super) partner_stands_by_until: Instant,
    /// The fitness that this mark has stated.
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) partner_fitness: Fitness,
    #[cfg_attr(feature = "serde", serde(default))]
    pub(super) link: LinkState,
    /// Set while both nodes hold the address.
    pub(super) conflict: Option<Conflict>,
}

impl Slot {
    pub(super) const fn held_since(&self) -> Option<Instant> {
        if let Some(Mark::Held(since)) = self.mark { Some(since) } else { None }
    }

    pub(super) const fn is_held(&self) -> bool {
        self.held_since().is_some()
    }

    /// Whether this node has no mark, or that of a standby.
    pub(super) fn neither_holds_nor_wants(&self) -> bool {
        self.mark.is_none_or(|mark| mark.fitness().is_some())
    }

    /// Whether this node offers to serve the address at all.
    pub(super) fn is_offered(&self) -> bool {
        self.offer != Rank::None
    }

    /// Whether no notice frees the address, because the partner's silence proves nothing on its link.
    pub(super) const fn needs_consent(&self) -> bool {
        self.is_withheld
    }

    /// How well this node could serve the address. Greater is better.
    pub(super) const fn fitness(&self) -> Fitness {
        Fitness::from_rank(self.offer, self.is_outweighed)
    }

    pub(super) fn has_lost_conflict(&self) -> bool {
        self.conflict.is_some_and(|conflict| conflict.is_lost)
    }

    /// Whether the decision can change with time alone, even while heartbeats pass.
    pub(super) const fn needs_polls(&self) -> bool {
        self.conflict.is_some() || (self.lacks_carrier && self.is_held())
    }

    /// The mark that goes into this node's beacons.
    pub(super) const fn beacon_mark(&self) -> Option<Mark<Instant>> {
        if self.is_defended { Some(Mark::HELD_WITHOUT_AGE) } else { self.mark }
    }

    /// Sets the mark. A notice must be continuous, so any mark other than *wanted* cancels it.
    pub(super) fn set_mark(&mut self, mark: Option<Mark<Instant>>) {
        self.mark = mark;
        if mark != Some(Mark::Wanted) {
            self.wanted_since = None;
        }
    }

    /// Lets the notice count from `now`, by which a beacon with the current mark has left, unless it is running already.
    pub(super) fn start_notice_if_wanted(&mut self, now: Instant) {
        if self.mark == Some(Mark::Wanted) && self.wanted_since.is_none() {
            self.wanted_since = Some(now);
        }
    }

    /// When the notice is over; `None` if it has not begun, or if no notice frees the address.
    pub(super) fn notice_end(&self, now: Instant, times: &Times) -> Option<Instant> {
        if self.needs_consent() {
            return None;
        }
        match self.wanted_since {
            Some(since) => Some(since + times.notice),
            // Without beacons there is no notice to wait for.
            None if !times.has_beacons() => Some(now),
            None => None,
        }
    }

    /// Until when the partner stands by, if it does so with a better fitness than `own_fitness`.
    pub(super) fn partner_is_better_until(&self, own_fitness: Fitness) -> Option<Instant> {
        (self.partner_fitness > own_fitness).then_some(self.partner_stands_by_until)
    }

    /// Lets no notice free the address before `until`.
    pub(super) fn block(&mut self, until: Instant) {
        self.blocked_until = self.blocked_until.max(until);
    }

    /// Puts off the notice of a takeover, so that it ends only at about `until`.
    pub(super) fn defer_notice(&mut self, until: Instant) {
        self.defers_until = self.defers_until.max(until);
    }

    /// Notes a beacon in which the partner holds the address with this `age`, and states this `grant`.
    pub(super) fn record_partner_hold(&mut self, now: Instant, age: Duration, grant: Duration) {
        // An address has no age until the partner serves it. Before that it counts only as a conflict.
        if age > Duration::ZERO {
            self.partner_held = PartnerHold { served_at: now, until: now + grant };
        } else if self.is_held() || self.still_answers {
            self.partner_held = PartnerHold { served_at: Instant::START, until: now + grant };
        }
    }

    /// The partner no longer holds the address. The blocks that its beacons have caused stay.
    pub(super) const fn forget_partner_hold(&mut self) {
        self.partner_held.until = Instant::START;
    }

    /// Notes a beacon in which the partner stands by with this `fitness`, and which counts `until` the given time.
    pub(super) const fn record_partner_standby(&mut self, fitness: Fitness, until: Instant) {
        self.partner_stands_by_until = until;
        self.partner_fitness = fitness;
    }

    /// Decides whether beacons go on holding an address that has been released but still answers.
    ///
    /// `is_believed`: the partner's beacons count as evidence that it holds the address. A partner that has handed the
    /// address over sends no beacon to withdraw its last one, but its heartbeats show that.
    pub(super) fn update_defence(&mut self, now: Instant, is_believed: bool) {
        // Another holder might yield to the mark, and then nobody would serve.
        let is_contested = self.is_barred || (is_believed && now < self.partner_held.until);
        self.is_defended = self.still_answers && !self.is_held() && !is_contested;
    }

    /// Follows whether the partner serves the address. Returns when to do so again.
    pub(super) fn poll_partner_service(
        &mut self,
        now: Instant,
        address: IpAddr,
        is_apart: bool,
        steps: &mut Steps,
    ) -> Option<Instant> {
        let partner_holds = is_apart && now < self.partner_held.until;
        let partner_serves = partner_holds && self.partner_held.has_served();
        if self.partner_serves != partner_serves {
            self.partner_serves = partner_serves;
            steps.partner_changed.push(address);
        }

        partner_holds.then_some(self.partner_held.until)
    }

    /// Ends a conflict that is over or no longer believed, and announces the address when that is due. Returns when to do
    /// so again. `is_believed` is as in [`Self::update_defence`].
    pub(super) fn poll_conflict(
        &mut self,
        now: Instant,
        address: IpAddr,
        is_believed: bool,
        steps: &mut Steps,
    ) -> Option<Instant> {
        let is_held = self.is_held();
        let partner_holds = is_believed && now < self.partner_held.until;
        let conflict = self.conflict.as_mut()?;

        if !is_held || !partner_holds {
            self.conflict = None;
            // Clients may have gone to the partner meanwhile.
            if is_held {
                steps.announce.push(address);
            }
            return None;
        }

        if now >= conflict.announce_at {
            // Once for each conflict.
            conflict.announce_at = Instant::NEVER;
            steps.announce.push(address);
        }
        Some(self.partner_held.until.min(conflict.announce_at))
    }
}
