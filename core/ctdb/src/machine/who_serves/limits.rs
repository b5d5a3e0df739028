//! CTDB allows more public addresses and nodes than leases do. A node that outgrows them returns to CTDB's rules until it
//! is restarted, and the other nodes follow it.

use standin_base::time::Instant;
use standin_leases::Members;
use standin_leases::lists::exceeded_limit;
use standin_leases::timing::Timing;

use super::super::{Ctdb, Out};
use super::majority::voters_of;
use crate::context::Wake;
use crate::notice::Notice;
use crate::public_addresses::Entry;

impl Ctdb {
    /// Adapts to the size of the cluster. Returns false if that rules leases out.
    pub(super) fn fit_leases(&mut self, now: Instant, out: Out<'_>) -> bool {
        if self.daemon.config.exceeds_leases {
            return false;
        }
        if self.has_too_many_nodes() {
            self.withdraw_from_leases(now, out);
            return false;
        }

        let revision = self.daemon.addresses.offers_changed();
        if core::mem::replace(&mut self.daemon.addresses_checked, revision) == revision {
            return true;
        }
        if exceeded_limit(&self.daemon.addresses.iter().map(Entry::address).collect()).is_some() {
            self.withdraw_from_leases(now, out);
            return false;
        }

        // A peer that restarts with these addresses may request longer grants.
        if let Some(timing) = self.daemon.rules.timing() {
            self.set_lease_timing(now, timing);
        }
        true
    }

    /// Leases last so from now on.
    pub(in super::super) fn set_lease_timing(&mut self, now: Instant, timing: Timing) {
        let timing = timing.waiting_for(self.daemon.addresses.iter().count());
        if self.daemon.rules.timing().is_some_and(|known| known != timing) {
            self.daemon.rules.set_timing(timing);
            if let Some(quorum) = &mut self.quorum {
                quorum.leases.set_timing(now, timing);
            }
        }
    }

    /// Deleted nodes count too, because they take up numbers.
    fn has_too_many_nodes(&self) -> bool {
        let state = &self.daemon.state;
        state.nodes.len() > Members::MAX as usize && voters_of(state).any(|voter| voter.0 >= Members::MAX)
    }

    /// The node keeps its addresses. Its peers learn of the change long before its lease would expire.
    fn withdraw_from_leases(&mut self, now: Instant, out: Out<'_>) {
        self.quorum = None;

        let daemon = &mut self.daemon;
        daemon.config.exceeds_leases = true;
        daemon.timers.cancel(Wake::Lease);
        daemon.reconciler.reset();
        out.notice(Notice::TooLargeForLeases {
            addresses: daemon.addresses.iter().count() as u32,
            nodes: daemon.state.nodes.len() as u32,
        });
        daemon.announce_withdrawal(now, out);
    }
}
