//! The value of `standin why --since`.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use standin_cluster::UnixMicros;

use crate::report::times::moment;

const DAY: Duration = Duration::from_hours(24);
const EXPECTED: &str = "expected a duration such as 12h or 3d, or a time in UTC such as 03:00, 2027-01-02 or \"2027-01-02 03:12:07\"";

/// Reads a duration or a time.
pub(super) fn parse(text: &str) -> Result<UnixMicros, String> {
    let time = parse_at(text, SystemTime::now())?;
    let elapsed = time.duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(elapsed.as_micros()).map(UnixMicros).map_err(|error| error.to_string())
}

fn parse_at(text: &str, now: SystemTime) -> Result<SystemTime, String> {
    let text = text.trim();
    if let Ok(duration) = humantime::parse_duration(text.trim_prefix('-').trim_suffix(" ago")) {
        return Ok(now.checked_sub(duration).map_or(UNIX_EPOCH, |time| time.max(UNIX_EPOCH)));
    }

    let time = time_at(text.trim_suffix("UTC").trim_end(), now).ok_or(EXPECTED)?;
    if time > now {
        let now = moment(&humantime::format_rfc3339(now).to_string());
        return Err(format!("that is in the future: times are UTC, and it is now {now}"));
    }
    Ok(time)
}

/// Reads a date, a time of day, or both. A time of day alone is the latest such time.
fn time_at(text: &str, now: SystemTime) -> Option<SystemTime> {
    let (day, time_of_day) = text.split_once([' ', 'T']).unwrap_or((text, "00:00"));
    match day {
        "today" => join(&date_of(now), time_of_day),
        "yesterday" => join(&date_of(now - DAY), time_of_day),
        _ if day.contains(':') => {
            let today = join(&date_of(now), text)?;
            Some(if today > now { today - DAY } else { today })
        }
        date => join(date, time_of_day),
    }
}

fn date_of(time: SystemTime) -> String {
    humantime::format_rfc3339(time).to_string()[..10].to_owned()
}

/// The time of day may lack its seconds, and the leading zero of its hour.
fn join(date: &str, time_of_day: &str) -> Option<SystemTime> {
    let (hour, rest) = time_of_day.trim_suffix('Z').trim_suffix("+00:00").split_once(':')?;
    let seconds = if rest.contains(':') { "" } else { ":00" };
    humantime::parse_rfc3339(&format!("{date}T{hour:0>2}:{rest}{seconds}Z")).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn now() -> SystemTime {
        humantime::parse_rfc3339("2027-01-10T09:30:00Z").unwrap()
    }

    fn read(text: &str) -> Result<String, String> {
        parse_at(text, now()).map(|time| moment(&humantime::format_rfc3339(time).to_string()))
    }

    #[test]
    fn durations_and_times_are_read_as_people_type_them() {
        for (text, expected) in [
            ("12h", "2027-01-09 21:30:00"),
            ("1h30m", "2027-01-10 08:00:00"),
            ("-1h", "2027-01-10 08:30:00"),
            ("3d", "2027-01-07 09:30:00"),
            ("2 hours ago", "2027-01-10 07:30:00"),
            ("1000years", "1970-01-01 00:00:00"),
            ("2027-01-02 03:12:07", "2027-01-02 03:12:07"),
            ("2027-01-02 03:12:07 UTC", "2027-01-02 03:12:07"),
            ("2027-01-02T03:12:07.060413Z", "2027-01-02 03:12:07"),
            ("2027-01-02T03:12:07+00:00", "2027-01-02 03:12:07"),
            ("2027-01-02 03:12", "2027-01-02 03:12:00"),
            ("2027-01-02", "2027-01-02 00:00:00"),
            ("3:12", "2027-01-10 03:12:00"),
            ("22:00:05", "2027-01-09 22:00:05"),
            ("today", "2027-01-10 00:00:00"),
            ("yesterday 18:00", "2027-01-09 18:00:00"),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn a_bad_value_is_answered_with_examples() {
        for text in [
            "",
            "12",
            "soon",
            "25:00",
            "2027-02-30",
            "02.01.2027",
            "03:12 pm",
            "03:12:07 pm",
            "2027-01-02T03:12:07+02:00",
            "2027-01-02T03:12:07.5+02:00",
        ] {
            assert_eq!(read(text), Err(EXPECTED.into()), "{text}");
        }
    }

    #[test]
    fn a_time_in_the_future_is_answered_with_the_time_in_utc() {
        let refusal = read("2027-01-10 10:15").unwrap_err();
        assert!(refusal.ends_with("times are UTC, and it is now 2027-01-10 09:30:00"), "{refusal}");
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default()
        })]

        #[test]
        fn no_text_gives_a_panic_or_a_future_time(text in "(2027-01-0)?[-0-9:.TZ+ hdyé]{0,24}") {
            prop_assert!(parse_at(&text, now()).unwrap_or(UNIX_EPOCH) <= now());
        }
    }
}
