//! Remembers which of the checked processes have been seen in the host's own network namespace.
//!
//! Each has an empty file in a directory, named after it in percent-encoding. Only root can list that directory, because
//! the names come from the configuration.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::process::NAME_MAX;
use crate::os::blocking::on_file;

const RETRY_AFTER: Duration = Duration::from_secs(5);

/// The processes that are known to run on the host itself.
#[derive(Debug)]
pub(super) struct HostProcesses {
    directory: PathBuf,
    files: RefCell<BTreeSet<String>>,
    /// Nothing new is stored.
    pub(super) is_read_only: bool,
}

impl HostProcesses {
    /// Reads them from the state directory. Blocks.
    pub(super) fn read(state: &Path) -> Self {
        let directory = state.join("host-processes");
        let entries = fs::read_dir(&directory).into_iter().flatten().flatten();
        let files = entries.filter_map(|entry| entry.file_name().into_string().ok()).collect();
        Self { directory, files: RefCell::new(files), is_read_only: false }
    }

    pub(super) fn contains(&self, process: &str) -> bool {
        self.files.borrow().contains(&file_name(process))
    }

    /// Takes effect at once, and is stored in the background: a check must not wait for the disk.
    pub(super) fn insert(&self, process: &str) {
        let name = file_name(process);
        let path = self.directory.join(&name);
        if !self.files.borrow_mut().insert(name) || self.is_read_only {
            return;
        }
        tokio::spawn(async move {
            let mut has_warned = false;
            while let Err(error) | Ok(Err(error)) = on_file(&path, store).await {
                if !std::mem::replace(&mut has_warned, true) {
                    tracing::warn!("cannot create {}: {error}; retrying", path.display());
                }
                tokio::time::sleep(RETRY_AFTER).await;
            }
        });
    }
}

fn store(path: &Path) -> io::Result<()> {
    match DirBuilder::new().mode(0o700).create(path.with_file_name("")) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => return Err(error),
        _ => {}
    }
    File::create(path)?;
    // The file, its directory and the state directory.
    path.ancestors().take(3).try_for_each(|path| File::open(path)?.sync_all())
}

fn file_name(process: &str) -> String {
    let encode = |byte: u8| match byte.is_ascii_alphanumeric() || b"-_".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    process.bytes().take(NAME_MAX).map(encode).collect()
}
