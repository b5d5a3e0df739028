//! The steps from what the kernel has to what the leases assign, one address at a time.
//!
//! An address is checked whenever either changes. Each change is a job of its own, so a slow one delays no other
//! address. An address that the host refuses is retried, and is not offered for a time that doubles.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::{AddressError, Placed};
use standin_base::time::{Duration, Instant};

use super::dropped::DroppedAnnouncements;
use crate::message::Lists;
use crate::ranks::Rank;

/// For how long a refused address is not offered, the first time.
const WITHHELD: Duration = Duration::from_secs(10);
/// When it is retried if no other node can serve it, the first time.
const RETRY: Duration = Duration::from_secs(1);
const DOUBLINGS_MAX: u32 = 4;
/// For how long it is withheld at most while no other node serves it well.
const TURN_AFTER: Duration = RETRY.times(1 << DOUBLINGS_MAX);
/// A first failure is retried after this, and does not count: an interface may just have come or gone.
const QUICK_RETRY: Duration = Duration::from_millis(10);

/// An address that this host could not serve.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Refusal {
    /// The kernel has the address, but a script failed.
    by_script: bool,
    /// Until when the address is not offered; never, if it is offered.
    until: Instant,
    /// When it is retried if it is assigned here all the same; never, if it may be tried now.
    retry: Instant,
    count: u32,
    /// A failure before this, of an attempt that was [brought forward](Reconciler::retry_soon), does not count.
    #[cfg_attr(feature = "serde", serde(default))]
    counts_from: Instant,
    /// Until its back-off allows another attempt, the host is useless for the address. Attempts that are brought forward do
    /// not end that, or hosts that all refuse it would trade it every second.
    #[cfg_attr(feature = "serde", serde(default))]
    useless_until: Option<Instant>,
    /// Before this, the back-off is not [cut short](Reconciler::give_turns).
    #[cfg_attr(feature = "serde", serde(default))]
    turn: Instant,
    /// When the last failure that counts has happened.
    #[cfg_attr(feature = "serde", serde(default))]
    failed: Instant,
}

impl Refusal {
    fn due(&self) -> Instant {
        self.until.min(self.retry).min(self.useless_until.unwrap_or(Instant::NEVER))
    }
}

/// What to do about an address that is assigned here.
#[derive(Debug, PartialEq, Eq)]
pub struct Step {
    /// Where it is and should not be.
    pub remove: Vec<Placed>,
    /// What follows the removals.
    pub then: Then,
}

/// The state of an address on the interface where it belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Then {
    /// It is there.
    Present,
    /// It must be added.
    Add,
    /// It was refused, and is retried later.
    Wait,
}

/// The addresses to check, the changes in flight, and the refusals.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Reconciler {
    dirty: BTreeSet<IpAddr>,
    /// How many jobs are changing each address.
    in_flight: BTreeMap<IpAddr, u32>,
    refusals: BTreeMap<IpAddr, Refusal>,
    /// The earliest time at which a refusal is due.
    refusal_due: Option<Instant>,
    /// Addresses that could not be removed, and when that is retried.
    stuck: BTreeMap<IpAddr, Instant>,
    revision: u64,
    /// Its addresses are withheld like refused ones.
    pub dropped: DroppedAnnouncements,
}

impl Reconciler {
    /// Schedules a check of an address.
    pub fn mark(&mut self, address: IpAddr) {
        self.dirty.insert(address);
    }

    /// Forgets all checks, retries and refusals. Jobs in flight are still counted.
    pub fn reset(&mut self) {
        self.dirty.clear();
        self.stuck.clear();
        self.dropped.reset();
        self.refusal_due = None;
        self.revision += u64::from(!core::mem::take(&mut self.refusals).is_empty());
    }

    /// Whether a check is scheduled.
    pub fn has_work(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// The next address to check.
    pub fn next_dirty(&mut self) -> Option<IpAddr> {
        self.dirty.pop_first()
    }

    /// Whether a job is changing an address. It is checked again when that job ends.
    pub fn is_changing(&self, address: IpAddr) -> bool {
        self.in_flight.contains_key(&address)
    }

    /// Grows whenever [`offers`](Self::offers) may return something else.
    pub const fn revision(&self) -> u64 {
        self.revision + self.dropped.revision()
    }

    /// When [`poll`](Self::poll) or `DroppedAnnouncements::poll` has work.
    #[inline]
    pub fn next_deadline(&self) -> Option<Instant> {
        if self.stuck.is_empty() && self.refusal_due.is_none() {
            return self.dropped.next_deadline();
        }
        let retries = self.refusal_due.into_iter().chain(self.stuck.values().copied());
        retries.chain(self.dropped.next_deadline()).min()
    }

    /// Schedules the retries that are due, and offers again what has been withheld long enough.
    #[inline]
    pub fn poll(&mut self, now: Instant) {
        if !self.stuck.is_empty() || self.refusal_due.is_some() {
            self.poll_retries(now);
        }
    }

    fn poll_retries(&mut self, now: Instant) {
        self.dirty.extend(self.stuck.extract_if(.., |_, at| now >= *at).map(|(address, _)| address));
        if self.refusal_due.is_none_or(|due| now < due) {
            return;
        }
        for (address, refusal) in &mut self.refusals {
            if now >= refusal.retry {
                refusal.retry = Instant::NEVER;
                self.dirty.insert(*address);
            }
            self.revision += u64::from(refusal.useless_until.take_if(|until| now >= *until).is_some());
            if now >= refusal.until {
                refusal.until = Instant::NEVER;
                self.revision += 1;
            }
        }
        self.refusal_due =
            self.refusals.values().map(Refusal::due).filter(|due| *due != Instant::NEVER).min();
    }

    /// The next step for an address that the kernel has at `places`, and that belongs at `target`.
    pub fn step(&self, target: &Placed, places: Vec<Placed>) -> Step {
        let (there, remove): (Vec<_>, _) =
            places.into_iter().partition(|place| place.interface == target.interface);
        let waits = |refusal: &Refusal| !refusal.by_script && refusal.retry != Instant::NEVER;
        let then = match there.is_empty() {
            false => Then::Present,
            true if self.refusals.get(&target.address).is_some_and(waits) => Then::Wait,
            true => Then::Add,
        };
        Step { remove, then }
    }

    /// A job that adds or removes an address has started.
    pub fn started(&mut self, address: IpAddr) {
        *self.in_flight.entry(address).or_default() += 1;
    }

    /// Such a job has ended. Returns whether it succeeded.
    pub fn finished(
        &mut self,
        now: Instant,
        address: IpAddr,
        adding: bool,
        result: Result<(), AddressError>,
    ) -> bool {
        match self.in_flight.get_mut(&address) {
            Some(count @ 2..) => *count -= 1,
            _ => drop(self.in_flight.remove(&address)),
        }
        let succeeded = matches!(result, Ok(()) | Err(AddressError::Unchanged));
        match (adding, succeeded) {
            (false, false) => {
                self.stuck.insert(address, now + QUICK_RETRY);
                return false;
            }
            (false, true) => {}
            (true, false) => self.refuse(now, address, false),
            (true, true) => self.accept(address, false),
        }
        self.mark(address);
        succeeded
    }

    /// Whether an address is withheld because this host has refused it.
    pub fn refuses(&self, address: IpAddr) -> bool {
        self.refusal(address).is_some() || self.dropped.withholds(address)
    }

    fn refusal(&self, address: IpAddr) -> Option<&Refusal> {
        self.refusals.get(&address).filter(|refusal| refusal.until != Instant::NEVER)
    }

    /// The kernel, or the script, that had refused an address has accepted it.
    pub fn accept(&mut self, address: IpAddr, by_script: bool) {
        if self.refusals.get(&address).is_some_and(|refusal| refusal.by_script == by_script) {
            self.refusals.remove(&address);
            self.revision += 1;
        }
    }

    /// The kernel, or a script, has refused an address.
    pub fn refuse(&mut self, now: Instant, address: IpAddr, by_script: bool) {
        let refusal = match self.refusals.get(&address) {
            Some(&earlier) if now < earlier.counts_from => Refusal { retry: earlier.counts_from, ..earlier },
            None if !by_script => Refusal {
                by_script,
                until: Instant::NEVER,
                retry: now + QUICK_RETRY,
                count: 0,
                counts_from: now,
                useless_until: None,
                failed: now,
                turn: now,
            },
            earlier => {
                let count = earlier.map_or(0, |refusal| refusal.count);
                let factor = 1 << count.min(DOUBLINGS_MAX);
                self.revision += 1;
                let (until, retry) = (now + WITHHELD.times(factor), now + RETRY.times(factor));
                let (count, useless_until) = (count.saturating_add(1), (!by_script).then_some(retry));
                Refusal {
                    by_script,
                    until,
                    retry,
                    count,
                    counts_from: now,
                    failed: now,
                    useless_until,
                    turn: now,
                }
            }
        };
        self.refusal_due = self.refusal_due.into_iter().chain([refusal.due()]).min();
        self.refusals.insert(address, refusal);
    }

    /// Has a refused address tried again within a second, however often it has failed.
    pub fn retry_soon(&mut self, now: Instant, address: IpAddr) {
        if let Some(refusal) = self.refusals.get_mut(&address) {
            refusal.counts_from = refusal.retry;
            refusal.retry = refusal.retry.min(now + RETRY);
            self.refusal_due = self.refusal_due.map(|due| due.min(refusal.retry));
        }
    }

    /// Ends the back-off of each address that the kernel has refused, 16 s after the last failure. While an address `must_wait`,
    /// and for `delay` after that, its back-off goes on.
    ///
    /// Only an attempt shows a repair, and it interrupts the holder. A healthy one is worth minutes of patience, but an impaired
    /// one would otherwise keep some clients waiting for as long. Ten calls a second suffice.
    pub fn give_turns(&mut self, now: Instant, delay: Duration, must_wait: impl Fn(IpAddr) -> bool) {
        for (address, refusal) in &mut self.refusals {
            if refusal.by_script || refusal.until == Instant::NEVER {
                continue;
            }
            if must_wait(*address) {
                refusal.turn = now + delay;
            } else if now >= refusal.turn.max(refusal.failed + TURN_AFTER) {
                refusal.until = Instant::NEVER;
                self.revision += 1;
            }
        }
    }

    /// Ends the back-off of `these` addresses, if the kernel has refused them. A further failure still counts as a repeated one.
    pub fn end_backoffs(&mut self, now: Instant, these: impl Fn(IpAddr) -> bool) {
        for (address, refusal) in &mut self.refusals {
            if !refusal.by_script && refusal.until != Instant::NEVER && these(*address) {
                refusal.until = Instant::NEVER;
                refusal.useless_until = None;
                refusal.retry = refusal.retry.min(now);
                self.refusal_due = Some(now);
                self.revision += 1;
            }
        }
    }

    /// Ranks the addresses that have a working interface. None gets more than the rank of the `host`.
    pub fn offers(&self, available: impl Iterator<Item = IpAddr>, host: Rank) -> Lists {
        let rank = |address| match self.refusal(address) {
            Some(Refusal { useless_until: Some(_), .. }) => Rank::Useless,
            _ if self.dropped.withholds(address) => Rank::Impaired,
            None => Rank::Full,
            Some(Refusal { by_script: true, .. }) => Rank::LastResort,
            Some(_) => Rank::Impaired,
        };
        Lists::from_ranks(available.map(|address| (address, rank(address).min(host))))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_useless_until_its_back_off_ends_although_it_retries_earlier() {
        let address = IpAddr::from([10, 0, 0, 1]);
        let (mut host, mut now) = (Reconciler::default(), Instant::START);
        // The first failure does not count, and the fourth has a back-off of four seconds.
        (0..4).for_each(|_| host.refuse(now, address, false));
        let mut ranks = Vec::new();
        for _ in 0..4 {
            host.retry_soon(now, address);
            now += RETRY;
            host.poll(now);
            ranks.push(host.offers([address].into_iter(), Rank::Full).rank(address));
            host.refuse(now, address, false);
        }
        assert_eq!(ranks, [Rank::Useless, Rank::Useless, Rank::Useless, Rank::Impaired]);
    }

    #[test]
    fn an_address_is_withheld_after_the_second_failure_until_a_reset() {
        let (now, address) = (Instant::START, IpAddr::from([10, 0, 0, 1]));
        let mut host = Reconciler::default();
        host.refuse(now, address, false);
        assert_eq!((host.refuses(address), host.next_deadline()), (false, Some(now + QUICK_RETRY)));
        host.refuse(now, address, false);
        assert_eq!((host.refuses(address), host.refusals[&address].due()), (true, now + RETRY));
        host.reset();
        assert_eq!((host.revision(), host.next_deadline()), (2, None));
    }
}
