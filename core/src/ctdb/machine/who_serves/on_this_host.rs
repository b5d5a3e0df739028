//! Public addresses by leases on this host: each is brought from what the kernel has to what the leases want.
//!
//! An address is looked at when either changes. It goes on and off by a job of its own and is announced at once; scripts
//! hear of it afterwards, so that none that hangs is in the way. What the host refuses is not offered for a while.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::net::IpAddr;

use super::super::super::context::{Cx, cx};
use super::super::super::control_answers::Answer;
use super::super::super::events::{Ended, Event, Wanted};
use super::super::super::jobs::Purpose;
use super::super::super::notice::{AddressFault, Notice};
use super::super::super::public_addresses::{Arrived, Entry};
use super::super::event_start::After;
use super::super::{Daemon, Out};
use crate::addresses::kernel::Change;
use crate::host::{AddressError, Fact, Job, Placed};
use crate::leases::Input;
use crate::leases::message::Lists;
use crate::time::{Duration, Instant};

/// For so long an address that could not be put on is not offered; it doubles each time.
const REFUSED: Duration = Duration::from_secs(10);
/// After this it is tried again where no other node can have it; it doubles, too.
const AGAIN: Duration = Duration::from_secs(1);
const DOUBLED_MAX: u32 = 4;
/// After this what did not work is tried a second time: an interface may just have come or gone.
const SECOND_TRY: Duration = Duration::from_millis(10);

/// An address that this host could not have.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Refusal {
    /// The address is on, but a script failed.
    by_script: bool,
    /// Until when the address is not offered.
    until: Instant,
    /// When it is tried again if the leases want it here all the same.
    again: Instant,
    times: u32,
}

impl Refusal {
    fn due(&self) -> Instant {
        self.until.min(self.again)
    }
}

/// What is being done about the addresses.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct OnThisHost {
    /// To be looked at before this input ends.
    look: BTreeSet<IpAddr>,
    /// How many jobs change each address just now.
    under_way: BTreeMap<IpAddr, u32>,
    refusals: BTreeMap<IpAddr, Refusal>,
    /// When a refusal is to be looked at, at the earliest.
    refusal_due: Option<Instant>,
    /// Addresses that could not be taken off, and when that is tried again.
    stay: BTreeMap<IpAddr, Instant>,
    /// Counts changes of `refusals`.
    changes: u64,
}

impl OnThisHost {
    /// Has an address looked at.
    pub(in super::super) fn look_at(&mut self, address: IpAddr) {
        self.look.insert(address);
    }

    /// By CTDB's rules none is looked at here, nor waited for.
    pub(in super::super) fn look_at_none(&mut self) {
        self.look.clear();
        self.stay.clear();
        self.refusal_due = None;
        self.changes += u64::from(!core::mem::take(&mut self.refusals).is_empty());
    }

    /// Whether an address is to be looked at.
    pub(in super::super) fn has_news(&self) -> bool {
        !self.look.is_empty()
    }

    /// The next address to look at.
    pub(in super::super) fn next(&mut self) -> Option<IpAddr> {
        self.look.pop_first()
    }

    /// Whether a job changes an address.
    pub(in super::super) fn is_changing(&self, address: IpAddr) -> bool {
        self.under_way.contains_key(&address)
    }

    pub(in super::super) const fn changes(&self) -> u64 {
        self.changes
    }

    /// When something is to be looked at again.
    pub(in super::super) fn next_deadline(&self) -> Option<Instant> {
        self.refusal_due.into_iter().chain(self.stay.values().copied()).min()
    }

    /// Why an address is not offered.
    fn refusal(&self, address: IpAddr) -> Option<&Refusal> {
        self.refusals.get(&address).filter(|refusal| refusal.until != Instant::NEVER)
    }

    /// Whether this host could not have an address lately.
    pub(in super::super) fn refuses(&self, address: IpAddr) -> bool {
        self.refusal(address).is_some()
    }

    /// The kernel or the script that refused an address has accepted it.
    fn accept(&mut self, address: IpAddr, by_script: bool) {
        if self.refusals.get(&address).is_some_and(|refusal| refusal.by_script == by_script) {
            self.refusals.remove(&address);
            self.changes += 1;
        }
    }

    fn refuse(&mut self, now: Instant, address: IpAddr, by_script: bool) {
        let refusal = match self.refusals.get(&address).map(|refusal| refusal.times) {
            None if !by_script => {
                Refusal { by_script, until: Instant::NEVER, again: now + SECOND_TRY, times: 0 }
            }
            times => {
                let times = times.unwrap_or(0);
                let doubled = 1 << times.min(DOUBLED_MAX);
                let (until, again) = (now + REFUSED.times(doubled), now + AGAIN.times(doubled));
                self.changes += 1;
                Refusal { by_script, until, again, times: times + 1 }
            }
        };
        self.refusal_due = self.refusal_due.into_iter().chain([refusal.due()]).min();
        self.refusals.insert(address, refusal);
    }
}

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
        self.on_this_host.look.extend(known);
    }

    /// Refusals whose time is over: those addresses are offered, or tried, again.
    pub(in super::super) fn end_refusals(&mut self, now: Instant) {
        let again = self.on_this_host.stay.extract_if(.., |_, at| now >= *at);
        self.on_this_host.look.extend(again.map(|(address, _)| address));
        if self.on_this_host.refusal_due.is_none_or(|due| now < due) {
            return;
        }
        for (address, refusal) in &mut self.on_this_host.refusals {
            if now >= refusal.again {
                refusal.again = Instant::NEVER;
                self.on_this_host.look.insert(*address);
            }
            if now >= refusal.until {
                refusal.until = Instant::NEVER;
                self.on_this_host.changes += 1;
            }
        }
        let due = self.on_this_host.refusals.values().map(Refusal::due);
        self.on_this_host.refusal_due = due.filter(|due| *due != Instant::NEVER).min();
    }

    /// What this node could serve, and where operators want addresses that are here.
    pub(in super::super) fn could_serve(&self) -> Lists {
        let (mut offers, mut refused, mut failed) = (Vec::new(), Vec::new(), Vec::new());
        let offers_all = self.offers();
        for address in self.addresses.could_serve(offers_all || self.offers_last()) {
            match self.on_this_host.refusal(address) {
                None if offers_all => offers.push(address),
                None => failed.push(address),
                Some(Refusal { by_script: true, .. }) => failed.push(address),
                Some(_) => refused.push(address),
            }
        }
        let sorted = |all: Vec<IpAddr>| all.into_iter().collect();
        let mut could = Lists {
            offers: sorted(offers),
            refused: sorted(refused),
            failed: sorted(failed),
            ..Lists::default()
        };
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
            if places.is_empty() {
                self.has_left(now, out, address);
                return Some(Input::TakenOff(address));
            }
            if self.addresses.hush(&mut cx!(self, now, out), address) {
                out.notice(Notice::Releasing { address });
            }
            places.into_iter().for_each(|place| self.change(out, place, false));
            return None;
        }
        // Without a link it is not offered, and stays where it is until another has it.
        let to = self.addresses.place_wanted(address)?;
        let (there, elsewhere): (Vec<_>, Vec<_>) =
            places.into_iter().partition(|place| place.interface == to.interface);
        elsewhere.into_iter().for_each(|place| self.change(out, place, false));
        if there.is_empty() {
            let waits = |refusal: &Refusal| !refusal.by_script && refusal.again != Instant::NEVER;
            if self.on_this_host.refusals.get(&address).is_some_and(waits) {
                return None;
            }
            self.say_what_comes(now, out, address, &to);
            self.change(out, to, true);
            return None;
        }
        self.has_come(now, out, address, &to);
        Some(Input::IsOn(address))
    }

    fn change(&mut self, out: Out<'_>, place: Placed, adds: bool) {
        *self.on_this_host.under_way.entry(place.address).or_default() += 1;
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
        let under_way = self.on_this_host.under_way.entry(address).or_default();
        *under_way = under_way.saturating_sub(1);
        if *under_way == 0 {
            self.on_this_host.under_way.remove(&address);
        }
        let ok = matches!(done, Ok(()) | Err(AddressError::Unchanged));
        if ok && self.config.test_mode {
            // There is no kernel that would say so.
            self.kernel.apply(&if adds { Fact::Appeared(place) } else { Fact::Vanished(place) });
        }
        if !adds && !ok {
            self.on_this_host.stay.insert(address, now + SECOND_TRY);
            return;
        }
        if adds && !ok {
            out.notice(Notice::TakeFailed { address, status: -1 });
            self.on_this_host.refuse(now, address, false);
        } else if adds {
            self.on_this_host.accept(address, false);
        }
        self.on_this_host.look_at(address);
    }

    /// The kernel has an address that is to be here.
    fn has_come(&mut self, now: Instant, out: Out<'_>, address: IpAddr, to: &Placed) {
        let (me, after) = (self.state.own(), After::Told(address));
        let told = match self.addresses.arrived(&mut cx!(self, now, out), me, address, &to.interface) {
            Arrived::Known => return,
            Arrived::New => {
                self.say_taken(out, address, &to.interface);
                self.answer_takes(out, address, &Answer::OK);
                self.placement.has_come(address);
                Wanted::telling(Event::TakeIp, &[&to.interface], address, to.prefix, after)
            }
            Arrived::From(from) => {
                out.notice(Notice::Updated { address, to: to.interface.as_str().into() });
                Wanted::telling(Event::UpdateIp, &[&from, &to.interface], address, to.prefix, after)
            }
        };
        // A script that is not told has lost nothing: the address is as it is.
        let _ = self.want(now, out, told);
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
    pub(in super::super) fn scripts_told(&mut self, now: Instant, address: IpAddr, ended: Ended) {
        if ended == Ended::Ok {
            self.on_this_host.accept(address, true);
        } else if ended == Ended::Failed && self.rules.leased(address) == Some(true) {
            self.on_this_host.refuse(now, address, true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_refused_at_the_second_try_and_waits_for_nothing_once_ctdbs_rules_hold() {
        let (now, address) = (Instant::START, IpAddr::from([10, 0, 0, 1]));
        let mut host = OnThisHost::default();
        host.refuse(now, address, false);
        assert_eq!((host.changes(), host.next_deadline()), (0, Some(now + SECOND_TRY)));
        host.refuse(now, address, false);
        assert_eq!((host.changes(), host.refusals[&address].due()), (1, now + AGAIN));
        host.look_at_none();
        assert_eq!((host.changes(), host.next_deadline()), (2, None));
    }
}
