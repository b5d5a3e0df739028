//! Standard error, whose reader may have stopped reading.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::os::fd::AsFd as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use std::{io, panic, thread};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::{FLUSH_TIMEOUT, flush};
use crate::os::blocking;

/// Writes all bytes, however long that takes. It does not hold the lock of [`io::stderr`] meanwhile.
pub(super) fn write_all(mut bytes: &[u8]) -> io::Result<()> {
    let stderr = io::stderr();
    while !bytes.is_empty() {
        match nix::unistd::write(&stderr, bytes) {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(length) => bytes = &bytes[length..],
            Err(Errno::EINTR) => {}
            // Another process has made the shared descriptor non-blocking.
            Err(Errno::EAGAIN) => {
                let _ = poll(&mut [PollFd::new(stderr.as_fd(), PollFlags::POLLOUT)], PollTimeout::NONE);
            }
            Err(errno) => return Err(errno.into()),
        }
    }
    Ok(())
}

/// Writes a text that does not go through the log, and blocks for at most `limit`. It is dropped if an earlier one
/// still waits.
pub(crate) fn write_within(limit: Duration, text: String) {
    static WAITING: AtomicBool = AtomicBool::new(false);
    if WAITING.swap(true, Ordering::SeqCst) {
        return;
    }
    let written = blocking::within(limit, move || {
        let _ = write_all(text.as_bytes());
        WAITING.store(false, Ordering::SeqCst);
    });
    if written.is_err_and(|error| error.kind() != io::ErrorKind::TimedOut) {
        WAITING.store(false, Ordering::SeqCst);
    }
}

/// Writes why the process ends, after the lines that the log still has.
pub(crate) fn write_last(text: String) {
    flush();
    write_within(FLUSH_TIMEOUT, text);
}

/// Replaces the panic handler by one that cannot block: a daemon that has panicked must exit, and be restarted.
pub(crate) fn report_panics() {
    panic::set_hook(Box::new(|panic| {
        let (thread, trace) = (thread::current(), Backtrace::capture());
        let trace =
            if trace.status() == BacktraceStatus::Captured { trace.to_string() } else { String::new() };
        write_last(format!("thread '{}' {panic}\n{trace}", thread.name().unwrap_or("<unnamed>")));
    }));
}
