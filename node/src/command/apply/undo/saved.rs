//! Reads what a host has saved in `previous/`. This runs on that host, and never reads the copy of a key.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use super::Choice;
use crate::command::apply::extras::{Extras, own_directory};
use crate::command::apply::files::{Files, MAIN};
use crate::command::apply::previous::{self, ACTIVE, PREVIOUS, RunDirectory, SCRIPTS};
use crate::command::apply::protocol::StoredRun;
use crate::command::apply::script_store::SIZE_MAX;
use crate::command::apply::staging::at;
use crate::command::apply::versions::hash;
use crate::os::instance;
use crate::runtime::jobs::files::read_json;
use crate::state_files::unfinished_apply;

/// What a host knows of earlier runs.
#[derive(Serialize, Deserialize)]
pub(in crate::command::apply) struct Listing {
    /// The newest first.
    pub(super) runs: Vec<Run>,
    /// What the unfinished run on this host was restoring, if that was an undo.
    pub(super) begun: Option<Choice>,
}

/// A summary of what the host had before one run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Run {
    /// The name of its directory.
    pub(super) name: String,
    /// Unlike a time, this can be compared between hosts whose clocks differ. None if the clock has been set back past it.
    pub(super) age: Option<Duration>,
    /// How long after it had opened this host the run saved the files.
    pub(super) saved_after: Duration,
    /// The [`digest`] of the configuration that was in use.
    pub(super) configuration: String,
    /// That configuration's `nodes`. Empty if it is blank or invalid.
    pub(super) nodes: Vec<IpAddr>,
    /// Whether other files were on disk, as on the host where the edit was made.
    pub(super) was_edited: bool,
    /// The saved scripts that differ from the host's present ones.
    pub(super) changed_scripts: BTreeSet<String>,
}

/// What the host had before one run.
#[derive(Serialize, Deserialize)]
pub(in crate::command::apply) struct Contents {
    pub(super) files: Files,
    /// The bytes of those that are not plain UTF-8.
    pub(super) encoded: BTreeMap<String, Vec<u8>>,
    pub(super) scripts: SavedScripts,
}

/// The scripts that a run has replaced, by their absolute paths.
pub(super) type SavedScripts = BTreeMap<String, SavedScript>;

#[derive(Serialize, Deserialize)]
pub(super) struct SavedScript {
    pub(super) bytes: Vec<u8>,
    pub(super) mode: u32,
}

/// Summarises this host's runs.
pub(in crate::command::apply) fn list_runs() -> Result<Listing, String> {
    let now = SystemTime::now();
    let runs = previous::runs().iter().rev().map(|run| summarise(run, now)).collect::<Result<_, _>>()?;
    let begun = read_json(&unfinished_apply::path()).ok().and_then(|stored: StoredRun| stored.undo);
    Ok(Listing { runs, begun })
}

/// Reads the directory of this name.
pub(in crate::command::apply) fn read_run(name: &str) -> Result<Contents, String> {
    let Some(run) = previous::runs().into_iter().find(|run| run.name == name) else {
        let path = instance::state_directory().join(PREVIOUS).join(name);
        return Err(format!("{} no longer exists", path.display()));
    };
    read_contents(&run.path)
}

/// Identifies a configuration, whatever options `apply` has set in it for a while.
pub(super) fn digest(files: &Files) -> String {
    let files = files.without_temporary();
    hash(serde_json::json!([files.main, files.fragments]).to_string().as_bytes())
}

fn summarise(run: &RunDirectory, now: SystemTime) -> Result<Run, String> {
    let contents = read_contents(&run.path)?;
    let changed = contents.scripts.into_iter().filter(|(name, script)| has_changed(Path::new(name), script));
    let saved_at = fs::metadata(run.path.join(MAIN)).and_then(|main| main.modified()).unwrap_or(run.time);

    Ok(Run {
        name: run.name.clone(),
        age: now.duration_since(run.time).ok(),
        saved_after: saved_at.duration_since(run.time).unwrap_or_default(),
        configuration: digest(&contents.files),
        nodes: contents.files.parse(Path::new(MAIN)).map_or_default(|file| file.nodes),
        was_edited: active_file(&run.path).is_some(),
        changed_scripts: changed.map(|(name, _)| name).collect(),
    })
}

fn read_contents(run: &Path) -> Result<Contents, String> {
    // If the files had been edited, those at the top are the edit.
    let main = active_file(run).unwrap_or_else(|| run.join(MAIN));
    let files = Files::read(&main)?;
    let encoded = Extras::read(&files, &main).encoded;

    let mut scripts = SavedScripts::new();
    let directory = run.join(SCRIPTS);
    if directory.is_dir() {
        read_scripts(&directory, own_directory(), &mut scripts)?;
    }

    Ok(Contents { files: files.without_temporary(), encoded, scripts })
}

fn active_file(run: &Path) -> Option<PathBuf> {
    Some(run.join(ACTIVE).join(MAIN)).filter(|path| path.is_file())
}

/// Adds the scripts in and below `directory`, which are copies of those in `origin`.
fn read_scripts(directory: &Path, origin: &Path, scripts: &mut SavedScripts) -> Result<(), String> {
    for entry in fs::read_dir(directory).map_err(at(directory))? {
        let entry = entry.map_err(at(directory))?;
        let copy = entry.path();
        let original = origin.join(entry.file_name());
        let metadata = entry.metadata().map_err(at(&copy))?;

        if metadata.is_dir() {
            read_scripts(&copy, &original, scripts)?;
        } else if is_copyable(&metadata) {
            let bytes = fs::read(&copy).map_err(at(&copy))?;
            let script = SavedScript { bytes, mode: metadata.mode() & 0o777 };
            scripts.insert(original.to_string_lossy().into(), script);
        }
    }
    Ok(())
}

/// False for a script that has since been deleted or become a link, because an undo leaves that alone.
fn has_changed(path: &Path, saved: &SavedScript) -> bool {
    fs::symlink_metadata(path).is_ok_and(|metadata| is_copyable(&metadata))
        && fs::read(path).is_ok_and(|bytes| bytes != saved.bytes)
}

fn is_copyable(script: &fs::Metadata) -> bool {
    script.is_file() && script.len() <= SIZE_MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads a run's directory that has these files.
    fn contents_of(files: &[(&str, &str)]) -> Contents {
        let run = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = run.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        read_contents(run.path()).unwrap()
    }

    #[test]
    fn the_loaded_files_count_instead_of_an_edit() {
        let contents = contents_of(&[
            ("standin.toml", "# new"),
            ("standin.d/added.toml", "# added"),
            ("active/standin.toml", "# old"),
            ("active/standin.d/removed.toml", "# removed"),
        ]);

        let fragments = [("removed.toml".into(), "# removed".into())].into();
        assert_eq!(contents.files, Files { main: "# old".into(), fragments });
    }

    #[test]
    fn scripts_are_named_by_their_places() {
        let contents = contents_of(&[("scripts/up", "a"), ("scripts/checks/web", "b")]);

        assert_eq!(Vec::from_iter(contents.scripts.keys()), ["/etc/standin/checks/web", "/etc/standin/up"]);
    }

    #[test]
    fn the_copy_of_a_key_is_not_read() {
        let contents = contents_of(&[("standin.toml", "# old"), ("key", "retired")]);

        assert!(contents.scripts.is_empty() && contents.encoded.is_empty());
        assert_eq!(contents.files, Files { main: "# old".into(), ..Files::default() });
    }

    #[test]
    fn a_temporary_option_is_not_restored() {
        let files = Files { main: "# old\n".into(), ..Files::default() };
        let saved = files.with_temporary("new-cluster", false);

        assert_eq!(contents_of(&[("standin.toml", &saved.main)]).files, files);
    }
}
