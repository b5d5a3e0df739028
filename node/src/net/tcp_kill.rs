//! TCP connections of an address ended by the kernel (`SOCK_DESTROY`, Linux 4.9, with
//! `CONFIG_INET_DIAG_DESTROY`, which some distributions lack).

use std::collections::BTreeMap;
use std::net::IpAddr;

use nix::errno::Errno;
use standin_core::cluster::Connection;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

use super::conntrack::{self, Translations};
use super::tcp_sockets::{CONNECTED, LocalEnd, TcpSockets};
use crate::os::thread_pool::spawn_blocking;

/// With more tracked connections, searching them would delay a move. Translated ones are then only tickled.
const TRACKED_MAX: u64 = 50_000;

/// The connections that an address had.
#[derive(Debug, Default)]
pub(crate) struct Killed {
    /// Includes those whose sockets remain: their clients still have to be reset.
    pub(crate) connections: Vec<Connection>,
    /// Why some could not be listed or destroyed.
    pub(crate) error: Option<Errno>,
}

impl Killed {
    const fn failed(error: Errno) -> Self {
        Self { connections: Vec::new(), error: Some(error) }
    }
}

/// An address whose connections are to end, and where to report them.
type Ending = (LocalEnd, oneshot::Sender<Killed>);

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
                    let _ = answer.send(own.unwrap_or_else(|error| Killed::failed(*error)));
                }
            }
        });
        Self(asks)
    }

    /// Destroys every TCP connection with this local end, and returns them.
    pub(super) async fn kill(&self, end: LocalEnd) -> Killed {
        let (answer, answered) = oneshot::channel();
        let _ = self.0.send((end, answer));
        answered.await.unwrap_or(Killed::failed(Errno::EIO))
    }
}

pub(super) fn kill_connections(ends: &[LocalEnd]) -> Result<BTreeMap<IpAddr, Killed>, Errno> {
    let translations = match conntrack::count() {
        ..=TRACKED_MAX => conntrack::translations(&ends.iter().map(|end| end.address).collect()),
        _ => Translations::new(),
    };
    let (mut kernel, mut all) = (TcpSockets::open()?, BTreeMap::<_, Killed>::new());
    for (socket, connection) in kernel.serving(ends, &translations, CONNECTED)? {
        let error = kernel.destroy(&socket).err();
        // Unless it has been closed meanwhile.
        if !matches!(error, Some(Errno::ENOENT | Errno::ESTALE)) {
            let killed = all.entry(connection.server.ip()).or_default();
            killed.connections.push(connection);
            killed.error = killed.error.or(error);
        }
    }
    Ok(all)
}
