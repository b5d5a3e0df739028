//! Who served an address when: the [`Account`]'s spans, joined with the present state, which the history learns only later.

use std::net::IpAddr;
use std::ops::Range;

use standin_cluster::{
    Account, AccountEvent, AddressSpan, CauseLabel, EventDowntime, SpanState, Status, UnixMicros,
};
use standin_core::time::Duration;

use super::Snapshot;
use super::sight::Seen;

/// The machine records a move so long after it, when its reason is certain.
const RECORDED_AFTER: Duration = Duration::from_secs(2);

/// The state of an address now.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Present {
    Served(IpAddr),
    /// The host has it, but its service has been missing for so many whole seconds.
    Unavailable(IpAddr, u32),
    Unserved,
    Unknown,
}

impl Present {
    pub(super) const fn holder(self) -> Option<IpAddr> {
        match self {
            Self::Served(host) | Self::Unavailable(host, _) => Some(host),
            Self::Unserved | Self::Unknown => None,
        }
    }

    /// Whether the state in which the history ends still holds.
    fn confirms(self, state: SpanState) -> bool {
        match self {
            Self::Served(host) => state == SpanState::Served(host),
            Self::Unavailable(..) | Self::Unserved => matches!(state, SpanState::Down { .. }),
            Self::Unknown => false,
        }
    }
}

/// Since when an address has been in its present state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Since {
    pub(super) time: UnixMicros,
    /// From when on that state is certain. It is later than `time` if an outage has only an upper bound.
    pub(super) certain: UnixMicros,
    /// The state may be older than `certain`.
    pub(super) at_least: bool,
}

#[derive(Debug)]
pub(super) struct Timeline {
    /// Ascending and without gaps, until now. Empty if nothing is known.
    pub(super) spans: Vec<AddressSpan>,
    pub(super) since: Option<Since>,
    /// The spans begin with the address's first placement, so no time before them is missing.
    pub(super) is_whole: bool,
    /// The last event whose downtime may be longer than its spans show, although no time around it is unobserved.
    pub(super) last_unmeasured: Option<UnixMicros>,
}

impl Timeline {
    pub(super) fn new(account: &Account, address: IpAddr, present: Present, snapshot: &Snapshot) -> Self {
        let now = snapshot.now;
        let first = account.events_of(address).next();
        let is_whole = account.complete_since().is_none()
            && first.is_some_and(|event| event.from.is_none() && !event.is_found);
        let last_unmeasured = account.events_of(address).rev().find(|event| is_unmeasured(event));
        let last_unmeasured = last_unmeasured.map(|event| event.ended.unwrap_or(event.began));
        let mut timeline =
            Self { spans: account.spans_of(address, now), since: None, is_whole, last_unmeasured };
        for event in account.events_of(address) {
            if shown_downtime(event, &snapshot.status) != event.downtime {
                timeline.mark_as_bound(event);
            }
        }

        // Another node's clock may be ahead, and the spans then lack its latest events.
        let latest = account.events_of(address).next_back();
        let is_ahead = latest.is_some_and(|event| event.ended.unwrap_or(event.began) > now);
        let seen_from = match snapshot.seen {
            Seen::For(length) if !is_ahead => before(now, length),
            Seen::Ago(length) if !is_ahead => {
                timeline.end_last_state(Some(before(now, length + RECORDED_AFTER)), now);
                return timeline;
            }
            Seen::For(_) | Seen::Ago(_) | Seen::Never => {
                timeline.end_last_state(None, now);
                return timeline;
            }
        };

        if timeline.spans.is_empty()
            && let Present::Served(host) = present
            && let Some(complete_since) = account.complete_since()
        {
            // The events of other addresses have displaced all of its own.
            timeline.push(seen_from.max(complete_since)..now, SpanState::Served(host));
        }

        if !timeline.spans.last().is_some_and(|last| present.confirms(last.state)) {
            let Present::Unavailable(_, seconds) = present else {
                // Only a known state is about to be recorded.
                let confirmed = (present != Present::Unknown).then(|| before(now, RECORDED_AFTER));
                timeline.end_last_state(confirmed, now);
                return timeline;
            };
            timeline.add_service_outage(Duration::from_secs(seconds.into()), seen_from, now);
        }

        timeline.since = timeline.start_of_last_state();
        timeline
    }

    /// Makes an upper bound of the span that shows this event's downtime.
    fn mark_as_bound(&mut self, event: &AccountEvent) {
        let first = self.spans.partition_point(|span| span.time.end <= event.began);
        let ended = event.ended.unwrap_or(event.began);

        for span in self.spans[first..].iter_mut().take_while(|span| span.time.start <= ended) {
            if let SpanState::Down { at_most, .. } = &mut span.state {
                *at_most = true;
            }
        }
    }

    fn start_of_last_state(&self) -> Option<Since> {
        let mut states = self.spans.chunk_by(is_one_outage).rev();
        let parts = states.next()?;
        let time = parts[0].time.start;
        let last_bound =
            parts.iter().rfind(|part| matches!(part.state, SpanState::Down { at_most: true, .. }));
        let certain = last_bound.map_or(time, |part| part.time.end);

        let follows_gap =
            states.next().map_or(!self.is_whole, |spans| spans[0].state == SpanState::Unobserved);
        Some(Since { time, certain, at_least: follows_gap || certain > time })
    }

    /// The holder records such an outage only when it has ended.
    fn add_service_outage(&mut self, length: Duration, seen_from: UnixMicros, now: UnixMicros) {
        // The length is rounded down to whole seconds.
        let available = before(now, length + Duration::from_secs(1));
        let last_start = self.spans.last().map_or(seen_from, |last| last.time.start);
        let down_from = before(now, length).max(last_start);

        self.end_last_state((available >= seen_from).then_some(available), down_from);
        let state = SpanState::Down { is_planned: false, at_most: false };
        self.spans.push(AddressSpan { time: down_from..now, state });
    }

    /// Lets the history's last state hold only until `confirmed`, if at all. From then to `until`, the state is unknown.
    fn end_last_state(&mut self, confirmed: Option<UnixMicros>, until: UnixMicros) {
        let Some(AddressSpan { time, state }) = self.spans.pop() else { return };
        let end = confirmed.map_or(time.start, |confirmed| confirmed.max(time.start));

        self.push(time.start..end, state);
        self.push(end..until, SpanState::Unobserved);
    }

    fn push(&mut self, time: Range<UnixMicros>, state: SpanState) {
        if let Some(last) = self.spans.last_mut()
            && last.state == state
        {
            last.time.end = time.end;
        } else if !time.is_empty() {
            self.spans.push(AddressSpan { time, state });
        }
    }
}

/// A downtime counts from the last heartbeat of a lost holder. If that host was only cut off, it has served until its lease
/// ended. The history learns that when the host returns, so until then the downtime is an upper bound.
pub(super) fn shown_downtime(event: &AccountEvent, status: &Status) -> EventDowntime {
    if let EventDowntime::Exact(length) = event.downtime
        && event.label == CauseLabel::Lost
        && !status.nodes.iter().any(|node| Some(node.address) == event.from && node.up)
    {
        return EventDowntime::AtMost(length);
    }
    event.downtime
}

/// Whether the addresses had no holder before, and so no downtime.
pub(super) fn is_first_placement(event: &AccountEvent) -> bool {
    event.from.is_none()
        && event.to.is_some()
        && event.downtime == EventDowntime::Unknown
        && event.unobserved.is_none()
}

fn is_unmeasured(event: &AccountEvent) -> bool {
    matches!(event.downtime, EventDowntime::Unknown | EventDowntime::AtLeast(_))
        && event.from.is_some()
        && event.unobserved.is_none()
}

/// Whether two spans that follow each other are parts of one outage, of which one may be only a bound.
pub(super) const fn is_one_outage(first: &AddressSpan, second: &AddressSpan) -> bool {
    matches!((first.state, second.state), (SpanState::Down { .. }, SpanState::Down { .. }))
}

/// The time of day so long before another.
pub(super) fn before(time: UnixMicros, length: Duration) -> UnixMicros {
    UnixMicros(time.0.saturating_sub_unsigned(length.as_micros()))
}
