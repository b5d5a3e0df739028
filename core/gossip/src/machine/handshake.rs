//! How an address becomes a known node: MEET, the first answer, and a node that was known already.

use core::net::SocketAddr;

use standin_base::machine::LinkId;
use standin_base::time::{Duration, Instant};

use super::super::notice::{ForgetCause, Notice};
use super::super::table::{Address, Ix, Node, When};
use super::super::types::{NodeFlags, NodeId};
use super::super::wire::Packet;
use super::{Gossip, Out, Todo};

/// Handshakes that strangers can have under way with us at a time.
const STRANGERS_MAX: usize = 1_024;

impl Gossip {
    /// MEET from an unknown node: it is known by its address until it answers.
    pub(super) fn receive_meet(&mut self, now: Instant, out: Out<'_>, link: LinkId, packet: &Packet<'_>) {
        if self.table.iter().filter(|(_, node)| node.in_handshake()).count() < STRANGERS_MAX {
            self.start_handshake(now, out, self.said_address(link, packet), NodeFlags::HANDSHAKE);
        }
    }

    /// `CLUSTER MEET`.
    pub(in super::super) fn meet(&mut self, now: Instant, out: Out<'_>, address: Address) {
        self.start_handshake(now, out, address, NodeFlags::HANDSHAKE | NodeFlags::MEET);
    }

    /// Adds a node known by its address only, unless we are shaking hands with it already. The next tick
    /// dials it.
    fn start_handshake(&mut self, now: Instant, out: Out<'_>, address: Address, flags: NodeFlags) {
        let Some(ip) = address.ip else { return };
        let under_way = self.table.iter().find(|(_, node)| node.in_handshake() && node.address == address);
        if let Some(at) = under_way.map(|(at, _)| at) {
            return self.renew_handshake(now, out, at, flags);
        }
        let id = NodeId::random(&mut self.rng.ids);
        if self.add_node(out, Node::new(id, flags, address, now)).is_some() {
            self.grew();
            let address = SocketAddr::new(ip, address.bus_port);
            out.notice(Notice::Handshake { address, ours: flags.contains(NodeFlags::MEET) });
        }
    }

    /// Gives a handshake its full time again. It may have begun during an outage, and would take this MEET with it
    /// when it expires. An old connection is replaced, because TCP may not retransmit in time.
    fn renew_handshake(&mut self, now: Instant, out: Out<'_>, at: Ix, flags: NodeFlags) {
        let half = Duration(self.config.handshake_timeout().0 / 2);
        let link = self.table.get(at).outbound.and_then(|link| self.links.get(link));
        let is_old = link.is_some_and(|link| now.since(link.since) > half);
        let has_greeted = !is_old && link.is_some_and(|link| link.open);
        if is_old {
            self.drop_outbound(now, out, at);
        }
        let mut node = self.table.get_mut(at);
        node.since = now;
        if !has_greeted {
            node.flags |= flags;
        }
    }

    /// Compares the node that answers on a link we dialled with the one we expected there.
    pub(super) fn check_identity(
        &mut self,
        now: Instant,
        out: Out<'_>,
        at: Ix,
        sender: Option<Ix>,
        packet: &Packet<'_>,
    ) -> bool {
        let Some(answered) = packet.sender else { return sender.is_some() };
        if self.table.get(at).in_handshake() {
            if let Some(twin) = sender {
                self.merge_duplicate(now, out, at, twin);
                return false;
            }
            self.table.rename(at, answered);
            self.table.answered(at, now);
            let mut node = self.table.get_mut(at);
            node.flags.remove(NodeFlags::HANDSHAKE);
            node.met = now.into();
            node.flags |= packet.flags & (NodeFlags::MASTER | NodeFlags::REPLICA);
            if node.flags.contains(NodeFlags::MASTER) {
                node.flags.remove(NodeFlags::REPLICA);
            }
            node.ping_sent = When::NEVER;
            let address = Self::dial_address(&node);
            drop(node);
            if let Some(address) = address {
                out.notice(Notice::Met { id: answered, address });
            }
            self.blacklist.remove(&answered);
            if let Some(link) = self.table.get(at).outbound {
                self.note_bus_address(link, at);
            }
            self.todo |= Todo::SAVE;
            return true;
        }
        let expected = self.table.get(at).id;
        if expected == answered {
            return true;
        }
        out.notice(Notice::WrongNode { expected, answered });
        let mut node = self.table.get_mut(at);
        node.flags.insert(NodeFlags::NOADDR);
        node.address = Address::default();
        drop(node);
        self.drop_outbound(now, out, at);
        self.todo |= Todo::STATE | Todo::SAVE;
        false
    }

    /// The node that answers is known already: its address is taken over, the made-up node goes.
    fn merge_duplicate(&mut self, now: Instant, out: Out<'_>, at: Ix, twin: Ix) {
        let address = self.table.get(at).address;
        if twin != Ix::ME && self.table.get(twin).address != address {
            self.table.get_mut(twin).flags.remove(NodeFlags::NOADDR);
            self.change_address(now, out, twin, address);
        }
        let id = self.table.get(at).id;
        self.remove(now, out, at);
        out.notice(Notice::Forgotten { id, cause: ForgetCause::Twin });
    }
}
