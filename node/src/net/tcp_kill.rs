//! TCP connections of an address ended by the kernel (`SOCK_DESTROY`, Linux 4.9, with
//! `CONFIG_INET_DIAG_DESTROY` as distributions have it).

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;

use nix::errno::Errno;
use standin_core::cluster::Connection;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use super::tcp_sockets::{CONNECTED, LocalEnd, TcpSockets};

/// An address whose connections are to end, and where to report them.
type Ending = (LocalEnd, oneshot::Sender<Result<Vec<Connection>, Errno>>);

/// Ends connections beside the daemon's own thread: a host may have a hundred thousand. They are listed once for all
/// addresses that wait.
#[derive(Debug)]
pub(super) struct ConnectionKiller(UnboundedSender<Ending>);

impl ConnectionKiller {
    /// Within a runtime.
    pub(super) fn start() -> Self {
        let (asks, mut asked) = unbounded_channel::<Ending>();
        tokio::spawn(async move {
            while let Some(first) = asked.recv().await {
                let mut waiting = vec![first];
                while let Ok(next) = asked.try_recv() {
                    waiting.push(next);
                }
                let ends: Vec<_> = waiting.iter().map(|(end, _)| *end).collect();
                let mut killed =
                    spawn_blocking(move || kill_connections(&ends)).await.unwrap_or(Err(Errno::EIO));
                for (end, answer) in waiting {
                    let own = killed.as_mut().map(|killed| killed.remove(&end.address).unwrap_or_default());
                    let _ = answer.send(own.map_err(|error| *error));
                }
            }
        });
        Self(asks)
    }

    /// Destroys every TCP connection with this local end, and returns them.
    pub(super) async fn kill(&self, end: LocalEnd) -> io::Result<Vec<Connection>> {
        let (answer, answered) = oneshot::channel();
        let _ = self.0.send((end, answer));
        Ok(answered.await.map_err(io::Error::other)??)
    }
}

pub(super) fn kill_connections(ends: &[LocalEnd]) -> Result<BTreeMap<IpAddr, Vec<Connection>>, Errno> {
    let (mut kernel, mut killed) = (TcpSockets::open()?, BTreeMap::<_, Vec<_>>::new());
    for socket in kernel.list(ends, CONNECTED)? {
        match kernel.destroy(&socket) {
            Ok(()) => {
                let connection = socket.connection();
                killed.entry(connection.server.ip()).or_default().push(connection);
            }
            Err(Errno::ENOENT) => {} // closed meanwhile
            Err(error) => return Err(error),
        }
    }
    Ok(killed)
}
