//! TCP connections of an address ended by the kernel (`SOCK_DESTROY`, Linux 4.9, with
//! `CONFIG_INET_DIAG_DESTROY` as distributions have it).

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;

use netlink_packet_core::NLM_F_DUMP;
use netlink_sys::protocols::NETLINK_SOCK_DIAG;
use nix::errno::Errno;
use nix::libc;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;

use super::netlink::{Message, Netlink, attribute, errno, messages};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
const INET_DIAG_REQ_BYTECODE: u16 = 1;
const INET_DIAG_BC_S_COND: u8 = 7;
const IPV4: u8 = libc::AF_INET as u8;
const IPV6: u8 = libc::AF_INET6 as u8;

/// The states of a connection with a peer, as bits: from ESTABLISHED (1) to FIN_WAIT2 (5),
/// CLOSE_WAIT (8), LAST_ACK (9), CLOSING (11) and a new SYN_RECV (12). What is closed, listens,
/// waits for stray packets (TIME_WAIT) or is only bound stays.
const STATES: u32 = 0b1_1011_0011_1110;

/// Family, state, timer and retransmissions stand before what tells a socket apart.
const ANSWER_HEADER: usize = 4;

/// Ports, addresses, interface, cookie: what tells a socket apart.
const SOCKET_BYTES: usize = 48;
type Socket = [u8; SOCKET_BYTES];

/// An address whose connections are to end, and where to tell how many there were.
type Ending = (IpAddr, oneshot::Sender<Result<usize, Errno>>);

/// Ends connections beside the daemon's own thread: a host may have a hundred thousand. They are listed once for all
/// addresses that wait.
#[derive(Debug)]
pub(super) struct ConnectionKiller(UnboundedSender<Ending>);

impl ConnectionKiller {
    /// Within a runtime.
    pub(super) fn start() -> Self {
        let (asks, mut asked) = unbounded_channel::<Ending>();
        tokio::spawn(async move {
            while let Some(first) = asked.recv().await {
                let mut waiting = vec![first];
                while let Ok(next) = asked.try_recv() {
                    waiting.push(next);
                }
                let addresses = waiting.iter().map(|(address, _)| address.to_canonical()).collect();
                let killed = spawn_blocking(move || kill_connections(&addresses)).await;
                let killed = killed.unwrap_or(Err(Errno::EIO));
                for (address, answer) in waiting {
                    let count =
                        |killed: &BTreeMap<_, _>| killed.get(&address.to_canonical()).copied().unwrap_or(0);
                    let _ = answer.send(killed.as_ref().map(count).map_err(|error| *error));
                }
            }
        });
        Self(asks)
    }

    /// Destroys every TCP connection whose own end is this address; says how many.
    pub(super) async fn kill(&self, address: IpAddr) -> io::Result<usize> {
        let (answer, answered) = oneshot::channel();
        let _ = self.0.send((address, answer));
        Ok(answered.await.map_err(io::Error::other)??)
    }
}

/// Destroys every TCP connection whose own end is one of these addresses; says how many of each.
fn kill_connections(addresses: &BTreeSet<IpAddr>) -> Result<BTreeMap<IpAddr, usize>, Errno> {
    let mut netlink = Netlink::open(NETLINK_SOCK_DIAG).map_err(|error| errno(&error))?;
    let mut killed = BTreeMap::new();
    // A socket of IPv6 serves IPv4 clients too, by addresses that contain theirs.
    let any_v4 = addresses.iter().any(IpAddr::is_ipv4);
    let families: &[u8] = if any_v4 { &[IPV4, IPV6] } else { &[IPV6] };
    for &family in families {
        let mut body = request(family, &[0; SOCKET_BYTES]);
        // The kernel can look for one.
        if let (1, Some(address)) = (addresses.len(), addresses.first()) {
            attribute(&mut body, INET_DIAG_REQ_BYTECODE, &condition(*address));
        }
        let take = |message: &Message<'_>| read(message, family).filter(|(own, _)| addresses.contains(own));
        let sockets = match netlink.list(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, &body, take) {
            Ok(sockets) => sockets,
            // A kernel without any IPv6.
            Err(Errno::ENOENT) if any_v4 && family == IPV6 => continue,
            Err(Errno::ENOENT) => return Err(Errno::EOPNOTSUPP),
            Err(error) => return Err(error),
        };
        for (own, socket) in sockets {
            match netlink.ask(SOCK_DESTROY, 0, &request(family, &socket)) {
                Ok(()) => *killed.entry(own).or_default() += 1,
                Err(Errno::ENOENT) => {} // closed meanwhile
                Err(error) => return Err(error),
            }
        }
    }
    Ok(killed)
}

fn request(family: u8, socket: &Socket) -> Vec<u8> {
    let mut request = vec![family, libc::IPPROTO_TCP as u8, 0, 0];
    request.extend(STATES.to_ne_bytes());
    request.extend(socket);
    request
}

/// A filter the kernel runs, so that it lists only sockets with this address at our end: one
/// operation, of which `yes` steps over itself and `no` beyond the end.
fn condition(address: IpAddr) -> Vec<u8> {
    let (family, prefix, octets) = match address {
        IpAddr::V4(address) => (IPV4, 32, address.octets().to_vec()),
        IpAddr::V6(address) => (IPV6, 128, address.octets().to_vec()),
    };
    let length = u8::try_from(12 + octets.len()).expect("a short operation");
    let mut operation = vec![INET_DIAG_BC_S_COND, length];
    operation.extend((u16::from(length) + 4).to_ne_bytes());
    operation.extend([family, prefix, 0, 0]);
    operation.extend((-1_i32).to_ne_bytes()); // any port
    operation.extend(octets);
    operation
}

/// How many connections a datagram of the kernel's tells of whose own end is this address.
#[must_use]
pub fn connections_in(datagram: &[u8], address: IpAddr) -> usize {
    let is_own = |(own, _): (IpAddr, Socket)| own == address.to_canonical();
    let ours =
        |message: &Message<'_>| [IPV4, IPV6].iter().any(|&family| read(message, family).is_some_and(is_own));
    messages(datagram).filter(ours).count()
}

/// The socket a message is about, if it is of this family, and the address at its own end.
fn read(message: &Message<'_>, family: u8) -> Option<(IpAddr, Socket)> {
    if message.kind != SOCK_DIAG_BY_FAMILY || *message.body.first()? != family {
        return None;
    }
    let socket: Socket = *message.body.get(ANSWER_HEADER..)?.first_chunk()?;
    let own: [u8; 16] = *socket[4..].first_chunk()?;
    let own = if family == IPV4 {
        IpAddr::from([own[0], own[1], own[2], own[3]])
    } else {
        IpAddr::from(own).to_canonical()
    };
    Some((own, socket))
}
