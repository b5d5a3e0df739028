//! The socket on which a machine sends and receives datagrams.

use std::net::SocketAddr;

use standin_core::machine::Datagram;
#[cfg(not(madsim))]
use tokio::io::{Interest, unix::AsyncFd};

/// The longest datagram there is.
const LONGEST: usize = 65_535;

/// Wakes us for what comes alone: with tokio's own sockets each datagram that has left is one more wake.
#[cfg(not(madsim))]
type Socket = AsyncFd<std::net::UdpSocket>;
#[cfg(madsim)]
type Socket = tokio::net::UdpSocket;

#[cfg(not(madsim))]
fn open(on: SocketAddr) -> std::io::Result<Socket> {
    let socket = std::net::UdpSocket::bind(on)?;
    socket.set_nonblocking(true)?;
    // SAFETY: the socket owns its descriptor, gives out no other, and is closed only when dropped, which `AsyncFd`
    // does itself.
    Ok(unsafe { AsyncFd::register_with_interest(socket, Interest::READABLE)? })
}

/// Opened and closed as the machine wants it.
#[derive(Debug)]
pub(crate) struct Datagrams {
    wanted: Option<SocketAddr>,
    socket: Option<Socket>,
    buffer: Vec<u8>,
}

impl Datagrams {
    pub(crate) const fn new() -> Self {
        Self { wanted: None, socket: None, buffer: Vec::new() }
    }

    /// Where the machine wanted a socket when it was last asked.
    pub(crate) const fn wanted(&self) -> Option<SocketAddr> {
        self.wanted
    }

    /// Opens what the machine wants now. If that fails the log says so, and [`retry`](Self::retry) tries again.
    pub(crate) async fn open(&mut self, wanted: Option<SocketAddr>) {
        (self.wanted, self.socket) = (wanted, None);
        if let (Some(on), Err(why)) = (wanted, self.bind().await) {
            tracing::warn!(
                "UDP {on} cannot be opened, so nothing is heard there: {why}; trying again every second"
            );
        }
    }

    /// Opens the socket that could not be opened before.
    pub(crate) async fn retry(&mut self) {
        if self.socket.is_none() {
            // That it fails was said already.
            if let (Some(on), Ok(())) = (self.wanted, self.bind().await) {
                tracing::info!("UDP {on} is open now");
            }
        }
    }

    async fn bind(&mut self) -> std::io::Result<()> {
        if let Some(on) = self.wanted {
            #[cfg(not(madsim))]
            let socket = open(on)?;
            #[cfg(madsim)]
            let socket = Socket::bind(on).await?;
            self.socket = Some(socket);
            self.buffer.resize(LONGEST, 0);
        }
        Ok(())
    }

    /// Sends them. What the kernel refuses is lost, as it may be on the way. Nothing waits for room: what is meant for
    /// a host that has gone fills the buffer for seconds, and the others have to hear from us.
    pub(crate) async fn send(&self, datagrams: Vec<Datagram>) {
        let Some(socket) = &self.socket else { return };
        for Datagram { peer, bytes } in datagrams {
            #[cfg(not(madsim))]
            let sent = socket.get_ref().send_to(&bytes, peer);
            #[cfg(madsim)]
            let sent = socket.send_to(peer, &bytes).await;
            if let Err(why) = sent {
                tracing::trace!(%peer, %why, "a datagram is lost");
            }
        }
    }

    /// The next one. Without a socket there is none.
    pub(crate) async fn next(&mut self) -> Datagram {
        let Some(socket) = &self.socket else { return std::future::pending().await };
        loop {
            #[cfg(not(madsim))]
            let received =
                socket.async_io(Interest::READABLE, |socket| socket.recv_from(&mut self.buffer)).await;
            #[cfg(madsim)]
            let received = socket.recv_from(&mut self.buffer).await;
            // An error is an answer to something sent earlier: a closed port, say.
            if let Ok((length, peer)) = received {
                return Datagram { peer, bytes: self.buffer[..length].to_vec() };
            }
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn datagrams_pass_between_two_sockets_and_a_taken_port_is_tried_again() {
        let any = Some(SocketAddr::from(([127, 0, 0, 1], 0)));
        let (mut one, mut other) = (Datagrams::new(), Datagrams::new());
        one.open(any).await;
        let to =
            one.socket.as_ref().expect("a port is free").get_ref().local_addr().expect("it has an address");
        other.open(Some(to)).await;
        assert!(other.socket.is_none(), "the port is taken");
        other.open(any).await;
        other.send(vec![Datagram { peer: to, bytes: b"here".to_vec() }]).await;
        assert_eq!(one.next().await.bytes, b"here");
        other.open(Some(to)).await;
        drop(one);
        other.retry().await;
        assert!(other.socket.is_some(), "it is free again");
    }
}
