//! The sockets on which a machine sends and receives datagrams: one for each of its addresses.

#[cfg(not(madsim))]
mod kernel;
#[cfg(madsim)]
mod simulated;

use std::collections::{BTreeSet, VecDeque};
use std::net::SocketAddr;

use standin_core::machine::{Datagram, DatagramPath};

#[cfg(not(madsim))]
use self::kernel::{Socket, receive};
#[cfg(madsim)]
use self::simulated::{Socket, receive};

/// The longest datagram there is.
const LONGEST: usize = 65_535;

/// Datagrams that have been read, each with the address of its socket.
type Received = VecDeque<(SocketAddr, Datagram)>;

/// Opened and closed as the machine wants them.
#[derive(Debug, Default)]
pub(crate) struct Datagrams {
    /// What the machine wanted when it was last asked.
    main: Option<SocketAddr>,
    paths: Vec<DatagramPath>,
    /// The open sockets, in the order in which they are read next.
    sockets: Vec<(SocketAddr, Socket)>,
    /// Where a socket could not be opened.
    missing: BTreeSet<SocketAddr>,
    buffer: Vec<u8>,
    received: Received,
}

impl Datagrams {
    /// Opens and closes sockets if the machine wants others than before. A failure is logged, and
    /// [`retry`](Self::retry) tries again.
    pub(crate) async fn follow(&mut self, main: Option<SocketAddr>, paths: &[DatagramPath]) {
        if (self.main, &self.paths[..]) == (main, paths) {
            return;
        }
        (self.main, self.paths) = (main, paths.to_vec());
        let additional = paths.iter().filter_map(|path| Some(SocketAddr::new(path.local, main?.port())));
        let wanted: BTreeSet<SocketAddr> = additional.chain(main).collect();
        self.sockets.retain(|(on, _)| wanted.contains(on));
        self.missing.retain(|on| wanted.contains(on));
        for on in wanted {
            if self.sockets.iter().all(|(open, _)| *open != on)
                && !self.missing.contains(&on)
                && let Err(why) = self.open(on).await
            {
                self.missing.insert(on);
                tracing::warn!(
                    "UDP {on} cannot be opened, so nothing is received there: {why}; retrying every second"
                );
            }
        }
    }

    /// Opens the sockets that could not be opened before, and tidies the others. To be called every second.
    pub(crate) async fn retry(&mut self) {
        self.sockets.iter_mut().for_each(|(_, socket)| socket.close_idle());
        for on in self.missing.clone() {
            // That it fails was logged already.
            if self.open(on).await.is_ok() {
                self.missing.remove(&on);
                tracing::info!("UDP {on} is open now");
            }
        }
    }

    async fn open(&mut self, on: SocketAddr) -> std::io::Result<()> {
        self.sockets.push((on, Socket::open(on).await?));
        Ok(())
    }

    /// Sends them, each from the address of its path. What the kernel refuses is lost, as it may be on the way.
    pub(crate) async fn send(&mut self, datagrams: Vec<Datagram>) {
        let Some(main) = self.main else { return };
        for Datagram { peer, bytes } in datagrams {
            let from =
                self.paths.iter().find(|path| path.remote == peer.ip()).map_or(main.ip(), |path| path.local);
            if let Some((_, socket)) = self.sockets.iter_mut().find(|(on, _)| on.ip() == from)
                && let Err(why) = socket.send(peer, &bytes).await
            {
                tracing::trace!(%peer, %why, "a datagram is lost");
            }
        }
    }

    /// The next one. Without a socket there is none.
    pub(crate) async fn next(&mut self) -> Datagram {
        loop {
            if let Some(datagram) = self.next_of_batch() {
                return datagram;
            }
            receive(&self.sockets, &mut self.buffer, &mut self.received).await;
            // A flood on one path must not starve the others.
            self.sockets.rotate_left(1);
        }
    }

    /// The next of those that have been read already.
    pub(crate) fn next_of_batch(&mut self) -> Option<Datagram> {
        loop {
            let (on, datagram) = self.received.pop_front()?;
            let is_its_path =
                |path: &DatagramPath| (path.local, path.remote) == (on.ip(), datagram.peer.ip());
            if Some(on) == self.main || self.paths.iter().any(is_its_path) {
                return Some(datagram);
            }
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::net::{IpAddr, UdpSocket};

    use super::*;

    fn loopback(host: u8) -> IpAddr {
        IpAddr::from([127, 0, 0, host])
    }

    /// An address with a port that was free a moment ago.
    fn free() -> SocketAddr {
        UdpSocket::bind((loopback(1), 0)).unwrap().local_addr().unwrap()
    }

    #[tokio::test]
    async fn a_taken_port_is_tried_again() {
        let (on, mut one, mut other) = (free(), Datagrams::default(), Datagrams::default());
        one.follow(Some(on), &[]).await;
        other.follow(Some(on), &[]).await;
        assert_eq!((one.sockets.len(), other.sockets.len()), (1, 0));
        drop(one);
        other.retry().await;
        assert_eq!((other.sockets.len(), other.missing.len()), (1, 0));
    }

    #[tokio::test]
    async fn each_peer_sees_the_listening_port_and_is_heard_there() {
        let (on, mut own) = (free(), Datagrams::default());
        own.follow(Some(on), &[]).await;
        for host in 2..20 {
            let peer = UdpSocket::bind((loopback(host), 0)).unwrap();
            let datagram = Datagram { peer: peer.local_addr().unwrap(), bytes: vec![host] };
            own.send(vec![datagram.clone()]).await;
            assert_eq!(peer.recv_from(&mut [0; 8]).unwrap(), (1, on));
            peer.send_to(&[host], on).unwrap();
            assert_eq!(own.next().await, datagram);
        }
    }

    #[tokio::test]
    async fn bursts_of_any_length_arrive_whole_and_in_order() {
        let (on, mut own) = (free(), Datagrams::default());
        own.follow(Some(on), &[]).await;
        let peer = UdpSocket::bind((loopback(2), 0)).unwrap();
        for count in 1..20 {
            let burst = (0..count).map(|at| vec![at; if at == 3 { 65_507 } else { at.into() }]);
            burst.clone().for_each(|bytes| _ = peer.send_to(&bytes, on).unwrap());
            for bytes in burst {
                assert_eq!(own.next().await, Datagram { peer: peer.local_addr().unwrap(), bytes });
            }
        }
    }

    #[tokio::test]
    async fn an_additional_path_joins_its_two_addresses_and_no_others() {
        let (on, mut own) = (free(), Datagrams::default());
        own.follow(Some(on), &[DatagramPath::new(loopback(11), loopback(12), loopback(2))]).await;
        let [peer, stranger] = [12, 13].map(|host| UdpSocket::bind((loopback(host), 0)).unwrap());
        let datagram = Datagram { peer: peer.local_addr().unwrap(), bytes: vec![1] };
        own.send(vec![datagram.clone()]).await;
        let (_, from) = peer.recv_from(&mut [0; 8]).unwrap();
        assert_eq!(from, SocketAddr::new(loopback(11), on.port()));
        stranger.send_to(&[2], from).unwrap();
        peer.send_to(&[1], from).unwrap();
        assert_eq!(own.next().await, datagram);
    }
}
