//! Replaces a file atomically: a reader finds either the old content or the new. Everything here blocks.
//!
//! The temporary file of `NAME` is always `.standin-new.NAME`, so the next write removes one that a crash has left. A file
//! must therefore have one writer at a time. The name keeps its ending, which may tell an interpreter the language.

use std::ffi::OsString;
use std::fs::{self, File};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use tempfile::{Builder, NamedTempFile};

/// Whether a new file must survive a power loss.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Durability {
    /// Waits until the content and the name are on the disk.
    Durable,
    /// Does not wait for the disk.
    Volatile,
}

/// Replaces or creates a file. The umask applies to `mode`.
///
/// # Errors
/// The old content is still there, unless only the last step has failed, which makes the new name durable.
pub(crate) fn replace(path: &Path, content: &[u8], mode: u32, durability: Durability) -> io::Result<()> {
    commit(prepare(path, content, mode)?, path, durability)
}

/// The first half of [`replace`], for a file that needs an owner or a lock before it gets its name. Dropping it removes it.
pub(crate) fn prepare(path: &Path, content: &[u8], mode: u32) -> io::Result<NamedTempFile> {
    let mut name = OsString::from(".standin-new.");
    name.push(path.file_name().unwrap_or_default());

    let mut new = Builder::new().prefix(&name).rand_bytes(0).make_in(directory_of(path), |temporary| {
        // A leftover must not be reused: it may have a wider mode, or be a link.
        let _ = fs::remove_file(temporary);
        File::options().write(true).create_new(true).mode(mode).open(temporary)
    })?;
    new.as_file_mut().write_all(content)?;
    Ok(new)
}

/// The second half of [`replace`].
pub(crate) fn commit(new: NamedTempFile, path: &Path, durability: Durability) -> io::Result<()> {
    if durability == Durability::Volatile {
        new.persist(path)?;
        return Ok(());
    }

    // Opened first, so that a lack of descriptors leaves the old file.
    let directory = File::open(directory_of(path))?;
    new.as_file().sync_all()?;
    new.persist(path)?;
    match directory.sync_all() {
        // Some file systems cannot sync a directory. The file has been replaced, and nothing more can be done.
        Err(error) if matches!(error.kind(), io::ErrorKind::InvalidInput | io::ErrorKind::Unsupported) => {
            Ok(())
        }
        result => result,
    }
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::{MetadataExt as _, symlink};

    use super::*;

    #[test]
    fn a_file_is_replaced_with_its_new_mode() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        for durability in [Durability::Durable, Durability::Volatile] {
            replace(&path, b"old", 0o644, durability).unwrap();
            replace(&path, b"new", 0o600, durability).unwrap();

            assert_eq!(fs::read(&path).unwrap(), b"new");
            assert_eq!(fs::metadata(&path).unwrap().mode() & 0o777, 0o600);
        }
    }

    #[test]
    fn a_leftover_is_removed_and_not_followed() {
        let directory = tempfile::tempdir().unwrap();
        symlink("elsewhere", directory.path().join(".standin-new.file")).unwrap();

        replace(&directory.path().join("file"), b"new", 0o600, Durability::Volatile).unwrap();

        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    }

    #[test]
    fn a_failed_rename_leaves_no_temporary_file() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("directory");
        fs::create_dir(&path).unwrap();

        replace(&path, b"new", 0o600, Durability::Durable).unwrap_err();

        assert_eq!(fs::read_dir(&directory).unwrap().count(), 1);
    }
}
