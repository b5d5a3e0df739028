//! The right to fence a network namespace, which one daemon has at a time and no unprivileged user can withhold.
//!
//! The lock file `/run/standin-fence.*.lock`, which only root can open, keeps a second daemon from removing the fence
//! of one that runs.

use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::net::Shutdown;
use std::os::fd::AsFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::PathBuf;
use std::thread::{self, JoinHandle, sleep};
use std::time::{Duration, Instant};

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{UnixCredentials, getsockopt, sockopt};
use nix::unistd::geteuid;
use socket2::{Domain, SockAddr, Socket, Type};

use crate::net::fence::{orphaned_guards, unix_sockets};
use crate::os::lockfile::{self, LockError};

/// An abstract socket name. Daemons in containers may share nothing else.
const NAME: &[u8] = b"\0standin-addresses";
/// While its last owner is dying it is not free yet.
const DYING: Duration = Duration::from_millis(500);

/// The right to add public addresses in this network namespace, and to remove what a former daemon left.
#[derive(Debug)]
pub(crate) struct Owner {
    /// None if `/run` is not writable.
    lock: Option<(PathBuf, File)>,
    /// None if a program that is no daemon has the name. The thread empties the socket's backlog.
    name: Option<(Socket, JoinHandle<()>)>,
}

impl Owner {
    /// Takes it, waits for the guard of a killed daemon, and removes the fence that it left; none if another daemon has it.
    ///
    /// # Errors
    /// If the kernel does not let go of that fence.
    pub(crate) fn claim() -> io::Result<Option<Self>> {
        let namespace = fs::metadata("/proc/thread-self/ns/net").map_or(0, |found| found.ino());
        let path = PathBuf::from(format!("/run/standin-fence.{namespace}.lock"));
        let lock = lockfile::take(&path, OpenOptions::new().create(true).write(true).mode(0o600));
        // Before the name is taken, which would tell them to stop.
        orphaned_guards::end_all();
        let lock = match lock {
            Ok(held) => Some((path, held)),
            Err(LockError::Held) => return Ok(None),
            Err(LockError::Open(_) | LockError::Lock(_)) => None,
        };
        let mut owner = Self { lock, name: None };
        if !owner.take_name()? {
            return Ok(None);
        }
        super::clear()?;
        Ok(Some(owner))
    }

    /// Returns false if another daemon has the name. Any user may bind it, so only a listener of root or of this user counts.
    fn take_name(&mut self) -> io::Result<bool> {
        let (name, begin) = (SockAddr::unix(OsStr::from_bytes(NAME))?, Instant::now());
        loop {
            let socket = Socket::new(Domain::UNIX, Type::STREAM, None)?;
            match socket.bind(&name).and_then(|()| socket.listen(i32::MAX)) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                bound => {
                    let listener = bound.and_then(|()| socket.try_clone())?;
                    let accepting = thread::Builder::new()
                        .name("fence-owner".into())
                        .spawn(move || accept_all(&listener))?;
                    self.name = Some((socket, accepting));
                    return Ok(true);
                }
            }
            if begin.elapsed() >= DYING {
                // The backlog of a stalled daemon may be full.
                let user = listener().ok().map(|it| it.uid()).or_else(|| unix_sockets::listening_user(NAME));
                return Ok(!user.is_some_and(is_trusted));
            }
            sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        if let Some((socket, accepting)) = self.name.take()
            && socket.shutdown(Shutdown::Both).is_ok()
        {
            let _ = accepting.join();
        }
        if let Some((path, _)) = &self.lock {
            let _ = fs::remove_file(path);
        }
    }
}

/// The process that is the [`Owner`] now; 0 if this PID namespace does not show it.
pub(crate) fn owner_pid() -> Option<i32> {
    listener().ok().filter(|it| is_trusted(it.uid())).map(|it| it.pid())
}

fn is_trusted(user: u32) -> bool {
    user == 0 || user == geteuid().as_raw()
}

/// Who listens on the name.
fn listener() -> io::Result<UnixCredentials> {
    // A full backlog would hold a blocking call up for ever.
    let socket = Socket::new(Domain::UNIX, Type::STREAM.nonblocking(), None)?;
    socket.connect(&SockAddr::unix(OsStr::from_bytes(NAME))?)?;
    Ok(getsockopt(&socket, sockopt::PeerCredentials)?)
}

/// Accepts and closes connections until the socket is shut down.
fn accept_all(listener: &Socket) {
    loop {
        match listener.accept() {
            Ok(_) => {}
            Err(_) if is_shut_down(listener) => return,
            // Out of descriptors, for example.
            Err(_) => sleep(Duration::from_millis(100)),
        }
    }
}

fn is_shut_down(socket: &Socket) -> bool {
    // Without any event to wait for, only a hang-up is reported.
    poll(&mut [PollFd::new(socket.as_fd(), PollFlags::empty())], PollTimeout::ZERO) == Ok(1)
}
