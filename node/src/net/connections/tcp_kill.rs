//! TCP connections of an address ended by the kernel (`SOCK_DESTROY`, Linux 4.9, with
//! `CONFIG_INET_DIAG_DESTROY`, which some distributions lack).

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, UdpSocket};

use nix::errno::Errno;
use standin_cluster::Connection;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;

use super::conntrack::{self, Translations};
use super::tcp_sockets::{CONNECTED, LocalEnd, TcpSockets};
use crate::os::thread_pool::spawn_blocking;

/// With more tracked connections, searching them would delay a move. Translated ones are then only tickled.
const TRACKED_MAX: u64 = 50_000;

/// Which connections of an address are to end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Which {
    All,
    /// Those that can send from an IPv4 address that the host does not have: translated ones, and transparent sockets.
    Unsilenced,
}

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
type Ending = (LocalEnd, Which, oneshot::Sender<Killed>);

/// Ends connections beside the daemon's own thread: a host may have a hundred thousand. They are listed once for all
/// addresses that wait.
#[derive(Debug)]
pub(in crate::net) struct ConnectionKiller(UnboundedSender<Ending>);

impl ConnectionKiller {
    /// Within a runtime.
    pub(in crate::net) fn start() -> Self {
        let (asks, mut asked) = unbounded_channel::<Ending>();
        tokio::spawn(async move {
            while let Some(first) = asked.recv().await {
                let mut waiting = vec![first];
                while let Ok(next) = asked.try_recv() {
                    waiting.push(next);
                }
                let ends: Vec<_> = waiting.iter().map(|(end, ..)| *end).collect();
                let whole = waiting.iter().filter(|(_, which, _)| *which == Which::All);
                let whole: BTreeSet<_> = whole.map(|(end, ..)| end.address).collect();
                let kill = move || kill_some(&ends, |address| whole.contains(&address));
                let mut killed = spawn_blocking(kill).await.unwrap_or(Err(Errno::EIO));
                for (end, _, answer) in waiting {
                    let own = killed.as_mut().map(|killed| killed.remove(&end.address).unwrap_or_default());
                    let _ = answer.send(own.unwrap_or_else(|error| Killed::failed(*error)));
                }
            }
        });
        Self(asks)
    }

    /// Destroys TCP connections with this local end, and returns them.
    pub(in crate::net) async fn kill(&self, end: LocalEnd, which: Which) -> Killed {
        let (answer, answered) = oneshot::channel();
        let _ = self.0.send((end, which, answer));
        answered.await.unwrap_or(Killed::failed(Errno::EIO))
    }
}

pub(in crate::net) fn kill_connections(ends: &[LocalEnd]) -> Result<BTreeMap<IpAddr, Killed>, Errno> {
    kill_some(ends, |_| true)
}

/// Destroys the client's socket of each of these connections to one address whose client is on this host, and whose server is not.
pub(in crate::net) fn kill_local_clients(connections: &[Connection]) -> Result<(), Errno> {
    let clients: BTreeSet<_> = connections.iter().map(|one| one.client.ip()).collect();
    let local = clients.into_iter().filter(|client| UdpSocket::bind((*client, 0)).is_ok());
    let clients: Vec<_> = local.map(LocalEnd::anywhere).collect();
    if clients.is_empty() {
        return Ok(());
    }
    let mut kernel = TcpSockets::open()?;
    let sockets = kernel.list(&clients, CONNECTED)?;
    let server = [LocalEnd::anywhere(connections[0].server.ip())];
    let served = kernel.serving(&server, &translations(&server), CONNECTED)?;
    let served: BTreeSet<_> = served.into_iter().map(|(_, connection)| connection).collect();
    for socket in sockets {
        // A socket's own end counts as its server.
        let reversed = socket.connection();
        let connection = Connection::new(reversed.client, reversed.server);
        if connections.contains(&connection) && !served.contains(&connection) {
            // It may have been closed meanwhile.
            let _ = kernel.destroy(&socket);
        }
    }
    Ok(())
}

fn translations(ends: &[LocalEnd]) -> Translations {
    match conntrack::count() {
        ..=TRACKED_MAX => conntrack::translations(&ends.iter().map(|end| end.address).collect()),
        _ => Translations::new(),
    }
}

/// Destroys the connections of the addresses that are meant as a `whole`, and the [unsilenced](Which::Unsilenced) ones of
/// the others.
fn kill_some(ends: &[LocalEnd], whole: impl Fn(IpAddr) -> bool) -> Result<BTreeMap<IpAddr, Killed>, Errno> {
    let translations = translations(ends);
    let (mut kernel, mut all) = (TcpSockets::open()?, BTreeMap::<_, Killed>::new());
    for (socket, connection) in kernel.serving(ends, &translations, CONNECTED)? {
        let address = connection.server.ip();
        if !whole(address) && !socket.is_transparent && socket.connection().server.ip() == address {
            continue;
        }
        let error = kernel.destroy(&socket).err();
        // Unless it has been closed meanwhile.
        if !matches!(error, Some(Errno::ENOENT | Errno::ESTALE)) {
            let killed = all.entry(address).or_default();
            killed.connections.push(connection);
            killed.error = killed.error.or(error);
        }
    }
    Ok(all)
}
