//! Nodes for which other rules than leases say what they have on, because not all know leases.
//!
//! Such a node goes on with its heartbeats, and asks the others to wait as long as those rules do. So leases can begin
//! without an address going off, and no node takes what another has that has not heard of it.

use alloc::vec::Vec;

use super::hosted::State;
use super::message::{Addresses, Report};
use super::{Leases, Member};
use crate::time::Instant;

impl Leases {
    /// This node has these addresses on, by other rules than leases or not. It keeps them on when leases begin
    /// for all, which needs one that has not ended. If others live by orders already, or had a leader before they
    /// heard of this node, it comes with empty hands.
    pub fn set_other_rules(&mut self, now: Instant, by_other_rules: bool, has: Addresses) {
        let changed = core::mem::replace(&mut self.by_other_rules, by_other_rules) != by_other_rules;
        if changed {
            if by_other_rules {
                self.other_rules_term = self.term;
            }
            (self.vacant, self.leader, self.candidacy) = (true, None, None);
            self.order = 0;
            self.heartbeat_at = now;
        }
        let ordered = |(member, report): (&Member, &Report)| {
            let holds = || {
                !self.granted.goes_by_other_rules(now, *member)
                    && report.lists().holds.iter().any(|one| has.contains(one))
            };
            self.hears(now, *member) && (report.order > 0 || holds())
        };
        let late = self.lease_term > self.other_rules_term;
        let joins = changed && !by_other_rules && (late || self.reports.iter().any(ordered));
        self.hosted = has.iter().map(|address| (*address, State::On)).collect();
        self.complete = false;
        self.changes += u64::from(self.may != has || changed);
        self.may = has;
        if joins {
            // What it has on is to go: the machine takes off each address that is not served.
            self.begin_life(&mut Vec::new());
        }
    }

    /// Whether this node and all that it hears live by their leases.
    #[must_use]
    pub fn all_by_lease(&self, now: Instant) -> bool {
        !self.by_other_rules && self.voters.iter().all(|voter| !self.granted.goes_by_other_rules(now, *voter))
    }
}
