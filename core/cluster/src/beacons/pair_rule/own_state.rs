//! Copies this node's own state into the [pair rule](super), before the rule is polled.
//!
//! Nothing is decided here. Each method writes its fields of each address's `Slot`, and the next poll acts on them. A poll
//! visits the addresses only when it is due, so a change has to call `request_poll`. While heartbeats pass and nothing
//! waits, the rule is *idle* and ignores that request; a change that matters even then calls `force_poll`.
//!
//! A *group* is a set of addresses that move together. *Consent* and *notice* are the rule's two ways to acquire an address:
//! by the partner's echo of a heartbeat, or after beacons have wanted it without objection.

use core::net::IpAddr;

use standin_base::time::Instant;
use standin_leases::lists::{Addresses, Lists};

use super::PairRule;
use crate::beacons::frame::Mark;
use crate::beacons::pair_slot::{LinkState, Slot};

impl PairRule {
    /// Follows for which addresses no interface has a carrier.
    pub(in crate::beacons) fn follow_carriers(&mut self, lacks_carrier: impl Fn(IpAddr) -> bool) {
        self.update_flags(|slot| &mut slot.lacks_carrier, lacks_carrier);
    }

    /// Follows which addresses this node has to leave to hosts other than its partner, even with the partner's consent.
    pub(in crate::beacons) fn follow_rivals(&mut self, barred: &Addresses) {
        self.update_flags(|slot| &mut slot.is_barred, |address| barred.contains(&address));
    }

    /// Follows which addresses need consent, because no notice frees them. These come from the track record, and are not the
    /// addresses that `Rivals::withheld` keeps out of the offers.
    pub(in crate::beacons) fn follow_consent_only(&mut self, consent_only: &Addresses) {
        self.update_flags(|slot| &mut slot.is_withheld, |address| consent_only.contains(&address));
    }

    /// Sets one flag in every slot. If any has changed, the next poll decides again.
    fn update_flags(&mut self, flag_of: impl Fn(&mut Slot) -> &mut bool, value_for: impl Fn(IpAddr) -> bool) {
        let mut has_changed = false;
        for (address, slot) in self.groups.iter_mut().flatten() {
            let flag = flag_of(slot);
            let value = value_for(*address);
            has_changed |= *flag != value;
            *flag = value;
        }

        if has_changed {
            self.force_poll();
        }
    }

    /// Makes the next poll visit the addresses, even if the rule is idle.
    const fn force_poll(&mut self) {
        self.is_idle = false;
        self.request_poll();
    }

    /// Follows what the gateways of the addresses' links have decided.
    pub(in crate::beacons) fn follow_links(&mut self, state_of: impl Fn(IpAddr) -> LinkState) {
        for group in &mut self.groups {
            for (address, slot) in group.iter_mut() {
                slot.link = state_of(*address);
            }

            // A group moves as a whole, so no verdict counts if its gateways disagree about the keeper.
            let mut verdicts = group.iter().filter_map(|(_, slot)| slot.link.partner_keeps);
            let first = verdicts.next();
            let agreed = if verdicts.all(|verdict| Some(verdict) == first) { first } else { None };
            for (_, slot) in group {
                slot.link.partner_keeps = agreed;
            }
        }
        self.request_poll();
    }

    /// Follows whether the cluster is paused for maintenance, during which checks move no address.
    pub(in crate::beacons) const fn follow_pause(&mut self, is_paused: bool) {
        if self.is_paused != is_paused {
            self.is_paused = is_paused;
            self.request_poll();
        }
    }

    /// Follows which addresses failed weighted checks would cost this node. To be called before [`follow`](Self::follow),
    /// which requests the poll.
    pub fn follow_weights(&mut self, outweighed: &Addresses) {
        for (address, slot) in self.groups.iter_mut().flatten() {
            slot.is_outweighed = outweighed.contains(address);
        }
    }

    /// Follows the lists that this node's heartbeats report. [`marks`](Self::marks) may change.
    ///
    /// Of the `lists`, `holds` are assigned to this node, `coming` are assigned but not served yet, and `leaving` are being
    /// removed. `is_admitted` tests whether the leases have let this node acquire an address, and `still_answers` whether the
    /// host answers for an address that it is releasing.
    pub fn follow(
        &mut self,
        now: Instant,
        lists: &Lists,
        is_admitted: impl Fn(IpAddr) -> bool,
        still_answers: impl Fn(IpAddr) -> bool,
    ) {
        for (address, slot) in self.groups.iter_mut().flatten() {
            slot.is_assigned = lists.holds.contains(address);
            slot.is_leaving = lists.leaving.contains(address);
            slot.still_answers = (slot.is_assigned || slot.is_leaving) && still_answers(*address);
            slot.offer = lists.rank(*address);
            // An address that is still coming while this node is impaired for it has failed to work so far.
            slot.is_retried = slot.offer.is_impaired() && lists.coming.contains(address);

            // The leases can change what this node holds without the rule, for example when the lease ends.
            let is_held = is_admitted(*address);
            if is_held != slot.is_held() {
                slot.mark = is_held.then_some(Mark::Held(now));
                slot.wanted_since = None;
            }
        }
        self.force_poll();
    }
}
