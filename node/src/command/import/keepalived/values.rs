//! Values as keepalived takes them, with what it takes in place of a wrong one.

use std::net::IpAddr;
use std::ops::RangeInclusive;

use standin_core::time::Duration;

use super::super::notes::{Notes, quoted};
use super::blocks::Statement;

/// The whole number that a line's value begins with; `otherwise` if that is out of range.
pub(super) fn number(
    statement: &Statement,
    within: RangeInclusive<i64>,
    otherwise: i64,
    notes: &mut Notes,
) -> i64 {
    let text = statement.first();
    let read = leading_number(text);
    let used = if within.contains(&read) { read } else { otherwise };

    if !text.parse::<i64>().is_ok_and(|number| within.contains(&number)) {
        let (least, most) = within.into_inner();
        let what = format!(
            "`{}` takes a whole number from {least} to {most}, not {}: keepalived uses {used}",
            statement.keyword(),
            quoted(text)
        );
        notes.mistake(statement.place, what);
    }
    used
}

/// keepalived only warns of what follows most numbers, as in `-20;` or `2s`. Without a digit it reads 0.
pub(super) fn leading_number(text: &str) -> i64 {
    let rest = text
        .strip_prefix(['+', '-'])
        .unwrap_or(text)
        .trim_start_matches(|letter: char| letter.is_ascii_digit());

    text[..text.len() - rest.len()].parse::<i32>().map_or(0, i64::from)
}

/// Seconds, also parts of one; none if they are none.
pub(super) fn seconds(text: &str) -> Option<Duration> {
    if text.contains(['e', 'E']) {
        return None;
    }

    let seconds: f64 = text.parse().ok()?;
    let micros = (0.0..=4_294.0 * 1_000.0).contains(&seconds).then(|| (seconds * 1e6).round() as u64)?;
    Some(Duration::from_micros(micros))
}

/// An address and its network's bits, as keepalived puts it on; none if it leaves it out.
pub(super) fn address(statement: &Statement, text: &str, notes: &mut Notes) -> Option<(IpAddr, u8)> {
    let (address, bits) = text.split_once('/').map_or((text, None), |(address, bits)| (address, Some(bits)));
    let Ok(address) = address.parse::<IpAddr>() else {
        notes.mistake(
            statement.place,
            format!("{} is not an IP address: keepalived ignores it", quoted(text)),
        );
        return None;
    };
    let most = if address.is_ipv4() { 32 } else { 128 };
    let Some(bits) = bits else { return Some((address, most)) };
    let used = u8::try_from(leading_number(bits)).ok().filter(|bits| *bits <= most).unwrap_or(most);
    if bits.parse() != Ok(used) {
        let what = format!(
            "{} is not a prefix length up to {most}: keepalived adds the address with /{used}",
            quoted(bits)
        );
        notes.mistake(statement.place, what);
    }
    Some((address, used))
}
