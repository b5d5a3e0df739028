//! Reacts to announcements (ARP, NDP) that this host's own kernel drops, because a filter or another daemon's fence is in the way.
//!
//! Such a host has the address and reaches nobody. So it *withholds* the address: it lowers its [rank](crate::ranks) for it, and
//! the leader moves the address if another host is better.
//!
//! A full queue drops announcements too, so a dropped one is repeated, and the address is withheld only after a second in which
//! none has left. While one address is withheld, a single drop suffices for another.
//!
//! The state is the field `dropped` of `Reconciler` (`reconcile.rs`), which lowers the ranks, and includes this deadline and
//! revision in its own. The machines call `record` and `poll` directly, and send the repetitions: see
//! `addresses/local/announcing.rs` in `core/cluster` and `machine/who_serves/majority.rs` in `core/ctdb`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::earliest;

/// How soon a dropped announcement is repeated.
const REPEAT: Duration = Duration::from_millis(100);
/// How soon it is repeated if its address is withheld already.
const REPEAT_WITHHELD: Duration = Duration::from_secs(1);
/// How many repetitions are pending at most: a host may drop the announcements of thousands of addresses.
const REPEATS_MAX: usize = 64;
/// For how long all announcements of an address have to be dropped before it is withheld.
const TOLERATED: Duration = Duration::from_secs(1);
/// For how long after the last drop the address is withheld, the first time.
const WITHHELD: Duration = Duration::from_secs(10);
/// How often [`WITHHELD`] doubles for an address that is withheld again and again.
const DOUBLINGS_MAX: u32 = 4;

/// The drops of one address.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Drops {
    /// The first drop of the current unbroken series.
    first: Instant,
    /// The latest drop.
    last: Instant,
    /// Whether [`DroppedAnnouncements::repeats`] has an entry for the address.
    is_repeat_pending: bool,
    /// How often the address has been withheld.
    withheld: u32,
}

impl Drops {
    /// Adds a drop to the current series, or begins a new one.
    fn add(&mut self, now: Instant) {
        // The host reports only drops. So a gap means that the repetition has left, and this drop begins a new series.
        // The factor of two allows for a repetition that is handled late.
        if now.since(self.last) > REPEAT.times(2) {
            self.first = now;
        }
        self.last = now;
    }

    /// For how long after the last drop the address is withheld. `withheld` must include the present time already.
    fn withholding_period(&self) -> Duration {
        let earlier_times = self.withheld - 1;
        WITHHELD.times(1 << earlier_times.min(DOUBLINGS_MAX))
    }
}

/// Decides which announcements are repeated, and which addresses are withheld.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct DroppedAnnouncements {
    /// Entries stay until a reset, so that an address that fails again is withheld for longer.
    drops: BTreeMap<IpAddr, Drops>,
    /// The announcements to repeat, ordered by when they are due.
    repeats: BTreeSet<(Instant, IpAddr)>,
    /// Until when each address is withheld.
    withheld: BTreeMap<IpAddr, Instant>,
    /// No address is offered again before this. It may be too early, because a further drop extends a period without moving
    /// it.
    withheld_due: Option<Instant>,
    /// See [`Self::revision`].
    revision: u64,
}

impl DroppedAnnouncements {
    /// Records that the kernel has dropped an announcement. Returns whether this drop causes its address to be withheld.
    pub fn record(&mut self, now: Instant, address: IpAddr) -> bool {
        let first_drop = Drops { first: now, last: now, is_repeat_pending: false, withheld: 0 };
        let drops = self.drops.entry(address).or_insert(first_drop);
        drops.add(now);

        let was_withheld = self.withheld.contains_key(&address);
        let is_lasting_fault = now.since(drops.first) >= TOLERATED || !self.withheld.is_empty();
        let is_newly_withheld = is_lasting_fault && !was_withheld;
        if is_newly_withheld {
            drops.withheld = drops.withheld.saturating_add(1);
            self.revision += 1;
        }

        // Each further drop restarts the period.
        if was_withheld || is_newly_withheld {
            let until = now + drops.withholding_period();
            self.withheld.insert(address, until);
            self.withheld_due = earliest(self.withheld_due, Some(until));
        }

        if self.repeats.len() < REPEATS_MAX && !drops.is_repeat_pending {
            let delay = if was_withheld { REPEAT_WITHHELD } else { REPEAT };
            drops.is_repeat_pending = true;
            self.repeats.insert((now + delay, address));
        }
        is_newly_withheld
    }

    /// Offers again what has been withheld long enough. Returns the addresses to announce again, if they are still here.
    pub fn poll(&mut self, now: Instant) -> Vec<IpAddr> {
        if self.withheld_due.is_some_and(|due| now >= due) {
            let offered_again = self.withheld.extract_if(.., |_, until| now >= *until).count();
            self.revision += offered_again as u64;
            self.withheld_due = self.withheld.values().copied().min();
        }

        let mut to_announce = Vec::new();
        while let Some(&(due, address)) = self.repeats.first()
            && now >= due
        {
            self.repeats.pop_first();
            if let Some(drops) = self.drops.get_mut(&address) {
                drops.is_repeat_pending = false;
            }
            to_announce.push(address);
        }
        to_announce
    }

    /// When [`poll`](Self::poll) has work.
    #[inline]
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let next_repeat = self.repeats.first().map(|(due, _)| *due);
        earliest(next_repeat, self.withheld_due)
    }

    /// Whether an address is withheld.
    pub(crate) fn withholds(&self, address: IpAddr) -> bool {
        self.withheld.contains_key(&address)
    }

    /// The addresses that are withheld.
    pub fn withheld(&self) -> impl ExactSizeIterator<Item = IpAddr> {
        self.withheld.keys().copied()
    }

    /// Grows whenever [`withheld`](Self::withheld) changes.
    pub(crate) const fn revision(&self) -> u64 {
        self.revision
    }

    /// Forgets all drops.
    pub fn reset(&mut self) {
        if !self.withheld.is_empty() {
            self.revision += 1;
        }
        *self = Self { revision: self.revision, ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(192, 0, 2, 10));

    /// Drops an announcement at `now` and up to `repeats` repetitions. Returns when the address came to be withheld, if it did.
    fn drop_in_a_row(dropped: &mut DroppedAnnouncements, mut now: Instant, repeats: u32) -> Option<Instant> {
        for _ in 0..=repeats {
            if dropped.record(now, ADDRESS) {
                return Some(now);
            }
            now = dropped.next_deadline().unwrap();
            assert_eq!(dropped.poll(now), [ADDRESS]);
        }
        None
    }

    #[test]
    fn one_announcement_that_leaves_ends_a_series_of_drops() {
        let mut dropped = DroppedAnnouncements::default();
        assert_eq!(drop_in_a_row(&mut dropped, Instant::START, 9), None);
        assert_eq!(drop_in_a_row(&mut dropped, Instant::START + Duration::from_millis(1_200), 9), None);
        assert!(!dropped.withholds(ADDRESS));
        assert_eq!(dropped.next_deadline(), None);
    }

    #[test]
    fn thousands_of_addresses_follow_the_first_without_repetitions_of_their_own() {
        let mut dropped = DroppedAnnouncements::default();
        let now = drop_in_a_row(&mut dropped, Instant::START, 10).unwrap();

        for number in 0..5_000_u32 {
            assert!(dropped.record(now, number.to_be_bytes().into()));
        }
        assert_eq!(dropped.poll(now + REPEAT).len(), REPEATS_MAX);
    }

    #[test]
    fn an_address_is_withheld_twice_as_long_each_time() {
        let mut dropped = DroppedAnnouncements::default();
        let mut now = Instant::START;
        for seconds in [10, 20, 40, 80, 160, 160] {
            let began = drop_in_a_row(&mut dropped, now, 10).unwrap();
            assert_eq!(began, now + TOLERATED);

            while dropped.withholds(ADDRESS) {
                now = dropped.next_deadline().unwrap();
                dropped.poll(now);
            }
            assert_eq!(now.since(began), Duration::from_secs(seconds));
        }
    }
}
