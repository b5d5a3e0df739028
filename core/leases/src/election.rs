//! Leader election.
//!
//! A *term* is one leader's period in office. It names its leader, so two leaders never share one. A node adopts any later
//! term that it learns of, steps down if it leads, and accepts nothing from earlier terms. A node *reaches* another while
//! its grant to that node has not expired, and it is *leaderless* once it has lost the last leader.
//!
//! 1. Leaderless lease holders take *turns* to campaign, beginning after the last leader, so that they rarely collide.
//! 2. A candidate first asks for *pre-votes*, which bind nobody. With a quorum of those it asks for *votes*, and with a quorum
//!    of votes it leads the new term.
//! 3. A node votes only if it is leaderless too, and its last vote has expired. Votes are not stored: a node that restarts
//!    does not vote during its start-up silence. At first, a node also refuses candidates that reach fewer nodes than it does.
//!
//! Winning an election frees no address. A voter adopts the new term before it sends its report with the vote, so it accepts
//! no assignment of an earlier leader that the report does not show. The new [`Leader`] moves nothing until it has such a
//! report from every voter, or has established that the voter's lease has expired.
//!
//! # Context
//!
//! This file owns [`Election`]. `lib.rs` calls `poll_election` with its timers, and `dispatch.rs` passes in the messages. This
//! file uses:
//!
//! - `grants` (`grants.rs`): the grants that this node has given, with each peer's latest *incarnation*, the number that
//!   a node increases whenever it starts or loses its lease. `is_dead` says that the peer's daemon is known to have died.
//! - `lease.is_held()`: whether a quorum grants this node's own heartbeats.
//! - `timing` (`timing.rs`): `shortened` scales a delay down for short leases, `lengthened` up for long ones, and
//!   `scaled` does both. None changes it with the normal timing, where `VOTE_VALIDITY` is 100 ms.
//! - `external.is_active()`: whether CTDB's own mechanism places the addresses, so that there is no leader.
//! - `partner()` and `apart_at()` (`admission.rs`): the other node of a *pair*, in which either is a quorum, and when it
//!   counts as lost. `partner()` is `None` in a pair without admission, which uses `peer_timeout()` instead.
//! - `Report`: a node's description of itself, with its incarnation, its addresses and whether it has a lease.
//! - `poll_leader` (`leading.rs`): runs a round of the leader, which sends its assignments.
//!
//! A condition `plants.has(…)` is a deliberate bug for the tests. It is always false in a daemon.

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
/// For this long the last leader of a bare majority refuses candidates that are connected as well as it is. If it reaches more
/// nodes than that, it refuses them for all of `PREFER_CONNECTED`. See `reach_required`.
const LAST_LEADER_WAITS: Duration = Duration::from_millis(250);

/// A node's role, and what it knows of the leader.
///
/// `vacant` is what this node was told or has decided. `Leases::is_leaderless` adds the signs that the leader is gone,
/// and `poll_election` records in `leaderless_since` when that became true.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Election {
    role: Role,
    /// The latest term that this node knows. Its number is 0 until there was an election: see `last_leader`.
    term: Term,
    /// Whether that term has no leader, as far as this node knows.
    ///
    /// A vote sets it, since the candidate may lose. An assignment of the leader clears it, and so does hearing of a
    /// later term.
    vacant: bool,
    /// The node that the last leader named as its successor.
    successor: Option<Member>,
    /// The last term whose leader resigned. A late assignment of that term does not clear `vacant`.
    resigned: Term,
    /// When this node noticed that it has no leader; `None` while it has one.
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
    /// The node has asked for votes. A campaign that has timed out or was overtaken by a later term stays until the next
    /// one replaces it, but can no longer be won.
    Candidate(Campaign),
    Leader(Box<Leader>),
}

/// One request to all voters for their votes or pre-votes, with the replies so far.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Campaign {
    /// The term that the candidate would lead.
    term: Term,
    round: Round,
    /// Votes count until then.
    closes_at: Instant,
    /// The votes of other nodes, each with the voter's report.
    votes: SortedMap<Member, Report>,
}

impl Campaign {
    /// Whether votes still count.
    fn is_open(&self, now: Instant) -> bool {
        now < self.closes_at
    }
}

/// The two rounds that a candidate has to win.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Round {
    /// Changes no voter's state, so a node with bad links cannot disturb a working cluster.
    PreVote,
    /// Each voter adopts the candidate's term, and gives no other vote until this one has expired.
    Vote,
}

/// What a candidate asks for, and what a vote answers: one round of the election for one term.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ballot {
    pub(super) term: Term,
    pub(super) round: Round,
}

impl Round {
    /// The round that the flag in a vote or in a request for one stands for.
    pub(super) const fn from_flag(is_binding: bool) -> Self {
        if is_binding { Self::Vote } else { Self::PreVote }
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

    /// The leader's state, if this node leads.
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

    /// The node that the latest term names, whether or not it still leads; `None` before the first term.
    fn last_leader(&self) -> Option<Member> {
        (self.term.number > 0).then_some(self.term.leader)
    }

    /// Whether this node has a campaign that is still open, and not yet due to be repeated.
    fn awaits_votes(&self, now: Instant) -> bool {
        now < self.retry_at && matches!(&self.role, Role::Candidate(campaign) if campaign.is_open(now))
    }

    fn has_been_leaderless_for(&self, now: Instant, span: Duration) -> bool {
        self.leaderless_since.is_some_and(|since| now.since(since) >= span)
    }

    /// Ends this node's leadership or campaign.
    pub(super) fn become_follower(&mut self) {
        self.role = Role::Follower;
    }

    /// Makes a leader a follower. A candidate stays one, because its term may still be the later one.
    pub(super) fn step_down(&mut self) {
        if matches!(self.role, Role::Leader(_)) {
            self.become_follower();
        }
    }

    /// Records that the current term has no leader.
    pub(super) const fn vacate(&mut self) {
        self.vacant = true;
    }

    /// Records that the current term's leader has sent an assignment, which shows that it has won its election.
    pub(super) fn record_leader_activity(&mut self) {
        // An assignment that was in flight when the leader resigned proves nothing.
        let has_resigned = self.resigned == self.term;
        self.vacant = has_resigned;
    }

    /// Handles the resignation of the leader of `term`.
    pub(super) fn on_resignation(&mut self, term: Term, successor: Option<Member>) {
        if term == self.term {
            self.vacant = true;
            self.successor = successor;
            self.resigned = term;
        }
    }

    /// Discards the votes and expiry confirmations collected so far. They may not be a majority of a new set of voters.
    pub(super) fn discard_tallies(&mut self) {
        match &mut self.role {
            Role::Follower => {}
            Role::Candidate(_) => self.become_follower(),
            Role::Leader(leader) => leader.discard_queries(),
        }
    }

    /// Forgets all terms, because the node numbers in them now stand for other nodes.
    pub(super) fn forget_terms(&mut self) {
        assert!(self.own_term().is_none(), "only a follower forgets its term");

        self.term = Term::default();
        self.resigned = Term::default();
        self.vacant = true;
        self.successor = None;
    }
}

/// Terms and their leaders.
impl Leases {
    /// Whether this node is the leader.
    #[must_use]
    pub const fn leads(&self) -> bool {
        matches!(self.election.role, Role::Leader(_))
    }

    /// The leader, as far as this node knows.
    #[must_use]
    pub fn leader(&self) -> Option<Member> {
        if self.leads() {
            Some(self.term().leader)
        } else if self.election.vacant {
            None
        } else {
            self.election.last_leader()
        }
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

    /// Steps down in favour of another node. The successor gets the first turn, but still has to win the election.
    pub(super) fn transfer_leadership(&mut self, successor: Member, out: &mut Vec<Effect>) {
        self.election.step_down();
        self.election.vacate();
        self.election.successor = Some(successor);
        out.push(Effect::SendAll(Message::Resigned { term: self.term(), successor: Some(successor) }));
    }

    /// Adopts a term if it is later than the current one. A leader steps down.
    pub(super) fn observe_term(&mut self, term: Term) {
        if term <= self.term() {
            return;
        }

        self.election.step_down();
        self.election.term = term;
        self.election.vacant = false;
        self.election.successor = None;

        // Each leader numbers its own assignments, and decides on its own exclusions.
        self.holdings.reset_assignment_number();
        self.peers.clear_exclusions();
    }

    /// When the leader's next round is due, or when a follower will have lost its leader unless it hears from it.
    pub(super) fn leader_deadline(&self) -> Option<Instant> {
        if let Some(leader) = self.election.as_leader() {
            return Some(leader.due());
        }
        if self.election.leaderless_since.is_some() || self.external.is_active() {
            return None;
        }

        // These are the times at which `is_in_contact_with_leader` turns false. A pair without admission sets no timer for that.
        if self.partner().is_some() {
            Some(self.apart_at())
        } else if self.mode() == Mode::Majority {
            self.grants.expiry(self.term().leader)
        } else {
            None
        }
    }

    /// Whether the last leader has resigned, restarted or lost its lease, or this node has lost contact with it.
    fn is_leaderless(&self, now: Instant) -> bool {
        if self.leads() {
            return false;
        }

        // A term that names this node, although it does not lead, has no leader either.
        let last_leader = self.term().leader;
        if self.election.vacant || last_leader == self.me {
            return true;
        }

        let has_new_incarnation =
            self.grants.latest_granted(last_leader).incarnation > self.term().incarnation;
        let has_no_lease = self.report_of(last_leader).is_some_and(|report| !report.leased);
        has_new_incarnation || has_no_lease || !self.is_in_contact_with_leader(now)
    }

    /// Whether the leader of the latest term still shows signs of life.
    fn is_in_contact_with_leader(&self, now: Instant) -> bool {
        let leader = self.term().leader;
        if self.grants.is_active(now, leader) {
            return true;
        }
        if !self.mode().is_quorum_alone() {
            return false;
        }

        // In a pair a node elects itself, so a missing grant is not enough: the leader must be silent.
        match self.partner() {
            Some(partner) => partner == leader && now < self.apart_at(),
            None => self.time_since_contact(now, leader).is_some_and(|silence| silence < self.peer_timeout()),
        }
    }

    /// How long a vote is valid with this node's timing.
    fn vote_validity(&self) -> Duration {
        self.timing.lengthened(VOTE_VALIDITY)
    }

    /// Whether this node may vote or campaign at all.
    fn takes_part_in_elections(&self, now: Instant) -> bool {
        // Under external placement no leader assigns addresses. A node is *quarantined* mainly just after its start, when
        // it has forgotten its last vote. And while the voters change, a removed voter may still have a lease that a new
        // leader would not know of.
        !self.external.is_active() && !self.is_quarantined(now) && !self.voters_are_changing(now)
    }
}

/// The candidate's side.
impl Leases {
    /// Starts a pre-vote if there is no leader and it is this node's turn.
    pub(super) fn poll_election(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.external.is_active() || !self.is_leaderless(now) {
            self.election.leaderless_since = None;
            return;
        }
        let leaderless_since = *self.election.leaderless_since.get_or_insert(now);

        let may_campaign =
            !self.election.awaits_votes(now) && self.takes_part_in_elections(now) && self.lease.is_held();
        if may_campaign && now >= self.campaigns_at(leaderless_since) {
            self.campaign(now, Round::PreVote, out);
        }
    }

    /// Lets the turns to campaign begin no earlier than `until`.
    pub(super) fn postpone_campaign(&mut self, until: Instant) {
        self.election.retry_at = self.campaigns_at(until);
    }

    /// Ends the back-off of the last election once its leader is at work, so that it does not delay the next one.
    pub(super) fn end_campaign_backoff(&mut self, now: Instant) {
        // Without a back-off, a retry follows after one validity plus a stagger of less than another.
        let usual_retry = now + self.vote_validity().times(2);
        self.election.retry_at = self.election.retry_at.min(usual_retry);
    }

    /// When this node has to wake up for its turn to campaign; `None` if it needs no timer for that.
    pub(super) fn campaign_deadline(&self) -> Option<Instant> {
        let leaderless_since = self.election.leaderless_since?;
        if !self.lease.is_held() {
            return None;
        }

        // The node polls the election with each heartbeat. If its turn had come by the last one, something else keeps it
        // from campaigning, and a deadline in the past would make the timer spin.
        let turn = self.campaigns_at(leaderless_since);
        (turn > self.heartbeats.sent_at()).then_some(turn)
    }

    /// The earliest time at which this node may campaign, if the turns begin at `start`.
    fn campaigns_at(&self, start: Instant) -> Instant {
        let turn = start + self.timing.scaled(TURN).times(self.turns_to_wait(start) as u64);
        turn.max(self.election.retry_at).max(self.election.vote_expiry)
    }

    /// How many nodes may campaign before this one: a named successor, then the voters in order after the last leader.
    fn turns_to_wait(&self, start: Instant) -> usize {
        let term = self.term();
        let count = self.voters().len().max(1);

        // `ahead` is the distance from the voter with the first turn to this node, around the list.
        let first = self.election.last_leader().map_or(0, |leader| self.voter_index(leader) + 1);
        let mut ahead = (self.voter_index(self.me) + count - first % count) % count;

        // After a death notice only the election delays the failover, so voters that are not live lose their turn.
        if self.grants.is_dead(term.leader) {
            let earlier_voters = self.voters().iter().cycle().skip(first).take(ahead);
            ahead = earlier_voters.filter(|voter| self.grants.is_active(start, **voter)).count();
        }

        match self.election.successor {
            Some(successor) if successor == self.me => 0,
            Some(_) => ahead + 1,
            None => ahead,
        }
    }

    /// A node's index among the voters; 0 if it has no vote.
    fn voter_index(&self, member: Member) -> usize {
        self.voters().iter().position(|voter| *voter == member).unwrap_or_default()
    }

    /// Asks all voters for their votes or pre-votes for the next term.
    fn campaign(&mut self, now: Instant, round: Round, out: &mut Vec<Effect>) {
        assert!(!self.leads(), "a leader does not campaign");

        let number = self.term().number.saturating_add(1);
        let term = Term { number, leader: self.me, incarnation: self.incarnation };

        // A campaign stays open for one validity of a vote, or for several while the network is congested.
        let validities = self.campaign_length();
        let length = self.vote_validity().times(validities);
        self.election.retry_at = now + self.campaign_retry_delay(now, round, length);
        self.election.role =
            Role::Candidate(Campaign { term, round, closes_at: now + length, votes: SortedMap::new() });

        let is_binding = round == Round::Vote;
        out.push(Effect::SendAll(Message::Candidate { term, is_binding, reaches: self.reach(now) }));

        // Where a single node is a quorum, its own vote is enough.
        self.count_votes(now, out);
    }

    /// How long after the start of a campaign of this `length` the node tries again.
    fn campaign_retry_delay(&self, now: Instant, round: Round, length: Duration) -> Duration {
        // Other nodes notice the leader's loss a few milliseconds later, and a pre-vote binds nobody, so a quick retry pays.
        let has_just_lost_leader =
            self.election.leaderless_since.is_some_and(|since| now.since(since) < VOTE_VALIDITY);
        if round == Round::PreVote && has_just_lost_leader {
            return self.timing.shortened(PRE_VOTE_RETRY);
        }

        // A repeated pre-vote has the same term, so late replies to this one count for it, and it need not wait for them.
        let validity = self.vote_validity();
        let wait = match round {
            Round::PreVote => validity,
            Round::Vote => length,
        };

        // Two candidates that collided retry at different times.
        let voters = self.voters().len().max(1) as u64;
        let stagger = Duration(validity.0 * self.voter_index(self.me) as u64 / voters);

        // Under load, a node leaves time for the campaigns of the voters before it (`backoff.rs`). Usually it skips nothing.
        let is_long_leaderless = self.election.has_been_leaderless_for(now, PREFER_CONNECTED);
        let validities_to_skip = self.campaigns_to_skip(now, is_long_leaderless);
        let backoff = validity.times(validities_to_skip);

        wait + stagger + backoff
    }

    /// Handles a vote or a pre-vote, which carries the voter's report.
    #[inline(never)]
    pub(super) fn on_vote(
        &mut self,
        now: Instant,
        from: Member,
        ballot: Ballot,
        report: Report,
        out: &mut Vec<Effect>,
    ) {
        let Ballot { term, round } = ballot;

        // A repeated campaign can reuse its term, so a vote may be of any age. A voter that has restarted since has
        // forgotten it, and may have accepted addresses from the former leader.
        if report.incarnation < self.grants.latest_granted(from).incarnation {
            return;
        }

        match &mut self.election.role {
            // A vote beyond the quorum still delivers the voter's report, which the leader is waiting for.
            Role::Leader(leader) if round == Round::Vote && leader.leads_term(term) => {
                leader.record_report(from, &report);
                self.poll_leader(now, out);
            }
            Role::Candidate(campaign)
                if campaign.term == term && campaign.round == round && campaign.is_open(now) =>
            {
                campaign.votes.insert(from, report);
                self.count_votes(now, out);
            }
            Role::Follower | Role::Candidate(_) | Role::Leader(_) => {}
        }
    }

    /// If the campaign has a quorum, goes on from the pre-vote to the vote, or from the vote to leading.
    fn count_votes(&mut self, now: Instant, out: &mut Vec<Effect>) {
        let Role::Candidate(campaign) = &mut self.election.role else { return };

        // A campaign is lost once the node knows a term that is at least as late. Its own term is the exception: one
        // voter's heartbeat may bring that back before another's vote arrives.
        let is_own_term_echoed = campaign.term == self.election.term
            && campaign.round == Round::Vote
            && !self.plants.has(Plant::CandidateCountsAsLeader);
        let is_overtaken = campaign.term <= self.election.term && !is_own_term_echoed;

        // The candidate votes for itself.
        let has_quorum = campaign.votes.len() + 1 >= self.voters.quorum();
        if is_overtaken || !has_quorum {
            return;
        }

        match campaign.round {
            Round::PreVote => self.campaign(now, Round::Vote, out),
            Round::Vote => {
                let term = campaign.term;
                let votes = core::mem::take(&mut campaign.votes);
                self.become_leader(now, term, votes, out);
            }
        }
    }

    /// Begins to lead `term`, knowing only the reports that came with the votes.
    fn become_leader(
        &mut self,
        now: Instant,
        term: Term,
        votes: SortedMap<Member, Report>,
        out: &mut Vec<Effect>,
    ) {
        assert_eq!(term.leader, self.me, "a node wins only its own term");
        assert_eq!(term.incarnation, self.incarnation, "a node wins only a term of its current incarnation");
        // This comes before the new role, because adopting a term makes a leader step down.
        self.observe_term(term);

        // The leader has to allow for nodes that keep their addresses, silenced, after their lease has ended (`lapse.rs`).
        let nodes_may_keep_addresses = self.lapses.can_be_undone();
        let mut leader = Leader::new(term, nodes_may_keep_addresses);
        for (voter, report) in votes {
            leader.record_report(voter, &report);
            // The report in a vote is newer than that of the voter's last heartbeat.
            self.peers.set_report(voter, report);
        }
        self.election.role = Role::Leader(Box::new(leader));

        // The caller computes the first placement when this counter changes.
        self.offers_changed += 1;
        self.poll_leader(now, out);
    }
}

/// The voter's side.
impl Leases {
    /// Handles a candidate's request for a vote or a pre-vote. The candidate reaches `candidate_reach` other nodes.
    #[inline(never)]
    pub(super) fn on_vote_request(
        &mut self,
        now: Instant,
        from: Member,
        ballot: Ballot,
        candidate_reach: u32,
        out: &mut Vec<Effect>,
    ) {
        let Ballot { term, round } = ballot;

        if term <= self.term() {
            // The candidate's term is outdated. No message refuses a vote, but the candidate adopts the term in this reply, so
            // that its next campaign is for a later one.
            self.send_term_and_digest(from, out);
            return;
        }

        let is_supposed_leader = from == self.term().leader && !self.is_leaderless(now);
        if is_supposed_leader && !self.plants.has(Plant::CandidateCountsAsLeader) {
            // A leader does not campaign: it has lost the election of that term, or its resignation was lost. It still
            // gets the first try.
            self.election.vacate();
            self.postpone_campaign(now + self.vote_validity());
        }

        // A node stays with a working leader, so that a candidate with a bad link to that leader cannot depose it.
        let has_other_leader = !is_supposed_leader && !self.is_leaderless(now);
        let is_bound_by_last_vote = now < self.election.vote_expiry;
        if has_other_leader
            || is_bound_by_last_vote
            || !self.takes_part_in_elections(now)
            || self.waits_for_better_candidate(now, from, candidate_reach)
        {
            return;
        }

        // The node adopts the term before it reports, so no earlier leader can assign it an address that the report lacks.
        let is_binding = round == Round::Vote;
        if is_binding {
            // `observe_term` assumes that a term has a leader, but this candidate has not won yet.
            self.observe_term(term);
            self.election.vacate();
            // The vote binds for longer than a usual campaign stays open, even if the clocks drift.
            self.election.vote_expiry = now + with_drift(self.vote_validity());
        }

        let report = self.report(now);
        out.push(Effect::Send(from, Message::Vote { term, is_binding, report }));
    }

    /// Whether this node refuses a candidate for being poorly connected. Such a leader would soon have to hand over.
    fn waits_for_better_candidate(&self, now: Instant, candidate: Member, candidate_reach: u32) -> bool {
        // Without a lease this node is no alternative, and after a while any leader is better than none.
        let is_named_successor = self.election.successor == Some(candidate);
        let is_long_leaderless = self.election.has_been_leaderless_for(now, PREFER_CONNECTED);
        if is_named_successor || is_long_leaderless || !self.lease.is_held() {
            return false;
        }

        candidate_reach < self.reach_required(now)
    }

    /// How many other nodes this node reaches, not counting the last leader.
    fn reach(&self, now: Instant) -> u32 {
        let last_leader = self.term().leader;
        let reached =
            self.others().filter(|other| *other != last_leader && self.grants.is_active(now, *other));
        reached.count() as u32
    }

    /// How many nodes a candidate must reach to get this node's vote: usually as many as this node does. The caller asks only
    /// during the first `PREFER_CONNECTED` without a leader.
    fn reach_required(&self, now: Instant) -> u32 {
        let own_reach = self.reach(now);

        // `reach` omits the last leader. So with all links up, that node counts one more than any other: 2 against 1 in a
        // cluster of three. It therefore refuses all candidates, which gives nodes time to return after a stall. The others
        // can usually elect one without it. They cannot in a *bare majority*, where it and the nodes that it reaches are exactly
        // a quorum. There it asks for one node less after `LAST_LEADER_WAITS`, which makes the counts comparable.
        let is_last_leader = self.election.last_leader() == Some(self.me);
        let is_bare_majority = own_reach as usize + 1 == self.voters.quorum();
        let has_waited =
            self.election.has_been_leaderless_for(now, self.timing.lengthened(LAST_LEADER_WAITS));
        if is_last_leader && is_bare_majority && has_waited { own_reach.saturating_sub(1) } else { own_reach }
    }
}

/// The normal form for the model checker: see [`relative`](super::relative).
impl Election {
    /// Moves all times to a fixed present. `Shift::moment` keeps a time's distance from now, up to a limit in the past.
    pub(super) fn shift(&mut self, shift: &Shift, last_heartbeat: Instant) {
        // A turn that had passed by the last heartbeat sets no deadline any more.
        for earliest_turn in [&mut self.vote_expiry, &mut self.retry_at] {
            if *earliest_turn <= last_heartbeat {
                *earliest_turn = Instant::START;
            } else {
                shift.moment(earliest_turn);
            }
        }

        if let Some(since) = &mut self.leaderless_since {
            shift.moment(since);
        }

        match &mut self.role {
            Role::Follower => {}
            Role::Candidate(campaign) if campaign.is_open(shift.now) => shift.moment(&mut campaign.closes_at),
            // A candidate that can no longer win behaves like a follower.
            Role::Candidate(_) => self.become_follower(),
            Role::Leader(leader) => leader.shift(shift),
        }
    }

    /// Replaces each counter by the value that `map` returns for it.
    pub(super) fn renumber(&mut self, me: Member, map: &mut Renumber<'_>) {
        self.term.renumber(map);
        self.resigned.renumber(map);

        match &mut self.role {
            Role::Follower => {}
            Role::Candidate(campaign) => {
                for (voter, report) in &mut campaign.votes {
                    report.renumber(*voter, campaign.term.leader, map);
                }
                campaign.term.renumber(map);
            }
            Role::Leader(leader) => leader.renumber(me, map),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::grants::{GrantRequest, HeartbeatId};
    use crate::timing::Timing;
    use crate::{Config, Input, Plants};

    /// A node of a cluster of three.
    fn one_of_three(me: Member, incarnation: u64) -> Leases {
        let config = Config {
            me,
            voters: [0, 1, 2].map(Member).into(),
            timing: Timing::NORMAL,
            incarnation,
            two_node_rule: false,
            plants: Plants::default(),
        };
        Leases::new(config, Instant::START)
    }

    #[test]
    fn a_vote_from_before_the_voters_restart_does_not_count() {
        let now = Instant::START + Duration::from_secs(2);
        let voter = Member(1);
        let mut out = Vec::new();

        // The candidate has granted a heartbeat of the voter's second incarnation.
        let mut candidate = one_of_three(Member(0), 1);
        let heartbeat = HeartbeatId { incarnation: 2, number: 1 };
        let length = Timing::NORMAL.requested();
        candidate
            .grants
            .grant_or_deny(now, GrantRequest { from: voter, heartbeat, length, is_eligible: true });
        candidate.campaign(now, Round::Vote, &mut out);
        let term = candidate.election.own_term().unwrap();

        let before_restart = one_of_three(voter, 1).report(now);
        candidate.on_vote(now, voter, Ballot { term, round: Round::Vote }, before_restart, &mut out);
        assert_ne!(candidate.term(), term, "the vote of the first incarnation is ignored");

        let after_restart = one_of_three(voter, 2).report(now);
        candidate.on_vote(now, voter, Ballot { term, round: Round::Vote }, after_restart, &mut out);
        assert_eq!(candidate.term(), term, "the vote of the second incarnation wins the election");
    }

    #[test]
    fn the_highest_term_does_not_overflow() {
        let mut node = one_of_three(Member(0), 1);
        let highest = Term { number: u64::MAX, leader: Member(1), incarnation: u64::MAX };
        let mut out = Vec::new();

        // Node 2 grants every heartbeat, so the node has a lease. Once, its grants name a term whose leader is never heard.
        for step in 1..50 {
            let now = Instant::START + Duration::from_millis(100 * step);
            node.handle(now, Input::Wake, &mut out);

            let term = if step == 15 { highest } else { Term::default() };
            for number in 1..=step * 4 {
                let grant = Message::Grant { number, incarnation: 1, known_digest: 0, term };
                node.handle(now, Input::Received(Member(2), grant), &mut out);
            }
        }

        let has_campaigned = out.iter().any(
            |effect| matches!(effect, Effect::SendAll(Message::Candidate { term, .. }) if term.number == u64::MAX),
        );
        assert!(has_campaigned, "the node still campaigned");
    }
}
