//! A unix socket that can be found for as long as its daemon runs.
//!
//! Its file may be removed behind the daemon's back: when another service of the same name stops,
//! systemd takes the run folder away, and so may whatever tidies up. The socket then lives on, and no
//! program finds it any more.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::os::unix::net;
use std::path::Path;

use tokio::net::{UnixListener, UnixStream};
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};

use crate::os::daemon::REMOVED_AT_EXIT;
use crate::os::mutex::lock;
use crate::runtime::file_checks;

/// A listening socket, opened anew when its file is gone.
#[derive(Debug)]
pub struct SocketFile {
    listener: UnixListener,
    /// Its replacements. Dropping this ends the checks of the file.
    reopened: UnboundedReceiver<net::UnixListener>,
}

/// What the file is now, and a new listener if it was gone.
type Checked = (Identity, Option<net::UnixListener>);

/// What the file is, and which users may open it.
#[derive(Clone, Copy, Debug)]
struct Identity {
    device_and_inode: (u64, u64),
    group: u32,
    mode: u32,
}

/// A socket that the caller has opened: its file is not looked after.
impl From<UnixListener> for SocketFile {
    fn from(listener: UnixListener) -> Self {
        Self { listener, reopened: unbounded_channel().1 }
    }
}

impl SocketFile {
    /// Listens. What a dead daemon left is taken away, and a missing folder is made.
    ///
    /// # Errors
    /// [`io::ErrorKind::AddrInUse`] if a program answers there; any other as the system says.
    pub fn open(path: &Path) -> io::Result<Self> {
        let (mut known, listener) = bind(path)?;
        lock(&REMOVED_AT_EXIT).remove(path);
        let directory = path.parent().unwrap_or(path);
        let (path, (replace, reopened)) = (path.to_owned(), unbounded_channel());
        file_checks::repeat(directory, move || {
            if replace.is_closed() {
                return false;
            }
            let (file, listener) = check(&path, known);
            known = file;
            listener.is_none_or(|listener| replace.send(listener).is_ok())
        })?;
        Ok(Self { listener: UnixListener::from_std(listener)?, reopened })
    }

    /// The next connection. Safe to be given up and asked again.
    ///
    /// # Errors
    /// As the system says.
    pub async fn accept(&mut self) -> io::Result<UnixStream> {
        loop {
            tokio::select! {
                accepted = self.listener.accept() => return accepted.map(|(stream, _)| stream),
                Some(listener) = self.reopened.recv() => self.listener = UnixListener::from_std(listener)?,
            }
        }
    }
}

fn bind(path: &Path) -> io::Result<(Identity, net::UnixListener)> {
    if net::UnixStream::connect(path).is_ok() {
        return Err(io::ErrorKind::AddrInUse.into());
    }
    if let Some(folder) = path.parent() {
        fs::create_dir_all(folder)?;
    }
    let _ = fs::remove_file(path);
    let listener = net::UnixListener::bind(path)?;
    listener.set_nonblocking(true)?;
    fs::set_permissions(path, Permissions::from_mode(0o700))?;
    Ok((identity(path)?, listener))
}

/// Opens the socket again, with the same permissions, if its file is no longer the `known` one.
fn check(path: &Path, known: Identity) -> Checked {
    if let Ok(file) = identity(path)
        && file.device_and_inode == known.device_and_inode
    {
        return (file, None);
    }
    let removed = lock(&REMOVED_AT_EXIT);
    if removed.contains(path) {
        return (known, None);
    }
    let shown = path.display();
    match bind(path) {
        Ok((file, listener)) => {
            tracing::warn!("another program removed the socket {shown}; it has been recreated");
            let allowed = chown(path, None, Some(known.group))
                .and_then(|()| fs::set_permissions(path, Permissions::from_mode(known.mode)));
            if let Err(error) = allowed {
                tracing::warn!("{shown}: {error}: only root can use it");
            }
            (file, Some(listener))
        }
        Err(error) => {
            tracing::warn!(%error, "another program removed the socket {shown}; cannot open it again");
            (known, None)
        }
    }
}

fn identity(path: &Path) -> io::Result<Identity> {
    let file = fs::metadata(path)?;
    let device_and_inode = (file.dev(), file.ino());
    Ok(Identity { device_and_inode, group: file.gid(), mode: file.mode() & 0o777 })
}
