//! Runs the gate in a process group of its own, which is terminated however the gate or this process ends.

use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::time::Duration;
use std::{env, io};

use standin_testbed::comes_true;

use crate::shell_status;

/// How long to wait for terminated processes to clean up.
const GRACE: Duration = Duration::from_secs(5);

/// Runs this program again with `--supervised`, and returns its exit status.
pub(super) fn run() -> io::Result<i32> {
    // Its input closes even if this process is killed. cargo-nextest passes the signal on to the groups of its tests.
    let mut guard = shell("read -r _; kill 0").stdin(Stdio::piped()).process_group(0).spawn()?;
    let group = guard.id().cast_signed();
    let mut gate = Command::new(env::current_exe()?);
    gate.args(env::args_os().skip(1)).arg("--supervised");
    let status = gate.stdin(Stdio::null()).process_group(group).status();
    drop(guard.stdin.take());
    guard.wait()?;
    let is_empty = || !shell(&format!("kill -s 0 -- -{group}")).status().is_ok_and(|status| status.success());
    let _ = comes_true(GRACE, is_empty);
    status.map(shell_status)
}

fn shell(script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.args(["-c", script]).stderr(Stdio::null());
    shell
}
