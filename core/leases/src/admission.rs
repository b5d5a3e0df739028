//! A caller that has the last word on each address: by beacons in a pair, and by permits in a majority.
//!
//! An assigned address then waits to be admitted. In return a node of a pair leads itself as soon as heartbeats fail in either
//! direction, and never yields to a partner that does not hear it.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;

use super::hosted::State;
use super::message::{Addresses, Lists, Report};
use super::{Effect, Leases, Member, Mode, Plants};

impl Leases {
    /// While this node is in a pair, it acquires only what the caller [admits](Self::admit).
    pub const fn require_admission(&mut self) {
        self.pair.requires_admission = true;
    }

    /// The same while this node needs a majority. All its heartbeats then have their lists, for the caller to read and omit.
    pub const fn require_permits(&mut self) {
        self.requires_permits = true;
    }

    /// Whether that applies now.
    #[must_use]
    #[inline]
    pub fn needs_permits(&self) -> bool {
        self.requires_permits && self.mode() == Mode::Majority
    }

    pub(super) fn needs_admission(&self) -> bool {
        self.needs_permits() || self.partner().is_some()
    }

    /// Whether this node's start-up silence is over, and nothing else keeps it from granting.
    #[must_use]
    pub fn may_grant(&self, now: Instant) -> bool {
        !self.is_quarantined(now)
    }

    /// The lists of a peer's report, which may have only their digest.
    #[must_use]
    pub fn lists_of<'a>(&'a self, peer: Member, report: &'a Report) -> Option<&'a Lists> {
        report.lists.as_deref().or_else(|| self.peers.lists_with(peer, report.digest))
    }

    /// The addresses that the host has, or is adding.
    #[must_use]
    pub fn present_addresses(&self) -> Addresses {
        self.hosted_addresses().collect()
    }

    /// Whether the host has yet to remove an address.
    #[must_use]
    pub fn releases(&self, address: IpAddr) -> bool {
        self.holdings.state(address) == Some(State::Releasing)
    }

    /// Whether the last assignment has an address, admitted or not.
    #[must_use]
    pub fn is_assigned(&self, address: IpAddr) -> bool {
        self.holdings.assigned().contains(&address)
    }

    /// The other voter, if addresses wait to be admitted.
    #[must_use]
    #[inline]
    pub fn partner(&self) -> Option<Member> {
        let is_paired =
            self.mode() == Mode::Pair && self.pair.requires_admission && self.voters.contains(self.me);
        is_paired.then(|| self.others().next())?
    }

    /// From when on the partner counts as lost, unless a heartbeat shows before that each node hears the other.
    #[must_use]
    pub fn apart_at(&self) -> Instant {
        let granted = self.partner().and_then(|partner| self.grants.expiry(partner));
        granted.max(self.pair.mutual_at.map(|at| at + self.peer_timeout())).unwrap_or(Instant::START)
    }

    /// When the start-up silence ends.
    #[must_use]
    pub fn silence_end(&self) -> Instant {
        self.quarantine.end(&self.timing)
    }

    /// Acquires some assigned addresses, and releases others although they stay assigned.
    pub fn admit(&mut self, now: Instant, acquire: &[IpAddr], release: &[IpAddr], out: &mut Vec<Effect>) {
        self.holdings.admit(acquire, release, out);
        self.acquire_assigned(now, out);
    }

    /// Whether an address has been admitted since it was assigned. It may still wait for its earlier release.
    #[must_use]
    pub fn is_admitted(&self, address: IpAddr) -> bool {
        self.serves(address) || self.holdings.admitted().contains(&address)
    }

    /// All [admitted](Self::is_admitted) addresses.
    #[must_use]
    pub fn admitted_addresses(&self) -> Addresses {
        let mut all: Addresses = self.serving().collect();
        all.merge(self.holdings.admitted());
        all
    }

    /// All addresses that the host [has yet to remove](Self::releases).
    #[must_use]
    pub fn releasing_addresses(&self) -> Addresses {
        self.holdings.releasing().collect()
    }

    /// Ends the lease early.
    pub fn end_lease(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.lease.is_held() {
            self.lapse(now, out);
        }
    }

    /// Stays silent for as long as after a start, which outlasts any lease and its fence.
    pub const fn restart_silence(&mut self, now: Instant) {
        self.quarantine.restart(now);
    }

    /// The number of the last heartbeat that did not name all assigned addresses.
    #[must_use]
    pub const fn assigned_after(&self) -> u64 {
        self.pair.assigned_after
    }

    /// The planted bug, if any.
    #[must_use]
    pub const fn plants(&self) -> Plants {
        self.plants
    }

    /// The number of the last heartbeat.
    #[must_use]
    pub const fn heartbeat_number(&self) -> u64 {
        self.heartbeats.number()
    }

    /// Changes whenever the [lists](Self::lists) have been computed again.
    #[must_use]
    pub const fn lists_revision(&self) -> (u64, u64) {
        self.holdings.revision()
    }
}
