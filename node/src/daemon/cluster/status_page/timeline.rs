//! Who served an address when. Time that no span covers is unknown.

use std::net::IpAddr;
use std::ops::Range;
use std::sync::Arc;

use serde::Serialize;
use standin_cluster::MoveStage;

use super::history::{Event, Past, RECORDED_AFTER};

/// The machine cannot tell a shorter downtime from none.
const RESOLUTION: i64 = 100;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    /// This daemon has seen the host serve it.
    Served,
    /// Earlier daemons have recorded its move to the host, and away again. Whether they ran all that time is not stored.
    Earlier,
    Down,
    /// The downtime of a move that no failure has forced.
    Planned,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) time: Range<i64>,
    pub(super) kind: Kind,
    pub(super) host: Option<IpAddr>,
    /// The downtime may have been shorter.
    pub(super) at_most: bool,
}

/// The state of an address now, which the history learns only later.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Present {
    Served(IpAddr),
    /// The host has it, but its service has been missing for so many seconds.
    Unavailable(IpAddr, u32),
    Unserved,
    Unknown,
}

#[derive(Debug, Default)]
pub(super) struct Timeline {
    pub(super) spans: Vec<Span>,
    /// Since when this daemon has seen the present state without a gap.
    pub(super) since: Option<i64>,
    /// The state may be older than that.
    pub(super) at_least: bool,
}

impl Timeline {
    pub(super) fn new(events: &[Arc<Event>], present: Present, past: &Past, now: i64) -> Self {
        let mut timeline = Self::default();
        let mut previous: Option<&Event> = None;
        for event in events {
            if let Some(previous) =
                previous.filter(|previous| !previous.is_stored() || event.what.is_observed)
            {
                timeline.add_state_after(previous, event.began(), past);
                if event.is_stored() && event.what.from == previous.what.to {
                    timeline.add_earlier_state(previous, event.began());
                }
            }
            // After an event without a holder, the downtime has its span already.
            let follows_outage = previous.is_some_and(|previous| holder_after(previous) == Some(None));
            if event.what.from.is_some() || !follows_outage {
                timeline.spans.extend(downtime_of(event));
            }
            previous = Some(event);
        }
        if let Some(last) = previous {
            timeline.add_present(last, present, past, now);
        }
        timeline
    }

    /// Adds the state that an event has led to, for the time in which this daemon could see it.
    fn add_state_after(&mut self, event: &Event, until: i64, past: &Past) {
        let Some(host) = holder_after(event) else { return };
        let kind = if host.is_some() { Kind::Served } else { Kind::Down };
        let mut from = end_of(event).max(past.started);
        for gap in past.gaps.iter().cloned().chain(std::iter::once(until..until)) {
            let time = from..gap.start.min(until);
            if !time.is_empty() {
                self.spans.push(Span { time, kind, host, at_most: host.is_none() && event.what.at_most });
            }
            from = from.max(gap.end);
        }
    }

    fn add_earlier_state(&mut self, event: &Event, until: i64) {
        let time = end_of(event)..until;
        if let Some(host) = holder_after(event).filter(|_| !time.is_empty()) {
            let kind = if host.is_some() { Kind::Earlier } else { Kind::Down };
            self.spans.push(Span { time, kind, host, at_most: host.is_none() });
        }
    }

    fn add_present(&mut self, last: &Event, present: Present, past: &Past, now: i64) {
        let (holder, until) = match present {
            Present::Served(host) => (Some(Some(host)), now),
            Present::Unavailable(host, seconds) => (Some(Some(host)), now - i64::from(seconds) * 1_000),
            Present::Unserved => (Some(None), now),
            Present::Unknown => (None, now),
        };
        let (is_recorded, is_unavailable) =
            (holder == holder_after(last), matches!(present, Present::Unavailable(..)));
        if is_recorded {
            self.add_state_after(last, until, past);
        } else if !last.is_stored() {
            // The machine records a move once the service is up. After a restart, the stored holder has never been seen.
            self.add_state_after(last, if is_unavailable { until } else { now - RECORDED_AFTER }, past);
        }
        if is_unavailable {
            let seen_from = past.gaps.back().map_or(past.started, |gap| gap.end).max(end_of(last));
            self.spans.push(Span {
                time: until.max(seen_from).min(now)..now,
                kind: Kind::Down,
                host: None,
                at_most: false,
            });
            (self.since, self.at_least) = (Some(until.max(seen_from)), until < seen_from);
        } else if let Some(span) = self.spans.last().filter(|span| span.time.end == now) {
            self.since = Some(span.time.start);
            self.at_least = span.time.start != end_of(last) || !last.what.is_observed || last.unseen_for > 0;
        }
    }
}

/// The host that has the addresses after an event, or that none has; none if that is unknown.
#[expect(clippy::option_option, reason = "having no holder differs from an unknown holder")]
fn holder_after(event: &Event) -> Option<Option<IpAddr>> {
    (event.what.stage != MoveStage::Provisional).then_some(event.what.to)
}

/// An event without a former holder is dated at the arrival of the address, and any other at its loss.
fn end_of(event: &Event) -> i64 {
    event.began() + event.what.from.and(event.downtime()).unwrap_or(event.unseen_for)
}

fn downtime_of(event: &Event) -> Option<Span> {
    let (length, end) = (event.downtime()?, end_of(event));
    let kind = if event.what.is_planned.unwrap_or(length < RESOLUTION) { Kind::Planned } else { Kind::Down };
    Some(Span { time: end - length..end, kind, host: None, at_most: event.what.at_most })
}
