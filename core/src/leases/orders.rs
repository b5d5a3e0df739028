//! What this node has on: what the last order lets it have, while it has a lease.

use alloc::vec::Vec;
use core::net::IpAddr;

use super::hosted::State;
use super::message::{Addresses, Term};
use super::{Effect, Leases, Plant};
use crate::time::Instant;

impl Leases {
    /// Takes everything off.
    pub(super) fn take_off(&mut self, out: &mut Vec<Effect>) {
        if !self.by_other_rules {
            self.take_off_if(|_, _| true, out);
        }
    }

    pub(super) fn remove_unwanted(&mut self, out: &mut Vec<Effect>) {
        self.take_off_if(|may, address| !may.contains(address), out);
    }

    fn take_off_if(&mut self, goes: impl Fn(&Addresses, &IpAddr) -> bool, out: &mut Vec<Effect>) {
        let goes: Vec<IpAddr> = self.serving().filter(|address| goes(&self.may, address)).collect();
        for address in goes {
            self.hosted.set(address, State::Leaves);
            self.changes += 1;
            out.push(Effect::TakeOff(address));
        }
    }

    /// Puts on what this node may have, if it has a lease. What still leaves comes back once it has left.
    pub(super) fn put_on(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.complete || !self.lease_began || !self.has_lease(now) {
            return;
        }
        self.complete = true;
        for &address in &self.may {
            if self.hosted.get(address).is_none() {
                self.hosted.set(address, State::Comes);
                self.changes += 1;
                out.push(Effect::PutOn(address));
            }
        }
    }

    /// A lease that lasted until `end` is over: what this host has from it goes in time, whether this node is late or
    /// not.
    pub(super) fn fence(&mut self, now: Instant, end: Instant) {
        let leaving = self.hosted.iter().filter(|(_, state)| *state == State::Leaves);
        let leaving = leaving.map(|(address, _)| address).collect();
        self.fenced = (end.max(now) + self.timing.fence, leaving);
    }

    /// An order for `life`, given when the leader had heard the heartbeat that it `answers`.
    pub(super) fn ordered(
        &mut self,
        now: Instant,
        term: Term,
        (life, answers, number): (u64, u64, u64),
        addresses: Addresses,
        out: &mut Vec<Effect>,
    ) {
        let late = life != self.life
            || answers <= self.leaseless_beat
            || (term == self.term && number <= self.order);
        if term < self.term || (late && !self.plants.has(Plant::LateOrderObeyed)) {
            return;
        }
        self.hear_term(term);
        // An order that was under way when the leader stopped does not say which node leads.
        self.vacant = self.resigned == term;
        // Without a lease no order is taken, nor kept for later.
        if self.by_other_rules
            || self.waits_for_other_list(now)
            || !self.has_lease(now) && !self.plants.has(Plant::EarlyOrderKept)
        {
            return;
        }
        // The leader hears at once that it was taken.
        (self.order, self.heartbeat_at) = (number, now);
        if self.may != addresses {
            self.may = addresses;
            self.complete = false;
            self.changes += 1;
        }
        self.remove_unwanted(out);
        self.put_on(now, out);
    }
}
