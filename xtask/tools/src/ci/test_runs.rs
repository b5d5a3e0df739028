//! How tests are started, and the report of those that were retried or skipped.

use std::ffi::OsString;
use std::fs;
use std::path::Path;
use std::process::{self, Command};

use standin_testbed::verdict::{REPORT, SKIPPED};

use super::suites::Suite;
use super::{Ended, has_tool, status};
use crate::failure::Failure;
use crate::{build, cargo};

/// Runs the quick tests; arguments, such as a part of a name, go to cargo and select among all tests that need no root.
pub fn quick(root: &Path, args: &[OsString]) -> i32 {
    let suite = if args.is_empty() { Suite::Quick } else { Suite::Offline };
    let reports = match tempfile::tempdir() {
        Ok(directory) => directory,
        Err(error) => return Failure(CARGO_FAILED, error.to_string()).print(),
    };
    let report = reports.path().join("quick");
    let status = match tests(root, &report, suite, args) {
        Ok(mut tests) => status(&mut tests),
        Err(why) => Failure(CARGO_FAILED, why).print(),
    };
    print!("{}", Report::read(&report).0);
    status
}

/// The exit status of cargo after an error.
const CARGO_FAILED: i32 = 101;

/// Builds all that later steps need of the debug build.
pub(super) fn build_all(root: &Path) -> Result<i32, String> {
    build::as_tested(root, "standind", &["--bins", "--tests", "--example=lease"])?;
    // `--lib` also builds a test program for libraries that have `test = false`.
    Ok(status(cargo(root).args(["test", "--quiet", "--no-run"]).args(Suite::Offline.programs(root)?)))
}

/// The command that runs a suite, by cargo-nextest where it is installed. Without it nothing is retried.
pub(super) fn tests(root: &Path, report: &Path, suite: Suite, user: &[OsString]) -> Result<Command, String> {
    if !matches!(suite, Suite::Snapshots | Suite::Simulation | Suite::SlowSimulation) {
        // Tests of other packages run these too, which cargo does not know.
        let mut programs = vec!["--bin=standind", "--bin=standin-sim"];
        programs.extend((suite != Suite::Quick).then_some("--bin=standin-bench"));
        build::as_tested(root, "standind", &programs)?;
    }
    let args = suite.programs(root)?;
    let mut cargo = cargo(root);
    cargo.env(REPORT, report);
    if has_tool(root, "cargo nextest") {
        // This program, even after the build of the tests has replaced its file.
        let runner = format!("target.'cfg(all())'.runner=['/proc/{}/exe','run-test']", process::id());
        // A profile of nextest is another thing.
        let args = args.iter().map(|arg| if *arg == "--profile" { "--cargo-profile" } else { arg });
        cargo
            .args(["nextest", "run", "--retries", "0", "--config", &runner])
            .args(args)
            .args(suite.filterset());
    } else {
        println!("── cargo-nextest is not installed: cargo test instead");
        cargo.arg("test").args(args);
    }
    if user.is_empty() {
        cargo.arg("--no-fail-fast");
    }
    cargo.args(user);
    if !user.iter().any(|arg| arg == "--") {
        cargo.arg("--");
    }
    cargo.args(suite.filter());
    Ok(cargo)
}

/// One line for each retry, each skipped test, and each planted bug that a step has not found.
pub(super) struct Report(pub(super) String);

impl Report {
    /// There is no file if nothing was retried or skipped.
    pub(super) fn read(path: &Path) -> Self {
        let text = fs::read_to_string(path).unwrap_or_default();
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
