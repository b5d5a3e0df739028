//! What a CTDB node puts into the flags of its lease heartbeats, and what it takes from those of other nodes.

use standin_leases::message::Report;

use super::super::Daemon;
use crate::types::Pnn;

/// In a node's word, beside its flags: the cluster has started.
const STARTED: u64 = 1 << 32;
/// The node has no address to serve.
const ONLY_VOTES: u64 = 1 << 33;

/// Whether a node has come as far as a start waits for: it has a lease and could serve something.
pub(in super::super) fn has_arrived(report: &Report) -> bool {
    report.leased && (report.flags & ONLY_VOTES != 0 || !report.lists().offers.is_empty())
}

impl Daemon {
    /// What this node says of itself beside its addresses.
    pub(in super::super) fn own_word(&self) -> u64 {
        let only_votes = if self.addresses.iter().next().is_none() { ONLY_VOTES } else { 0 };
        let started = if self.placement.failback.has_started() { STARTED } else { 0 };
        u64::from(self.state.own_flags().bits()) | only_votes | started
    }

    /// Another node says what it has, and how it is.
    pub(in super::super) fn note_report(&mut self, from: Pnn, report: &Report) {
        let lists = report.lists();
        let known = (report.digest, self.addresses.changes());
        if self.lease_announcements.processed_report(from) != Some(known) {
            if lists.coming.is_empty() {
                self.addresses.heard_of(from, &lists.holds);
            } else {
                // What is not on yet is served by none.
                let on = lists.holds.iter().filter(|address| !lists.coming.contains(address));
                self.addresses.heard_of(from, &on.copied().collect());
            }
            let served = lists.holds.iter().copied().filter(|address| !lists.coming.contains(address));
            self.reallocation.heard_of(from, served.filter(|address| self.addresses.get(*address).is_none()));
            self.lease_announcements.set_processed_report(from, (report.digest, self.addresses.changes()));
        }
        if report.flags & STARTED != 0 {
            self.placement.failback.set_started();
        }
    }
}
