//! The rules of the lease protocol, judged by what each daemon sends and by its own clock. A broken rule shows here at
//! once, while the split brain that it permits needs rare faults.

mod duties;

use std::collections::VecDeque;

use standin_base::time::{Duration, Instant};
use standin_cluster::TimingProfile;
use standin_leases::message::{Message, Report, Term};
use standin_leases::node_list::NodeList;
use standin_leases::{Member, Members};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use self::duties::Duties;
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Daemon, Observer};
use crate::check::observe::times::{Times, USUAL_LIMIT, with_margin};
use crate::check::observe::wire::Sent;
use crate::check::{Rule, Verdict};
use crate::host::stored_grant_limit;

type Invariant = fn(String) -> Violation;

const TIMES: Invariant = |what| Violation::safety("times-follow-file", what);
const SILENCE: Invariant = |what| Violation::safety("start-is-silent", what);
const GRANTS: Invariant = |what| Violation::safety("lease-rests-on-grants", what);
const EXPIRY: Invariant = |what| Violation::safety("expiry-is-confirmed", what);
const ELECTION: Invariant = |what| Violation::safety("leader-is-elected", what);

/// More heartbeats than a daemon accepts grants for.
const HEARTBEATS_KEPT: usize = 128;
/// With more voters, retries back off; and not all relay a death notice.
const QUICK_RETRIES_MAX: usize = 8;
const RELAYED_MAX: usize = 16;
/// A daemon's timers may be this late.
const TIMER: Duration = Duration::from_millis(1);
const ROUNDING: Duration = Duration(10);

#[derive(Clone, Copy)]
struct Heartbeat {
    /// Its incarnation and number.
    id: (u64, u64),
    clock: Instant,
    /// When it was sent, unless its sender was behind with its inputs.
    at: Option<Moment>,
    requested: Duration,
    /// The latest end of a lease that rests on it.
    lease_end: Instant,
    hears: Members,
    reaches: Members,
    is_leased: bool,
    is_granted: bool,
}

#[derive(Clone, Copy)]
struct Query {
    id: (Term, u64),
    began: Instant,
    validity: Duration,
    confirmed: HostSet,
}

/// What a daemon has exchanged with one peer, in times of its own clock.
#[derive(Clone, Default)]
struct Peer {
    /// The latest heartbeat that it has granted, and the earliest and latest end of its grants.
    granted: (u64, u64),
    grant_ends: (Instant, Instant),
    denied_until: Instant,
    /// The latest incarnation that it has revoked, and one that it must refuse under its present list.
    revoked: Option<u64>,
    refused: Option<u64>,
    query: Option<Query>,
    /// How long the peer's grants can support this daemon's lease.
    supports_until: Instant,
    /// If its latest granted heartbeat had a lease: when that arrived, and the nodes that it reached.
    reaches: Option<(Instant, Members)>,
}

#[derive(Clone, Default)]
struct Node {
    life: u32,
    /// The name of its list, since when it has sent that, and its voters.
    list: Option<(u64, Instant)>,
    voters: Vec<(Member, Option<HostId>)>,
    /// The generation of its last committed list, which a forced quorum raises.
    generation: Option<u64>,
    peers: Vec<Peer>,
    heartbeats: VecDeque<Heartbeat>,
    times: Times,
    silent_until: Instant,
    /// The highest allowance and stored limit that it has had.
    allowance: Duration,
    limit: Duration,
    lease_end: Option<Instant>,
    /// Its last grant came in a calm cluster, so it has no reason to back off.
    retries_quickly: bool,
    term: Term,
    bound_until: Instant,
    /// Its last campaign, with the pre-votes and the votes.
    campaign: Option<(Term, [HostSet; 2])>,
    duties: Duties,
}

#[derive(Default)]
pub(super) struct Protocol {
    nodes: Vec<Node>,
    /// A reply may have gone to either of two daemons with one address.
    has_seen_clone: bool,
    looked: u64,
}

fn require(holds: bool, invariant: Invariant, sent: &Sent<'_>, what: &str) -> Verdict {
    if holds { Ok(()) } else { Err(violation(invariant, sent, what)) }
}

#[cold]
fn violation(invariant: Invariant, sent: &Sent<'_>, what: &str) -> Violation {
    let message = standin_leases::message::text::describe(&sent.envelope.message);
    invariant(format!("{} {what} (at {} to {}: {message})", sent.host, sent.at, sent.to))
}

impl Rule for Protocol {
    const NAME: &'static str = "protocol";
    const PROMISE: &'static str = "Heartbeats, grants, expiry queries and votes follow the lease protocol.";
    const READS_WIRE: bool = true;

    fn sent(&mut self, seen: &Observer, sent: &Sent<'_>) -> Verdict {
        let count = seen.layout.hosts.len();
        if self.nodes.is_empty() {
            self.nodes = vec![Node::new(0, count); count];
        }
        let Ok([node, to]) = self.nodes.get_disjoint_mut([sent.host.index(), sent.to.index()]) else {
            return Ok(());
        };
        if node.life != sent.life {
            *node = Node::new(sent.life, count);
            self.has_seen_clone |= sent.daemon.address() != seen.layout.address(sent.host);
        }
        if self.has_seen_clone {
            return Ok(());
        }
        self.looked += 1;
        // A list without peers shows only as a gap in the numbers.
        let has_been_alone = matches!(sent.envelope.message, Message::Heartbeat { number, .. }
            if node.heartbeats.back().is_some_and(|last| number > last.id.1 + 1));
        if has_been_alone || node.list.is_none_or(|(name, _)| name != sent.envelope.voters) {
            node.list = Some((sent.envelope.voters, sent.clock));
            node.change_list(seen, sent);
            node.follow_generation(sent, has_been_alone);
        }
        let verdict = node.check_duties(sent).and(node.send(seen, sent, to));
        if node.list.is_some_and(|(_, since)| since == sent.clock) {
            // The message may have been decided under the previous list.
            node.change_list(seen, sent);
            return Ok(());
        }
        // The same input may have gone on to change the list, and with it the lease.
        let is_current = || sent.daemon.node_list().is_some_and(|list| list.name() == sent.envelope.voters);
        if verdict.is_err() && is_current() { verdict } else { Ok(()) }
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}

impl Node {
    fn new(life: u32, hosts: usize) -> Self {
        Self { life, peers: vec![Peer::default(); hosts], ..Self::default() }
    }

    /// The new list may be another cluster's, in which nothing binds this node.
    fn change_list(&mut self, seen: &Observer, sent: &Sent<'_>) {
        let entries = sent.daemon.node_list().into_iter().flat_map(NodeList::iter);
        let voters = entries.filter(|(_, entry)| entry.votes);
        self.voters = voters.map(|(member, entry)| (member, seen.layout.host_at(entry.address))).collect();
        (self.term, self.campaign, self.retries_quickly) = (Term::default(), None, false);
        (self.lease_end, self.duties) = (sent.daemon.lease_end(), Duties::default());
        for peer in &mut self.peers {
            (peer.grant_ends.0, peer.denied_until, peer.refused) = (Instant::START, Instant::START, None);
        }
    }

    /// A forced list repeats the start-up silence, which covers the timing that the file has by then.
    fn follow_generation(&mut self, sent: &Sent<'_>, has_been_alone: bool) {
        let list = sent.daemon.node_list().filter(|list| list.is_committed());
        let before = std::mem::replace(&mut self.generation, list.map(NodeList::generation));
        let is_forced = before.zip(self.generation).is_some_and(|(before, after)| before != after);
        if is_forced && !has_been_alone {
            let long = if let TimingProfile::Failover(time) = sent.daemon.config().timing {
                time
            } else {
                USUAL_LIMIT
            };
            // The list has changed since the last heartbeat.
            let changed = self.heartbeats.back().map_or(Instant::START, |last| last.clock);
            self.silent_until = self.silent_until.max(changed + long.max(USUAL_LIMIT));
        }
    }

    fn send(&mut self, seen: &Observer, sent: &Sent<'_>, to: &mut Self) -> Verdict {
        match sent.envelope.message {
            Message::Heartbeat { number, requested: asks, term, ref report, .. } => {
                if self.heartbeats.back().is_some_and(|last| last.id.1 == number) {
                    return Ok(());
                }
                self.heartbeat(seen, sent, (number, asks), report)?;
                self.check_report(sent, report)?;
                return self.follow_term(sent, term);
            }
            Message::Grant { number: 0, term, .. } => return self.follow_term(sent, term),
            Message::Grant { number, incarnation: life, .. } => self.grant(seen, sent, to, (life, number))?,
            Message::ExpiryQuery { node: of, number, term, validity: lasts } => {
                if let Some(of) = self.host_of(of) {
                    self.query(sent, of, (term, number), lasts)?;
                }
                self.lead(sent, term)?;
            }
            Message::ExpiryConfirmation { node: of, number, term } => {
                if let Some(of) = self.host_of(of) {
                    let query = to.peers[of.index()].query.as_mut().filter(|it| it.id == (term, number));
                    let validity = query.map(|query| {
                        query.confirmed = query.confirmed.with(sent.host);
                        query.validity
                    });
                    self.confirm(sent, of, validity.unwrap_or_default())?;
                }
                self.follow_term(sent, term)?;
            }
            Message::Revocation { node: of, incarnation: life, term } => {
                return self.host_of(of).map_or(Ok(()), |of| self.revoke(sent, of, life, term));
            }
            Message::Candidate { term, is_binding: real, reaches } => {
                self.campaign(sent, term, real, reaches)?;
            }
            Message::Vote { term, is_binding: real, .. } => self.vote(sent, to, term, real)?,
            Message::Assignment { term, .. } => self.lead(sent, term)?,
            Message::Revoked { .. }
            | Message::Resigned { .. }
            | Message::ServedElsewhere { .. }
            | Message::NodeList { .. }
            | Message::ListStored { .. } => return Ok(()),
        }
        require(sent.clock >= self.silent_until, SILENCE, sent, "breaks its start-up silence")
    }

    fn heartbeat(
        &mut self,
        seen: &Observer,
        sent: &Sent<'_>,
        (number, requested): (u64, Duration),
        report: &Report,
    ) -> Verdict {
        let (times, last) = (Times::of(sent.daemon), self.heartbeats.back().copied());
        let before = std::mem::replace(&mut self.times, times);
        self.allowance = self.allowance.max(times.allowance);
        if number == 1 {
            let [limit, allowance] = stored_grant_limit(sent.disk);
            let own =
                if let TimingProfile::Failover(time) = sent.daemon.config().timing { time } else { limit };
            let long = Duration(own.max(limit).0.saturating_sub(ROUNDING.0));
            self.silent_until =
                Instant::START + with_margin(USUAL_LIMIT).max(long) + allowance.max(times.allowance);
            self.limit = limit;
        }
        if self.heartbeats.len() == HEARTBEATS_KEPT {
            self.heartbeats.pop_front();
        }
        let is_exact = requested == times.requested;
        self.heartbeats.push_back(Heartbeat {
            id: (report.incarnation, number),
            clock: sent.clock,
            at: sent.is_caught_up.then_some(sent.at),
            requested,
            lease_end: sent.clock + if is_exact { times.lease } else { requested },
            hears: report.hears,
            reaches: report.reaches,
            is_leased: report.leased,
            is_granted: false,
        });
        let Some(last) = last.filter(|last| before == times && last.id.1 + 1 == number) else {
            return Ok(());
        };
        let fits = is_exact || (Times::at_least(sent.daemon).requested..times.requested).contains(&requested);
        require(fits, TIMES, sent, "requests a grant that does not fit its timing and fence")?;
        if let Some(at) = last.at.filter(|at| seen.hosts.get(sent.host).daemon.was(Daemon::Running, *at)) {
            // Heartbeats of one instant renew the lease equally.
            let mut latest = self.heartbeats.iter().rev().take_while(|it| it.clock >= last.clock);
            let is_granted = latest.any(|it| it.is_granted);
            // A late grant can begin a lease while the node is backing off.
            let has_lease = last.is_leased && report.leased && last.id.0 == report.incarnation;
            let is_retry = self.retries_quickly && !is_granted && has_lease;
            let interval = if is_retry { times.retry } else { times.longest_interval() };
            // Its clock may have jumped just now.
            let gap = sent.clock.since(last.clock).min(sent.at.since(at));
            require(
                gap <= interval + TIMER + ROUNDING,
                TIMES,
                sent,
                "is late with a heartbeat or its retry",
            )?;
        }
        Ok(())
    }

    /// The lease rests on a majority's grants, and the node's own grants last as long as was requested.
    fn check_report(&mut self, sent: &Sent<'_>, report: &Report) -> Verdict {
        let before = std::mem::replace(&mut self.lease_end, sent.daemon.lease_end());
        if let Some(end) = self.lease_end.filter(|end| Some(*end) > before) {
            let is_granted = self.is_quorum(|host| self.peers[host.index()].supports_until >= end);
            require(is_granted, GRANTS, sent, "has a longer lease than a majority has granted")?;
        }
        // A sole voter sends no grants or votes that would show its silence.
        let is_silent = self.voters.len() == 1 && sent.clock < self.silent_until;
        require(
            !is_silent || report.lists().holds.is_empty(),
            SILENCE,
            sent,
            "serves during its start-up silence",
        )?;
        require(
            report.leased || report.lists().holds.is_empty(),
            GRANTS,
            sent,
            "holds addresses without a lease",
        )?;
        for (member, (earliest, latest)) in self.grants() {
            match report.reaches.contains(member) {
                true => require(sent.clock < latest, TIMES, sent, "has let a grant last too long")?,
                false => require(sent.clock >= earliest, GRANTS, sent, "has ended a grant early")?,
            }
        }
        Ok(())
    }

    fn grant(&mut self, seen: &Observer, sent: &Sent<'_>, to: &mut Self, id: (u64, u64)) -> Verdict {
        let peer = &mut self.peers[sent.to.index()];
        let is_new = id > peer.granted;
        (peer.granted, peer.reaches) = (peer.granted.max(id), peer.reaches.filter(|_| id == peer.granted));
        let Some(heartbeat) = to.heartbeats.iter_mut().rfind(|it| it.id == id) else {
            peer.grant_ends.1 = sent.clock + Duration::from_secs(30);
            return Ok(());
        };
        heartbeat.is_granted = true;
        if is_new && heartbeat.is_leased {
            peer.reaches = Some((sent.clock, heartbeat.reaches));
        }
        let support = &mut to.peers[sent.host.index()].supports_until;
        *support = heartbeat.lease_end.max(*support);
        to.retries_quickly = (3..=QUICK_RETRIES_MAX).contains(&to.voters.len())
            && seen.hosts.are_well
            && sent.at.since(seen.hosts.disturbed.max(seen.stepped)) > to.times.lease.times(4);
        let end = sent.clock + with_margin(heartbeat.requested);
        peer.grant_ends.1 = peer.grant_ends.1.max(end);
        if is_new && self.voters.len() <= RELAYED_MAX {
            peer.grant_ends.0 = peer.grant_ends.0.max(end);
        }
        let allowance = self.allowance;
        // A limit is a `timing`, whose grants are longer with the guard as the fence.
        let covers = |limit: Duration| {
            heartbeat.requested <= USUAL_LIMIT.max(limit + Duration::from_millis(140)) + allowance
        };
        if self.voters.len() > 2 && !covers(self.limit) && sent.disk.works() {
            self.limit = stored_grant_limit(sent.disk)[0];
            require(
                covers(self.limit),
                SILENCE,
                sent,
                "gives a grant that its next start would not wait out",
            )?;
        }
        require(
            heartbeat.hears.contains(sent.envelope.from),
            GRANTS,
            sent,
            "grants to a node that is deaf to it",
        )?;
        require(peer.refused != Some(id.0), EXPIRY, sent, "grants to a revoked incarnation")?;
        require(sent.clock >= peer.denied_until, EXPIRY, sent, "grants while its confirmation is valid")
    }

    fn query(&mut self, sent: &Sent<'_>, of: HostId, id: (Term, u64), validity: Duration) -> Verdict {
        let query = &mut self.peers[of.index()].query;
        if query.is_some_and(|known| known.id == id) {
            return Ok(());
        }
        *query = Some(Query { id, began: sent.clock, validity, confirmed: HostSet::default() });
        require(
            validity <= USUAL_LIMIT,
            EXPIRY,
            sent,
            "asks for confirmations that outlast a start-up silence",
        )?;
        self.confirm(sent, of, validity)
    }

    fn confirm(&mut self, sent: &Sent<'_>, of: HostId, validity: Duration) -> Verdict {
        let peer = &mut self.peers[of.index()];
        peer.denied_until = peer.denied_until.max(sent.clock + with_margin(validity));
        require(sent.clock >= peer.grant_ends.0, EXPIRY, sent, "confirms the expiry of a running grant")
    }

    fn revoke(&mut self, sent: &Sent<'_>, of: HostId, life: u64, term: Term) -> Verdict {
        let peer = &mut self.peers[of.index()];
        if term == Term::default() {
            // It relays a death notice.
            (peer.grant_ends.0, peer.refused) = (Instant::START, Some(life));
            return Ok(());
        } else if Some(life) <= peer.revoked {
            return Ok(());
        }
        (peer.revoked, peer.refused) = (Some(life), (self.voters.len() > 2).then_some(life));
        require(sent.clock >= peer.grant_ends.0, EXPIRY, sent, "revokes a running grant")?;
        let query = peer.query.filter(|it| it.id.0 == term && sent.clock < it.began + it.validity);
        let is_confirmed = self.is_quorum(|host| query.is_some_and(|it| it.confirmed.contains(host)));
        require(is_confirmed, EXPIRY, sent, "revokes without valid confirmations of a majority")
    }

    fn campaign(&mut self, sent: &Sent<'_>, term: Term, is_real: bool, reaches: u32) -> Verdict {
        let known = self.campaign;
        self.campaign = match known {
            Some((same, _)) if same == term => known,
            // Its term may have risen during the pre-vote.
            _ if is_real => known.map(|(_, [pre_votes, _])| (term, [pre_votes, HostSet::default()])),
            _ => Some((term, Default::default())),
        };
        require(
            term.leader == sent.envelope.from && term > self.term,
            ELECTION,
            sent,
            "campaigns for a wrong term",
        )?;
        // The last leader does not count.
        let least = self.grants().filter(|(_, ends)| sent.clock < ends.0).count().saturating_sub(1);
        let most = self.grants().filter(|(_, ends)| sent.clock < ends.1).count();
        require(
            (least..=most).contains(&(reaches as usize)),
            ELECTION,
            sent,
            "miscounts the nodes that it reaches",
        )?;
        if is_real {
            let has_won =
                known.is_none_or(|(_, [pre_votes, _])| self.is_quorum(|host| pre_votes.contains(host)));
            return require(has_won, ELECTION, sent, "requests votes without a majority of pre-votes");
        }
        let is_leased =
            sent.daemon.lease_end().is_some() || self.heartbeats.back().is_some_and(|it| it.is_leased);
        require(is_leased, ELECTION, sent, "campaigns without a lease")?;
        require(sent.clock >= self.bound_until, ELECTION, sent, "campaigns while its vote is valid")
    }

    fn vote(&mut self, sent: &Sent<'_>, to: &mut Self, term: Term, is_real: bool) -> Verdict {
        if let Some((_, rounds)) = to.campaign.as_mut().filter(|(known, _)| *known == term) {
            rounds[usize::from(is_real)] = rounds[usize::from(is_real)].with(sent.host);
        }
        require(term > self.term, ELECTION, sent, "votes in a term that is not later than its own")?;
        require(sent.clock >= self.bound_until, ELECTION, sent, "votes while its last vote is valid")?;
        if is_real {
            self.term = term;
            self.bound_until = sent.clock + with_margin(Times::at_least(sent.daemon).vote_validity());
        }
        Ok(())
    }

    fn lead(&mut self, sent: &Sent<'_>, term: Term) -> Verdict {
        let has_won = self
            .campaign
            .is_none_or(|(known, [_, votes])| known == term && self.is_quorum(|host| votes.contains(host)));
        require(has_won, ELECTION, sent, "leads without a majority of votes")?;
        self.follow_term(sent, term)
    }

    fn follow_term(&mut self, sent: &Sent<'_>, term: Term) -> Verdict {
        require(std::mem::replace(&mut self.term, term) <= term, ELECTION, sent, "acts in an earlier term")
    }

    /// Whether the other voters that agree make a quorum with this node. Either of two voters may be one.
    fn is_quorum(&self, agrees: impl Fn(HostId) -> bool) -> bool {
        let others = self.voters.iter().filter(|(_, host)| host.is_some_and(&agrees)).count();
        self.voters.len() <= 2 || others >= self.voters.len() / 2
    }

    fn grants(&self) -> impl Iterator<Item = (Member, (Instant, Instant))> {
        self.voters.iter().filter_map(|&(member, host)| Some((member, self.peers[host?.index()].grant_ends)))
    }

    fn host_of(&self, member: Member) -> Option<HostId> {
        self.voters.iter().find(|(voter, _)| *voter == member)?.1
    }
}
