//! Leader election: a pre-vote, then a vote, among the voters whose grant to the last leader has expired.

use alloc::boxed::Box;
use alloc::vec::Vec;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::leader::Leader;
use super::message::{Message, Report, Term};
use super::relative::{Renumber, Shift};
use super::timing::{VOTE_VALIDITY, with_drift};
use super::{Effect, Leases, Member, Mode, Plant};

/// The delay between two nodes' turns to campaign: longer than a message takes.
const TURN: Duration = Duration::from_millis(50);
/// How soon a pre-vote is retried right after the leader was lost.
const PRE_VOTE_RETRY: Duration = Duration::from_millis(20);
/// For this long without a leader, a node refuses candidates that reach fewer nodes than it does.
const PREFER_CONNECTED: Duration = Duration::from_secs(1);
/// For this long the last leader also refuses candidates that are connected as well as it is.
const LAST_LEADER_WAITS: Duration = Duration::from_millis(250);

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Election {
    role: Role,
    /// The latest term known.
    term: Term,
    /// Whether that term has no leader, as far as this node knows.
    vacant: bool,
    /// The node that the last leader named as its successor.
    successor: Option<Member>,
    /// The last term whose leader resigned.
    resigned: Term,
    leaderless_since: Option<Instant>,
    /// Until then this node's last vote is binding: it neither votes nor campaigns.
    vote_expiry: Instant,
    /// The earliest time for this node's next campaign.
    retry_at: Instant,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Role {
    Follower,
    /// Has asked for votes. A campaign that has timed out or was overtaken by a later term stays until the next one
    /// replaces it, but can no longer be won.
    Candidate(Campaign),
    Leader(Box<Leader>),
}

/// One round of asking for votes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Campaign {
    term: Term,
    round: Round,
    /// Votes count until then.
    closes_at: Instant,
    /// The votes of other nodes, each with the voter's report.
    votes: SortedMap<Member, Report>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Round {
    /// Changes no voter's state, so a node with bad links cannot disturb a working cluster.
    PreVote,
    Vote,
}

impl Round {
    /// From the flag `real` of a message.
    pub(super) const fn from_flag(real: bool) -> Self {
        if real { Self::Vote } else { Self::PreVote }
    }
}

impl Leases {
    /// Whether this node is the leader.
    #[must_use]
    pub const fn leads(&self) -> bool {
        matches!(self.election.role, Role::Leader(_))
    }

    /// The leader, as far as this node knows.
    #[must_use]
    pub fn leader(&self) -> Option<Member> {
        let known = self.leads() || !self.election.vacant && self.term().number > 0;
        known.then_some(self.term().leader)
    }

    /// The latest term that this node knows.
    #[must_use]
    pub const fn term(&self) -> Term {
        self.election.term
    }

    /// Advances to a term, for example that of a stored node list, without assuming that it still has a leader.
    pub fn skip_to_term(&mut self, term: Term) {
        if term > self.term() {
            self.observe_term(term);
            self.election.vacate();
        }
    }

    /// Steps down, if this node is the leader, and notifies the others so that they elect a new one immediately.
    pub fn resign(&mut self, out: &mut Vec<Effect>) {
        if self.leads() {
            self.election.step_down();
            self.election.vacate();
            out.push(Effect::SendAll(Message::Resigned { term: self.term(), successor: None }));
        }
    }

    /// Steps down in favour of another node.
    pub(super) fn transfer_leadership(&mut self, successor: Member, out: &mut Vec<Effect>) {
        self.election.step_down();
        (self.election.vacant, self.election.successor) = (true, Some(successor));
        out.push(Effect::SendAll(Message::Resigned { term: self.term(), successor: Some(successor) }));
    }

    /// Adopts a term if it is later than the current one. A leader steps down.
    pub(super) fn observe_term(&mut self, term: Term) {
        if term > self.term() {
            self.election.step_down();
            (self.election.term, self.election.vacant, self.election.successor) = (term, false, None);
            self.holdings.reset_assignment_number();
            self.peers.clear_exclusions();
        }
    }

    /// Starts a pre-vote if there is no leader and it is this node's turn.
    pub(super) fn poll_election(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.external.is_active() || !self.is_leaderless(now) {
            self.election.leaderless_since = None;
            return;
        }
        let since = *self.election.leaderless_since.get_or_insert(now);
        let campaigning = now < self.election.retry_at
            && matches!(&self.election.role, Role::Candidate(campaign) if campaign.is_open(now));
        if campaigning
            || self.is_quarantined(now)
            || self.voters_are_changing(now)
            || !self.lease.is_held()
            || now < self.campaigns_at(since)
        {
            return;
        }
        self.campaign(now, Round::PreVote, out);
    }

    /// The turns to campaign begin no earlier than `until`.
    pub(super) fn postpone_campaign(&mut self, until: Instant) {
        self.election.retry_at = self.campaigns_at(until);
    }

    /// A leader is at work, so the back-off of its election must not delay the next one.
    pub(super) fn end_campaign_backoff(&mut self, now: Instant) {
        let usual = now + self.timing.lengthened(VOTE_VALIDITY).times(2);
        self.election.retry_at = self.election.retry_at.min(usual);
    }

    /// This node's turn to campaign, if it is still ahead.
    pub(super) fn campaign_deadline(&self) -> Option<Instant> {
        let at = self.campaigns_at(self.election.leaderless_since.filter(|_| self.lease.is_held())?);
        (at > self.heartbeats.sent_at()).then_some(at)
    }

    /// For the leader its next round; for a follower the expiry of its grant to the leader.
    pub(super) fn leader_deadline(&self) -> Option<Instant> {
        if let Some(leader) = self.election.as_leader() {
            return Some(leader.due());
        }
        let expiry = match self.partner() {
            Some(_) => Some(self.apart_at()),
            None => self.grants.expiry(self.term().leader).filter(|_| self.mode() == Mode::Majority),
        };
        expiry.filter(|_| self.election.leaderless_since.is_none() && !self.external.is_active())
    }

    /// A candidate that reaches `reaches` other nodes asks for a vote or a pre-vote.
    #[inline(never)]
    pub(super) fn on_vote_request(
        &mut self,
        now: Instant,
        from: Member,
        (term, round): (Term, Round),
        reaches: u32,
        out: &mut Vec<Effect>,
    ) {
        if term <= self.term() {
            // Send the current term, so that the candidate tries a later one.
            return self.reply(from, 0, 0, out);
        }
        let is_supposed_leader = from == self.term().leader && !self.is_leaderless(now);
        if is_supposed_leader && !self.plants.has(Plant::CandidateCountsAsLeader) {
            // A leader does not campaign: it has lost the election of that term, or its resignation was lost. It still
            // gets the first try.
            self.election.vacate();
            self.postpone_campaign(now + self.timing.lengthened(VOTE_VALIDITY));
        }
        // A poorly connected leader would soon have to hand over, unless the last leader chose it.
        let chosen = self.election.successor == Some(from);
        let waited = self.election.leaderless_since.is_some_and(|since| now.since(since) >= PREFER_CONNECTED);
        if self.lease.is_held() && !waited && !chosen && self.reach_required(now) > reaches {
            return;
        }
        if self.external.is_active()
            || self.is_quarantined(now)
            || self.voters_are_changing(now)
            || now < self.election.vote_expiry
            || !is_supposed_leader && !self.is_leaderless(now)
        {
            return;
        }
        if round == Round::Vote {
            self.observe_term(term);
            self.election.vacate();
            self.election.vote_expiry = now + with_drift(self.timing.lengthened(VOTE_VALIDITY));
        }
        let report = self.report(now);
        out.push(Effect::Send(from, Message::Vote { term, real: round == Round::Vote, report }));
    }

    #[inline(never)]
    pub(super) fn on_vote(
        &mut self,
        now: Instant,
        from: Member,
        (term, round): (Term, Round),
        report: Report,
        out: &mut Vec<Effect>,
    ) {
        // A repeated campaign can reuse its term, so a vote may be of any age. A voter that has restarted since has
        // forgotten it, and may have accepted addresses from the former leader.
        if report.life < self.grants.incarnation(from) {
            return;
        }
        match &mut self.election.role {
            // A vote beyond the quorum still delivers the voter's report.
            Role::Leader(leader) if round == Round::Vote && leader.leads_term(term) => {
                leader.record_report(from, &report);
                self.lead(now, out);
            }
            Role::Candidate(campaign)
                if (campaign.term, campaign.round) == (term, round) && campaign.is_open(now) =>
            {
                campaign.votes.insert(from, report);
                self.count_votes(now, out);
            }
            Role::Follower | Role::Candidate(_) | Role::Leader(_) => {}
        }
    }

    /// Whether the last leader has resigned, restarted, lost its lease or outlived this node's grant.
    fn is_leaderless(&self, now: Instant) -> bool {
        if self.leads() {
            return false;
        }
        let last = self.term().leader;
        // Under the two-node rule a node elects itself, so a missing grant is not enough.
        let is_sending = || match self.partner() {
            Some(partner) => partner == last && now < self.apart_at(),
            None => self.silence(now, last).is_some_and(|silence| silence < self.peer_timeout()),
        };
        let is_alive = self.grants.is_active(now, last) || self.mode().is_quorum_alone() && is_sending();
        let lost_lease = self.grants.incarnation(last) > self.term().life
            || self.report_of(last).is_some_and(|report| !report.leased);
        self.election.vacant || last == self.me || !is_alive || lost_lease
    }

    /// How many other nodes this node reaches, not counting the last leader.
    fn reach(&self, now: Instant) -> u32 {
        let counts = |other: &Member| *other != self.term().leader && self.grants.is_active(now, *other);
        self.others().filter(counts).count() as u32
    }

    /// How many nodes a candidate must reach to get this node's vote. No candidate counts the last leader, so that one
    /// refuses them all at first, which gives nodes time to return after a stall. But a bare majority needs its vote.
    fn reach_required(&self, now: Instant) -> u32 {
        let has_led = self.term().number > 0 && self.term().leader == self.me;
        let wait = self.timing.lengthened(LAST_LEADER_WAITS);
        let has_waited = self.election.leaderless_since.is_some_and(|since| now.since(since) >= wait);
        let reach = self.reach(now);
        let is_needed = reach as usize + 1 == self.voters.quorum();
        reach.saturating_sub(u32::from(has_led && has_waited && is_needed))
    }

    /// A node's index among the voters; 0 if it has no vote.
    fn rank(&self, member: Member) -> usize {
        self.voters().iter().position(|voter| *voter == member).unwrap_or_default()
    }

    /// This node's turn. A named successor goes first, then the voters in order, starting after the last leader.
    fn campaigns_at(&self, leaderless_since: Instant) -> Instant {
        let Election { term, successor, retry_at, vote_expiry, .. } = self.election;
        let voters = self.voters().len().max(1);
        let first = if term.number == 0 { 0 } else { self.rank(term.leader) + 1 };
        let turn = (self.rank(self.me) + voters - first % voters) % voters;
        // After a death notice the next live voter goes first: nothing else is being waited for.
        let turn = if self.grants.is_dead(term.leader) {
            let earlier = self.voters().iter().cycle().skip(first).take(turn);
            earlier.filter(|voter| self.grants.is_active(leaderless_since, **voter)).count()
        } else {
            turn
        };
        let turn = match successor {
            Some(successor) if successor == self.me => 0,
            Some(_) => turn + 1,
            None => turn,
        };
        (leaderless_since + self.timing.scaled(TURN).times(turn as u64)).max(retry_at).max(vote_expiry)
    }

    fn campaign(&mut self, now: Instant, round: Round, out: &mut Vec<Effect>) {
        assert!(!self.leads(), "a leader does not campaign");
        let term =
            Term { number: self.term().number.saturating_add(1), leader: self.me, life: self.incarnation };
        // Two candidates that collided retry at different times.
        let validity = self.timing.lengthened(VOTE_VALIDITY);
        let stagger = Duration(validity.0 * self.rank(self.me) as u64 / self.voters().len().max(1) as u64);
        // Other nodes notice the leader's loss a few milliseconds later, and a pre-vote binds nobody.
        let just_lost = self.election.leaderless_since.is_some_and(|since| now.since(since) < VOTE_VALIDITY);
        let length = validity.times(self.campaign_length());
        let retry = if round == Round::PreVote && just_lost {
            self.timing.shortened(PRE_VOTE_RETRY)
        } else {
            let lasts =
                self.election.leaderless_since.is_some_and(|since| now.since(since) >= PREFER_CONNECTED);
            // A repeated pre-vote has the same term, so late answers to the last one count for it.
            let wait = if round == Round::Vote { length } else { validity };
            wait + stagger + validity.times(self.campaigns_to_skip(now, lasts))
        };
        self.election.retry_at = now + retry;
        self.election.role =
            Role::Candidate(Campaign { term, round, closes_at: now + length, votes: SortedMap::new() });
        let real = round == Round::Vote;
        out.push(Effect::SendAll(Message::Candidate { term, real, reaches: self.reach(now) }));
        self.count_votes(now, out);
    }

    fn count_votes(&mut self, now: Instant, out: &mut Vec<Effect>) {
        let Role::Candidate(campaign) = &mut self.election.role else { return };
        // One voter's heartbeat may bring the candidate its own term before another's vote arrives.
        let is_echo = (campaign.term, campaign.round) == (self.election.term, Round::Vote)
            && !self.plants.has(Plant::CandidateCountsAsLeader);
        let is_overtaken = campaign.term <= self.election.term && !is_echo;
        if campaign.votes.len() + 1 < self.voters.quorum() || is_overtaken {
            return;
        }
        if campaign.round == Round::PreVote {
            return self.campaign(now, Round::Vote, out);
        }
        let (term, votes) = (campaign.term, core::mem::take(&mut campaign.votes));
        assert_eq!((term.leader, term.life), (self.me, self.incarnation), "a node wins only its own term");
        self.observe_term(term);
        let mut leader = Leader::new(term, self.lapses.can_be_undone());
        for (voter, report) in votes {
            leader.record_report(voter, &report);
            // It is newer than the voter's last heartbeat.
            self.peers.set_report(voter, report);
        }
        self.offers_changed += 1;
        self.election.role = Role::Leader(Box::new(leader));
        self.lead(now, out);
    }
}

impl Election {
    pub(super) fn new() -> Self {
        Self {
            role: Role::Follower,
            term: Term::default(),
            vacant: true,
            successor: None,
            resigned: Term::default(),
            leaderless_since: None,
            vote_expiry: Instant::START,
            retry_at: Instant::START,
        }
    }

    pub(super) fn as_leader(&self) -> Option<&Leader> {
        if let Role::Leader(leader) = &self.role { Some(leader) } else { None }
    }

    pub(super) fn as_leader_mut(&mut self) -> Option<&mut Leader> {
        if let Role::Leader(leader) = &mut self.role { Some(leader) } else { None }
    }

    /// The term that this node leads or campaigns for; `None` for a follower.
    pub(super) const fn own_term(&self) -> Option<Term> {
        match &self.role {
            Role::Follower => None,
            Role::Candidate(campaign) => Some(campaign.term),
            Role::Leader(_) => Some(self.term),
        }
    }

    pub(super) fn become_follower(&mut self) {
        self.role = Role::Follower;
    }

    /// A leader becomes a follower. A candidate stays one: its term may still be the later one.
    pub(super) fn step_down(&mut self) {
        if matches!(self.role, Role::Leader(_)) {
            self.become_follower();
        }
    }

    /// The current term has no leader.
    pub(super) const fn vacate(&mut self) {
        self.vacant = true;
    }

    /// The current term's leader has sent an assignment. One that was in flight when it resigned proves nothing.
    pub(super) fn leader_is_active(&mut self) {
        self.vacant = self.resigned == self.term;
    }

    pub(super) fn on_resignation(&mut self, term: Term, successor: Option<Member>) {
        if term == self.term {
            (self.vacant, self.successor, self.resigned) = (true, successor, term);
        }
    }

    /// The voters have changed: votes and expiry confirmations collected so far no longer count.
    pub(super) fn discard_tallies(&mut self) {
        match &mut self.role {
            Role::Follower => {}
            Role::Candidate(_) => self.become_follower(),
            Role::Leader(leader) => leader.discard_queries(),
        }
    }

    /// Node numbers have changed their meaning, and with them all terms.
    pub(super) fn forget_terms(&mut self) {
        assert!(self.own_term().is_none(), "only a follower forgets its term");
        (self.term, self.resigned, self.vacant, self.successor) =
            (Term::default(), Term::default(), true, None);
    }
}

impl Campaign {
    /// Whether votes still count.
    fn is_open(&self, now: Instant) -> bool {
        now < self.closes_at
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Election {
    pub(super) fn shift(&mut self, shift: &Shift, last_heartbeat: Instant) {
        // A turn that had passed by the last heartbeat sets no deadline any more.
        for at in [&mut self.vote_expiry, &mut self.retry_at] {
            if *at <= last_heartbeat {
                *at = Instant::START;
            } else {
                shift.moment(at);
            }
        }
        self.leaderless_since.iter_mut().for_each(|at| shift.moment(at));
        match &mut self.role {
            Role::Candidate(campaign) if campaign.is_open(shift.now) => {
                shift.moment(&mut campaign.closes_at);
            }
            Role::Follower | Role::Candidate(_) => self.become_follower(),
            Role::Leader(leader) => leader.shift(shift),
        }
    }

    pub(super) fn renumber(&mut self, me: Member, new: &mut Renumber<'_>) {
        self.term.renumber(new);
        self.resigned.renumber(new);
        match &mut self.role {
            Role::Follower => {}
            Role::Candidate(campaign) => {
                for (member, report) in &mut campaign.votes {
                    report.renumber(*member, campaign.term.leader, new);
                }
                campaign.term.renumber(new);
            }
            Role::Leader(leader) => leader.renumber(me, new),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::timing::Timing;
    use super::super::{Config, Input, Plants};
    use super::*;

    fn one_of_three(me: Member, life: u64) -> Leases {
        let (voters, timing) = ([0, 1, 2].map(Member).into(), Timing::NORMAL);
        let config = Config { me, voters, timing, life, pairs: false, plants: Plants::default() };
        Leases::new(config, Instant::START)
    }

    #[test]
    fn a_vote_from_before_the_voters_restart_does_not_count() {
        let (now, voter, out) = (Instant(2_000_000), Member(1), &mut Vec::new());
        let mut node = one_of_three(Member(0), 1);
        node.grants.request(now, voter, (2, 1), Timing::NORMAL.requested(), true);
        node.campaign(now, Round::Vote, out);
        let term = node.election.own_term().unwrap();
        for (life, wins) in [(1, false), (2, true)] {
            node.on_vote(now, voter, (term, Round::Vote), one_of_three(voter, life).report(now), out);
            assert_eq!(node.term() == term, wins, "a vote of incarnation {life}");
        }
    }

    #[test]
    fn the_highest_term_does_not_overflow() {
        let mut node = one_of_three(Member(0), 1);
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
        let campaigned = |effect: &Effect| matches!(effect, Effect::SendAll(Message::Candidate { term, .. }) if term.number == u64::MAX);
        assert!(out.iter().any(campaigned), "the node still campaigned");
    }
}
