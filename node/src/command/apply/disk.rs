//! A host's configuration and key on disk, as `apply` replaces them.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::extras::{Access, Extras, own_directory, path_of};
use super::files::{Files, MAIN};
use super::previous::{self, Previous};
use super::protocol::{Secret, label};
use super::script_store::ScriptStore;
use super::staging::{Staging, at, create_directory, narrow};
use super::undo::Choice;
use crate::command::remote::SILENCE_MAX;
use crate::config::sources::{self, IN_FORCE};
use crate::os::instance;
use crate::runtime::cluster_key::{Label, key_file};
use crate::runtime::jobs::files::read_now;

/// An interrupted run may still be finishing its last step.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Disk {
    _lock: File,
    config_file: PathBuf,
    key_file: PathBuf,
    /// As they were read or written last.
    files: Files,
    active: Option<Files>,
    /// All keys that this host has had during this run.
    secrets: Vec<Secret>,
    previous: Previous,
    /// Whether this run has replaced anything.
    has_changed: bool,
    pub(super) scripts: ScriptStore,
    /// What this run restores, if it is an undo that has begun on this host.
    pub(super) undo: Option<Choice>,
}

/// Keeps other runs of `apply` and `init` away from this host.
pub(super) fn lock() -> Result<File, String> {
    let directory = own_directory();
    create_directory(directory, 0o755)?;
    let start = Instant::now();
    loop {
        let lock = File::open(directory).map_err(at(directory))?;
        match lock.try_lock() {
            Ok(()) => return Ok(lock),
            Err(_) if start.elapsed() < LOCK_TIMEOUT => sleep(Duration::from_millis(100)),
            Err(_) => {
                return Err(format!(
                    "another `standin apply` is working there, or two nodes are on this host (one that has lost its \
                     connection ends within {} s)",
                    SILENCE_MAX.as_secs()
                ));
            }
        }
    }
}

impl Disk {
    /// `active_key` is the key file of the running daemon.
    pub(super) fn open(
        lock: File,
        config_file: PathBuf,
        active: Option<Files>,
        active_key: Option<&Path>,
    ) -> Result<Self, String> {
        let files = Files::read(&config_file)?;
        let named = files
            .parse(&config_file)
            .ok()
            .and_then(|file| file.key_file)
            .filter(|path| key_file::read(path).is_ok());
        let key_file = named.unwrap_or_else(|| active_key.unwrap_or(instance::key_file()).into());
        let secrets = key_file::secrets_of_any_mode(&key_file);
        Ok(Self {
            _lock: lock,
            config_file,
            key_file,
            files,
            active,
            secrets,
            previous: Previous::new(),
            has_changed: false,
            scripts: ScriptStore::default(),
            undo: None,
        })
    }

    pub(super) fn config_file(&self) -> &Path {
        &self.config_file
    }

    pub(super) const fn files(&self) -> &Files {
        &self.files
    }

    /// When one of the files was last written, in seconds since 1970.
    pub(super) fn modified(&self) -> Option<i64> {
        self.files.at(&self.config_file).filter_map(|(path, _)| Some(fs::metadata(path).ok()?.mtime())).max()
    }

    pub(super) fn directory_modified(&self) -> Option<i64> {
        Some(fs::metadata(sources::directory(&self.config_file)).ok()?.mtime())
    }

    /// At first these are the keys on disk.
    pub(super) fn secrets(&self) -> &[Secret] {
        &self.secrets
    }

    pub(super) fn secret(&self, wanted: Label) -> Result<Secret, String> {
        let found = self.secrets.iter().find(|secret| label(secret) == wanted);
        found.copied().ok_or_else(|| "it lacks a key that it should have".into())
    }

    pub(super) fn learn(&mut self, secret: Secret) {
        self.secrets.push(secret);
    }

    /// Whether a daemon would accept the key file.
    pub(super) fn is_key_usable(&self) -> bool {
        key_file::read(&self.key_file).is_ok()
    }

    /// Fails if `key-file` names a file that exists, and is not known to be this daemon's key.
    pub(super) fn check_key_file(&self, path: &Path) -> Result<(), String> {
        if path.exists() && path != self.key_file && path != instance::key_file() {
            return Err(format!(
                "`key-file` names {}, which is not this cluster's key (expected a path of its own)",
                path.display()
            ));
        }
        Ok(())
    }

    /// Replaces what differs: all of it, or nothing if a file cannot be written. Without `keys`, the key file stays.
    pub(super) fn install(
        &mut self,
        files: &Files,
        extras: &Extras,
        is_private: bool,
        keys: &[Label],
    ) -> Result<(), String> {
        if Files::read(&self.config_file)? != self.files {
            return Err("its configuration has just been edited, and was left as it is".into());
        }
        let staging = self.stage(files, extras, is_private, keys).map_err(|why| {
            if !self.has_changed {
                self.previous.discard();
            }
            format!("{why}; no file was replaced there")
        })?;
        self.has_changed = true;
        let committed = staging.commit();
        self.files = Files::read(&self.config_file)?;
        committed?;
        self.previous.prune();
        Ok(())
    }

    fn stage(
        &mut self,
        files: &Files,
        extras: &Extras,
        is_private: bool,
        keys: &[Label],
    ) -> Result<Staging, String> {
        if !self.has_changed {
            self.save_configuration()?;
        }
        let mut staging = Staging::default();
        // Modes come first, because a directory may be what protects a new file. A parent sorts before its content.
        for (name, access) in &extras.access {
            let Some(path) = path_of(name, &self.config_file) else { continue };
            if path.exists() {
                narrow(&path, access)?;
            } else if access.is_directory {
                staging.directory(&path, access)?;
            }
        }
        self.scripts.stage(&mut staging, extras, &self.previous)?;
        if !keys.is_empty() {
            self.stage_keys(&mut staging, files, keys)?;
        }
        for ((name, text), (path, _)) in files.named().zip(files.at(&self.config_file)) {
            let bytes = extras.bytes(&name, text);
            if read_now(&path).is_ok_and(|on_disk| on_disk == bytes) {
                continue;
            }
            let existing = fs::metadata(&path).map_or(0o644, |file| file.mode() & 0o777);
            let fallback = Access::with_mode(if is_private { existing & 0o770 } else { existing });
            let mut access = extras.access.get(&name).cloned().unwrap_or(fallback);
            // A command in it may have a password.
            if name == MAIN && !path.exists() {
                access.mode = 0o600;
            }
            staging.file(&path, bytes, &access)?;
        }
        for name in self.files.fragments.keys().filter(|name| !files.fragments.contains_key(*name)) {
            staging.remove(sources::directory(&self.config_file).join(name));
        }
        Ok(staging)
    }

    fn stage_keys(&mut self, staging: &mut Staging, files: &Files, keys: &[Label]) -> Result<(), String> {
        if let Some(path) = files.parse(&self.config_file).ok().and_then(|file| file.key_file) {
            self.check_key_file(&path)?;
            self.key_file = path;
        }
        let secrets = keys.iter().map(|key| self.secret(*key)).collect::<Result<Vec<_>, _>>()?;
        if key_file::secrets(&self.key_file).is_ok_and(|on_disk| on_disk == secrets) {
            return Ok(());
        }
        self.previous.save(&self.key_file, previous::KEY)?;
        staging.secret(&self.key_file, key_file::to_text(&secrets).as_bytes())
    }

    /// If the files have been edited since the last reload, the active ones go into `active`.
    fn save_configuration(&self) -> Result<(), String> {
        let save = |files: &Files, main: &Path, copy: &Path| {
            let mut paths = files.at(main).zip(files.at(copy));
            paths.try_for_each(|((path, _), (name, _))| self.previous.save(&path, name))
        };
        save(&self.files, &self.config_file, Path::new(MAIN))?;
        if let Some(active) = self.active.as_ref().filter(|active| **active != self.files) {
            save(active, &instance::run_directory().join(IN_FORCE), &Path::new(previous::ACTIVE).join(MAIN))?;
        }
        Ok(())
    }

    /// Moves a file of the state directory to the previous ones.
    pub(super) fn put_aside(&mut self, path: &Path) -> Result<(), String> {
        self.has_changed = true;
        fs::rename(path, self.previous.place(path.file_name().unwrap_or_default())?).map_err(at(path))
    }
}
