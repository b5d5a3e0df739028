//! Public addresses leave this node: RELEASE_IP, and giving up all of them, become events, whose ends
//! become answers.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Fact;
use standin_base::time::Instant;

use super::super::super::context::{Cx, cx};
use super::super::super::control_answers::Answer;
use super::super::super::events::Wanted;
use super::super::super::notice::Notice;
use super::super::super::pending_requests::Asker;
use super::super::super::plant::Plant;
use super::super::super::public_addresses::{Release, Released};
use super::super::super::types::Pnn;
use super::super::super::wire::{PublicIp, PublicIpList};
use super::super::event_start::After;
use super::super::{Daemon, Out};

/// How many requests may wait for changes under way. (Our limit.)
pub(in super::super) const WAITING_MAX: usize = 4096;

impl Daemon {
    pub(in super::super) fn release_asked(
        &mut self,
        now: Instant,
        out: Out<'_>,
        asker: Option<Asker>,
        ip: &PublicIp,
    ) -> Option<Answer> {
        self.placed(asker, ip.address.ip());
        self.note_order(now, asker, ip);
        if self.rules.are_leases() {
            // `ctdb moveip` tells all others first. It goes once it is wanted elsewhere and the leader says so.
            self.placement.want_no_more(ip.address.ip());
            return Some(Answer::OK);
        }
        if self.addresses.is_releasing(ip.address.ip()) {
            self.answer_takes(out, ip.address.ip(), &Answer::OVERRIDDEN);
        }
        self.give_up(now, out, asker, ip.address.ip(), ip.pnn.known())
    }

    /// The addresses that a leader may give to this node. It must not count on one that is on its way out.
    pub(in super::super) fn offered(&self) -> PublicIpList {
        let mut list = self.addresses.available(self.could_take());
        for ip in &mut list.ips {
            if self.config.fixes.offer_when_ready && self.addresses.is_releasing(ip.address.ip()) {
                ip.pnn = Pnn::UNKNOWN;
            }
        }
        list
    }

    /// Whether a take waits for the release of an address, and will be carried out.
    pub(super) fn is_wanted_back(&self, address: IpAddr) -> bool {
        let is_out =
            self.state.own_flags().is_inactive() || self.standing.gave_up || self.standing.is_dropping();
        !is_out && !self.rules.are_leases() && self.takes.iter().any(|(of, _)| *of == address)
    }

    /// Answers all takes that wait for an address.
    pub(super) fn answer_takes(&mut self, out: Out<'_>, address: IpAddr, answer: &Answer) {
        let askers = self.end_takes(address);
        self.reply_all(out, askers, answer);
    }

    /// Remembers which leader placed an address. A former leader counts: its orders may have
    /// been long under way. What an operator moves no leader has to approve of.
    pub(in super::super) fn placed(&mut self, asker: Option<Asker>, address: IpAddr) {
        let by = match asker {
            Some(Asker::Node(by, _)) => Some(by),
            Some(Asker::Own(_)) => self.state.me,
            Some(Asker::Client(..)) | None => None,
        };
        let leaders = [self.state.leader, self.state.former_leader];
        self.addresses.placed(address, by.filter(|_| leaders.contains(&by)));
    }

    pub(in super::super) fn give_up(
        &mut self,
        now: Instant,
        out: Out<'_>,
        asker: Option<Asker>,
        address: IpAddr,
        holder: Option<Pnn>,
    ) -> Option<Answer> {
        // The address may be here any moment: it goes as soon as it has come.
        if self.may_wait() && self.addresses.is_taking(address) {
            self.releases.push((address, asker, holder));
            return None;
        }
        // Where the kernel is not looked at, what counts is whether it was given an interface.
        let assigned = || self.addresses.get(address).is_some_and(|entry| entry.interface().is_some());
        let (me, have) =
            (self.state.own(), if self.config.test_mode { assigned() } else { self.have(address) });
        self.cancel_requested_arp(address);
        match self.addresses.release(&mut cx!(self, now, out), me, holder, address, have) {
            Release::NotOurs => Some(Answer::OK),
            Release::Redundant => {
                out.notice(Notice::ReleaseRedundant { address, holder });
                Some(Answer::OK)
            }
            Release::Busy if self.config.plants.has(Plant::BusyReleaseForgiven) => Some(Answer::OK),
            // The address is going anyway: the asker is told when it is gone.
            Release::Busy if self.may_wait() && self.addresses.is_releasing(address) => {
                self.releases.push((address, asker, holder));
                None
            }
            Release::Busy => {
                out.notice(Notice::ReleaseFailed { address });
                Some(Answer::REFUSED)
            }
            Release::Run { interface, bits } => {
                let (found, after) = (self.kernel.places_of(address), After::Release(asker, address, holder));
                out.notice(Notice::Releasing { address });
                let runs = self.want(now, out, Wanted::release(address, bits, interface, found, after));
                if runs { None } else { Some(self.release_ended(out, address, holder)) }
            }
        }
    }

    /// Whether a release of what is being changed waits for that. ctdbd hears nothing while it gives
    /// up everything: there it waits only then, and what was coming has come and gone afterwards.
    fn may_wait(&self) -> bool {
        let waits = self.config.fixes.wait_for_changes || self.standing.is_dropping();
        waits && self.releases.len() < WAITING_MAX
    }

    /// Whether an address counts as being here: ctdbd's test whether it can be bound.
    pub(in super::super) fn have(&self, address: IpAddr) -> bool {
        !self.config.failover_disabled && self.kernel.holds(address)
    }

    /// Begins to give an address up with all the others; false if there is nothing to wait for.
    pub(in super::super) fn begin_drop(&mut self, now: Instant, out: Out<'_>, address: IpAddr) -> bool {
        let have = self.kernel.holds(address);
        self.cancel_requested_arp(address);
        let release = self.addresses.drop_one(&mut cx!(self, now, out), address, have);
        let Release::Run { interface, bits } = release else { return false };
        let (found, after) = (self.kernel.places_of(address), After::Drop(address));
        out.notice(Notice::Releasing { address });
        let runs = self.want(now, out, Wanted::release(address, bits, interface, found, after));
        if !runs {
            self.release_ended(out, address, None);
        }
        runs
    }

    /// A release has ended: is the address gone? That is what its asker hears.
    pub(in super::super) fn release_ended(
        &mut self,
        out: Out<'_>,
        address: IpAddr,
        holder: Option<Pnn>,
    ) -> Answer {
        if self.config.test_mode && self.knows_leases() {
            // Leases may have recorded the address as present, and no kernel will report that it is gone.
            for place in self.kernel.places_of(address) {
                self.kernel.apply(&Fact::Vanished(place));
            }
        }

        let still_there = self.kernel.holds(address);
        let me = self.state.own();
        let waiting: Vec<_> = self.releases.extract_if(.., |(of, ..)| *of == address).collect();
        let holder = waiting.last().map_or(holder, |(_, _, holder)| *holder);
        // An asker that hears of success gives the address to another node.
        let gone = if self.is_wanted_back(address) { Answer::OVERRIDDEN } else { Answer::OK };
        let askers = waiting.into_iter().filter_map(|(_, asker, _)| asker);
        self.reply_all(out, askers, &if still_there { Answer::REFUSED } else { gone.clone() });
        match self.addresses.release_ended(me, address, holder, still_there) {
            Released::Done { .. } => {
                self.say_released(out, address, holder);
                gone
            }
            Released::Stays => {
                out.notice(Notice::ReleaseFailed { address });
                Answer::REFUSED
            }
        }
    }
}
