//! Processes that a test starts, and what Linux says of them.

use std::fs;
use std::ops::{Deref, DerefMut};
use std::process::{Child, Command, Stdio};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use standin_testbed::CommandOutput;

/// A process that is killed when this is dropped.
#[derive(Debug)]
pub(crate) struct Process(Child);

impl Process {
    pub(crate) fn start(command: &mut Command) -> Self {
        Self(command.spawn().unwrap_or_else(|why| panic!("{command:?}: {why}")))
    }

    pub(crate) fn pid(&self) -> Pid {
        Pid::from_raw(self.0.id().cast_signed())
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill(self.pid(), signal).unwrap();
    }

    /// Gives its main thread real-time scheduling, where the machine allows that.
    pub(crate) fn prefer_to_other_programs(&self) {
        let _ = Command::new("chrt")
            .args(["--fifo", "--reset-on-fork", "--pid", "1", &self.pid().to_string()])
            .status();
    }

    /// `kill -9`, and waits for its end.
    pub(crate) fn end(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

impl Deref for Process {
    type Target = Child;
    fn deref(&self) -> &Child {
        &self.0
    }
}

impl DerefMut for Process {
    fn deref_mut(&mut self) -> &mut Child {
        &mut self.0
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.end();
    }
}

/// Runs the daemon with arguments that make it exit.
pub(crate) fn run_standind(arguments: &[&str]) -> CommandOutput {
    let program = ["60", env!("CARGO_BIN_EXE_standind")];
    let mut command = Command::new("timeout");
    command.args(program).args(arguments).stdin(Stdio::null()).output().expect("it runs").into()
}

/// A process's memory: `VmRSS` is resident, `VmHWM` the most that ever was, `VmLck` is never swapped out.
pub(crate) fn kilobytes(pid: Pid, kind: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with(kind)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

/// Whether a process runs; one that has ended and was not waited for does not.
pub(crate) fn runs(id: &str) -> bool {
    let status = fs::read_to_string(format!("/proc/{}/stat", id.trim())).unwrap_or_default();
    status.rsplit(") ").next().is_some_and(|rest| !rest.is_empty() && !rest.starts_with('Z'))
}

/// An argument of `mount` that is left out.
pub(crate) const NOTHING: Option<&str> = None;

/// What this thread mounts from now on is seen only by itself and by what it starts.
pub(crate) fn own_mounts() {
    unshare(CloneFlags::CLONE_NEWNS).unwrap();
    mount(NOTHING, "/", NOTHING, MsFlags::MS_REC | MsFlags::MS_PRIVATE, NOTHING).unwrap();
}
