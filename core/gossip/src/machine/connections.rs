//! The streams of the bus come and go, ours to each node and theirs to us, and are cut into packets.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::bytes::DecodeError;
use standin_base::machine::{Effect, Endpoint, How, LinkId, Why};
use standin_base::time::{Duration, Instant};

use super::super::config::Config;
use super::super::notice::Notice;
use super::super::table::{Ix, Node};
use super::super::wire::{HEADER, light_kind};
use super::{Gossip, Out};

/// Open bus connections from unknown nodes.
const STRANGERS_MAX: usize = 1_024;
/// Bytes kept of an unknown node's incomplete packet. A MEET in a cluster of 10,000 has a tenth of it.
const STRANGER_HELD_MAX: usize = 1024 * 1024;
/// The same for all unknown nodes together, besides a short packet of each.
const STRANGERS_HELD_MAX: usize = 16 * 1024 * 1024;
/// A packet up to this size is always accepted: a MEET in a cluster of a hundred.
const SHORT: usize = 4 * 1024;

/// A node that dials us again sooner than this does so in haste: one whose link broke waits for longer.
const HASTE: Duration = Duration::from_secs(1);
/// How often in a row a node dials in haste before we believe that another has our name: each tick or two.
const REDIALS: u8 = 16;
/// How long there is no further word of that.
const TOLD_AGAIN: Duration = Duration::from_secs(3_600);

impl Gossip {
    /// Dials a node. A ping that waits for its answer goes on waiting.
    pub(super) fn dial(&mut self, now: Instant, out: Out<'_>, at: Ix) {
        let Some(to) = Self::dial_address(self.table.get(at)) else { return };
        let link = self.links.number();
        self.table.get_mut(at).outbound = Some(link);
        self.links.dialled(link, at, to, now);
        out.push(Effect::Dial { link, from: self.dials_from(to.ip()), to });
    }

    pub(super) fn dial_address(node: &Node) -> Option<SocketAddr> {
        let ip = node.address.ip?;
        (node.address.bus_port != 0).then(|| SocketAddr::new(ip, node.address.bus_port))
    }

    /// The address we listen on, if it is one: others take us to live where our packets come from, unless we
    /// announce another address, and a host may have several.
    pub(in super::super) fn dials_from(&self, to: IpAddr) -> Option<IpAddr> {
        let Config { listen, announce_ip, .. } = self.config;
        let told = announce_ip.is_none() && !listen.is_unspecified() && listen.is_ipv4() == to.is_ipv4();
        told.then_some(listen)
    }

    /// Another node dialled us.
    pub(super) fn accept(&mut self, now: Instant, out: Out<'_>, link: LinkId, ends: (&Endpoint, &Endpoint)) {
        if self.links.strangers() < STRANGERS_MAX {
            self.links.accepted(link, ends.0, ends.1, now);
        } else {
            out.push(Effect::Close { link, how: How::Abort });
        }
    }

    /// A stream that we dialled is open. Returns the node it leads to.
    pub(super) fn opened(&mut self, link: LinkId, local: &Endpoint) -> Option<Ix> {
        let known = self.links.get_mut(link)?;
        known.open = true;
        known.local = local.ip();
        let at = known.node?;
        self.note_bus_address(link, at);
        Some(at)
    }

    /// The next packet of what came on a stream of the bus; `None` once there is no whole one left, or no stream.
    pub(super) fn next_packet<'i>(
        &mut self,
        now: Instant,
        out: Out<'_>,
        link: LinkId,
        bytes: &mut &'i [u8],
    ) -> Option<Cow<'i, [u8]>> {
        // The last packet may have ended its own stream.
        let known = self.links.get_mut(link)?;
        known.heard = now;
        let (from, is_stranger) = (known.remote, known.node.is_none());
        let error = match known.buffer.next_frame(bytes) {
            Ok(None) if is_stranger => self.too_much_held(link)?,
            Ok(Some(frame)) if frame.len() < HEADER && light_kind(&frame).is_none() => {
                DecodeError::BadValue { field: "totlen", value: frame.len() as u64 }
            }
            Ok(frame) => return frame,
            Err(error) => error,
        };
        out.notice(Notice::FrameRefused { from, error });
        self.drop_link(now, out, link);
        None
    }

    /// Whether the incomplete packet of an unknown node takes more memory than it may.
    fn too_much_held(&mut self, link: LinkId) -> Option<DecodeError> {
        let (held, of_all) = self.links.count_held(link)?;
        let (length, ceiling) = if held > STRANGER_HELD_MAX {
            (held, STRANGER_HELD_MAX)
        } else if held > SHORT && of_all > STRANGERS_HELD_MAX {
            (of_all, STRANGERS_HELD_MAX)
        } else {
            return None;
        };
        Some(DecodeError::TooLong { length: length as u64, ceiling: ceiling as u64 })
    }

    /// A stream is no more: its node, if it has one, has no such stream any more.
    pub(super) fn forget_link(&mut self, now: Instant, out: Out<'_>, link: LinkId, why: Option<Why>) {
        let Some(gone) = self.links.remove(link) else { return };
        self.drop_unsent(link);
        let Some(at) = gone.node else { return };
        let no_way = !gone.open && matches!(why, Some(Why::Unreachable | Why::NoAddress | Why::System));
        let mut node = self.table.get_mut(at);
        if node.inbound == Some(link) {
            node.inbound = None;
        }
        if node.outbound == Some(link) {
            node.outbound = None;
            // An unreachable host counts as silent from now; a refused connection does not.
            if no_way && node.ping_sent.is_never() {
                node.ping_sent = now.into();
            }
            if gone.open && !node.in_handshake() {
                let id = node.id;
                out.notice(Notice::Disconnected { id, why });
            }
        }
    }

    /// Gives a stream up.
    pub(super) fn drop_link(&mut self, now: Instant, out: Out<'_>, link: LinkId) {
        if self.links.get(link).is_some() {
            self.forget_link(now, out, link, None);
            out.push(Effect::Close { link, how: How::Abort });
        }
    }

    /// Gives up our stream to a node; it is dialled anew at the next tick.
    pub(super) fn drop_outbound(&mut self, now: Instant, out: Out<'_>, at: Ix) {
        if let Some(link) = self.table.get(at).outbound {
            self.drop_link(now, out, link);
        }
    }

    /// Binds a stream that came in to the node it comes from; an older one of that node is closed.
    pub(super) fn bind_inbound(&mut self, now: Instant, out: Out<'_>, link: LinkId, at: Ix) {
        if let Some(older) = self.table.get(at).inbound.filter(|&older| older != link) {
            self.drop_link(now, out, older);
        }
        self.links.bind(link, at);
        self.table.get_mut(at).inbound = Some(link);
        self.note_bus_address(link, at);
        self.count_redials(now, out, at);
    }

    /// A node has dialled us. If it does so again and again, it takes us to be here and elsewhere in turn.
    fn count_redials(&mut self, now: Instant, out: Out<'_>, at: Ix) {
        let mut node = self.table.get_mut(at);
        let again = node.dialled.get().is_some_and(|before| now.since(before) < HASTE);
        node.dialled = now.into();
        node.redials = if again { node.redials.saturating_add(1) } else { 0 };
        let often = node.redials >= REDIALS;
        drop(node);
        if often && self.name_twice.get().is_none_or(|told| now.since(told) > TOLD_AGAIN) {
            self.name_twice = now.into();
            out.notice(Notice::NameTwice { own: self.table.me().address.ip });
        }
    }

    /// Closes idle connections from unknown nodes. A known node has one at most, and that one may well be
    /// silent: gossip tells its dialler that we are well. As
    /// with Redis, TCP finds out in its own time whether that one is still there.
    pub(super) fn prune_links(&mut self, now: Instant, out: Out<'_>) {
        let patience = self.config.node_timeout.times(4).max(Duration::from_secs(10));
        // None can have been idle for that long before then.
        if now.since(self.links.quiet_since) <= patience {
            return;
        }
        let (idle, busy): (Vec<_>, Vec<_>) = self
            .links
            .sorted()
            .into_iter()
            .filter(|(_, link)| link.inbound && link.node.is_none())
            .map(|(id, link)| (id, link.heard))
            .partition(|&(_, heard)| now.since(heard) > patience);
        self.links.quiet_since = busy.iter().map(|&(_, heard)| heard).min().unwrap_or(now);
        for (link, _) in idle {
            self.drop_link(now, out, link);
        }
    }

    pub(super) fn check_links(&self) {
        for (link, known) in self.links.iter() {
            if let Some(at) = known.node {
                let node = self.table.get(at);
                let holds = if known.inbound { node.inbound } else { node.outbound };
                assert_eq!(holds, Some(link), "a stream of {} it does not know", node.id);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use core::net::SocketAddr;

    use standin_base::machine::Outbox;
    use standin_base::rng::Rng;

    use super::super::super::table::{Address, Node};
    use super::super::super::types::{NodeFlags, NodeId};
    use super::*;

    #[test]
    fn duplicate_node_id_is_logged_once() {
        let home = IpAddr::from([10, 0, 0, 9]);
        // Each time the other process pings, others drop us for it: several times a second.
        for (pause, times, expected) in [(200, 500, 1), (1_000, 500, 0), (200, 16, 0)] {
            let mut node = Gossip::new(Config::new(home, 7000), 1);
            let address = Address { ip: Some(home), port: 7000, bus_port: 17000, plain_port: 0 };
            let other = NodeId::random(&mut Rng::new(9, 9));
            let other = Node::new(other, NodeFlags::MASTER, address, Instant::START);
            let at = node.table.add(other).unwrap();
            let (end, mut out) = (Endpoint::Tcp(SocketAddr::new(home, 17000)), Outbox::new());
            for time in 0..times {
                let (now, link) = (Instant(time * pause * 1_000), LinkId(2 * time + 1));
                node.links.accepted(link, &end, &end, now);
                node.bind_inbound(now, &mut out, link, at);
            }
            let told = |effect: &&Effect<Gossip>| matches!(effect, Effect::Notice(Notice::NameTwice { .. }));
            assert_eq!(out.take().iter().filter(told).count(), expected, "{times} times, every {pause} ms");
        }
    }
}
