//! TCP connections on which the client waits for data that never comes.

use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::time::{Duration, Instant};

use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::socket::{Backlog, listen};

use crate::{Error, Result, Testbed, netns};

/// Connections to one port. They stay in its accept queue, where they need no file descriptor.
const PER_PORT: usize = 1_000;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// Connections from the client to dual-stack listeners on one node.
#[derive(Debug)]
pub struct IdleConnections {
    clients: Vec<TcpStream>,
    _listeners: Vec<TcpListener>,
}

impl IdleConnections {
    /// Opens `count` connections to an address that `node` serves.
    ///
    /// # Errors
    ///
    /// One of them cannot be opened.
    pub fn open(bed: &Testbed, node: usize, address: IpAddr, count: usize) -> Result<Self> {
        let failed =
            |error: io::Error| Error::new(format!("cannot open {count} connections to {address}: {error}"));
        raise_file_limit(count as u64 + 1_000).map_err(|error| failed(error.into()))?;
        let listener = |_| {
            let listener = TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0))?;
            listen(&listener, Backlog::MAXCONN)?;
            Ok(listener)
        };
        let listeners =
            bed.inside(node, || (0..count.div_ceil(PER_PORT)).map(listener).collect::<io::Result<_>>())?;
        let listeners: Vec<TcpListener> = listeners.map_err(failed)?;
        let connect = |number: usize| {
            let port = listeners[number / PER_PORT].local_addr()?.port();
            TcpStream::connect_timeout(&SocketAddr::new(address, port), CONNECT_TIMEOUT)
        };
        let clients =
            bed.inside_client(|| (0..count).map(connect).collect::<io::Result<_>>())?.map_err(failed)?;
        Ok(Self { clients, _listeners: listeners })
    }

    /// Waits until all have been reset, or the time is over. Returns how many still wait.
    pub fn wait_for_resets(&self, limit: Duration) -> usize {
        let deadline = Instant::now() + limit;
        let waits = |mut client: &TcpStream| {
            let left = deadline.saturating_duration_since(Instant::now()).max(Duration::from_micros(1));
            let read = client.set_nonblocking(left.as_micros() <= 1).and(client.set_read_timeout(Some(left)));
            read.and_then(|()| client.read(&mut [0]))
                .is_err_and(|error| error.kind() != io::ErrorKind::ConnectionReset)
        };
        self.clients.iter().filter(|client| waits(client)).count()
    }
}

fn raise_file_limit(needed: u64) -> nix::Result<()> {
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, soft.max(needed), hard.max(needed))
}

impl Testbed {
    /// Runs `work` on a thread with the client's network; a socket opened there stays there.
    ///
    /// # Errors
    ///
    /// The client's namespace is gone.
    pub fn inside_client<T: Send>(&self, work: impl FnOnce() -> T + Send) -> Result<T> {
        netns::inside(&self.space("client"), work)
    }
}
