//! Times of day in words.

use std::time::{Duration, UNIX_EPOCH};

/// A time in microseconds since 1970, as the log has it.
pub(crate) fn timestamp_of(unix_micros: i64) -> String {
    const END_OF_9999: i64 = 253_402_300_799_000_000;
    let time = UNIX_EPOCH + Duration::from_micros(unix_micros.clamp(0, END_OF_9999).unsigned_abs());
    humantime::format_rfc3339_micros(time).to_string()
}

/// `2026-12-18 21:35:33` of a time as the log has it.
pub(crate) fn moment(timestamp: &str) -> String {
    timestamp.get(..19).unwrap_or(timestamp).replace('T', " ")
}
