//! The mark that `standin apply` leaves on its host until it has finished.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use crate::os::instance;

pub(crate) fn path() -> PathBuf {
    instance::state_directory().join("apply.json")
}

/// Whether a run has begun and not finished, and none is working on this host now. Blocks.
pub(crate) fn is_abandoned() -> bool {
    if !path().exists() {
        return false;
    }
    // A run locks this directory. One that starts in this moment waits for its turn.
    let directory = File::open(Path::new(instance::CONFIG).with_file_name(""));
    !directory.is_ok_and(|directory| matches!(directory.try_lock(), Err(TryLockError::WouldBlock)))
}
