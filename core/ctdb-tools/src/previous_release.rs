//! CTDB's links with nodes of the previous release, which the cluster machine opens and accepts but does not use.
//!
//! Such a node hands its addresses over at a shutdown only while it has both links with some peer, and closes them after
//! 25 seconds without a packet. Where UDP is blocked, it sends and expects lease messages on them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::bytes::FrameBuffer;
use standin_base::machine::{Effect, LinkId, LinkInput};
use standin_base::time::{Duration, Instant};
use standin_cluster::Cluster;

use super::{Out, WithCtdbTools};
use standin_ctdb_wire::types::{RequestId, SrvId};
use standin_ctdb_wire::wire::{Body, Message, NodeFraming};

const KEEPALIVE_EVERY: Duration = Duration::from_secs(2);

/// A link that the machine has dialled, and has not written on.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Outgoing {
    peer: IpAddr,
    /// When the next keepalive is due; none until the link is open.
    keepalive: Option<Instant>,
}

/// A link that the machine has accepted.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Incoming {
    peer: IpAddr,
    frames: FrameBuffer<NodeFraming>,
    /// A CTDB packet has arrived. The previous release sends one as soon as it has both links.
    speaks_ctdb: bool,
}

/// The links between nodes that may carry CTDB's protocol. A link is forgotten once it has carried another.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct PeerLinks {
    outgoing: BTreeMap<LinkId, Outgoing>,
    incoming: BTreeMap<LinkId, Incoming>,
}

impl PeerLinks {
    /// Follows what the machine does with its links.
    pub(super) fn observe(&mut self, effect: &Effect<Cluster>) {
        if let Effect::Dial { link, to, .. } = effect {
            self.outgoing.insert(*link, Outgoing { peer: to.ip(), keepalive: None });
        } else if let Effect::Send { link, .. } | Effect::Close { link, .. } = effect {
            self.forget(*link);
        }
    }

    fn forget(&mut self, link: LinkId) {
        self.outgoing.remove(&link);
        self.incoming.remove(&link);
    }

    /// Follows what happens on the machine's links, and returns the CTDB packets that a peer has sent.
    pub(super) fn link_input(
        &mut self,
        link: LinkId,
        input: &LinkInput<'_>,
    ) -> Option<(IpAddr, Vec<Vec<u8>>)> {
        match input {
            LinkInput::Accepted { from, .. } => {
                let peer = from.ip()?.to_canonical();
                self.incoming.insert(link, Incoming { peer, frames: FrameBuffer::new(), speaks_ctdb: false });
            }
            LinkInput::Opened { .. } => self.outgoing.get_mut(&link)?.keepalive = Some(Instant(0)),
            LinkInput::Bytes(bytes) => return self.receive(link, bytes),
            LinkInput::Closed(_) => self.forget(link),
            LinkInput::Drained => {}
        }
        None
    }

    fn receive(&mut self, link: LinkId, mut bytes: &[u8]) -> Option<(IpAddr, Vec<Vec<u8>>)> {
        let incoming = self.incoming.get_mut(&link)?;
        let (peer, mut frames) = (incoming.peer, Vec::new());
        while let Some(frame) = incoming.frames.next_frame(&mut bytes).transpose() {
            let Ok(frame) = frame else {
                self.forget(link);
                break;
            };
            incoming.speaks_ctdb = true;
            frames.push(frame.into_owned());
        }
        Some((peer, frames))
    }

    /// The link on which a peer takes CTDB's packets, if it has sent one itself.
    pub(super) fn ctdb_link(&self, peer: IpAddr) -> Option<LinkId> {
        self.incoming.values().find(|one| one.peer == peer && one.speaks_ctdb)?;
        self.outgoing
            .iter()
            .find(|(_, one)| one.peer == peer && one.keepalive.is_some())
            .map(|(link, _)| *link)
    }

    /// The peers whose keepalive is due.
    fn take_due(&mut self, now: Instant) -> Vec<IpAddr> {
        let speaks_ctdb = |peer| self.incoming.values().any(|one| one.peer == peer && one.speaks_ctdb);
        let is_due = |one: &&mut Outgoing| one.keepalive.is_some_and(|at| now >= at) && speaks_ctdb(one.peer);
        let reschedule = |one: &mut Outgoing| {
            one.keepalive = Some(now + KEEPALIVE_EVERY);
            one.peer
        };
        self.outgoing.values_mut().filter(is_due).map(reschedule).collect()
    }
}

impl WithCtdbTools {
    /// Any packet keeps a link alive. This one also says that this node uses leases, without which the peer would never
    /// fall back to TCP for them.
    pub(super) fn send_keepalives(&mut self, now: Instant, out: Out<'_>) {
        if self.peers.outgoing.is_empty() {
            return;
        }
        for peer in self.peers.take_due(now) {
            self.send_message(now, peer, Message { srvid: SrvId::KNOWS_LEASES, data: &[0; 4] }, out);
        }
    }

    /// Sends a lease datagram by TCP too, if the peer runs the previous release and UDP is blocked.
    pub(super) fn copy_to_stream(&mut self, now: Instant, peer: IpAddr, datagram: &[u8], out: Out<'_>) {
        if let Some(misses_udp) =
            self.peers.ctdb_link(peer).and_then(|_| self.cluster.stream_needed(now, peer))
        {
            let data = [&[u8::from(misses_udp)], datagram].concat();
            self.send_message(now, peer, Message { srvid: SrvId::LEASES, data: &data }, out);
        }
    }

    /// Handles a lease datagram that has arrived by TCP.
    pub(super) fn leases_received(&mut self, now: Instant, peer: IpAddr, data: &[u8]) {
        if let [misses_udp, datagram @ ..] = data {
            self.cluster.receive_by_stream(now, peer, *misses_udp != 0, datagram, &mut self.effects);
        }
    }

    fn send_message(&mut self, now: Instant, peer: IpAddr, message: Message<'_>, out: Out<'_>) {
        self.send_to_node(now, peer, RequestId(0), Body::Message(message), out);
    }
}
