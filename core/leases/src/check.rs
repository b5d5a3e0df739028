//! Checks the invariants of one node's state, for tests and the simulator.
//!
//! Each part of the state checks its own invariants, and this file adds those that span several parts. Two of them
//! matter most against split brain: a node serves no address without a lease, and it neither campaigns nor leads
//! without one.

use super::{Leases, Plant};

impl Leases {
    /// Checks this node's invariants. They hold between any two calls, whatever peers have sent. The cost grows with
    /// the number of addresses and voters.
    ///
    /// # Panics
    /// If an invariant does not hold, which is a bug in this crate.
    pub fn check(&self) {
        assert!(self.voters().is_sorted_by(|left, right| left < right), "voters are sorted and distinct");
        self.lease.check(self.heartbeats.number());
        self.holdings.check();
        self.peers.check(self.me);

        // Addresses that CTDB's own mechanism has placed do not depend on a lease.
        if !self.lease.is_held() && !self.external.is_active() {
            assert!(self.serving().next().is_none(), "no address is served without a lease");
        }

        if let Some(term) = self.election.own_term() {
            assert_eq!(term.leader, self.me, "a node stands for its own term");
            assert_eq!(term.incarnation, self.incarnation, "a node stands for its own term");
            if !self.plants.has(Plant::LeaseRevives) {
                assert!(self.lease.is_held(), "a candidate or leader holds a lease");
            }
        }

        if let Some(leader) = self.election.as_leader() {
            leader.check(self.term(), self.sequence);
        }
    }
}
