//! How nodes reach each other: wire formats, heartbeat paths and TCP streams, and what is known of each peer.

mod blocked_streams;
mod clock_lead;
pub(crate) mod clones;
pub(crate) mod datagram;
mod hearing;
pub(crate) mod heartbeat;
pub(crate) mod hook_progress;
mod host_return;
pub(crate) mod listeners;
mod lost_nodes;
pub(crate) mod obsolete;
pub(crate) mod orders;
mod path_events;
mod paths;
pub(crate) mod peer_histories;
pub(crate) mod peer_updates;
pub(crate) mod peers;
pub(crate) mod releases;
pub(crate) mod replies;
mod round_trip;
pub(crate) mod stalled_streams;
pub(crate) mod streams;
pub(crate) mod turn;
pub(crate) mod wire;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::machine::{Datagram, LinkId, LinkInput, PortId, Why};
use standin_base::time::Instant;
use standin_leases::Plant;

use self::blocked_streams::BlockedStreams;
use self::listeners::Listeners;
use self::paths::Paths;
use self::peers::Peers;
use self::stalled_streams::StalledStreams;
use self::streams::{Event, Streams};
use self::wire::{BlockedStream, Message};
use crate::changes::Changed;
use crate::context::Context;
use crate::settings::Settings;

/// The paths and streams to the other nodes.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Transport {
    paths: Paths,
    /// Grows whenever the list of nodes or the paths to them may have changed.
    paths_revision: u64,
    listeners: Listeners,
    streams: Streams,
    #[cfg_attr(feature = "serde", serde(default))]
    blocked: BlockedStreams,
    #[cfg_attr(feature = "serde", serde(default))]
    stalled: StalledStreams,
    /// What the adapters of other nodes have sent with this input.
    tunneled: Vec<(IpAddr, Vec<u8>)>,
}

impl Transport {
    pub(crate) fn new(listeners: Listeners, port: u16, incarnation: u64) -> Self {
        Self {
            paths: Paths::default(),
            paths_revision: 0,
            listeners,
            streams: Streams::new(port, incarnation),
            blocked: BlockedStreams::default(),
            stalled: StalledStreams::default(),
            tunneled: Vec::new(),
        }
    }

    /// Sends a datagram on every path to a node.
    pub(crate) fn send_datagram(
        &self,
        cx: &mut Context<'_>,
        to: IpAddr,
        bytes: Vec<u8>,
        settings: &Settings,
    ) {
        for path in self.paths.additional_to(to) {
            cx.out.send_datagram(settings.socket_of(path.remote), bytes.clone());
        }
        cx.out.send_datagram(settings.socket_of(to), bytes);
    }

    /// One datagram for each path to each peer.
    pub(crate) fn to_all_paths(&self, bytes: &[u8], settings: &Settings, peers: &Peers) -> Vec<Datagram> {
        let paths = peers.iter().flat_map(|(address, _)| {
            [address].into_iter().chain(self.paths.additional_to(address).iter().map(|path| path.remote))
        });
        paths.map(|to| Datagram { peer: settings.socket_of(to), bytes: bytes.to_vec() }).collect()
    }

    /// Only the first copy of a message counts.
    pub(crate) fn is_ignored(
        &mut self,
        remote: IpAddr,
        by_stream: bool,
        bytes: &[u8],
        settings: &Settings,
    ) -> bool {
        if settings.plants.has(Plant::FirstPathOnly) {
            return self.paths.node_at(remote) != remote;
        }
        self.paths.is_copy(remote, by_stream, bytes)
    }

    pub(crate) fn tunnel_received(&mut self, from: IpAddr, bytes: Vec<u8>) {
        self.tunneled.push((from, bytes));
    }

    pub(crate) fn take_tunneled(&mut self) -> Vec<(IpAddr, Vec<u8>)> {
        core::mem::take(&mut self.tunneled)
    }

    pub(crate) fn clear_tunneled(&mut self) {
        self.tunneled.clear();
    }

    pub(crate) fn send_all(&mut self, cx: &mut Context<'_>, to: IpAddr, messages: Vec<Message>) {
        for message in messages {
            self.streams.send(cx, to, &message);
        }
    }

    #[inline]
    pub(crate) fn broadcast(&mut self, cx: &mut Context<'_>, message: &Message) {
        self.streams.broadcast(cx, message);
    }

    /// Sends a message. Returns false if there is no stream to that peer.
    #[inline]
    pub(crate) fn send(&mut self, cx: &mut Context<'_>, peer: IpAddr, message: &Message) -> bool {
        self.streams.send(cx, peer, message)
    }

    /// A port could not be opened.
    #[inline]
    pub(crate) fn listen_failed(&mut self, cx: &mut Context<'_>, port: PortId, why: Why) {
        self.listeners.failed(cx, port, why);
    }

    /// Handles what has happened on a link.
    #[inline]
    pub(crate) fn link_input(
        &mut self,
        cx: &mut Context<'_>,
        link: LinkId,
        input: LinkInput<'_>,
        events: &mut Vec<Event>,
    ) {
        self.streams.link_input(cx, link, input, events);
    }

    /// Opens the ports that are due.
    #[inline]
    pub(crate) fn poll_listeners(&mut self, cx: &mut Context<'_>) {
        self.listeners.poll(cx);
    }

    /// Dials, and gives up on slow dials.
    #[inline]
    pub(crate) fn poll_streams(&mut self, cx: &mut Context<'_>, events: &mut Vec<Event>) {
        self.streams.poll(cx, events);
    }

    /// A peer has been heard after a silence or a restart: there is no point in waiting to dial it.
    #[inline]
    pub(crate) fn peer_returned(&mut self, now: Instant, peer: IpAddr) {
        self.streams.peer_returned(now, peer);
    }

    /// A peer's daemon has been heard for the first time, or after a silence that this node has missed.
    /// An older link may be open on this side only, and TCP may have
    /// backed off so far that writing would not find that out for minutes.
    #[inline]
    pub(crate) fn peer_appeared(&mut self, cx: &mut Context<'_>, peer: IpAddr) {
        self.streams.redial_old_links(cx, peer);
    }

    /// A peer is lost. Its host may have lost power, which would leave our links open on this side only.
    #[inline]
    pub(crate) fn peer_lost(&mut self, cx: &mut Context<'_>, peer: IpAddr) {
        self.streams.peer_lost(cx, peer);
    }

    #[inline]
    /// Finds the streams that do not open although their peer is up.
    pub(crate) fn poll_blocked(
        &mut self,
        cx: &mut Context<'_>,
        settings: &Settings,
        peers: &Peers,
    ) -> Changed {
        let stalled = self.stalled.poll(cx.now, peers, &self.streams);
        stalled.and(self.blocked.poll(cx, settings.endpoint.ip(), peers, &mut self.streams))
    }

    pub(crate) fn retransmissions_reported(&mut self, all: BTreeMap<IpAddr, u8>) {
        self.stalled.reported(all);
    }

    pub(crate) const fn stalled_streams(&self) -> &StalledStreams {
        &self.stalled
    }

    pub(crate) fn blocked_streams(&self) -> &[BlockedStream] {
        self.blocked.all()
    }

    pub(crate) const fn streams(&self) -> &Streams {
        &self.streams
    }

    #[inline]
    pub(crate) const fn paths(&self) -> &Paths {
        &self.paths
    }

    #[inline]
    pub(crate) const fn paths_revision(&self) -> u64 {
        self.paths_revision
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{host, startup};

    impl Transport {
        pub(crate) fn for_test() -> Self {
            let endpoint = Settings::new(&startup()).endpoint;
            Self::new(Listeners::new(Instant::START, endpoint, true), endpoint.port(), 1)
        }
    }

    impl Peers {
        pub(crate) fn for_test() -> Self {
            let (mut peers, nodes) = (Self::default(), startup().config.nodes);
            peers.follow(
                Instant::START,
                host(1),
                Some(&standin_leases::node_list::NodeList::from_config(&nodes)),
            );
            peers
        }
    }

    #[test]
    fn a_datagram_for_all_goes_to_each_peer_and_not_to_this_node() {
        let all = Transport::for_test().to_all_paths(b"x", &Settings::new(&startup()), &Peers::for_test());
        assert_eq!(all.iter().map(|one| one.peer.ip()).collect::<Vec<_>>(), [host(2), host(3)]);
    }
}
