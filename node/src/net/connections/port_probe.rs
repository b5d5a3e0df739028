//! Tests another node's port without disturbing its daemon.

use std::io::{self, ErrorKind};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use nix::libc;
use socket2::{Domain, Socket, Type};

/// The datagram that a daemon answers.
pub(crate) const REQUEST: &[u8] = b"KEY1?";
/// The answer. It is no longer than the request, so it amplifies nothing.
pub(crate) const RESPONSE: &[u8] = b"KEY1!";

const TIMEOUT: Duration = Duration::from_secs(2);
/// Datagrams get lost, and Linux may send only one ICMP error a second.
const UDP_TRIES: u32 = 4;

/// How a port has answered.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Reply {
    Open,
    /// The host says that nothing listens.
    Closed,
    Failed(String),
}

impl Reply {
    fn of(result: io::Result<()>) -> Self {
        match result {
            Ok(()) => Self::Open,
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => Self::Closed,
            Err(error) => Self::Failed(error.to_string()),
        }
    }
}

/// Begins a TCP handshake. Blocks.
pub(crate) fn tcp(from: IpAddr, to: SocketAddr) -> Reply {
    Reply::of(handshake(from, to))
}

/// Sends [`REQUEST`] from a new port, so that no stateful firewall takes it for a reply to a heartbeat. Blocks.
pub(crate) fn udp(from: IpAddr, to: SocketAddr) -> Reply {
    Reply::of(exchange(from, to))
}

fn handshake(from: IpAddr, to: SocketAddr) -> io::Result<()> {
    let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
    socket.bind(&SocketAddr::new(from, 0).into())?;
    // A daemon that accepted this connection would close the one from this host's daemon. So the last ACK of the
    // handshake is delayed, and a reset is sent instead.
    socket.set_tcp_quickack(false)?;
    socket.set_linger(Some(Duration::ZERO))?;
    match socket.connect_timeout(&to.into(), TIMEOUT) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused && got_no_segment(&socket) => {
            Err(io::Error::other("a firewall rejects it"))
        }
        result => result,
    }
}

/// A closed port answers with a reset, and a firewall usually with ICMP. Both cause the same error.
fn got_no_segment(socket: &Socket) -> bool {
    // Linux's `tcp_info` up to `tcpi_segs_out` and `tcpi_segs_in`.
    let mut info = [0_u32; 36];
    let mut length = size_of_val(&info) as libc::socklen_t;
    // SAFETY: the kernel writes at most `length` bytes. After an error the counts stay zero.
    unsafe {
        libc::getsockopt(
            socket.as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            info.as_mut_ptr().cast(),
            &raw mut length,
        )
    };
    matches!(info, [.., sent, 0] if sent > 0)
}

fn exchange(from: IpAddr, to: SocketAddr) -> io::Result<()> {
    let socket = UdpSocket::bind((from, 0))?;
    socket.connect(to)?;
    socket.set_read_timeout(Some(TIMEOUT / UDP_TRIES))?;
    let mut buffer = [0; 16];
    for _ in 0..UDP_TRIES {
        socket.send(REQUEST)?;
        match socket.recv(&mut buffer) {
            Ok(length) if buffer[..length] == *RESPONSE => return Ok(()),
            Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
            _ => {}
        }
    }
    Err(ErrorKind::TimedOut.into())
}
