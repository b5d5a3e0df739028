//! How a test reports more than pass or fail: lateness, a safety violation, a missing prerequisite.
//!
//! `cargo xtask ci` retries a test only if every panic in it starts with [`LATE`] and nothing printed
//! [`SAFETY_VIOLATION`]. A plain `assert!` is therefore never retried.

use std::fs::File;
use std::io::{self, Write as _};
use std::path::Path;
use std::{env, thread};

use crate::Result;

/// Starts the message of a failure that a busy machine can cause: a timeout, or an exceeded time limit.
pub const LATE: &str = "LATE: ";

/// Marks a line on standard error that fails the test, however the test itself ends.
pub const SAFETY_VIOLATION: &str = "SAFETY VIOLATION: ";

/// The environment variable that names the file in which skipped and retried tests are listed.
pub const REPORT: &str = "STANDIN_TEST_REPORT";

/// Starts the line of a skipped test in that file.
pub const SKIPPED: &str = "skipped: ";

/// Like `assert!`, for a condition that can be false merely because the machine is busy. The test may be retried.
///
/// Never use it for a safety property, and check those first.
#[macro_export]
macro_rules! assert_in_time {
    ($condition:expr $(,)?) => {
        $crate::assert_in_time!($condition, "{}", stringify!($condition))
    };
    ($condition:expr, $($message:tt)+) => {
        assert!($condition, "{}{}", $crate::verdict::LATE, format_args!($($message)+))
    };
}

/// Whether the variable `CI` is set to something other than `0`, `false` or nothing.
#[must_use]
pub fn in_ci() -> bool {
    env::var("CI").is_ok_and(|value| !matches!(value.as_str(), "" | "0" | "false"))
}

/// Whether a test has what it needs, such as [`usable`](crate::usable) or [`has_ctdb`](crate::has_ctdb). If not, the
/// test is listed as skipped in the [`REPORT`].
///
/// # Panics
///
/// If something is missing in CI, or where there is no report: the test would count as passed.
#[must_use]
pub fn test_has(needed: Result<()>) -> bool {
    let Err(why) = needed else { return true };
    assert!(!in_ci(), "this test cannot run: {why}");
    let Some(report) = env::var_os(REPORT) else {
        panic!("this test cannot run: {why} (`cargo xtask ci --only tests` skips such tests)");
    };
    let test = env::var("NEXTEST_TEST_NAME").ok().or_else(|| thread::current().name().map(str::to_owned));
    let line = format!("{SKIPPED}{}: {why}", test.unwrap_or_default());
    append(report.as_ref(), &line).expect("the test report is writable");
    false
}

/// Adds a line to a report in one write, because tests run in parallel.
///
/// # Errors
///
/// The file cannot be written.
pub fn append(report: &Path, line: &str) -> io::Result<()> {
    File::options().create(true).append(true).open(report)?.write_all(format!("{line}\n").as_bytes())
}
