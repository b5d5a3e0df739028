//! Telling a daemon that hangs from one that is busy, starting or gone.

use std::fs;
use std::os::fd::AsFd as _;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};

use crate::command::table;
use crate::os::instance;
use crate::os::lockfile;

/// After this long without an answer the daemon's process is examined.
pub(super) const HUNG_AFTER: Duration = Duration::from_millis(1_400);

/// What a daemon that has not answered is doing.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    /// By a signal or a debugger.
    Stopped,
    /// A thread runs, or waits for a processor.
    Busy,
    /// All threads sleep, or the process cannot be seen from here.
    Idle,
}

/// When a daemon answers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Answers {
    /// As soon as it has computed the answer.
    AtOnce,
    /// When something else has happened.
    Later,
}

/// Waits until the daemon has sent something. Returns false if that takes longer than `limit`.
///
/// # Errors
/// That the daemon hangs, in words.
pub(super) fn await_answer(stream: &UnixStream, answers: Answers, limit: Duration) -> Result<bool, String> {
    let (start, mut has_warned) = (Instant::now(), false);
    while let Some(left) = limit.checked_sub(start.elapsed()) {
        let timeout = PollTimeout::try_from(left.min(HUNG_AFTER)).unwrap_or(PollTimeout::MAX);
        if is_readable(stream, timeout) {
            return Ok(true);
        }
        let pid = getsockopt(stream, PeerCredentials).map_or(0, |peer| peer.pid());
        let activity = activity(pid).unwrap_or(Activity::Idle);
        // It may have answered and gone to sleep just now.
        if is_readable(stream, PollTimeout::ZERO) {
            return Ok(true);
        }
        match (activity, answers) {
            (Activity::Stopped, _) => return Err(stopped(pid)),
            (Activity::Idle, Answers::AtOnce) => {
                return Err(format!(
                    "the daemon is hung: it is running, but has not answered for {:.1} s; see its log, or restart it",
                    start.elapsed().as_secs_f32()
                ));
            }
            (Activity::Busy, Answers::AtOnce) if !std::mem::replace(&mut has_warned, true) => {
                table::error("the daemon is overloaded or hung; still waiting for its answer");
            }
            (Activity::Busy | Activity::Idle, _) => {}
        }
    }
    Ok(false)
}

/// What the daemon is doing that has no socket at this path, if it runs at all.
pub(super) fn without_socket(socket: &Path) -> Option<String> {
    let pid_file = socket.with_file_name("standind.pid");
    let pid = fs::read_to_string(&pid_file)
        .ok()?
        .trim()
        .parse()
        .ok()
        .filter(|_| lockfile::has_writer(&pid_file))?;
    Some(match activity(pid)? {
        Activity::Stopped => stopped(pid),
        Activity::Busy | Activity::Idle => {
            format!(
                "the daemon (process {pid}) is still starting, or is exiting: see `systemctl status {}`",
                instance::unit()
            )
        }
    })
}

fn stopped(pid: i32) -> String {
    format!(
        "the daemon is hung: its process {pid} is stopped, by a signal or a debugger (`kill -CONT {pid}` continues it)"
    )
}

fn is_readable(stream: &UnixStream, timeout: PollTimeout) -> bool {
    loop {
        match poll(&mut [PollFd::new(stream.as_fd(), PollFlags::POLLIN)], timeout) {
            Err(nix::Error::EINTR) => {}
            // Reading reports any other error.
            result => return result != Ok(0),
        }
    }
}

/// None if there is no such process.
fn activity(pid: i32) -> Option<Activity> {
    let state = |directory: &Path| {
        fs::read_to_string(directory.join("stat")).ok()?.rsplit_once(") ")?.1.chars().next()
    };
    let process = Path::new("/proc").join(pid.to_string());
    let mut threads = fs::read_dir(process.join("task")).ok()?.flatten();
    match state(&process)? {
        'Z' | 'X' => None,
        'T' | 't' => Some(Activity::Stopped),
        _ if threads.any(|thread| state(&thread.path()) == Some('R')) => Some(Activity::Busy),
        _ => Some(Activity::Idle),
    }
}
