//! The TCP streams between nodes. Each node dials every other, and writes only on the link that it has dialled.
//!
//! There is a stream on each path to a peer. If there are several, each gets a numbered copy of every message, and the
//! first copy that arrives counts: a path that fails loses nothing.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use standin_base::bytes::{DecodeError, FrameBuffer};
use standin_base::machine::{Effect, How, LinkId, LinkInput, Why};
use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::host_return::HostReturn;
use super::obsolete::Sign;
use super::wire::{Frames, Message};
use crate::api::notice::Notice;
use crate::context::Context;

/// The pause before dialling again. It doubles with each failure.
const REDIAL_MIN: Duration = Duration::from_millis(50);
const REDIAL_MAX: Duration = Duration::from_secs(1);
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// The rest of it, once the peer is heard again.
const DIAL_TIMEOUT_AFTER_RETURN: Duration = Duration::from_millis(300);
/// A link that opened longer than this before a daemon's first heartbeat may lead to an earlier boot of its host.
const STALE_AFTER: Duration = Duration::from_secs(1);
/// A node that cannot be dialled for this long is logged.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(10);
/// A stranger is logged at most this often.
const STRANGER_EVERY: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
enum Outgoing {
    Idle {
        until: Instant,
    },
    Dialling {
        link: LinkId,
        until: Instant,
    },
    // Recordings of 0.8.0 have `Open` for a link on which nothing has been written yet.
    #[cfg_attr(feature = "serde", serde(alias = "Open"))]
    Ready {
        link: LinkId,
    },
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Incoming {
    link: LinkId,
    frames: FrameBuffer<Frames>,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Stream {
    /// The two ends of its path.
    local: IpAddr,
    remote: IpAddr,
    outgoing: Outgoing,
    /// When the outgoing link last opened.
    opened: Instant,
    incoming: Option<Incoming>,
    pause: Duration,
    /// Since when dialling fails; never, once that has been logged.
    failing_since: Option<Instant>,
    #[cfg_attr(feature = "serde", serde(default))]
    host: HostReturn,
}

impl Stream {
    const fn new(now: Instant, (local, remote): (IpAddr, IpAddr)) -> Self {
        Self {
            local,
            remote,
            outgoing: Outgoing::Idle { until: now },
            opened: now,
            incoming: None,
            pause: REDIAL_MIN,
            failing_since: None,
            host: HostReturn::Stayed,
        }
    }

    fn links(&self) -> impl Iterator<Item = LinkId> {
        self.outgoing_link().into_iter().chain(self.incoming.as_ref().map(|incoming| incoming.link))
    }

    const fn ready_link(&self) -> Option<LinkId> {
        if let Outgoing::Ready { link } = self.outgoing { Some(link) } else { None }
    }

    const fn outgoing_link(&self) -> Option<LinkId> {
        match self.outgoing {
            Outgoing::Idle { .. } => None,
            Outgoing::Dialling { link, .. } | Outgoing::Ready { link } => Some(link),
        }
    }

    const fn deadline(&self) -> Instant {
        match self.outgoing {
            Outgoing::Idle { until } | Outgoing::Dialling { until, .. } => until,
            Outgoing::Ready { .. } => Instant::NEVER,
        }
    }

    fn dial_failed(&mut self, now: Instant, why: Why, is_cut_off: bool, events: &mut Vec<Event>) {
        let before = self.host;
        self.host = before.after_failed_dial(now, why, is_cut_off);
        if before.lacks_daemon() != self.host.lacks_daemon() {
            events.push(Event::HostChanged);
        }

        let since = now.since(*self.failing_since.get_or_insert(now));
        if since >= UNREACHABLE_AFTER {
            self.failing_since = Some(Instant::NEVER);
            events.push(Event::Unreachable(self.remote, since, why));
        }
    }

    /// Gives the outgoing link up, and returns the time of the next dial.
    fn redial(&mut self, cx: &mut Context<'_>, close: bool) -> Instant {
        if let Some(link) = self.outgoing_link().filter(|_| close) {
            cx.out.push(Effect::Close { link, how: How::Abort });
        }
        let until = cx.now + self.pause;
        self.outgoing = Outgoing::Idle { until };
        self.pause = self.pause.times(2).min(REDIAL_MAX);
        until
    }

    fn close_incoming(&mut self, cx: &mut Context<'_>) {
        if let Some(Incoming { link, .. }) = self.incoming.take() {
            cx.out.push(Effect::Close { link, how: How::Abort });
        }
    }

    /// Decodes what has arrived.
    fn receive(&mut self, cx: &mut Context<'_>, bytes: &[u8], copies: &mut Copies, events: &mut Vec<Event>) {
        let Some(incoming) = &mut self.incoming else { return };
        let mut rest = bytes;
        loop {
            let frame = incoming.frames.next_frame(&mut rest);
            match frame.and_then(|frame| frame.map(|frame| copies.first(&frame)).transpose()) {
                Ok(None) => return,
                Ok(Some(message)) => {
                    events.extend(message.map(|message| Event::Received(self.remote, message)));
                }
                Err(error) => {
                    self.close_incoming(cx);
                    return events.push(match Sign::of_stream(bytes) {
                        Some(sign) => Event::Unreadable(self.remote, sign),
                        None => Event::Undecodable(self.remote, error),
                    });
                }
            }
        }
    }
}

/// Which [`Message::Copy`]s of a peer have arrived. A path that has just opened may overtake the others.
#[derive(Clone, Copy, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Copies {
    run: u64,
    highest: u64,
    /// Bit *n* stands for the number `highest - n`.
    seen: u64,
}

impl Copies {
    /// The message of a frame; none if it is of an unknown kind, has arrived before, or is outdated.
    fn first(&mut self, frame: &[u8]) -> Result<Option<Message>, DecodeError> {
        let (run, number, frame) = match Message::decode(frame)? {
            Some(Message::Copy { run, number, frame }) => (run, number, frame),
            other => return Ok(other),
        };
        let shifted = |bits: u64, by: u64| if by < 64 { bits << by } else { 0 };
        if run != self.run || number > self.highest {
            let earlier = if run == self.run { shifted(self.seen, number - self.highest) } else { 0 };
            *self = Self { run, highest: number, seen: earlier | 1 };
            return Message::decode(&frame);
        }
        let bit = shifted(1, self.highest - number) & !self.seen;
        self.seen |= bit;
        let late = if bit == 0 { None } else { Message::decode(&frame)? };
        Ok(late.filter(|message| !matches!(message, Message::Details { .. })))
    }
}

/// The streams with one peer.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Peer {
    /// One for each path.
    streams: Vec<Stream>,
    copies: Copies,
}

/// What has happened on the streams. But for `Ready` and `Redialled`, each names the peer's address on the stream's path.
#[derive(Debug)]
pub(crate) enum Event {
    /// Messages can be sent to a peer from now on, or on one more path.
    Ready(IpAddr),
    /// A peer has dialled again, so this node's own link may be open on this side only.
    Redialled(IpAddr),
    Received(IpAddr, Message),
    Undecodable(IpAddr, DecodeError),
    /// The peer has closed the link that this node had dialled, without the reset with which a node refuses a link.
    Closed(IpAddr),
    /// The peer speaks another protocol.
    Unreadable(IpAddr, Sign),
    /// A peer could not be dialled for so long.
    Unreachable(IpAddr, Duration, Why),
    /// The answer of [`Streams::is_back_without_daemon`] may have changed.
    HostChanged,
}

/// The streams to and from all peers.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Streams {
    port: u16,
    peers: SortedMap<IpAddr, Peer>,
    last_link: u64,
    /// The run and the number of the last [`Message::Copy`] sent.
    last_copy: (u64, u64),
    due: Instant,
    stranger_logged: Option<Instant>,
}

impl Streams {
    /// `run` differs at each start of the daemon.
    pub(crate) const fn new(port: u16, run: u64) -> Self {
        let peers = SortedMap::new();
        Self { port, peers, last_link: 0, last_copy: (run, 0), due: Instant::NEVER, stranger_logged: None }
    }

    /// Keeps streams with these peers on these paths, each given by its local and remote address, and no others.
    pub(super) fn set_peers(
        &mut self,
        cx: &mut Context<'_>,
        peers: &BTreeMap<IpAddr, Vec<(IpAddr, IpAddr)>>,
    ) {
        self.peers.retain(|address, peer| {
            let paths = peers.get(address).map_or(&[][..], Vec::as_slice);
            for gone in peer.streams.extract_if(.., |one| !paths.contains(&(one.local, one.remote))) {
                gone.links().for_each(|link| cx.out.push(Effect::Close { link, how: How::Orderly }));
            }
            !paths.is_empty()
        });
        for (address, paths) in peers {
            let streams = &mut self.peers.entry(*address).or_default().streams;
            for &path in paths {
                if streams.iter().all(|one| (one.local, one.remote) != path) {
                    streams.push(Stream::new(cx.now, path));
                }
            }
        }
        self.due = cx.now;
    }

    /// A peer is lost. Its host may have lost power, which would leave our links open on this side only.
    pub(crate) fn peer_lost(&mut self, cx: &mut Context<'_>, peer: IpAddr) {
        for stream in self.peers.get_mut(&peer).into_iter().flat_map(|peer| &mut peer.streams) {
            stream.host = HostReturn::Stayed;
            self.due = self.due.min(stream.redial(cx, true));
        }
    }

    /// The path to a peer's address `remote` is down. TCP would back off for minutes, so both of its links are reset.
    pub(super) fn path_lost(&mut self, cx: &mut Context<'_>, peer: IpAddr, remote: IpAddr) {
        let mut streams = self.peers.get_mut(&peer).into_iter().flat_map(|peer| &mut peer.streams);
        if let Some(stream) = streams.find(|stream| stream.remote == remote) {
            stream.close_incoming(cx);
            self.due = self.due.min(stream.redial(cx, true));
        }
    }

    /// Replaces the links to a peer that are not new. Such a link may be open on this side only, and TCP may have
    /// backed off so far that writing would not find that out for minutes.
    pub(super) fn redial_old_links(&mut self, cx: &mut Context<'_>, peer: IpAddr) {
        for stream in self.peers.get_mut(&peer).into_iter().flat_map(|peer| &mut peer.streams) {
            if stream.ready_link().is_some() && cx.now.since(stream.opened) > STALE_AFTER {
                stream.pause = Duration::ZERO;
                self.due = self.due.min(stream.redial(cx, true));
                stream.pause = REDIAL_MIN;
            }
        }
    }

    /// A peer has been heard after a silence or a restart: there is no point in waiting to dial it.
    pub(crate) fn peer_returned(&mut self, now: Instant, peer: IpAddr) {
        for stream in self.peers.get_mut(&peer).into_iter().flat_map(|peer| &mut peer.streams) {
            let (until, wait) = match &mut stream.outgoing {
                Outgoing::Idle { until } => (until, REDIAL_MIN),
                // Its SYN may have been lost, and TCP repeats that only after a second.
                Outgoing::Dialling { until, .. } => (until, DIAL_TIMEOUT_AFTER_RETURN),
                Outgoing::Ready { .. } => continue,
            };
            *until = (*until).min(now + wait);
            self.due = self.due.min(*until);
            stream.pause = REDIAL_MIN;
        }
    }

    fn to(&self, peer: IpAddr) -> &[Stream] {
        self.peers.get(&peer).map_or(&[], |peer| &peer.streams)
    }

    /// The far ends of the links on which a peer is written to.
    pub(super) fn ready_remotes(&self, peer: IpAddr) -> impl Iterator<Item = IpAddr> {
        self.to(peer).iter().filter(|stream| stream.ready_link().is_some()).map(|stream| stream.remote)
    }

    /// Whether a link that a peer has dialled is open.
    pub(crate) fn has_incoming(&self, peer: IpAddr) -> bool {
        self.to(peer).iter().any(|one| one.incoming.is_some())
    }

    /// When the oldest open link to a peer was opened.
    pub(crate) fn open_since(&self, peer: IpAddr) -> Option<Instant> {
        self.to(peer).iter().filter(|one| one.ready_link().is_some()).map(|one| one.opened).min()
    }

    /// Whether the last dial has failed on every path to a peer.
    pub(crate) fn is_unreachable(&self, peer: IpAddr) -> bool {
        self.to(peer).iter().all(|one| one.failing_since.is_some())
    }

    /// Whether a peer's host was away on every path, and has long been back without a daemon.
    pub(crate) fn is_back_without_daemon(&self, peer: IpAddr) -> bool {
        let hosts = || self.to(peer).iter().map(|stream| stream.host);
        hosts().all(HostReturn::has_left) && hosts().any(HostReturn::lacks_daemon)
    }

    /// Whether none of several peers can be reached, so that this host may be the one that is away.
    fn is_cut_off(&self) -> bool {
        self.peers.len() > 1 && !self.peers.keys().any(|peer| self.is_ready(*peer))
    }

    /// Whether messages can be sent to a peer.
    pub(crate) fn is_ready(&self, peer: IpAddr) -> bool {
        self.to(peer).iter().any(|stream| stream.ready_link().is_some())
    }

    /// Sends a message. Returns false if there is no stream to that peer.
    pub(crate) fn send(&mut self, cx: &mut Context<'_>, peer: IpAddr, message: &Message) -> bool {
        if self.to(peer).len() < 2 {
            return self.write(cx, peer, message);
        }
        self.last_copy.1 += 1;
        let ((run, number), mut frame) = (self.last_copy, Vec::new());
        message.encode(&mut frame);
        self.write(cx, peer, &Message::Copy { run, number, frame })
    }

    /// Sends a lease datagram. Its copies are not numbered: each shows the receiver that its path works.
    pub(crate) fn send_lease(&self, cx: &mut Context<'_>, peer: IpAddr, misses_udp: bool, datagram: Vec<u8>) {
        self.write(cx, peer, &Message::Lease { misses_udp, datagram });
    }

    fn write(&self, cx: &mut Context<'_>, peer: IpAddr, message: &Message) -> bool {
        let mut is_sent = false;
        for link in self.to(peer).iter().filter_map(Stream::ready_link) {
            let mut bytes = cx.out.buffer();
            message.encode(&mut bytes);
            cx.out.send(link, bytes);
            is_sent = true;
        }
        is_sent
    }

    pub(crate) fn broadcast(&mut self, cx: &mut Context<'_>, message: &Message) {
        for peer in self.peers.keys().copied().collect::<Vec<_>>() {
            self.send(cx, peer, message);
        }
    }

    pub(crate) const fn next_deadline(&self) -> Instant {
        self.due
    }

    /// Dials, and gives up on slow dials.
    pub(crate) fn poll(&mut self, cx: &mut Context<'_>, events: &mut Vec<Event>) {
        if cx.now < self.due {
            return;
        }
        self.due = Instant::NEVER;
        let is_cut_off = self.is_cut_off();
        for (_, stream) in all(&mut self.peers) {
            let is_due = cx.now >= stream.deadline();
            match stream.outgoing {
                Outgoing::Idle { .. } if is_due => {
                    self.last_link += 2;
                    let (link, to) = (LinkId(self.last_link), SocketAddr::new(stream.remote, self.port));
                    cx.out.push(Effect::Dial { link, from: Some(stream.local), to });
                    stream.outgoing = Outgoing::Dialling { link, until: cx.now + DIAL_TIMEOUT };
                }
                Outgoing::Dialling { .. } if is_due => {
                    stream.dial_failed(cx.now, Why::TimedOut, is_cut_off, events);
                    stream.redial(cx, true);
                }
                Outgoing::Idle { .. } | Outgoing::Dialling { .. } | Outgoing::Ready { .. } => {}
            }
            self.due = self.due.min(stream.deadline());
        }
    }

    /// Handles what has happened on a link.
    pub(crate) fn link_input(
        &mut self,
        cx: &mut Context<'_>,
        link: LinkId,
        input: LinkInput<'_>,
        events: &mut Vec<Event>,
    ) {
        if let LinkInput::Accepted { from, .. } = &input {
            return self.accept(cx, link, from.ip().map(|address| address.to_canonical()), events);
        }
        let is_cut_off = matches!(input, LinkInput::Closed(_)) && self.is_cut_off();
        let found = self.peers.iter_mut().find_map(|(address, Peer { streams, copies })| {
            let stream = streams.iter_mut().find(|stream| stream.links().any(|own| own == link))?;
            Some((*address, stream, copies))
        });
        let Some((peer, stream, copies)) = found else { return };
        match (input, stream.outgoing_link() == Some(link)) {
            (LinkInput::Opened { .. }, true) => {
                stream.outgoing = Outgoing::Ready { link };
                stream.failing_since = None;
                stream.host = HostReturn::Stayed;
                stream.opened = cx.now;
                // The deadline of the dial has gone.
                self.due = cx.now;
                events.push(Event::Ready(peer));
            }
            (LinkInput::Closed(why), true) => {
                if matches!(stream.outgoing, Outgoing::Dialling { .. }) {
                    stream.dial_failed(cx.now, why, is_cut_off, events);
                } else if why == Why::Eof {
                    events.push(Event::Closed(stream.remote));
                }
                self.due = self.due.min(stream.redial(cx, false));
            }
            (LinkInput::Closed(why), false) => {
                stream.incoming = None;
                if why == Why::TimedOut {
                    // The peer knows nothing of that, and finds it out when it answers the new link.
                    self.redial_old_links(cx, peer);
                }
            }
            (LinkInput::Bytes(bytes), false) => stream.receive(cx, bytes, copies, events),
            _ => {}
        }
    }

    fn accept(&mut self, cx: &mut Context<'_>, link: LinkId, from: Option<IpAddr>, events: &mut Vec<Event>) {
        let Some((peer, stream)) = all(&mut self.peers).find(|(_, stream)| Some(stream.remote) == from)
        else {
            cx.out.push(Effect::Close { link, how: How::Abort });
            if let Some(from) =
                from.filter(|_| self.stranger_logged.is_none_or(|at| cx.now.since(at) >= STRANGER_EVERY))
            {
                self.stranger_logged = Some(cx.now);
                cx.notice(Notice::StrangerRefused { from });
            }
            return;
        };
        // A peer that dials again has given its previous link up.
        stream.close_incoming(cx);
        stream.incoming = Some(Incoming { link, frames: FrameBuffer::new() });
        if stream.ready_link().is_some() && cx.now.since(stream.opened) > STALE_AFTER {
            events.push(Event::Redialled(peer));
        }
        self.peer_returned(cx.now, peer);
    }
}

/// Every stream, with its peer.
fn all(peers: &mut SortedMap<IpAddr, Peer>) -> impl Iterator<Item = (IpAddr, &mut Stream)> {
    peers.iter_mut().flat_map(|(address, peer)| peer.streams.iter_mut().map(|stream| (*address, stream)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_that_was_overtaken_arrives_once() {
        let mut copies = Copies::default();
        let arrives = [(1, 2), (1, 1), (1, 1), (1, 2), (1, 99), (1, 3), (2, 1)].map(|(run, number)| {
            let (mut frame, mut copy) = (Vec::new(), Vec::new());
            Message::Tunnel { bytes: Vec::new() }.encode(&mut frame);
            Message::Copy { run, number, frame }.encode(&mut copy);
            copies.first(&copy).expect("it decodes").is_some()
        });
        assert_eq!(arrives, [true, true, false, false, true, false, true]);
    }
}
