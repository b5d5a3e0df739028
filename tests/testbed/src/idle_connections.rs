//! TCP connections on which the client waits for data that never comes.

use std::io::{self, Read as _, Write as _};
use std::net::{IpAddr, Ipv6Addr, SocketAddr, TcpListener, TcpStream};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use nix::libc::linger;
use nix::sched::{CloneFlags, unshare};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::socket::{Backlog, listen, setsockopt, sockopt};

use crate::{Error, Result, Testbed, netns};

/// Connections to one port. They stay in its accept queue, where they need no file descriptor.
const PER_PORT: usize = 1_000;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
/// Connections in one table of file descriptors. Containers often limit a table to 20,000 or fewer.
const PER_THREAD: usize = 5_000;
/// Time for a byte to arrive, with one retransmission.
const DELIVERY: Duration = Duration::from_millis(300);

/// Connections from the client to dual-stack listeners on one node.
#[derive(Debug)]
pub struct IdleConnections {
    clients: Vec<TcpStream>,
    listeners: Vec<TcpListener>,
}

/// What an event did to idle connections.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Damage {
    /// How many no longer carry data.
    pub broken: usize,
    /// How many of those were not reset, so that their clients kept waiting.
    pub stranded: usize,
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
        Ok(Self { clients, listeners })
    }

    /// Runs `event` while `count` connections are open, waits at most `limit` for resets, and then tries each connection.
    ///
    /// # Errors
    ///
    /// As [`open`](Self::open), or `event` fails.
    ///
    /// # Panics
    ///
    /// If `event` does.
    pub fn during<T>(
        bed: &Testbed,
        node: usize,
        address: IpAddr,
        count: usize,
        limit: Duration,
        event: impl FnOnce() -> Result<T>,
    ) -> Result<(T, Damage)> {
        thread::scope(|scope| {
            let mut threads = Vec::new();
            for first in (0..count).step_by(PER_THREAD) {
                let ((opened, is_open), (ended, has_ended)) = (mpsc::channel(), mpsc::channel());
                let thread = scope.spawn(move || {
                    unshare(CloneFlags::CLONE_FILES).map_err(|why| Error::new(format!("unshare: {why}")))?;
                    let connections = Self::open(bed, node, address, PER_THREAD.min(count - first))?;
                    let _ = opened.send(());
                    Ok(has_ended.recv().map(|()| connections.damage(limit)).unwrap_or_default())
                });
                // One at a time, so that none copies another's descriptors. A thread that fails says why below.
                let _ = is_open.recv();
                threads.push((ended, thread));
            }
            let result = event()?;
            for (ended, _) in &threads {
                let _ = ended.send(());
            }
            let mut all = Damage::default();
            for (_, thread) in threads {
                let damage: Damage = thread.join().expect("counting does not panic")?;
                all.broken += damage.broken;
                all.stranded += damage.stranded;
            }
            Ok((result, all))
        })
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

    /// Sends a byte on each connection, and counts those that arrive.
    fn damage(self, limit: Duration) -> Damage {
        let waiting = self.wait_for_resets(limit);
        for mut client in &self.clients {
            let _ = client.write(b"?");
            reset_on_close(client);
        }
        thread::sleep(DELIVERY);
        let has_byte = |mut server: &TcpStream| {
            reset_on_close(server);
            matches!(server.set_nonblocking(true).and_then(|()| server.read(&mut [0])), Ok(1))
        };
        let accepted = self.listeners.iter().filter(|listener| listener.set_nonblocking(true).is_ok());
        let working = accepted
            .flat_map(|listener| listener.incoming().take(PER_PORT).flatten())
            .filter(has_byte)
            .count();
        Damage { broken: self.clients.len() - working, stranded: waiting.saturating_sub(working) }
    }
}

/// Leaves no socket in `TIME_WAIT`, which the next measurement would find.
fn reset_on_close(stream: &TcpStream) {
    let _ = setsockopt(stream, sockopt::Linger, &linger { l_onoff: 1, l_linger: 0 });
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
