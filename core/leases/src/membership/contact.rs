//! A starting node that must hear another before it takes a lease, because its stored list may be outdated.
//!
//! A *pair* is two voters of which either is a quorum. If a node has stored a pair but its configuration names more nodes,
//! those may have ended the pair while it was off. It would then serve alone, beside their majority. Normally *beacons*
//! prevent that: frames on the clients' network that show which addresses a host serves. Without them, the node waits here.
//!
//! The state is the flag `awaits_contact`. The wait ends when a configured node knows no later list, when the configuration
//! stops growing the pair, when beacons are switched on, or at a switch to another list (`activation.rs`).
//! `Membership::poll` calls `poll_contact`, and then makes the leases abstain while `awaits_contact()` is true.

use core::net::IpAddr;

use standin_base::time::Instant;

use super::Membership;

impl Membership {
    /// Tells the membership, before the leases start, that this node has no beacons.
    ///
    /// If it has stored a pair and its configuration names more nodes, it then takes no lease until it hears one of them.
    /// A configuration that only removes or replaces the partner causes no wait.
    pub const fn require_contact(&mut self) {
        self.awaits_contact = self.is_pair_configured_to_grow();
    }

    /// Ends the wait that [`require_contact`](Self::require_contact) has begun, because beacons have been switched on.
    pub const fn waive_contact(&mut self) {
        self.awaits_contact = false;
    }

    /// Whether this node takes no lease until it hears another: after [`require_contact`](Self::require_contact), or
    /// because its stored list may have been cut.
    #[must_use]
    pub fn awaits_contact(&self) -> bool {
        self.awaits_contact || self.doubts_own_quorum()
    }

    const fn is_pair_configured_to_grow(&self) -> bool {
        self.is_pair && self.configured.len() > 2
    }

    /// Ends the wait for contact if a configured node is heard that knows no later list. Adopting a later list ends the
    /// wait too, as does a forced quorum.
    pub(super) fn poll_contact(&mut self, now: Instant) {
        if !self.awaits_contact {
            return;
        }

        let has_contact = self.configured.iter().any(|node| self.knows_no_later_list(now, *node));
        if has_contact || !self.is_pair_configured_to_grow() {
            self.awaits_contact = false;
        }
    }

    /// Whether another node has shown that it knows no later list than this node's.
    fn knows_no_later_list(&self, now: Instant, node: IpAddr) -> bool {
        // This node has seen the other's list, and would have adopted it if it were later.
        if self.has_refused_list_of(node) {
            return true;
        }

        // A heartbeat only names a list, so it counts only if that is this node's list, or belongs to no cluster.
        self.peer(now, node)
            .is_some_and(|peer| peer.list_name == self.name || !peer.advertisement.has_identity())
    }
}
