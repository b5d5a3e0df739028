//! Carries out the steps of the [`Reconciler`](standin_leases::addresses::reconcile::Reconciler) on a CTDB node.
//!
//! An address is added or removed by a job of its own, and announced at once. Event scripts run afterwards, so that one
//! that hangs delays nothing.

use alloc::string::String;
use core::net::IpAddr;

use standin_base::host::{AddressError, Fact, Job, Placed};
use standin_base::time::Instant;
use standin_leases::Input;
use standin_leases::addresses::kernel::Change;
use standin_leases::addresses::reconcile::{Gate, Step, Then};
use standin_leases::message::Lists;
use standin_leases::ranks::Rank;

use super::super::super::context::{Cx, cx};
use super::super::super::events::{Ended, Event, Wanted};
use super::super::super::jobs::Purpose;
use super::super::super::notice::{AddressFault, Notice};
use super::super::super::public_addresses::{Arrived, Entry};
use super::super::event_start::After;
use super::super::{Daemon, Out};

impl Daemon {
    /// The kernel has changed.
    pub(in super::super) fn look_after_change(&mut self, change: &Change<'_>) {
        let (one, lost) = match change {
            Change::Appeared(address) | Change::Vanished(address) => (Some(*address), [].as_slice()),
            Change::InterfaceChanged { lost, .. } | Change::InterfaceGone { lost, .. } => {
                (None, lost.as_slice())
            }
            Change::Nothing => return,
        };
        let known = one.iter().chain(lost).filter(|address| self.addresses.get(**address).is_some());
        known.for_each(|address| self.reconciler.mark(*address));
    }

    /// What this node could serve, and where operators want addresses that are here.
    pub(in super::super) fn could_serve(&self) -> Lists {
        let mut could = self.reconciler.offers(self.addresses.could_serve(self.offers()), Rank::Full);
        could.wants = self.placement.wants().filter(|address| could.offers.contains(address)).collect();
        could
    }

    /// Brings an address one step nearer to what the leases want; what they are to hear of it.
    pub(in super::super) fn attend(&mut self, now: Instant, out: Out<'_>, address: IpAddr) -> Option<Input> {
        let wanted = self.rules.leased(address)?;
        if self.is_changing(address) {
            // The address is looked at again when that has ended.
            return None;
        }
        let places = self.kernel.places_of(address);
        let is_known = self.addresses.get(address).is_some();
        if !wanted || !is_known {
            self.cancel_requested_arp(address);
            // The stock script would put on again what it is told of, and several events may wait.
            while let Some(told) = self.events.cancel_take(&mut cx!(self, now, out), address) {
                self.ended.push_back(told);
            }
            self.cancel_waiting_take(address);
            if places.is_empty() {
                self.has_left(now, out, address);
                return Some(Input::Released(address));
            }
            if self.addresses.hush(&mut cx!(self, now, out), address) {
                out.notice(Notice::Releasing { address });
            }
            places.into_iter().for_each(|place| self.change(out, place, false));
            return None;
        }
        // Without a link it is not offered, and stays where it is until another has it.
        let to = self.addresses.place_wanted(address)?;
        let Step { remove, then } = self.reconciler.step(&to, places);
        remove.into_iter().for_each(|place| self.change(out, place, false));
        match then {
            Then::Wait => None,
            Then::Add => {
                self.say_what_comes(now, out, address, &to);
                self.change(out, to, true);
                None
            }
            Then::Present => {
                self.has_come(now, out, address, &to);
                Some(Input::Acquired(address))
            }
        }
    }

    fn change(&mut self, out: Out<'_>, place: Placed, adds: bool) {
        self.reconciler.started(place.address);
        let purpose = Purpose::ChangeAddress(place.clone(), adds);
        self.jobs.start(out, purpose, if adds { Job::AddAddress(place) } else { Job::DropAddress(place) });
    }

    fn say_what_comes(&mut self, now: Instant, out: Out<'_>, address: IpAddr, to: &Placed) {
        let interface = to.interface.as_str().into();
        let before = self.addresses.get(address).and_then(|entry| entry.interface()).map(String::from);
        match before {
            Some(from) if from != to.interface => {
                out.notice(Notice::Updating { address, from: Some(from.as_str().into()), to: interface });
            }
            // The address was here and has vanished.
            Some(_) => {
                out.notice(Notice::AddressWrong { address, fault: AddressFault::Missing });
                self.addresses.left(&mut cx!(self, now, out), address);
            }
            None => out.notice(Notice::Taking { address, interface }),
        }
    }

    /// A job that changes an address has ended.
    pub(in super::super) fn address_changed(
        &mut self,
        now: Instant,
        (place, adds): (Placed, bool),
        done: Result<(), AddressError>,
        out: Out<'_>,
    ) {
        let address = place.address;
        let ok = self.reconciler.finished(now, address, adds, done);
        if ok && self.config.test_mode {
            // There is no kernel that would say so.
            self.kernel.apply(&if adds { Fact::Appeared(place) } else { Fact::Vanished(place) });
        }
        if adds && !ok {
            out.notice(Notice::TakeFailed { address, status: -1 });
        }
    }

    /// The kernel has an address that is to be here.
    fn has_come(&mut self, now: Instant, out: Out<'_>, address: IpAddr, to: &Placed) {
        let me = self.state.own();
        match self.addresses.arrived(&mut cx!(self, now, out), me, address, &to.interface) {
            Arrived::Known => {}
            Arrived::New => {
                self.say_taken(out, address, &to.interface);
                self.await_release(now, out, address);
            }
            Arrived::From(from) => {
                out.notice(Notice::Updated { address, to: to.interface.as_str().into() });
                // A `takeip` that still waits will name the new interface.
                if !self.waiting_takes.contains(address) {
                    let after = After::Told(address);
                    let told =
                        Wanted::telling(Event::UpdateIp, &[&from, &to.interface], address, to.prefix, after);
                    // A script that is not told has lost nothing: the address is as it is.
                    let _ = self.want(now, out, told);
                }
            }
        }
    }

    /// The kernel no longer has an address that was to go.
    fn has_left(&mut self, now: Instant, out: Out<'_>, address: IpAddr) {
        let bits = self.addresses.get(address).map_or(0, Entry::bits);
        let Some(from) = self.addresses.left(&mut cx!(self, now, out), address) else { return };
        self.say_released(out, address, None);
        self.placement.want_no_more(address);
        let told = Wanted::telling(Event::ReleaseIp, &[&from], address, bits, After::Told(address));
        let _ = self.want(now, out, told);
    }

    /// Scripts have heard of an address that has come. If one failed another node may do better.
    pub(in super::super) fn scripts_told(
        &mut self,
        now: Instant,
        out: Out<'_>,
        address: IpAddr,
        ended: Ended,
    ) {
        self.answer_moves(out, address, ended);
        if ended == Ended::Ok {
            self.reconciler.accept(address, Gate::Script);
        } else if ended == Ended::Failed && self.rules.leased(address) == Some(true) {
            self.reconciler.refuse(now, address, Gate::Script);
        }
    }
}
