//! The downtime of an incident: that of the address which was down longest, from the events that `standin why` shows.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use standin_base::time::Duration;
use standin_cluster::{AccountEvent, EventDowntime, UnixMicros};

use super::why::downtime::{figure, is_too_short_to_measure};
use super::why::known::Known;

/// How many microseconds may lie between an event and a mark that a recorder has set for it.
const MARKED_WITHIN: i64 = 2_500_000;

/// The history, prepared for many incidents.
pub(super) struct Downtimes<'a> {
    known: &'a Known,
    /// One of each set of addresses that have the same events.
    addresses: Vec<IpAddr>,
    sees_the_cluster: bool,
    is_up_to_date: bool,
}

/// What is known of a downtime, in microseconds.
#[derive(Clone, Copy, Default)]
struct Bounds {
    least: u64,
    /// [`u64::MAX`] if there is no bound.
    most: u64,
}

impl<'a> Downtimes<'a> {
    pub(super) fn new(known: &'a Known) -> Self {
        let account = &known.account;
        let mut classes = BTreeMap::new();
        for address in account.addresses() {
            classes.insert((account.class_of(address), known.is_removed(address)), address);
        }

        Self {
            known,
            addresses: classes.into_values().collect(),
            sees_the_cluster: known.sees_the_cluster(),
            is_up_to_date: known.is_up_to_date(),
        }
    }

    /// The downtime of the incident whose marks lie between these times.
    pub(super) fn of(&self, first: i64, last: i64) -> EventDowntime {
        let account = &self.known.account;
        let time = first.saturating_sub(MARKED_WITHIN)..=last.saturating_add(MARKED_WITHIN);

        let mut longest = if self.may_lack_events(&time) { Bounds::UNKNOWN } else { Bounds::default() };
        for address in &self.addresses {
            let is_removed = self.known.is_removed(*address);
            let mut total = Bounds::default();
            for event in account.events_of(*address) {
                if event.unobserved.as_ref().is_some_and(|span| overlaps(span.start, span.end, &time)) {
                    total = total.plus(Bounds::UNKNOWN);
                }

                // The last outage of a removed address never ends, but is no part of later incidents.
                let ended =
                    event.ended.unwrap_or(if is_removed { event.began } else { UnixMicros(i64::MAX) });
                if !overlaps(event.began, ended, &time) || is_harmless(event) {
                    continue;
                }
                if event.downtime == EventDowntime::Ongoing && self.sees_the_cluster && !is_removed {
                    return EventDowntime::Ongoing;
                }
                total = total.plus(event.downtime.into());
            }
            longest = longest.max(total);
        }
        longest.into()
    }

    /// Whether the history begins after that time, or may end before it.
    fn may_lack_events(&self, time: &RangeInclusive<i64>) -> bool {
        let account = &self.known.account;
        let is_dropped = self.known.complete_since.is_some_and(|start| *time.start() < start.0);
        let is_before_first = account.events().first().is_none_or(|first| *time.end() < first.began.0);
        let is_after_last =
            account.events().iter().all(|event| event.ended.unwrap_or(event.began).0 < *time.start());
        is_dropped || is_before_first || (is_after_last && !self.is_up_to_date)
    }
}

const fn overlaps(start: UnixMicros, end: UnixMicros, time: &RangeInclusive<i64>) -> bool {
    start.0 <= *time.end() && end.0 >= *time.start()
}

/// Whether an event is a first placement, or a short planned move.
fn is_harmless(event: &AccountEvent) -> bool {
    let is_first_placement =
        event.from.is_none() && event.to.is_some() && event.downtime == EventDowntime::Unknown;
    is_first_placement || (event.is_planned && is_too_short_to_measure(event.downtime))
}

/// The cell of `incident list`.
pub(super) fn describe(downtime: EventDowntime) -> String {
    if downtime == EventDowntime::Exact(Duration(0)) {
        "none".to_owned()
    } else if downtime == EventDowntime::Ongoing {
        "ongoing".to_owned()
    } else {
        figure(downtime).unwrap_or_else(|| "unknown".to_owned())
    }
}

impl Bounds {
    const UNKNOWN: Self = Self { least: 0, most: u64::MAX };

    const fn plus(self, other: Self) -> Self {
        Self { least: self.least.saturating_add(other.least), most: self.most.saturating_add(other.most) }
    }

    fn max(self, other: Self) -> Self {
        Self { least: self.least.max(other.least), most: self.most.max(other.most) }
    }
}

impl From<EventDowntime> for Bounds {
    fn from(downtime: EventDowntime) -> Self {
        match downtime {
            EventDowntime::Exact(time) => Self { least: time.0, most: time.0 },
            EventDowntime::AtMost(time) => Self { least: 0, most: time.0 },
            EventDowntime::AtLeast(time) => Self { least: time.0, ..Self::UNKNOWN },
            EventDowntime::Unknown | EventDowntime::Ongoing => Self::UNKNOWN,
        }
    }
}

impl From<Bounds> for EventDowntime {
    fn from(bounds: Bounds) -> Self {
        match bounds {
            Bounds { least: 0, most: u64::MAX } => Self::Unknown,
            Bounds { least, most: u64::MAX } => Self::AtLeast(Duration(least)),
            Bounds { least, most } if least == most => Self::Exact(Duration(most)),
            Bounds { most, .. } => Self::AtMost(Duration(most)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;

    use super::*;
    use crate::command::table::timestamp_of;

    const SECOND: i64 = 1_000_000;

    /// Two failovers of two addresses, at 100 s and at 200 s, and an outage of the first from 300 s on.
    fn known() -> Known {
        known_from(&[
            (100, "192.0.2.1", 1, Some(2), Some(0.4), false),
            (100, "192.0.2.2", 1, Some(3), Some(0.7), false),
            (200, "192.0.2.2", 3, Some(2), Some(2.0), true),
            (300, "192.0.2.1", 2, None, None, false),
        ])
    }

    /// The second, the address, the last bytes of its two hosts, the downtime, and whether that is an upper bound.
    type Row = (i64, &'static str, u8, Option<u8>, Option<f64>, bool);

    fn known_from(rows: &[Row]) -> Known {
        let mut lines = Vec::new();
        for &(second, address, from, to, down_seconds, at_most) in rows {
            let host = |number| format!("10.0.0.{number}");
            let line = json!({
                "time": timestamp_of(second * SECOND), "address": address, "why": "node 1 was lost",
                "from": from, "to": to, "from_address": host(from), "to_address": to.map(host),
                "down_seconds": down_seconds, "at_most": at_most,
            });
            lines.push(line.to_string());
        }

        let directory = tempfile::tempdir().unwrap();
        fs::write(directory.path().join("moves.json"), lines.join("\n")).unwrap();
        Known::read(None, Some(&directory.path().join("control.socket"))).unwrap()
    }

    fn cell(downtimes: &Downtimes<'_>, first: i64, last: i64) -> String {
        describe(downtimes.of(first * SECOND, last * SECOND))
    }

    #[test]
    fn an_incident_has_the_downtime_of_its_worst_address() {
        let known = known();
        let downtimes = Downtimes { sees_the_cluster: true, is_up_to_date: true, ..Downtimes::new(&known) };
        assert_eq!(cell(&downtimes, 100, 102), "0.7 s");
        assert_eq!(cell(&downtimes, 150, 150), "none");
        assert_eq!(cell(&downtimes, 201, 201), "at most 2.0 s");
        assert_eq!(cell(&downtimes, 100, 201), "at most 2.7 s");
        assert_eq!(cell(&downtimes, 310, 310), "ongoing");
    }

    #[test]
    fn a_time_that_the_history_does_not_cover_is_unknown() {
        let mut known = known();
        assert_eq!(cell(&Downtimes::new(&known), 50, 50), "unknown");
        // Without a daemon, the outage may have ended.
        assert_eq!(cell(&Downtimes::new(&known), 310, 310), "unknown");

        known.complete_since = Some(UnixMicros(160 * SECOND));
        assert_eq!(cell(&Downtimes::new(&known), 150, 150), "unknown");
        assert_eq!(cell(&Downtimes::new(&known), 100, 102), "at least 0.7 s");
    }

    #[test]
    fn an_incident_in_unobserved_time_does_not_get_the_downtime_of_the_next_move() {
        // No record says how the address got from host 2 to host 3.
        let known = known_from(&[
            (100, "192.0.2.1", 1, Some(2), Some(0.4), false),
            (200, "192.0.2.1", 3, Some(1), Some(0.5), false),
        ]);
        assert_eq!(cell(&Downtimes::new(&known), 150, 150), "unknown");
    }

    #[test]
    fn the_outage_of_a_removed_address_is_no_part_of_later_incidents() {
        let mut known = known();
        known.configured = Some([IpAddr::from([192, 0, 2, 2])].into());
        let downtimes = Downtimes { sees_the_cluster: true, is_up_to_date: true, ..Downtimes::new(&known) };
        assert_eq!(cell(&downtimes, 300, 300), "unknown");
        assert_eq!(cell(&downtimes, 310, 310), "none");
    }
}
