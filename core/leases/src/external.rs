//! External placement, for a CTDB cluster in which some nodes still run `ctdbd`. Those do not support leases, so CTDB's
//! own mechanism decides which addresses each node holds, instead of a leader's assignments.
//!
//! A node in this mode keeps sending heartbeats, and requests grants as long as that mechanism's failure timeout.
//! Leases can therefore take over without releasing an address, and nobody takes an address from a node that has not
//! switched.
//!
//! This file's part of the guarantee: a node carries its addresses over into a lease only if no leader can have
//! assigned them to others. While the mode lasts, the protocol does not protect the addresses.
//!
//! The CTDB machine (`machine/who_serves/` in `core/ctdb`) decides when to switch, and calls `set_external`:
//!
//! 1. A node that supports leases announces that over TCP. One that has been connected for 2 s and has sent neither
//!    this nor a heartbeat does not support them.
//! 2. Once a majority knows of such a node, CTDB's takeover runs place the addresses. Heartbeats continue and request
//!    30 s. There is no leader.
//! 3. Leases take over again when no such node is left. No address is released for that.
//!
//! # Context
//!
//! This file owns [`External`]. Other files ask `is_active`, and `heartbeat.rs` calls `lease_began`. This file uses:
//!
//! - `term()` (`election.rs`): the latest *term*, one leader's period in office. Later terms compare as greater.
//! - `grants.is_external` (`grants.rs`): whether a peer has an unexpired 30 s grant, which shows that it uses this mode.
//! - `peers.reports()`: each peer's last description of itself. It is recent if the peer `is_live`, that is, has a grant.
//! - `holdings.adopt_external` (`holdings.rs`): records addresses as assigned and held, without asking the host for anything.
//! - `start_incarnation` (`lib.rs`): gives up the lease, and outside this mode also the addresses.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::Leases;
use super::message::{Addresses, Term};
use super::relative::Renumber;

/// Whether this node uses external placement, and what it needs to know in order to leave that mode.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct External {
    /// Whether CTDB's own mechanism places the addresses now.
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
    pub fn set_external(&mut self, now: Instant, is_external: bool, held: Addresses) {
        let has_mode_changed = self.external.active != is_external;
        self.external.active = is_external;

        if has_mode_changed {
            if is_external {
                self.external.began_in = self.term();
            }

            // No leader or assignment carries over from one mode to the other: this node neither leads nor knows a leader.
            self.election.become_follower();
            self.election.vacate();
            self.holdings.reset_assignment_number();

            // The peers learn the mode from the length of the grant that a heartbeat requests.
            self.heartbeats.send_at(now);
        }

        let switches_to_leases = has_mode_changed && !is_external;
        let loses_addresses = switches_to_leases && self.others_have_switched_first(now, &held);
        // The addresses are adopted even if they are lost, so that the new incarnation reports them as being released.
        self.holdings.adopt_external(held, has_mode_changed);

        if loses_addresses {
            // The caller releases the addresses itself, so it needs no effects for that.
            self.start_incarnation(&mut Vec::new());
        }
    }

    /// Whether other nodes have begun to use leases without this one, so that they may have its `held` addresses.
    fn others_have_switched_first(&self, now: Instant, held: &Addresses) -> bool {
        // A leader that was elected while this node had no lease need not have waited for it.
        if self.external.lease_began_in > self.external.began_in {
            return true;
        }

        let mut live_reports = self.peers.reports().iter().filter(|(member, _)| self.is_live(now, **member));
        live_reports.any(|(member, report)| {
            // This is the number of the last assignment that the peer has accepted, or 0 if there is none.
            let follows_assignment = report.assignment > 0;
            let uses_leases = !self.grants.is_external(now, *member);
            let peer_holds = &report.lists().holds;
            follows_assignment || (uses_leases && peer_holds.iter().any(|address| held.contains(address)))
        })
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

    /// Records the term in which this node's lease has begun.
    pub(super) const fn lease_began(&mut self, term: Term) {
        self.lease_began_in = term;
    }
}

/// For the model checker: see [`relative`](super::relative).
impl External {
    /// Forgets the terms where they can no longer have an effect, so that equivalent states become equal.
    pub(super) fn normalize(&mut self) {
        if !self.active {
            // The next switch to this mode sets `began_in` again. `lease_began_in` is not set again if the lease
            // continues, but it is then no later than `began_in`, and so compares like the zero term.
            *self = Self::default();
        }
    }

    /// Replaces the counters in both terms by what `renumber` returns for them.
    pub(super) fn renumber(&mut self, renumber: &mut Renumber<'_>) {
        self.began_in.renumber(renumber);
        self.lease_began_in.renumber(renumber);
    }
}
