//! Datagrams between daemons: each travels by itself, may be lost, and is never sent again.

use std::net::SocketAddr;

use standin_base::machine::{Datagram, DatagramPath, Machine};
use standin_base::time::Duration;

use super::fault::Target;
use super::host::QueuedInput;
use super::ids::HostId;
use super::{Event, World};

/// Inputs that may wait for a process before its kernel drops datagrams.
const UNREAD_MAX: usize = 256;

/// The most that UDP carries over IPv4.
const BYTES_MAX: usize = 65_507;

/// What happens to the datagrams that a host sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DatagramFault {
    /// Each comes again, up to a second later.
    Twice,
    /// One in four has a bit flipped, or is cut short.
    Damaged,
    /// Those of more bytes are lost, as on a path that drops fragments.
    Limit(u16),
}

/// A datagram under way.
#[derive(Clone, Debug)]
pub(crate) struct InFlight {
    to: HostId,
    on: SocketAddr,
    pub(super) datagram: Datagram,
}

/// The socket from which a daemon sends to `to`.
pub(super) fn source_for(machine: &impl Machine, to: SocketAddr) -> Option<SocketAddr> {
    let mut socket = machine.datagrams_at()?;
    if let Some(path) = machine.datagram_paths().iter().find(|path| path.remote == to.ip()) {
        socket.set_ip(path.local);
    }
    Some(socket)
}

impl<M: Machine> World<M> {
    /// The guard of a host without a daemon sends a datagram, `late` from now.
    pub(super) fn send_from_guard(
        &mut self,
        host: HostId,
        (from, datagram): &(SocketAddr, Datagram),
        late: Duration,
    ) {
        let there = &mut self.hosts[host.index()];
        there.guard.socket = Some(*from);
        if there.datagram_fault == Some(DatagramFault::Twice) {
            let later = self.datagrams.span(late, Duration::from_secs(1));
            self.send_datagram(host, datagram.peer, datagram.bytes.clone(), " (a late copy)", later);
        }
        self.send_datagram(host, datagram.peer, datagram.bytes.clone(), " (from the guard)", late);
        self.hosts[host.index()].guard.socket = None;
    }

    /// Sends what the host's daemon has asked for, each by the way there is now.
    pub(super) fn send_datagrams(&mut self, host: HostId) {
        let mut datagrams = self.outbox.take_datagrams();
        for Datagram { peer: to, mut bytes } in datagrams.drain(..) {
            let mut remark = "";
            match self.hosts[host.index()].datagram_fault {
                Some(DatagramFault::Twice) => {
                    let late = self.datagrams.span(Duration::ZERO, Duration::from_secs(1));
                    self.send_datagram(host, to, bytes.clone(), " (a late copy)", late);
                }
                Some(DatagramFault::Damaged) if !bytes.is_empty() && self.datagrams.chance(250_000) => {
                    let at = self.datagrams.below(bytes.len() as u64) as usize;
                    match self.datagrams.below(12) {
                        bit @ 0..8 => bytes[at] ^= 1 << bit,
                        _ => bytes.truncate(at),
                    }
                    remark = " (damaged)";
                }
                _ => {}
            }
            self.send_datagram(host, to, bytes, remark, Duration::ZERO);
        }
        self.outbox.restore_datagrams(datagrams);
    }

    #[inline]
    fn send_datagram(&mut self, host: HostId, to: SocketAddr, bytes: Vec<u8>, remark: &str, late: Duration) {
        let way = self.datagram_way(host, to, &bytes);
        if self.now >= self.log_from {
            self.log_sent(host, to, &bytes, remark, way.err());
        }
        if let Ok((far, from, delay)) = way {
            let flight = Box::new(InFlight { to: far, on: to, datagram: Datagram { peer: from, bytes } });
            self.schedule.push(self.now + delay + late, Event::Datagram(flight));
        }
    }

    /// Where a host's daemon gets datagrams; one that listens on all addresses, at the first.
    pub(super) fn datagram_socket(&self, host: HostId) -> Option<SocketAddr> {
        let mut socket = self.host(host).machine()?.datagrams_at()?;
        if socket.ip().is_unspecified() {
            socket.set_ip(self.host(host).kernel.addresses().next()?.address);
        }
        Some(socket)
    }

    /// Random bytes reach a daemon's socket, in a member's name or from an address that no host has.
    pub(super) fn forge_datagram(&mut self, from: Option<HostId>, to: HostId) {
        let stranger = SocketAddr::from(([192, 0, 2, 1], 9));
        let peer = from.map_or(Some(stranger), |from| self.datagram_socket(from));
        let Some((peer, on)) = peer.zip(self.datagram_socket(to)) else { return };
        let most = if self.datagrams.chance(100_000) { BYTES_MAX as u64 } else { 200 };
        let bytes = (0..self.datagrams.below(most)).map(|_| self.datagrams.bits() as u8).collect();
        let flight = InFlight { to, on, datagram: Datagram { peer, bytes } };
        self.schedule.push(self.now, Event::Datagram(Box::new(flight)));
    }

    /// A firewall of these hosts drops datagrams from now on, or lets them pass.
    pub fn drop_datagrams(&mut self, who: Target, drops: bool) {
        self.each(who, |world, host| world.hosts[host.index()].drops_datagrams = drops);
    }

    /// The other host, our address as it sees it, and how long a datagram takes; or why it does not get there.
    fn datagram_way(
        &mut self,
        host: HostId,
        to: SocketAddr,
        bytes: &[u8],
    ) -> Result<(HostId, SocketAddr, Duration), &'static str> {
        const NO_HOST: &str = "no host has that address";
        const NO_LINK: &str = "the sender has no link";
        const NO_SOCKET: &str = "the sender has no socket";
        let (sender, size) = (self.host(host), bytes.len());
        let socket = sender
            .machine()
            .map_or(sender.guard.socket, |machine| source_for(machine, to))
            .ok_or(NO_SOCKET)?;
        let far = self.destination(host, to.ip()).ok_or(NO_HOST)?;
        let net = self.hosts[far.index()].kernel.net_of(to.ip()).ok_or(NO_HOST)?;
        let here = &self.hosts[host.index()];
        let ours = match socket.ip() {
            any if any.is_unspecified() => here.kernel.source_on(net, to.ip()).ok_or(NO_LINK)?,
            own => own,
        };
        let from = SocketAddr::new(ours, socket.port());
        if size > BYTES_MAX
            || matches!(here.datagram_fault, Some(DatagramFault::Limit(most)) if size > most.into())
        {
            return Err("too large");
        }
        if far == host {
            return Ok((far, from, super::network::LOOPBACK));
        }
        let (has_link, is_blocked) =
            (here.kernel.usable(ours), here.drops_datagrams || self.host(far).drops_datagrams);
        let net = self.network.of_packets(net);
        let passes = self.filter_datagram(host, far, bytes);
        match self.network.datagram(net, host, far, &mut self.datagrams) {
            _ if !has_link => Err(NO_LINK),
            _ if is_blocked || !passes => Err("a firewall drops it"),
            _ if !self.network.open(net, host, far) => Err("the way is cut"),
            None => Err("packet loss"),
            Some(delay) => Ok((far, from, delay)),
        }
    }

    /// A datagram arrives, if its socket is still there.
    pub(super) fn datagram_arrives(&mut self, flight: Box<InFlight>) {
        let InFlight { to, on, ref datagram } = *flight;
        let there = &self.hosts[to.index()];
        let takes = |machine: &M| {
            let is_its_path =
                |path: &DatagramPath| (path.local, path.remote) == (on.ip(), datagram.peer.ip());
            machine.datagrams_at().is_some_and(|at| {
                at.port() == on.port()
                    && (at.ip().is_unspecified()
                        || at.ip() == on.ip()
                        || machine.datagram_paths().iter().any(is_its_path))
            })
        };
        let why = match &there.process {
            _ if !there.awake() => "the host is off or asleep",
            _ if !there.kernel.usable(on.ip()) => "the receiver has no link",
            Some(process) if process.inbox.len() >= UNREAD_MAX => "the receiver's queue is full",
            Some(process) if takes(&process.machine) => {
                return self.deliver(to, QueuedInput::Datagram(flight));
            }
            _ => "no daemon listens",
        };
        if self.now >= self.log_from {
            self.log_datagram(to, datagram, Some(why));
        }
    }
}
