//! The serial numbers of addresses: each acquisition gets a higher one than the last, whichever node that was on.
//!
//! There is one counter for the cluster, and every lease datagram carries the highest value that its sender knows. A new
//! holder *reads* it by having a heartbeat granted by a majority, adds one, and *writes* that by a second such heartbeat.
//! Any two majorities share a node, so the next holder reads at least this value. This is the register of Attiya, Bar-Noy
//! and Dolev (*Sharing Memory Robustly in Message-Passing Systems*, 1995); the leases order the holders of an address.
//!
//! Nothing waits for a disk: the [stored value](super::serial_file) covers the numbers ahead of it. A node that may have
//! missed numbers skips more than it can have missed. The time of day plays no part.
//!
//! In a pair a node waits for neither heartbeat.
//!
//! A node that starts is recovering. If within 0.5 s all other voters answer, none of them is recovering, and their
//! value is at least the stored one, it continues there. Otherwise, and always with fewer than three voters, it
//! continues 100 above the stored value. It grants nothing during that time.
//!
//! The metric is never 0, which BGP cannot tell from a missing MED, nor a default of the kernel or of bird. Its top
//! byte is never 255, because FRR reads that byte as the administrative distance and would ignore the route.

use alloc::collections::BTreeMap;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_base::time::{Duration, Instant};
use standin_leases::{Leases, Member, Mode, Plant, Plants};

use super::serial_file::{RESERVE, Record};
use crate::api::host::RouteSet;
use crate::transport::datagram::Counter;

/// The metric of serial 0. FRR reads a metric's top byte as the administrative distance, and ignores routes with 255.
const METRIC_MAX: u32 = 0xfeff_ffff;
/// Above the defaults of the kernel and of bird (0, 32, 256, 1024). A MED of 0 would count as a missing one.
const METRIC_MIN: u32 = 1_025;

/// What a node of a pair skips when its partner falls silent: the partner's last heartbeats may have been lost.
const SKIP_SILENT: u64 = 10;
/// What a node of a pair skips if its partner may have served while this node was down or stalled.
const SKIP_ABSENT: u64 = 10_000;
/// What the survivor of a lost majority skips.
const SKIP_FORCED: u64 = 100_000;

/// For how long a node that has started tries to learn the counter from all others. It ends within the start-up silence.
const RECOVERY: Duration = Duration::from_millis(500);

/// The serial number of one acquisition of an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Serial(pub(crate) u64);

impl Serial {
    /// Falls as the serial rises, and stays at its minimum once it [is exhausted](Self::exhausts_metric).
    pub(crate) fn metric(self) -> u32 {
        METRIC_MAX.saturating_sub(u32::try_from(self.0).unwrap_or(u32::MAX)).max(METRIC_MIN)
    }

    pub(super) fn exhausts_metric(self) -> bool {
        self.metric() == METRIC_MIN
    }

    /// The variables of hooks and claims, without their prefix.
    pub(crate) fn variables(self) -> [(&'static str, String); 2] {
        [("SERIAL", self.0.to_string()), ("METRIC", self.metric().to_string())]
    }
}

/// An assigned address that has no serial yet. It waits until a majority has granted a heartbeat `after` this one.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Pending {
    after: u64,
    /// None while the counter is being read.
    serial: Option<Serial>,
}

/// A node has started, and has forgotten the values that it acknowledged. If all other voters remember theirs, it need
/// not skip any.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Recovery {
    until: Instant,
    stored: u64,
    /// Where it continues otherwise.
    ceiling: u64,
    answered: SortedSet<Member>,
}

/// What a node of a pair knows of the numbers that its partner has used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Partner {
    Heard,
    /// It is silent, and this node is beyond its numbers.
    Outlived,
    /// It is silent, and may have served without this node.
    Unknown,
}

/// The counter, and the serials of this node's addresses.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Serials {
    plants: Plants,
    highest: u64,
    recovery: Option<Recovery>,
    partner: Partner,
    polled: Instant,
    /// The number of the last heartbeat, and of the last that each node has granted.
    sent: u64,
    granted: SortedMap<Member, u64>,
    /// An address has been assigned or a grant has arrived since the last poll.
    has_news: bool,
    /// A pending address waits for a heartbeat that has not been sent.
    needs_heartbeat: bool,
    pending: BTreeMap<IpAddr, Pending>,
    /// Each address's last serial on this node, and whether it is still assigned under that.
    issued: BTreeMap<IpAddr, (Serial, bool)>,
}

impl Serials {
    /// Continues after the `stored` record. Without a stored node list this host may be founding its cluster again.
    pub(super) fn new(
        now: Instant,
        stored: Option<Record>,
        has_node_list: bool,
        voters: usize,
        plants: Plants,
    ) -> Self {
        let skip = match has_node_list {
            _ if plants.has(Plant::SerialReserveIsReused) => 0,
            true => RESERVE,
            false => SKIP_FORCED,
        };
        let recovery = Recovery {
            until: now + RECOVERY,
            stored: stored.map_or(0, |record| record.serial),
            ceiling: stored.map_or(0, |record| record.serial.saturating_add(skip)),
            answered: SortedSet::new(),
        };
        let mut serials = Self {
            plants,
            highest: 0,
            recovery: Some(recovery),
            partner: if stored.is_none_or(|it| it.alone) { Partner::Outlived } else { Partner::Unknown },
            polled: now,
            sent: 0,
            granted: SortedMap::default(),
            has_news: false,
            needs_heartbeat: false,
            pending: BTreeMap::new(),
            issued: BTreeMap::new(),
        };
        // With fewer voters this node may have been the only one to know a value.
        if voters < 3 {
            serials.end_recovery();
        }
        serials
    }

    /// The serial of an assigned address; none until a majority knows it.
    pub(crate) fn current(&self, address: IpAddr) -> Option<Serial> {
        self.issued.get(&address).filter(|(_, is_assigned)| *is_assigned).map(|(serial, _)| *serial)
    }

    /// The same, but it stays after the release.
    pub(crate) fn last(&self, address: IpAddr) -> Option<Serial> {
        self.issued.get(&address).map(|(serial, _)| *serial)
    }

    /// Every [`current`](Self::current) serial.
    pub(crate) fn all(&self) -> impl Iterator<Item = (IpAddr, Serial)> {
        self.issued.iter().filter(|(_, it)| it.1).map(|(address, it)| (*address, it.0))
    }

    /// Gives their metric to the routes that ask for it. Their address has no routes until it has a serial.
    pub(super) fn with_metrics(&self, mut sets: Vec<RouteSet>) -> Vec<RouteSet> {
        sets.retain_mut(|set| {
            if !set.routes.iter().any(|route| route.contains("STANDIN_METRIC")) {
                return true;
            }
            set.metric = self.current(set.address).map(Serial::metric);
            set.metric.is_some()
        });
        sets
    }

    /// The leader has assigned an address, which this node may still hold from an earlier assignment.
    pub(crate) fn assigned(&mut self, address: IpAddr, is_held: bool) {
        if !is_held {
            self.issued.remove(&address);
        }
        self.pending.insert(address, Pending { after: self.sent, serial: None });
        (self.has_news, self.needs_heartbeat) = (true, true);
    }

    pub(crate) fn unassigned(&mut self, address: IpAddr) {
        self.pending.remove(&address);
        self.issued.entry(address).and_modify(|(_, is_assigned)| *is_assigned = false);
    }

    /// What this node's datagrams say.
    pub(crate) const fn counter(&self) -> Counter {
        Counter { highest: self.highest, is_recovering: self.recovery.is_some() }
    }

    /// What the disk should have.
    pub(super) fn record(&self) -> Record {
        Record { serial: self.highest, alone: self.partner == Partner::Outlived }
    }

    /// Takes in the counter of a datagram, before anything is answered. A death notice has none.
    pub(super) fn received(&mut self, now: Instant, counter: Option<Counter>) {
        self.highest = self.highest.max(counter.map_or(0, |counter| counter.highest));
        self.poll_recovery(now);
    }

    pub(crate) const fn heartbeat_sent(&mut self, number: u64) {
        (self.sent, self.needs_heartbeat) = (number, false);
    }

    /// A node has answered a heartbeat of this incarnation: with a grant for this `number`, or 0.
    pub(crate) fn answered(&mut self, from: Member, number: u64, counter: Option<Counter>, leases: &Leases) {
        let granted = self.granted.entry(from).or_default();
        *granted = number.min(self.sent).max(*granted);
        self.has_news = true;
        let Some(recovery) = &mut self.recovery else { return };
        recovery.answered.extend(counter.filter(|counter| !counter.is_recovering).map(|_| from));
        if self.highest >= recovery.stored && leases.others().all(|other| recovery.answered.contains(&other))
        {
            self.recovery = None;
        }
    }

    /// An operator has made this node serve without the majority, whose last numbers it may not know.
    pub(crate) fn quorum_forced(&mut self) {
        self.end_recovery();
        self.skip(SKIP_FORCED);
    }

    /// Takes the next step for each pending address. Returns those that have their serial now.
    pub(crate) fn poll(
        &mut self,
        now: Instant,
        leases: &mut Leases,
        lease: Duration,
    ) -> SortedMap<Serial, Vec<IpAddr>> {
        self.poll_recovery(now);
        self.follow_partner(now, leases, lease);
        if !(core::mem::take(&mut self.has_news) || leases.mode().is_quorum_alone())
            || self.pending.is_empty()
        {
            return SortedMap::new();
        }
        self.issue(now, leases)
    }

    #[inline(never)]
    fn issue(&mut self, now: Instant, leases: &mut Leases) -> SortedMap<Serial, Vec<IpAddr>> {
        let mut issued: SortedMap<Serial, Vec<IpAddr>> = SortedMap::new();
        let granted = self.granted_by_quorum(leases);
        let is_read = |it: &Pending| it.serial.is_none() && it.after < granted;
        if self.pending.values().any(is_read) {
            let next = Pending { serial: Some(self.next(leases)), after: self.sent };
            self.pending.values_mut().filter(|it| is_read(it)).for_each(|it| *it = next);
            self.needs_heartbeat = true;
        }
        let is_hasty = self.plants.has(Plant::SerialIsUsedUnconfirmed);
        self.pending.retain(|address, it| {
            let Some(serial) = it.serial.filter(|_| it.after < granted || is_hasty) else { return true };
            self.issued.insert(*address, (serial, true));
            issued.entry(serial).or_default().push(*address);
            false
        });
        if self.needs_heartbeat && !self.pending.is_empty() {
            leases.hasten_heartbeat(now);
        }
        issued
    }

    /// The number of the last heartbeat that a quorum has granted, counting this node.
    fn granted_by_quorum(&self, leases: &Leases) -> u64 {
        let granted = |other| self.granted.get(&other).copied().unwrap_or(0);
        let mut numbers: Vec<u64> = leases.others().map(granted).chain([u64::MAX]).collect();
        numbers.sort_unstable();
        numbers.iter().rev().nth(leases.quorum() - 1).copied().unwrap_or(0)
    }

    fn next(&mut self, leases: &Leases) -> Serial {
        self.end_recovery();
        if leases.mode() == Mode::Pair && self.partner == Partner::Unknown {
            self.partner = Partner::Outlived;
            self.skip(if self.plants.has(Plant::AbsentPartnerSkipsNoSerials) { 0 } else { SKIP_ABSENT });
        }
        self.skip(1);
        Serial(self.highest)
    }

    fn follow_partner(&mut self, now: Instant, leases: &Leases, lease: Duration) {
        let has_stalled = now.since(core::mem::replace(&mut self.polled, now)) >= lease;
        let is_heard = |other| leases.time_since_contact(now, other).is_some_and(|silence| silence < lease);
        // Late copies of a dead partner's datagrams do not delay the failover.
        let is_apart = leases.partner().is_some() && now >= leases.apart_at();
        if leases.voters().len() > 2 || !is_apart && leases.others().any(is_heard) {
            self.partner = Partner::Heard;
        } else if self.partner == Partner::Heard && has_stalled {
            self.partner = Partner::Unknown;
        } else if self.partner == Partner::Heard {
            self.partner = Partner::Outlived;
            self.skip(SKIP_SILENT);
        }
    }

    fn poll_recovery(&mut self, now: Instant) {
        if self.recovery.as_ref().is_some_and(|recovery| now >= recovery.until) {
            self.end_recovery();
        }
    }

    fn end_recovery(&mut self) {
        self.highest = self.highest.max(self.recovery.take().map_or(0, |recovery| recovery.ceiling));
    }

    const fn skip(&mut self, count: u64) {
        self.highest = self.highest.saturating_add(count);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_metric_lasts_for_a_move_per_second_over_a_century() {
        assert!(!Serial(100 * 366 * 86_400).exhausts_metric());
        assert!(Serial(u32::MAX.into()).exhausts_metric() && Serial(u64::MAX).exhausts_metric());
    }

    proptest! {
        #[test]
        fn the_metric_falls_until_it_is_exhausted_and_is_never_special(serial in 0..5_u64 << 30) {
            let (this, next) = (Serial(serial), Serial(serial + 1));
            prop_assert!(next.metric() < this.metric() || this.exhausts_metric() && next.exhausts_metric());
            prop_assert!(this.metric() >> 24 < 255 && this.metric() > 1_024);
        }
    }
}
