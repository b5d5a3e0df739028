//! Runs a command that must not outlive a deadline or the daemon, even if the daemon is frozen or killed.
//!
//! The daemon starts its own program again as the command's parent, the supervisor, and sends it each new deadline
//! through a pipe. When the deadline passes or the pipe closes, the supervisor kills the command with all that it has
//! started. If the supervisor itself is killed, the kernel kills the command's process group.

use std::ffi::OsStr;
use std::os::fd::{AsFd as _, AsRawFd as _, BorrowedFd, RawFd};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, Stdio, exit};
use std::{env, io};

use nix::errno::Errno;
use nix::libc;
use nix::poll::{PollFd, PollFlags, poll};
use nix::sys::prctl::{set_child_subreaper, set_name};
use nix::sys::signal::{SigSet, Signal, killpg};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::unistd::{Pid, getpid, read};
use tokio::io::AsyncWriteExt as _;
use tokio::net::unix::pipe::Sender;
use tokio::sync::watch;

use super::descendants;
use crate::clock::steady_now;

const ARGUMENT: &str = "--supervise";

/// The exit status after a kill: nobody knows what the command has done.
const UNKNOWN: i32 = 75;

/// The longest wait before the clock is read again, in microseconds: `poll` counts no suspend.
const WAIT_MAX: u64 = 100_000;

/// Linux's number on all architectures but PA-RISC; `libc` lacks it for glibc.
const F_SETSIG: libc::c_int = 10;

/// A supervisor, whose further arguments are the command, and a future that sends it the `deadline`: microseconds of the
/// steady clock. The future never completes. Dropping it kills the command.
pub(crate) fn command(
    mut deadline: watch::Receiver<u64>,
) -> io::Result<(tokio::process::Command, impl Future<Output = std::convert::Infallible>)> {
    let (reader, writer) = io::pipe()?;
    let mut writer = Sender::from_owned_fd(writer.into())?;
    let mut command = tokio::process::Command::new("/proc/self/exe");
    command.arg0("standin-claim").arg(ARGUMENT);
    // SAFETY: it makes one system call, and touches no memory of ours.
    unsafe { command.pre_exec(move || Ok(nix::unistd::dup2_stdin(&reader)?)) };
    let feed = async move {
        loop {
            let bytes = deadline.borrow_and_update().to_ne_bytes();
            if writer.write_all(&bytes).await.is_err() || deadline.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    };
    Ok((command, feed))
}

/// Whether this process is to be a supervisor.
pub(crate) fn is_asked_for() -> bool {
    env::args_os().nth(1).as_deref() == Some(OsStr::new(ARGUMENT))
}

/// Supervises the command in this process's arguments, and exits with its status, as a shell reports it.
pub(crate) fn run() -> ! {
    exit(supervise(io::stdin().as_fd()).unwrap_or_else(|error| {
        // With the daemon gone, nobody reads this.
        let _ = io::Write::write_all(&mut io::stderr(), format!("\n{error}\n").as_bytes());
        UNKNOWN
    }))
}

fn supervise(daemon: BorrowedFd<'_>) -> io::Result<i32> {
    SigSet::all().thread_block()?;
    set_name(c"standin-claim")?;
    // What loses its parent stays a descendant.
    set_child_subreaper(true)?;
    let exits =
        SignalFd::with_flags(&Signal::SIGCHLD.into(), SfdFlags::SFD_CLOEXEC | SfdFlags::SFD_NONBLOCK)?;
    let mut deadline = read_deadline(daemon)?;
    wait(daemon, &exits, &mut deadline, 0)?;

    let mut words = env::args_os().skip(2);
    let mut command = Command::new(words.next().unwrap_or_default());
    command.args(words).stdin(Stdio::null()).process_group(0);
    let (lifeline, _open_until_exit) = io::pipe()?;
    let descriptor = lifeline.as_raw_fd();
    // SAFETY: it only makes system calls.
    unsafe { command.pre_exec(move || die_when_closed(descriptor)) };
    let mut child = command.spawn()?;
    let group = Pid::from_raw(child.id().cast_signed());
    loop {
        if let Some(status) = child.try_wait()? {
            // As with a hook, what it has left in the background lives on.
            fcntl(descriptor, libc::F_SETFL, 0)?;
            return Ok(status.code().unwrap_or_else(|| 128 + status.signal().unwrap_or_default()));
        }
        let left = deadline.saturating_sub(steady_now());
        if let Err(error) = wait(daemon, &exits, &mut deadline, left.min(WAIT_MAX)) {
            kill_all(group);
            return Err(error);
        }
    }
}

/// Waits for news, for at most so many microseconds. Fails if the command must not run any more.
fn wait(daemon: BorrowedFd<'_>, exits: &SignalFd, deadline: &mut u64, micros: u64) -> io::Result<()> {
    let mut limit = u16::try_from(micros.div_ceil(1_000)).unwrap_or(u16::MAX);
    loop {
        // Read first: a deadline that was extended before this time is in the pipe by then.
        let now = steady_now();
        let mut sources = [daemon, exits.as_fd()].map(|source| PollFd::new(source, PollFlags::POLLIN));
        match poll(&mut sources, std::mem::take(&mut limit)) {
            Err(Errno::EINTR) => continue,
            result => result?,
        };
        if sources[0].any() == Some(true) {
            *deadline = read_deadline(daemon)?;
        } else if now >= *deadline {
            return Err(io::Error::other("killed, because this node's lease has ended"));
        } else {
            return Ok(exits.read_signal().map(drop)?);
        }
    }
}

fn read_deadline(daemon: BorrowedFd<'_>) -> io::Result<u64> {
    let mut bytes = [0; 8];
    // A pipe does not split such a short write.
    match read(daemon, &mut bytes)? {
        8 => Ok(u64::from_ne_bytes(bytes)),
        _ => Err(io::Error::other("killed, because the daemon no longer waits for it")),
    }
}

/// Has the kernel kill this process's group when the other end of this pipe closes. Also unblocks all signals.
fn die_when_closed(pipe: RawFd) -> io::Result<()> {
    fcntl(pipe, libc::F_SETOWN, -getpid().as_raw())?;
    fcntl(pipe, F_SETSIG, libc::SIGKILL)?;
    fcntl(pipe, libc::F_SETFL, libc::O_ASYNC)?;
    // The command inherits it under a number that shell scripts do not use.
    fcntl(pipe, libc::F_DUPFD, 20)?;
    Ok(SigSet::empty().thread_set_mask()?)
}

fn fcntl(descriptor: RawFd, operation: libc::c_int, value: libc::c_int) -> io::Result<()> {
    // SAFETY: these operations take a number, not a pointer.
    Ok(Errno::result(unsafe { libc::fcntl(descriptor, operation, value) }).map(drop)?)
}

/// The group goes first, since `/proc` can block. Programs such as `timeout` and `sudo` leave the group.
fn kill_all(group: Pid) {
    let _ = killpg(group, Signal::SIGKILL);
    // A later round finds what was started during the one before.
    for _ in 0..3 {
        descendants::of(getpid()).iter().for_each(|one| one.signal(Signal::SIGKILL));
    }
}
