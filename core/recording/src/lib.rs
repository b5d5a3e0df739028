//! The format of the flight recorder, which `docs/development/recording-format.md` specifies. The daemon writes it, and the
//! simulator replays it. This crate is internal to those two: the format is versioned, its Rust interface is not.
//!
//! | module | job |
//! |---|---|
//! | [`record`] | records, and their frames |
//! | [`encoder`], [`decisions`] | from the machine's inputs and effects to records |
//! | [`player`] | from records back to a running machine; snapshots |
//! | [`events`] | what happened, in an encoding that does not depend on the build |
//! | [`mark`] | why a time is an incident |
//! | `frozen_text` | the codec for marks, and for what earlier releases have recorded only as text |
//! | [`ring`] | the file in `/run` |
//! | [`mod@file`] | stored and collected files, and what is wrong with them |
//! | [`collection`] | the messages with which a node fetches another's recordings |
#![forbid(unsafe_code)]

pub mod collection;
pub mod decisions;
pub mod encoder;
pub mod events;
pub mod file;
mod frozen_text;
pub mod mark;
pub mod player;
pub mod record;
pub mod ring;
#[cfg(test)]
mod tests;

use std::time::{Duration, UNIX_EPOCH};

/// A digest of the sources that decide and record. Programs with the same digest make the same decisions.
pub const SOURCES: &str = env!("STANDIN_SOURCES");

/// Microseconds since 1970 as `2026-12-18 21:35:33.123`, in UTC.
#[must_use]
pub fn utc(micros: i64) -> String {
    const YEAR_9999: i64 = 253_370_764_800_000_000;
    let time = UNIX_EPOCH + Duration::from_micros(micros.clamp(0, YEAR_9999).unsigned_abs());
    humantime::format_rfc3339_millis(time).to_string().replace('T', " ").replace('Z', "")
}

/// Text from a file or another node, made safe for a terminal.
#[must_use]
pub fn printable(text: &str) -> String {
    text.replace(char::is_control, "\u{fffd}")
}
