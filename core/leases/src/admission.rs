//! *Admission* lets the caller have the last word on each address, so that safety need not depend on the leader.
//!
//! Normally a lease holder acquires whatever the leader assigns to it. With admission, an assigned address waits until the
//! caller [admits](Leases::admit) it, and the caller can have it released at any time. The cluster machine admits an address
//!
//! - in a majority, once it has a *permit*: a majority of the voters has reserved the address for this node;
//! - in a pair, once the *partner*, the other of the two voters, has consented, or has been given notice by beacons.
//!
//! Since the caller then prevents split brain in a pair, a node of a pair elects itself as soon as heartbeats fail in either
//! direction, and never yields to a partner that does not hear it.
//!
//! Those rules are in `core/cluster`. This file has the switches, and what the caller needs to know and do to apply them.
//!
//! # Context
//!
//! The callers are `quorum/mod.rs`, `quorum/admission.rs` and `beacons/` of `core/cluster`. A *beacon* is a message on
//! the clients' link that names the addresses which its sender holds or wants. The methods here use:
//!
//! - `holdings` (`holdings.rs`): the sets of addresses. One is *assigned* by the leader, then *admitted* by the caller,
//!   then *served* from when the host is asked to add it. It is *present* until the host has removed it or the fence has
//!   silenced it.
//! - `quarantine` (`quarantine.rs`): the *start-up silence*, in which a node does not grant, vote or confirm an expiry,
//!   because it has forgotten its earlier grants.
//! - `mode()` (`voters.rs`): `Pair` if either of two voters is a quorum, `Single` with one voter, and otherwise
//!   `Majority`.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;

use super::hosted::State;
use super::message::{Addresses, Lists, Report};
use super::{Effect, Leases, Member, Mode, Plants};

impl Leases {
    /// Makes this node acquire only what the caller [admits](Self::admit), whenever it is in a pair.
    pub const fn require_admission(&mut self) {
        self.pair.requires_admission = true;
    }

    /// Makes this node acquire only what the caller [admits](Self::admit), whenever it needs a majority.
    ///
    /// All its heartbeats then have their address lists. The caller reads them, and omits them for peers that know them.
    pub const fn require_permits(&mut self) {
        self.requires_permits = true;
    }

    /// Whether permits are [required](Self::require_permits), and this node currently needs a majority.
    #[must_use]
    #[inline]
    pub fn needs_permits(&self) -> bool {
        self.requires_permits && self.mode() == Mode::Majority
    }

    /// Whether assigned addresses currently wait to be admitted, in a majority or in a pair.
    pub(super) fn needs_admission(&self) -> bool {
        self.needs_permits() || self.partner().is_some()
    }

    /// Whether this node's start-up silence is over, and nothing else keeps it from granting.
    #[must_use]
    pub fn may_grant(&self, now: Instant) -> bool {
        !self.is_quarantined(now)
    }

    /// The address lists of a peer's report; `None` if it carries only their hash, the *digest*, and this node does not
    /// know them.
    #[must_use]
    pub fn lists_of<'a>(&'a self, peer: Member, report: &'a Report) -> Option<&'a Lists> {
        report.lists.as_deref().or_else(|| self.peers.lists_with(peer, report.digest))
    }

    /// The addresses that the host has or is adding, including those that it has yet to remove or keeps behind the fence.
    #[must_use]
    pub fn present_addresses(&self) -> Addresses {
        self.hosted_addresses().collect()
    }

    /// Whether the host has yet to remove an address.
    #[must_use]
    pub fn has_yet_to_release(&self, address: IpAddr) -> bool {
        self.holdings.state(address) == Some(State::Releasing)
    }

    /// Whether the leader's last assignment to this node includes an address, admitted or not.
    #[must_use]
    pub fn is_assigned(&self, address: IpAddr) -> bool {
        self.holdings.assigned().contains(&address)
    }

    /// The other voter, if this node is in a pair and [requires admission](Self::require_admission).
    #[must_use]
    #[inline]
    pub fn partner(&self) -> Option<Member> {
        let has_partner =
            self.mode() == Mode::Pair && self.pair.requires_admission && self.voters.contains(self.me);
        if has_partner { self.others().next() } else { None }
    }

    /// When the partner counts as lost, unless a heartbeat shows before then that each node hears the other.
    #[must_use]
    pub fn apart_at(&self) -> Instant {
        let own_grant_expiry = self.partner().and_then(|partner| self.grants.expiry(partner));
        // `mutual_at` is when a heartbeat last showed that the partner hears this node. After `peer_timeout()` without a
        // heartbeat, a peer has surely lost its lease.
        let timeout = self.pair.mutual_at.map(|mutual_at| mutual_at + self.peer_timeout());

        // Both must have passed, and `None` sorts first. A partner that was never heard is lost from the start.
        own_grant_expiry.max(timeout).unwrap_or(Instant::START)
    }

    /// When the start-up silence ends.
    #[must_use]
    pub fn silence_end(&self) -> Instant {
        self.quarantine.end(&self.timing)
    }

    /// Admits those addresses in `acquire` that are assigned to this node, and releases those in `release` although they
    /// stay assigned.
    pub fn admit(&mut self, now: Instant, acquire: &[IpAddr], release: &[IpAddr], out: &mut Vec<Effect>) {
        // The first call only records the admissions. The second acquires the addresses, if this node has a lease.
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
        let mut addresses: Addresses = self.serving().collect();
        addresses.merge(self.holdings.admitted());
        addresses
    }

    /// All addresses that the host [has yet to remove](Self::has_yet_to_release).
    #[must_use]
    pub fn releasing_addresses(&self) -> Addresses {
        self.holdings.releasing().collect()
    }

    /// Ends the lease as if it had expired: the node stops serving, and starts a new incarnation.
    pub fn end_lease(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.lease.is_held() {
            self.lapse(now, out);
        }
    }

    /// Begins the start-up silence again, in which this node neither grants nor votes. It outlasts any lease and its fence.
    pub const fn restart_silence(&mut self, now: Instant) {
        self.quarantine.restart(now);
    }

    /// The number of the last heartbeat that did not name all assigned addresses. The partner's consent to them counts only
    /// if it refers to a later one. `holdings.rs` records it whenever an assignment adds an address.
    #[must_use]
    pub const fn assigned_after(&self) -> u64 {
        self.pair.assigned_after
    }

    /// The deliberate bug for the tests, if any. A daemon has none.
    #[must_use]
    pub const fn plants(&self) -> Plants {
        self.plants
    }

    /// The number of the last heartbeat that this node has sent.
    #[must_use]
    pub const fn heartbeat_number(&self) -> u64 {
        self.heartbeats.number()
    }

    /// Identifies the current [lists](Self::lists): the value of [`Self::changes`] when they were computed, and their digest.
    ///
    /// Only the digest changes if the node merely offers other addresses.
    #[must_use]
    pub const fn lists_revision(&self) -> (u64, u64) {
        self.holdings.revision()
    }
}
