//! A file that one process at a time holds, by `flock` of the whole of it, or by a lock of its bytes.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;

/// While its holder is dying a lock is not free yet.
const DYING: Duration = Duration::from_millis(500);
const AGAIN: Duration = Duration::from_millis(20);

/// Why a file is not ours.
#[derive(Debug)]
pub(crate) enum LockError {
    /// The file cannot be opened.
    Open(io::Error),
    /// The file cannot be locked.
    Lock(io::Error),
    /// Another process has it.
    Held,
}

/// Opens a file and locks it: the one that has this name once it is locked. A holder that is just
/// dying has half a second.
///
/// # Errors
/// As [`LockError`] says.
pub(crate) fn take(path: &Path, how: &OpenOptions) -> Result<File, LockError> {
    let begin = Instant::now();
    loop {
        let file = how.open(path).map_err(LockError::Open)?;
        match file.try_lock() {
            // Its last holder may have removed or replaced it between our two steps.
            Ok(()) if is(&file, path) => return Ok(file),
            Ok(()) => {}
            Err(TryLockError::WouldBlock) if begin.elapsed() < DYING => sleep(AGAIN),
            Err(TryLockError::WouldBlock) => return Err(LockError::Held),
            Err(TryLockError::Error(error)) => return Err(LockError::Lock(error)),
        }
    }
}

/// Locks the first `length` bytes of a file for writing, or with 0 all of them, as ctdbd and its helper do; false if
/// another process has them. The lock is the open file's: a process that is forked holds it too.
pub(crate) fn lock_range(file: &File, length: libc::off_t) -> io::Result<bool> {
    let (l_type, l_whence) = (libc::F_WRLCK as libc::c_short, libc::SEEK_SET as libc::c_short);
    let range = libc::flock { l_type, l_whence, l_start: 0, l_len: length, l_pid: 0 };
    match fcntl(file, FcntlArg::F_OFD_SETLK(&range)) {
        Ok(_) => Ok(true),
        Err(Errno::EAGAIN | Errno::EACCES) => Ok(false),
        Err(errno) => Err(errno.into()),
    }
}

/// Whether a process has locked bytes of a file for writing, which takes the permission to write it; true if that is unknown.
pub(crate) fn has_writer(path: &Path) -> bool {
    let (l_type, l_whence) = (libc::F_RDLCK as libc::c_short, libc::SEEK_SET as libc::c_short);
    let mut range = libc::flock { l_type, l_whence, l_start: 0, l_len: 0, l_pid: 0 };
    let is_known = File::open(path).is_ok_and(|file| fcntl(&file, FcntlArg::F_OFD_GETLK(&mut range)).is_ok());
    !is_known || range.l_type != libc::F_UNLCK as libc::c_short
}

/// Whether an open file is the one that has this name.
pub(crate) fn is(held: &File, path: &Path) -> bool {
    match (held.metadata(), fs::metadata(path)) {
        (Ok(ours), Ok(there)) => (ours.dev(), ours.ino()) == (there.dev(), there.ino()),
        _ => false,
    }
}
