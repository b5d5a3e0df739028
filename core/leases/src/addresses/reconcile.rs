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
//! script in CTDB mode, is a *refusal*. The host then *withholds* the address: it lowers its [rank](crate::ranks) for it, so that
//! the leader chooses a better host if there is one. If the address stays here, the host retries it. Both periods, the *back-off*,
//! double with each failure.
//!
//! Withholding only changes what this host reports to the leader; it neither removes the address nor prevents a retry. The
//! ranks used here are, highest first: `Full`, `LastResort` (a script has failed), `Impaired` (the kernel has refused the
//! address, or drops its announcements) and `Useless` (refused, and the next regular attempt is not due).
//!
//! The callers are `addresses/local.rs` in `core/cluster`, and `majority.rs` and `on_this_host.rs` in `machine/who_serves` of
//! `core/ctdb`. They pass `offers` to the leases, and read the places of an address (`Placed`: an address on an interface)
//! from `kernel.rs`. They also feed and poll `dropped` themselves.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::host::{AddressError, Placed};
use standin_base::time::{Duration, Instant};

use super::dropped::DroppedAnnouncements;
use super::earliest;
use crate::message::Lists;
use crate::ranks::Rank;

/// For how long a refused address is withheld, the first time.
const WITHHELD: Duration = Duration::from_secs(10);
/// How soon a refused address is retried if it stays assigned here, the first time.
const RETRY: Duration = Duration::from_secs(1);
/// How often [`WITHHELD`] and [`RETRY`] double.
const DOUBLINGS_MAX: u32 = 4;
/// For how long a refused address is withheld at most while no other node serves it well.
const TURN_AFTER: Duration = RETRY.times(1 << DOUBLINGS_MAX);
/// A first failure is retried after this, and does not count: an interface may just have come or gone.
const QUICK_RETRY: Duration = Duration::from_millis(10);

/// What has accepted or refused an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Gate {
    /// The kernel, when the address was added to an interface.
    Kernel,
    /// A script that runs when this node takes the address.
    Script,
}

/// An address that this host could not serve.
///
/// A failure that counts starts up to three periods, which `poll_refusals` ends one by one: `retry_at` (no attempt before
/// it), `useless_until` (the lowest rank; it ends with the regular retry) and `withheld_until` (a lowered rank; ten times as
/// long). `retry_soon` shortens only the first, `give_turns` ends only the last, and `end_backoffs` ends all three.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Refusal {
    /// True if the kernel has the address but a script has failed, false if the kernel has refused it.
    by_script: bool,
    /// Until when the address is withheld, or [`Instant::NEVER`] if it is not withheld.
    #[cfg_attr(feature = "serde", serde(alias = "until"))]
    withheld_until: Instant,
    /// When the address is retried if it stays assigned here, or [`Instant::NEVER`] if it may be tried now.
    #[cfg_attr(feature = "serde", serde(alias = "retry"))]
    retry_at: Instant,
    /// How many failures have counted.
    count: u32,
    /// A failure before this, of an attempt that was [brought forward](Reconciler::retry_soon), does not count.
    #[cfg_attr(feature = "serde", serde(default))]
    counts_from: Instant,
    /// Until its back-off allows another attempt, the host is useless for the address. Attempts that are brought forward do
    /// not end that, or hosts that all refuse it would trade it every second.
    #[cfg_attr(feature = "serde", serde(default))]
    useless_until: Option<Instant>,
    /// Before this, the back-off is not [cut short](Reconciler::give_turns).
    #[cfg_attr(feature = "serde", serde(default, alias = "turn"))]
    earliest_turn: Instant,
    /// The time of the last failure that has counted.
    #[cfg_attr(feature = "serde", serde(default, alias = "failed"))]
    failed_at: Instant,
}

impl Refusal {
    /// The kernel's first failure, which does not count and withholds nothing.
    fn tolerated(now: Instant) -> Self {
        Self {
            by_script: false,
            withheld_until: Instant::NEVER,
            retry_at: now + QUICK_RETRY,
            count: 0,
            counts_from: now,
            useless_until: None,
            earliest_turn: now,
            failed_at: now,
        }
    }

    /// A failure that counts, after `earlier_count` others that have counted.
    fn counted(now: Instant, earlier_count: u32, by_script: bool) -> Self {
        let factor = 1 << earlier_count.min(DOUBLINGS_MAX);
        let retry_at = now + RETRY.times(factor);
        Self {
            by_script,
            withheld_until: now + WITHHELD.times(factor),
            retry_at,
            count: earlier_count.saturating_add(1),
            counts_from: now,
            // A host whose script has failed still has the address, and may serve some clients.
            useless_until: if by_script { None } else { Some(retry_at) },
            earliest_turn: now,
            failed_at: now,
        }
    }

    fn is_withheld(&self) -> bool {
        self.withheld_until != Instant::NEVER
    }

    /// Whether the address must not be added before its retry is due.
    fn delays_adding(&self) -> bool {
        !self.by_script && self.retry_at != Instant::NEVER
    }

    /// When the next of its periods ends, or [`Instant::NEVER`] if all have ended.
    fn due(&self) -> Instant {
        self.withheld_until.min(self.retry_at).min(self.useless_until.unwrap_or(Instant::NEVER))
    }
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
            if now >= refusal.retry_at {
                refusal.retry_at = Instant::NEVER;
                self.dirty.insert(*address);
            }
            if refusal.useless_until.is_some_and(|until| now >= until) {
                refusal.useless_until = None;
                self.revision += 1;
            }
            if now >= refusal.withheld_until {
                refusal.withheld_until = Instant::NEVER;
                self.revision += 1;
            }
        }

        self.refusal_due =
            self.refusals.values().map(Refusal::due).filter(|due| *due != Instant::NEVER).min();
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
        if let Some(jobs) = self.in_flight.get_mut(&address)
            && *jobs > 1
        {
            *jobs -= 1;
        } else {
            self.in_flight.remove(&address);
        }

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
            self.stuck.insert(address, now + QUICK_RETRY);
            return false;
        }

        // The assignment may have changed while the job was running.
        self.mark(address);
        succeeded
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
        let by_script = gate == Gate::Script;
        if self.refusals.get(&address).is_some_and(|refusal| refusal.by_script == by_script) {
            self.refusals.remove(&address);
            self.revision += 1;
        }
    }

    /// Records that a script or the kernel has refused an address.
    pub fn refuse(&mut self, now: Instant, address: IpAddr, gate: Gate) {
        let by_script = gate == Gate::Script;
        let refusal = match self.refusals.get(&address) {
            // An attempt that was brought forward has failed, so the retry returns to its regular time.
            Some(&earlier) if now < earlier.counts_from => {
                Refusal { retry_at: earlier.counts_from, ..earlier }
            }
            None if !by_script => Refusal::tolerated(now),
            earlier => {
                let earlier_count = earlier.map_or(0, |refusal| refusal.count);
                self.revision += 1;
                Refusal::counted(now, earlier_count, by_script)
            }
        };

        self.refusal_due = earliest(self.refusal_due, Some(refusal.due()));
        self.refusals.insert(address, refusal);
    }

    /// Brings the retry of a refused address forward to within a second, however often it has failed.
    ///
    /// `addresses/local.rs` calls this after each failed addition, because this may be the only host left for the address. The
    /// rank stays lowered, so the leader still prefers another host. Failures before the regular retry do not count, or these
    /// extra attempts would double the back-off every second.
    ///
    /// Call it only right after `refuse`, when `retry_at` is the regular time, and neither an earlier one nor `Instant::NEVER`.
    pub fn retry_soon(&mut self, now: Instant, address: IpAddr) {
        if let Some(refusal) = self.refusals.get_mut(&address) {
            // The regular time is saved before it is overwritten: `refuse` returns to it if the early attempt fails.
            refusal.counts_from = refusal.retry_at;
            refusal.retry_at = refusal.retry_at.min(now + RETRY);
            self.refusal_due = self.refusal_due.map(|due| due.min(refusal.retry_at));
        }
    }

    /// Gives this host another *turn* at each address that its kernel has refused: it stops withholding the address `TURN_AFTER`
    /// after the last failure. While an address `must_wait`, and for `delay` after that, its back-off goes on.
    ///
    /// Only an attempt shows whether the fault is repaired, and it interrupts the present holder. A healthy holder should be left
    /// alone for minutes, but an impaired one would keep some clients waiting for as long. Ten calls a second suffice.
    pub fn give_turns(&mut self, now: Instant, delay: Duration, must_wait: impl Fn(IpAddr) -> bool) {
        for (address, refusal) in &mut self.refusals {
            if refusal.by_script || !refusal.is_withheld() {
                continue;
            }

            if must_wait(*address) {
                refusal.earliest_turn = now + delay;
            } else if now >= refusal.earliest_turn && now >= refusal.failed_at + TURN_AFTER {
                refusal.withheld_until = Instant::NEVER;
                self.revision += 1;
            }
        }
    }

    /// Ends the back-off of the selected addresses, if the kernel has refused them. A further failure still counts as a repeated
    /// one.
    pub fn end_backoffs(&mut self, now: Instant, is_selected: impl Fn(IpAddr) -> bool) {
        for (address, refusal) in &mut self.refusals {
            if !refusal.by_script && refusal.is_withheld() && is_selected(*address) {
                refusal.withheld_until = Instant::NEVER;
                refusal.useless_until = None;
                refusal.retry_at = refusal.retry_at.min(now);
                // Otherwise the next failure could go uncounted, and this host would keep an address that it cannot add.
                refusal.counts_from = refusal.counts_from.min(now);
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
        match self.withholding_refusal(address) {
            Some(refusal) if refusal.useless_until.is_some() => Rank::Useless,
            // This precedes a script's refusal, because `Impaired` is the lower rank.
            _ if self.dropped.withholds(address) => Rank::Impaired,
            Some(refusal) if refusal.by_script => Rank::LastResort,
            Some(_) => Rank::Impaired,
            None => Rank::Full,
        }
    }
}

#[cfg(test)]
mod tests {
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
        assert_eq!(reconciler.refusals[&ADDRESS].due(), Instant::START + RETRY);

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
