//! madsim's UDP. A node has one address there, so only one socket opens, and no buffer ever fills.

use std::io;
use std::net::SocketAddr;

use tokio::net::UdpSocket;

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

/// Waits for a datagram: where it has arrived, its length and its sender.
pub(super) async fn receive(
    sockets: &[(SocketAddr, Socket)],
    buffer: &mut [u8],
) -> io::Result<(SocketAddr, usize, SocketAddr)> {
    let Some((on, socket)) = sockets.first() else { return std::future::pending().await };
    socket.0.recv_from(buffer).await.map(|(length, peer)| (*on, length, peer))
}
