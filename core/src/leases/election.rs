//! Elections: a majority that no longer waits for the former leader votes for another.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::leader::Leader;
use super::message::{Message, Report, Term};
use super::relative::{Renumber, Shift};
use super::timing::{PROMISE, with_drift};
use super::{Effect, Leases, Member};
use crate::time::{Duration, Instant};

/// Longer than the way of a message, so that two nodes do not stand at the same time.
const STAND_APART: Duration = Duration::from_millis(50);
/// After this a node asks again whether it would be elected, at first.
const ASK_AGAIN: Duration = Duration::from_millis(20);
/// For so long without a leader a node votes for none that reaches fewer nodes than itself.
const BEST_FIRST: Duration = Duration::from_secs(1);

/// An election that this node would win.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Candidacy {
    term: Term,
    real: bool,
    since: Instant,
    votes: BTreeMap<Member, Report>,
}

impl Leases {
    /// Whether another may lead: this node no longer waits for the former leader, or was told that it stops.
    pub(super) fn is_leaderless(&self, now: Instant) -> bool {
        let former = self.term.leader;
        // Of two nodes either would be elected: it has to be silent.
        let speaks = || self.contacts.silence(now, former).is_some_and(|silence| silence < self.patience());
        let leads = self.granted.waits_for(now, former) || self.majority() == 1 && speaks();
        // In another life, or without a lease, it leads no more.
        let is_over = self.granted.life(former) > self.term.life
            || self.reports.get(&former).is_some_and(|report| !report.leased);
        !self.leads() && (self.vacant || former == self.me || !leads || is_over)
    }

    /// A node that reaches so many others wants to lead.
    pub(super) fn asked_for_vote(
        &mut self,
        now: Instant,
        from: Member,
        (term, real): (Term, bool),
        reaches: u32,
        out: &mut Vec<Effect>,
    ) {
        if term <= self.term {
            // So that it stands for a later one.
            let knows = self.contacts.known_of(from);
            out.push(Effect::Send(from, Message::Answer { number: 0, life: 0, term: self.term, knows }));
            return;
        }
        // A node that reaches more would soon have to lead instead, if the last leader has not chosen.
        let chosen = self.successor == Some(from);
        let waited = self.leaderless.is_some_and(|since| now.since(since) >= BEST_FIRST);
        if self.lease_began && !waited && !chosen && self.reach(now) > reaches {
            return;
        }
        let may_vote = self.is_leaderless(now) || (self.term.leader == from && !self.leads());
        if self.by_other_rules
            || self.is_new(now)
            || self.voters_change(now)
            || now < self.bound_until
            || !may_vote
        {
            return;
        }
        if real {
            self.hear_term(term);
            self.vacant = true;
            self.bound_until = now + with_drift(PROMISE);
        }
        let report = self.report(now);
        out.push(Effect::Send(from, Message::Vote { term, real, report }));
    }

    /// How many others this node reaches, without the leader that is lost.
    fn reach(&self, now: Instant) -> u32 {
        let counts = |other: &Member| *other != self.term.leader && self.granted.waits_for(now, *other);
        self.others().filter(counts).count() as u32
    }

    /// A node's place among the voters; the first if it has no vote.
    fn place(&self, member: Member) -> usize {
        self.voters.iter().position(|voter| *voter == member).unwrap_or_default()
    }

    /// The former leader's neighbour stands first, the others a little later each.
    pub(super) fn stands_at(&self, since: Instant) -> Instant {
        let voters = self.voters.len().max(1);
        let behind = if self.term.number == 0 { 0 } else { self.place(self.term.leader) + 1 };
        let turn = (self.place(self.me) + voters - behind % voters) % voters;
        let turn = match self.successor {
            Some(successor) if successor == self.me => 0,
            Some(_) => turn + 1,
            None => turn,
        };
        (since + STAND_APART.times(turn as u64)).max(self.stand_not_before).max(self.bound_until)
    }

    pub(super) fn stand_if_leaderless(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.by_other_rules || !self.is_leaderless(now) {
            self.leaderless = None;
            return;
        }
        let since = *self.leaderless.get_or_insert(now);
        let standing = self
            .candidacy
            .as_ref()
            .is_some_and(|candidacy| now < self.stand_not_before && now.since(candidacy.since) < PROMISE);
        if standing
            || self.is_new(now)
            || self.voters_change(now)
            || !self.lease_began
            || now < self.stands_at(since)
        {
            return;
        }
        self.stand(now, false, out);
    }

    /// Asks for votes: first whether a majority would give them, so that a node that merely hears badly
    /// disturbs no other.
    fn stand(&mut self, now: Instant, real: bool, out: &mut Vec<Effect>) {
        let term = Term { number: self.term.number.saturating_add(1), leader: self.me, life: self.life };
        // Two that stand at the same time do not do so again.
        let apart = Duration(PROMISE.0 * self.place(self.me) as u64 / self.voters.len().max(1) as u64);
        // Others notice that the leader is lost some milliseconds later, and this question binds none.
        let soon = !real && self.leaderless.is_some_and(|since| now.since(since) < PROMISE);
        self.stand_not_before = now + if soon { ASK_AGAIN } else { PROMISE + apart };
        self.candidacy = Some(Candidacy { term, real, since: now, votes: BTreeMap::new() });
        out.push(Effect::SendAll(Message::Candidate { term, real, reaches: self.reach(now) }));
        self.count_votes(now, out);
    }

    pub(super) fn got_vote(
        &mut self,
        now: Instant,
        from: Member,
        (term, real): (Term, bool),
        report: Report,
        out: &mut Vec<Effect>,
    ) {
        if let Some(leader) = self.leader.as_mut().filter(|leader| real && leader.is_of(term)) {
            leader.reported(from, &report);
            return self.lead(now, out);
        }
        let Some(candidacy) = &mut self.candidacy else { return };
        if (candidacy.term, candidacy.real) == (term, real) && now.since(candidacy.since) < PROMISE {
            candidacy.votes.insert(from, report);
            self.count_votes(now, out);
        }
    }

    fn count_votes(&mut self, now: Instant, out: &mut Vec<Effect>) {
        let majority = self.majority();
        let enough = |candidacy: &Candidacy| candidacy.votes.len() + 1 >= majority;
        if self.candidacy.as_ref().is_none_or(|candidacy| !enough(candidacy) || candidacy.term <= self.term) {
            return;
        }
        let Some(Candidacy { term, real, votes, .. }) = self.candidacy.take() else { return };
        if !real {
            return self.stand(now, true, out);
        }
        self.hear_term(term);
        let mut leader = Leader::new(term);
        for (voter, report) in &votes {
            leader.reported(*voter, report);
        }
        // What they say now counts, not what their last heartbeats said.
        self.reports.extend(votes);
        self.offers_changed += 1;
        self.leader = Some(leader);
        self.lead(now, out);
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Candidacy {
    /// None if no vote counts for it any more.
    pub(super) fn shifted(mut self, shift: &Shift) -> Option<Self> {
        let counts = shift.is_within(PROMISE, self.since);
        shift.moment(&mut self.since);
        counts.then_some(self)
    }

    pub(super) fn renumber(&mut self, new: &mut Renumber<'_>) {
        for (member, report) in &mut self.votes {
            report.renumber(*member, self.term.leader, new);
        }
        self.term.renumber(new);
    }
}

#[cfg(test)]
mod tests {
    use super::super::timing::Timing;
    use super::super::{Config, Input, Plants};
    use super::*;

    #[test]
    fn a_term_beyond_counting_breaks_no_node() {
        let voters = [0, 1, 2].map(Member).into();
        let (me, timing) = (Member(0), Timing::NORMAL);
        let config = Config { me, voters, timing, life: 1, pairs: false, plants: Plants::default() };
        let mut node = Leases::new(config, Instant::START);
        let mut out = Vec::new();
        let last = Term { number: u64::MAX, leader: Member(1), life: u64::MAX };
        for tenth in 1..50 {
            let now = Instant(tenth * 100_000);
            node.handle(now, Input::Wake, &mut out);
            let term = if tenth == 15 { last } else { Term::default() };
            for number in 1..=tenth * 4 {
                let answer = Message::Answer { number, life: 1, knows: 0, term };
                node.handle(now, Input::Heard(Member(2), answer), &mut out);
            }
        }
        let stood = |effect: &Effect| matches!(effect, Effect::SendAll(Message::Candidate { term, .. }) if term.number == u64::MAX);
        assert!(out.iter().any(stood), "it stood for election all the same");
    }
}
