//! The state of an address at each time, and its downtime in a range of time.

use alloc::vec::Vec;
use core::net::IpAddr;
use core::ops::Range;

use standin_base::time::Duration;

use super::{Account, Detail, EventDowntime};
use crate::api::cause::UnixMicros;

/// A time in which an address had one state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressSpan {
    /// Never empty.
    pub time: Range<UnixMicros>,
    /// The state.
    pub state: SpanState,
}

/// What clients found at an address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpanState {
    /// The node with this own address served it.
    Served(IpAddr),
    /// No node served it.
    Down {
        /// No failure has forced that.
        is_planned: bool,
        /// It may have been served for a part of the time.
        at_most: bool,
    },
    /// No node knows.
    Unobserved,
}

/// For how long an address was down in a range of time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TotalDowntime {
    /// It was certainly down for so long.
    pub at_least: Duration,
    /// With the downtimes of which only an upper bound is known, but without the unobserved time.
    pub at_most: Duration,
    /// The time about which nothing is known.
    pub unobserved: Duration,
}

impl TotalDowntime {
    /// The one figure that can be stated. It is never [ongoing](EventDowntime::Ongoing).
    #[must_use]
    pub fn summary(&self) -> EventDowntime {
        if self.unobserved == Duration::ZERO && self.at_least == self.at_most {
            EventDowntime::Exact(self.at_most)
        } else if self.unobserved == Duration::ZERO {
            EventDowntime::AtMost(self.at_most)
        } else if self.at_least == Duration::ZERO {
            EventDowntime::Unknown
        } else {
            EventDowntime::AtLeast(self.at_least)
        }
    }
}

/// Spans without gaps, which grow at their end.
struct Timeline {
    spans: Vec<AddressSpan>,
    reached: UnixMicros,
    limit: UnixMicros,
}

impl Timeline {
    fn extend(&mut self, until: UnixMicros, state: SpanState) {
        let until = until.min(self.limit);
        if until > self.reached {
            self.spans.push(AddressSpan { time: self.reached..until, state });
            self.reached = until;
        }
    }

    /// Adds the time `before` an event, and the event. Returns the state that follows it.
    fn add(&mut self, before: SpanState, detail: &Detail) -> SpanState {
        let event = &detail.event;
        if let Some(unobserved) = &event.unobserved {
            self.extend(unobserved.start, before);
            self.extend(unobserved.end, SpanState::Unobserved);
        }
        self.extend(event.began, before);

        let down = |at_most| SpanState::Down { is_planned: event.is_planned, at_most };
        if let Some(length) = event.downtime.length() {
            // A downtime keeps its length if the clocks differ. A bound from before a restart may span earlier events.
            let start = if event.cause.is_unobserved() { event.began } else { self.reached };
            let until = UnixMicros(start.0.saturating_add_unsigned(length.0));
            self.extend(until, down(matches!(event.downtime, EventDowntime::AtMost(_))));
        }

        match event.to {
            Some(host) => SpanState::Served(host),
            None if event.downtime == EventDowntime::Ongoing => {
                self.extend(detail.certain_since, down(true));
                down(false)
            }
            None => SpanState::Unobserved,
        }
    }
}

impl Account {
    /// The states of an address, without gaps, from its first event `until` a time.
    ///
    /// The last state is taken to have lasted until then. So pass the present time only if the status confirms that state.
    #[must_use]
    pub fn spans_of(&self, address: IpAddr, until: UnixMicros) -> Vec<AddressSpan> {
        self.spans_of_class(self.class_of(address), until)
    }

    fn spans_of_class(&self, class: Option<usize>, until: UnixMicros) -> Vec<AddressSpan> {
        let Some(Detail { event: first, .. }) = self.details_of(class).next() else { return Vec::new() };
        let start = first.unobserved.as_ref().map_or(first.began, |time| time.start);

        let mut timeline = Timeline { spans: Vec::new(), reached: start, limit: until };
        let mut state = SpanState::Unobserved;
        for detail in self.details_of(class) {
            state = timeline.add(state, detail);
        }
        timeline.extend(until, state);
        timeline.spans
    }

    /// The sum over the [spans](Self::spans_of) of an address. The range must not reach into the future.
    ///
    /// The time before the first event counts as unobserved, unless the address was placed for the first time then.
    #[must_use]
    pub fn downtime_of(&self, address: IpAddr, time: Range<UnixMicros>) -> TotalDowntime {
        self.downtime_of_class(self.class_of(address), &time)
    }

    /// The highest figures of [`downtime_of`](Self::downtime_of) among all addresses.
    #[must_use]
    pub fn worst_downtime(&self, time: Range<UnixMicros>) -> TotalDowntime {
        if self.classes.is_empty() {
            return self.downtime_of_class(None, &time);
        }

        let mut worst = TotalDowntime::default();
        for class in 0..self.classes.len() {
            let total = self.downtime_of_class(Some(class), &time);
            worst.at_least = worst.at_least.max(total.at_least);
            worst.at_most = worst.at_most.max(total.at_most);
            worst.unobserved = worst.unobserved.max(total.unobserved);
        }
        worst
    }

    fn downtime_of_class(&self, class: Option<usize>, time: &Range<UnixMicros>) -> TotalDowntime {
        let overlap = |start: UnixMicros, end: UnixMicros| {
            let length = end.min(time.end).0.saturating_sub(start.max(time.start).0);
            Duration(length.max(0).cast_unsigned())
        };
        let spans = self.spans_of_class(class, time.end);
        let mut total = TotalDowntime::default();

        let first = self.details_of(class).next();
        let is_new = first.is_some_and(|first| first.event.from.is_none() && !first.event.is_found);
        if !is_new || self.complete_since.is_some() {
            total.unobserved = overlap(time.start, spans.first().map_or(time.end, |span| span.time.start));
        }

        for span in spans {
            let length = overlap(span.time.start, span.time.end);
            match span.state {
                SpanState::Served(_) => {}
                SpanState::Unobserved => total.unobserved = total.unobserved + length,
                SpanState::Down { at_most, .. } => {
                    total.at_most = total.at_most + length;
                    if !at_most {
                        total.at_least = total.at_least + length;
                    }
                }
            }
        }
        total
    }
}
