//! Values as keepalived takes them, with what it takes in place of a wrong one.

use std::net::IpAddr;
use std::ops::RangeInclusive;

use standin_core::time::Duration;

use super::super::notes::{Notes, quoted};
use super::blocks::Statement;

/// A whole number; none if keepalived ignores it.
pub(super) fn number(
    statement: &Statement,
    within: RangeInclusive<i64>,
    otherwise: i64,
    notes: &mut Notes,
) -> i64 {
    let text = statement.first();
    match text.parse() {
        Ok(number) if within.contains(&number) => number,
        _ => {
            let (least, most) = within.into_inner();
            let what = format!(
                "`{}` takes a whole number from {least} to {most}, not {}: keepalived uses {otherwise}",
                statement.keyword(),
                quoted(text)
            );
            notes.mistake(statement.place, what);
            otherwise
        }
    }
}

/// Seconds, also parts of one; none if they are none.
pub(super) fn seconds(text: &str) -> Option<Duration> {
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
    let read = bits.parse().ok().filter(|bits| *bits <= most);
    if read.is_none() {
        let what = format!(
            "{} is not a prefix length up to {most}: keepalived adds the address with /{most}",
            quoted(bits)
        );
        notes.mistake(statement.place, what);
    }
    Some((address, read.unwrap_or(most)))
}
