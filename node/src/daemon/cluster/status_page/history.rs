//! Each address's last moves, and the times in which this node could not see any.
//!
//! The stored history has too few records for thousands of addresses. Here addresses that moved together share one event, and
//! those with the same events share one list.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use standin_cluster::{Cause, CauseLabel, MoveRecord, MoveStage};
use standin_core::time::{Duration, Instant};

use crate::runtime::moves_file::Record;

/// The most events of one address, and the most gaps.
const KEPT: usize = 100;
/// Equal moves that began within so many milliseconds are one event.
const TOGETHER: i64 = 1_000;
/// So many events can be under way at once, such as one for each node that takes a share of a lost host's addresses.
const JOINABLE: usize = 64;
/// After so long without a record, all addresses of an event have come.
const JOINABLE_FOR: Duration = Duration::from_secs(15);
/// A longer downtime is a failure in the status, whatever has caused the move.
const SLOW_START: Duration = Duration::from_secs(10);
/// The machine records a move so many milliseconds after it, when its reason is certain.
pub(super) const RECORDED_AFTER: i64 = 2_000;
/// A running machine has an input more often than this.
const STALLED_AFTER: Duration = Duration::from_secs(2);
/// The causes of moves that no failure has forced.
const PLANNED: [CauseLabel; 8] = [
    CauseLabel::ByHand,
    CauseLabel::Drained,
    CauseLabel::NodeReady,
    CauseLabel::Reload,
    CauseLabel::Removed,
    CauseLabel::Shutdown,
    CauseLabel::Spread,
    CauseLabel::Stopped,
];

/// The time of day, in the milliseconds since 1970 that all of the page's times have.
pub(super) fn unix_millis() -> i64 {
    millis(SystemTime::now())
}

fn millis(time: SystemTime) -> i64 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as i64
}

/// A move or an outage of one or more addresses.
#[derive(Debug)]
pub(super) struct Event {
    /// It follows when the time of day is set.
    began: AtomicI64,
    /// If its downtime is unknown: how much later this node knew the new holder.
    pub(super) unseen_for: i64,
    pub(super) what: What,
    /// The longest of its addresses, which are recorded one by one.
    downtime: AtomicI64,
}

/// What the addresses of one event have in common.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct What {
    pub(super) from: Option<IpAddr>,
    pub(super) to: Option<IpAddr>,
    /// [Withheld](Cause::withheld), so that moves which differ only in private text are one event.
    pub(super) why: Cause,
    pub(super) stage: MoveStage,
    pub(super) has_downtime: bool,
    /// The downtime is an upper bound.
    pub(super) at_most: bool,
    /// None if an earlier daemon has recorded it: the file has no labels of causes.
    pub(super) is_planned: Option<bool>,
    /// This node saw it happen, and did not only find its result.
    pub(super) is_observed: bool,
}

impl Event {
    pub(super) fn began(&self) -> i64 {
        self.began.load(Ordering::Relaxed)
    }

    pub(super) fn downtime(&self) -> Option<i64> {
        self.what.has_downtime.then(|| self.downtime.load(Ordering::Relaxed))
    }

    pub(super) const fn is_stored(&self) -> bool {
        self.what.is_planned.is_none()
    }
}

/// The events of an address, oldest first.
pub(super) type Events = Arc<[Arc<Event>]>;

/// What is known of the time until now.
#[derive(Clone, Debug, Default)]
pub(super) struct Past {
    /// When this daemon started.
    pub(super) started: i64,
    pub(super) events: BTreeMap<IpAddr, Events>,
    /// The times since then in which this node had no lease or was stalled, in ascending order.
    pub(super) gaps: VecDeque<Range<i64>>,
}

/// The driver's record of the [`Past`].
#[derive(Debug)]
pub(in crate::daemon::cluster) struct History {
    past: Past,
    /// The newest events, which further addresses may join.
    joinable: VecDeque<Joinable>,
    /// Until when this node sees the cluster, unless another input extends that.
    sees_until: Instant,
    /// The first turn after the last record.
    last_added: Option<Instant>,
    /// From the machine's time to the time of day.
    offset: Option<i64>,
    none: Events,
}

#[derive(Debug)]
struct Joinable {
    event: Arc<Event>,
    /// The lists that have been extended by it, by their place in memory: each list itself, and its successor.
    extended: BTreeMap<usize, (Events, Events)>,
}

impl History {
    pub(super) fn resume(stored: &[Record], now: i64) -> Self {
        let past = Past { started: now, ..Past::default() };
        let mut history = Self {
            past,
            joinable: VecDeque::new(),
            sees_until: Instant::START,
            last_added: None,
            offset: None,
            none: Events::default(),
        };
        for record in stored {
            // The oldest format has only the nodes' numbers, which may mean other hosts by now.
            let has_hosts = record.moved.to.is_some() == record.to_address.is_some();
            if let Ok(time) = humantime::parse_rfc3339(&record.moved.time)
                && has_hosts
            {
                history.add(record, millis(time)..millis(time), None);
            }
        }
        history
    }

    pub(super) fn keep_only(&mut self, addresses: &BTreeSet<IpAddr>) {
        self.past.events.retain(|address, _| addresses.contains(address));
    }

    /// Adds what the machine has just recorded.
    pub(in crate::daemon::cluster) fn record(&mut self, one: &MoveRecord, record: &Record) {
        let began = one.unix_micros / 1_000;
        let has_gap = one.downtime.is_none()
            && one.to.is_some()
            && (one.from.is_some() || one.stage == MoveStage::Withdrawn);
        let unseen_for = if has_gap { (unix_millis() - RECORDED_AFTER - began).max(1) } else { 0 };
        let is_planned = PLANNED.contains(&one.cause) && one.to.is_some() && one.downtime < Some(SLOW_START);
        self.add(record, began..began + unseen_for, Some(is_planned));
    }

    /// Moves this daemon's own times along with the time of day. `offset` is that of [`Fact::TimeOfDay`](standin_core::host::Fact).
    pub(in crate::daemon::cluster) fn follow_clock(&mut self, offset: i64) {
        let step = self.offset.replace(offset / 1_000).map_or(0, |before| offset / 1_000 - before);
        self.past.started += step;
        self.past.gaps.iter_mut().for_each(|gap| *gap = gap.start + step..gap.end + step);
        let lists: BTreeMap<_, _> =
            self.past.events.values().map(|events| (identity(events), events)).collect();
        let own = lists.into_values().flat_map(|events| events.iter()).filter(|event| !event.is_stored());
        for event in BTreeMap::from_iter(own.map(|event| (Arc::as_ptr(event), event))).into_values() {
            event.began.fetch_add(step, Ordering::Relaxed);
        }
    }

    /// `unseen` starts when the event began, and is empty unless its result became known only later.
    pub(super) fn add(&mut self, record: &Record, unseen: Range<i64>, is_planned: Option<bool>) {
        let (began, unseen_for) = (unseen.start, unseen.end - unseen.start);
        self.last_added = None;
        let what = What {
            from: record.from_address,
            to: record.to_address,
            why: record.moved.why.withheld(),
            stage: record.stage,
            has_downtime: record.down_seconds.is_some(),
            at_most: record.at_most,
            is_planned,
            is_observed: !record.moved.why.is_unobserved(),
        };
        let events = self.past.events.entry(record.moved.address).or_insert_with(|| Arc::clone(&self.none));
        let can_join = |Joinable { event, .. }: &Joinable| {
            let is_later = events.last().is_none_or(|last| last.began() < event.began());
            event.what == what && event.began().abs_diff(began) <= TOGETHER.unsigned_abs() && is_later
        };
        let at = self.joinable.iter().position(can_join).unwrap_or_else(|| {
            let event = Arc::new(Event { began: began.into(), unseen_for, what, downtime: 0.into() });
            self.joinable.truncate(JOINABLE - 1);
            self.joinable.push_front(Joinable { event, extended: BTreeMap::new() });
            0
        });
        let Joinable { event, extended } = &mut self.joinable[at];
        // The file may have been edited, so the time is bounded: a century.
        let downtime = (record.down_seconds.unwrap_or(0.0).clamp(0.0, 3e9) * 1e3).round() as i64;
        event.downtime.fetch_max(downtime, Ordering::Relaxed);
        let (_, successor) = extended.entry(identity(events)).or_insert_with(|| {
            let kept = &events[events.len().saturating_sub(KEPT - 1)..];
            (Arc::clone(events), kept.iter().chain([&*event]).cloned().collect())
        });
        *events = Arc::clone(successor);
    }

    /// To be called after each turn, with the time of its last input.
    pub(in crate::daemon::cluster) fn follow_lease(&mut self, now: Instant, lease_end: Option<Instant>) {
        // They keep the lists alive that they have replaced.
        if now.since(*self.last_added.get_or_insert(now)) > JOINABLE_FOR {
            self.joinable.clear();
        }
        let Some(end) = lease_end else {
            self.sees_until = self.sees_until.min(now);
            return;
        };
        if now > self.sees_until {
            let gap = self.gap_until(now, unix_millis());
            let gaps = &mut self.past.gaps;
            gaps.push_back(gap);
            // The time between the two oldest becomes unknown too.
            if gaps.len() > KEPT
                && let Some(oldest) = gaps.pop_front()
            {
                gaps[0].start = oldest.start;
            }
        }
        self.sees_until = end.min(now + STALLED_AFTER);
    }

    fn gap_until(&self, now: Instant, time_of_day: i64) -> Range<i64> {
        time_of_day - (now.since(self.sees_until).as_micros() / 1_000) as i64..time_of_day
    }

    pub(super) fn past(&self, now: Instant, time_of_day: i64) -> Past {
        let mut past = self.past.clone();
        past.gaps.extend((now >= self.sees_until).then(|| self.gap_until(now, time_of_day)));
        past
    }
}

/// Equal for addresses with the same events.
pub(super) fn identity(events: &Events) -> usize {
    Arc::as_ptr(events).addr()
}
