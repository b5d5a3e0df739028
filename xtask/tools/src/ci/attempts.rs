//! `run-test`: runs one test for cargo-nextest, and retries it only if it was merely late.
//!
//! nextest's own retries cannot tell one failure from another, so they are off.

use std::ffi::OsString;
use std::io::{self, Read as _, Write as _};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;
use std::{env, thread};

use standin_testbed::verdict::{self, LATE, REPORT, SAFETY_VIOLATION};

use crate::failure::Failure;
use crate::shell_status;

const ATTEMPTS_MAX: u32 = 3;

/// The exit status of a test program in which a test has panicked.
const PANICKED: i32 = 101;

/// How often the test's standard error is passed on, so that it is not lost if nextest kills both processes.
const FORWARD_EVERY: Duration = Duration::from_millis(500);

/// What `unwrap` prints before the text of an error of the testbed.
const UNWRAPPED: &str = "called `Result::unwrap()` on an `Err` value: Error(\"";
/// The panic with which `thread::scope` follows that of one of its threads. It adds no cause.
const SCOPE_FAILED: &str = "a scoped thread panicked";

/// How one attempt ended.
#[derive(Debug, PartialEq, Eq)]
enum Attempt<'a> {
    Passed,
    /// With the first line of the message.
    Late(&'a str),
    /// With the exit status.
    Failed(i32),
}

/// Runs a test program with its arguments. Returns the exit status.
pub fn run_test(line: &[OsString]) -> i32 {
    let Some((program, args)) = line.split_first() else { return crate::USAGE };
    retry_if_late(program, args).unwrap_or_else(|why| Failure::cannot_run(why).print())
}

fn retry_if_late(program: &OsString, args: &[OsString]) -> io::Result<i32> {
    let name = args.iter().filter_map(|arg| arg.to_str()).find(|arg| !arg.starts_with('-'));
    for attempt in 1..=ATTEMPTS_MAX {
        let (status, stderr) = run_once(Command::new(program).args(args))?;
        match judge(status, &stderr) {
            Attempt::Passed => return Ok(0),
            Attempt::Failed(status) => return Ok(status),
            Attempt::Late(why) if attempt < ATTEMPTS_MAX => {
                // A retry that no summary would list does not happen.
                let Some(report) = env::var_os(REPORT) else { break };
                let line =
                    format!("retried: {} after attempt {attempt}: {why:.160}", name.unwrap_or_default());
                eprintln!("── {line}");
                verdict::append(report.as_ref(), &line)?;
            }
            Attempt::Late(_) => {}
        }
    }
    Ok(PANICKED)
}

/// The exit status and standard error. That goes through a file: a leftover daemon would keep a pipe open.
fn run_once(test: &mut Command) -> io::Result<(i32, String)> {
    let file = tempfile::Builder::new().append(true).tempfile()?;
    let mut reader = file.reopen()?;
    let writer = file.into_file();
    let mut child = test.stderr(writer).spawn()?;
    let (send, exit) = mpsc::channel();
    thread::spawn(move || send.send(child.wait()));
    let mut stderr = Vec::new();
    loop {
        let (status, forwarded) = (exit.recv_timeout(FORWARD_EVERY), stderr.len());
        reader.read_to_end(&mut stderr)?;
        io::stderr().write_all(&stderr[forwarded..])?;
        if !matches!(status, Err(RecvTimeoutError::Timeout)) {
            let status = shell_status(status.map_err(io::Error::other)??);
            return Ok((status, String::from_utf8_lossy(&stderr).into_owned()));
        }
    }
}

/// An attempt was late only if it panicked, and all of its panics say so. A daemon's panic in a quoted log counts too.
fn judge(status: i32, stderr: &str) -> Attempt<'_> {
    if stderr.contains(SAFETY_VIOLATION) {
        return Attempt::Failed(if status == 0 { PANICKED } else { status });
    }
    let messages: Vec<&str> = stderr
        .split("panicked at ")
        .skip(1)
        .map(|panic| panic.lines().nth(1).unwrap_or_default())
        .map(|message| message.strip_prefix(UNWRAPPED).unwrap_or(message))
        .filter(|message| *message != SCOPE_FAILED)
        .collect();
    match (status, messages.first()) {
        (0, _) => Attempt::Passed,
        (PANICKED, Some(first)) if messages.iter().all(|message| message.starts_with(LATE)) => {
            Attempt::Late(first)
        }
        _ => Attempt::Failed(status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_of_unknown_kind_is_not_lateness() {
        let panic = |message: &str| format!("thread 'a' (7) panicked at a.rs:1:1:\n{message}\n");
        let late = panic("LATE: no answer");
        assert_eq!(judge(PANICKED, &late), Attempt::Late("LATE: no answer"));
        let in_scope = |first: &str| panic(first) + &panic(SCOPE_FAILED);
        assert_eq!(judge(PANICKED, &in_scope("LATE: no answer")), Attempt::Late("LATE: no answer"));
        assert_eq!(judge(PANICKED, &in_scope("two leaders")), Attempt::Failed(PANICKED));
        for (status, stderr) in [
            (PANICKED, String::new()),
            (PANICKED, panic("two leaders; LATE: no answer")),
            (PANICKED, late.clone() + &panic("two leaders")),
            (134, late),
        ] {
            assert_eq!(judge(status, &stderr), Attempt::Failed(status), "{stderr}");
        }
    }
}
