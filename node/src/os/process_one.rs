//! As process 1 of a container: collects processes whose parents have ended, as init does on a host. Else each that a
//! check leaves behind would stay as a zombie, until no more can start.

use std::fs;
use std::process::exit;

use nix::errno::Errno;
use nix::sys::prctl::set_name;
use nix::sys::signal::{SigSet, SigmaskHow, Signal, kill};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, getpid};

/// Returns in a child if this is process 1, which passes signals on to it and ends as it does. Does nothing
/// without `/proc`, where it cannot count threads.
///
/// # Errors
/// `EBUSY` if process 1 already has a second thread, whose locks the child would inherit; or the error of `fork`.
pub(crate) fn stand_aside() -> Result<(), Errno> {
    if getpid() != Pid::from_raw(1) {
        return Ok(());
    }
    match thread_count() {
        Some(1) => {}
        Some(_) => return Err(Errno::EBUSY),
        None => return Ok(()),
    }
    let before = SigSet::all().thread_swap_mask(SigmaskHow::SIG_SETMASK)?;
    // SAFETY: there is one thread, as counted above, and it has started no other since.
    match unsafe { fork() }? {
        ForkResult::Child => before.thread_set_mask(),
        ForkResult::Parent { child } => {
            set_name(c"standin-init")?;
            loop {
                let signal = SigSet::all().wait()?;
                if signal == Signal::SIGCHLD {
                    collect(child);
                } else {
                    // The daemon may have ended just now.
                    let _ = kill(child, signal);
                }
            }
        }
    }
}

fn thread_count() -> Option<usize> {
    fs::read_dir("/proc/self/task").ok().map(Iterator::count)
}

/// Collects all that have ended; ends with the daemon.
fn collect(daemon: Pid) {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::StillAlive) | Err(_) => return,
            Ok(WaitStatus::Exited(pid, status)) if pid == daemon => exit(status),
            // As a shell tells it.
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == daemon => exit(128 + signal as i32),
            Ok(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_second_thread_is_counted() {
        assert!(std::thread::spawn(super::thread_count).join().unwrap().unwrap() > 1);
    }
}
