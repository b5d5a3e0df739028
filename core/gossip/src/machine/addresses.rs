//! Where nodes live: others as they say, this one as others see it.

use core::net::SocketAddr;

use standin_base::machine::LinkId;
use standin_base::time::Instant;

use super::super::notice::Notice;
use super::super::table::{Address, Ix};
use super::super::types::NodeFlags;
use super::super::wire::{Entry, Kind, Packet};
use super::{Gossip, Out, Todo};

/// Another address that others tell of us.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct AddressReport {
    place: SocketAddr,
    since: Instant,
    last: Instant,
    /// The address is in the log.
    said: bool,
}

impl Gossip {
    /// A node pings us from elsewhere than we thought it lives.
    pub(super) fn follow_address(
        &mut self,
        now: Instant,
        out: Out<'_>,
        link: LinkId,
        at: Ix,
        packet: &Packet<'_>,
    ) {
        let mut said = self.said_address(link, packet);
        let known = self.table.get(at).address;
        let is_only_seen = !packet.is_announced() && self.links.get(link).is_some_and(|link| link.inbound);
        if is_only_seen && self.keeps_address(now, at, said.ip) {
            said.ip = known.ip;
        }
        if said.ip.is_none() || known == said {
            return;
        }
        // The second port only matters to clients.
        if known == (Address { plain_port: known.plain_port, ..said }) {
            self.table.get_mut(at).address = said;
            self.todo |= Todo::SAVE;
            return;
        }
        self.table.get_mut(at).flags.remove(NodeFlags::NOADDR);
        self.change_address(now, out, at, said);
        if known.ip != said.ip && !packet.is_announced() {
            // Redis takes another address for its own only from a MEET, and tells clients the former one till then.
            self.table.get_mut(at).flags.insert(NodeFlags::MEET);
        }
        if self.table.me().master == Some(at) {
            self.data_restart(out);
        }
    }

    /// Where a packet says its sender lives.
    pub(super) fn said_address(&self, link: LinkId, packet: &Packet<'_>) -> Address {
        let socket = || self.links.get(link).and_then(|link| link.remote);
        let ip = if packet.is_announced() { packet.announced_ip() } else { socket() };
        Address { ip, port: packet.port, bus_port: packet.bus_port, plain_port: packet.plain_port }
    }

    /// A node lives elsewhere: our stream to it is given up.
    pub(super) fn change_address(&mut self, now: Instant, out: Out<'_>, at: Ix, address: Address) {
        let mut node = self.table.get_mut(at);
        node.address = address;
        let id = node.id;
        drop(node);
        if let Some(ip) = address.ip {
            out.notice(Notice::AddressChanged { id, ip, bus_port: address.bus_port });
        }
        self.drop_outbound(now, out, at);
        self.todo |= Todo::SAVE;
    }

    /// Without an address to announce, ours is the one that a greeting came in by, or that pings come in by for
    /// a while.
    pub(super) fn learn_own_address(&mut self, now: Instant, out: Out<'_>, link: LinkId, kind: Kind) {
        let local = self.links.get(link).and_then(|link| link.local);
        let Some(local) = local.filter(|ip| self.config.announce_ip.is_none() && !ip.is_unspecified()) else {
            return;
        };
        let known = self.table.me().address;
        if kind != Kind::Meet && known.ip.is_some() {
            self.check_own_address(now, out, SocketAddr::new(local, known.bus_port));
        } else if known.ip != Some(local) {
            self.table.me_mut().address.ip = Some(local);
            out.notice(Notice::AddressLearnt { ip: local });
            self.todo |= Todo::SAVE;
        }
    }

    /// What others tell of ourselves, as Redis 7.0 does; later ones tell it to every node but ourselves.
    pub(super) fn merge_own_entry(&mut self, now: Instant, out: Out<'_>, entry: &Entry<'_>) {
        if let Some(ip) = entry.ip().filter(|_| !entry.flags().contains(NodeFlags::NOADDR)) {
            self.check_own_address(now, out, SocketAddr::new(ip, entry.bus_port()));
        }
    }

    /// Others look for us here. For a while after we have moved it is the former address; if it stays another
    /// one than ours, another process has our name, or our address cannot be seen from there.
    pub(super) fn check_own_address(&mut self, now: Instant, out: Out<'_>, place: SocketAddr) {
        let known = self.table.me().address;
        let Some(own) = known.ip else { return };
        if place == SocketAddr::new(own, known.bus_port) {
            self.confirmed = now.into();
            return;
        }
        let ip = place.ip();
        let span = self.config.node_timeout.times(2);
        let before = self.address_report.filter(|it| it.place == place && now.since(it.last) <= span);
        let mut heard = before.unwrap_or(AddressReport { place, since: now, last: now, said: false });
        heard.last = now;
        if now.since(heard.since) > span && !heard.said {
            let ours = self.config.announce_ip.is_none()
                && self.links.iter().any(|(_, link)| link.local == Some(ip));
            if !ours {
                out.notice(Notice::NameElsewhere { ip, bus_port: place.port() });
            } else if self.confirmed.get().is_none_or(|at| now.since(at) > span) {
                self.table.me_mut().address.ip = Some(ip);
                out.notice(Notice::AddressLearnt { ip });
                self.todo |= Todo::SAVE;
            } else {
                // This host is on two networks, and both addresses are right.
                heard.since = now;
            }
            heard.said = heard.since != now;
        }
        self.address_report = Some(heard);
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use core::net::{IpAddr, Ipv4Addr};
    use core::ops::Range;

    use standin_base::machine::{Effect, Endpoint, LinkId, Outbox};

    use super::super::super::config::Config;
    use super::super::super::table::Node;
    use super::super::super::wire::{self, Body, Packet};
    use super::*;

    const HOME: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 9));
    const COPY: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 10));

    /// What another node tells of a node that it knows at this address.
    fn telling(ip: IpAddr) -> Vec<u8> {
        let other = IpAddr::from([10, 0, 0, 1]);
        let mut teller = Gossip::new(Config::new(other, 7000), 2);
        let address = Address { ip: Some(ip), port: 7000, bus_port: 17000, plain_port: 0 };
        let id = Gossip::new(Config::new(HOME, 7000), 1).id();
        let known = teller.table.add(Node::new(id, NodeFlags::MASTER, address, Instant::START)).unwrap();
        let mut packet = teller.message_about(Instant::START, &[known], Kind::Ping, None);
        wire::finish(&mut packet);
        packet
    }

    fn entry(packet: &[u8]) -> Entry<'_> {
        let Body::Gossip { mut entries, .. } = Packet::read(packet).unwrap().body else { panic!() };
        entries.next().unwrap()
    }

    #[test]
    fn node_id_seen_at_another_address_is_logged_once() {
        let mut node = Gossip::new(Config { announce_ip: Some(HOME), ..Config::new(HOME, 7000) }, 1);
        let packet = telling(COPY);
        let entry = entry(&packet);
        let mut out = Outbox::new();
        // What is told for a moment only, as after a move, is nothing; nor is it later, again for a moment.
        let times = (0..20).chain(100..120).chain(200..300);
        let said = |second: &u64| {
            node.merge_own_entry(Instant(second * 1_000_000), &mut out, &entry);
            let effects = out.take();
            effects.iter().any(|effect| matches!(effect, Effect::Notice(Notice::NameElsewhere { .. })))
        };
        assert_eq!(times.filter(said).collect::<Vec<u64>>(), [231]);
    }

    #[test]
    fn an_address_that_works_beats_the_one_that_a_connection_comes_from() {
        let (mut node, mut out) = (Gossip::new(Config::new(HOME, 7000), 1), Outbox::new());
        let (bytes, real) = (telling(HOME), IpAddr::from([10, 0, 0, 1]));
        let ping = Packet::read(&bytes).unwrap();
        let address = Address { ip: Some(real), port: 7000, bus_port: 17000, plain_port: 0 };
        let at = node
            .table
            .add(Node::new(ping.sender.unwrap(), NodeFlags::MASTER, address, Instant::START))
            .unwrap();
        let [proxy, local] = [COPY, HOME].map(|ip| Endpoint::Tcp(SocketAddr::new(ip, 17000)));
        node.links.accepted(LinkId(1), &proxy, &local, Instant::START);
        node.table.get_mut(at).ping_sent = Instant(1).into();
        for (now, ip) in [(500_000, real), (2_000_000, COPY)] {
            node.follow_address(Instant(now), &mut out, LinkId(1), at, &ping);
            assert_eq!(node.table.get(at).address.ip, Some(ip));
        }
        // The node is heard all the time, and does not answer there either.
        node.bind_inbound(Instant::START, &mut out, LinkId(1), at);
        for now in (2..60).map(|second| Instant(second * 1_000_000)) {
            node.links.get_mut(LinkId(1)).unwrap().heard = now;
            node.check_reachability(now, &mut out);
        }
        assert_eq!(
            out.take().iter().filter(|it| matches!(it, Effect::Notice(Notice::NotReached { .. }))).count(),
            1
        );
    }

    /// Some know it by the one address, others by the other: it does not change its own again and again.
    #[test]
    fn host_on_two_networks_keeps_its_address_while_others_use_it() {
        let mut node = Gossip::new(Config::new(HOME, 7000), 1);
        node.table.me_mut().address.ip = Some(HOME);
        let [from, local] = [HOME, COPY].map(|ip| Endpoint::Tcp(SocketAddr::new(ip, 17000)));
        node.links.accepted(LinkId(1), &from, &local, Instant::START);
        let (packets, mut out) = ([telling(HOME), telling(COPY)], Outbox::new());
        let mut after = |seconds: Range<u64>, told: &[Vec<u8>]| {
            for second in seconds {
                let now = Instant(second * 1_000_000);
                told.iter().for_each(|packet| node.merge_own_entry(now, &mut out, &entry(packet)));
            }
            (out.take().len(), node.table.me().address.ip)
        };
        assert_eq!(after(0..200, &packets), (0, Some(HOME)));
        assert_eq!(after(200..300, &packets[1..]), (1, Some(COPY)), "the one that is left");
    }
}
