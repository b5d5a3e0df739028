//! A host's configuration and key on disk, as `apply` replaces them.

use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, Write as _};
use std::os::unix::fs::{
    DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _, fchown,
};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use nix::fcntl::Flock;
use standin_core::text::decode;

use super::files::Files;
use super::protocol::{SILENCE_MAX, Secret};
use crate::cluster::sources;
use crate::os::{instance, lockfile};
use crate::runtime::cluster_key::key_file;
use crate::runtime::jobs::files::read_now;

/// In the state directory: a directory for each run, with the files that it has replaced.
pub(super) const PREVIOUS: &str = "previous";
/// An interrupted run may still be finishing its last step.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Disk {
    _lock: Flock<File>,
    config_file: PathBuf,
    key_file: PathBuf,
    /// As they were read or written last.
    files: Files,
    active: Option<Files>,
    /// Where the previous files are, once they have been saved.
    backup: Option<PathBuf>,
}

pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

/// Keeps other runs of `apply` and `init` away from this host.
pub(super) fn lock() -> Result<Flock<File>, String> {
    let directory = Path::new(instance::CONFIG).parent().expect("the path is absolute");
    create_directory(directory, 0o755)?;
    let start = Instant::now();
    loop {
        match lockfile::lock(File::open(directory).map_err(at(directory))?) {
            Ok(lock) => return Ok(lock),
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

/// Whether any of the files is hidden from other users, as one with a password in a command should be.
pub(super) fn is_private(files: &Files, main: &Path) -> bool {
    files.at(main).any(|(path, _)| path.metadata().is_ok_and(|file| file.mode() & 0o004 == 0))
}

impl Disk {
    /// `active_key` is the key file of the running daemon.
    pub(super) fn open(
        lock: Flock<File>,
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
        Ok(Self { _lock: lock, config_file, key_file, files, active, backup: None })
    }

    pub(super) fn config_file(&self) -> &Path {
        &self.config_file
    }

    pub(super) const fn files(&self) -> &Files {
        &self.files
    }

    /// The keys, even if their file has a wrong mode or owner, and whether a daemon would accept it.
    pub(super) fn keys(&self) -> (Vec<Secret>, bool) {
        let bytes = self.key_file.is_file().then(|| read_now(&self.key_file).ok()).flatten();
        let keys = key_file::parse(&decode(&bytes.unwrap_or_default())).unwrap_or_default();
        (keys, key_file::read(&self.key_file).is_ok())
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

    /// Replaces what differs. Without `keys`, the key file stays.
    pub(super) fn install(&mut self, files: &Files, is_private: bool, keys: &[Secret]) -> Result<(), String> {
        if Files::read(&self.config_file)? != self.files {
            return Err("its configuration has just been edited, and was left as it is".into());
        }
        self.save_previous()?;
        if !keys.is_empty() {
            if let Some(path) = files.parse(&self.config_file).ok().and_then(|file| file.key_file) {
                self.check_key_file(&path)?;
                self.key_file = path;
            }
            if key_file::secrets(&self.key_file).ok().as_deref() != Some(keys) {
                self.save_key()?;
                key_file::store(&resolved(&self.key_file), keys)?;
            }
        }
        let written = self.write_changes(files, is_private);
        self.files = Files::read(&self.config_file)?;
        written
    }

    fn write_changes(&self, files: &Files, is_private: bool) -> Result<(), String> {
        let before: Vec<_> = self.files.at(&self.config_file).collect();
        for (path, text) in files.at(&self.config_file).filter(|one| !before.contains(one)) {
            replace(&resolved(&path), text, is_private)?;
        }
        for name in self.files.fragments.keys().filter(|name| !files.fragments.contains_key(*name)) {
            let path = sources::directory(&self.config_file).join(name);
            fs::remove_file(&path).map_err(at(&path))?;
        }
        Ok(())
    }

    /// Copies the files, once. If they have been edited since the last reload, the active ones go into `active`.
    fn save_previous(&mut self) -> Result<PathBuf, String> {
        if let Some(directory) = &self.backup {
            return Ok(directory.clone());
        }
        let time = humantime::format_rfc3339_millis(SystemTime::now()).to_string();
        let directory = instance::state_directory().join(PREVIOUS).join(time);
        create_directory(instance::state_directory(), 0o755)?;
        create_directory(&directory, 0o700)?;
        write_all(&self.files, &directory.join("standin.toml"))?;
        if let Some(active) = self.active.as_ref().filter(|active| **active != self.files) {
            write_all(active, &directory.join("active/standin.toml"))?;
        }
        Ok(self.backup.insert(directory).clone())
    }

    fn save_key(&mut self) -> Result<(), String> {
        let copy = self.save_previous()?.join("key");
        if self.key_file.is_file() && !copy.exists() {
            fs::copy(&self.key_file, &copy).map_err(at(&copy))?;
        }
        Ok(())
    }

    /// Moves a file of the state directory to the previous ones.
    pub(super) fn put_aside(&mut self, path: &Path) -> Result<(), String> {
        fs::rename(path, self.save_previous()?.join(path.file_name().unwrap_or_default())).map_err(at(path))
    }
}

/// A symbolic link stays, and its target is replaced.
fn resolved(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.into())
}

fn create_directory(path: &Path, mode: u32) -> Result<(), String> {
    DirBuilder::new().recursive(true).mode(mode).create(path).map_err(at(path))
}

fn write_all(files: &Files, main: &Path) -> Result<(), String> {
    files.at(main).try_for_each(|(path, text)| replace(&path, text, true))
}

/// Replaces a file atomically and durably. It keeps its owner and mode, except that other users cannot read a private one.
pub(super) fn replace(path: &Path, text: &str, is_private: bool) -> Result<(), String> {
    let directory = path.with_file_name("");
    let new = path.with_file_name(".standin-apply");
    create_directory(&directory, 0o755)?;
    let before = path.metadata().ok();
    let mode =
        before.as_ref().map_or(0o644, |file| file.mode() & 0o777) & if is_private { 0o770 } else { 0o777 };
    let _ = fs::remove_file(&new);
    let write = || {
        let mut file = File::options().write(true).create_new(true).mode(0o600).open(&new)?;
        file.write_all(text.as_bytes())?;
        if let Some(before) = &before {
            fchown(&file, Some(before.uid()), Some(before.gid()))?;
        }
        file.set_permissions(Permissions::from_mode(mode))?;
        file.sync_all()?;
        fs::rename(&new, path)
    };
    write().inspect_err(|_| drop(fs::remove_file(&new))).map_err(at(path))?;
    // Not every file system can synchronise a directory.
    let _ = File::open(directory).and_then(|directory| directory.sync_all());
    Ok(())
}

/// Files in a private directory, for as long as they are checked.
pub(super) struct Copy {
    directory: PathBuf,
    main: PathBuf,
}

impl Copy {
    pub(super) fn new(files: &Files) -> Result<Self, String> {
        let directory = PathBuf::from(format!("/run/standin-apply.{}", std::process::id()));
        let _ = fs::remove_dir_all(&directory);
        create_directory(&directory, 0o700)?;
        let copy = Self { main: directory.join("standin.toml"), directory };
        write_all(files, &copy.main)?;
        Ok(copy)
    }

    pub(super) fn main(&self) -> &Path {
        &self.main
    }

    /// Replaces its paths in a message by those beside the real main file.
    pub(super) fn in_message(&self, text: &str, real: &Path) -> String {
        let text = text.replace(&*self.main.to_string_lossy(), &real.to_string_lossy());
        text.replace(
            &*sources::directory(&self.main).to_string_lossy(),
            &sources::directory(real).to_string_lossy(),
        )
    }
}

impl Drop for Copy {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.directory);
    }
}
