//! Into the background, with a pid file that one daemon at a time can hold; the runtime, and signals.

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use tokio::runtime::LocalOptions;
use tokio::signal::unix::{SignalKind, signal};

use crate::os::lockfile::{self, LockError};
use crate::os::mutex::lock;
use crate::os::startup_error::{StartupError, system};
use crate::os::{blocking, thread_pool};

/// How long an exiting daemon waits for a file system.
const EXIT_TIMEOUT: Duration = Duration::from_secs(1);

/// A pid file, held until it is dropped, when it disappears. A process that is forked holds it
/// too, and its parent does not have to keep it.
#[derive(Debug)]
pub(crate) struct PidFile {
    path: PathBuf,
    held: File,
}

impl PidFile {
    /// Takes it, and writes this process's number. A folder that is missing is made. What a dead
    /// daemon left is taken over; one that is just dying has half a second.
    ///
    /// # Errors
    /// [`io::ErrorKind::AddrInUse`] if another daemon holds it; any other if it cannot be written.
    pub(crate) fn take(path: &Path) -> io::Result<Self> {
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        let held = match Self::lock(path) {
            // Any user can lock a pid file for reading, but a daemon locks it for writing.
            Err(error) if error.kind() == io::ErrorKind::AddrInUse && !lockfile::has_writer(path) => {
                fs::remove_file(path).and_then(|()| Self::lock(path))?
            }
            locked => locked?,
        };
        held.set_permissions(fs::Permissions::from_mode(0o644))?;
        let mut file = Self { path: path.to_owned(), held };
        file.renew()?;
        Ok(file)
    }

    /// A new file is not readable by others until it is locked.
    fn lock(path: &Path) -> io::Result<File> {
        let how = OpenOptions::new().create(true).truncate(false).write(true).mode(0o600).clone();
        let held = lockfile::take(path, &how).map_err(|refused| match refused {
            LockError::Open(error) | LockError::Lock(error) => error,
            LockError::Held => io::ErrorKind::AddrInUse.into(),
        })?;
        // As ctdbd locks it, so that neither starts beside the other.
        if lockfile::lock_range(&held, 0)? { Ok(held) } else { Err(io::ErrorKind::AddrInUse.into()) }
    }

    /// [`take`](Self::take), with its errors as reasons not to start.
    pub(crate) fn take_at_start(path: &Path) -> Result<Self, StartupError> {
        Self::take(path).map_err(|error| {
            let file = path.display();
            if error.kind() == io::ErrorKind::AddrInUse {
                let pid = fs::read_to_string(path).unwrap_or_default();
                StartupError::config(format!("another daemon runs here: process {} holds {file}", pid.trim()))
            } else {
                system(&format!("cannot write {file}"))(error)
            }
        })
    }

    /// Creates or writes it again if another program has removed or changed it. Blocks.
    pub(crate) fn restore(&mut self) -> io::Result<()> {
        if !lockfile::is(&self.held, &self.path) {
            self.path.parent().map_or(Ok(()), fs::create_dir_all)?;
            self.held = Self::lock(&self.path)?;
            self.held.set_permissions(fs::Permissions::from_mode(0o644))?;
        }
        if fs::read(&self.path)? == format!("{}\n", std::process::id()).as_bytes() {
            Ok(())
        } else {
            self.renew()
        }
    }

    /// Writes this process's number, which a fork has changed.
    ///
    /// # Errors
    /// If it cannot be written.
    pub(crate) fn renew(&mut self) -> io::Result<()> {
        // Overwritten in place: a full disk must not cost us the room we have.
        let text = format!("{}\n", std::process::id());
        self.held.seek(SeekFrom::Start(0))?;
        self.held.write_all(text.as_bytes())?;
        self.held.set_len(text.len() as u64)
    }
}

impl Drop for PidFile {
    fn drop(&mut self) {
        remove_at_exit([self.path.clone()]);
    }
}

/// What [`remove_at_exit`] has removed. Whatever recreates a missing file holds this lock, and spares these.
pub(crate) static REMOVED_AT_EXIT: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// Removes files of a daemon that exits, unless their file system hangs.
pub(crate) fn remove_at_exit<const N: usize>(paths: [PathBuf; N]) {
    let _ = blocking::within(EXIT_TIMEOUT, || {
        lock(&REMOVED_AT_EXIT).extend(paths.clone());
        paths.map(fs::remove_file)
    });
}

/// Goes to the background: the caller's parent goes on at once. Standard input and output are
/// `/dev/null` from now on.
///
/// # Errors
/// If the system cannot fork.
pub(crate) fn to_background() -> io::Result<()> {
    nix::unistd::daemon(true, false).map_err(io::Error::from)
}

/// Runs a daemon on this thread to its end. When woken, it runs ahead of the tasks that it has spawned.
///
/// # Errors
/// If there can be no runtime, and whatever the daemon ends with.
pub(crate) fn in_runtime(daemon: impl Future<Output = Result<u8, StartupError>>) -> Result<u8, StartupError> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    // Sockets and `daemon` are polled after so many tasks, instead of the usual 61.
    runtime.enable_all().event_interval(8);
    let runtime = runtime.build_local(LocalOptions::default()).map_err(system("cannot start"))?;
    let status = runtime.block_on(daemon);
    let deadline = Instant::now() + EXIT_TIMEOUT;
    // Dropping it would wait for threads that hang with a file system.
    runtime.shutdown_timeout(EXIT_TIMEOUT);
    thread_pool::finish(deadline);
    status
}

/// Does this as a task of its own, which waits its turn behind all others. That suits a driver whose heartbeats arrive
/// through the tasks of its connections.
pub(crate) async fn as_task<T: 'static>(work: impl Future<Output = T> + 'static) -> T {
    // Ends with this future.
    let mut task = tokio::task::JoinSet::new();
    task.spawn_local(work);
    let done = task.join_next().await.expect("it was spawned");
    done.unwrap_or_else(|panicked| std::panic::resume_unwind(panicked.into_panic()))
}

/// Does something each time that a signal of this kind comes.
pub(crate) fn on_signal(kind: SignalKind, mut act: impl FnMut() + 'static) -> io::Result<()> {
    let mut signals = signal(kind)?;
    tokio::task::spawn_local(async move {
        while signals.recv().await.is_some() {
            act();
        }
    });
    Ok(())
}

/// A seed for a machine that differs between any two starts.
pub(crate) fn seed() -> u64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_nanos() as u64);
    now ^ u64::from(std::process::id()).rotate_left(40)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::rc::Rc;

    use tokio::net::UnixDatagram;

    use super::*;

    #[test]
    fn a_datagram_reaches_the_daemon_before_thousands_of_queued_jobs_have_run() {
        let done = Rc::new(Cell::new(0));
        let daemon = async {
            let (peer, socket) = std::os::unix::net::UnixDatagram::pair().unwrap();
            socket.set_nonblocking(true).unwrap();
            let socket = UnixDatagram::from_std(socket).unwrap();
            tokio::task::spawn_local(async move { peer.send(b"heartbeat") });
            for done in std::iter::repeat_n(Rc::clone(&done), 5_000) {
                tokio::task::spawn_local(async move { done.set(done.get() + 1) });
            }
            socket.recv(&mut [0; 16]).await.unwrap();
            assert!(done.get() < 20, "{} jobs came first", done.get());
            Ok(0)
        };
        assert_eq!(in_runtime(daemon).ok(), Some(0));
    }
}
