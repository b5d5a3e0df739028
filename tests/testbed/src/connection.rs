//! An open TCP connection from the client to a floating address.

use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::AsRawFd as _;

use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, recv};

use crate::test_network::LONG;
use crate::{Error, Observer, Result, Testbed, netns};

/// Both ends of a connection. Neither sends anything by itself.
#[derive(Debug)]
pub struct Connection {
    /// The client's end.
    pub client: TcpStream,
    /// The node's end.
    pub server: TcpStream,
    address: Ipv4Addr,
    node: usize,
    /// The node's namespace, which a power loss replaces.
    namespace: Option<u64>,
}

impl Connection {
    /// Connects to an address that `node` serves.
    ///
    /// # Errors
    ///
    /// The connection fails. If the address is down or has moved, that counts as lateness.
    pub fn open(bed: &Testbed, node: usize, address: Ipv4Addr) -> Result<Self> {
        let failed = |error: io::Error| {
            let message = format!("cannot connect to {address} on node {node}: {error}");
            let is_late = matches!(error.kind(), ErrorKind::TimedOut | ErrorKind::ConnectionRefused);
            if is_late { Error::late(message) } else { Error::new(message) }
        };
        let listener = bed.inside(node, || TcpListener::bind((Ipv4Addr::UNSPECIFIED, 0)))?.map_err(failed)?;
        let port = listener.local_addr().map_err(failed)?.port();
        let client = bed
            .inside_client(|| TcpStream::connect_timeout(&(address, port).into(), LONG))?
            .map_err(failed)?;
        let (server, _) = listener.accept().map_err(failed)?;
        Ok(Self { client, server, address, node, namespace: netns::identity(&bed.powered(node)?) })
    }

    /// Whether the client waits in vain: it was not reset, but no host that answers for the address has the other end.
    pub fn is_stranded(&self, bed: &Testbed, observer: &Observer) -> bool {
        let has_kept_power = netns::identity(&bed.nodes[self.node].space()) == self.namespace;
        let works =
            has_kept_power && is_open(&self.server) && observer.hosts(self.address).contains(&self.node);
        is_open(&self.client) && !works
    }
}

fn is_open(stream: &TcpStream) -> bool {
    let peeked = recv(stream.as_raw_fd(), &mut [0], MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT);
    matches!(peeked, Ok(1) | Err(Errno::EAGAIN))
}
