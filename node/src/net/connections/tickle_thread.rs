//! A thread that sends tickles: a hundred thousand take about a second.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::{Duration, Instant};
use std::{io, thread};

use nix::libc;
use socket2::{Domain, Protocol, Socket, Type};
use standin_cluster::Connection;

use super::{conntrack, tcp_kill, tickle};

/// The sequence and acknowledgement numbers of a connection's tickles. Any does for a client, but Linux's connection
/// tracking takes a packet for invalid unless both numbers lie in the past. That holds for exactly one of these.
const NUMBERS: [[u32; 2]; 4] = [[0, 0], [1 << 31, 1 << 31], [0, 1 << 31], [1 << 31, 0]];
/// Tickles that are sent before the thread looks for more urgent ones.
const BATCH: usize = 1024;
/// Batches that may wait. With more, the least urgent are dropped.
const WAITING_MAX: usize = 20_000;
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The interface that an address is on.
#[derive(Clone, Debug)]
pub(crate) struct Interface {
    pub(crate) index: u32,
    /// The name of its VRF.
    pub(crate) vrf: Option<String>,
}

/// Connections to one address.
type Request = (Vec<Connection>, Interface);

/// Ends its thread when it is dropped.
#[derive(Clone, Debug)]
pub(crate) struct TickleThread(Sender<Request>);

impl TickleThread {
    /// Starts the thread, which has no real-time priority.
    pub(crate) fn start() -> io::Result<Self> {
        let (requests, received) = channel();
        thread::Builder::new().name("tickles".into()).spawn(move || run(&received))?;
        Ok(Self(requests))
    }

    /// Tickles connections to one address, which is on this interface.
    pub(crate) fn send(&self, connections: Vec<Connection>, on: Interface) {
        let _ = self.0.send((connections, on));
    }
}

fn run(requests: &Receiver<Request>) {
    // Every client gets its first tickle before any gets its second.
    let (mut waiting, mut count) = (BTreeMap::new(), 0_u64);
    let mut logged: Option<Instant> = None;
    loop {
        let first = if waiting.is_empty() { requests.recv().ok() } else { None };
        if waiting.is_empty() && first.is_none() {
            return;
        }
        for (connections, on) in first.into_iter().chain(requests.try_iter()) {
            for batch in connections.chunks(BATCH).map(Arc::<[Connection]>::from) {
                count += 1;
                waiting
                    .extend((0..NUMBERS.len()).map(|kind| ((kind, count), (Arc::clone(&batch), on.clone()))));
            }
        }
        while waiting.len() > WAITING_MAX {
            waiting.pop_last();
        }
        if let Some(((kind, _), (batch, on))) = waiting.pop_first()
            && let Err(error) = send(&batch, &on, NUMBERS[kind])
            // The address has moved on, and its next holder takes over.
            && error.kind() != io::ErrorKind::AddrNotAvailable
            && logged.is_none_or(|at| at.elapsed() >= LOG_INTERVAL)
        {
            logged = Some(Instant::now());
            tracing::warn!(address = %batch[0].server.ip(), %error, "cannot reset some clients");
        }
    }
}

/// Sends all tickles that it can, and returns the last error.
fn send(connections: &[Connection], on: &Interface, numbers: [u32; 2]) -> io::Result<()> {
    let source = endpoint(connections[0].server, on.index);
    let (mut socket, mut result) = (open(source, on)?, Ok(()));
    if conntrack::is_strict() {
        result = conntrack::admit(connections)
            .map_err(|error| io::Error::other(format!("connection tracking: {error}")));
    }
    for connection in connections {
        let packet = tickle::numbered_packet(connection.server, connection.client, numbers)?;
        let to = endpoint(connection.client, on.index).into();
        let mut sent = socket.send_to(&packet, &to);
        // Packets for clients that do not answer ARP fill the socket's buffer for seconds.
        if sent.as_ref().is_err_and(|error| {
            error.kind() == io::ErrorKind::WouldBlock || error.raw_os_error() == Some(libc::ENOBUFS)
        }) {
            socket = open(source, on)?;
            sent = socket.send_to(&packet, &to);
        }
        result = sent.map(drop).and(result);
    }
    // An IPv6 client on this host keeps its cached route to the previous holder, and would reply to a tickle that way.
    if source.is_ipv6() && numbers == NUMBERS[0] {
        result = tcp_kill::kill_local_clients(connections).map_err(io::Error::from).and(result);
    }
    result
}

/// A socket that is bound to the floating address, so that the routing rules of that address apply.
fn open(source: SocketAddr, on: &Interface) -> io::Result<Socket> {
    let socket =
        Socket::new(Domain::for_address(source), Type::RAW, Some(Protocol::from(libc::IPPROTO_RAW)))?;
    socket.set_nonblocking(true)?;
    if let Some(vrf) = &on.vrf {
        socket.bind_device(Some(vrf.as_bytes()))?;
    }
    socket.bind(&source.into())?;
    Ok(socket)
}

/// An address as a raw socket takes it: without a port, and with its interface if it is link-local.
fn endpoint(mut end: SocketAddr, index: u32) -> SocketAddr {
    end.set_port(0);
    if let SocketAddr::V6(end) = &mut end
        && end.ip().is_unicast_link_local()
    {
        end.set_scope_id(index);
    }
    end
}
