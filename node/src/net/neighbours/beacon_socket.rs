//! A packet socket for beacons, and its filter in the kernel.
//!
//! It is bound to no interface, so it serves any number of them, and survives their renaming or re-creation. The kernel
//! hands it a frame on the topmost device: the bond, bridge or VLAN, and not its port.

use std::collections::BTreeSet;
use std::io;
use std::os::fd::AsRawFd as _;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{LinkAddr, recvfrom, setsockopt, sockopt};
use socket2::{Domain, SockFilter, Socket, Type};
use standin_cluster::{BEACON_BYTES_MAX, BEACON_ETHER_TYPE, BEACON_MAGIC};
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::net::connections::priority::PRIORITY;
use crate::net::raw_sockets::link_address;

/// Where a beacon has the last four bytes of its sender's node address.
const NODE_AT: u32 = 18;
/// More than one interface's full queue, so that a stuck interface does not silence the others.
const SEND_BYTES: usize = 4 << 20;
/// The most entries of a filter. Older kernels allow 20 KiB for the old and the new program together.
const SENDERS_MAX: usize = 250;

const LOAD_WORD: u16 = 0x20;
const JUMP_EQUAL: u16 = 0x15;
const JUMP_GREATER: u16 = 0x25;
const RETURN: u16 = 0x06;
const DROP: SockFilter = SockFilter::new(RETURN, 0, 0, 0);

/// A received frame.
#[derive(Debug)]
pub(crate) struct Frame {
    pub(crate) interface: u32,
    pub(crate) mac: [u8; 6],
    pub(crate) payload: Vec<u8>,
}

impl Frame {
    /// The [`suffix`] of the node address that it names as its sender's.
    pub(crate) fn node(&self) -> u32 {
        self.payload.get(..NODE_AT as usize + 4).map_or(0, suffix)
    }
}

/// The last four bytes of an address, by which the filter tells senders apart.
pub(crate) fn suffix(address: &[u8]) -> u32 {
    address.last_chunk().copied().map_or(0, u32::from_be_bytes)
}

/// Some senders, each by the [`suffix`] of its hardware address or of its node address.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Senders {
    pub(crate) macs: BTreeSet<u32>,
    pub(crate) nodes: BTreeSet<u32>,
}

/// It never blocks, but closing it does.
#[derive(Debug)]
pub(crate) struct BeaconSocket(AsyncFd<Socket>);

impl BeaconSocket {
    /// It receives nothing until senders are [accepted](Self::accept).
    pub(crate) fn open(queue_bytes: usize) -> io::Result<Self> {
        let socket = Socket::new(Domain::PACKET, Type::DGRAM.nonblocking(), None)?;
        socket.attach_filter(&[DROP])?;
        socket.set_priority(PRIORITY)?;
        // Exceeding the system's limits needs a privilege that a container may lack.
        setsockopt(&socket, sockopt::RcvBufForce, &queue_bytes)
            .or_else(|_| socket.set_recv_buffer_size(queue_bytes))?;
        setsockopt(&socket, sockopt::SndBufForce, &SEND_BYTES)
            .or_else(|_| socket.set_send_buffer_size(SEND_BYTES))?;
        socket.bind(&link_address(0, BEACON_ETHER_TYPE, [0; 6])?)?;
        // SAFETY: the socket owns its descriptor, gives out no other, and is closed only when `AsyncFd` drops it.
        Ok(Self(unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE)? }))
    }

    /// Sets whether it receives the beacons of the `listed` senders, and of the `others`.
    pub(crate) fn accept(&self, senders: &Senders, listed: bool, others: bool) -> io::Result<()> {
        let load = |at: u32| SockFilter::new(LOAD_WORD, 0, 0, at);
        let verdict =
            |passes| SockFilter::new(RETURN, 0, 0, if passes { BEACON_BYTES_MAX as u32 } else { 0 });
        let mut program = vec![
            // The higher types are outgoing copies, and frames for other hosts or with a foreign VLAN tag.
            load((libc::SKF_AD_OFF + libc::SKF_AD_PKTTYPE).cast_unsigned()),
            SockFilter::new(JUMP_GREATER, 2, 0, libc::PACKET_MULTICAST.into()),
            load(0),
            SockFilter::new(JUMP_EQUAL, 1, 0, u32::from_be_bytes(BEACON_MAGIC)),
            DROP,
        ];
        let mut room = SENDERS_MAX;
        for (at, values) in
            [(NODE_AT, &senders.nodes), ((libc::SKF_LL_OFF + 8).cast_unsigned(), &senders.macs)]
        {
            program.push(load(at));
            for value in values.iter().take(room) {
                program.extend([SockFilter::new(JUMP_EQUAL, 0, 1, *value), verdict(listed)]);
                room -= 1;
            }
        }
        program.push(verdict(others));
        self.0.get_ref().attach_filter(&program)
    }

    /// Sends a frame from the interface's present hardware address.
    pub(crate) fn send(&self, interface: u32, to: Option<[u8; 6]>, payload: &[u8]) -> io::Result<()> {
        let to = link_address(interface, BEACON_ETHER_TYPE, to.unwrap_or([0xff; 6]))?;
        self.0.get_ref().send_to(payload, &to).map(drop)
    }

    /// Waits for frames, and returns at most `limit`; possibly none.
    pub(crate) async fn receive(&self, limit: usize) -> io::Result<Vec<Frame>> {
        let mut ready = self.0.readable().await?;
        let frames = self.take(limit);
        if frames.len() < limit {
            ready.clear_ready();
        }
        Ok(frames)
    }

    /// At most `limit` of the frames that the kernel has now, whether or not the runtime has noticed them.
    pub(crate) fn take(&self, limit: usize) -> Vec<Frame> {
        let mut buffer = [0; BEACON_BYTES_MAX];
        let next = || {
            let (length, from) = recvfrom::<LinkAddr>(self.0.as_raw_fd(), &mut buffer).ok()?;
            let (interface, mac) =
                from.and_then(|it| Some((it.ifindex() as u32, it.addr()?))).unwrap_or_default();
            Some(Frame { interface, mac, payload: buffer[..length].to_vec() })
        };
        std::iter::from_fn(next).take(limit).collect()
    }

    /// Whether an interface has Ethernet. Unlike a netlink request, this does not wait for the kernel's routing lock.
    pub(crate) fn is_ethernet(&self, interface: &str) -> io::Result<bool> {
        // SAFETY: all zeros are a valid `ifreq`.
        let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
        for (to, byte) in request.ifr_name[..libc::IFNAMSIZ - 1].iter_mut().zip(interface.bytes()) {
            *to = libc::c_char::from_ne_bytes([byte]);
        }
        // SAFETY: this request reads the terminated name, and writes only within the `ifreq`.
        Errno::result(unsafe {
            libc::ioctl(self.0.as_raw_fd(), libc::SIOCGIFHWADDR as _, &raw mut request)
        })?;
        // SAFETY: the kernel has filled in this member.
        Ok(unsafe { request.ifr_ifru.ifru_hwaddr.sa_family } == libc::ARPHRD_ETHER)
    }
}
