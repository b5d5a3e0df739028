//! Heartbeats: each asks for a lease, and says what its sender has.

use alloc::vec::Vec;
use core::net::IpAddr;

use super::granted::Heard;
use super::hosted::State;
use super::leader::Leader;
use super::lists::Digested;
use super::members::Members;
use super::message::{Lists, Message, Report, Term};
use super::timing::OTHER_RULES_WAIT;
use super::{Effect, Leases, Member, Plant};
use crate::time::{Duration, Instant};

/// How long a node waits for the heartbeat that its own follows.
const BEAT_WAIT: Duration = Duration::from_millis(5);
/// The heartbeats of more nodes than this would not fit into a socket's buffer at once.
const TOGETHER_MAX: usize = 16;

impl Leases {
    /// What this node says of itself.
    pub(super) fn report(&mut self, now: Instant) -> Report {
        if core::mem::replace(&mut self.listed, self.changes) != self.changes {
            let comes =
                |address: &&IpAddr| self.hosted.get(**address).is_none_or(|state| state == State::Comes);
            let coming = self.may.iter().filter(comes).copied().collect();
            let all = self.hosted.iter().map(|(address, _)| address);
            let leaving = all.filter(|address| !self.may.contains(address)).collect();
            self.set_lists(Lists {
                holds: self.may.clone(),
                coming,
                leaving,
                ..Lists::clone(&self.lists.lists)
            });
        }
        let Digested { digest, lists } = self.lists.clone();
        Report {
            life: self.life,
            order: self.order,
            leased: self.lease_began,
            hears: self.contacts.heard(now, self.timing.lease),
            reaches: self.others().filter(|other| self.granted.waits_for(now, *other)).collect(),
            word: self.word,
            digest,
            lists: Some(lists),
        }
    }

    pub(super) fn set_lists(&mut self, lists: Lists) {
        self.lists = Digested::new(lists);
    }

    pub(super) fn beat(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.beat = (self.beat.0 + 1, now);
        let (number, asks) =
            (self.beat.0, if self.by_other_rules { OTHER_RULES_WAIT } else { self.timing.asked() });
        self.own.sent(number, now);
        let mut report = self.report(now);
        self.heartbeat_at = now + self.timing.retry;
        if self.others().all(|other| self.knows_lists(now, other, report.digest)) {
            report.lists = None;
        }
        let shuns = self.leader.as_ref().map(Leader::shuns).unwrap_or_default();
        out.push(Effect::SendAll(Message::Heartbeat { number, asks, term: self.term, report, shuns }));
        self.renewed(now, out);
        if let Some(leader) = &mut self.leader {
            leader.tell_gone(now, out);
        }
        self.lead(now, out);
    }

    /// Whether another node surely has this node's lists of that digest. A silent node may have started anew.
    #[must_use]
    pub fn knows_lists(&self, now: Instant, other: Member, digest: u64) -> bool {
        self.contacts.silence(now, other).is_some_and(|silence| silence < self.timing.lease)
            && self.contacts.has_lists(other, digest)
    }

    /// A majority may have answered a newer heartbeat.
    pub(super) fn renewed(&mut self, now: Instant, out: &mut Vec<Effect>) {
        let others = self.others_needed(now);
        let Some(at) = self.own.renewed_at(others) else { return };
        if at >= self.beat.1 {
            let follows = self.others().any(|other| self.follows_beat_of(other) && self.hears(now, other));
            let waits = if follows { BEAT_WAIT } else { Duration::ZERO };
            self.heartbeat_at = self.beat.1 + self.timing.heartbeat + waits;
        }
        let end = at + self.timing.lease;
        if now < end {
            if !core::mem::replace(&mut self.lease_began, true) {
                self.lease_term = self.term;
                // The leader orders nothing before it hears of the lease.
                (self.leaseless_beat, self.heartbeat_at) = (self.beat.0, now);
                // The guard hears of this lease, and may have done nothing yet.
                self.fenced.0 = Instant::NEVER;
            }
            self.in_force.get_or_insert(now);
            let longer = if self.plants.has(Plant::GuardWaits) { self.timing.fence } else { Duration::ZERO };
            out.push(Effect::HoldUntil(end + longer));
            self.put_on(now, out);
        }
    }

    fn answer(&self, to: Member, (number, report): (u64, &Report), out: &mut Vec<Effect>) {
        let (life, term, knows) = (report.life, self.term, self.contacts.known_of(to));
        out.push(Effect::Send(to, Message::Answer { number, life, term, knows }));
    }

    /// Of two nodes the other leads and does not hear this one: it serves all, and can be told nothing.
    fn make_way(&mut self, now: Instant, from: Member, term: Term, report: &Report, out: &mut Vec<Effect>) {
        let leads = self.majority() == 1 && term == self.term && term.leader == from;
        if leads && self.lease_began && report.lists().holds.iter().any(|address| self.may.contains(address))
        {
            self.begin_life(out);
            self.heartbeat_at = now;
        }
    }

    /// Whether this node speaks when the other has: nodes that speak at the same time wake the others less often.
    fn follows_beat_of(&self, other: Member) -> bool {
        other < self.me && self.voters.len() <= TOGETHER_MAX
    }

    /// Another node asks for a lease.
    pub(super) fn heartbeat_heard(
        &mut self,
        now: Instant,
        from: Member,
        (number, asks, term): (u64, Duration, Term),
        (report, shuns): (Report, Members),
        out: &mut Vec<Effect>,
    ) {
        self.hear_term(term);
        let Some(report) = self.contacts.complete(from, report) else {
            // With this answer it says what it has.
            return self.answer(from, (0, &Report::default()), out);
        };
        if self.majority() == 1 && term == self.term && term.leader == from {
            self.granted.forgive(from);
        }
        let hears_me = self.me.0 >= Members::MAX || report.hears.contains(self.me);
        if term == self.term && term.leader == from && !self.leads() {
            self.contacts.shun(now, shuns);
        }
        if asks < OTHER_RULES_WAIT && !report.lists().holds.is_empty() {
            self.end_waiting();
        }
        if !hears_me {
            self.make_way(now, from, term, &report, out);
        }
        if self.is_new(now) {
            return self.tell_of_other_list(now, from, out);
        }
        let asks = match asks {
            _ if self.plants.has(Plant::NoMargin) => self.timing.lease,
            asks if asks >= OTHER_RULES_WAIT => OTHER_RULES_WAIT,
            // A promise that cannot be kept after a restart is none.
            asks if asks > self.timing.longest() => return,
            asks => asks,
        };
        // A promise to a node that does not hear it is none.
        let is_heard = hears_me || self.plants.has(Plant::OneWayCounts);
        let is_shunned = self.contacts.is_shunned(now, from)
            || self.leader.as_ref().is_some_and(|leader| leader.shuns().contains(from));
        let heard = self.granted.heard(now, from, (report.life, number), asks, is_heard && !is_shunned);
        match heard {
            Heard::Over => out.push(Effect::Send(from, Message::Over { life: report.life })),
            Heard::Ignored => self.answer(from, (0, &report), out),
            Heard::Older(life) => self.answer(from, (0, &Report { life, ..report }), out),
            Heard::Renewed | Heard::Late => {
                self.answer(from, (number, &report), out);
                if heard == Heard::Late {
                    return;
                }
                let leads = |leader: &&mut Leader| leader.is_of(term);
                let news =
                    self.leader.as_mut().filter(leads).is_some_and(|leader| leader.reported(from, &report));
                let known = self.reports.get(&from);
                let same = |known: &Report| {
                    (known.leased, known.word) == (report.leased, report.word)
                        && (known.digest == report.digest || known.lists().are_placed_as(report.lists()))
                };
                if !known.is_some_and(same) {
                    self.offers_changed += 1;
                }
                if known != Some(&report) {
                    self.reports.insert(from, report);
                }
                if news {
                    self.lead(now, out);
                }
                if self.follows_beat_of(from) && now.since(self.beat.1).0 >= self.timing.heartbeat.0 / 2 {
                    self.heartbeat_at = now;
                }
            }
        }
    }
}
