//! The state file, locked while the daemon runs: the process with the lock is the node.
//!
//! The lock is Redis' own (`flock` of the whole file), so that a `redis-server` of the same file
//! keeps out too. We replace the file where Redis overwrites it: the new one is locked before it
//! has the name, and the old one let go after.

use std::fs::{self, File, OpenOptions};
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use standin_core::host::FileError;
use tokio::sync::Mutex;

use crate::os::atomic_file::{self, Durability};
use crate::os::lockfile::{self, LockError};
use crate::os::startup_error::StartupError;
use crate::runtime::jobs::files;

/// The state file, locked by this process.
#[derive(Debug)]
pub struct StateFile {
    path: PathBuf,
    held: Arc<Mutex<File>>,
    /// The file was there before.
    was_there: bool,
}

impl StateFile {
    /// Where it is.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Takes it. A missing one is made, empty.
    ///
    /// # Errors
    /// What keeps us from it, for a person to read.
    pub fn take(path: &Path) -> Result<Self, String> {
        Self::take_at_start(path).map_err(|error| error.what)
    }

    /// [`take`](Self::take), with its errors as reasons not to start.
    pub(crate) fn take_at_start(path: &Path) -> Result<Self, StartupError> {
        let shown = path.display();
        let was_there = path.exists();
        let how = OpenOptions::new().read(true).append(true).create(true).mode(0o644).clone();
        let held = lockfile::take(path, &how).map_err(|refused| match refused {
            LockError::Open(error) => {
                StartupError::cannot_create(&error, format!("cannot open the state file {shown}: {error}"))
            }
            LockError::Lock(error) => {
                StartupError::config(format!("cannot lock the state file {shown}: {error}"))
            }
            LockError::Held => {
                let who =
                    holder(path).map_or_else(|| "another process".into(), |pid| format!("process {pid}"));
                StartupError::config(format!(
                    "{who} holds the state file {shown}: another standind or redis-server is this node \
                     (expected a state-file of its own for each)"
                ))
            }
        })?;
        Ok(Self { path: path.into(), held: Arc::new(Mutex::new(held)), was_there })
    }

    /// What it holds; an empty one was never written, as with Redis.
    ///
    /// # Errors
    /// As [`files::read`] says.
    pub async fn read(&self) -> Result<Vec<u8>, FileError> {
        let content = files::read(&self.path).await?;
        if !content.is_empty() {
            return Ok(content);
        }
        if self.was_there {
            tracing::warn!(
                "the state file {} exists but is empty: this is a new node. If it had a slot, stop it, restore the \
                 file from a backup, and start it again",
                self.path.display()
            );
        }
        Err(FileError::Missing)
    }

    /// Replaces it, and holds the new one: as soon as that has the name, durable or not.
    ///
    /// # Errors
    /// As [`files::write`] says.
    pub async fn write(&self, content: &[u8]) -> Result<(), FileError> {
        let mut held = Arc::clone(&self.held).lock_owned().await;
        let content = content.to_vec();
        let write = move |path: &Path| {
            let new = atomic_file::prepare(path, &content, 0o666)?;
            let locked = new.as_file().try_clone()?;
            locked.try_lock()?;

            let written = atomic_file::commit(new, path, Durability::Durable);
            if written.is_ok() || lockfile::is(&locked, path) {
                // Closing the old file frees its blocks, which waits for the disk.
                *held = locked;
            }
            written
        };
        files::write_with(&self.path, write).await
    }
}

/// The process that has locked a file, where the kernel says so.
fn holder(path: &Path) -> Option<u32> {
    let inode = fs::metadata(path).ok()?.ino();
    holder_in(&fs::read_to_string("/proc/locks").ok()?, inode)
}

/// The process that has locked a file with this number, as `/proc/locks` tells it.
#[must_use]
pub fn holder_in(locks: &str, inode: u64) -> Option<u32> {
    let inode = format!(":{inode}");
    locks.lines().find_map(|line| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (kind, pid, file) = (words.get(1)?, words.get(4)?, words.get(5)?);
        (*kind == "FLOCK" && file.ends_with(&inode)).then(|| pid.parse().ok())?
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn state_file_lock_is_exclusive_across_rewrites() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("nodes.conf");
        let first = StateFile::take(&path).unwrap();
        assert_eq!(first.read().await, Err(FileError::Missing));
        for round in 0..3 {
            let ours = format!("process {} holds the state file", std::process::id());
            // The kernel's list of locks may skip a line while other processes change it.
            let refused = [(); 5].map(|()| StateFile::take(&path).unwrap_err());
            assert!(refused.iter().any(|why| why.starts_with(&ours)), "{round}: {refused:?}");
            first.write(format!("round {round}").as_bytes()).await.unwrap();
        }
        assert_eq!(first.read().await, Ok(b"round 2".to_vec()));
        drop(first);
        let second = StateFile::take(&path).unwrap();
        assert_eq!(second.read().await, Ok(b"round 2".to_vec()));
        assert!(
            StateFile::take(&folder.path().join("none/nodes.conf")).unwrap_err().contains("No such file")
        );
    }
}
