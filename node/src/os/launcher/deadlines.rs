//! The times that follow from the lease. They are in shared memory, so a renewal costs no system call and wakes no process.

use std::io;
use std::num::NonZero;
use std::os::fd::AsFd;
use std::sync::atomic::AtomicU64;

use nix::sys::mman::{MapFlags, ProtFlags, mmap};

/// In microseconds of the steady clock.
#[derive(Debug)]
#[repr(C)]
pub(super) struct Deadlines {
    /// When the lease ends; 0 without one.
    pub(super) lease: AtomicU64,
    /// When the daemon counts as frozen, and its cleanups run.
    pub(super) cleanup: AtomicU64,
}

/// For a launcher without a daemon.
pub(super) static NEVER: Deadlines =
    Deadlines { lease: AtomicU64::new(u64::MAX), cleanup: AtomicU64::new(u64::MAX) };

impl Deadlines {
    /// Maps a file in memory until this process exits.
    pub(super) fn map(file: impl AsFd) -> io::Result<&'static Self> {
        const SIZE: NonZero<usize> = NonZero::new(size_of::<Deadlines>()).unwrap();
        nix::unistd::ftruncate(&file, SIZE.get() as nix::libc::off_t)?;
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the mapping is aligned to a page and never removed. All bit patterns are valid, and all access is atomic.
        Ok(unsafe { mmap(None, SIZE, access, MapFlags::MAP_SHARED, file, 0)?.cast().as_ref() })
    }
}
