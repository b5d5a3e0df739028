//! TCP connections of checks, and the thread that they run on: TLS handshakes and large responses must not delay
//! heartbeats.

use std::fmt;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs as _};
use std::path::Path;
use std::sync::{LazyLock, Mutex, mpsc};
use std::thread;
use std::time::Duration;

use standin_cluster::{CommandEnd, Probe};
use tokio::net::TcpStream;
use tokio::runtime::{Builder, Handle};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::{Verdict, failed, not_started, within};
use crate::config::file::check_warnings::server;
use crate::config::file::servers::Server;
use crate::os::blocking::on_file;
use crate::os::mutex::lock;

/// Results of this period are reported together.
const BATCH: Duration = Duration::from_millis(10);

/// Runs a probe on the checks' thread. It is cancelled if this is dropped.
pub(super) async fn run(limit: Duration, probe: impl Future<Output = Verdict> + Send + 'static) -> Verdict {
    let mut task = JoinSet::new();
    task.spawn_on(batched(probe), &runtime().map_err(not_started)?);
    within(limit + BATCH, async { task.join_next().await.expect("it has a task").map_err(not_started)? })
        .await
}

/// Holds a result back until the end of the current [`BATCH`]. Waking the main thread for each result costs more than the
/// request did.
async fn batched(probe: impl Future<Output = Verdict>) -> Verdict {
    static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);
    let verdict = probe.await;
    let batches = EPOCH.elapsed().as_micros() / BATCH.as_micros() + 1;
    sleep_until(*EPOCH + Duration::from_micros((batches * BATCH.as_micros()) as u64)).await;
    verdict
}

/// Starts the thread with the first check that needs it.
fn runtime() -> io::Result<Handle> {
    static STARTED: Mutex<Option<Handle>> = Mutex::new(None);
    let mut started = lock(&STARTED);
    if let Some(handle) = &*started {
        return Ok(handle.clone());
    }
    // A runtime must not be dropped within another one, so it is handed over only once the thread exists.
    let (send, receive) = mpsc::channel::<tokio::runtime::Runtime>();
    let serve = move || receive.recv().map(|runtime| runtime.block_on(std::future::pending::<()>()));
    thread::Builder::new().name("checks".into()).spawn(serve)?;
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let handle = started.insert(runtime.handle().clone()).clone();
    let _ = send.send(runtime);
    Ok(handle)
}

/// Whether a server, `host:port`, accepts a connection.
pub(super) async fn accepts(server: String, limit: Duration) -> Verdict {
    Server::parse(&server, None).map_err(not_started)?.connect(limit).await.map(drop)
}

/// The addresses of the server that a built-in probe specifies by name.
pub(super) async fn resolved(probe: &Probe) -> Vec<IpAddr> {
    let Some(server) = server(probe).filter(|server| server.host.parse::<IpAddr>().is_err()) else {
        return Vec::new();
    };
    server.resolve().await.unwrap_or_default().iter().map(SocketAddr::ip).collect()
}

impl Server {
    /// Tries each address of the host in turn; each but the last gets an equal share of `limit`.
    pub(super) async fn connect(&self, limit: Duration) -> Result<TcpStream, CommandEnd> {
        let addresses = self.resolve().await.map_err(|error| failed(format!("{}: {error}", self.host)))?;
        let mut first_error = None;
        for (tried, address) in (1..).zip(&addresses) {
            let connected = match tried == addresses.len() {
                true => TcpStream::connect(address).await,
                false => timeout(limit / addresses.len() as u32, TcpStream::connect(address))
                    .await
                    .unwrap_or_else(|elapsed| Err(elapsed.into())),
            };
            match connected {
                // The kernel may pick a closed local port as the source too, which connects the socket to itself.
                Ok(stream) if stream.local_addr().is_ok_and(|local| local == *address) => {
                    let _ = socket2::SockRef::from(&stream).set_linger(Some(Duration::ZERO));
                }
                Ok(stream) => return Ok(stream),
                Err(error) => drop(first_error.get_or_insert(error)),
            }
        }
        let error = first_error.unwrap_or_else(|| io::ErrorKind::ConnectionRefused.into());
        Err(failed(format!("cannot connect to {self}: {error}")))
    }

    pub(super) async fn resolve(&self) -> io::Result<Vec<SocketAddr>> {
        let Self { host, port } = self.clone();
        if let Ok(address) = host.parse::<IpAddr>() {
            return Ok(vec![(address, port).into()]);
        }
        // RFC 6761: no resolver is needed for it.
        if host == "localhost" {
            return Ok(vec![(Ipv4Addr::LOCALHOST, port).into(), (Ipv6Addr::LOCALHOST, port).into()]);
        }
        // The path only names the lookup, so that a hung one takes a few threads and delays no other name.
        let lookup = Path::new("/etc/resolv.conf").join(&host);
        on_file(&lookup, move |_| Ok((host, port).to_socket_addrs()?.collect())).await?
    }
}

impl fmt::Display for Server {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}
