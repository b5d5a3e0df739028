//! The gate itself: failures are planted in the first attempt of a test, and only lateness may be retried.

use std::process::{self, Command};
use std::time::Duration;
use std::{env, fs};

use standin_testbed::verdict::{REPORT, SAFETY_VIOLATION};
use standin_testbed::{
    Error, Observer, Options, Program, Testbed, assert_in_time, comes_true, test_has, usable,
};

const PLANT: &str = "STANDIN_TEST_PLANT";
const ATTEMPTS: &str = "STANDIN_TEST_ATTEMPTS";

#[test]
#[ignore = "not a test: the other tests run it"]
fn planted() {
    let (plant, file) = (env::var(PLANT).unwrap(), env::var(ATTEMPTS).unwrap());
    let earlier = fs::read_to_string(&file).unwrap_or_default();
    fs::write(file, format!("{earlier}.")).unwrap();
    assert_in_time!(plant != "always-late");
    if !earlier.is_empty() {
        return;
    }
    if plant.starts_with("split-brain") {
        let options = Options { public: 1, ..Options::new(2, &Program::Ctdbd) };
        let bed = Testbed::up(&format!("gate-{}", process::id()), &options).unwrap();
        let observer = Observer::start(&bed).unwrap();
        (0..2).for_each(|node| bed.address_add(node, bed.addresses()[0]).unwrap());
        assert!(comes_true(Duration::from_secs(60), || !observer.twice().is_empty()));
    }
    let fails_if = |name: &str, error: Error| if plant == name { Err(error) } else { Ok(()) };
    fails_if("timeout", Error::late("no answer")).unwrap();
    assert_in_time!(!plant.ends_with("late"), "no answer");
    assert!(plant != "assertion", "two hosts answered for one address");
    let _ = test_has(fails_if("missing", Error::new("no such program")));
}

struct Outcome {
    passed: bool,
    attempts: usize,
    report: String,
    stderr: String,
}

/// Runs [`planted`] as `cargo xtask ci` runs a test.
fn run(plant: &str, adjust: impl FnOnce(&mut Command) -> &mut Command) -> Outcome {
    let directory = tempfile::tempdir().unwrap();
    let file = |kind: &str| directory.path().join(kind);
    let mut runner = Command::new(&*crate::TOOLS);
    runner.arg("run-test").arg(env::current_exe().unwrap());
    runner.args(["--exact", "gate::planted", "--nocapture", "--ignored"]);
    runner.env(PLANT, plant).env(ATTEMPTS, file("attempts")).env(REPORT, file("report"));
    let output = adjust(runner.env_remove("CI").env_remove("NEXTEST_TEST_NAME")).output().unwrap();
    let read = |kind: &str| fs::read_to_string(file(kind)).unwrap_or_default();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    Outcome {
        passed: output.status.success(),
        attempts: read("attempts").len(),
        report: read("report"),
        stderr,
    }
}

#[test]
fn an_assertion_that_fails_once_fails_the_run() {
    let outcome = run("assertion", |runner| runner);
    assert_eq!((outcome.passed, outcome.attempts), (false, 1));
    assert!(outcome.stderr.contains("two hosts answered"), "{}", outcome.stderr);
}

#[test]
fn a_split_brain_fails_the_run_even_if_the_test_passes_or_is_late() {
    if !test_has(usable()) {
        return;
    }
    for plant in ["split-brain", "split-brain-then-late"] {
        let outcome = run(plant, |runner| runner);
        assert_eq!((outcome.passed, outcome.attempts), (false, 1), "{plant}");
        assert!(outcome.stderr.contains(SAFETY_VIOLATION), "{}", outcome.stderr);
    }
}

#[test]
fn lateness_is_retried_twice_and_each_retry_is_listed() {
    for plant in ["late", "timeout"] {
        let outcome = run(plant, |runner| runner);
        assert_eq!((outcome.passed, outcome.attempts), (true, 2), "{plant}");
        assert!(outcome.report.starts_with("retried: gate::planted after attempt 1: LATE: no answer"));
    }
    let outcome = run("always-late", |runner| runner);
    assert_eq!((outcome.passed, outcome.attempts, outcome.report.lines().count()), (false, 3, 2));
}

#[test]
fn a_test_that_cannot_run_is_listed_as_skipped_or_fails() {
    let outcome = run("missing", |runner| runner);
    assert_eq!((outcome.passed, &*outcome.report), (true, "skipped: gate::planted: no such program\n"));
    assert!(!run("missing", |runner| runner.env("CI", "true")).passed);
    assert!(!run("missing", |runner| runner.env_remove(REPORT)).passed);
}
