//! The thread that serves the control sockets, and the limits that it puts on clients.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use std::{io, thread};

use standin_cluster::{Request, Response};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::UnixStream;
use tokio::sync::{Mutex, mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::lines::{Command, encode};
use super::{READ_ONLY_SOCKET, SOCKET};
use crate::runtime::streams::socket_file::SocketFile;

/// The longest request in bytes, with its newline.
pub(super) const LINE_MAX: usize = 4096;
/// Connections on each socket. The sockets count apart, so that `status-group` cannot lock root out.
pub(super) const CLIENTS_MAX: usize = 64;
/// A connection is closed if its next request takes longer than this to arrive.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// A connection is closed if its client takes longer than this to read a response.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the machine may take to answer.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// A reload waits for the file, for a check with the longest timeout, and for the other nodes.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(80);
/// The shortest time between two snapshots, and between two connections or requests on the read-only socket.
const PAUSE: Duration = Duration::from_millis(5);
/// The shortest and the longest time between two messages of a subscription.
const WATCH_INTERVAL_MIN: Duration = Duration::from_millis(100);
const WATCH_INTERVAL_MAX: Duration = Duration::from_secs(5);

/// The channels to the machine's thread.
pub(super) struct Machine {
    pub(super) requests: mpsc::UnboundedSender<(Request, oneshot::Sender<Response>)>,
    /// Changes with the status. Only subscribers wait for it, so that a failover does not wake this thread for each address.
    pub(super) changes: watch::Receiver<()>,
}

/// Starts the thread, and waits until it listens. It ends when the result is dropped.
pub(super) fn start(run_dir: &Path, machine: Machine) -> io::Result<oneshot::Sender<()>> {
    let (running, dropped) = oneshot::channel();
    let paths = [SOCKET, READ_ONLY_SOCKET].map(|name| run_dir.join(name));
    let (report, started) = std::sync::mpsc::channel();
    let run = move |report: &std::sync::mpsc::Sender<io::Result<()>>| {
        tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
            let open = |path: &Path| {
                SocketFile::open(path)
                    .map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
            };
            let (full, read_only) = (open(&paths[0])?, open(&paths[1])?);
            let _ = report.send(Ok(()));
            let server = Arc::new(Server { machine, snapshot: Mutex::default() });
            tokio::select! {
                () = listen(&server, full, Access::Full) => {}
                () = listen(&server, read_only, Access::ReadOnly) => {}
                _ = dropped => {}
            }
            Ok(())
        })
    };
    thread::Builder::new().name("control".into()).spawn(move || report.send(run(&report)))?;
    started.recv().map_err(io::Error::other)?.map(|()| running)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Access {
    Full,
    ReadOnly,
}

async fn listen(server: &Arc<Server>, mut socket: SocketFile, access: Access) {
    let mut clients = JoinSet::new();
    loop {
        let accepted = socket.accept().await;
        while clients.try_join_next().is_some() {}
        if access == Access::ReadOnly || accepted.is_err() {
            sleep(PAUSE).await;
        }
        let Ok(stream) = accepted else { continue };
        let (server, mut client) = (Arc::clone(server), Client(BufReader::new(stream)));
        if clients.len() < CLIENTS_MAX {
            clients.spawn(async move { server.serve(client, access).await });
        } else {
            // A new socket's buffer has room for this.
            let reason = format!("too many connections (at most {CLIENTS_MAX} on each socket)");
            let _ = client.send(&refusal(reason)).await;
        }
    }
}

struct Server {
    machine: Machine,
    /// Locked while the next one is being taken.
    snapshot: Mutex<Option<Snapshot>>,
}

/// A response to [`Request::Status`], shared by all clients that were waiting when it was requested.
struct Snapshot {
    line: Arc<[u8]>,
    requested: Instant,
    next_allowed: Instant,
}

impl Server {
    /// Answers a client's requests, one after the other.
    async fn serve(&self, mut client: Client, access: Access) -> io::Result<()> {
        loop {
            let line = client.receive().await?;
            if line.len() > LINE_MAX {
                let reason = format!("the line is too long (expected at most {LINE_MAX} bytes)");
                return client.send(&refusal(reason)).await;
            }
            let response = match Command::decode(&line) {
                Ok(Command::Watch) => return self.watch(client).await,
                Ok(Command::Request(Request::Status)) => self.status().await,
                Ok(Command::Request(request)) if access == Access::Full || request.is_read_only() => {
                    self.ask(request).await
                }
                Ok(Command::Request(_)) => refusal(
                    "permission denied: this socket is read-only, and only root may \
                    change the cluster, so use `sudo`"
                        .into(),
                ),
                Err(reason) => refusal(reason),
            };
            client.send(&response).await?;
            if access == Access::ReadOnly {
                sleep(PAUSE).await;
            }
        }
    }

    /// Sends the status whenever it differs from the last one sent, and now and then as a sign of life.
    async fn watch(&self, mut client: Client) -> io::Result<()> {
        let mut changes = self.machine.changes.clone();
        let (mut sent, mut due) = (None, Instant::now());
        loop {
            changes.mark_unchanged();
            let status = self.status().await;
            if sent.as_ref() != Some(&status) || Instant::now() >= due {
                client.send(&status).await?;
                (sent, due) = (Some(status), Instant::now() + WATCH_INTERVAL_MAX);
            }
            sleep(WATCH_INTERVAL_MIN).await;
            tokio::select! {
                changed = changes.changed() => changed.map_err(io::Error::other)?,
                () = sleep_until(due) => {}
                error = client.closed() => return Err(error),
            }
        }
    }

    /// A status that is no older than this call. Snapshots take at most half of the machine's time, however many
    /// clients ask.
    async fn status(&self) -> Arc<[u8]> {
        let called = Instant::now();
        let mut snapshot = self.snapshot.lock().await;
        match &*snapshot {
            Some(last) if last.requested > called => return Arc::clone(&last.line),
            Some(last) if last.next_allowed > called => sleep_until(last.next_allowed).await,
            _ => {}
        }
        let requested = Instant::now();
        let line = self.ask(Request::Status).await;
        let next_allowed = Instant::now() + requested.elapsed().clamp(PAUSE, WATCH_INTERVAL_MIN);
        *snapshot = Some(Snapshot { line: Arc::clone(&line), requested, next_allowed });
        line
    }

    async fn ask(&self, request: Request) -> Arc<[u8]> {
        let (reply, response) = oneshot::channel();
        let limit = if request.is_reload() { RELOAD_TIMEOUT } else { RESPONSE_TIMEOUT };
        let _ = self.machine.requests.send((request, reply));
        match timeout(limit, response).await {
            Ok(Ok(response)) => encode(&response).into(),
            Ok(Err(_)) => refusal("the daemon is exiting".into()),
            Err(_) => refusal(format!("no result after {} s: it may still take effect", limit.as_secs())),
        }
    }
}

fn refusal(reason: String) -> Arc<[u8]> {
    encode(&Response::Refused { reason }).into()
}

/// One connection.
struct Client(BufReader<UnixStream>);

impl Client {
    /// The next line, cut off one byte after [`LINE_MAX`]. The last one needs no newline.
    async fn receive(&mut self) -> io::Result<Vec<u8>> {
        let (mut line, mut limited) = (Vec::new(), (&mut self.0).take(LINE_MAX as u64 + 1));
        match timeout(IDLE_TIMEOUT, limited.read_until(b'\n', &mut line)).await?? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(line),
        }
    }

    async fn send(&mut self, line: &[u8]) -> io::Result<()> {
        timeout(WRITE_TIMEOUT, self.0.write_all(line)).await?
    }

    /// Returns when the client has closed the connection. One that has only shut down its sending side still reads.
    async fn closed(&mut self) -> io::Error {
        let _ = self.0.fill_buf().await;
        // Writing nothing fails only if the other end can no longer read.
        match self.0.get_ref().try_write(&[]) {
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => error,
            _ => std::future::pending().await,
        }
    }
}
