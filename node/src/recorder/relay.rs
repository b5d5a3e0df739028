//! Serves this node's recordings to other nodes, and relays the requests of `standin incident` to them. Messages about the
//! shared history arrive here too, and are passed on.
//!
//! Messages between nodes travel on their usual streams, so the cluster key covers them. On the socket, a client first
//! sends the node's address as text. That and each message has a little-endian `u32` length before it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io;
use std::net::IpAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use nix::unistd::geteuid;
use standin_cluster::Order;
use standin_recording::collection::{CHUNK, Message, Query};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;
use tokio::sync::mpsc::{Sender, channel};
use tokio::task::{spawn_blocking, spawn_local};
use tokio::time::{sleep, timeout};

use super::archive::Archive;
use crate::os::daemon::remove_at_exit;
use crate::runtime::streams::socket_file::SocketFile;

/// The socket's name in the run directory.
pub(crate) const SOCKET: &str = "recorder.socket";

/// The most answers that are being read or fetched at a time.
const ANSWERS_MAX: usize = 4;
/// An answer that has not been fetched after this time is dropped, and a silent client too.
const TIMEOUT: Duration = Duration::from_secs(120);
const REQUEST_MAX: usize = 256;
/// The pause before each request, which keeps a collection from occupying any node's heartbeat thread.
const PAUSE: Duration = Duration::from_millis(1);

/// The time of day in microseconds since 1970.
pub(crate) fn unix_now() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_micros() as i64)
}

/// By requester and id; none while it is being read.
type Answers = BTreeMap<(IpAddr, u64), Option<Vec<u8>>>;

/// Both ends of a collection.
pub(crate) struct Relay {
    own: IpAddr,
    socket: PathBuf,
    order: Box<dyn Fn(Order)>,
    history: Box<dyn Fn(IpAddr, Vec<u8>)>,
    ring: RefCell<Option<Arc<File>>>,
    answers: RefCell<Answers>,
    /// The clients of the socket, each with the node that it asks.
    clients: RefCell<Vec<(IpAddr, Sender<Vec<u8>>)>>,
}

impl Relay {
    /// Listens in the run directory. If it cannot, only other nodes can collect. `history` gets the messages about that.
    pub(crate) fn open(
        run: &Path,
        own: IpAddr,
        order: impl Fn(Order) + 'static,
        history: impl Fn(IpAddr, Vec<u8>) + 'static,
    ) -> Rc<Self> {
        let (socket, (ring, answers, clients)) = (run.join(SOCKET), Default::default());
        let relay = Rc::new(Self {
            own,
            socket,
            order: Box::new(order),
            history: Box::new(history),
            ring,
            answers,
            clients,
        });
        let _ = fs::remove_file(&relay.socket);
        let private =
            |listener| fs::set_permissions(&relay.socket, Permissions::from_mode(0o600)).map(|()| listener);
        match SocketFile::open(&relay.socket).and_then(private) {
            Ok(listener) => drop(spawn_local(Rc::clone(&relay).listen(listener))),
            Err(error) => tracing::warn!(
                "{}: {error}: {} cannot ask other nodes",
                relay.socket.display(),
                crate::os::instance::command("incident")
            ),
        }
        relay
    }

    /// The ring that answers come from, besides the disk.
    pub(crate) fn set_ring(&self, ring: Option<Arc<File>>) {
        self.ring.replace(ring);
    }

    /// The daemon exits.
    pub(crate) fn close(&self) {
        remove_at_exit([self.socket.clone()]);
    }

    /// Takes a message of a node, which may be this one.
    pub(crate) fn received(self: &Rc<Self>, from: IpAddr, bytes: Vec<u8>) {
        match Message::decode(&bytes) {
            Some(Message::Ask { id, query, offset }) => self.answer((from, id), query, offset),
            Some(Message::HistoryPart { .. } | Message::HistoryNext { .. }) if bytes.len() < 2 * CHUNK => {
                (self.history)(from, bytes);
            }
            Some(_) if bytes.len() < 2 * CHUNK => {
                let clients = self.clients.borrow();
                clients
                    .iter()
                    .filter(|(node, _)| *node == from)
                    .for_each(|(_, client)| _ = client.try_send(bytes.clone()));
            }
            Some(_) | None => {}
        }
    }

    fn send(self: &Rc<Self>, to: IpAddr, bytes: Vec<u8>) {
        if to == self.own { self.received(to, bytes) } else { (self.order)(Order::Relay { to, bytes }) }
    }

    fn answer(self: &Rc<Self>, key @ (to, id): (IpAddr, u64), query: Query, offset: u64) {
        let mut answers = self.answers.borrow_mut();
        let count = answers.len();
        let reply = match answers.get(&key) {
            Some(None) => return,
            Some(Some(all)) => {
                let rest =
                    usize::try_from(offset).ok().and_then(|offset| all.get(offset..)).unwrap_or_default();
                let chunk =
                    Message::Chunk { id, total: all.len() as u64, bytes: &rest[..rest.len().min(CHUNK)] }
                        .encode();
                if rest.len() <= CHUNK {
                    discard(answers.remove(&key));
                }
                chunk
            }
            None if offset > 0 => {
                Message::Refused { id, why: "the transfer has expired, or its daemon has restarted" }.encode()
            }
            None if count >= ANSWERS_MAX => {
                Message::Refused { id, why: "it is busy with other requests" }.encode()
            }
            None => {
                answers.insert(key, None);
                spawn_local(Rc::clone(self).prepare(key, query));
                Message::Working { id, now: unix_now() }.encode()
            }
        };
        drop(answers);
        self.send(to, reply);
    }

    async fn prepare(self: Rc<Self>, key: (IpAddr, u64), query: Query) {
        let archive = Archive::of_this_host(self.ring.borrow().clone());
        let answer = spawn_blocking(move || archive.answer(query)).await.unwrap_or_default();
        self.answers.borrow_mut().insert(key, Some(answer));
        self.answer(key, query, 0);
        sleep(TIMEOUT).await;
        discard(self.answers.borrow_mut().remove(&key));
    }

    async fn listen(self: Rc<Self>, mut listener: SocketFile) {
        loop {
            let Ok(stream) = listener.accept().await else {
                sleep(Duration::from_secs(1)).await;
                continue;
            };
            // The socket's mode is set a moment after it exists.
            if stream.peer_cred().is_ok_and(|peer| [0, geteuid().as_raw()].contains(&peer.uid())) {
                spawn_local(Rc::clone(&self).serve(stream));
            }
        }
    }

    async fn serve(self: Rc<Self>, mut stream: UnixStream) -> io::Result<()> {
        let (mut from, mut to) = stream.split();
        let node: IpAddr =
            String::from_utf8_lossy(&read_request(&mut from).await?).parse().map_err(io::Error::other)?;
        let (sender, mut replies) = channel(32);
        self.clients.borrow_mut().retain(|(_, client)| !client.is_closed());
        self.clients.borrow_mut().push((node, sender));
        let requests = async {
            while let Ok(request) = read_request(&mut from).await {
                sleep(PAUSE).await;
                self.send(node, request);
            }
        };
        let answers = async {
            while let Some(reply) = replies.recv().await {
                to.write_all(&[&(reply.len() as u32).to_le_bytes()[..], &reply].concat()).await?;
            }
            Ok(())
        };
        tokio::select! {
            () = requests => Ok(()),
            result = answers => result,
        }
    }
}

/// Frees an answer on another thread: it may have megabytes.
fn discard(answer: Option<Option<Vec<u8>>>) {
    if let Some(Some(bytes)) = answer {
        spawn_blocking(move || drop(bytes));
    }
}

async fn read_request(from: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let length = timeout(TIMEOUT, from.read_u32_le()).await?? as usize;
    if length > REQUEST_MAX {
        return Err(io::ErrorKind::InvalidData.into());
    }
    let mut bytes = vec![0; length];
    timeout(TIMEOUT, from.read_exact(&mut bytes)).await??;
    Ok(bytes)
}
