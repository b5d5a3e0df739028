//! A listening socket that accepts connections at a limited rate.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::libc::EAFNOSUPPORT;
use socket2::{Domain, Socket, Type};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, sleep, sleep_until};

use super::{Limits, Site};
use crate::runtime::streams::fd_limit::{Caller, is_crowded};

/// A port that another program has, or an address that this host lacks, is tried again after this time.
const RETRY_EVERY: Duration = Duration::from_secs(5);
/// The pause after a failure to accept, which would otherwise repeat at once while there is no free descriptor.
const ERROR_PAUSE: Duration = Duration::from_millis(20);
/// A client whose connection finds the kernel's queue full tries again only after a second.
const BACKLOG: i32 = 1_024;

/// Listens at an address. With `is_dual_stack`, `[::]` is every address of the host, whichever families that has.
pub(crate) fn bind(address: SocketAddr, is_dual_stack: bool) -> io::Result<std::net::TcpListener> {
    let is_everywhere = is_dual_stack && address.ip() == Ipv6Addr::UNSPECIFIED;
    let socket = match Socket::new(Domain::for_address(address), Type::STREAM, None) {
        Err(error) if is_everywhere && error.raw_os_error() == Some(EAFNOSUPPORT) => {
            return bind((Ipv4Addr::UNSPECIFIED, address.port()).into(), false);
        }
        socket => socket?,
    };
    if is_everywhere {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

pub(super) struct Listener {
    socket: TcpListener,
    limits: Limits,
    /// When the connections so far would have been accepted at exactly the limit's rate.
    caught_up: Instant,
}

impl Listener {
    /// Waits until the address can be had, and logs each new reason why not.
    pub(super) async fn open<S: Site>(address: SocketAddr) -> Self {
        let mut logged = None;
        loop {
            match bind(address, S::IS_DUAL_STACK).and_then(TcpListener::from_std) {
                Ok(socket) => {
                    tracing::info!("serving {} at http://{address}{}", S::NAME, S::PATH);
                    return Self { socket, limits: S::LIMITS, caught_up: Instant::now() };
                }
                Err(error) if logged.replace(error.kind()) == Some(error.kind()) => {}
                Err(error) => tracing::warn!(
                    "no {} at {address} yet: {error} (expected an address of this host, and a port that is free)",
                    S::NAME
                ),
            }
            sleep(RETRY_EVERY).await;
        }
    }

    pub(super) async fn accept(&mut self) -> (TcpStream, IpAddr) {
        let interval = Duration::from_secs(1) / self.limits.per_second;
        let credit = interval * self.limits.burst;
        loop {
            if self.caught_up > Instant::now() + credit {
                sleep_until(self.caught_up - credit).await;
            }
            let accepted = self.socket.accept().await;
            self.caught_up = self.caught_up.max(Instant::now()) + interval;
            match accepted {
                // The daemon needs its last descriptors for its peers and files.
                Ok((stream, _)) if is_crowded(stream.as_raw_fd(), Caller::Client) => {}
                Ok((stream, peer)) => return (stream, peer.ip()),
                Err(_) => sleep(ERROR_PAUSE).await,
            }
        }
    }
}
