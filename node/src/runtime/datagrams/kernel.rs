//! The kernel's UDP sockets at one address: one that receives, and one that sends for each peer.
//!
//! Datagrams for a dead host wait for its ARP reply, and count against their socket's buffer meanwhile. With one socket
//! a few dead peers would leave no room for the living. All sockets share the port (`SO_REUSEPORT`, which admits only
//! the same user), so firewalls and peers see a single one.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::os::fd::AsRawFd as _;
use std::task::Poll;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{SockaddrIn, SockaddrIn6, SockaddrLike as _, setsockopt, sockopt};
use socket2::{Domain, SockRef, Type};
use standin_core::machine::Datagram;
use tokio::io::{Interest, unix::AsyncFd};
use tokio::task::coop;

use super::{LONGEST, Received};
use crate::net::connections::port_probe;
use crate::net::connections::priority::prioritise;

/// The most datagrams that one system call receives.
const BATCH: usize = 8;
/// More destinations than a cluster has nodes share the receiving socket.
const SENDERS_MAX: usize = 256;
/// A sending socket is closed when [`Socket::close_idle`] has found it unused so often in a row.
const IDLE_MAX: u8 = 10;
/// So many probes of `standin check` are answered between two calls of [`Socket::close_idle`].
const ANSWERS_MAX: u8 = 100;

#[derive(Debug)]
pub(super) struct Socket {
    /// Wakes us only for what arrives: with tokio's own sockets each datagram that has left is one more wake.
    receiver: AsyncFd<UdpSocket>,
    /// Each with how long it has been idle.
    senders: BTreeMap<IpAddr, (UdpSocket, u8)>,
    /// Where they are bound; none if the kernel cannot keep arriving datagrams away from them.
    shared: Option<SocketAddr>,
    answers_left: Cell<u8>,
}

impl Socket {
    #[expect(clippy::unused_async, reason = "madsim's has to wait")]
    pub(super) async fn open(on: SocketAddr) -> io::Result<Self> {
        // A socket that does not share fails if the port is taken, even by another daemon of this user.
        let on = UdpSocket::bind(on)?.local_addr()?;
        let socket = bind_shared(on)?;
        let shared = receive_all(&socket)
            .inspect_err(|error| tracing::warn!("UDP {on}: all peers have to share one send buffer: {error}"))
            .map(|()| on);
        // SAFETY: the socket owns its descriptor, gives out no other, and is closed only when dropped, which `AsyncFd`
        // does itself.
        let receiver = unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE)? };
        Ok(Self { receiver, senders: BTreeMap::new(), shared: shared.ok(), answers_left: ANSWERS_MAX.into() })
    }

    /// Never waits for room.
    #[expect(clippy::unused_async, reason = "madsim's has to wait")]
    pub(super) async fn send(&mut self, to: SocketAddr, bytes: &[u8]) -> io::Result<()> {
        if !self.senders.contains_key(&to.ip())
            && self.senders.len() < SENDERS_MAX
            && let Some(Ok(socket)) = self.shared.map(bind_shared)
        {
            self.senders.insert(to.ip(), (socket, 0));
        }
        let Some((socket, idle)) = self.senders.get_mut(&to.ip()) else {
            return self.receiver.get_ref().send_to(bytes, to).map(drop);
        };
        *idle = 0;
        socket.send_to(bytes, to).map(drop)
    }

    /// Answers any sender, since a host is checked before it joins.
    fn answer_probe(&self, from: SocketAddr) {
        if let Some(left) = self.answers_left.get().checked_sub(1) {
            self.answers_left.set(left);
            let _ = self.receiver.get_ref().send_to(port_probe::RESPONSE, from);
        }
    }

    /// Closes the sockets of destinations to which nothing is sent any more.
    pub(super) fn close_idle(&mut self) {
        self.answers_left.set(ANSWERS_MAX);
        self.senders.retain(|_, (_, idle)| {
            *idle += 1;
            *idle < IDLE_MAX
        });
    }
}

/// Waits for datagrams, and adds those of one socket to `received`, each with where it has arrived; possibly none.
pub(super) async fn receive(sockets: &[(SocketAddr, Socket)], buffer: &mut Vec<u8>, received: &mut Received) {
    poll_fn(|cx| {
        for (on, socket) in sockets {
            let Poll::Ready(Ok(mut ready)) = socket.receiver.poll_read_ready(cx) else { continue };
            let count = receive_batch(socket.receiver.get_ref(), buffer, |peer, bytes| {
                // Each one counts, so that other tasks get their turn during a flood.
                let _ = coop::poll_proceed(cx).map(|budget| budget.made_progress());
                if *bytes == *port_probe::REQUEST {
                    socket.answer_probe(peer);
                } else {
                    received.push_back((*on, Datagram { peer, bytes: bytes.to_vec() }));
                }
            });
            // A short batch has emptied the queue. Other errors result from an earlier send.
            if matches!(count, Ok(..BATCH) | Err(Errno::EAGAIN)) {
                ready.clear_ready();
            }
            return Poll::Ready(());
        }
        Poll::Pending
    })
    .await;
}

/// One `recvmmsg` into the spare capacity of `buffer`. nix's needs initialised buffers, all of which would be locked in memory.
fn receive_batch(
    socket: &UdpSocket,
    buffer: &mut Vec<u8>,
    mut each: impl FnMut(SocketAddr, &[u8]),
) -> Result<usize, Errno> {
    buffer.reserve(BATCH * LONGEST);
    // SAFETY: all zeros are valid for these C structures.
    let (mut headers, mut slots): ([libc::mmsghdr; BATCH], [(libc::iovec, libc::sockaddr_in6); BATCH]) =
        unsafe { std::mem::zeroed() };
    let (spaces, _) = buffer.spare_capacity_mut().as_chunks_mut::<LONGEST>();
    for ((header, (data, sender)), space) in headers.iter_mut().zip(&mut slots).zip(spaces) {
        let header = &mut header.msg_hdr;
        (data.iov_base, data.iov_len) = (space.as_mut_ptr().cast(), LONGEST);
        (header.msg_iov, header.msg_iovlen) = (&raw mut *data, 1);
        (header.msg_namelen, header.msg_name) = (size_of_val(sender) as _, (&raw mut *sender).cast());
    }
    // SAFETY: each header points at memory of its own, which has the stated length and outlives the call.
    let count = unsafe {
        libc::recvmmsg(socket.as_raw_fd(), headers.as_mut_ptr(), BATCH as _, 0, std::ptr::null_mut())
    };
    let count = Errno::result(count)? as usize;
    for libc::mmsghdr { msg_hdr: header, msg_len, .. } in &headers[..count] {
        let (sender, length) = (header.msg_name.cast_const().cast(), Some(header.msg_namelen));
        // SAFETY: the kernel has written an address and a payload of these lengths. `from_raw` checks the family.
        let (peer, bytes) = unsafe {
            let ipv4 = SockaddrIn::from_raw(sender, length).map(SocketAddr::from);
            (
                ipv4.or_else(|| SockaddrIn6::from_raw(sender, length).map(SocketAddr::from)),
                std::slice::from_raw_parts((*header.msg_iov).iov_base.cast(), *msg_len as usize),
            )
        };
        peer.into_iter().for_each(|peer| each(peer, bytes));
    }
    Ok(count)
}

fn bind_shared(on: SocketAddr) -> io::Result<UdpSocket> {
    let socket = socket2::Socket::new(Domain::for_address(on), Type::DGRAM.nonblocking(), None)?;
    socket.set_reuse_port(true)?;
    socket.bind(&on.into())?;
    prioritise(&SockRef::from(&socket), on.ip());
    Ok(socket.into())
}

/// Has the kernel deliver everything to the first socket of a shared port, which is this one, instead of spreading it.
fn receive_all(socket: &UdpSocket) -> io::Result<()> {
    let mut return_0 = libc::sock_filter { code: (libc::BPF_RET | libc::BPF_K) as u16, jt: 0, jf: 0, k: 0 };
    let program = libc::sock_fprog { len: 1, filter: &raw mut return_0 };
    Ok(setsockopt(socket, sockopt::AttachReusePortCbpf, &program)?)
}
