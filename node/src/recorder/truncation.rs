//! Survives the truncation of the mapped ring file.
//!
//! An access beyond the end of a mapped file raises SIGBUS. The handler puts an anonymous page there, so that the access
//! completes. A process has one ring.

use std::ffi::{c_int, c_void};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::unistd::{SysconfVar, sysconf};

static START: AtomicUsize = AtomicUsize::new(0);
static LENGTH: AtomicUsize = AtomicUsize::new(0);
static PAGE_SIZE: AtomicUsize = AtomicUsize::new(0);
static HAS_HAPPENED: AtomicBool = AtomicBool::new(false);

/// Handles faults in this mapping from now on.
pub(super) fn watch(start: usize, length: usize) -> Result<(), Errno> {
    PAGE_SIZE.store(sysconf(SysconfVar::PAGE_SIZE)?.ok_or(Errno::EINVAL)? as usize, SeqCst);
    START.store(start, SeqCst);
    LENGTH.store(length, SeqCst);
    HAS_HAPPENED.store(false, SeqCst);
    let action = SigAction::new(SigHandler::SigAction(handle), SaFlags::SA_ONSTACK, SigSet::empty());
    // SAFETY: the handler uses only atomics and plain system calls.
    unsafe { sigaction(Signal::SIGBUS, &action) }.map(drop)
}

/// To be called before the mapping ends.
pub(super) fn unwatch() {
    LENGTH.store(0, SeqCst);
}

/// Whether a page has been replaced.
pub(super) fn has_happened() -> bool {
    HAS_HAPPENED.load(SeqCst)
}

extern "C" fn handle(signal: c_int, info: *mut libc::siginfo_t, _: *mut c_void) {
    // SAFETY: the kernel passes a valid `info`. Its address is used only if the code says that there is one.
    let (code, address) = unsafe { ((*info).si_code, (*info).si_addr()) };
    if code == libc::BUS_ADRERR && address.addr().wrapping_sub(START.load(SeqCst)) < LENGTH.load(SeqCst) {
        let size = PAGE_SIZE.load(SeqCst);
        let (page, access) = (address.map_addr(|at| at & !(size - 1)), libc::PROT_READ | libc::PROT_WRITE);
        let flags = libc::MAP_FIXED | libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
        // SAFETY: the page belongs to the ring's mapping, and its content is lost already.
        if unsafe { libc::mmap(page, size, access, flags, -1, 0) } != libc::MAP_FAILED {
            return HAS_HAPPENED.store(true, SeqCst);
        }
    }
    // SAFETY: both calls are async-signal-safe. They end the process as if there were no handler.
    unsafe {
        libc::signal(signal, libc::SIG_DFL);
        libc::raise(signal);
    }
}
