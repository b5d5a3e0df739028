//! Brings the host's addresses in line with the assignment, and tells the other parts what that has changed.

use core::net::IpAddr;

use standin_leases as leases;

use super::Node;
use crate::context::Context;
use crate::local::Outcome;

impl Node {
    pub(super) fn is_assigned(&self, address: IpAddr) -> bool {
        self.quorum.leases.serves(address) && !self.shutdown.is_releasing()
    }

    pub(crate) fn is_unwanted(&self, address: IpAddr) -> bool {
        self.local.may_be_here(address) && !self.quorum.leases.serves(address)
    }

    /// Takes the next step for each address whose assignment or kernel state has changed.
    pub(super) fn reconcile(&mut self, cx: &mut Context<'_>) {
        while let Some(address) = self.local.next_marked() {
            self.before_reconcile(cx, address);
            let was_kept = self.local.kept_place(address).cloned();
            let outcome = match self.quorum.leases.keeps(address) && self.local.configured(address).is_some()
            {
                true => self.local.keep(cx, address),
                false => self.local.reconcile(cx, address, self.is_assigned(address)),
            };
            if self.local.has_several_links(address) {
                self.routes.mark();
            }
            self.follow_claim(cx, address, &outcome);
            self.after_reconcile(cx, address, &outcome, was_kept.as_ref());
            if !self.blocked.is_empty() && !self.is_unwanted(address) {
                self.blocked_revision += u64::from(self.blocked.remove(&address));
            }
            let report = match outcome {
                Outcome::Pending => continue,
                Outcome::Absent(_) => leases::Input::TakenOff(address),
                Outcome::Present | Outcome::Acquired(_) | Outcome::Repaired { .. } => {
                    leases::Input::IsOn(address)
                }
            };
            if matches!(outcome, Outcome::Acquired(_)) && self.is_apart(cx) && self.has_had_partner(cx) {
                self.provisional.insert(address);
                self.clock.contested = cx.now;
            } else if matches!(outcome, Outcome::Absent(_)) {
                self.provisional.remove(&address);
            }
            self.address_changed(cx, outcome);
            if self.quorum.leases.is_relevant(&report) {
                self.quorum.input(cx.now, report);
                self.apply_lease_effects(cx);
            }
        }
    }
}
