//! The list of voters changes by one node at a time.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::contacts::Contacts;
use super::granted::Granted;
use super::message::{Report, Term};
use super::timing::with_drift;
use super::{Effect, Leases, Member, Plant};
use crate::time::Instant;

impl Leases {
    /// Goes one step towards this list of voters: one comes or goes, so that a majority of the new list and one
    /// of the former share a node. The next step waits until all leases by the former list are over. True if
    /// the list is another one now.
    pub fn follow(&mut self, now: Instant, wanted: &BTreeSet<Member>) -> bool {
        let differs = |member: &Member| self.voters.contains(member) != wanted.contains(member);
        let Some(step) = self.voters.iter().chain(wanted).copied().filter(differs).min() else {
            return false;
        };
        if !self.lease_began {
            // No majority goes by its list: it takes the new one as if it had just started.
            self.voters = wanted.iter().copied().collect();
            (self.voters_changed, self.in_force) = (false, None);
            (self.began, self.born) = (now, now);
            let mut off = Vec::new();
            self.begin_life(&mut off);
            debug_assert!(off.is_empty(), "without a lease nothing is on");
            return true;
        }
        if !self.is_settled(now) || step == self.me {
            return false;
        }
        let mut voters = self.voters.clone();
        match voters.binary_search(&step) {
            _ if self.plants.has(Plant::TwoVotersAtOnce) => voters = wanted.iter().copied().collect(),
            Ok(at) => drop(voters.remove(at)),
            Err(at) => voters.insert(at, step),
        }
        self.count_by(now, voters);
        self.voters_changed = true;
        true
    }

    /// These vote from now on. A lease lasts as it would have, but only their answers renew it.
    fn count_by(&mut self, now: Instant, voters: Vec<Member>) {
        let end = self.lease_end().map(|end| end.min(now + self.timing.lease));
        self.voters = voters;
        self.own.change_voters(end);
        self.in_force = None;
        self.candidacy = None;
        if let Some(leader) = &mut self.leader {
            leader.forget_questions();
        }
        self.heartbeat_at = now;
    }

    /// This node goes by a list of the whole cluster: its own number by it, and the voters. `anew`: the numbers mean
    /// other nodes than before, so it begins as if it had just started.
    pub(super) fn vote_by(
        &mut self,
        now: Instant,
        (me, voters): (Member, Vec<Member>),
        anew: bool,
        out: &mut Vec<Effect>,
    ) {
        if anew {
            self.resign(out);
            self.begin_life(out);
            (self.contacts, self.granted) = (Contacts::default(), Granted::default());
            self.reports.clear();
            (self.term, self.resigned, self.vacant, self.successor) =
                (Term::default(), Term::default(), true, None);
            (self.me, self.began, self.born) = (me, now, now);
        }
        let loses_vote = |voter: &Member| voters.binary_search(voter).is_err();
        self.voters_changed = !anew && (self.voters_change(now) || self.voters.iter().any(loses_vote));
        self.count_by(now, voters);
    }

    /// There were terms up to this one, whose leaders this node does not know.
    pub fn begin_after(&mut self, term: Term) {
        if term > self.term {
            self.hear_term(term);
            self.vacant = true;
        }
    }

    /// A number belongs to another node from now on, or to none.
    pub(super) fn forget(&mut self, member: Member) {
        self.contacts.forget(member);
        self.reports.remove(&member);
    }

    /// The leader makes way for one of these that has a lease, if there is one.
    pub(super) fn make_way_for(
        &mut self,
        now: Instant,
        may_lead: impl Fn(&Member) -> bool,
        out: &mut Vec<Effect>,
    ) {
        // A node that reaches fewer would give the lead back.
        let own = self.others().filter(|other| self.hears(now, *other)).count() as u32;
        let able = |(member, report): &(&Member, &Report)| {
            report.leased && may_lead(member) && self.hears(now, **member) && report.reaches.len() >= own
        };
        let successor = self.reports.iter().filter(able).max_by_key(|(_, report)| report.reaches.len());
        if let Some(successor) = successor.map(|(member, _)| *member) {
            self.hand_over(successor, out);
        }
    }

    /// Whether all leases by a former list of voters are over.
    pub(super) fn is_settled(&self, now: Instant) -> bool {
        self.in_force.is_some_and(|at| now >= at + with_drift(self.timing.longest()))
    }

    /// Whether a node that has lost its vote may still have a lease.
    pub(super) fn voters_change(&self, now: Instant) -> bool {
        self.voters_changed && !self.is_settled(now)
    }
}
