//! Reading the daemon's files, for commands that have to end even if the file system hangs.

use std::ffi::CString;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, fork};

use super::failure::{Failure, Outcome};
use crate::config::{self, ClusterFile, sources};

const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// The result of `read`, unless the file's file system does not answer.
pub(crate) fn read_within<T>(path: &Path, read: fn(&Path) -> T) -> Outcome<T> {
    if hangs(path, READ_TIMEOUT) {
        let (path, seconds) = (path.display(), READ_TIMEOUT.as_secs());
        return Err(Failure::refused(format!("{path}: no answer from the file system within {seconds}s")));
    }
    Ok(read(path))
}

/// The configuration with this main file, unless the file system of one of its files does not answer.
pub(crate) fn read_config(path: &Path) -> Outcome<ClusterFile> {
    read_within(path, |_| ())?;
    for fragment in read_within(&sources::directory(path), sources::fragments)?.unwrap_or_default() {
        read_within(&fragment, |_| ())?;
    }
    config::read(path).map_err(Failure::config)
}

/// Tries the file in a child process. A thread would not do: while it waits in the kernel, its process may not exit.
pub(super) fn hangs(path: &Path, timeout: Duration) -> bool {
    let Ok(path) = CString::new(path.as_os_str().as_bytes()) else { return false };
    // SAFETY: the child makes only async-signal-safe calls, on a string and a byte that it owns.
    let child = match unsafe { fork() } {
        Ok(ForkResult::Parent { child }) => child,
        // SAFETY: as above. It closes the standard streams, so that no reader of a pipe waits for it.
        Ok(ForkResult::Child) => unsafe {
            (0..3).for_each(|stream| _ = libc::close(stream));
            libc::read(libc::open(path.as_ptr(), libc::O_RDONLY), [0_u8].as_mut_ptr().cast(), 1);
            libc::_exit(0)
        },
        Err(_) => return false,
    };
    let start = Instant::now();
    while waitpid(child, Some(WaitPidFlag::WNOHANG)) == Ok(WaitStatus::StillAlive) {
        if start.elapsed() >= timeout {
            let _ = kill(child, Signal::SIGKILL);
            return true;
        }
        sleep(Duration::from_millis(1));
    }
    false
}
