//! The invariants that span several parts of a node's state. Each part checks its own.

use super::{Leases, Plant};

impl Leases {
    /// Checks this node's invariants. They hold between any two calls, whatever peers have sent. The cost grows with
    /// the number of addresses and voters.
    ///
    /// # Panics
    /// If one does not hold, which is a bug in this module.
    pub fn check(&self) {
        assert!(self.voters().is_sorted_by(|a, b| a < b), "voters are sorted and distinct");
        self.lease.check(self.heartbeats.number());
        self.holdings.check();
        self.peers.check(self.me);
        assert!(
            self.lease.is_held() || self.external.is_active() || self.serving().next().is_none(),
            "no address is served without a lease"
        );
        if let Some(term) = self.election.own_term() {
            assert_eq!(
                (term.leader, term.life),
                (self.me, self.incarnation),
                "a node stands for its own term"
            );
            assert!(
                self.lease.is_held() || self.plants.has(Plant::LeaseRevives),
                "a candidate or leader holds a lease"
            );
        }
        if let Some(leader) = self.election.as_leader() {
            leader.check(self.term(), self.sequence);
        }
    }
}
