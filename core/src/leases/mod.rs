//! Leases: a node holds public addresses only while a majority of nodes has promised to wait for it, and
//! no other takes an address before that promise has surely ended. So no address ever has two hosts.
//!
//! [`Leases`] is one node's part. It is sans-IO as all of this crate: [`Leases::handle`] takes an input and
//! the time, and says what to send, which addresses to put on and take off, and until when the guard lets them
//! stay. [`timing`] says how long everything takes.
//!
//! - A node's own lease (`own_lease`) counts from when the newest heartbeat was *sent* that a majority has
//!   answered; the nodes that answer (`granted`) count from when it *came*, and longer.
//! - A lease that has ended stays ended: the node takes all off and begins a new life with empty hands. The
//!   clock is looked at before any message.
//! - The leader (`leader`) is elected (`election`) by a majority that no longer waits for the former one. It gives an address
//!   only once every other node has said that it has not got it, or has surely lost its lease.
//! - A node that has just started grants nothing for as long as the longest lease may last: it has forgotten what it
//!   promised.
//! - Two nodes count for each other only if each hears the other (`contacts`): to hear is not to be heard. The leader
//!   makes way for a node that reaches more, and a node that takes no orders loses its lease.
//! - A cluster can change its nodes while it serves ([`membership`]).
//! - While some nodes know no leases, other rules say what each has on (`other_rules`).
//! - A node that has no lease waits while others serve by another list of voters (`other_lists`).
//! - Of two nodes either is enough (`Config::pairs`): one serves all once the other has been silent for a whole lease.

mod check;
pub(crate) mod clock_rate;
mod contacts;
mod election;
mod granted;
mod heartbeat;
mod hosted;
mod leader;
mod leading;
pub mod lists;
mod members;
pub mod membership;
pub mod message;
pub mod node_list;
pub mod node_list_file;
mod orders;
mod other_lists;
mod other_rules;
mod own_lease;
mod planted;
mod received;
pub mod relative;
#[cfg(feature = "serde")]
pub(crate) mod serde_as;
pub mod timing;
mod voter_list_change;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use self::contacts::Contacts;
use self::election::Candidacy;
use self::granted::Granted;
use self::hosted::{Hosted, State};
use self::leader::Leader;
use self::lists::Digested;
pub use self::members::Members;
use self::message::{Addresses, Lists, Message, Report, Term};
use self::node_list::NodeList;
use self::own_lease::OwnLease;
pub use self::planted::{Plant, Plants};
use self::timing::{Timing, with_drift};
use crate::time::{Duration, Instant};

/// A node, by its number in the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member(pub u32);

/// What a node knows when it starts.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// This node.
    pub me: Member,
    /// All that have a vote, this node included.
    pub voters: BTreeSet<Member>,
    /// Its intervals.
    pub timing: Timing,
    /// A number that is higher at each start: the time of day, say.
    pub life: u64,
    /// Whether one of two nodes serves without the other. While they do not reach each other both serve.
    pub pairs: bool,
    /// For tests of tests.
    pub plants: Plants,
}

/// What happens to a node.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Input {
    /// A deadline has come.
    Wake,
    /// A message of another voter.
    Heard(Member, Message),
    /// The host has got an address on that was to be put on.
    IsOn(IpAddr),
    /// The host no longer has an address that was to be taken off.
    TakenOff(IpAddr),
}

/// What a node wants done.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Effect {
    /// Send this, once.
    Send(Member, Message),
    /// Send this to every other voter, once.
    SendAll(Message),
    /// Put an address on, and announce it.
    PutOn(IpAddr),
    /// Take an address off at once; [`Input::TakenOff`] says that it is.
    TakeOff(IpAddr),
    /// The guard takes every address off at this time, unless it hears of a later one before.
    HoldUntil(Instant),
    /// Send this to the node with that address, once.
    Tell(IpAddr, Message),
    /// Write this to the disk; [`Membership::kept`](membership::Membership::kept) says that it is there.
    Keep(Box<NodeList>),
}

/// One node's part.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Leases {
    me: Member,
    voters: Vec<Member>,
    /// The list of voters is not the one that this node started with.
    voters_changed: bool,
    /// Since when a majority of them goes by this list.
    in_force: Option<Instant>,
    timing: Timing,
    pairs: bool,
    plants: Plants,
    /// Numbers questions and orders; never begins anew.
    numbers: u64,
    /// When it started, or began anew because of another list of voters.
    began: Instant,
    /// The same, or when it last heard in its first second that others serve by another list.
    born: Instant,
    /// When it heard that itself.
    other_list: Option<Instant>,
    /// Until when a node without a lease is silent because of it.
    silent_until: Instant,
    life: u64,
    /// Other rules than leases say what this node has on.
    by_other_rules: bool,
    /// The term that was known when such rules last began.
    other_rules_term: Term,
    /// The term that was known when this node's lease began.
    lease_term: Term,
    own: OwnLease,
    /// Whether there was a lease in this life.
    lease_began: bool,
    /// The last heartbeat that was sent without it.
    leaseless_beat: u64,
    granted: Granted,
    contacts: Contacts,
    /// What the machine says of this node.
    word: u64,
    /// What this node has and could have, with its digest.
    lists: Digested,
    /// Counts changes of what this node has, and how many of them `lists` knows.
    changes: u64,
    listed: u64,
    /// What each other node last said of itself.
    reports: BTreeMap<Member, Report>,
    /// Counts changes of what the nodes that are heard could serve.
    offers_changed: u64,
    /// What the last order lets this node have.
    may: Addresses,
    /// What the host has on, or may.
    hosted: Hosted,
    /// All that this node may have is there, or is to be put on.
    complete: bool,
    /// Addresses that were to go when the last lease ended, and when the fence has taken them off at the latest.
    fenced: (Instant, Addresses),
    order: u64,
    term: Term,
    /// No node leads this term, as far as this node knows.
    vacant: bool,
    /// The node that the last leader wanted to lead next.
    successor: Option<Member>,
    /// The last term whose leader stopped.
    resigned: Term,
    /// Since when there is no leader.
    leaderless: Option<Instant>,
    /// Until when a vote that was given binds.
    bound_until: Instant,
    stand_not_before: Instant,
    candidacy: Option<Candidacy>,
    leader: Option<Leader>,
    heartbeat_at: Instant,
    /// The last heartbeat.
    beat: (u64, Instant),
}

impl Leases {
    /// A node that starts now, with no public address on.
    #[must_use]
    pub fn new(config: Config, now: Instant) -> Self {
        let Config { me, voters, timing, life, pairs, plants } = config;
        Self {
            me,
            voters: voters.into_iter().collect(),
            voters_changed: false,
            in_force: None,
            timing,
            pairs,
            plants,
            numbers: 0,
            began: now,
            born: now,
            other_list: None,
            silent_until: Instant::START,
            life,
            by_other_rules: false,
            other_rules_term: Term::default(),
            lease_term: Term::default(),
            own: OwnLease::default(),
            lease_began: false,
            leaseless_beat: 0,
            granted: Granted::default(),
            contacts: Contacts::default(),
            word: 0,
            lists: Digested::new(Lists::default()),
            changes: 0,
            listed: 0,
            reports: BTreeMap::new(),
            offers_changed: 0,
            may: Addresses::new(),
            hosted: Hosted::default(),
            complete: true,
            fenced: (Instant::NEVER, Addresses::new()),
            order: 0,
            term: Term::default(),
            vacant: true,
            successor: None,
            resigned: Term::default(),
            leaderless: None,
            bound_until: Instant::START,
            stand_not_before: Instant::START,
            candidacy: None,
            leader: None,
            heartbeat_at: now,
            beat: (0, now),
        }
    }

    /// Whether this node leads.
    #[must_use]
    pub const fn leads(&self) -> bool {
        self.leader.is_some()
    }

    /// The node that leads, as far as this node knows.
    #[must_use]
    pub fn leader(&self) -> Option<Member> {
        let known = self.leads() || !self.vacant && self.term.number > 0;
        known.then_some(self.term.leader)
    }

    /// Until when this node may have addresses on; none without a lease.
    #[must_use]
    pub fn lease_end(&self) -> Option<Instant> {
        self.own.end(self.others_needed(Instant::START), self.timing.lease).filter(|_| self.lease_began)
    }

    /// Every other voter.
    pub fn others(&self) -> impl Iterator<Item = Member> {
        self.voters.iter().copied().filter(|voter| *voter != self.me)
    }

    /// Whether this node waits for another: it was heard lately.
    #[must_use]
    pub fn hears(&self, now: Instant, member: Member) -> bool {
        member == self.me || self.granted.waits_for(now, member)
    }

    /// Whether a majority was heard lately, and so what it has.
    #[must_use]
    pub fn hears_majority(&self, now: Instant) -> bool {
        self.voters.iter().filter(|voter| self.hears(now, **voter)).count() >= self.majority()
    }

    /// The leader: whether the lease of a node has surely ended.
    #[must_use]
    pub fn is_gone(&self, member: Member) -> bool {
        self.leader.as_ref().is_some_and(|leader| leader.is_gone(member))
    }

    /// The leader: whether a node has no address, and is to have none.
    #[must_use]
    pub fn has_nothing(&self, member: Member) -> bool {
        self.leader.as_ref().is_some_and(|leader| leader.has_nothing(member))
    }

    /// The newest term that this node knows.
    #[must_use]
    pub const fn term(&self) -> Term {
        self.term
    }

    /// Whether another node was ever heard.
    #[must_use]
    pub fn knows(&self, member: Member) -> bool {
        self.granted.life(member) > 0
    }

    /// The leader: what each node has or may have, as far as it has said so.
    pub fn holders(&self) -> impl Iterator<Item = (Member, &Addresses)> {
        self.leader.iter().flat_map(Leader::holders)
    }

    /// The nodes that have a vote. Nodes count each other's words only if their lists are equal.
    #[must_use]
    pub fn voters(&self) -> &[Member] {
        &self.voters
    }

    /// Says which addresses this node could serve now: `offers`, `refused`, `failed` and `wants` of [`Lists`]; what it
    /// says of the rest does not count. The others hear of it at once.
    pub fn offer(&mut self, now: Instant, could: &Lists) {
        let known = &*self.lists.lists;
        if (&known.offers, &known.refused, &known.failed, &known.wants)
            != (&could.offers, &could.refused, &could.failed, &could.wants)
        {
            let Lists { holds, coming, leaving, .. } = known.clone();
            self.set_lists(Lists { holds, coming, leaving, ..could.clone() });
            self.offers_changed += 1;
            self.heartbeat_at = self.heartbeat_at.min(now);
        }
    }

    /// The cluster has so many addresses from now on: a node that is restarted may ask for a longer wait.
    pub fn expect_addresses(&mut self, count: usize) {
        self.timing = self.timing.waiting_for(count);
    }

    /// Leases last so from now on. The one that this node has ends as it would have, unless it is renewed.
    pub fn set_timing(&mut self, now: Instant, timing: Timing) {
        let end = self.lease_end();
        self.timing = Timing { many: self.timing.many.max(timing.many), ..timing };
        self.own.change_voters(end);
        self.heartbeat_at = now;
    }

    /// The host has these from a former run: they go first.
    pub fn take_off_first(&mut self, left: &[IpAddr]) {
        for address in left {
            self.hosted.set(*address, State::Leaves);
        }
        self.changes += 1;
    }

    /// What the machine says of this node, in its own words. The others hear of it at once.
    pub const fn set_word(&mut self, now: Instant, word: u64) {
        if self.word != word {
            self.word = word;
            self.offers_changed += 1;
            self.heartbeat_at = now;
        }
    }

    /// What another node last said of itself.
    #[must_use]
    pub fn report_of(&self, member: Member) -> Option<&Report> {
        self.reports.get(&member)
    }

    /// What the nodes that are heard say of themselves, this one included.
    pub fn reports(&mut self, now: Instant) -> Vec<(Member, Report)> {
        let own = (self.me, self.report(now));
        let others = self.reports.iter().filter(|(member, _)| self.hears(now, **member));
        others.map(|(member, report)| (*member, report.clone())).chain([own]).collect()
    }

    /// Whether this node has a lease and hears all others, and what each says of itself passes a test.
    pub fn all_say(&self, now: Instant, test: impl Fn(&Report) -> bool) -> bool {
        let says = |other: Member| self.hears(now, other) && self.reports.get(&other).is_some_and(&test);
        self.lease_began && self.others().all(says)
    }

    /// The leader: another number whenever nodes that are heard could serve other addresses than before.
    #[must_use]
    pub const fn offers_changed(&self) -> u64 {
        self.offers_changed
    }

    /// Whether the host still has an address on that is to go.
    #[must_use]
    pub const fn is_leaving(&self) -> bool {
        self.hosted.has(State::Leaves)
    }

    /// What this node has and could have.
    #[must_use]
    pub fn lists(&self) -> Arc<Lists> {
        Arc::clone(&self.lists.lists)
    }

    /// Grows with each change of what this node is to serve.
    #[must_use]
    pub const fn changes(&self) -> u64 {
        self.changes
    }

    /// Whether an input would change anything.
    #[must_use]
    pub fn wants_to_hear(&self, input: &Input) -> bool {
        match input {
            Input::IsOn(address) => self.hosted.get(*address) == Some(State::Comes),
            Input::TakenOff(address) => self.hosted.get(*address) == Some(State::Leaves),
            Input::Wake | Input::Heard(..) => true,
        }
    }

    /// For how long another node has said nothing.
    #[must_use]
    pub fn silence(&self, now: Instant, member: Member) -> Option<Duration> {
        self.contacts.silence(now, member)
    }

    /// After so long without a heartbeat the lease of a node like this one is over.
    #[must_use]
    pub fn patience(&self) -> Duration {
        with_drift(self.timing.asked())
    }

    /// Whether this node is to serve an address now.
    #[must_use]
    pub fn serves(&self, address: IpAddr) -> bool {
        self.hosted.get(address).is_some_and(|state| state != State::Leaves)
    }

    /// Addresses that this node is to serve now.
    pub fn serving(&self) -> impl Iterator<Item = IpAddr> {
        self.hosted.iter().filter(|(_, state)| *state != State::Leaves).map(|(address, _)| address)
    }

    /// The leader: says which node is to have each address. Others do nothing.
    pub fn assign(&mut self, now: Instant, goal: BTreeMap<IpAddr, Member>, out: &mut Vec<Effect>) {
        if let Some(leader) = &mut self.leader {
            leader.assign(goal);
            self.lead(now, out);
        }
    }

    /// The leader stops leading and tells all, so that another stands at once.
    pub fn resign(&mut self, out: &mut Vec<Effect>) {
        if self.leader.take().is_some() {
            self.vacant = true;
            out.push(Effect::SendAll(Message::Resigned { term: self.term, successor: None }));
        }
    }

    /// Takes one input.
    pub fn handle(&mut self, now: Instant, input: Input, out: &mut Vec<Effect>) {
        // Before anything that waited while this node slept.
        self.look_at_lease(now, out);
        match input {
            Input::Wake => {}
            Input::Heard(from, message) if from != self.me && self.voters.contains(&from) => {
                self.heard(now, from, message, out);
            }
            Input::Heard(..) => {}
            Input::IsOn(address) => {
                if self.hosted.get(address) == Some(State::Comes) {
                    self.hosted.set(address, State::On);
                    self.changes += 1;
                    // What came last is told with what came before.
                    if !self.hosted.has(State::Comes) {
                        self.heartbeat_at = now;
                    }
                }
            }
            Input::TakenOff(address) => {
                self.hosted.remove(address);
                self.fenced.1.remove(&address);
                self.changes += 1;
                if self.may.contains(&address) {
                    self.complete = false;
                    self.put_on(now, out);
                }
                // A node that waits for the last address hears of it at once.
                if !self.is_leaving() {
                    self.heartbeat_at = now;
                }
            }
        }
        if now >= self.heartbeat_at {
            self.beat(now, out);
        } else if self.leader.as_ref().is_some_and(|leader| now >= leader.due) {
            self.lead(now, out);
        }
        self.stand_if_leaderless(now, out);
    }

    /// When [`Input::Wake`] is wanted.
    #[must_use]
    pub fn next_deadline(&self) -> Instant {
        let lease = self.lease_end().unwrap_or(self.heartbeat_at);
        let stand = self.leaderless.map_or(self.heartbeat_at, |since| self.stands_at(since));
        let stand = if stand > self.beat.1 && self.lease_began { stand } else { self.heartbeat_at };
        let leader = match &self.leader {
            Some(leader) => leader.due,
            // Then this node no longer waits for the one that leads.
            None if self.leaderless.is_none() && !self.by_other_rules && self.majority() > 1 => {
                self.granted.until(self.term.leader).unwrap_or(self.heartbeat_at)
            }
            None => self.heartbeat_at,
        };
        self.heartbeat_at.min(lease).min(stand).min(leader)
    }

    const fn majority(&self) -> usize {
        if self.pairs && self.voters.len() == 2 { 1 } else { self.voters.len() / 2 + 1 }
    }

    /// How many other voters make a majority with this node.
    fn others_needed(&self, now: Instant) -> usize {
        if !self.voters.contains(&self.me) {
            return usize::MAX;
        }
        let others = self.majority() - 1;
        if !self.plants.has(Plant::LivingMajority) {
            return others;
        }
        let lately =
            |until: Instant| until.since(now) + Duration(self.timing.lease.0 / 2) > self.timing.asked();
        let living =
            self.voters.iter().filter(|voter| self.granted.until(**voter).is_some_and(lately)).count();
        others.min(living.max(1))
    }

    /// Whether this node says nothing yet: it has forgotten what it promised before it started, or others serve by
    /// another list of voters.
    fn is_new(&self, now: Instant) -> bool {
        let new = now < self.born + with_drift(self.timing.longest());
        (new || !self.lease_began && now < self.silent_until) && !self.plants.has(Plant::NewcomerSpeaks)
    }

    fn has_lease(&self, now: Instant) -> bool {
        self.own.end(self.others_needed(now), self.timing.lease).is_some_and(|end| now < end)
    }

    /// Ends the lease if its time is over.
    fn look_at_lease(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.lease_began && !self.has_lease(now) {
            self.lease_began = false;
            self.take_off(out);
            if !self.plants.has(Plant::LeaseRevives) {
                self.begin_life(out);
            }
            self.leader = None;
            self.fence(now, now);
        }
        if now >= self.fenced.0 {
            let (_, gone) = core::mem::replace(&mut self.fenced, (Instant::NEVER, Addresses::new()));
            for address in gone {
                self.hosted.remove(address);
            }
            self.complete = false;
            self.changes += 1;
        }
    }

    /// A new life, with empty hands.
    fn begin_life(&mut self, out: &mut Vec<Effect>) {
        self.life = self.life.saturating_add(1);
        self.own.clear();
        self.lease_began = false;
        if !self.by_other_rules {
            self.may.clear();
        }
        self.order = 0;
        self.leader = None;
        self.candidacy = None;
        self.changes += 1;
        self.remove_unwanted(out);
    }

    fn hear_term(&mut self, term: Term) {
        if term > self.term {
            self.term = term;
            self.vacant = false;
            self.successor = None;
            self.leader = None;
            self.order = 0;
            self.contacts.forget_shuns();
        }
    }
}
