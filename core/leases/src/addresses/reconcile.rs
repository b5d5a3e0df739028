//! Finds the steps from the addresses that the kernel has to those that the leases assign, one address at a time.
//!
//! The [`Reconciler`] only keeps the books, and never decides whether this node may hold an address. Its caller drives it:
//!
//! 1. [`mark`](Reconciler::mark) an address whenever its assignment or the kernel's state of it changes.
//! 2. Take each marked address from [`next_dirty`](Reconciler::next_dirty). If it is assigned here, ask for its
//!    [`step`](Reconciler::step); otherwise remove it.
//! 3. Run each addition or removal as a job of its own, so that a slow one delays no other address, and report that it has
//!    [`started`](Reconciler::started) and [`finished`](Reconciler::finished).
//!
//! A failed removal is retried until it succeeds, because the next holder waits for it. A failed addition, or a failed event
//! script in CTDB mode, is a *refusal*. The host then *withholds* the address: it reports a lower [rank](crate::ranks) for it, so
//! that the leader chooses a better host if there is one. That neither removes the address nor prevents a retry. `Refusal`
//! (`reconcile/refusal.rs`) times both, which is called the *back-off*.
//!
//! Any change here must keep two rules, because the callers do no work until they are told to:
//!
//! - `revision` grows whenever a rank may have changed;
//! - `refusal_due` is never later than the next deadline of any refusal.
//!
//! The callers are `addresses/local.rs` in `core/cluster`, and `majority.rs` and `on_this_host.rs` in `machine/who_serves` of
//! `core/ctdb`. They pass `offers` to the leases, and feed and poll `dropped` themselves. A `Placed` is an address on an interface.

mod refusal;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::{AddressError, Placed};
use standin_base::time::{Duration, Instant};

use self::refusal::Refusal;
use super::dropped::DroppedAnnouncements;
use super::earliest;
use crate::message::Lists;
use crate::ranks::Rank;

/// How soon a failed removal is retried.
const REMOVAL_RETRY: Duration = Duration::from_millis(10);

/// What has accepted or refused an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gate {
    /// The kernel, when the address was added to an interface.
    Kernel,
    /// A script that runs when this node takes the address.
    Script,
}

/// What to do about an address that is assigned here.
#[derive(Debug, PartialEq, Eq)]
pub struct Step {
    /// The interfaces from which the address must be removed, because it belongs on another.
    pub remove: Vec<Placed>,
    /// What follows the removals.
    pub then: Then,
}

/// The state of an address on the interface where it belongs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Then {
    /// The address is there.
    Present,
    /// The address must be added.
    Add,
    /// The address was refused, and is retried later.
    Wait,
}

/// The addresses to check, the changes in flight, and the refusals.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Reconciler {
    /// The addresses to check.
    dirty: BTreeSet<IpAddr>,
    /// How many jobs are changing each address.
    in_flight: BTreeMap<IpAddr, u32>,
    /// A refusal is kept after its back-off, until the address is accepted, so that the next one lasts longer.
    refusals: BTreeMap<IpAddr, Refusal>,
    /// No refusal is due before this. It may be too early, since only `poll_refusals` computes it from all refusals.
    refusal_due: Option<Instant>,
    /// Addresses that could not be removed, and when that is retried.
    stuck: BTreeMap<IpAddr, Instant>,
    /// Counts the changes of ranks that `refusals` cause.
    revision: u64,
    /// The addresses whose announcements the kernel drops. They are withheld like refused ones.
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
        if !self.refusals.is_empty() {
            self.refusals.clear();
            self.revision += 1;
        }
    }

    /// Whether a check is scheduled.
    pub fn has_work(&self) -> bool {
        !self.dirty.is_empty()
    }

    /// Removes and returns the next address to check.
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
        // This is only a shortcut for the usual case.
        if self.stuck.is_empty() && self.refusal_due.is_none() {
            return self.dropped.next_deadline();
        }

        let next_removal = self.stuck.values().copied().min();
        let next_retry = earliest(self.refusal_due, next_removal);
        earliest(next_retry, self.dropped.next_deadline())
    }

    /// Schedules the retries that are due, and offers again what has been withheld long enough.
    #[inline]
    pub fn poll(&mut self, now: Instant) {
        if !self.stuck.is_empty() || self.refusal_due.is_some() {
            self.poll_removals(now);
            self.poll_refusals(now);
        }
    }

    fn poll_removals(&mut self, now: Instant) {
        for (address, _) in self.stuck.extract_if(.., |_, retry_at| now >= *retry_at) {
            self.dirty.insert(address);
        }
    }

    fn poll_refusals(&mut self, now: Instant) {
        if self.refusal_due.is_none_or(|due| now < due) {
            return;
        }

        for (address, refusal) in &mut self.refusals {
            if refusal.take_due_retry(now) {
                self.dirty.insert(*address);
            }
            let rank_changes = refusal.end_due_rank_periods(now);
            self.revision += rank_changes;
        }

        self.refusal_due = self.refusals.values().filter_map(Refusal::next_deadline).min();
    }

    /// The next step for an address that the kernel has at `places`, and that belongs at `target`.
    pub fn step(&self, target: &Placed, places: Vec<Placed>) -> Step {
        let (on_target, elsewhere): (Vec<_>, Vec<_>) =
            places.into_iter().partition(|place| place.interface == target.interface);

        let then = if !on_target.is_empty() {
            Then::Present
        } else if self.refusals.get(&target.address).is_some_and(Refusal::delays_adding) {
            Then::Wait
        } else {
            Then::Add
        };
        Step { remove: elsewhere, then }
    }

    /// Records that a job which adds or removes an address has started.
    pub fn started(&mut self, address: IpAddr) {
        *self.in_flight.entry(address).or_default() += 1;
    }

    /// Records that a job which adds or removes an address has ended. Returns whether it succeeded.
    pub fn finished(
        &mut self,
        now: Instant,
        address: IpAddr,
        adding: bool,
        result: Result<(), AddressError>,
    ) -> bool {
        self.count_job_ended(address);

        // `Unchanged` means that the kernel was in the wanted state already.
        let succeeded = matches!(result, Ok(()) | Err(AddressError::Unchanged));
        if adding {
            if succeeded {
                self.accept(address, Gate::Kernel);
            } else {
                self.refuse(now, address, Gate::Kernel);
            }
        } else if !succeeded {
            // The address is not marked until the retry is due, or the caller would repeat the removal without a pause.
            self.stuck.insert(address, now + REMOVAL_RETRY);
            return false;
        }

        // The assignment may have changed while the job was running.
        self.mark(address);
        succeeded
    }

    /// The entry goes with the last job, because `is_changing` only looks for the key.
    fn count_job_ended(&mut self, address: IpAddr) {
        if let Some(jobs) = self.in_flight.get_mut(&address)
            && *jobs > 1
        {
            *jobs -= 1;
        } else {
            self.in_flight.remove(&address);
        }
    }

    /// Whether an address is withheld, because this host has refused it or drops its announcements.
    pub fn refuses(&self, address: IpAddr) -> bool {
        self.withholding_refusal(address).is_some() || self.dropped.withholds(address)
    }

    /// The refusal of an address, if the address is withheld because of it.
    fn withholding_refusal(&self, address: IpAddr) -> Option<&Refusal> {
        self.refusals.get(&address).filter(|refusal| refusal.is_withheld())
    }

    /// Records that a script or the kernel has accepted an address. That ends only a refusal by the same one of the two.
    pub fn accept(&mut self, address: IpAddr, gate: Gate) {
        if self.refusals.get(&address).is_some_and(|refusal| refusal.gate() == gate) {
            self.refusals.remove(&address);
            self.revision += 1;
        }
    }

    /// Records that a script or the kernel has refused an address.
    pub fn refuse(&mut self, now: Instant, address: IpAddr, gate: Gate) {
        let refusal = match self.refusals.get(&address) {
            // The first two cases leave the rank as it is.
            Some(earlier) if earlier.is_before_regular_retry(now) => earlier.after_failed_early_retry(),
            None if gate == Gate::Kernel => Refusal::after_first_kernel_failure(now),
            earlier => {
                self.revision += 1;
                Refusal::after_counted_failure(now, earlier, gate)
            }
        };

        self.refusal_due = earliest(self.refusal_due, refusal.next_deadline());
        self.refusals.insert(address, refusal);
    }

    /// Brings the retry of a refused address forward to within a second, however often it has failed.
    ///
    /// `addresses/local.rs` calls this after each failed addition, because this may be the only host left for the address. The
    /// rank stays lowered, so the leader still prefers another host. Failures before the regular retry do not count, or these
    /// extra attempts would double the back-off every second.
    ///
    /// Call it only once, right after the failure has been recorded: the retry must still be at its regular time.
    pub fn retry_soon(&mut self, now: Instant, address: IpAddr) {
        if let Some(refusal) = self.refusals.get_mut(&address) {
            let retry_at = refusal.bring_retry_forward(now);
            self.refusal_due = self.refusal_due.map(|due| due.min(retry_at));
        }
    }

    /// Gives this host another *turn* at each address that its kernel has refused: it stops withholding the address early, some
    /// seconds after the last failure. While an address `must_wait`, and for `delay` after that, its back-off goes on.
    ///
    /// Only an attempt shows whether the fault is repaired, and it interrupts the present holder. A healthy holder should be left
    /// alone for minutes, but an impaired one would keep some clients waiting for as long. Ten calls a second suffice.
    pub fn give_turns(&mut self, now: Instant, delay: Duration, must_wait: impl Fn(IpAddr) -> bool) {
        for (address, refusal) in &mut self.refusals {
            if !refusal.is_withheld_for_kernel_failure() {
                continue;
            }

            if must_wait(*address) {
                refusal.postpone_turn(now + delay);
            } else if refusal.is_turn_due(now) {
                refusal.stop_withholding();
                self.revision += 1;
            }
        }
    }

    /// Ends the back-off of the selected addresses, if the kernel has refused them. A further failure still counts as a repeated
    /// one.
    pub fn end_backoffs(&mut self, now: Instant, is_selected: impl Fn(IpAddr) -> bool) {
        for (address, refusal) in &mut self.refusals {
            if refusal.is_withheld_for_kernel_failure() && is_selected(*address) {
                refusal.end_backoff(now);
                self.refusal_due = Some(now);
                self.revision += 1;
            }
        }
    }

    /// Ranks the `available` addresses, which are those that have a working interface. None gets more than `host_rank`.
    pub fn offers(&self, available: impl Iterator<Item = IpAddr>, host_rank: Rank) -> Lists {
        Lists::from_ranks(available.map(|address| (address, self.rank(address).min(host_rank))))
    }

    /// The highest rank that refusals and dropped announcements leave for an address.
    fn rank(&self, address: IpAddr) -> Rank {
        // From the highest down, the ranks are `Full`, `LastResort`, `Impaired`, `CutOff` and `Useless`.
        let after_refusal =
            self.withholding_refusal(address).map_or(Rank::Full, Refusal::rank_while_withheld);
        let after_drops = if self.dropped.withholds(address) { Rank::Impaired } else { Rank::Full };
        after_refusal.min(after_drops)
    }
}

#[cfg(test)]
mod tests {
    use super::refusal::{QUICK_RETRY, RETRY};
    use super::*;

    const ADDRESS: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(10, 0, 0, 1));

    fn kernel_refuses(reconciler: &mut Reconciler, now: Instant) {
        reconciler.refuse(now, ADDRESS, Gate::Kernel);
    }

    /// A reconciler whose kernel has refused [`ADDRESS`] this often, all at the start.
    fn after_failures(count: u32) -> Reconciler {
        let mut reconciler = Reconciler::default();
        for _ in 0..count {
            kernel_refuses(&mut reconciler, Instant::START);
        }
        reconciler
    }

    #[test]
    fn a_host_is_useless_until_its_back_off_ends_although_it_retries_earlier() {
        // The first failure does not count, and the fourth has a back-off of four seconds.
        let mut reconciler = after_failures(4);
        let mut now = Instant::START;

        let mut ranks = Vec::new();
        for _ in 0..4 {
            reconciler.retry_soon(now, ADDRESS);
            now += RETRY;
            reconciler.poll(now);
            ranks.push(reconciler.offers([ADDRESS].into_iter(), Rank::Full).rank(ADDRESS));
            kernel_refuses(&mut reconciler, now);
        }

        assert_eq!(ranks, [Rank::Useless, Rank::Useless, Rank::Useless, Rank::Impaired]);
    }

    #[test]
    fn a_first_failure_only_causes_a_quick_retry() {
        let reconciler = after_failures(1);
        assert!(!reconciler.refuses(ADDRESS));
        assert_eq!(reconciler.next_deadline(), Some(Instant::START + QUICK_RETRY));
    }

    #[test]
    fn an_address_is_withheld_after_the_second_failure_until_a_reset() {
        let mut reconciler = after_failures(2);
        assert!(reconciler.refuses(ADDRESS));
        assert_eq!(reconciler.refusals[&ADDRESS].next_deadline(), Some(Instant::START + RETRY));

        reconciler.reset();
        assert_eq!(reconciler.revision(), 2);
        assert_eq!(reconciler.next_deadline(), None);
    }

    #[test]
    fn a_failure_after_an_ended_back_off_withholds_the_address_again() {
        let now = Instant::START;
        let address = IpAddr::from([10, 0, 0, 1]);
        let mut host = Reconciler::default();
        host.refuse(now, address, Gate::Kernel);
        host.refuse(now, address, Gate::Kernel);
        host.retry_soon(now, address);

        host.end_backoffs(now, |_| true);
        assert!(!host.refuses(address));

        host.refuse(now, address, Gate::Kernel);
        assert!(host.refuses(address));
    }
}
