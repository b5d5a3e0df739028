//! Announcements that this host's own kernel drops, because a filter or another daemon's fence is in the way.
//!
//! Such a host has the address and reaches nobody. A full queue drops announcements too, so a dropped one is repeated, and
//! the address is withheld only after a second in which none has left. While one address is withheld, a single drop suffices
//! for another.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

/// When a dropped announcement is repeated, and when if its address is withheld already.
const REPEAT: Duration = Duration::from_millis(100);
const REPEAT_WITHHELD: Duration = Duration::from_secs(1);
/// How many repetitions are pending at most: a host may drop the announcements of thousands of addresses.
const REPEATS_MAX: usize = 64;
/// For how long all announcements of an address have to be dropped.
const TOLERATED: Duration = Duration::from_secs(1);
/// For how long after the last drop the address is withheld, the first time.
const WITHHELD: Duration = Duration::from_secs(10);
const DOUBLINGS_MAX: u32 = 4;

/// The drops of one address.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Drops {
    /// The first and the last of an unbroken series.
    first: Instant,
    last: Instant,
    is_repeat_pending: bool,
    /// How often the address has been withheld.
    withheld: u32,
}

/// Decides which announcements are repeated, and which addresses are withheld.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct DroppedAnnouncements {
    drops: BTreeMap<IpAddr, Drops>,
    repeats: BTreeSet<(Instant, IpAddr)>,
    /// Until when each address is withheld.
    withheld: BTreeMap<IpAddr, Instant>,
    /// No address is offered again before this.
    withheld_due: Option<Instant>,
    revision: u64,
}

impl DroppedAnnouncements {
    /// The kernel has dropped an announcement. Returns whether its address is withheld from now on.
    pub fn record(&mut self, now: Instant, address: IpAddr) -> bool {
        let new = Drops { first: now, last: now, is_repeat_pending: false, withheld: 0 };
        let drops = self.drops.entry(address).or_insert(new);
        // Only drops are reported: a gap means that the repetition has left.
        if now.since(core::mem::replace(&mut drops.last, now)) > REPEAT.times(2) {
            drops.first = now;
        }
        let was_withheld = self.withheld.contains_key(&address);
        let begins = !was_withheld && (now.since(drops.first) >= TOLERATED || !self.withheld.is_empty());
        drops.withheld = drops.withheld.saturating_add(begins.into());
        if was_withheld || begins {
            let until = now + WITHHELD.times(1 << (drops.withheld - 1).min(DOUBLINGS_MAX));
            self.withheld.insert(address, until);
            self.withheld_due = self.withheld_due.into_iter().chain([until]).min();
        }
        if self.repeats.len() < REPEATS_MAX && !core::mem::replace(&mut drops.is_repeat_pending, true) {
            self.repeats.insert((now + if was_withheld { REPEAT_WITHHELD } else { REPEAT }, address));
        }
        self.revision += u64::from(begins);
        begins
    }

    /// Offers again what has been withheld long enough. Returns the addresses to announce again, if they are still here.
    pub fn poll(&mut self, now: Instant) -> Vec<IpAddr> {
        if self.withheld_due.is_some_and(|due| now >= due) {
            self.revision += self.withheld.extract_if(.., |_, until| now >= *until).count() as u64;
            self.withheld_due = self.withheld.values().copied().min();
        }
        let mut due = Vec::new();
        while let Some(&(_, address)) = self.repeats.first().filter(|(at, _)| now >= *at) {
            self.repeats.pop_first();
            self.drops.entry(address).and_modify(|drops| drops.is_repeat_pending = false);
            due.push(address);
        }
        due
    }

    /// When [`poll`](Self::poll) has work.
    #[inline]
    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        self.repeats.first().map(|(at, _)| *at).into_iter().chain(self.withheld_due).min()
    }

    pub(crate) fn withholds(&self, address: IpAddr) -> bool {
        self.withheld.contains_key(&address)
    }

    pub fn withheld(&self) -> impl ExactSizeIterator<Item = IpAddr> {
        self.withheld.keys().copied()
    }

    /// Grows whenever [`withheld`](Self::withheld) changes.
    pub(crate) const fn revision(&self) -> u64 {
        self.revision
    }

    /// Forgets all drops.
    pub fn reset(&mut self) {
        *self = Self { revision: self.revision + u64::from(!self.withheld.is_empty()), ..Self::default() };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ADDRESS: IpAddr = IpAddr::V4(core::net::Ipv4Addr::new(192, 0, 2, 10));

    /// Drops an announcement at `now` and so many repetitions. Returns when the address came to be withheld.
    fn drop_in_a_row(all: &mut DroppedAnnouncements, mut now: Instant, repeats: u32) -> Option<Instant> {
        for _ in 0..=repeats {
            if all.record(now, ADDRESS) {
                return Some(now);
            }
            now = all.next_deadline().unwrap();
            assert_eq!(all.poll(now), [ADDRESS]);
        }
        None
    }

    #[test]
    fn one_announcement_that_leaves_ends_a_series_of_drops() {
        let mut all = DroppedAnnouncements::default();
        assert_eq!(drop_in_a_row(&mut all, Instant::START, 9), None);
        assert_eq!(drop_in_a_row(&mut all, Instant::START + Duration::from_millis(1_200), 9), None);
        assert_eq!((all.withholds(ADDRESS), all.next_deadline()), (false, None));
    }

    #[test]
    fn thousands_of_addresses_follow_the_first_without_repetitions_of_their_own() {
        let mut all = DroppedAnnouncements::default();
        let now = drop_in_a_row(&mut all, Instant::START, 10).unwrap();
        assert!((0..5_000_u32).all(|number| all.record(now, number.to_be_bytes().into())));
        assert_eq!(all.poll(now + REPEAT).len(), REPEATS_MAX);
    }

    #[test]
    fn an_address_is_withheld_twice_as_long_each_time() {
        let (mut all, mut now) = (DroppedAnnouncements::default(), Instant::START);
        for seconds in [10, 20, 40, 80, 160, 160] {
            let began = drop_in_a_row(&mut all, now, 10).unwrap();
            assert_eq!(began, now + TOLERATED);
            while all.withholds(ADDRESS) {
                now = all.next_deadline().unwrap();
                all.poll(now);
            }
            assert_eq!(now.since(began), Duration::from_secs(seconds));
        }
    }
}
