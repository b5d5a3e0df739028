//! Notices that TCP does not pass between this node and a peer whose heartbeats arrive, as behind a stateful firewall.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::peers::Peers;
use super::streams::Streams;
use super::wire::BlockedStream;
use crate::changes::Changed;
use crate::context::Context;

/// Longer than a dial that times out, the pause after it, and the next dial.
const BLOCKED_AFTER: Duration = Duration::from_secs(5);
/// A longer time between two polls is a stall of this node, during which no stream could open.
const STALL: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct BlockedStreams {
    /// For each peer that is up: when the streams to it and from it were last open, or it came up.
    last_open: SortedMap<IpAddr, [Instant; 2]>,
    blocked: Vec<BlockedStream>,
    polled: Instant,
}

impl BlockedStreams {
    pub(super) fn poll(
        &mut self,
        cx: &mut Context<'_>,
        own: IpAddr,
        peers: &Peers,
        streams: &mut Streams,
    ) -> Changed {
        let polled = core::mem::replace(&mut self.polled, cx.now);
        let before = core::mem::take(&mut self.blocked);
        self.last_open
            .retain(|at, _| cx.now.since(polled) < STALL && peers.get(*at).is_some_and(|peer| peer.up));
        for (at, peer) in peers.iter().filter(|(_, peer)| peer.up) {
            let (outgoing, incoming) =
                (BlockedStream { from: own, to: at }, BlockedStream { from: at, to: own });
            let both = [(outgoing, streams.is_ready(at)), (incoming, streams.has_incoming(at))];
            for ((stream, is_open), last) in
                both.into_iter().zip(self.last_open.entry(at).or_insert([cx.now; 2]))
            {
                if is_open {
                    *last = cx.now;
                } else if cx.now.since(*last) >= BLOCKED_AFTER {
                    self.blocked.push(stream);
                }
            }
            // The outgoing link may be open on this side only, which nothing shows while it is idle.
            let news = peer.details.as_ref().filter(|(_, arrived)| *arrived >= polled);
            if news.is_some_and(|(details, _)| details.blocked_streams.contains(&outgoing))
                || self.blocked.contains(&incoming) && !before.contains(&incoming)
            {
                streams.redial_old_links(cx, at);
            }
        }
        Changed::STATE.when(before != self.blocked)
    }

    pub(super) fn all(&self) -> &[BlockedStream] {
        &self.blocked
    }
}
