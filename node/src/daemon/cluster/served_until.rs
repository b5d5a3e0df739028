//! The file in which a daemon that exits in good order tells the next one until when its addresses were served.
//!
//! It has that time in microseconds since 1970. After a reboot of all hosts, it bounds the downtime in the history.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use crate::os::blocking::within;
use crate::os::instance;
use crate::runtime::jobs::files;

/// How long the exit waits for the disk.
const WRITE_TIMEOUT: Duration = Duration::from_millis(500);

fn path() -> PathBuf {
    instance::state_directory().join("served-until")
}

/// Reads the file and removes it: after a crash, it would give a needlessly long bound. Blocks.
pub(super) fn take() -> Option<i64> {
    let bytes = files::read_now(&path()).ok()?;
    let _ = fs::remove_file(path());
    // A number without its line's end has been cut short.
    String::from_utf8(bytes).ok()?.strip_suffix('\n')?.trim().parse().ok()
}

/// Writes the file, without a sync: an orderly reboot does that. Blocks.
pub(super) fn store(unix_micros: i64) {
    if let Err(error) = within(WRITE_TIMEOUT, move || fs::write(path(), format!("{unix_micros}\n"))).flatten()
    {
        tracing::debug!(%error, "cannot write {}", path().display());
    }
}
