//! A host's scripts under `/etc/standin`, and its record of those that it shares with other hosts.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use ring::digest::{Context, SHA256};
use serde::{Deserialize, Serialize};

use super::extras::{Access, Extras, own_directory, protect_hidden};
use super::previous::{Previous, SCRIPTS};
use super::protocol::{Record, Script, Scripts};
use super::staging::{Staging, at};
use super::versions::{HISTORY_MAX, History, continued, hash};
use crate::os::instance;
use crate::runtime::jobs::files::read_json;

/// The largest script in bytes.
pub(super) const SIZE_MAX: u64 = 1 << 20;

/// `scripts.json` in the state directory.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Records {
    /// The SHA-256 of each script that `apply` has installed or found identical.
    sha256: BTreeMap<String, String>,
    /// The versions of each script. Files of 0.6.0 lack them, so `sha256` continues them.
    #[serde(default)]
    history: BTreeMap<String, History>,
}

impl Records {
    /// Empty for a script without a record.
    fn history_of(&self, name: &str) -> History {
        let Some(last) = self.sha256.get(name) else { return History::new() };
        continued(self.history.get(name).cloned().unwrap_or_default(), last.clone())
    }
}

#[derive(Default)]
pub(super) struct ScriptStore {
    /// As they were before this run.
    records: Records,
    /// Each script that has been read, as it was then.
    originals: BTreeMap<String, Vec<u8>>,
    /// Those that this run has written, or tried to.
    written: BTreeMap<String, Vec<u8>>,
}

fn records_file() -> PathBuf {
    instance::state_directory().join("scripts.json")
}

fn read_records() -> Records {
    read_json(&records_file()).unwrap_or_default()
}

/// Other files, such as one whose presence takes a host out of service, belong to their host.
pub(super) fn looks_like_a_script(path: &Path) -> bool {
    let Some(file) = fs::metadata(path).ok().filter(fs::Metadata::is_file) else { return false };
    let mut start = [0; 2];
    let has_text = fs::File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok();
    has_text && (file.mode() & 0o100 != 0 || start == *b"#!")
}

/// The SHA-256 of a regular file of any size, also behind a link. None if there is no such file.
pub(super) fn hash_file(path: &Path) -> Result<Option<String>, String> {
    if !path.is_file() {
        return Ok(None);
    }

    let mut file = BufReader::new(fs::File::open(path).map_err(at(path))?);
    let mut digest = Context::new(&SHA256);
    loop {
        let part = file.fill_buf().map_err(at(path))?;
        let length = part.len();
        if length == 0 {
            return Ok(Some(hex::encode(digest.finish())));
        }
        digest.update(part);
        file.consume(length);
    }
}

/// Replaces the histories of scripts. An empty one removes the record.
fn stage_records<'a>(
    staging: &mut Staging,
    scripts: impl Iterator<Item = (&'a String, History)>,
) -> Result<(), String> {
    let before = read_records();
    let mut records = before.clone();
    for (path, history) in scripts {
        if let Some(last) = history.last() {
            records.sha256.insert(path.clone(), last.clone());
            records.history.insert(path.clone(), history[history.len().saturating_sub(HISTORY_MAX)..].into());
        } else {
            records.sha256.remove(path);
            records.history.remove(path);
        }
    }
    if records == before {
        return Ok(());
    }
    staging.secret(&records_file(), serde_json::json!(records).to_string().as_bytes())
}

impl ScriptStore {
    /// Each path comes with whether it is known to be a script.
    pub(super) fn read(&mut self, paths: &BTreeMap<String, bool>) -> Scripts {
        self.records = read_records();
        let mut scripts = Scripts::default();
        for (name, is_script) in paths {
            let path = Path::new(name);
            for directory in path.ancestors().skip(1).take_while(|directory| *directory != own_directory()) {
                if let Ok(found) = fs::metadata(directory) {
                    scripts.access.insert(directory.to_string_lossy().into(), Access::of(&found));
                }
            }
            let Ok(file) = fs::symlink_metadata(path) else { continue };
            if !is_script && !looks_like_a_script(path) {
                continue;
            }
            let bytes = if file.is_file() && file.len() <= SIZE_MAX { fs::read(path).ok() } else { None };
            let record = match (self.records.sha256.get(name), &bytes) {
                (None, _) => Record::None,
                (Some(recorded), Some(bytes)) if *recorded == hash(bytes) => Record::Unchanged,
                (Some(_), _) => Record::Edited,
            };
            let history =
                bytes.as_ref().map(|bytes| self.history_with(name, bytes, None)).unwrap_or_default();
            self.originals.extend(bytes.clone().map(|bytes| (name.clone(), bytes)));
            scripts.access.insert(name.clone(), Access::of(&file));
            scripts.found.insert(name.clone(), Script { bytes, record, history });
        }
        protect_hidden(&mut scripts.access, Path::new(instance::CONFIG));
        scripts
    }

    /// The history that ends with these bytes: the `given` one, or else this host's own.
    fn history_with(&self, name: &str, bytes: &[u8], given: Option<&History>) -> History {
        continued(given.cloned().unwrap_or_else(|| self.records.history_of(name)), hash(bytes))
    }

    /// Records scripts as they were read.
    pub(super) fn record(&self, histories: &BTreeMap<String, History>) -> Result<(), String> {
        let mut staging = Staging::default();
        let read = self.originals.iter().filter(|(name, _)| histories.contains_key(*name));
        stage_records(
            &mut staging,
            read.map(|(name, bytes)| (name, self.history_with(name, bytes, histories.get(name)))),
        )?;
        staging.commit()
    }

    /// Stages the scripts that the disk does not have yet, and their records.
    pub(super) fn stage(
        &mut self,
        staging: &mut Staging,
        extras: &Extras,
        previous: &Previous,
    ) -> Result<(), String> {
        for (name, bytes) in &extras.scripts {
            let path = Path::new(name);
            let on_disk = fs::read(path).ok();
            if on_disk.as_ref() == Some(bytes) {
                continue;
            }
            if on_disk.as_ref() != self.originals.get(name) {
                return Err(format!("{name} has just been edited, and was left as it is"));
            }
            let below =
                path.strip_prefix(own_directory()).map_err(|_| format!("{name} is in another directory"))?;
            previous.save(path, Path::new(SCRIPTS).join(below))?;
            staging.file(path, bytes, extras.access.get(name).unwrap_or(&Access::with_mode(0o700)))?;
            self.written.insert(name.clone(), bytes.clone());
        }
        stage_records(
            staging,
            extras
                .scripts
                .iter()
                .map(|(path, bytes)| (path, self.history_with(path, bytes, extras.histories.get(path)))),
        )
    }

    /// Undoes what this run has written and recorded.
    pub(super) fn restore(&mut self) -> Result<(), String> {
        let mut written = std::mem::take(&mut self.written);
        written.retain(|name, bytes| fs::read(name).is_ok_and(|on_disk| on_disk == *bytes));
        let mut staging = Staging::default();
        for name in written.keys() {
            match (self.originals.get(name), fs::metadata(name)) {
                (Some(original), Ok(file)) => {
                    drop(staging.file(Path::new(name), original, &Access::of(&file))?);
                }
                _ => staging.remove(name.into()),
            }
        }
        let names = written.keys().chain(self.originals.keys());
        stage_records(&mut staging, names.map(|name| (name, self.records.history_of(name))))?;
        staging.commit()
    }
}
