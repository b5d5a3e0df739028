//! The listening sockets of one site, which together accept connections at a limited rate.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd as _;
use std::task::{Context, Poll};
use std::time::Duration;

use nix::libc::EAFNOSUPPORT;
use socket2::{Domain, SockRef, Socket, Type};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, sleep_until};

use super::Site;
use crate::runtime::streams::fd_limit::{Caller, is_crowded};

/// A port that another program has, or an address that this host lacks, is tried again after this time. It is well below
/// the time after which a host without its `holder-endpoint` gives up its addresses.
const RETRY_EVERY: Duration = Duration::from_secs(1);
/// The pause after a failure to accept, which would otherwise repeat at once while there is no free descriptor.
const ERROR_PAUSE: Duration = Duration::from_millis(20);
/// A client whose connection finds the kernel's queue full tries again only after a second.
const BACKLOG: i32 = 1_024;

/// One address to listen at.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Binding {
    pub(crate) address: SocketAddr,
    /// Whether the host may lack the address. The socket then answers as soon as the address appears.
    is_optional: bool,
}

impl Binding {
    pub(crate) const fn required(address: SocketAddr) -> Self {
        Self { address, is_optional: false }
    }

    pub(crate) const fn optional(address: SocketAddr) -> Self {
        Self { address, is_optional: true }
    }

    /// Listens, unless the address is optional and the kernel lacks its family. With `is_dual_stack`, `[::]` is every
    /// address of the host, whichever families that has.
    pub(crate) fn bind(self, is_dual_stack: bool) -> io::Result<Option<std::net::TcpListener>> {
        let Self { address, is_optional } = self;
        let is_everywhere = is_dual_stack && address.ip() == Ipv6Addr::UNSPECIFIED;
        let socket = match Socket::new(Domain::for_address(address), Type::STREAM, None) {
            Err(error) if is_everywhere && error.raw_os_error() == Some(EAFNOSUPPORT) => {
                return Self::required((Ipv4Addr::UNSPECIFIED, address.port()).into()).bind(false);
            }
            Err(error) if is_optional && error.raw_os_error() == Some(EAFNOSUPPORT) => return Ok(None),
            socket => socket?,
        };

        if is_everywhere {
            socket.set_only_v6(false)?;
        }
        if is_optional {
            // If a sandbox refuses this, an absent address is reported and tried again.
            let _ =
                if address.is_ipv4() { socket.set_freebind_v4(true) } else { socket.set_freebind_v6(true) };
        }
        socket.set_reuse_address(true)?;
        socket.set_nonblocking(true)?;
        socket.bind(&address.into())?;
        socket.listen(BACKLOG)?;
        Ok(Some(socket.into()))
    }
}

/// An address that has no socket yet.
struct Unbound {
    binding: Binding,
    /// The reason that was logged last.
    logged: Option<ErrorKind>,
}

pub(super) struct Listener<'s, S> {
    /// The one that was polled last is at the back, so that a flood of one socket does not starve the others.
    sockets: VecDeque<TcpListener>,
    unbound: Vec<Unbound>,
    retry_at: Instant,
    /// When the connections so far would have been accepted at exactly the limit's rate.
    caught_up: Instant,
    site: &'s S,
}

impl<'s, S: Site> Listener<'s, S> {
    /// Opens the sockets that can be had. [`accept`](Self::accept) tries the others again.
    pub(super) fn new(site: &'s S, bindings: &[Binding]) -> Self {
        let unbound = bindings.iter().map(|&binding| Unbound { binding, logged: None }).collect();
        let now = Instant::now();
        let mut listener = Self { sockets: VecDeque::new(), unbound, retry_at: now, caught_up: now, site };
        listener.bind_missing();
        listener
    }

    /// Returns the next connection, which is reset if it is dropped before both sides have closed it. After an ordinary
    /// close, the kernel would keep the answer for a client that does not read, beyond all our limits.
    pub(super) async fn accept(&mut self) -> (TcpStream, SocketAddr) {
        let interval = Duration::from_secs(1) / S::LIMITS.per_second;
        let credit = interval * S::LIMITS.burst;
        loop {
            if self.caught_up > Instant::now() + credit {
                sleep_until(self.caught_up - credit).await;
            }
            let accepted = tokio::select! {
                () = sleep_until(self.retry_at), if !self.unbound.is_empty() => {
                    self.bind_missing();
                    continue;
                }
                accepted = poll_fn(|cx| poll_any(&mut self.sockets, cx)) => accepted,
            };
            self.caught_up = self.caught_up.max(Instant::now()) + interval;
            match accepted {
                // The daemon needs its last descriptors for its peers and files.
                Ok((stream, _)) if is_crowded(stream.as_raw_fd(), Caller::Client) => {}
                Ok((stream, peer)) => {
                    let _ = SockRef::from(&stream).set_linger(Some(Duration::ZERO));
                    return (stream, peer);
                }
                Err(_) => sleep(ERROR_PAUSE).await,
            }
        }
    }

    /// Opens the sockets that can be had, and logs each new reason why another cannot.
    fn bind_missing(&mut self) {
        let mut failure = None;
        self.unbound.retain_mut(|Unbound { binding, logged }| {
            let address = binding.address;
            let bound = binding.bind(S::IS_DUAL_STACK);
            match bound.and_then(|socket| socket.map(TcpListener::from_std).transpose()) {
                Ok(Some(socket)) => {
                    tracing::info!("serving {} at http://{address}{}", S::NAME, S::PATH);
                    self.sockets.push_back(socket);
                    false
                }
                Ok(None) => false,
                Err(error) => {
                    if logged.replace(error.kind()) != Some(error.kind()) {
                        tracing::warn!(
                            "no {} at {address} yet: {error} (expected an address of this host, and a port that is free)",
                            S::NAME
                        );
                    }
                    failure = Some(format!("{address}: {error}"));
                    true
                }
            }
        });
        self.site.listen_attempted(failure);
        self.retry_at = Instant::now() + RETRY_EVERY;
    }
}

fn poll_any(
    sockets: &mut VecDeque<TcpListener>,
    cx: &mut Context<'_>,
) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
    for _ in 0..sockets.len() {
        let accepted = sockets[0].poll_accept(cx);
        sockets.rotate_left(1);
        if accepted.is_ready() {
            return accepted;
        }
    }
    Poll::Pending
}
