//! The right to fence a network namespace, which one daemon has at a time and no unprivileged user can withhold.

use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::PathBuf;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::fcntl::Flock;
use nix::sys::socket::{getsockopt, sockopt};
use nix::unistd::geteuid;
use socket2::{Domain, SockAddr, Socket, Type};

use crate::os::lockfile::{self, LockError};

/// An abstract socket name. Earlier releases know only this, and daemons in containers may share nothing else.
const NAME: &[u8] = b"\0standin-addresses";
/// While its last owner is dying it is not free yet.
const DYING: Duration = Duration::from_millis(500);

/// The right to add public addresses in this network namespace, and to remove what a former daemon left.
#[derive(Debug)]
pub(crate) struct Owner {
    /// None if `/run` is not writable.
    lock: Option<(PathBuf, Flock<File>)>,
    /// None if a program that is no daemon has the name.
    name: Option<Socket>,
}

impl Owner {
    /// Takes it, and removes a fence that a killed daemon left; none if another daemon has it.
    ///
    /// # Errors
    /// If the kernel does not let go of that fence.
    pub(crate) fn claim() -> io::Result<Option<Self>> {
        let namespace = fs::metadata("/proc/thread-self/ns/net").map_or(0, |found| found.ino());
        let path = PathBuf::from(format!("/run/standin-fence.{namespace}.lock"));
        let lock = match lockfile::take(&path, OpenOptions::new().create(true).write(true).mode(0o600)) {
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
                    self.name = Some(bound.map(|()| socket)?);
                    return Ok(true);
                }
            }
            // A listener with a full backlog would hold a blocking call up for ever.
            socket.set_nonblocking(true)?;
            let user =
                socket.connect(&name).and_then(|()| Ok(getsockopt(&socket, sockopt::PeerCredentials)?.uid()));
            if begin.elapsed() >= DYING {
                return Ok(!user.is_ok_and(|user| user == 0 || user == geteuid().as_raw()));
            }
            sleep(Duration::from_millis(20));
        }
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        if let Some((path, _)) = &self.lock {
            let _ = fs::remove_file(path);
        }
    }
}
