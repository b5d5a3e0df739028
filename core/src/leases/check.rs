//! The invariants of one node's state.

use super::{Leases, Plant};

impl Leases {
    /// Checks this node's invariants. They hold between any two calls, whatever peers have sent. The cost grows with
    /// the number of addresses and voters.
    ///
    /// # Panics
    /// If one does not hold, which is a bug in this module.
    pub fn check(&self) {
        assert!(self.voters.is_sorted_by(|a, b| a < b), "voters are sorted and distinct");
        self.own.check(self.beat.0);
        self.hosted.check();
        assert!(
            self.serving().all(|address| self.may.contains(&address)),
            "only assigned addresses are served"
        );
        assert!(
            self.lease_began || self.by_other_rules || self.serving().next().is_none(),
            "no address is served without a lease"
        );
        assert!(
            self.listed != self.changes || self.lists.lists.holds == self.may,
            "heartbeats report the current assignment"
        );
        assert!(!self.reports.contains_key(&self.me), "a node is not its own peer");
        assert!(
            self.reports.values().all(|report| report.lists.is_some()),
            "stored reports have their lists"
        );
        if let Some(leader) = &self.leader {
            assert!(self.candidacy.is_none(), "a leader is no candidate");
            assert_eq!(
                (self.term.leader, self.term.life),
                (self.me, self.life),
                "a leader leads its own term"
            );
            assert!(self.lease_began || self.plants.has(Plant::LeaseRevives), "a leader holds a lease");
            leader.check(self.term, self.numbers);
        }
    }
}
