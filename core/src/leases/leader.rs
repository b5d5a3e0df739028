//! The leader's work: it gives an address only when it knows of every other node that it has not got it.
//!
//! The leader waits for no node for ever. If a node reaches others and not the leader, a node that reaches more takes over; where
//! there is none, and where a node takes no orders, all others shun that node until its lease is over.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use super::contacts::Contacts;
use super::granted::Granted;
use super::members::Members;
use super::message::{Addresses, Message, Report, Term};
use super::own_lease::OwnLease;
use super::relative::{Count, Renumber, Shift};
use super::timing::{LONGEST, PROMISE, PROMISE_MAX, Timing};
use super::{Effect, Member, Plant, Plants};
use crate::time::{Duration, Instant};

/// After this a question that may have been lost is sent again.
const ASK_AGAIN: Duration = Duration::from_millis(30);
/// After this an order that may have been lost is sent again.
const ORDER_AGAIN: Duration = Duration::from_millis(50);
/// After this the next question begins. In between a heartbeat of a node that is back is heard.
const NEXT_QUESTION: Duration = Duration::from_millis(250);
const _: () = assert!(NEXT_QUESTION.0 > PROMISE.0 * 105 / 100 + Timing::NORMAL.heartbeat.0 * 12 / 10);
/// How long the leader waits for a node that it does not hear and others do, before it looks for one that does.
const UNHEARD_MAX: Duration = Duration::from_millis(300);
/// How long others wait for a node that does not report, or takes no order.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// A node that was shunned may keep others waiting again after this; it doubles each time.
const SHUN: Duration = Duration::from_secs(1);
const SHUN_DOUBLED_MAX: u32 = 6;

/// What the leader knows of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Entry {
    /// Its life; none if its lease has surely ended.
    life: Option<u64>,
    /// Whether it has a lease: else it takes no order.
    leased: bool,
    /// Every address that it has by an order, or may still put on.
    may: Addresses,
    /// Others that are not off yet.
    leaving: Addresses,
    /// The last order that it has taken.
    order: u64,
    /// What it last said of its addresses.
    digest: u64,
}

/// Whether the lease of a node has ended, asked of all others.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Question {
    number: u64,
    asked: Instant,
    sent: Instant,
    /// For how long answers count: twice as long each time that too few came.
    lasts: Duration,
    /// The nodes that have said so, the leader included.
    by: BTreeSet<Member>,
}

/// A node that keeps others waiting.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Blocked {
    since: Option<Instant>,
    /// Until when all shun it at least; longer if its lease has not ended by then.
    shunned_until: Option<Instant>,
    times: u32,
}

/// What the leader sees of one moment.
pub(super) struct View<'a> {
    pub(super) now: Instant,
    pub(super) me: Member,
    pub(super) voters: &'a [Member],
    /// If one node is enough: for how long another has to be silent.
    pub(super) silence: Option<Duration>,
    /// The nodes that the leader itself reaches.
    pub(super) reaches: Members,
    pub(super) reports: &'a BTreeMap<Member, Report>,
    pub(super) contacts: &'a Contacts,
    pub(super) own: &'a OwnLease,
    pub(super) granted: &'a mut Granted,
    pub(super) numbers: &'a mut u64,
    pub(super) plants: Plants,
}

impl View<'_> {
    fn reaches(&self, member: Member) -> bool {
        member == self.me || self.granted.waits_for(self.now, member)
    }

    /// A node with a lease that reaches more than the leader does, `missed` included.
    fn better_leader(&self, missed: Member) -> Option<Member> {
        let able = |(member, report): &(&Member, &Report)| {
            self.reaches(**member) && report.leased && report.reaches.contains(missed)
        };
        let best = self.reports.iter().filter(able).max_by_key(|(_, report)| report.reaches.len())?;
        (best.1.reaches.len() > self.reaches.len()).then_some(*best.0)
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Leader {
    term: Term,
    since: Option<Instant>,
    table: BTreeMap<Member, Entry>,
    /// Orders given, by node and life: an older one may still be under way.
    #[cfg_attr(feature = "serde", serde(with = "super::serde_as::pairs"))]
    orders: BTreeMap<(Member, u64), Vec<(u64, Addresses)>>,
    questions: BTreeMap<Member, Question>,
    blocked: BTreeMap<Member, Blocked>,
    /// Which node is to have each address; none until it is known, and until then all stays as it is.
    goal: Option<BTreeMap<IpAddr, Member>>,
    /// Orders may have to be others than the last.
    plans_anew: bool,
    /// When each node was last sent an order.
    sent: BTreeMap<Member, Instant>,
    /// Lives whose lease has ended, as a majority said at that time.
    gone: Vec<(Member, u64, Instant)>,
    /// The nodes that are not heard.
    pub(super) silent: Vec<Member>,
    /// When the leader has to look again: a node may be silent then, or a question lost.
    pub(super) due: Instant,
    /// A node that has just lost its vote may still have addresses: nothing is given meanwhile.
    waits: bool,
}

impl Leader {
    pub(super) fn new(term: Term) -> Self {
        Self { term, plans_anew: true, ..Self::default() }
    }

    /// Whether it leads this term, of which version 1 says the life alone.
    pub(super) fn is_of(&self, term: Term) -> bool {
        self.term == term || (term.number == 0 && term.life == self.term.life)
    }

    pub(super) fn assign(&mut self, goal: BTreeMap<IpAddr, Member>) {
        self.plans_anew |= self.goal.replace(goal) != self.goal;
    }

    pub(super) const fn set_waits(&mut self, waits: bool) {
        self.plans_anew |= self.waits != waits;
        self.waits = waits;
    }

    /// The list of voters has changed: what others said by the former one does not count.
    pub(super) fn forget_questions(&mut self) {
        self.questions.clear();
        self.plans_anew = true;
    }

    /// The nodes that all others are to grant nothing.
    pub(super) fn shuns(&self) -> Members {
        let shunned = self.blocked.iter().filter(|(_, blocked)| blocked.shunned_until.is_some());
        shunned.map(|(member, _)| *member).collect()
    }

    /// A node says what it has. What was ordered counts as held until a later order was taken. True if that is news.
    pub(super) fn reported(&mut self, from: Member, report: &Report) -> bool {
        let known = self.table.get(&from).filter(|entry| entry.life.is_some());
        if known.is_some_and(|entry| {
            entry.life > Some(report.life) || (entry.life == Some(report.life) && report.order < entry.order)
        }) {
            return false;
        }
        let same = known.is_some_and(|entry| {
            (entry.life, entry.order, entry.leased, entry.digest)
                == (Some(report.life), report.order, report.leased, report.digest)
        });
        if same {
            return false;
        }
        self.orders.retain(|(member, life), _| *member != from || *life >= report.life);
        let lists = report.lists();
        let mut may = lists.holds.clone();
        if let Some(orders) = self.orders.get_mut(&(from, report.life)) {
            orders.retain(|(number, _)| *number > report.order);
            may.extend(orders.iter().flat_map(|(_, addresses)| addresses).copied());
        }
        let Report { life, leased, order, digest, .. } = *report;
        let entry = Entry { life: Some(life), leased, may, leaving: lists.leaving.clone(), order, digest };
        self.table.insert(from, entry);
        self.plans_anew = true;
        true
    }

    /// Tells all whose lease has ended: a voter whose clock went wrong may have said so of a node that lives, and
    /// would go on answering it.
    pub(super) fn tell_gone(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.gone.retain(|(.., at)| now.since(*at) < LONGEST);
        let term = self.term;
        out.extend(self.gone.iter().map(|&(of, life, _)| Effect::SendAll(Message::Gone { of, life, term })));
    }

    /// Whether the lease of a node has surely ended.
    pub(super) fn is_gone(&self, member: Member) -> bool {
        self.table.get(&member).is_some_and(|entry| entry.life.is_none())
    }

    /// Whether a node has no address any more, and is to have none.
    pub(super) fn has_nothing(&self, member: Member) -> bool {
        let empty = |entry: &Entry| entry.may.is_empty() && entry.leaving.is_empty();
        self.table.get(&member).is_some_and(empty)
    }

    /// Every node that has reported, with what it has or may have.
    pub(super) fn holders(&self) -> impl Iterator<Item = (Member, &Addresses)> {
        self.table
            .iter()
            .filter(|(_, entry)| entry.life.is_some())
            .map(|(member, entry)| (*member, &entry.may))
    }

    /// A node says that the lease of another has ended. True once a majority does.
    pub(super) fn ended(
        &mut self,
        now: Instant,
        by: Member,
        of: Member,
        (number, by_version_1): (u64, bool),
        majority: usize,
    ) -> bool {
        let Some(question) = self.questions.get_mut(&of) else { return false };
        // Version 1 does not hear how long its answer is to count.
        let lasts = if by_version_1 { PROMISE } else { question.lasts };
        if question.number != number || now.since(question.asked) >= lasts {
            return false;
        }
        question.by.insert(by);
        question.by.len() >= majority
    }

    /// The lease of a node has surely ended: it has nothing any more, and that life gets no other.
    pub(super) fn found_gone(
        &mut self,
        now: Instant,
        of: Member,
        granted: &mut Granted,
        out: &mut Vec<Effect>,
    ) {
        self.questions.remove(&of);
        self.table.insert(of, Entry::default());
        self.plans_anew = true;
        let life = granted.life(of);
        granted.refuse(of, life);
        self.gone.push((of, life, now));
        self.tell_gone(now, out);
    }

    /// Asks after silent nodes, and gives orders. Returns the node to lead instead, if this node misses one that others
    /// reach.
    pub(super) fn work(&mut self, view: &mut View<'_>, out: &mut Vec<Effect>) -> Option<Member> {
        let View { now, me, voters, .. } = *view;
        let since = *self.since.get_or_insert(now);
        if !self.waits {
            self.table.retain(|member, _| voters.contains(member));
            self.blocked.retain(|member, _| voters.contains(member));
        }
        self.silent.clear();
        self.due = Instant::NEVER;
        for &voter in voters.iter().filter(|voter| **voter != me) {
            if view.reaches(voter) {
                self.questions.remove(&voter);
                self.due = self.due.min(view.granted.until(voter).unwrap_or(self.due));
            } else {
                self.silent.push(voter);
                if self.is_gone(voter) {
                    self.questions.remove(&voter);
                } else {
                    self.ask(view, voter, out);
                    self.due = self.due.min(now + ASK_AGAIN);
                }
            }
            // A node that has just been elected may not have heard all.
            if self.keeps_waiting(view, voter) && now.since(since) >= UNHEARD_MAX {
                let successor = view.better_leader(voter);
                if successor.is_some() {
                    return successor;
                }
            }
        }
        self.give_orders(view, out);
        None
    }

    /// Notes for how long others wait for a node, and has it shunned if that is too long. True if it was not heard for
    /// long enough to look for a better leader.
    fn keeps_waiting(&mut self, view: &View<'_>, voter: Member) -> bool {
        let (now, is_heard, is_gone) = (view.now, view.reaches(voter), self.is_gone(voter));
        let behind = |entry: &Entry| {
            let orders = entry.life.and_then(|life| self.orders.get(&(voter, life)));
            entry.leased
                && orders.is_some_and(|orders| orders.iter().any(|(number, _)| *number > entry.order))
        };
        let waits = !is_gone && (!is_heard || self.table.get(&voter).is_none_or(behind));
        let blocked = self.blocked.entry(voter).or_default();
        if let Some(until) = blocked.shunned_until {
            // A node that hears all much too late speaks, too.
            let answers = view.own.answered_at(voter).is_some_and(|sent| now.since(sent) < WAIT_MAX);
            if now >= until && is_gone && answers {
                (blocked.shunned_until, blocked.since) = (None, None);
            }
            return false;
        }
        if is_gone && !is_heard && view.better_leader(voter).is_some() {
            // The voter is back where this node does not reach it, and may be the only one that can serve an address.
            return now.since(*blocked.since.get_or_insert(now)) >= WAIT_MAX;
        }
        if !waits {
            blocked.since = None;
            return false;
        }
        let waited = now.since(*blocked.since.get_or_insert(now));
        if waited >= WAIT_MAX && !view.plants.has(Plant::WaitsForEver) {
            blocked.shunned_until = Some(now + SHUN.times(1 << blocked.times.min(SHUN_DOUBLED_MAX)));
            blocked.times += 1;
        }
        !is_heard && waited >= UNHEARD_MAX
    }

    /// Says what each node is to have now: what no other has or may have. Until all have reported nothing can be given,
    /// so each keeps what it has.
    fn give_orders(&mut self, view: &mut View<'_>, out: &mut Vec<Effect>) {
        if self.goal.is_none() {
            return;
        }
        if core::mem::take(&mut self.plans_anew) {
            let reported = view.plants.has(Plant::GivesUnheard)
                || (!self.waits && view.voters.iter().all(|voter| self.table.contains_key(voter)));
            let mut wanted = self.wanted(reported);
            for &member in view.voters {
                self.order(view, member, wanted.remove(&member).unwrap_or_default());
            }
        }
        for &member in view.voters {
            if view.reaches(member) {
                out.extend(self.send_order(view, member));
            }
        }
    }

    fn wanted(&self, reported: bool) -> BTreeMap<Member, Addresses> {
        // Of each address: which node has it by an order, which has it at all, and how many do.
        let mut holders: BTreeMap<IpAddr, (Option<Member>, Member, u32)> = BTreeMap::new();
        for (member, entry) in &self.table {
            for (address, keeps) in
                entry.may.iter().map(|one| (one, true)).chain(entry.leaving.iter().map(|one| (one, false)))
            {
                let known = holders.entry(*address).or_insert((None, *member, 0));
                if known.2 == 0 || known.1 != *member {
                    (known.1, known.2) = (*member, known.2 + 1);
                }
                if keeps {
                    known.0.get_or_insert(*member);
                }
            }
        }
        let has = |member: Member, address| {
            self.table.get(&member).is_some_and(|entry| entry.may.contains(address))
        };
        let mut wanted: BTreeMap<Member, Vec<IpAddr>> = BTreeMap::new();
        if reported {
            for (address, goal) in self.goal.iter().flatten() {
                let to = match holders.get(address) {
                    None => Some(*goal),
                    // The goal keeps what it has; another node that may have it, too, is told to let it go.
                    Some(_) if has(*goal, address) => Some(*goal),
                    // The address is let go first, and given then.
                    Some((_, holder, 1)) => (holder == goal).then_some(*goal),
                    // The goal could not have it yet, because a third node is not rid of it.
                    Some((keeps, ..)) => *keeps,
                };
                if let Some(to) = to {
                    wanted.entry(to).or_default().push(*address);
                }
            }
        } else {
            let alone =
                holders.iter().filter(|(address, (_, holder, count))| *count == 1 && has(*holder, *address));
            for (address, (_, holder, _)) in alone {
                wanted.entry(*holder).or_default().push(*address);
            }
        }
        wanted.into_iter().map(|(member, all)| (member, all.into_iter().collect())).collect()
    }

    /// Notes the order for a node that has reported, if it is another than the last.
    fn order(&mut self, view: &mut View<'_>, member: Member, wanted: Addresses) {
        let takes = |entry: &&mut Entry| entry.leased || view.plants.has(Plant::EarlyOrderKept);
        let Some(entry) = self.table.get_mut(&member).filter(takes) else { return };
        let Some(life) = entry.life else { return };
        let orders = self.orders.entry((member, life)).or_default();
        // A node may have something else on than the last order that it took: other rules held meanwhile.
        let known = orders.last().map_or(&entry.may, |(_, last)| last);
        // The first order of a term tells all that they live by orders.
        if *known != wanted || orders.is_empty() && entry.order == 0 {
            *view.numbers += 1;
            entry.may.extend(wanted.iter().copied());
            orders.push((*view.numbers, wanted));
            self.sent.remove(&member);
        }
    }

    /// The last order, if it was not taken yet and may have been lost.
    fn send_order(&mut self, view: &View<'_>, member: Member) -> Option<Effect> {
        let entry = self.table.get(&member)?;
        let life = entry.life?;
        let (number, addresses) = self.orders.get(&(member, life))?.last()?;
        if *number <= entry.order {
            return None;
        }
        self.due = self.due.min(view.now + ORDER_AGAIN);
        if self.sent.get(&member).is_some_and(|sent| view.now.since(*sent) < ORDER_AGAIN) {
            return None;
        }
        let answers = if member == view.me { u64::MAX } else { view.granted.number(member) };
        let (term, number, addresses) = (self.term, *number, addresses.clone());
        self.sent.insert(member, view.now);
        Some(Effect::Send(member, Message::Order { term, life, answers, number, addresses }))
    }

    fn ask(&mut self, view: &mut View<'_>, of: Member, out: &mut Vec<Effect>) {
        let now = view.now;
        if let Some(silence) = view.silence {
            if view.contacts.silence(now, of).is_none_or(|silent| silent >= silence) {
                self.found_gone(now, of, view.granted, out);
            }
            return;
        }
        let before = self.questions.get(&of).map(|question| (question.asked, question.lasts));
        let due = |(asked, lasts): (Instant, Duration)| {
            now.since(asked) >= NEXT_QUESTION + Duration((lasts.0 - PROMISE.0) * 105 / 100)
        };
        if before.is_none_or(due) {
            let lasts = before.map_or(PROMISE, |(_, lasts)| lasts.times(2).min(PROMISE_MAX));
            *view.numbers += 1;
            let by = BTreeSet::from([view.me]);
            let sent = Instant::START;
            self.questions.insert(of, Question { number: *view.numbers, asked: now, sent, lasts, by });
            if !view.plants.has(Plant::VoucherAnswers) {
                view.granted.vouch(now, of, lasts);
            }
        }
        let Some(question) = self.questions.get_mut(&of) else { return };
        if now.since(question.sent) >= ASK_AGAIN && now.since(question.asked) < question.lasts {
            question.sent = now;
            let (number, term, lasts) = (question.number, self.term, question.lasts);
            let others = view.voters.iter().filter(|voter| **voter != view.me && **voter != of);
            out.extend(
                others.map(|voter| Effect::Send(*voter, Message::HasEnded { of, number, term, lasts })),
            );
        }
    }
}

impl Leader {
    /// Checks the invariants, given the node's term and the last sequence number it has used.
    pub(super) fn check(&self, term: Term, last: u64) {
        assert_eq!(self.term, term, "a leader steps down when it learns of a later term");
        for ((member, life), orders) in &self.orders {
            let numbers = orders.iter().map(|(number, _)| *number);
            assert!(numbers.chain([last + 1]).is_sorted_by(|a, b| a < b), "assignment numbers increase");
            if let Some(entry) = self.table.get(member).filter(|entry| entry.life == Some(*life)) {
                let mut sent = orders.iter().flat_map(|(_, addresses)| addresses);
                assert!(sent.all(|one| entry.may.contains(one)), "an assignment in flight counts as held");
            }
        }
        for (of, question) in &self.questions {
            assert!(*of != term.leader && question.number <= last, "expiry queries are about other nodes");
        }
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Leader {
    pub(super) fn shift(&mut self, shift: &Shift) {
        for question in self.questions.values_mut() {
            shift.moment(&mut question.asked);
            shift.moment(&mut question.sent);
        }
        for blocked in self.blocked.values_mut() {
            blocked.since.iter_mut().for_each(|at| shift.moment(at));
            blocked.shunned_until.iter_mut().for_each(|at| shift.deadline(at));
        }
        self.since.iter_mut().for_each(|at| shift.moment(at));
        self.sent.retain(|_, at| shift.is_within(ORDER_AGAIN, *at));
        self.sent.values_mut().for_each(|at| shift.moment(at));
        self.gone.retain(|(.., at)| shift.is_within(LONGEST, *at));
        self.gone.iter_mut().for_each(|(.., at)| shift.moment(at));
        shift.moment(&mut self.due);
    }

    pub(super) fn renumber(&mut self, me: Member, new: &mut Renumber<'_>) {
        self.term.renumber(new);
        for (member, entry) in &mut self.table {
            entry.life = entry.life.map(|life| new(Count::Life(*member), life));
            entry.order = new(Count::Order(me), entry.order);
        }
        for ((member, life), mut orders) in core::mem::take(&mut self.orders) {
            for (number, _) in &mut orders {
                *number = new(Count::Order(me), *number);
            }
            self.orders.insert((member, new(Count::Life(member), life)), orders);
        }
        for question in self.questions.values_mut() {
            question.number = new(Count::Order(me), question.number);
        }
        for (member, life, _) in &mut self.gone {
            *life = new(Count::Life(*member), *life);
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::sync::Arc;

    use super::super::message::Lists;
    use super::*;

    #[test]
    fn a_node_that_has_less_than_its_last_order_said_is_ordered_again() {
        let (me, other) = (Member(0), Member(1));
        let address = IpAddr::from([10, 0, 0, 1]);
        let mut leader = Leader::new(Term { number: 1, leader: me, life: 1 });
        let (mut granted, contacts, mut numbers) = (Granted::default(), Contacts::default(), 0);
        granted.heard(Instant::START, other, (1, 1), Duration::from_secs(1), true);
        let mut orders = |order: u64, holds: &[IpAddr]| {
            let lists = Lists { holds: holds.iter().copied().collect(), ..Lists::default() };
            let own = Report { life: 1, order: 9, leased: true, ..Report::default() };
            let digest = lists.digest();
            leader.reported(me, &own);
            leader.reported(other, &Report { order, digest, lists: Some(Arc::new(lists)), ..own });
            leader.assign(BTreeMap::from([(address, other)]));
            let mut out = Vec::new();
            let mut view = View {
                now: Instant::START,
                me,
                voters: &[me, other],
                silence: None,
                reaches: Members::default(),
                reports: &BTreeMap::new(),
                contacts: &contacts,
                own: &OwnLease::default(),
                granted: &mut granted,
                numbers: &mut numbers,
                plants: Plants::default(),
            };
            leader.work(&mut view, &mut out);
            let number = |effect| {
                let Effect::Send(_, Message::Order { number, .. }) = effect else { return None };
                Some(number)
            };
            out.into_iter().filter_map(number).collect::<Vec<_>>()
        };
        assert_eq!(orders(0, &[]), [1]);
        assert_eq!(orders(1, &[address]), []);
        // The node went by other rules meanwhile, and has nothing.
        assert_eq!(orders(1, &[]), [2]);
    }
}
