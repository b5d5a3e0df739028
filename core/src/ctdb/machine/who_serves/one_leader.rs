//! Clusters in which no ctdbd can be: the leases' leader leads, and CTDB's elections and recoveries rest.
//!
//! The state that CTDB's tools ask for follows what the nodes say in their heartbeats. While a node is there that runs
//! version 0.2.0 or older, this one takes part in its elections and recoveries.

use super::super::super::context::Wake;
use super::super::super::notice::{Cause, FlagsCause};
use super::super::super::types::{NodeFlags, Pnn, RecoveryMode};
use super::super::between_daemons::{Access, via};
use super::super::{Ctdb, Daemon, Out};
use crate::leases::membership::nodes_digest;
use crate::leases::message::Report;
use crate::time::{Duration, Instant};

/// In a node's word, beside its flags: the cluster has started.
const STARTED: u64 = 1 << 32;
/// The node has no address to serve.
const ONLY_VOTES: u64 = 1 << 33;

/// What the node's file says of nodes stands behind so many bits.
pub(super) const FILE_SHIFT: u32 = 34;

/// Whether a node has come as far as a start waits for: it has a lease and could serve something.
pub(in super::super) fn has_arrived(report: &Report) -> bool {
    report.leased && (report.word & ONLY_VOTES != 0 || !report.lists().offers.is_empty())
}

impl Daemon {
    /// What this node says of itself beside its addresses.
    pub(in super::super) fn own_word(&self) -> u64 {
        let only_votes = if self.addresses.iter().next().is_none() { ONLY_VOTES } else { 0 };
        let started = if self.placement.failback.has_started() { STARTED } else { 0 };
        let file = self.config.cluster.as_ref().map_or(0, |cluster| u64::from(nodes_digest(&cluster.nodes)));
        u64::from(self.state.own_flags().bits()) | only_votes | started | file << FILE_SHIFT
    }

    /// Another node says what it has, and how it is.
    pub(in super::super) fn note_report(&mut self, now: Instant, out: Out<'_>, from: Pnn, report: &Report) {
        let lists = report.lists();
        let known = (report.digest, self.addresses.changes());
        if self.lease_words.noted(from) != Some(known) {
            if lists.coming.is_empty() {
                self.addresses.heard_of(from, &lists.holds);
            } else {
                // What is not on yet is served by none.
                let on = lists.holds.iter().filter(|address| !lists.coming.contains(address));
                self.addresses.heard_of(from, &on.copied().collect());
            }
            self.lease_words.note(from, (report.digest, self.addresses.changes()));
        }
        if report.word & STARTED != 0 {
            self.placement.failback.set_started();
        }
        if self.elections_rest && self.state.is_connected(from) {
            let flags = NodeFlags::from_bits_retain(report.word as u32) - NodeFlags::DISCONNECTED;
            self.adopt_flags(now, out, from, flags, FlagsCause::Itself);
        }
    }
}

impl Ctdb {
    /// Has CTDB's elections and recoveries rest where no node needs them, and tells the daemon which node leads.
    pub(in super::super) fn lead_by_lease_alone(&mut self, now: Instant, out: Out<'_>) {
        let Some(quorum) = self.quorum.as_ref().filter(|_| self.daemon.config.leases_only()) else { return };
        let rest = !quorum.paths.knows_old_nodes(&self.daemon.state);
        if core::mem::replace(&mut self.daemon.elections_rest, rest) != rest {
            if rest {
                self.recovery.resign(via!(self, now, out));
                for wake in [Wake::Round, Wake::Broadcast, Wake::LeaderTimeout, Wake::Election, Wake::Vote] {
                    self.daemon.timers.cancel(wake);
                }
            } else {
                self.daemon.timers.set(Wake::Round, now + Duration::from_micros(1));
            }
        }
        if !rest {
            return;
        }
        let daemon = &mut self.daemon;
        let leader = daemon.rules.lease().and_then(|lease| lease.leader);
        if daemon.state.recovery_mode != RecoveryMode::Normal {
            daemon.set_recovery_mode(now, out, RecoveryMode::Normal, false);
        }
        daemon.set_leader(now, out, leader);
        // A node that is silent for longer than its lease is lost, whatever its connection says.
        let Some(quorum) = &self.quorum else { return };
        let patience = quorum.patience();
        let silent = |pnn: &Pnn| {
            let connected_for = self.daemon.lease_words.connected_since(*pnn).map(|since| now.since(since));
            let silence = quorum.silence(now, *pnn).or(connected_for);
            connected_for.min(silence).is_some_and(|silence| silence >= patience)
        };
        let mut lost = self.daemon.state.others();
        lost.retain(silent);
        for pnn in lost {
            self.daemon.node_dead(now, out, pnn, Cause::Silence);
        }
    }
}
