//! Replaces several files together. All are written beside their places before the first is renamed, so a full disk
//! changes none.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, PermissionsExt as _, fchown};
use std::path::{Path, PathBuf};

use nix::unistd::{Group, User};
use tempfile::TempPath;

use super::extras::Access;
use crate::os::atomic_file;

/// Dropping it removes what has not been committed.
#[derive(Default)]
pub(super) struct Staging {
    /// Each temporary file, and the one that it is to replace.
    files: Vec<(TempPath, PathBuf)>,
    removals: Vec<PathBuf>,
    created_directories: Vec<PathBuf>,
}

pub(super) fn at(path: &Path) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {error}", path.display())
}

pub(super) fn create_directory(path: &Path, mode: u32) -> Result<(), String> {
    DirBuilder::new().recursive(true).mode(mode).create(path).map_err(at(path))
}

/// Gives an existing file or directory the wanted mode, as far as that makes it no more readable.
pub(super) fn narrow(path: &Path, wanted: &Access) -> Result<(), String> {
    let existing = fs::metadata(path).map_err(at(path))?;
    if wanted.narrowed(existing.mode()) == existing.mode() & 0o777 {
        return Ok(());
    }
    File::open(path).and_then(|file| set_access(&file, wanted, Some(&existing))).map_err(at(path))
}

fn set_access(file: &File, wanted: &Access, existing: Option<&fs::Metadata>) -> io::Result<()> {
    let mode = existing.map_or(wanted.mode, |existing| wanted.narrowed(existing.mode()));
    let mut user = existing.map(fs::Metadata::uid);
    let mut group = existing.map(fs::Metadata::gid);
    // A file that ceases to be public needs the owners for whom its mode is meant.
    if existing.is_none_or(|existing| existing.mode() & !mode & 0o004 != 0) {
        let named_user = wanted.user.as_ref().and_then(|name| User::from_name(name).ok().flatten());
        let named_group = wanted.group.as_ref().and_then(|name| Group::from_name(name).ok().flatten());
        user = named_user.map(|it| it.uid.as_raw()).or(user);
        group = named_group.map(|it| it.gid.as_raw()).or(group);
    }
    fchown(file, user, group)?;
    // A directory may pass its group on.
    let inherited = if wanted.is_directory { file.metadata()?.mode() & 0o7000 } else { 0 };
    file.set_permissions(Permissions::from_mode(mode | inherited))
}

impl Staging {
    /// Creates a directory, unless it exists.
    pub(super) fn directory(&mut self, path: &Path, wanted: &Access) -> Result<(), String> {
        if path.exists() {
            return Ok(());
        }
        if let Some(parent) = path.parent() {
            self.directory(parent, &public_directory())?;
        }
        create_directory(path, 0o700)?;
        self.created_directories.push(path.into());
        File::open(path).and_then(|directory| set_access(&directory, wanted, None)).map_err(at(path))
    }

    /// Writes a file that is no more readable than the one at `path`. Returns where it is until the commit.
    pub(super) fn file(&mut self, path: &Path, bytes: &[u8], wanted: &Access) -> Result<PathBuf, String> {
        self.write(path, bytes, wanted, fs::metadata(path).ok().as_ref())
    }

    /// Writes a file that only root can read, whoever has owned the one at `path`.
    pub(super) fn secret(&mut self, path: &Path, bytes: &[u8]) -> Result<(), String> {
        self.write(path, bytes, &Access::with_mode(0o600), None).map(drop)
    }

    fn write(
        &mut self,
        path: &Path,
        bytes: &[u8],
        wanted: &Access,
        existing: Option<&fs::Metadata>,
    ) -> Result<PathBuf, String> {
        // A symbolic link stays, and its target is replaced.
        let target = path.canonicalize().unwrap_or_else(|_| path.into());
        if let Some(directory) = target.parent() {
            self.directory(directory, &public_directory())?;
        }
        self.files.retain(|(_, other)| *other != target);

        let new = atomic_file::prepare(&target, bytes, 0o600).map_err(at(path))?;
        set_access(new.as_file(), wanted, existing).map_err(at(path))?;
        new.as_file().sync_all().map_err(at(path))?;

        let temporary = new.path().to_owned();
        // This closes it: a script that is open for writing cannot be run.
        self.files.push((new.into_temp_path(), target));
        Ok(temporary)
    }

    pub(super) fn remove(&mut self, path: PathBuf) {
        self.removals.push(path);
    }

    /// Renames the files in the order in which they were written, and makes that durable.
    pub(super) fn commit(mut self) -> Result<(), String> {
        let targets = self.files.iter().map(|(_, target)| target);
        let changed = targets.chain(&self.removals).chain(&self.created_directories);
        let directories: BTreeSet<_> = changed.filter_map(|path| path.parent()).map(Path::to_owned).collect();

        for (temporary, target) in self.files.drain(..) {
            temporary.persist(&target).map_err(|failed| at(&target)(failed.error))?;
        }
        for path in &self.removals {
            fs::remove_file(path).map_err(at(path))?;
        }

        for directory in directories {
            // Not every file system can synchronise a directory.
            let _ = File::open(directory).and_then(|directory| directory.sync_all());
        }
        self.created_directories.clear();
        Ok(())
    }
}

fn public_directory() -> Access {
    Access { is_directory: true, ..Access::with_mode(0o755) }
}

impl Drop for Staging {
    fn drop(&mut self) {
        // Removes the temporary files, which may be in those directories.
        self.files.clear();
        for directory in self.created_directories.iter().rev() {
            let _ = fs::remove_dir(directory);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_changes_before_the_commit_and_nothing_is_left_without_one() {
        let root = tempfile::tempdir().unwrap();
        let old = root.path().join("old");
        let new = root.path().join("directory/new");
        fs::write(&old, "before").unwrap();
        fs::set_permissions(&old, Permissions::from_mode(0o600)).unwrap();
        let stage = || {
            let mut staging = Staging::default();
            staging.file(&old, b"after", &Access::with_mode(0o644)).unwrap();
            staging.file(&new, b"\xff", &Access::with_mode(0o755)).unwrap();
            staging
        };
        let mut failing = stage();
        assert!(failing.file(&old.join("below a file"), b"", &Access::default()).is_err());
        drop(failing);
        assert_eq!(fs::read_dir(root.path()).unwrap().count(), 1);
        assert_eq!(fs::read(&old).unwrap(), b"before");

        stage().commit().unwrap();
        for (path, bytes, mode) in [(&old, &b"after"[..], 0o600), (&new, b"\xff", 0o755)] {
            assert_eq!(fs::read(path).unwrap(), bytes);
            assert_eq!(fs::metadata(path).unwrap().mode() & 0o777, mode);
        }
    }
}
