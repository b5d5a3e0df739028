//! Keeps lines of the configuration and the output of commands from users other than root and `status-group`.
//!
//! A file that everybody may read, such as `checks.json`, has [`WITHHELD`](standin_cluster::WITHHELD) in place of such text. Its private counterpart,
//! `checks-private.json`, has the text. Everything here that touches a file blocks.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use serde::Serialize;

use super::jobs::files::write_json;
use crate::os::atomic_file::{self, Durability};
use crate::os::mutex::lock;

/// The ID of `status-group`.
static GROUP: Mutex<Option<u32>> = Mutex::new(None);

/// Sets the group for the files that are written or [shared](share) from now on.
pub(crate) fn set_group(group: Option<u32>) {
    *lock(&GROUP) = group;
}

/// The private counterpart of a public JSON file.
pub(crate) fn private_path(public: &Path) -> PathBuf {
    let mut name = public.file_stem().unwrap_or_default().to_owned();
    name.push("-private.json");
    public.with_file_name(name)
}

/// Lets the current group read a private file, and no other.
pub(crate) fn share(path: &Path) -> io::Result<()> {
    loop {
        let group = *lock(&GROUP);
        let is_shared = group.is_some() && chown(path, None, group).is_ok();
        fs::set_permissions(path, Permissions::from_mode(if is_shared { 0o640 } else { 0o600 }))?;
        // A reload may have changed it meanwhile. The lock is not held, because a disk may hang.
        if group == *lock(&GROUP) {
            return Ok(());
        }
    }
}

/// Replaces a private file atomically.
pub(crate) fn replace(path: &Path, content: &[u8]) -> io::Result<()> {
    let new = atomic_file::prepare(path, content, 0o600)?;
    share(new.path())?;
    atomic_file::commit(new, path, Durability::Volatile)?;
    share(path)
}

/// Replaces the private counterpart of a file, and then the file.
pub(crate) fn write_both<T: Serialize>(path: &Path, public: &T, private: &T) {
    let (counterpart, text) = (private_path(path), serde_json::to_vec(private).map_err(io::Error::other));
    if let Err(error) = text.and_then(|text| replace(&counterpart, &text)) {
        tracing::debug!(path = %counterpart.display(), "cannot be written: {error}");
    }
    write_json(path, public);
}
