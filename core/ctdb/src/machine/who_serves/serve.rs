//! Public addresses come to this node: TAKEOVER_IP becomes an event, whose end becomes an answer.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::Placed;
use standin_base::time::Instant;

use super::super::super::context::{Cx, cx};
use super::super::super::control_answers::Answer;
use super::super::super::events::{Ended, Event, Wanted};
use super::super::super::notice::{BanCause, Notice};
use super::super::super::pending_requests::Asker;
use super::super::super::plant::Plant;
use super::super::super::public_addresses::{Refused, Takeover, Took, Updated};
use super::super::super::types::Pnn;
use super::super::super::wire::PublicIp;
use super::super::event_start::After;
use super::super::{Daemon, Out};
use super::give_up::WAITING_MAX;

impl Daemon {
    /// TAKEOVER_IP; answered late if an event has to run.
    pub(in super::super) fn takeover_asked(
        &mut self,
        now: Instant,
        out: Out<'_>,
        asker: Option<Asker>,
        ip: &PublicIp,
    ) -> Option<Answer> {
        let address = ip.address.ip();
        self.note_order(now, asker, ip);
        if self.rules.are_leases() {
            return self.move_here(now, out, asker, (ip.pnn, address));
        }
        self.serve(now, out, asker, (ip.pnn, address))
    }

    /// An address comes to this node by a takeover run; answered late if an event has to run.
    pub(in super::super) fn serve(
        &mut self,
        now: Instant,
        out: Out<'_>,
        asker: Option<Asker>,
        (to, address): (Pnn, IpAddr),
    ) -> Option<Answer> {
        self.placed(asker, address);
        let (me, have) = (self.state.own(), self.have(address));
        // The kernel has it still, but not for long: it is taken anew once it has gone.
        if let Some(asker) = asker.filter(|_| to == me && self.take_may_wait())
            && self.addresses.is_releasing(address)
        {
            self.takes.push((address, asker));
            return None;
        }
        let after = After::Takeover(asker, address);
        let (event, wanted) = match self.addresses.takeover(me, to, address, have) {
            // The address is coming anyway: the asker is told when it is here.
            Takeover::Refused(Refused::Changing)
                if self.take_may_wait() && self.addresses.is_taking(address) =>
            {
                self.takes.extend(asker.map(|asker| (address, asker)));
                return None;
            }
            Takeover::Refused(_) => {
                out.notice(Notice::TakeFailed { address, status: -1 });
                return Some(Answer::REFUSED);
            }
            Takeover::NotOurs => return Some(Answer::OK),
            Takeover::Conflict { holder } => {
                out.notice(Notice::AddressConflict { address, holder });
                self.conflicts.extend(asker);
                self.ban_self(now, out, BanCause::Conflict);
                self.answer_conflicts(out);
                return None;
            }
            Takeover::Held => {
                out.notice(Notice::TakeRedundant { address });
                // Clients may have learnt of the node that is back, which has just released it.
                if self.config.fixes.announce_kept && self.has_just_rejoined(now) {
                    self.addresses.announce_again(&mut cx!(self, now, out), address);
                }
                return Some(Answer::OK);
            }
            // What a forbidden one changed so far stays changed, as in ctdbd: the local check will see to it.
            Takeover::Take { .. } if self.is_forbidden(Event::TakeIp) => (Event::TakeIp, None),
            Takeover::Update { .. } if self.is_forbidden(Event::UpdateIp) => (Event::UpdateIp, None),
            Takeover::Take { interface, bits } => {
                out.notice(Notice::Taking { address, interface: interface.as_str().into() });
                let to = Placed { interface, address, prefix: bits };
                (Event::TakeIp, Some(Wanted::take(to, after)))
            }
            Takeover::Update { from, to, bits } => {
                let (old, new) = (from.as_deref().map(Into::into), to.as_str().into());
                out.notice(Notice::Updating { address, from: old, to: new });
                let to = Placed { interface: to, address, prefix: bits };
                let found = self.kernel.places_of(address);
                (Event::UpdateIp, Some(Wanted::update(to, from, found, after)))
            }
        };
        let status = if let Some(wanted) = wanted {
            if self.want(now, out, wanted) {
                return None;
            }
            Ended::Cancelled.status(event)
        } else {
            -1
        };
        self.takeover_ended(now, out, asker, address, event, status);
        None
    }

    fn take_may_wait(&self) -> bool {
        self.config.fixes.wait_for_changes && self.takes.len() < WAITING_MAX
    }

    /// A release has ended, and meanwhile the address was wanted here again.
    pub(in super::super) fn take_what_went(&mut self, now: Instant, out: Out<'_>, address: IpAddr) {
        if self.rules.are_leases() {
            return;
        }
        if !self.is_wanted_back(address) {
            return self.answer_takes(out, address, &Answer::REFUSED);
        }
        for asker in self.end_takes(address) {
            if let Some(answer) = self.serve(now, out, Some(asker), (self.state.own(), address)) {
                self.reply(out, asker, &answer);
            }
        }
    }

    fn is_forbidden(&self, event: Event) -> bool {
        !self.may_run(event) && !self.config.plants.has(Plant::NormalModeUnchecked)
    }

    /// The event `takeip` or `updateip` has ended, or will not run.
    pub(in super::super) fn takeover_ended(
        &mut self,
        now: Instant,
        out: Out<'_>,
        asker: Option<Asker>,
        address: IpAddr,
        event: Event,
        status: i32,
    ) {
        if event == Event::TakeIp {
            self.taken(now, out, address, status);
        } else {
            self.updated(now, out, address, status);
        }
        self.reply_all(out, asker, &Answer::status(status));
        self.release_what_came(now, out, address);
    }

    fn taken(&mut self, now: Instant, out: Out<'_>, address: IpAddr, status: i32) {
        self.answer_takes(out, address, &Answer::status(status));
        match self.addresses.take_ended(&mut cx!(self, now, out), address, status == 0) {
            Took::Taken { interface } => self.say_taken(out, address, &interface),
            Took::Forgotten => {}
            Took::Failed => out.notice(Notice::TakeFailed { address, status }),
        }
    }

    fn updated(&mut self, now: Instant, out: Out<'_>, address: IpAddr, status: i32) {
        match self.addresses.update_ended(address, status == 0) {
            Updated::Moved { to } => {
                out.notice(Notice::Updated { address, to: to.as_str().into() });
                // The stock script does so itself.
                if !self.events.has_address_script() {
                    self.addresses.announce_again(&mut cx!(self, now, out), address);
                }
            }
            Updated::Forgotten => {}
            Updated::Restored { .. } | Updated::Unassigned => {
                out.notice(Notice::TakeFailed { address, status });
            }
        }
    }

    /// An address has come, or not, and meanwhile it was wanted gone.
    fn release_what_came(&mut self, now: Instant, out: Out<'_>, address: IpAddr) {
        let waiting: Vec<_> = self.releases.extract_if(.., |(of, ..)| *of == address).collect();
        for (_, asker, holder) in waiting {
            if let Some(answer) = self.give_up(now, out, asker, address, holder) {
                self.reply_all(out, asker, &answer);
            }
        }
        let unfit = self.config.fixes.wait_for_changes
            && (self.state.own_flags().is_inactive() || self.standing.gave_up);
        if unfit && self.kernel.holds(address) && !self.is_changing(address) {
            self.begin_drop(now, out, address);
        }
    }
}
