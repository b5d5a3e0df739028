//! `previous/` in the state directory: a directory for each run, with the files that it has replaced.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::staging::{at, create_directory};
use crate::os::instance;

pub(super) const PREVIOUS: &str = "previous";
/// The name of a key file's copy.
pub(super) const KEY: &str = "key";
/// The directory with the files that the daemon had loaded, if others were on disk.
pub(super) const ACTIVE: &str = "active";
/// The directory with the scripts, by their paths from `/etc/standin`.
pub(super) const SCRIPTS: &str = "scripts";
/// How many runs are kept.
const RUNS_MAX: usize = 20;

/// The copies of one run.
pub(super) struct Previous {
    directory: PathBuf,
}

impl Previous {
    /// Creates nothing yet.
    pub(super) fn new() -> Self {
        let name = next_name(SystemTime::now(), runs().last());
        Self { directory: instance::state_directory().join(PREVIOUS).join(name) }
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

    /// Removes the oldest runs.
    pub(super) fn prune(&self) {
        let mut others = runs();
        others.retain(|run| run.path != self.directory);
        for run in others.iter().rev().skip(RUNS_MAX - 1) {
            let _ = fs::remove_dir_all(&run.path);
        }
    }
}

/// Removes the copies of keys from all runs.
pub(super) fn remove_keys() -> Result<(), String> {
    let copies = runs().into_iter().map(|run| run.path.join(KEY));
    copies.filter(|copy| copy.exists()).try_for_each(|copy| fs::remove_file(&copy).map_err(at(&copy)))
}

/// The directory of an earlier run.
pub(super) struct RunDirectory {
    pub(super) path: PathBuf,
    pub(super) name: String,
    /// When the run began, by this host's clock.
    pub(super) time: SystemTime,
}

/// The oldest first. What an operator has put there does not count.
pub(super) fn runs() -> Vec<RunDirectory> {
    let mut runs = Vec::new();
    for entry in fs::read_dir(instance::state_directory().join(PREVIOUS)).into_iter().flatten().flatten() {
        if let Ok(name) = entry.file_name().into_string()
            && let Ok(time) = humantime::parse_rfc3339(&name)
        {
            runs.push(RunDirectory { path: entry.path(), name, time });
        }
    }

    runs.sort_by_key(|run| run.time);
    runs
}

/// The names keep the order of the runs, even if the clock has been set back.
fn next_name(now: SystemTime, last: Option<&RunDirectory>) -> String {
    let after_last = last.map(|last| last.time + Duration::from_millis(1));
    // The format ends with the year 9999.
    let limit = now + Duration::from_hours(1000 * 365 * 24);
    let time = after_last.filter(|time| (now..limit).contains(time)).unwrap_or(now);
    humantime::format_rfc3339_millis(time).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name_after(last: &str) -> String {
        let now = humantime::parse_rfc3339("2027-01-10T09:30:00Z").unwrap();
        let time = humantime::parse_rfc3339(last).unwrap();
        next_name(now, Some(&RunDirectory { path: PathBuf::new(), name: last.into(), time }))
    }

    #[test]
    fn a_run_is_named_after_its_time() {
        assert_eq!(name_after("2027-01-10T09:00:00.000Z"), "2027-01-10T09:30:00.000Z");
    }

    #[test]
    fn a_run_sorts_last_after_the_clock_was_set_back() {
        assert_eq!(name_after("2027-01-10T10:00:00.000Z"), "2027-01-10T10:00:00.001Z");
    }

    #[test]
    fn the_last_possible_name_does_not_prevent_a_run() {
        assert_eq!(name_after("9999-12-31T23:59:59.999Z"), "2027-01-10T09:30:00.000Z");
    }
}
