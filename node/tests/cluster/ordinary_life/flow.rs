//! A TCP connection between any two hosts of a site.

use std::io::{self, ErrorKind, Read as _, Write as _};
use std::net::{IpAddr, Ipv6Addr, TcpListener, TcpStream};
use std::time::Duration;

use standin_testbed::{assert_in_time, comes_true};

use crate::LIMIT;

/// Long enough for several retransmissions, and for a neighbour's lookup.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) struct Flow {
    client: TcpStream,
    server: TcpStream,
    pub(super) is_broken: bool,
}

/// Listens in the calling thread's namespace, for both families.
pub(super) fn listen() -> TcpListener {
    TcpListener::bind((Ipv6Addr::UNSPECIFIED, 0)).unwrap()
}

impl Flow {
    /// Connects from the calling thread's namespace, as soon as the address leads to the listener's host.
    pub(super) fn open(address: IpAddr, listener: &TcpListener) -> Self {
        let target = (address, listener.local_addr().unwrap().port()).into();
        let mut client = Err(ErrorKind::NotConnected.into());
        let is_connected = comes_true(LIMIT, || {
            client = TcpStream::connect_timeout(&target, Duration::from_secs(2));
            client.is_ok()
        });
        assert_in_time!(is_connected, "cannot connect to {target}: {client:?}");
        let client = client.unwrap();
        socket2::SockRef::from(listener).set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
        let (server, _) = listener.accept().unwrap();
        for stream in [&client, &server] {
            stream.set_read_timeout(Some(ANSWER_TIMEOUT)).unwrap();
        }
        Self { client, server, is_broken: false }
    }

    /// Sends a request and its answer.
    pub(super) fn exchange(&mut self) {
        let send = |mut from: &TcpStream, mut to: &TcpStream| -> io::Result<()> {
            from.write_all(b"!")?;
            to.read_exact(&mut [0])
        };
        if !self.is_broken {
            let result = send(&self.client, &self.server).and_then(|()| send(&self.server, &self.client));
            self.is_broken = result.inspect_err(|error| println!("  {:?}: {error}", self.client)).is_err();
        }
    }

    /// Whether the client gets a reset although it sends nothing.
    pub(super) fn is_reset_while_idle(&self) -> bool {
        (&self.client).read(&mut [0]).is_err_and(|error| error.kind() == ErrorKind::ConnectionReset)
    }
}
