//! A unix socket that can be found for as long as its daemon runs.
//!
//! Its file may be removed behind the daemon's back: when another service of the same name stops,
//! systemd takes the run folder away, and so may whatever tidies up. The socket then lives on, and no
//! program finds it any more.

use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::net::{UnixListener, UnixStream};
use tokio::time::sleep;

/// How often it is looked whether the file is there.
const LOOK_EVERY: Duration = Duration::from_secs(2);

/// A listening socket, opened anew when its file is gone.
#[derive(Debug)]
pub struct SocketFile {
    path: PathBuf,
    listener: UnixListener,
    file: Identity,
}

/// What the file is, and which users may open it.
#[derive(Clone, Copy, Debug, Default)]
struct Identity {
    device_and_inode: (u64, u64),
    group: u32,
    mode: u32,
}

/// A socket that the caller has opened: its file is not looked after.
impl From<UnixListener> for SocketFile {
    fn from(listener: UnixListener) -> Self {
        Self { path: PathBuf::new(), listener, file: Identity::default() }
    }
}

impl SocketFile {
    /// Listens. What a dead daemon left is taken away, and a missing folder is made.
    ///
    /// # Errors
    /// [`io::ErrorKind::AddrInUse`] if a program answers there; any other as the system says.
    pub fn open(path: &Path) -> io::Result<Self> {
        if std::os::unix::net::UnixStream::connect(path).is_ok() {
            return Err(io::ErrorKind::AddrInUse.into());
        }
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        let _ = fs::remove_file(path);
        let listener = UnixListener::bind(path)?;
        fs::set_permissions(path, Permissions::from_mode(0o700))?;
        Ok(Self { path: path.to_owned(), listener, file: identity(path)? })
    }

    /// The next connection. Safe to be given up and asked again.
    ///
    /// # Errors
    /// As the system says.
    pub async fn accept(&mut self) -> io::Result<UnixStream> {
        loop {
            tokio::select! {
                accepted = self.listener.accept() => return accepted.map(|(stream, _)| stream),
                () = sleep(LOOK_EVERY), if !self.path.as_os_str().is_empty() => self.look(),
            }
        }
    }

    fn look(&mut self) {
        if let Ok(file) = identity(&self.path)
            && file.device_and_inode == self.file.device_and_inode
        {
            self.file = file;
            return;
        }
        let path = self.path.display();
        match Self::open(&self.path) {
            Ok(new) => {
                tracing::warn!("another program removed the socket {path}; it has been recreated");
                let Identity { group, mode, .. } = self.file;
                let allowed = chown(&self.path, None, Some(group))
                    .and_then(|()| fs::set_permissions(&self.path, Permissions::from_mode(mode)));
                if let Err(error) = allowed {
                    tracing::warn!("{path}: {error}: only root can use it");
                }
                *self = new;
            }
            Err(error) => {
                tracing::warn!(%error, "another program removed the socket {path}; cannot open it again");
            }
        }
    }
}

fn identity(path: &Path) -> io::Result<Identity> {
    let file = fs::metadata(path)?;
    let device_and_inode = (file.dev(), file.ino());
    Ok(Identity { device_and_inode, group: file.gid(), mode: file.mode() & 0o777 })
}
