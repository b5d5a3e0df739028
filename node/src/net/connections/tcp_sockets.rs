//! The kernel's TCP sockets, listed and destroyed over netlink (`sock_diag`).

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};

use netlink_packet_core::NLM_F_DUMP;
use nix::errno::Errno;
use nix::libc::{self, NETLINK_SOCK_DIAG};
use standin_cluster::Connection;
use standin_core::address_options::is_link_local;
use standin_core::host::Placed;

use super::conntrack::Translations;
use crate::net::addresses::link_layers::find;
use crate::net::netlink::{Message, Netlink, attribute, errno, messages};

const SOCK_DIAG_BY_FAMILY: u16 = 20;
const SOCK_DESTROY: u16 = 21;
const INET_DIAG_REQ_BYTECODE: u16 = 1;
const INET_DIAG_BC_S_COND: u8 = 7;
const INET_DIAG_SOCKOPT: u16 = 22;
/// The sixth bit field of that attribute.
const TRANSPARENT: u8 = if cfg!(target_endian = "little") { 1 << 5 } else { 1 << 2 };
const IPV4: u8 = libc::AF_INET as u8;
const IPV6: u8 = libc::AF_INET6 as u8;

/// The states of a connection with a peer, as bits: from ESTABLISHED (1) to FIN_WAIT2 (5),
/// CLOSE_WAIT (8), LAST_ACK (9), CLOSING (11) and a new SYN_RECV (12). What is closed, listens,
/// waits for stray packets (TIME_WAIT) or is only bound stays.
pub(in crate::net) const CONNECTED: u32 = 0b1_1011_0011_1110;
/// The states in which the peer may be waiting for data: ESTABLISHED, FIN_WAIT1, CLOSE_WAIT and LAST_ACK. Handshakes are
/// left out, since anyone can begin any number.
pub(in crate::net) const AWAITED: u32 = 0b11_0001_0010;

/// Family, state, timer and retransmissions stand before what tells a socket apart.
const ANSWER_HEADER: usize = 4;
/// Ports, addresses, interface, cookie: what tells a socket apart.
const ID_BYTES: usize = 48;
/// A whole `struct inet_diag_msg`, which attributes follow.
const ANSWER_BYTES: usize = 72;

/// An address of this host, as the local end of connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::net) struct LocalEnd {
    pub(in crate::net) address: IpAddr,
    /// The index of its interface, for a link-local address: another interface may have an equal one.
    interface: Option<u32>,
}

impl LocalEnd {
    pub(in crate::net) const fn anywhere(address: IpAddr) -> Self {
        Self { address: address.to_canonical(), interface: None }
    }

    /// `index` is that of its interface.
    pub(in crate::net) fn of(placed: &Placed, index: u32) -> Self {
        Self { interface: is_link_local(placed.address).then_some(index), ..Self::anywhere(placed.address) }
    }
}

/// One socket, as the kernel names it.
pub(in crate::net) struct Socket {
    family: u8,
    id: [u8; ID_BYTES],
    /// It may send from any address. Linux tells that from 5.10 on.
    pub(in crate::net) is_transparent: bool,
}

impl Socket {
    fn read(message: &Message<'_>) -> Option<Self> {
        let (family, id) = (*message.body.first()?, *message.body.get(ANSWER_HEADER..)?.first_chunk()?);
        let options =
            message.body.get(ANSWER_BYTES..).and_then(|attributes| find(attributes, INET_DIAG_SOCKOPT));
        let is_transparent = options.and_then(<[u8]>::first).is_some_and(|bits| bits & TRANSPARENT != 0);
        let socket = Self { family, id, is_transparent };
        (message.kind == SOCK_DIAG_BY_FAMILY && [IPV4, IPV6].contains(&family)).then_some(socket)
    }

    /// Its two ends. A socket of IPv6 serves IPv4 clients too, by addresses that contain theirs.
    pub(in crate::net) fn connection(&self) -> Connection {
        let end =
            |port, address| SocketAddr::new(self.address(address), u16::from_be_bytes(self.field(port)));
        Connection::new(end(0, 4), end(2, 20))
    }

    fn is_at(&self, ends: &BTreeSet<LocalEnd>) -> bool {
        let (address, index) = (self.address(4), u32::from_ne_bytes(self.field(36)));
        [None, Some(index)].iter().any(|&interface| ends.contains(&LocalEnd { address, interface }))
    }

    fn address(&self, at: usize) -> IpAddr {
        if self.family == IPV4 {
            self.field::<4>(at).into()
        } else {
            IpAddr::from(self.field::<16>(at)).to_canonical()
        }
    }

    fn field<const BYTES: usize>(&self, at: usize) -> [u8; BYTES] {
        *self.id[at..].first_chunk().expect("a field of the id")
    }
}

/// A connection to the kernel. Its calls take time in proportion to the host's sockets.
#[derive(Debug)]
pub(in crate::net) struct TcpSockets(Netlink);

impl TcpSockets {
    pub(in crate::net) fn open() -> Result<Self, Errno> {
        Netlink::open(NETLINK_SOCK_DIAG).map(Self).map_err(|error| errno(&error))
    }

    /// The sockets in one of these states that serve these addresses, each with the connection that its client sees.
    pub(in crate::net) fn serving(
        &mut self,
        ends: &[LocalEnd],
        translations: &Translations,
        states: u32,
    ) -> Result<Vec<(Socket, Connection)>, Errno> {
        let direct: BTreeSet<_> = ends.iter().copied().collect();
        let mut all = direct.clone();
        all.extend(translations.keys().map(|local| LocalEnd::anywhere(local.server.ip())));
        let with_connection = |socket: Socket| {
            let local = socket.connection();
            let seen =
                translations.get(&local).copied().or_else(|| socket.is_at(&direct).then_some(local))?;
            Some((socket, seen))
        };
        Ok(self.list(&Vec::from_iter(all), states)?.into_iter().filter_map(with_connection).collect())
    }

    /// The sockets with one of these local ends, and in one of these states.
    pub(in crate::net) fn list(&mut self, ends: &[LocalEnd], states: u32) -> Result<Vec<Socket>, Errno> {
        let (wanted, mut all) = (ends.iter().copied().collect(), Vec::new());
        let any_v4 = ends.iter().any(|end| end.address.is_ipv4());
        let families: &[u8] = if any_v4 { &[IPV4, IPV6] } else { &[IPV6] };
        for &family in families {
            let mut body = request(family, states, &[0; ID_BYTES]);
            // The kernel can look for one.
            if let [end] = ends {
                attribute(&mut body, INET_DIAG_REQ_BYTECODE, &condition(end.address));
            }
            let take = |message: &Message<'_>| Socket::read(message).filter(|socket| socket.is_at(&wanted));
            match self.0.list(SOCK_DIAG_BY_FAMILY, NLM_F_DUMP, &body, take) {
                Ok(sockets) => all.extend(sockets),
                // A kernel without any IPv6.
                Err(Errno::ENOENT) if any_v4 && family == IPV6 => {}
                Err(Errno::ENOENT) => return Err(Errno::EOPNOTSUPP),
                Err(error) => return Err(error),
            }
        }
        Ok(all)
    }

    /// Aborts a connection; `ENOENT` if it has ended.
    pub(in crate::net) fn destroy(&mut self, socket: &Socket) -> Result<(), Errno> {
        self.0.ask(SOCK_DESTROY, 0, &request(socket.family, CONNECTED, &socket.id))
    }
}

/// A warning if this kernel cannot list or destroy sockets.
pub(crate) fn warning() -> Option<&'static str> {
    let ends = [LocalEnd::anywhere([0; 4].into())];
    let Ok(mut kernel) = TcpSockets::open().and_then(|mut kernel| kernel.list(&ends, 0).map(|_| kernel))
    else {
        return Some(
            "TCP connections cannot be listed: idle clients are not reset when an address leaves this host (expected \
             the kernel modules inet_diag and tcp_diag)",
        );
    };
    // No socket has port 0.
    (kernel.destroy(&Socket { family: IPV4, id: [0; ID_BYTES], is_transparent: false })
        == Err(Errno::EOPNOTSUPP))
    .then_some(
        "this kernel cannot destroy sockets: servers keep the connections of an address that has left, and \
         ctdb-node-lost fails (expected CONFIG_INET_DIAG_DESTROY, as in RHEL 8.10 and 9.3)",
    )
}

fn request(family: u8, states: u32, id: &[u8; ID_BYTES]) -> Vec<u8> {
    let mut request = vec![family, libc::IPPROTO_TCP as u8, 0, 0];
    request.extend(states.to_ne_bytes());
    request.extend(id);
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
    let sockets = messages(datagram).filter_map(|message| Socket::read(&message));
    sockets.filter(|socket| socket.connection().server.ip() == address.to_canonical()).count()
}
