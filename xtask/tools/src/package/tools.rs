//! Running programs and writing files, with errors that name them.

use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use crate::failure::at;

/// Runs a program and returns what it prints. If it fails, the error has its message.
pub(crate) fn output(command: &mut Command) -> io::Result<String> {
    let program = command.get_program().display().to_string();
    let ran = command.output().map_err(|error| io::Error::other(format!("{program}: {error}")))?;
    if !ran.status.success() {
        let message = String::from_utf8_lossy(&ran.stderr);
        return Err(io::Error::other(format!("{program}: {}: {}", ran.status, message.trim())));
    }
    Ok(String::from_utf8_lossy(&ran.stdout).into_owned())
}

/// A developer can do with a lesser result, but a release must not: where `CI` is set, this returns the error.
pub(super) fn warn_unless_ci(error: io::Error, consequence: &str) -> io::Result<()> {
    if std::env::var_os("CI").is_some() {
        return Err(error);
    }
    eprintln!("xtask: warning: {error}; {consequence}");
    Ok(())
}

/// Writes a file, and creates its directory.
pub(super) fn write(path: &Path, content: impl AsRef<[u8]>, mode: u32) -> io::Result<()> {
    path.parent()
        .map_or(Ok(()), fs::create_dir_all)
        .and_then(|()| fs::write(path, content))
        .and_then(|()| fs::set_permissions(path, fs::Permissions::from_mode(mode)))
        .map_err(|error| io::Error::other(at(path)(error)))
}

pub(super) fn copy(from: &Path, to: &Path, mode: u32) -> io::Result<()> {
    write(to, fs::read(from).map_err(|error| io::Error::other(at(from)(error)))?, mode)
}

/// Creates a directory, or deletes what is in it.
pub(super) fn empty_directory(path: &Path) -> io::Result<()> {
    if path.exists() {
        fs::remove_dir_all(path)?;
    }
    fs::create_dir_all(path)
}

/// Replaces a file by its `.gz`, as distributions want manual pages and changelogs.
pub(super) fn compress(path: &Path) -> io::Result<()> {
    output(Command::new("gzip").args(["-9", "-n"]).arg(path)).map(drop)
}

/// Gives everything in a directory the permissions of installed files, whatever the umask is.
pub(super) fn make_readable(directory: &Path) -> io::Result<()> {
    output(Command::new("chmod").args(["-R", "u+w,go=rX"]).arg(directory)).map(drop)
}
