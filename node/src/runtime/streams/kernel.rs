//! The kernel's sockets: TCP and unix.

use std::cell::Cell;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd as _;
use std::path::Path;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use socket2::{SockRef, TcpKeepalive};
use standin_core::machine::{Endpoint, Why};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpSocket, TcpStream, UnixStream};

use super::fd_limit::{self, Caller};
use super::retransmissions::{Dialled, warn_of_swallowed};
use super::socket_file::SocketFile;
use super::tls::{Handshake, Stream};
use super::{Connected, Cut, LINGER, Sockets, why};
use crate::net::connections::priority::prioritise;

/// Connections the kernel accepts ahead of us.
const BACKLOG: u32 = 1024;

/// The kernel of this host.
#[derive(Debug)]
pub struct Kernel;

/// A connected socket.
#[derive(Debug)]
pub struct Plain {
    _dialled: Option<Dialled>,
    socket: Socket,
    cut: ResetOnDrop,
    /// When it was last asked how its packets arrive.
    asked: Instant,
}

#[derive(Debug)]
enum Socket {
    Tcp(TcpStream),
    Unix(UnixStream),
}

/// What is common to sockets and to what is put around them.
pub(super) trait ReadWrite: AsyncRead + AsyncWrite + Unpin {}

impl<T: AsyncRead + AsyncWrite + Unpin> ReadWrite for T {}

/// Says of a stream how it ends, without a descriptor of its own.
#[derive(Clone, Debug, Default)]
pub struct ResetOnDrop(Rc<Cell<bool>>);

impl Plain {
    /// Our address and the peer's, if it is TCP.
    pub(super) fn ends(&self) -> Option<(SocketAddr, SocketAddr)> {
        let Socket::Tcp(stream) = &self.socket else { return None };
        stream.local_addr().ok().zip(stream.peer_addr().ok())
    }

    /// Has what is sent from now on go ahead of other traffic.
    pub(super) fn prioritise(&self) {
        if let (Socket::Tcp(stream), Some((local, _))) = (&self.socket, self.ends()) {
            prioritise(&SockRef::from(stream), local.ip());
        }
    }

    fn pinned(self: Pin<&mut Self>) -> Pin<&mut dyn ReadWrite> {
        match &mut self.get_mut().socket {
            Socket::Tcp(stream) => Pin::new(stream),
            Socket::Unix(stream) => Pin::new(stream),
        }
    }
}

impl Socket {
    fn into_stream(self, dialled: Option<Dialled>) -> Stream {
        Stream::Plain(Plain {
            _dialled: dialled,
            socket: self,
            cut: ResetOnDrop::default(),
            asked: Instant::now(),
        })
    }
}

impl Drop for Plain {
    fn drop(&mut self) {
        let Socket::Tcp(stream) = &self.socket else { return };
        let socket = SockRef::from(stream);
        let _ = if self.cut.0.get() {
            socket.set_linger(Some(Duration::ZERO))
        } else {
            // Otherwise the kernel keeps the unsent bytes for minutes if the peer does not read.
            socket.set_tcp_user_timeout(Some(LINGER))
        };
    }
}

/// How often a stream that is written to is asked.
const ASKED_EVERY: Duration = Duration::from_secs(1);

/// A listening socket.
#[derive(Debug)]
pub enum Listener {
    /// TCP.
    Tcp(TcpListener),
    /// Unix.
    Unix(SocketFile),
}

impl Sockets for Kernel {
    type Stream = Stream;
    type Listener = Listener;
    type Handshake = Handshake;

    fn listen(on: &Endpoint) -> Result<(Listener, Endpoint), Why> {
        match on {
            Endpoint::Tcp(address) => {
                let listener = listen_tcp(*address).map_err(|error| why(&error))?;
                let at = listener.local_addr().unwrap_or(*address);
                Ok((Listener::Tcp(listener), Endpoint::Tcp(at)))
            }
            Endpoint::Unix(path) => {
                let listener = SocketFile::open(Path::new(path.as_ref())).map_err(|error| why(&error))?;
                Ok((Listener::Unix(listener), on.clone()))
            }
        }
    }

    async fn accept(listener: &mut Listener) -> io::Result<(Stream, Endpoint)> {
        Ok(match listener {
            Listener::Tcp(listener) => {
                let (stream, from) = listener.accept().await?;
                (Socket::Tcp(stream).into_stream(None), endpoint(from))
            }
            Listener::Unix(listener) => {
                let stream = listener.accept().await?;
                (Socket::Unix(stream).into_stream(None), Endpoint::Unix("".into()))
            }
        })
    }

    async fn dial(from: Option<IpAddr>, to: SocketAddr) -> io::Result<Stream> {
        let socket = tcp_socket(to.ip())?;
        if let Some(from) = from {
            socket.bind(SocketAddr::new(from, 0))?;
        }
        let stream = socket.connect(to).await?;
        let dialled = Dialled::new(stream.as_raw_fd(), to);
        Ok(Socket::Tcp(stream).into_stream(Some(dialled)))
    }

    async fn secure(stream: Stream, tls: &Handshake) -> io::Result<Stream> {
        tls.secure(stream).await
    }
}

/// A listener on `::` also accepts IPv4 connections, whose addresses the kernel reports as `::ffff:…`. Machines see them as IPv4.
fn endpoint(mut address: SocketAddr) -> Endpoint {
    address.set_ip(address.ip().to_canonical());
    Endpoint::Tcp(address)
}

fn tcp_socket(for_address: IpAddr) -> io::Result<TcpSocket> {
    if for_address.is_ipv4() { TcpSocket::new_v4() } else { TcpSocket::new_v6() }
}

fn listen_tcp(on: SocketAddr) -> io::Result<TcpListener> {
    let socket = tcp_socket(on.ip())?;
    socket.set_reuseaddr(true)?;
    socket.bind(on)?;
    socket.listen(BACKLOG)
}

impl Connected for Plain {
    type Grip = ResetOnDrop;

    fn local(&self) -> Endpoint {
        match &self.socket {
            Socket::Tcp(stream) => stream.local_addr().map_or_else(|_| Endpoint::Unix("".into()), endpoint),
            Socket::Unix(stream) => {
                let address = stream.local_addr().ok();
                let path = address.as_ref().and_then(|address| address.as_pathname()?.to_str());
                Endpoint::Unix(path.unwrap_or_default().into())
            }
        }
    }

    fn peer_pid(&self) -> Option<u32> {
        let Socket::Unix(stream) = &self.socket else { return None };
        stream.peer_cred().ok()?.pid()?.try_into().ok()
    }

    fn is_crowded(&self, caller: Caller) -> bool {
        let descriptor = match &self.socket {
            Socket::Tcp(stream) => stream.as_raw_fd(),
            Socket::Unix(stream) => stream.as_raw_fd(),
        };
        fd_limit::is_crowded(descriptor, caller)
    }

    fn settle(&self, patience: Option<Duration>) -> Option<ResetOnDrop> {
        let Self { socket: Socket::Tcp(stream), cut, .. } = self else { return None };
        let _ = stream.set_nodelay(true);
        let _ = SockRef::from(stream).set_tcp_keepalive(&probing(patience));
        Some(cut.clone())
    }
}

impl Connected for Stream {
    type Grip = ResetOnDrop;

    fn local(&self) -> Endpoint {
        self.plain().local()
    }

    fn peer_pid(&self) -> Option<u32> {
        self.plain().peer_pid()
    }

    fn is_crowded(&self, caller: Caller) -> bool {
        self.plain().is_crowded(caller)
    }

    fn settle(&self, patience: Option<Duration>) -> Option<ResetOnDrop> {
        self.plain().settle(patience)
    }
}

impl From<Plain> for Stream {
    fn from(plain: Plain) -> Self {
        Self::Plain(plain)
    }
}

/// Times a silent peer is asked whether it is there.
const PROBES: u32 = 3;

/// When a silent peer is asked whether it is there: after `patience`, then thrice within as long
/// again, as Redis has it; or when the kernel thinks so.
fn probing(patience: Option<Duration>) -> TcpKeepalive {
    let Some(patience) = patience else { return TcpKeepalive::new() };
    let least = |span: Duration| span.max(Duration::from_secs(1));
    TcpKeepalive::new()
        .with_time(least(patience))
        .with_interval(least(patience / PROBES))
        .with_retries(PROBES)
}

impl Cut for ResetOnDrop {
    fn abort_when_dropped(&self) {
        self.0.set(true);
    }
}

impl AsyncRead for Plain {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.pinned().poll_read(cx, buffer)
    }
}

impl AsyncWrite for Plain {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        if let Self { socket: Socket::Tcp(stream), asked, .. } = &mut *self
            && asked.elapsed() >= ASKED_EVERY
        {
            *asked = Instant::now();
            stream.peer_addr().into_iter().for_each(|peer| warn_of_swallowed(stream.as_raw_fd(), peer));
        }
        self.pinned().poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pinned().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.pinned().poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn tcp_keepalive_probes_after_patience_and_closes_after_twice_that() {
        let (mut listener, at) = Kernel::listen(&Endpoint::Tcp(([127, 0, 0, 1], 0).into())).unwrap();
        let Endpoint::Tcp(at) = at else { unreachable!("we listen on TCP") };
        let _dialled = Kernel::dial(None, at).await.unwrap();
        let (stream, _) = Kernel::accept(&mut listener).await.unwrap();
        let asked = |patience| {
            stream.settle(patience).unwrap();
            let Socket::Tcp(stream) = &stream.plain().socket else { unreachable!("we listen on TCP") };
            let socket = SockRef::from(stream);
            let (time, interval) = (socket.tcp_keepalive_time(), socket.tcp_keepalive_interval());
            (socket.keepalive().unwrap(), time.unwrap().as_secs(), interval.unwrap().as_secs())
        };
        assert!(asked(None).0);
        assert_eq!(asked(Some(Duration::from_secs(30))), (true, 30, 10));
        assert_eq!(asked(Some(Duration::from_millis(200))), (true, 1, 1), "the kernel counts seconds");
    }

    #[tokio::test]
    async fn an_ipv6_listener_reports_both_ends_of_an_ipv4_connection_as_ipv4() {
        let mapped = Endpoint::Tcp("[::ffff:127.0.0.1]:0".parse().unwrap());
        let (mut listener, at) = Kernel::listen(&mapped).unwrap();
        let Endpoint::Tcp(at) = at else { unreachable!("we listen on TCP") };
        let server = SocketAddr::from(([127, 0, 0, 1], at.port()));

        let client = Kernel::dial(None, server).await.unwrap();
        let (stream, from) = Kernel::accept(&mut listener).await.unwrap();

        assert_eq!(from, client.plain().local());
        assert_eq!(stream.plain().local(), Endpoint::Tcp(server));
    }

    #[tokio::test]
    async fn the_kernel_keeps_a_closed_stream_only_for_a_limited_time() {
        let (_listener, at) = Kernel::listen(&Endpoint::Tcp(([127, 0, 0, 1], 0).into())).unwrap();
        let Endpoint::Tcp(at) = at else { unreachable!("we listen on TCP") };
        let dialled = Kernel::dial(None, at).await.unwrap();
        let Socket::Tcp(stream) = &dialled.plain().socket else { unreachable!("we listen on TCP") };
        let copy = SockRef::from(stream).try_clone().unwrap();
        drop(dialled);
        assert_eq!(copy.tcp_user_timeout().unwrap(), Some(LINGER));
    }

    #[tokio::test]
    async fn an_aborted_stream_sends_rst_and_a_closed_one_fin() {
        let (mut listener, at) = Kernel::listen(&Endpoint::Tcp(([127, 0, 0, 1], 0).into())).unwrap();
        let Endpoint::Tcp(at) = at else { unreachable!("we listen on TCP") };
        for (cut, ends) in [(true, Err(Why::Reset)), (false, Ok(0))] {
            let mut dialled = Kernel::dial(None, at).await.unwrap();
            let (stream, _) = Kernel::accept(&mut listener).await.unwrap();
            let grip = stream.settle(None).unwrap();
            if cut {
                grip.abort_when_dropped();
            }
            drop(stream);
            let read = tokio::io::AsyncReadExt::read(&mut dialled, &mut [0]).await;
            assert_eq!(read.map_err(|error| why(&error)), ends);
        }
    }
}
