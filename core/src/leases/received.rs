//! What follows from each message of another node.

use alloc::vec::Vec;

use super::message::Message;
use super::timing::PROMISE_MAX;
use super::{Effect, Leases, Member, Plant};
use crate::time::Instant;

impl Leases {
    /// Another voter says something.
    pub(super) fn heard(&mut self, now: Instant, from: Member, message: Message, out: &mut Vec<Effect>) {
        let is_new = self.contacts.note(now, from, self.timing.lease);
        if is_new && (!self.lease_began || self.majority() == 1) {
            // So that the other knows it is heard.
            self.heartbeat_at = now;
        }
        match message {
            Message::Heartbeat { number, asks, term, report, shuns } => {
                self.heartbeat_heard(now, from, (number, asks, term), (report, shuns), out);
            }
            Message::Answer { number, life, term, knows } => {
                self.hear_term(term);
                self.contacts.knows(from, knows);
                if life == self.life {
                    if self.plants.has(Plant::CountsFromAnswer) {
                        self.own.count(from, now);
                    }
                    self.own.answered(from, number);
                    self.renewed(now, out);
                } else if life > self.life && !self.lease_began {
                    // The time of day was set back before this start.
                    self.life = life;
                    self.begin_life(out);
                }
            }
            Message::Over { life } => {
                if life == self.life {
                    // The guard does not know of it, and acts when the lease would have ended.
                    let end = self.lease_end().unwrap_or(now);
                    self.take_off(out);
                    self.begin_life(out);
                    self.fence(now, end);
                }
            }
            Message::HasEnded { of, number, term, lasts } => {
                self.hear_term(term);
                let known = term == self.term && !self.is_new(now);
                if known
                    && self.voters.contains(&of)
                    && of != from
                    && of != self.me
                    && !self.granted.waits_for(now, of)
                {
                    if !self.plants.has(Plant::VoucherAnswers) {
                        self.granted.vouch(now, of, lasts.min(PROMISE_MAX));
                    }
                    out.push(Effect::Send(from, Message::Ended { of, number, term }));
                }
            }
            Message::Ended { of, number, term } => {
                let majority = self.majority();
                let Some(leader) = self.leader.as_mut().filter(|leader| leader.is_of(term)) else { return };
                if !self.granted.waits_for(now, of)
                    && leader.ended(now, from, of, (number, term.number == 0), majority)
                {
                    leader.found_gone(now, of, &mut self.granted, out);
                    self.lead(now, out);
                }
            }
            Message::Gone { of, life, term } => {
                self.hear_term(term);
                if term == self.term
                    && self.voters.contains(&of)
                    && of != self.me
                    && self.granted.life(of) == life
                {
                    self.granted.refuse(of, life);
                }
            }
            Message::Candidate { term, real, reaches } => {
                self.asked_for_vote(now, from, (term, real), reaches, out);
            }
            Message::Vote { term, real, report } => {
                if let Some(report) = self.contacts.complete(from, report) {
                    self.got_vote(now, from, (term, real), report, out);
                }
            }
            Message::Resigned { term, successor } if term == self.term => {
                (self.vacant, self.successor, self.resigned) = (true, successor, term);
            }
            Message::Resigned { .. } => {}
            Message::ServedElsewhere { by_sender } => self.wait_for_others(now, by_sender),
            Message::Order { term, life, answers, number, addresses } => {
                self.ordered(now, term, (life, answers, number), addresses, out);
            }
            // The membership hears these.
            Message::Nodes { .. } | Message::Kept { .. } => {}
        }
    }
}
