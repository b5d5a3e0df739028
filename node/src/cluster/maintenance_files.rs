//! What `drain --persist` and `pause` keep in the state directory, and the limit for long grants.
//!
//! `drained` counts by being there. `pause-version` has one decimal number, which orders `pause` and `resume` commands.
//! `grant-limit` has one too: the longest `timing` for which this node may have given grants, in microseconds.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use standin_core::cluster::Startup;
use standin_core::host::FileError;
use standin_core::leases::timing::Timing;
use standin_core::time::Duration;

use super::STATE;
use crate::os::blocking::on_file;
use crate::runtime::jobs::files;

fn drained() -> PathBuf {
    Path::new(STATE).join("drained")
}

fn pause_version() -> PathBuf {
    Path::new(STATE).join("pause-version")
}

fn grant_limit() -> PathBuf {
    Path::new(STATE).join("grant-limit")
}

/// Reads the files. Blocks.
pub(super) fn read(startup: &mut Startup) {
    // In doubt the node stays drained.
    startup.drain_persists = !fs::symlink_metadata(drained()).is_err_and(|error| is_missing(&error));
    let text = files::read_now(&pause_version()).unwrap_or_default();
    startup.pause_version = String::from_utf8_lossy(&text).trim().parse().unwrap_or(0);
    // In doubt the start-up silence is the longest.
    startup.grant_limit = match fs::symlink_metadata(grant_limit()) {
        Err(error) if is_missing(&error) => Duration::ZERO,
        _ => {
            let text = files::read_now(&grant_limit()).unwrap_or_default();
            String::from_utf8_lossy(&text).trim().parse().map_or(Timing::FAILOVER_MAX, Duration::from_micros)
        }
    };
}

/// Creates the mark of a persistent drain or removes it, durably.
pub(super) async fn store_drain(is_set: bool) -> Result<(), FileError> {
    if is_set {
        return files::write(&drained(), b"This node starts drained until `standin undrain`.\n").await;
    }
    let remove = |path: &Path| {
        let removed = match fs::symlink_metadata(path) {
            Err(error) if is_missing(&error) => Ok(()),
            _ => fs::remove_file(path).and_then(|()| File::open(STATE)?.sync_all()),
        };
        removed.map_err(|error| files::told(path, &error))
    };
    on_file(&drained(), remove).await.unwrap_or(Err(FileError::Other))
}

pub(super) async fn store_pause_version(version: u64) -> Result<(), FileError> {
    files::write(&pause_version(), format!("{version}\n").as_bytes()).await
}

pub(super) async fn store_grant_limit(limit: Duration) -> Result<(), FileError> {
    files::write(&grant_limit(), format!("{}\n", limit.as_micros()).as_bytes()).await
}

fn is_missing(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory)
}
