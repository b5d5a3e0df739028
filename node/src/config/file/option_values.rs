//! What the values of options can be: addresses, names, commands, spans of time.

use std::net::{IpAddr, Ipv4Addr};
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use standin_base::address_syntax::{PublicAddress, address_of};
use standin_core::text::{Piece, Problem, parse_duration};
use standin_core::time::Duration;

use crate::config::toml_value::{InvalidValue, Value};

/// Parses one word of a value.
pub(super) fn word<'a, T>(
    text: &'a str,
    parse: fn(Piece<'a>) -> Result<T, Problem>,
) -> Result<T, InvalidValue> {
    parse(Piece { text, line: 1, column: 1 }).map_err(|Problem { what, nearest, .. }| {
        InvalidValue::says(what).or_meant(nearest.map(|nearest| format!("\"{nearest}\"")))
    })
}

/// Text that is one word of a line, and no comment.
pub(super) fn one_line<'a>(value: &Value<'_>, text: &'a str) -> Result<&'a str, InvalidValue> {
    let odd = |letter: char| letter.is_whitespace() || letter.is_control() || letter == '#';
    if text.is_empty() || text.contains(odd) {
        return Err(value.wrong("is not valid here"));
    }
    Ok(text)
}

pub(super) fn node(value: &Value<'_>) -> Result<IpAddr, InvalidValue> {
    node_address(one_line(value, value.text()?.trim())?)
}

pub(super) fn node_address(text: &str) -> Result<IpAddr, InvalidValue> {
    // The network's size is no matter here, and no mistake.
    let is_size =
        |size: &str| size.parse::<u8>().is_ok_and(|bits| bits <= 128) || size.parse::<Ipv4Addr>().is_ok();
    let text = text.split_once('/').filter(|(_, size)| is_size(size)).map_or(text, |(address, _)| address);
    Ok(word(text, address_of)?.to_canonical())
}

pub(super) fn name(value: &Value<'_>) -> Result<String, InvalidValue> {
    let name = value.text()?;
    let fits = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    if name.is_empty() || name.len() > 64 || !name.chars().all(fits) {
        return Err(value.wrong("is not a valid name"));
    }
    Ok(name.into())
}

/// The kernel's limits for the label of an address, and those of `ip`.
pub(super) fn label(value: &Value<'_>, of: &PublicAddress) -> Result<String, InvalidValue> {
    let label = one_line(value, value.text()?)?;
    if of.address.is_ipv6() {
        return Err(InvalidValue::says(format!(
            "{} is an IPv6 address, which cannot have a label",
            of.address
        )));
    }
    if label.len() > LABEL_MAX {
        return Err(value.wrong("is too long"));
    }
    // What is wrong with the interfaces themselves is told there.
    let fits = of.interfaces.is_empty() || of.interfaces.iter().any(|name| label.starts_with(name.as_str()));
    if fits { Ok(label.into()) } else { Err(value.wrong("is not a valid label")) }
}

const LABEL_MAX: usize = 15;

pub(super) fn process(value: &Value<'_>) -> Result<String, InvalidValue> {
    let name = value.text()?;
    let program = name.rsplit('/').next().filter(|program| *program != name && !program.is_empty());
    let wrong = || value.wrong("is not a process name");
    match program {
        Some(program) => Err(wrong().meant(format!("\"{program}\""))),
        None if name.trim() != name || name.is_empty() || name.chars().any(char::is_control) => Err(wrong()),
        None => Ok(name.into()),
    }
}

/// Where a file is, whatever folder a program runs in.
pub(super) fn path(value: &Value<'_>) -> Result<PathBuf, InvalidValue> {
    let path = Path::new(value.text()?.trim());
    if !path.is_absolute() || path.to_string_lossy().contains(char::is_control) {
        return Err(value.wrong("is not an absolute path"));
    }
    Ok(path.into())
}

pub(super) fn command(value: &Value<'_>) -> Result<String, InvalidValue> {
    let command = value.text()?;
    if command.trim().is_empty() || command.contains('\0') {
        return Err(value.wrong("is not a command"));
    }
    Ok(command.into())
}

/// A span of time, in the units that people write too: `5 s`, `5sec`, `2 minutes`.
pub(super) fn duration(
    value: &Value<'_>,
    within: RangeInclusive<Duration>,
) -> Result<Duration, InvalidValue> {
    if value.value.is_integer() {
        return Err(value.wrong("has no unit").meant(format!("\"{}s\"", value.written)));
    }
    let time = match parse_duration(&with_short_units(value.text()?)) {
        Ok(time) => time,
        Err(_) => value.duration()?,
    };
    value.bounded(time, within)
}

fn with_short_units(text: &str) -> String {
    let text: String = text.split_whitespace().collect::<String>().to_ascii_lowercase();
    let mut short = String::with_capacity(text.len());
    let mut rest = text.as_str();
    while !rest.is_empty() {
        let unit = rest.find(char::is_alphabetic).unwrap_or(rest.len());
        let (number, behind) = rest.split_at(unit);
        let end = behind.find(|letter: char| !letter.is_alphabetic()).unwrap_or(behind.len());
        let (unit, behind) = behind.split_at(end);
        short.push_str(number);
        short.push_str(match unit {
            "msec" | "msecs" | "millisecond" | "milliseconds" => "ms",
            "sec" | "secs" | "second" | "seconds" => "s",
            "min" | "mins" | "minute" | "minutes" => "m",
            "hr" | "hrs" | "hour" | "hours" => "h",
            unit => unit,
        });
        rest = behind;
    }
    short
}
