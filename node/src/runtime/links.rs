//! The machine's connections by number: opened, accepted, read, written, closed.
//!
//! Each link has a task that reads and writes. What it reads goes to the driver through a short
//! queue, so that a peer that floods us is slowed down by its own stream; what it is to write
//! waits in a queue with a limit in bytes, beyond which the link is given up: a peer that does
//! not read costs us that much and no more.

use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use standin_core::machine::{Endpoint, How, LinkId, PortId, Why};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::sync::{mpsc, watch};
use tokio::task::{AbortHandle, spawn_local};

use crate::runtime::streams::fd_limit::{Caller, LogLimiter};
use crate::runtime::streams::{
    Connected as _, Cut as _, Grip, Handshake, Here, LINGER, Sockets as _, Stream, why,
};

/// Bytes that may wait to be written to one peer.
pub const QUEUED_MAX: usize = 64 * 1024 * 1024;
/// Bytes that may wait to be written to all peers together, once one of them is slow: then
/// links with a queue longer than `SLOW` are closed.
pub const QUEUED_TOTAL_MAX: usize = 2 * QUEUED_MAX;
/// Bytes that may wait in any case.
const SLOW: usize = 1024 * 1024;
/// Pieces read and not yet taken by the driver, of all links.
const EVENTS_MAX: usize = 64;
/// The largest piece.
const PIECE: usize = 64 * 1024;
/// How long nothing is accepted after the kernel could not give us another socket.
const ACCEPT_AGAIN: Duration = Duration::from_millis(200);

/// Time limit for a TLS handshake on an incoming connection.
const HANDSHAKE: Duration = Duration::from_secs(10);
/// Handshakes at a time on one port; each costs some tens of kilobytes. With more, the oldest is closed: a node's takes
/// milliseconds, so silent connections keep no node out.
const HANDSHAKES_MAX: usize = 512;

/// What a link's or a port's task tells the driver.
#[derive(Debug)]
pub enum LinkEvent {
    /// A dialled link is up.
    Opened(LinkId, Stream),
    /// A connection to a port was accepted.
    Accepted(PortId, Stream, Endpoint),
    /// The next bytes.
    Bytes(LinkId, Vec<u8>),
    /// All that was queued is written.
    Drained(LinkId),
    /// The link has ended.
    Closed(LinkId, Why),
}

/// Bytes to be written.
type Outgoing = mpsc::UnboundedSender<Vec<u8>>;

#[derive(Debug)]
struct Link {
    task: AbortHandle,
    /// None while it is dialled, and once it is closed in order.
    outgoing: Option<Outgoing>,
    queued: Arc<AtomicUsize>,
    /// Cuts the stream off when it is to be given up at once.
    grip: Option<Grip>,
    /// Dropping this tells the task that the link is closed, even while it waits for a peer that does not read.
    _open: watch::Sender<()>,
}

impl Link {
    /// Ends the task, and resets the connection.
    fn abort(&self) {
        reset_when_dropped(self.grip.as_ref());
        self.task.abort();
    }
}

fn reset_when_dropped(grip: Option<&Grip>) {
    if let Some(grip) = grip {
        grip.abort_when_dropped();
    }
}

/// All links and ports of one machine.
#[derive(Debug)]
pub struct Links {
    links: BTreeMap<LinkId, Link>,
    ports: BTreeMap<PortId, AbortHandle>,
    tell: mpsc::Sender<LinkEvent>,
    accepted: u64,
    rejected: Rc<LogLimiter>,
    /// Failed TLS handshakes.
    tls_failures: Rc<LogLimiter>,
}

impl Links {
    /// None yet, and where to hear of them.
    #[must_use]
    pub fn new() -> (Self, mpsc::Receiver<LinkEvent>) {
        let (tell, heard) = mpsc::channel(EVENTS_MAX);
        let (links, ports) = (BTreeMap::new(), BTreeMap::new());
        let (rejected, tls_failures) = (Rc::default(), Rc::default());
        (Self { links, ports, tell, accepted: 0, rejected, tls_failures }, heard)
    }

    /// Opens a port, which speaks TLS if it is given. Callers are rejected while the free descriptors
    /// are reserved for others.
    ///
    /// # Errors
    /// As [`Why`] says; [`Why::InUse`] for a unix socket on which a program answers.
    pub fn listen(
        &mut self,
        port: PortId,
        on: &Endpoint,
        caller: Caller,
        tls: Option<Handshake>,
    ) -> Result<Endpoint, Why> {
        let (mut listener, at) = Here::listen(on)?;
        let tell = self.tell.clone();
        let (rejected, tls_failures) = (Rc::clone(&self.rejected), Rc::clone(&self.tls_failures));
        let task = spawn_local(async move {
            let failed = LogLimiter::default();
            let mut handshakes: VecDeque<AbortHandle> = VecDeque::new();
            loop {
                match (Here::accept(&mut listener).await, &tls) {
                    (Err(error), _) => accept_failed(&error, &failed).await,
                    (Ok((stream, _)), _) if stream.is_crowded(caller) => {
                        if let Some(closed) = rejected.count() {
                            tracing::warn!(closed, "too many open files: new connections are closed at once");
                        }
                    }
                    (Ok((stream, from)), Some(tls)) => {
                        make_room(&mut handshakes, &rejected);
                        let (tell, failures) = (tell.clone(), Rc::clone(&tls_failures));
                        handshakes.push_back(
                            spawn_local(accept_tls(port, stream, from, tell, failures, tls.clone()))
                                .abort_handle(),
                        );
                    }
                    (Ok((stream, from)), None) => {
                        if tell.send(LinkEvent::Accepted(port, stream, from)).await.is_err() {
                            return;
                        }
                    }
                }
            }
        });
        if let Some(before) = self.ports.insert(port, task.abort_handle()) {
            before.abort();
        }
        Ok(at)
    }

    /// Closes a port.
    pub fn unlisten(&mut self, port: PortId) {
        if let Some(task) = self.ports.remove(&port) {
            task.abort();
        }
    }

    /// Opens a link, which speaks TLS if it is given. [`LinkEvent::Opened`] or [`LinkEvent::Closed`] follows.
    pub fn dial(&mut self, link: LinkId, from: Option<IpAddr>, to: SocketAddr, tls: Option<Handshake>) {
        let (tell, tls_failures) = (self.tell.clone(), Rc::clone(&self.tls_failures));
        let task = spawn_local(async move {
            let heard = match dial(from, to, tls, &tls_failures).await {
                Ok(stream) => LinkEvent::Opened(link, stream),
                Err(error) => LinkEvent::Closed(link, why(&error)),
            };
            let _ = tell.send(heard).await;
        });
        let queued = Arc::new(AtomicUsize::new(0));
        self.links.insert(
            link,
            Link {
                task: task.abort_handle(),
                outgoing: None,
                queued,
                grip: None,
                _open: watch::channel(()).0,
            },
        );
    }

    /// A number for an accepted stream, which is read and written from now on. A peer that is silent
    /// for as long as `patience` is probed, and closed after as long again.
    pub fn accept(&mut self, stream: Stream, patience: Option<Duration>) -> LinkId {
        let link = LinkId(self.accepted * 2 + 1);
        self.accepted += 1;
        self.run(link, stream, patience);
        link
    }

    /// A dialled link is up: it is read and written from now on. False if it was given up before.
    pub fn opened(&mut self, link: LinkId, stream: Stream) -> bool {
        let wanted = self.links.contains_key(&link);
        if wanted {
            self.run(link, stream, None);
        }
        wanted
    }

    fn run(&mut self, link: LinkId, stream: Stream, patience: Option<Duration>) {
        let (outgoing, wanted) = mpsc::unbounded_channel();
        let queued = Arc::new(AtomicUsize::new(0));
        let grip = stream.settle(patience);
        let own_grip = grip.clone();
        let (open, closed) = watch::channel(());
        let (tell, waiting, tls_failures) =
            (self.tell.clone(), Arc::clone(&queued), Rc::clone(&self.tls_failures));
        let task = spawn_local(async move {
            let (from, to) = tokio::io::split(stream);
            let mut writing = pin!(write(link, to, wanted, closed, &waiting, &tell));
            let why = tokio::select! {
                why = read(link, from, &tell, &tls_failures) => why,
                end = &mut writing => {
                    match end {
                        WriteEnd::Complete => {}
                        WriteEnd::Stalled => reset_when_dropped(own_grip.as_ref()),
                        WriteEnd::Failed(why) => drop(tell.send(LinkEvent::Closed(link, why)).await),
                    }
                    return;
                }
            };
            if tell.send(LinkEvent::Closed(link, why)).await.is_ok() && why == Why::Eof {
                // They may only have said their last word: what was heard before it is answered.
                // `ended` closes the queue behind the answers.
                if !matches!(tokio::time::timeout(LINGER, writing).await, Ok(WriteEnd::Complete)) {
                    reset_when_dropped(own_grip.as_ref());
                }
            }
        });
        self.links.insert(
            link,
            Link { task: task.abort_handle(), outgoing: Some(outgoing), queued, grip, _open: open },
        );
    }

    /// Queues bytes. The link is given up, and false returned, if too many wait already.
    pub fn send(&mut self, link: LinkId, bytes: Vec<u8>) -> bool {
        let Some(held) = self.links.get(&link) else { return true };
        let Some(outgoing) = &held.outgoing else { return true };
        // What a buffer costs, not what is in it.
        let waits = held.queued.fetch_add(bytes.capacity(), Ordering::Relaxed) + bytes.capacity();
        let all = || self.links.values().map(|link| link.queued.load(Ordering::Relaxed)).sum::<usize>();
        if waits > QUEUED_MAX || waits > SLOW && all() > QUEUED_TOTAL_MAX {
            self.close(link, How::Abort);
            spawn_local(give_memory_back());
            return false;
        }
        // A task that has ended says so itself.
        let _ = outgoing.send(bytes);
        true
    }

    /// Gives a link up: nothing of it is heard any more.
    pub fn close(&mut self, link: LinkId, how: How) {
        let Some(mut held) = self.links.remove(&link) else { return };
        match how {
            // The task writes what is queued and ends.
            How::Orderly if held.outgoing.is_some() => drop(held.outgoing.take()),
            How::Orderly | How::Abort => held.abort(),
        }
    }

    /// Whether a link is known still.
    #[must_use]
    pub fn has(&self, link: LinkId) -> bool {
        self.links.contains_key(&link)
    }

    /// A link has ended. What was queued for a peer that may still read is written, unless its
    /// queue exceeds the limit: closed links are not in the total.
    pub fn ended(&mut self, link: LinkId) {
        let Some(held) = self.links.remove(&link) else { return };
        if held.queued.load(Ordering::Relaxed) > SLOW {
            held.abort();
        }
    }

    /// Gives everything up, in order: what is queued is still written.
    pub fn close_all(&mut self) {
        for (_, port) in std::mem::take(&mut self.ports) {
            port.abort();
        }
        for link in self.links.keys().copied().collect::<Vec<_>>() {
            self.close(link, How::Orderly);
        }
    }
}

impl Drop for Links {
    fn drop(&mut self) {
        self.close_all();
    }
}

/// A long queue has gone, or is about to: its room goes back to the system. The allocator would
/// keep it, since many small buffers leave holes.
async fn give_memory_back() {
    tokio::time::sleep(Duration::from_millis(100)).await;
    #[cfg(target_env = "gnu")]
    // SAFETY: it may be called at any time, by any thread; it only gives free pages back.
    unsafe {
        nix::libc::malloc_trim(0);
    }
}

/// Sees to it that another handshake may begin.
fn make_room(handshakes: &mut VecDeque<AbortHandle>, rejected: &LogLimiter) {
    handshakes.retain(|handshake| !handshake.is_finished());
    if handshakes.len() >= HANDSHAKES_MAX
        && let Some(oldest) = handshakes.pop_front()
    {
        oldest.abort();
        if let Some(closed) = rejected.count() {
            tracing::warn!(closed, "too many TLS handshakes at once: the oldest is closed");
        }
    }
}

/// Completes the TLS handshake of an incoming connection.
async fn accept_tls(
    port: PortId,
    stream: Stream,
    from: Endpoint,
    tell: mpsc::Sender<LinkEvent>,
    tls_failures: Rc<LogLimiter>,
    tls: Handshake,
) {
    let secured = tokio::time::timeout(HANDSHAKE, Here::secure(stream, &tls)).await;
    match secured.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
        Ok(stream) => drop(tell.send(LinkEvent::Accepted(port, stream, from)).await),
        Err(error) => {
            // A node without the cluster's key is named elsewhere.
            if error.kind() != io::ErrorKind::ConnectionRefused
                && let (Some(times), Endpoint::Tcp(from)) = (tls_failures.count(), from)
            {
                tracing::warn!(times, "TLS handshake failed with {from}, an incoming connection: {error}");
            }
        }
    }
}

async fn dial(
    from: Option<IpAddr>,
    to: SocketAddr,
    tls: Option<Handshake>,
    tls_failures: &LogLimiter,
) -> io::Result<Stream> {
    let stream = Here::dial(from, to).await?;
    let Some(tls) = tls else { return Ok(stream) };
    let secured = Here::secure(stream, &tls).await;
    if let Err(error) = &secured
        && error.kind() != io::ErrorKind::ConnectionRefused
        && let Some(times) = tls_failures.count()
    {
        tracing::warn!(times, "TLS handshake failed with {to}, an outgoing connection: {error}");
    }
    secured
}

async fn accept_failed(error: &io::Error, failed: &LogLimiter) {
    if let Some(times) = failed.count() {
        tracing::warn!(%error, times, "cannot accept a connection");
    }
    tokio::time::sleep(ACCEPT_AGAIN).await;
}

async fn read(
    link: LinkId,
    mut from: impl AsyncRead + Unpin,
    tell: &mpsc::Sender<LinkEvent>,
    tls_failures: &LogLimiter,
) -> Why {
    let mut buffer = Vec::new();
    loop {
        buffer.reserve(4096);
        // Grows only while whole pieces come.
        match from.read_buf(&mut buffer).await {
            Ok(0) => return Why::Eof,
            Ok(_) => {}
            Err(error) => {
                // TLS: the peer may refuse our certificate after its own part of the handshake.
                if error.kind() == io::ErrorKind::InvalidData
                    && let Some(times) = tls_failures.count()
                {
                    tracing::warn!(times, link = link.0, "TLS connection failed: {error}");
                }
                return why(&error);
            }
        }
        let next = Vec::with_capacity(if buffer.len() == buffer.capacity() { PIECE } else { 4096 });
        if tell.send(LinkEvent::Bytes(link, std::mem::replace(&mut buffer, next))).await.is_err() {
            return Why::System;
        }
    }
}

/// Why nothing more is written to a link.
enum WriteEnd {
    /// The link is closed, and the kernel has all that was queued.
    Complete,
    /// The link is closed, and the peer has not read for [`LINGER`].
    Stalled,
    Failed(Why),
}

async fn write(
    link: LinkId,
    mut to: impl AsyncWrite + Unpin,
    mut wanted: mpsc::UnboundedReceiver<Vec<u8>>,
    mut closed: watch::Receiver<()>,
    queued: &AtomicUsize,
    tell: &mpsc::Sender<LinkEvent>,
) -> WriteEnd {
    let mut held_back = false;
    while let Some(bytes) = wanted.recv().await {
        let all = async {
            to.write_all(&bytes).await?;
            to.flush().await
        };
        let stalled = async {
            let _ = closed.changed().await;
            tokio::time::sleep(LINGER).await;
        };
        let written = tokio::select! {
            biased;
            written = all => written,
            () = stalled => return WriteEnd::Stalled,
        };
        if let Err(error) = written {
            return WriteEnd::Failed(why(&error));
        }
        let left = queued.fetch_sub(bytes.capacity(), Ordering::Relaxed) - bytes.capacity();
        held_back |= left > PIECE;
        if held_back && left == 0 {
            held_back = false;
            let _ = tell.send(LinkEvent::Drained(link)).await;
        }
    }
    // TLS has a last record to write.
    tokio::time::timeout(LINGER, to.shutdown()).await.map_or(WriteEnd::Stalled, |_| WriteEnd::Complete)
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::io::{Read as _, Write as _};
    use std::net::{Shutdown, TcpStream};

    use super::*;

    /// A peer that says `text` and then no more, heard only after all of that has come; `answer` is
    /// what it gets then. What the peer reads.
    async fn half_closed(text: &[u8], answer: &[u8]) -> Vec<u8> {
        let (mut links, mut heard) = Links::new();
        let on = Endpoint::Tcp(([127, 0, 0, 1], 0).into());
        let Endpoint::Tcp(at) = links.listen(PortId(1), &on, Caller::Client, None).unwrap() else {
            unreachable!("TCP")
        };
        let mut peer = TcpStream::connect(at).unwrap();
        peer.set_read_timeout(Some(Duration::from_secs(5))).unwrap();
        peer.write_all(text).unwrap();
        peer.shutdown(Shutdown::Write).unwrap();
        let Some(LinkEvent::Accepted(_, stream, _)) = heard.recv().await else { panic!("a connection") };
        let link = links.accept(stream, None);
        // The driver is late: the link's task has seen the end by then.
        tokio::time::sleep(Duration::from_millis(50)).await;
        assert!(
            matches!(heard.recv().await, Some(LinkEvent::Bytes(of, bytes)) if of == link && bytes == text)
        );
        assert!(links.send(link, answer.to_vec()));
        assert!(matches!(heard.recv().await, Some(LinkEvent::Closed(of, Why::Eof)) if of == link));
        links.ended(link);
        assert!(!links.has(link));
        let read = tokio::task::spawn_blocking(move || {
            let mut all = Vec::new();
            let _ = peer.read_to_end(&mut all);
            all
        });
        read.await.unwrap()
    }

    #[tokio::test(flavor = "local")]
    async fn a_peer_that_closed_its_half_still_gets_its_answers() {
        assert_eq!(half_closed(b"PING\r\n", b"+PONG\r\n").await, b"+PONG\r\n");
    }

    #[tokio::test(flavor = "local")]
    async fn a_link_that_ends_with_a_long_queue_is_reset() {
        let (mut links, mut heard) = Links::new();
        let on = Endpoint::Tcp(([127, 0, 0, 1], 0).into());
        let Ok(Endpoint::Tcp(at)) = links.listen(PortId(1), &on, Caller::Client, None) else { panic!("TCP") };
        let mut peer = TcpStream::connect(at).unwrap();
        let Some(LinkEvent::Accepted(_, stream, _)) = heard.recv().await else { panic!("a connection") };
        let link = links.accept(stream, None);
        links.send(link, vec![0; 32 * SLOW]);
        tokio::task::yield_now().await;

        links.ended(link);

        let read = tokio::task::spawn_blocking(move || peer.read_to_end(&mut Vec::new()));
        assert_eq!(read.await.unwrap().unwrap_err().kind(), io::ErrorKind::ConnectionReset);
    }

    #[tokio::test(flavor = "local")]
    async fn a_closed_link_keeps_no_long_queue() {
        assert!(half_closed(b"much", &vec![0; 64 * SLOW]).await.len() < 64 * SLOW);
    }
}
