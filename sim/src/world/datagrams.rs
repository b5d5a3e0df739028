//! Datagrams between daemons: each travels by itself, may be lost, and is never sent again.

use std::net::SocketAddr;

use standin_core::machine::{Datagram, Machine};
use standin_core::time::Duration;

use super::fault::Target;
use super::host::QueuedInput;
use super::ids::HostId;
use super::{Event, World};

/// Inputs that may wait for a process before its kernel drops datagrams.
const UNREAD_MAX: usize = 256;

/// A datagram under way.
#[derive(Clone, Debug)]
pub(super) struct InFlight {
    to: HostId,
    on: SocketAddr,
    datagram: Datagram,
}

impl<M: Machine> World<M> {
    /// Sends what the host's daemon has asked for, each by the way there is now.
    pub(super) fn send_datagrams(&mut self, host: HostId) {
        let machine = self.hosts[host.index()].machine();
        let socket = machine.and_then(Machine::datagrams_at);
        for Datagram { peer: to, bytes } in self.outbox.take_datagrams() {
            let Some(socket) = socket else { continue };
            let Some((far, way)) = self.datagram_way(host, socket, to) else { continue };
            let datagram = Datagram { peer: way.0, bytes };
            let flight = Box::new(InFlight { to: far, on: to, datagram });
            self.schedule.push(self.now + way.1, Event::Datagram(flight));
        }
    }

    /// A firewall of these hosts drops datagrams from now on, or lets them pass.
    pub fn drop_datagrams(&mut self, who: Target, drops: bool) {
        self.each(who, |world, host| world.hosts[host.index()].drops_datagrams = drops);
    }

    /// The other host, our address as it sees it, and how long a datagram takes; none if it does not get there.
    fn datagram_way(
        &mut self,
        host: HostId,
        socket: SocketAddr,
        to: SocketAddr,
    ) -> Option<(HostId, (SocketAddr, Duration))> {
        let far = HostId(u32::try_from(self.home(to.ip())?).ok()?);
        let net = self.hosts[far.index()].kernel.net_of(to.ip())?;
        let kernel = &self.hosts[host.index()].kernel;
        let ours = match socket.ip() {
            any if any.is_unspecified() => kernel.source_on(net, to.ip())?,
            own => own,
        };
        let from = SocketAddr::new(ours, socket.port());
        if far == host {
            return Some((far, (from, super::network::LOOPBACK)));
        }
        let dropped = [host, far].iter().any(|host| self.hosts[host.index()].drops_datagrams);
        let open = kernel.usable(ours) && !dropped && self.network.open(net, host, far);
        let delay = self.network.datagram(net, host, far, &mut self.datagrams)?;
        open.then_some((far, (from, delay)))
    }

    /// One arrives, if its socket is still there.
    pub(super) fn datagram_arrives(&mut self, flight: InFlight) {
        let InFlight { to, on, datagram } = flight;
        let there = &self.hosts[to.index()];
        let Some(process) = there.process.as_ref().filter(|_| there.awake() && there.kernel.usable(on.ip()))
        else {
            return;
        };
        let listens = process.machine.datagrams_at();
        let takes = listens
            .is_some_and(|at| at.port() == on.port() && (at.ip().is_unspecified() || at.ip() == on.ip()));
        if takes && process.inbox.len() < UNREAD_MAX {
            self.deliver(to, QueuedInput::Datagram(Box::new(datagram)));
        }
    }
}
