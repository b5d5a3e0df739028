//! madsim's UDP. A node has one address there, so only one socket opens, and no buffer ever fills.

use std::io;
use std::net::SocketAddr;

use standin_core::machine::Datagram;
use tokio::net::UdpSocket;

use super::{LONGEST, Received};

#[derive(Debug)]
pub(super) struct Socket(UdpSocket);

impl Socket {
    pub(super) async fn open(on: SocketAddr) -> io::Result<Self> {
        UdpSocket::bind(on).await.map(Self)
    }

    pub(super) async fn send(&mut self, to: SocketAddr, bytes: &[u8]) -> io::Result<()> {
        self.0.send_to(to, bytes).await.map(drop)
    }

    pub(super) const fn close_idle(&mut self) {}
}

/// Waits for a datagram, and adds it to `received` with where it has arrived.
pub(super) async fn receive(sockets: &[(SocketAddr, Socket)], buffer: &mut Vec<u8>, received: &mut Received) {
    let Some((on, socket)) = sockets.first() else { return std::future::pending().await };
    buffer.resize(LONGEST, 0);
    if let Ok((length, peer)) = socket.0.recv_from(buffer).await {
        received.push_back((*on, Datagram { peer, bytes: buffer[..length].to_vec() }));
    }
}
