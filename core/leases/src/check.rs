//! Checks the invariants of one node's state, for tests and the simulator.
//!
//! Each part of the state checks its own invariants, and this file adds those that span several parts. Two of them
//! matter most against split brain: a node serves no address without a lease, and it neither campaigns nor leads
//! without one.
//!
//! # Context
//!
//! The cluster machine and the CTDB machine call this from their own checks. The parts are `lease` (the grants received,
//! `own_lease.rs`), `holdings` (this node's addresses), `peers` (the others' reports) and the leader's state
//! (`leader.rs`). `lease.is_held()` is a flag that is cleared when the expiry is handled, so no check needs the time.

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

        // Only a candidate or a leader has a term of its own. A term names that node and its incarnation, which is the
        // number that a node increases whenever it starts or loses its lease.
        if let Some(term) = self.election.own_term() {
            assert_eq!(term.leader, self.me, "a node stands for its own term");
            assert_eq!(term.incarnation, self.incarnation, "a node stands for its own term");
            // This deliberate bug for the tests lets a candidacy outlive its lease. A daemon has no such bugs.
            if !self.plants.has(Plant::LeaseRevives) {
                assert!(self.lease.is_held(), "a candidate or leader holds a lease");
            }
        }

        if let Some(leader) = self.election.as_leader() {
            // `sequence` is the last number that this node has given to an assignment or an expiry query.
            leader.check(self.term(), self.sequence);
        }
    }
}
