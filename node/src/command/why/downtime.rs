//! A downtime in words and in JSON, for `standin why` and `standin incident list`.

use std::time::Duration;

use serde::Serialize;
use standin_cluster::EventDowntime;

const RESOLUTION_MICROS: u64 = EventDowntime::RESOLUTION.0;
/// From this length on, a time is given in minutes and seconds.
const LONG_MICROS: u64 = 120 * SECOND_MICROS;
const SECOND_MICROS: u64 = 1_000_000;

/// The flags that say how to take `down_seconds`.
#[derive(Default, Serialize)]
pub(in crate::command) struct Qualifiers {
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    at_most: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    at_least: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    ongoing: bool,
}

impl From<EventDowntime> for Qualifiers {
    fn from(downtime: EventDowntime) -> Self {
        Self {
            at_most: matches!(downtime, EventDowntime::AtMost(_)),
            at_least: matches!(downtime, EventDowntime::AtLeast(_)),
            ongoing: matches!(downtime, EventDowntime::Ongoing),
        }
    }
}

/// The value of `down_seconds`.
pub(in crate::command) fn seconds(downtime: EventDowntime) -> Option<f64> {
    let millis = match downtime {
        EventDowntime::Exact(time) | EventDowntime::AtMost(time) => time.0.div_ceil(1_000),
        EventDowntime::AtLeast(time) => time.0 / 1_000,
        EventDowntime::Unknown | EventDowntime::Ongoing => return None,
    };
    Some(millis as f64 / 1e3)
}

/// `0.4 s`, `at most 2.1 s`, and so on. None if there is no figure. A bound stays true when it is rounded.
pub(in crate::command) fn figure(downtime: EventDowntime) -> Option<String> {
    if is_too_short_to_measure(downtime) {
        return Some("less than 0.1 s".to_owned());
    }

    match downtime {
        EventDowntime::Exact(time) => Some(length(time.0)),
        EventDowntime::AtMost(time) => {
            Some(format!("at most {}", rounded_down(time.0.saturating_add(step(time.0) - 1))))
        }
        EventDowntime::AtLeast(time) if time.0 >= RESOLUTION_MICROS => {
            Some(format!("at least {}", rounded_down(time.0)))
        }
        EventDowntime::AtLeast(_) | EventDowntime::Unknown | EventDowntime::Ongoing => None,
    }
}

pub(in crate::command) const fn is_too_short_to_measure(downtime: EventDowntime) -> bool {
    matches!(downtime, EventDowntime::Exact(time) | EventDowntime::AtMost(time) if time.0 < RESOLUTION_MICROS)
}

/// So many microseconds as `0.4 s` or `1h 2m 5s`.
pub(super) fn length(micros: u64) -> String {
    rounded_down(micros.saturating_add(step(micros) / 2))
}

const fn step(micros: u64) -> u64 {
    if micros < LONG_MICROS { RESOLUTION_MICROS } else { SECOND_MICROS }
}

fn rounded_down(micros: u64) -> String {
    let seconds = micros / SECOND_MICROS;
    if micros < LONG_MICROS {
        format!("{seconds}.{} s", micros % SECOND_MICROS / RESOLUTION_MICROS)
    } else {
        humantime::format_duration(Duration::from_secs(seconds)).to_string()
    }
}

#[cfg(test)]
mod tests {
    use standin_base::time::Duration;
    use standin_cluster::EventDowntime::{AtLeast, AtMost, Exact};

    use super::figure;

    #[test]
    fn a_bound_is_marked_and_stays_true_when_it_is_rounded() {
        let millis = Duration::from_millis;
        for (downtime, expected) in [
            (Exact(millis(99)), Some("less than 0.1 s")),
            (Exact(millis(449)), Some("0.4 s")),
            (Exact(millis(3_725_500)), Some("1h 2m 6s")),
            (AtMost(millis(2_000)), Some("at most 2.0 s")),
            (AtMost(millis(2_012)), Some("at most 2.1 s")),
            (AtMost(millis(120_001)), Some("at most 2m 1s")),
            (AtLeast(millis(870)), Some("at least 0.8 s")),
            (AtLeast(millis(99)), None),
        ] {
            assert_eq!(figure(downtime).as_deref(), expected);
        }
    }
}
