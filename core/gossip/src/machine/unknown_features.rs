//! What members of later versions send that this one does not know. It costs them nothing, and us a line in
//! the log for each kind.

use super::super::notice::{Notice, UnknownFeature};
use super::super::slots::ones;
use super::super::table::Ix;
use super::super::types::NodeFlags;
use super::super::wire::{EXTENSIONS_KNOWN, Extensions, MFLAGS_KNOWN, Packet};
use super::{Gossip, Out};

/// Kinds that are told of one member; of further ones there is no word.
const TOLD_MAX: usize = 8;

impl Gossip {
    /// A member sends something that we do not know: it is told, once.
    pub(super) fn is_newer(&mut self, out: Out<'_>, at: Ix, what: UnknownFeature) {
        let node = self.table.get(at);
        if node.newer.len() < TOLD_MAX && !node.newer.contains(&what) {
            out.notice(Notice::NotKnown { of: node.id, what });
            self.table.get_mut(at).newer.push(what);
        }
    }

    /// Looks for what we do not know in a member's PING, PONG or MEET.
    pub(super) fn look_for_newer(
        &mut self,
        out: Out<'_>,
        at: Ix,
        packet: &Packet<'_>,
        extensions: &Extensions<'_>,
    ) {
        for extension in extensions.filter(|extension| extension.kind >= EXTENSIONS_KNOWN) {
            self.is_newer(out, at, UnknownFeature::Extension(extension.kind));
        }
        let node_flags = packet.flags.difference(NodeFlags::KNOWN).bits();
        for bit in ones(node_flags.into()) {
            self.is_newer(out, at, UnknownFeature::NodeFlag(bit));
        }
        let [first, second, third] = packet.mflags;
        for bit in ones(u32::from_le_bytes([first & !MFLAGS_KNOWN, second, third, 0]).into()) {
            self.is_newer(out, at, UnknownFeature::PacketFlag(bit));
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;
    use core::net::{IpAddr, SocketAddr};

    use standin_base::machine::{Effect, Endpoint, LinkId, Outbox};
    use standin_base::time::Instant;

    use super::super::super::config::Config;
    use super::super::super::slots::SlotSet;
    use super::super::super::table::{Address, Node};
    use super::super::super::types::{Epoch, NodeId};
    use super::super::super::wire::{self, HEADER, Header, Kind};
    use super::*;

    const ID: &str = "00000000000000000000000000000000000000aa";
    /// Where a packet has its type.
    const PACKET_TYPE: usize = 12;
    /// Where the first extension has its type, if no gossip stands before it.
    const EXTENSION_TYPE: usize = HEADER + 4;

    /// A PING of a member with these flags and an extension of this type.
    fn ping(flags: u16, mflags: [u8; 3], extension: u16) -> Vec<u8> {
        let header = Header {
            kind: Kind::Ping,
            port: 7001,
            plain_port: 0,
            bus_port: 17001,
            current_epoch: Epoch(5),
            config_epoch: Epoch(0),
            offset: 0,
            sender: NodeId::new(ID.as_bytes()).unwrap(),
            replica_of: None,
            announced_ip: None,
            flags: NodeFlags::from_bits_retain(flags) | NodeFlags::MASTER,
            state_ok: true,
            mflags,
        };
        let mut bytes = Vec::new();
        wire::begin(&mut bytes, &header, &SlotSet::new());
        wire::push_shard_id(&mut bytes, header.sender);
        wire::finish(&mut bytes);
        bytes[EXTENSION_TYPE..][..2].copy_from_slice(&extension.to_be_bytes());
        bytes
    }

    #[test]
    fn unknown_features_are_logged_once_and_the_rest_of_the_packet_counts() {
        let [home, other] = [9, 1].map(|last| IpAddr::from([10, 0, 0, last]));
        let mut node = Gossip::new(Config::new(home, 7000), 1);
        let id = NodeId::new(ID.as_bytes()).unwrap();
        let address = Address { ip: Some(other), port: 7001, bus_port: 17001, plain_port: 0 };
        let at = node.table.add(Node::new(id, NodeFlags::MASTER, address, Instant::START)).unwrap();
        let [from, local] = [other, home].map(|ip| Endpoint::Tcp(SocketAddr::new(ip, 17000)));
        node.links.accepted(LinkId(1), &from, &local, Instant::START);
        let mut out = Outbox::new();
        let mut told = |frame: &[u8]| {
            node.receive_packet(Instant(1), &mut out, LinkId(1), frame);
            let told = |effect| {
                if let Effect::Notice(Notice::NotKnown { what, .. }) = effect { Some(what) } else { None }
            };
            out.take().into_iter().filter_map(told).collect::<Vec<_>>()
        };
        assert_eq!(told(&ping(0x7fff & !2, [7, 0, 0], 7)), [], "what today's servers send");
        let mut typed = ping(0, [0; 3], 3);
        typed[PACKET_TYPE..][..2].copy_from_slice(&11_u16.to_be_bytes());
        let all = [
            (ping(0, [0; 3], 9), UnknownFeature::Extension(9)),
            (ping(0x8000, [0; 3], 3), UnknownFeature::NodeFlag(15)),
            (ping(0, [8, 0, 0], 3), UnknownFeature::PacketFlag(3)),
            (typed, UnknownFeature::Packet(11)),
        ];
        for (frame, what) in &all {
            assert_eq!(told(frame), [*what]);
            assert_eq!(told(frame), [], "it is in the log already");
        }
        // Whatever a member makes up, there is an end.
        assert_eq!((100..1000).flat_map(|kind| told(&ping(0, [0; 3], kind))).count(), TOLD_MAX - all.len());
        assert_eq!((node.current_epoch, node.table.get(at).takes_extensions), (Epoch(5), true));
    }
}
