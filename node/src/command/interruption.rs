//! Ctrl-C, a lost terminal and `kill`, for commands that have to clean up after them.

use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};

static IS_INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// From now on these signals no longer end the process.
pub(super) fn catch_interruptions() {
    catch(&[Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP]);
}

/// Makes more signals count as an interruption.
pub(super) fn catch(signals: &[Signal]) {
    extern "C" fn note(_: i32) {
        interrupt();
    }
    let action = SigAction::new(SigHandler::Handler(note), SaFlags::SA_RESTART, SigSet::empty());
    for &signal in signals {
        // SAFETY: the handler only stores to an atomic.
        let _ = unsafe { sigaction(signal, &action) };
    }
}

pub(super) fn is_interrupted() -> bool {
    IS_INTERRUPTED.load(Ordering::Relaxed)
}

/// Has the same effect as a signal.
pub(super) fn interrupt() {
    IS_INTERRUPTED.store(true, Ordering::Relaxed);
}
