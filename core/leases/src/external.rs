//! External placement: while some nodes do not support leases, another mechanism decides which addresses a node holds.
//!
//! A node in this mode keeps sending heartbeats and requests grants as long as that mechanism's failure timeout. Leases
//! can therefore take over without releasing an address, and nobody takes an address from a node that has not switched.
//!
//! 1. A node that supports leases announces that over TCP. One that has been connected for 2 s and has sent neither
//!    this nor a heartbeat does not support them.
//! 2. Once a majority knows of such a node, CTDB's takeover runs place the addresses. Heartbeats continue and request
//!    30 s. There is no leader.
//! 3. Leases take over again when no such node is left. No address is released for that.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::message::{Addresses, Report, Term};
use super::relative::Renumber;
use super::{Leases, Member};

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct External {
    active: bool,
    /// The term when external placement last began.
    began_in: Term,
    /// The term when this node's lease began.
    lease_began_in: Term,
}

impl Leases {
    /// Switches external placement on or off, and sets the addresses that this node holds.
    ///
    /// Switch it off only while this node has an unexpired lease. The node then keeps its addresses, unless others
    /// already follow assignments or elected a leader before they heard from it. In that case it starts a new
    /// incarnation, and the caller must release every address that it no longer [serves](Self::serves).
    pub fn set_external(&mut self, now: Instant, external: bool, held: Addresses) {
        let changed = core::mem::replace(&mut self.external.active, external) != external;
        if changed {
            if external {
                self.external.began_in = self.term();
            }
            self.election.become_follower();
            self.election.vacate();
            self.holdings.reset_assignment_number();
            self.heartbeats.send_at(now);
        }
        let is_ahead = |(member, report): (&Member, &Report)| {
            let conflicts = || {
                !self.grants.is_external(now, *member)
                    && report.lists().holds.iter().any(|address| held.contains(address))
            };
            self.is_live(now, *member) && (report.order > 0 || conflicts())
        };
        let late = self.external.lease_began_in > self.external.began_in;
        let joins = changed && !external && (late || self.peers.reports().iter().any(is_ahead));
        self.holdings.adopt(held, changed);
        if joins {
            self.start_incarnation(&mut Vec::new());
        }
    }

    /// Whether neither this node nor any live voter uses external placement.
    #[must_use]
    pub fn all_use_leases(&self, now: Instant) -> bool {
        !self.external.active && self.voters().iter().all(|voter| !self.grants.is_external(now, *voter))
    }
}

impl External {
    pub(super) const fn is_active(&self) -> bool {
        self.active
    }

    pub(super) const fn lease_began(&mut self, term: Term) {
        self.lease_began_in = term;
    }
}

/// For the model checker: see [`relative`](super::relative).
impl External {
    pub(super) fn normalize(&mut self) {
        if !self.active {
            // Both terms are set again before they are compared.
            *self = Self::default();
        }
    }

    pub(super) fn renumber(&mut self, new: &mut Renumber<'_>) {
        self.began_in.renumber(new);
        self.lease_began_in.renumber(new);
    }
}
