//! Files: read whole, and written so that a power loss leaves the old or the new one.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::Duration;

use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use serde::Serialize;
use serde::de::DeserializeOwned;
use standin_core::host::FileError;
use standin_core::text::{Problems, decode};
use tokio::sync::Mutex;

use crate::os::atomic_file::{self, Durability};
use crate::os::blocking::on_file;
use crate::os::mutex::lock;

/// A configuration file larger than this is none.
const SIZE_MAX: u64 = 16 * 1024 * 1024;

/// A command that prints a file has so long.
pub const PRINTING_MAX: Duration = Duration::from_secs(30);

/// So much of what it complains of is told.
const SAID_MAX: u64 = 4096;

/// Reads a file that need not be there. A link to nowhere is no missing file: what it leads to may not be mounted.
///
/// # Errors
/// Why a file that is there cannot be read.
pub fn read_if_there(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match read_now(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => match std::fs::read_link(path) {
            Ok(to) => Err(io::Error::other(format!("a link to {}, which does not exist", to.display()))),
            Err(_) => Ok(None),
        },
        read => read.map(Some),
    }
}

/// Reads a whole file that a start cannot do without.
///
/// # Errors
/// Why it cannot be read; 16 MiB are the most.
pub fn read_now(path: &Path) -> io::Result<Vec<u8>> {
    let mut content = Vec::new();
    std::fs::File::open(path)?.take(SIZE_MAX + 1).read_to_end(&mut content)?;
    if content.len() as u64 > SIZE_MAX {
        return Err(io::Error::other("it is too large for a configuration file (expected at most 16 MiB)"));
    }
    Ok(content)
}

/// Reads a file and parses it. The error is for a person to read.
pub(crate) fn parsed<T>(path: &Path, parse: fn(&[u8]) -> Result<T, Problems>) -> Result<T, String> {
    let bytes = read_now(path).map_err(|error| format!("{}: {error}", path.display()))?;
    parse(&bytes).map_err(|problems| problems.render(&path.to_string_lossy(), &bytes))
}

/// As [`parsed`], for a file that need not be there.
pub(crate) fn parsed_if_there<T>(
    path: &Path,
    parse: fn(&[u8]) -> Result<T, Problems>,
) -> Result<Option<T>, String> {
    let bytes = read_if_there(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let parse =
        |bytes: Vec<u8>| parse(&bytes).map_err(|problems| problems.render(&path.to_string_lossy(), &bytes));
    bytes.map(parse).transpose()
}

/// Reads what [`write_json`] wrote.
pub(crate) fn read_json<T: DeserializeOwned>(path: &Path) -> io::Result<T> {
    serde_json::from_slice(&std::fs::read(path)?).map_err(io::Error::other)
}

/// Replaces a file that only other programs read: a full disk costs them the news, and the daemon nothing. Blocks.
pub(crate) fn write_json(path: &Path, value: &impl Serialize) {
    let text = serde_json::to_vec(value).map_err(io::Error::other);
    if let Err(error) = text.and_then(|text| atomic_file::replace(path, &text, 0o666, Durability::Volatile)) {
        tracing::debug!(path = %path.display(), "cannot be written: {error}");
    }
}

/// Reads a whole file.
///
/// # Errors
/// As [`FileError`] says; one larger than 16 MiB is [`FileError::Other`].
pub async fn read(path: &Path) -> Result<Vec<u8>, FileError> {
    on_file(path, read_blocking).await.unwrap_or(Err(FileError::Other))
}

/// As [`read`], on this thread.
pub(crate) fn read_blocking(path: &Path) -> Result<Vec<u8>, FileError> {
    read_now(path).map_err(|error| told(path, &error))
}

/// Reads `ctdb.tunables` and the files that add to it, as [`read_all`] does.
pub(crate) async fn read_tunables(base: &Path) -> Result<Vec<u8>, FileError> {
    read_all(&on_file(base, tunables_files).await.map_err(|_| FileError::Other)?).await
}

/// The files that set tunables, in the order in which they count: `ctdb.tunables`, and by name those of
/// the folder `tunables.d` that end like it.
#[must_use]
pub fn tunables_files(base: &Path) -> Vec<PathBuf> {
    let folder = std::fs::read_dir(base.join("tunables.d")).into_iter().flatten();
    let mut more: Vec<_> = folder.flatten().map(|entry| entry.path()).collect();
    more.retain(|path| path.extension().is_some_and(|extension| extension == "tunables"));
    more.sort_unstable();
    more.insert(0, base.join("ctdb.tunables"));
    more
}

/// The files with the options of the script that sees to interfaces, in the order in which they count:
/// those of all scripts, then its own.
#[must_use]
pub fn script_options_files(base: &Path) -> [PathBuf; 2] {
    [base.join("script.options"), base.join("events/legacy/10.interface.options")]
}

/// What files say, one behind the other: the last word counts.
///
/// # Errors
/// [`FileError::Missing`] if there is none of them, and whatever one cannot be read for.
pub async fn read_all(files: &[PathBuf]) -> Result<Vec<u8>, FileError> {
    let mut all = None;
    for path in files {
        match read(path).await {
            Ok(text) => {
                let all: &mut Vec<u8> = all.get_or_insert_default();
                all.extend(decode(&text).as_bytes());
                all.push(b'\n');
            }
            Err(FileError::Missing) => {}
            Err(error) => return Err(error),
        }
    }
    all.ok_or(FileError::Missing)
}

/// What a command prints instead of a file. Commands run one after the other, however many nodes ask.
///
/// # Errors
/// [`FileError::Other`] if there is nothing to go by, for a reason that the log tells.
pub async fn read_printed(command: String) -> Result<Vec<u8>, FileError> {
    static TURN: Mutex<()> = Mutex::const_new(());
    let _turn = TURN.lock().await;
    let program = PathBuf::from(command.split_whitespace().next().unwrap_or_default());
    let read =
        on_file(&program, move |_| printed(&command, PRINTING_MAX).map_err(|error| (command, error))).await;
    match read {
        Ok(Ok(text)) => Ok(text),
        Ok(Err((command, error))) => {
            tracing::warn!(command, "cannot be read: {error}");
            Err(FileError::Other)
        }
        Err(_) => Err(FileError::Other),
    }
}

/// What a command prints: its program and arguments, with blanks between them. With all it has started, it
/// is killed after so long.
///
/// # Errors
/// If it cannot be run, does not succeed in time, or prints more than a file may have.
pub fn printed(command: &str, limit: Duration) -> io::Result<Vec<u8>> {
    let mut words = command.split_whitespace();
    let mut run = Command::new(words.next().unwrap_or_default());
    run.args(words).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
    let mut child = run.spawn()?;
    let group = Pid::from_raw(child.id().try_into().map_err(io::Error::other)?);
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let (over, wait_until_over) = channel::<()>();
    thread::scope(|scope| {
        let watch = scope.spawn(move || {
            let late = wait_until_over.recv_timeout(limit) == Err(RecvTimeoutError::Timeout);
            late && killpg(group, Signal::SIGKILL).is_ok()
        });
        let said = scope.spawn(|| start_of(stderr, SAID_MAX));
        let text = start_of(stdout, SIZE_MAX + 1);
        let status = child.wait();
        let said = said.join().unwrap_or_default();
        drop(over);
        if watch.join().unwrap_or_default() {
            return Err(io::Error::other(format!("does not end within {limit:?}")));
        }
        let status = status?;
        if text.len() as u64 > SIZE_MAX {
            return Err(io::Error::other(format!("prints more than {SIZE_MAX} bytes")));
        }
        if status.success() {
            return Ok(text);
        }
        let said = String::from_utf8_lossy(&said).lines().next().map(|line| format!(": {line}"));
        Err(io::Error::other(format!("{status}{}", said.unwrap_or_default())))
    })
}

/// The first bytes of a pipe. A program that writes more gets `EPIPE`.
fn start_of(pipe: Option<impl Read>, bytes_max: u64) -> Vec<u8> {
    let mut start = Vec::new();
    // What came before an error is all there is.
    let _ = pipe.map(|pipe| pipe.take(bytes_max).read_to_end(&mut start));
    start
}

/// Replaces a whole file; returns once it would survive a power loss.
///
/// # Errors
/// As [`FileError`] says; the old content is there then, or the new one where a power loss may
/// undo that.
pub async fn write(path: &Path, content: &[u8]) -> Result<(), FileError> {
    let content = content.to_vec();
    write_with(path, move |path| atomic_file::replace(path, &content, 0o666, Durability::Durable)).await
}

/// Runs `write` on another thread, and keeps track of whether the file is failing.
pub(crate) async fn write_with(
    path: &Path,
    write: impl FnOnce(&Path) -> io::Result<()> + Send + 'static,
) -> Result<(), FileError> {
    let work = move |path: &Path| {
        write(path).map_err(|error| told(path, &error))?;
        lock(&FAILING).remove(path);
        Ok(())
    };
    on_file(path, work).await.unwrap_or(Err(FileError::Other))
}

/// The files whose last use has failed. A write may be repeated every second, and is logged once.
static FAILING: std::sync::Mutex<BTreeMap<PathBuf, Failure>> = std::sync::Mutex::new(BTreeMap::new());

struct Failure {
    error: FileError,
    /// Until [`take_failure_below`] has seen it.
    is_new: bool,
}

/// Whether the use of a file in this directory has failed since the last call.
pub(crate) fn take_failure_below(directory: &Path) -> bool {
    let mut all = lock(&FAILING);
    let below = all.iter_mut().filter(|(path, _)| path.starts_with(directory));
    below.fold(false, |any, (_, failure)| any | std::mem::take(&mut failure.is_new))
}

/// Classifies an error, and logs it unless it is the same as that file's last. Blocks.
#[expect(clippy::wildcard_enum_match_arm, reason = "errors of the system are many")]
pub(crate) fn told(path: &Path, error: &io::Error) -> FileError {
    let told = match error.kind() {
        // Else what a link leads to is not mounted.
        io::ErrorKind::NotFound if !path.is_symlink() => FileError::Missing,
        io::ErrorKind::PermissionDenied => FileError::Denied,
        io::ErrorKind::ReadOnlyFilesystem => FileError::ReadOnly,
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => FileError::Full,
        _ => FileError::Other,
    };
    let failure = Failure { error: told, is_new: true };
    if told != FileError::Missing
        && lock(&FAILING).insert(path.into(), failure).is_none_or(|last| last.error != told)
    {
        tracing::warn!(path = %path.display(), %error, "cannot read or write a file");
    }
    told
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_failed_write_leaves_the_old_content() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("state");
        write(&path, b"old").await.unwrap();
        let obstacle = folder.path().join(".standin-new.state");
        std::fs::create_dir(&obstacle).unwrap();
        assert_eq!(write(&path, b"new").await, Err(FileError::Other));
        assert_eq!(read(&path).await.unwrap(), b"old");

        std::fs::remove_dir(obstacle).unwrap();
        write(&path, b"new").await.unwrap();
        assert_eq!(read(&path).await.unwrap(), b"new");
    }

    #[tokio::test]
    async fn a_full_disk_is_reported_as_such() {
        let written = write_with(Path::new("/dev/full"), |path| std::fs::write(path, "new")).await;
        assert_eq!(written, Err(FileError::Full));
    }

    #[test]
    fn a_command_that_prints_a_file_has_bounds() {
        let run = |command: &str| {
            // Only what is to run out of time has little of it: the machine may be busy.
            let limit = Duration::from_millis(if command.contains("sleep") { 500 } else { 60_000 });
            printed(command, limit).map_err(|error| error.to_string())
        };
        assert_eq!(run("/bin/echo 10.0.0.1  -"), Ok(b"10.0.0.1 -\n".to_vec()));
        for (command, wanted) in [
            ("/bin/false", "exit status: 1"),
            (
                "/bin/cat /nowhere/nodes",
                "exit status: 1: /bin/cat: /nowhere/nodes: No such file or directory",
            ),
            ("/nowhere/nodes", "No such file or directory (os error 2)"),
            ("/bin/sleep 60", "does not end within 500ms"),
            ("/bin/cat /dev/zero", "prints more than 16777216 bytes"),
        ] {
            assert_eq!(run(command), Err(wanted.to_owned()), "{command}");
        }
    }
}
