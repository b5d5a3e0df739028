//! The total downtime of a row in each period that the page offers. The browser gets only some spans, so it adds up nothing.

use std::ops::Range;

use serde::Serialize;
use standin_cluster::{AddressSpan, EventDowntime, SpanState, TotalDowntime, UnixMicros};
use standin_core::time::Duration;

use super::timeline::{Timeline, before};

/// The periods of the buttons in `page.html`, in minutes. Zero is the whole history.
pub(super) const PERIODS: [u64; 5] = [15, 60, 1_440, 43_200, 0];

/// A downtime as the browser words it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "kind", content = "micros", rename_all = "snake_case")]
pub(super) enum Figure {
    Exact(u64),
    AtMost(u64),
    AtLeast(u64),
    /// The whole period has been observed, and has no downtime.
    None,
    /// None in the time that has been observed.
    NoneSeen,
    Unknown,
    Ongoing,
}

impl From<EventDowntime> for Figure {
    fn from(downtime: EventDowntime) -> Self {
        match downtime {
            EventDowntime::Exact(length) => Self::Exact(length.as_micros()),
            EventDowntime::AtMost(length) => Self::AtMost(length.as_micros()),
            EventDowntime::AtLeast(length) => Self::AtLeast(length.as_micros()),
            EventDowntime::Unknown => Self::Unknown,
            EventDowntime::Ongoing => Self::Ongoing,
        }
    }
}

/// The downtime of one or more addresses in a period. Its bounds hold for each of them.
#[derive(Clone, Copy, Debug)]
pub(super) struct Total {
    pub(super) downtime: TotalDowntime,
    /// At least a part of the period has been observed.
    is_seen: bool,
    /// The period has a move whose downtime has no upper bound, so the total has none either.
    has_unmeasured_move: bool,
}

impl Total {
    /// The totals in the [`PERIODS`]. `complete_since` is that of the account.
    pub(super) fn of_periods(
        Timeline { spans, is_whole, last_unmeasured, .. }: &Timeline,
        complete_since: Option<UnixMicros>,
        now: UnixMicros,
    ) -> [Self; PERIODS.len()] {
        let first = spans.first().map_or(now, |span| span.time.start);
        let beginning = complete_since.map_or(first, |since| since.min(first));
        PERIODS.map(|minutes| {
            let start = if minutes == 0 { beginning } else { before(now, Duration::from_secs(minutes * 60)) };
            let period = if *is_whole { start.max(first)..now } else { start..now };
            Self::new(spans, period, *last_unmeasured)
        })
    }

    fn new(spans: &[AddressSpan], period: Range<UnixMicros>, last_unmeasured: Option<UnixMicros>) -> Self {
        let mut observed = 0;
        let mut at_least = 0;
        let mut at_most = 0;
        for span in spans.iter().rev().take_while(|span| span.time.end > period.start) {
            let length = span.time.end.0.abs_diff(span.time.start.max(period.start).0);
            if span.state != SpanState::Unobserved {
                observed += length;
            }
            if let SpanState::Down { at_most: is_bound, .. } = span.state {
                at_least += if is_bound { 0 } else { length };
                at_most += length;
            }
        }

        let downtime = TotalDowntime {
            at_least: Duration(at_least),
            at_most: Duration(at_most),
            unobserved: Duration(period.end.0.abs_diff(period.start.0).saturating_sub(observed)),
        };
        let has_unmeasured_move = last_unmeasured.is_some_and(|time| time >= period.start);
        Self { downtime, is_seen: observed > 0, has_unmeasured_move }
    }

    /// Widens the bounds, so that they hold for the addresses of another total too.
    pub(super) fn include(&mut self, other: Self) {
        self.downtime.at_least = self.downtime.at_least.min(other.downtime.at_least);
        self.downtime.at_most = self.downtime.at_most.max(other.downtime.at_most);
        self.downtime.unobserved = self.downtime.unobserved.max(other.downtime.unobserved);
        self.is_seen &= other.is_seen;
        self.has_unmeasured_move |= other.has_unmeasured_move;
    }

    pub(super) fn figure(self) -> Figure {
        if !self.is_seen || (self.has_unmeasured_move && self.downtime.at_least == Duration::ZERO) {
            Figure::Unknown
        } else if self.has_unmeasured_move {
            Figure::AtLeast(self.downtime.at_least.as_micros())
        } else if self.downtime.at_most > Duration::ZERO {
            self.downtime.summary().into()
        } else if self.downtime.unobserved > Duration::ZERO {
            Figure::NoneSeen
        } else {
            Figure::None
        }
    }
}
