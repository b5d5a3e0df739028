//! Streams between nodes that share a key: the Noise protocol (`NNpsk0`) through a socket, which proves the key to both
//! ends and has new keys for each connection.
//!
//! The end that dials begins with a Noise message for each key that it has. The other goes on with the first that it knows,
//! and is sure of the other end once it has read an empty frame. The addresses of both ends are part of it, so a connection
//! that is led elsewhere fails. Then each frame is a u16, big-endian, and so many bytes.

use std::cell::RefCell;
use std::fmt;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker, ready};

use snow::resolvers::{DefaultResolver, FallbackResolver, RingResolver};
use snow::{Builder, HandshakeState, TransportState};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, ReadBuf};

use super::kernel::Plain;
use super::tls::Stream;
use crate::runtime::cluster_key::{ClusterKey, KEYS_MAX, Key, Keys, Label};

const PATTERN: &str = "Noise_NNpsk0_25519_ChaChaPoly_SHA256";
/// As the length of a packet it is refused by nodes that know no keys.
const HELLO: [u8; 4] = [0xff, 0xff, 0xff, b'K'];
/// An ephemeral key and a tag: either message of the handshake.
const MESSAGE: usize = 48;
const TAG: usize = 16;
/// The answer to a hello whose keys are all unknown.
const UNKNOWN: u8 = 0xff;
/// The most that is encrypted at a time.
const PART: usize = 16 * 1024;

/// Which end we are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// The end that was dialled.
    Accepts,
    /// The end that dials.
    Dials,
}

/// A connection with another node.
#[derive(Debug)]
pub struct NodeStream {
    pub(super) plain: Plain,
    keys: ClusterKey,
    reader: Rc<RefCell<Waker>>,
    /// The key that it began with.
    label: Label,
    cipher: Cipher,
}

struct Cipher {
    noise: TransportState,
    /// Encrypted, and not read yet.
    received: Vec<u8>,
    /// Of the last frame, what was not asked for yet.
    opened: Vec<u8>,
    taken: usize,
    /// Encrypted, and how much of it has been sent.
    sealed: Vec<u8>,
    sent: usize,
}

impl fmt::Debug for Cipher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Cipher")
    }
}

fn refused(what: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionRefused, what)
}

/// Proves the key to the other end, and has it prove it. A unix socket is no node's, and is left as it is.
pub(super) async fn secure(mut plain: Plain, cluster: &ClusterKey, end: End) -> io::Result<Stream> {
    let Some(ends) = plain.ends() else { return Ok(Stream::Plain(plain)) };
    let keys = cluster.get();
    let result = match end {
        End::Accepts => accept(&mut plain, &keys, ends).await,
        End::Dials => dial(&mut plain, &keys, ends).await,
    };
    let (label, cipher) = result.map_err(|error| {
        tracing::debug!("{} has not proved the cluster's key: {error}", ends.1);
        // The log says elsewhere which node lacks the key.
        refused(error)
    })?;
    // Heartbeats take this way where UDP does not pass.
    plain.prioritise();
    Ok(Stream::Node(Box::new(NodeStream {
        plain,
        keys: cluster.clone(),
        reader: cluster.watch(),
        label,
        cipher,
    })))
}

type Secured = (Label, Cipher);

async fn dial(plain: &mut Plain, keys: &Keys, (own, peer): (SocketAddr, SocketAddr)) -> io::Result<Secured> {
    let mut hello = HELLO.to_vec();
    hello.push(keys.all.len() as u8);
    let mut begun = Vec::new();
    for key in &keys.all {
        let mut noise = handshake(key, (own, peer), End::Dials)?;
        let mut message = [0; MESSAGE];
        noise.write_message(&[], &mut message).map_err(refused)?;
        hello.extend(key.label);
        hello.extend(message);
        begun.push((key.label, noise));
    }
    plain.write_all(&hello).await?;
    let chosen = usize::from(plain.read_u8().await?);
    if chosen >= begun.len() {
        return Err(refused("it does not know this node's key"));
    }
    let (label, mut noise) = begun.swap_remove(chosen);
    let mut message = [0; MESSAGE];
    plain.read_exact(&mut message).await?;
    noise.read_message(&message, &mut []).map_err(refused)?;
    let mut cipher = Cipher::new(noise)?;
    cipher.seal(&[])?;
    plain.write_all(&cipher.sealed).await?;
    cipher.sealed.clear();
    Ok((label, cipher))
}

async fn accept(
    plain: &mut Plain,
    keys: &Keys,
    (own, peer): (SocketAddr, SocketAddr),
) -> io::Result<Secured> {
    let mut begin = [0; 5];
    plain.read_exact(&mut begin).await?;
    let count = usize::from(begin[4]);
    if begin[..4] != HELLO || count > KEYS_MAX {
        return Err(refused("it has no key"));
    }
    let mut offers = vec![0; count * (4 + MESSAGE)];
    plain.read_exact(&mut offers).await?;
    let known = offers.as_chunks::<{ 4 + MESSAGE }>().0.iter().enumerate().find_map(|(at, offer)| {
        let (label, message) = offer.split_first_chunk::<4>()?;
        keys.find(*label).map(|(_, key)| (at, key, message))
    });
    let Some((at, key, message)) = known else {
        plain.write_all(&[UNKNOWN]).await?;
        return Err(refused("it has a different key from this node"));
    };
    let mut noise = handshake(key, (peer, own), End::Accepts)?;
    noise.read_message(message, &mut []).map_err(refused)?;
    let mut answer = [at as u8; 1 + MESSAGE];
    noise.write_message(&[], &mut answer[1..]).map_err(refused)?;
    plain.write_all(&answer).await?;
    // What came so far may be a recording; this cannot.
    let mut cipher = Cipher::new(noise)?;
    let mut proof = [0; 2 + TAG];
    plain.read_exact(&mut proof).await?;
    cipher.received.extend(proof);
    match cipher.open_next()? {
        true if cipher.opened.is_empty() => Ok((key.label, cipher)),
        _ => Err(refused("it does not prove its key")),
    }
}

fn handshake(key: &Key, (from, to): (SocketAddr, SocketAddr), end: End) -> io::Result<HandshakeState> {
    let prologue = format!("standin 1 {} {}", from.ip().to_canonical(), to.ip().to_canonical());
    let resolver = FallbackResolver::new(Box::new(RingResolver), Box::new(DefaultResolver));
    let pattern = PATTERN.parse().map_err(refused)?;
    let builder = Builder::with_resolver(pattern, Box::new(resolver));
    let builder = builder.prologue(prologue.as_bytes()).and_then(|builder| builder.psk(0, &key.stream));
    let built = builder.and_then(|builder| match end {
        End::Accepts => builder.build_responder(),
        End::Dials => builder.build_initiator(),
    });
    built.map_err(refused)
}

impl Cipher {
    fn new(noise: HandshakeState) -> io::Result<Self> {
        let noise = noise.into_transport_mode().map_err(refused)?;
        let (received, opened, sealed) = (Vec::new(), Vec::new(), Vec::new());
        Ok(Self { noise, received, opened, taken: 0, sealed, sent: 0 })
    }

    /// Encrypts a part that is short enough, behind what is there.
    fn seal(&mut self, part: &[u8]) -> io::Result<()> {
        let (at, length) = (self.sealed.len(), part.len() + TAG);
        self.sealed.extend((length as u16).to_be_bytes());
        self.sealed.resize(at + 2 + length, 0);
        self.noise.write_message(part, &mut self.sealed[at + 2..]).map(drop).map_err(io::Error::other)
    }

    /// Opens the next frame, if all of it is there.
    fn open_next(&mut self) -> io::Result<bool> {
        let Some((length, rest)) = self.received.split_first_chunk::<2>() else { return Ok(false) };
        let length = usize::from(u16::from_be_bytes(*length));
        let Some(frame) = rest.get(..length) else { return Ok(false) };
        self.opened.resize(length, 0);
        let opened = self.noise.read_message(frame, &mut self.opened);
        let opened = opened.map_err(|error| io::Error::new(io::ErrorKind::ConnectionAborted, error))?;
        self.opened.truncate(opened);
        self.taken = 0;
        self.received.drain(..2 + length);
        Ok(true)
    }

    /// Sends what is encrypted.
    fn poll_send(&mut self, plain: &mut Plain, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.sent < self.sealed.len() {
            match ready!(Pin::new(&mut *plain).poll_write(cx, &self.sealed[self.sent..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                sent => self.sent += sent,
            }
        }
        self.sealed.clear();
        self.sent = 0;
        Poll::Ready(Ok(()))
    }
}

impl NodeStream {
    /// A connection ends with the key that it began with.
    fn check(&self) -> io::Result<()> {
        if self.keys.get().find(self.label).is_some() {
            return Ok(());
        }
        Err(io::Error::new(io::ErrorKind::ConnectionAborted, "its key is no longer accepted"))
    }
}

impl AsyncRead for NodeStream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.check()?;
        this.reader.borrow_mut().clone_from(cx.waker());
        let cipher = &mut this.cipher;
        loop {
            let left = &cipher.opened[cipher.taken..];
            if !left.is_empty() {
                let count = left.len().min(buffer.remaining());
                buffer.put_slice(&left[..count]);
                cipher.taken += count;
                return Poll::Ready(Ok(()));
            }
            if cipher.open_next()? {
                continue;
            }
            let mut space = [0; 8192];
            let mut more = ReadBuf::new(&mut space);
            ready!(Pin::new(&mut this.plain).poll_read(cx, &mut more))?;
            if more.filled().is_empty() {
                return Poll::Ready(Ok(()));
            }
            cipher.received.extend(more.filled());
        }
    }
}

impl AsyncWrite for NodeStream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        this.check()?;
        let cipher = &mut this.cipher;
        ready!(cipher.poll_send(&mut this.plain, cx))?;
        let part = &bytes[..bytes.len().min(PART)];
        cipher.seal(part)?;
        if let Poll::Ready(Err(error)) = cipher.poll_send(&mut this.plain, cx) {
            return Poll::Ready(Err(error));
        }
        Poll::Ready(Ok(part.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.cipher.poll_send(&mut this.plain, cx))?;
        Pin::new(&mut this.plain).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // A socket has nothing of its own to flush.
        ready!(self.as_mut().poll_flush(cx))?;
        Pin::new(&mut self.plain).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use standin_core::machine::Endpoint;
    use tokio::time::sleep;

    use super::super::Sockets as _;
    use super::super::kernel::Kernel;
    use super::*;

    fn cluster(secrets: &[u8]) -> ClusterKey {
        let cluster = ClusterKey::default();
        let all = secrets.iter().map(|secret| Rc::new(Key::new(&[*secret; 32]))).collect();
        cluster.replace(Keys { all, ..Keys::default() });
        cluster
    }

    /// Both ends of a connection between nodes with such keys.
    async fn connect(dials: &ClusterKey, accepts: &ClusterKey) -> io::Result<(Stream, Stream)> {
        let (mut listener, at) = Kernel::listen(&Endpoint::Tcp(([127, 0, 0, 1], 0).into())).unwrap();
        let Endpoint::Tcp(at) = at else { unreachable!("we listen on TCP") };
        let accepts = async {
            let (Stream::Plain(plain), _) = Kernel::accept(&mut listener).await? else {
                unreachable!("a socket")
            };
            secure(plain, accepts, End::Accepts).await
        };
        let dials = async {
            let Stream::Plain(plain) = Kernel::dial(None, at).await? else { unreachable!("a socket") };
            secure(plain, dials, End::Dials).await
        };
        tokio::try_join!(dials, accepts)
    }

    #[tokio::test]
    async fn nodes_talk_by_the_first_key_that_both_know_and_by_no_other() {
        let keys = [cluster(&[1]), cluster(&[2, 1]), cluster(&[3])];
        for (dials, accepts) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            let (mut one, mut other) = connect(&keys[dials], &keys[accepts]).await.unwrap();
            let text: Vec<u8> = (0..100_000_u32).map(|at| at as u8).collect();
            let mut read = vec![0; text.len()];
            let written = async { one.write_all(&text).await.and(one.flush().await) };
            tokio::try_join!(written, other.read_exact(&mut read)).unwrap();
            assert!(read == text, "{dials} to {accepts}");
            other.write_all(b"yes").await.unwrap();
            other.shutdown().await.unwrap();
            let mut answer = Vec::new();
            one.read_to_end(&mut answer).await.unwrap();
            assert_eq!(answer, b"yes");
        }
        assert!(connect(&keys[0], &keys[2]).await.is_err());
        assert!(connect(&keys[2], &keys[1]).await.is_err());
    }

    #[tokio::test]
    async fn a_connection_ends_with_its_key() {
        let (one, other) = (cluster(&[1]), cluster(&[1]));
        let (mut dialled, _accepted) = connect(&one, &other).await.unwrap();
        dialled.write_all(b"here").await.unwrap();
        let (reading, mut byte) = (tokio::task::LocalSet::new(), [0]);
        // A task of its own, which only the change of keys can wake.
        let read = reading.spawn_local(async move { (dialled.read(&mut byte).await, dialled) });
        reading.run_until(sleep(Duration::from_millis(10))).await;
        one.replace(Keys { all: vec![Rc::new(Key::new(&[2; 32]))], ..Keys::default() });
        let ended = reading.run_until(tokio::time::timeout(Duration::from_secs(30), read)).await;
        let (read, mut dialled) = ended.expect("an idle stream ends too").unwrap();
        assert_eq!(read.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
        assert_eq!(dialled.write_all(b"here").await.unwrap_err().kind(), io::ErrorKind::ConnectionAborted);
    }
}
