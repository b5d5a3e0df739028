//! How tests are started, and the report of those that were retried or skipped.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{self, Command};

use standin_testbed::verdict::{REPORT, SKIPPED};

use super::{Ended, has_tool, status};
use crate::cargo;

/// What a change needs while one works on it: all tests that compute little and need no root.
const QUICK: &[&str] = &[
    "--all-features",
    "--lib",
    "--bins",
    "--package=standin-core",
    "--package=standin-sim",
    "--package=standin-fuzz",
    "--package=standin-node",
    "--package=xtask",
    "--package=standin-tests",
    "--test=captures",
    "--test=captures_redis",
    "--test=fuzz_corpora",
    "--test=gossip",
    "--test=ipalloc",
    "--test=packets",
    "--test=redis_replies",
    "--test=tidy",
];

/// Runs the quick tests; arguments go to cargo, `NAME` runs the tests with that in their names.
pub fn quick(root: &Path, args: &[OsString]) -> i32 {
    let status = status(tests(root, "quick", QUICK).args(args));
    print!("{}", Report::take(root, "quick").0);
    status
}

/// `cargo test ARGS…` for a step, by cargo-nextest where it is installed. Without it nothing is retried.
pub(super) fn tests(root: &Path, step: &str, args: &[&str]) -> Command {
    let mut cargo = cargo(root);
    cargo.env(REPORT, Report::path(root, step));
    if has_tool(root, "nextest") {
        // This program, even after the build of the tests has replaced its file.
        let runner = format!("target.'cfg(all())'.runner=['/proc/{}/exe','run-test']", process::id());
        // A profile of nextest is another thing.
        let args = args.iter().map(|arg| if *arg == "--profile" { "--cargo-profile" } else { arg });
        cargo.args(["nextest", "run", "--retries", "0", "--config", &runner]).args(args);
    } else {
        println!("── cargo-nextest is not installed: cargo test instead");
        cargo.arg("test").args(args);
    }
    cargo
}

/// One line for each retry and each skipped test of a step.
pub(super) struct Report(pub(super) String);

impl Report {
    fn path(root: &Path, step: &str) -> PathBuf {
        crate::target(root).join(format!("ci-{step}-{}.report", process::id()))
    }

    /// Reads and removes it. There is no file if nothing was retried or skipped.
    pub(super) fn take(root: &Path, step: &str) -> Self {
        let path = Self::path(root, step);
        let text = fs::read_to_string(&path).unwrap_or_default();
        let _ = fs::remove_file(path);
        let mut lines: Vec<&str> = text.split_inclusive('\n').collect();
        lines.sort_unstable();
        lines.dedup();
        Self(lines.concat())
    }

    /// A step that skipped tests has not passed.
    pub(super) fn qualify(&self, ended: Ended) -> Ended {
        match self.0.lines().filter(|line| line.starts_with(SKIPPED)).count() {
            count @ 1.. if ended == Ended::Passed => {
                Ended::Skipped(format!("{count} of its tests could not run; the others passed"))
            }
            _ => ended,
        }
    }
}
