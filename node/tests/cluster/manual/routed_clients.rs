//! A client on the fourth host, whose routes an imitation of a cloud sets, and a service that tells which host has answered.

use std::io::Read as _;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::time::{Duration, Instant};

use super::Reader;
use crate::LIMIT;
use crate::common::bed::wait;

pub(super) const CLIENT: usize = 3;

const SERVICE: &str = "import socket, sys
server = socket.create_server((\"::\", 80), family=socket.AF_INET6, dualstack_ipv6=True)
while True:
    with server.accept()[0] as client: client.send(bytes([int(sys.argv[1])]))";

impl Reader {
    /// Starts the service on the three nodes.
    pub(super) fn start_routed_service(&self) {
        for host in 0..CLIENT {
            self.spawn(host, "service", &format!("python3 -c '{SERVICE}' {host}"));
        }
    }

    /// The host that answers a new connection.
    pub(super) fn answering_host(&self, address: IpAddr) -> Option<usize> {
        let ask = || {
            let limit = Duration::from_millis(100);
            let mut stream = TcpStream::connect_timeout(&SocketAddr::new(address, 80), limit).ok()?;
            let mut host = [0];
            stream.set_read_timeout(Some(limit)).and_then(|()| stream.read_exact(&mut host)).ok()?;
            Some(host[0].into())
        };
        self.bed.inside(CLIENT, ask).unwrap()
    }

    /// Waits until a host other than `old` answers for each address, and returns the seconds since `began`.
    pub(super) fn seconds_until_answered(&self, addresses: &[IpAddr], old: usize, began: Instant) -> f64 {
        for &address in addresses {
            let is_answered = || self.answering_host(address).is_some_and(|host| host != old);
            wait(LIMIT, is_answered, || format!("{address}: {}", self.on(CLIENT, "tail -n 30 /run/*.log")));
        }
        began.elapsed().as_secs_f64()
    }
}
