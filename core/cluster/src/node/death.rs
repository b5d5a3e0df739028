//! The notice that this node's guard sends when the daemon has died, and what follows from another node's.

use alloc::vec::Vec;

use standin_base::machine::Datagram;
use standin_leases::Member;

use super::Node;
use crate::context::Context;
use crate::datagram;
use crate::notice::Notice;

impl Node {
    pub(crate) fn death_notice(&self) -> Vec<Datagram> {
        let mut bytes = Vec::new();
        self.quorum.leases.death_notice().encode(self.quorum.me, self.quorum.list_name, &mut bytes);
        datagram::finish(&mut bytes, &[]);
        let paths = self.peers.iter().flat_map(|(address, _)| {
            [address].into_iter().chain(self.paths.additional_to(address).iter().map(|path| path.remote))
        });
        paths.map(|to| Datagram { peer: self.socket_of(to), bytes: bytes.clone() }).collect()
    }

    pub(crate) const fn death_notice_revision(&self) -> u64 {
        self.quorum.leases.incarnation().wrapping_add(self.paths_revision << 40)
    }

    /// The leases have handled a death notice. If they have accepted it, the peer is down from now on.
    pub(super) fn death_notice_received(&mut self, cx: &mut Context<'_>, of: Member, incarnation: u64) {
        let Some((at, peer)) = self.peers.iter_mut().find(|(_, peer)| peer.member == of) else { return };
        if self.quorum.leases.is_dead(of, incarnation) && peer.died(cx.now, incarnation) {
            cx.notice(Notice::DaemonDied { node: of.0, at });
            self.poll_peers(cx);
        }
    }
}
