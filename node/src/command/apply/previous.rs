//! `previous/` in the state directory: a directory for each run, with the files that it has replaced.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use super::staging::{at, create_directory};
use crate::os::instance;

pub(super) const PREVIOUS: &str = "previous";
/// The name of a key file's copy.
pub(super) const KEY: &str = "key";
/// How many runs are kept.
const RUNS_MAX: usize = 20;

/// The copies of one run.
pub(super) struct Previous {
    directory: PathBuf,
}

impl Previous {
    /// Creates nothing yet.
    pub(super) fn new() -> Self {
        let time = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
        Self { directory: instance::state_directory().join(PREVIOUS).join(time) }
    }

    /// Where a file of this name is kept. Creates its directory.
    pub(super) fn place(&self, name: impl AsRef<Path>) -> Result<PathBuf, String> {
        let path = self.directory.join(name);
        create_directory(instance::state_directory(), 0o755)?;
        create_directory(&path.with_file_name(""), 0o700)?;
        Ok(path)
    }

    /// Copies a file, if it exists and has not been copied in this run.
    pub(super) fn save(&self, path: &Path, name: impl AsRef<Path>) -> Result<(), String> {
        if !path.is_file() || self.directory.join(&name).exists() {
            return Ok(());
        }
        let copy = self.place(name)?;
        let copied = fs::copy(path, &copy).and_then(|_| fs::File::open(&copy)?.sync_all());
        copied.inspect_err(|_| drop(fs::remove_file(&copy))).map_err(at(&copy))
    }

    /// Removes the copies, because nothing was replaced after all.
    pub(super) fn discard(&self) {
        let _ = fs::remove_dir_all(&self.directory);
    }

    /// Removes the oldest runs. This one stays, whatever the clock has said.
    pub(super) fn prune(&self) {
        let mut others = runs();
        others.retain(|run| *run != self.directory);
        for run in others.iter().rev().skip(RUNS_MAX - 1) {
            let _ = fs::remove_dir_all(run);
        }
    }
}

/// Removes the copies of keys from all runs.
pub(super) fn remove_keys() -> Result<(), String> {
    let copies = runs().into_iter().map(|run| run.join(KEY));
    copies.filter(|copy| copy.exists()).try_for_each(|copy| fs::remove_file(&copy).map_err(at(&copy)))
}

/// The oldest first. What an operator has put there does not count.
fn runs() -> Vec<PathBuf> {
    let entries = fs::read_dir(instance::state_directory().join(PREVIOUS)).into_iter().flatten().flatten();
    let is_run =
        |entry: &fs::DirEntry| humantime::parse_rfc3339(&entry.file_name().to_string_lossy()).is_ok();
    let mut runs: Vec<_> = entries.filter(is_run).map(|entry| entry.path()).collect();
    runs.sort();
    runs
}
