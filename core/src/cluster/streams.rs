//! The TCP streams between nodes. Each node dials every other, and writes only on the link that it has dialled.
//!
//! A node of an earlier release speaks another protocol on the same port. Its links are kept open, because it hands its
//! addresses over at a shutdown only while they are; but nothing is written to it, and what it sends is discarded.

use alloc::vec::Vec;
use core::net::{IpAddr, SocketAddr};

use super::context::Context;
use super::notice::Notice;
use super::wire::{Frames, Message};
use crate::bytes::{DecodeError, FrameBuffer};
use crate::machine::{Effect, How, LinkId, LinkInput, Why};
use crate::sorted::SortedMap;
use crate::time::{Duration, Instant};

/// The pause before dialling again. It doubles with each failure.
const REDIAL_MIN: Duration = Duration::from_millis(50);
const REDIAL_MAX: Duration = Duration::from_secs(1);
const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// A peer that has shown nothing of its release for this long after a link opened is taken for a current one.
const RELEASE_TIMEOUT: Duration = Duration::from_millis(250);
/// A node that cannot be dialled for this long is logged.
const UNREACHABLE_AFTER: Duration = Duration::from_secs(10);
/// A stranger is logged at most this often.
const STRANGER_EVERY: Duration = Duration::from_secs(60);

/// Which stream protocol a peer speaks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) enum Release {
    #[default]
    Unknown,
    Current,
    Previous,
}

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
    /// Nothing has been written yet. If the peer's release is still unknown at `until`, it counts as current.
    Open {
        link: LinkId,
        until: Instant,
    },
    Ready {
        link: LinkId,
    },
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Incoming {
    link: LinkId,
    frames: FrameBuffer<Frames>,
    /// What the link's first bytes have shown.
    release: Release,
}

#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Stream {
    outgoing: Outgoing,
    incoming: Option<Incoming>,
    release: Release,
    pause: Duration,
    /// Since when dialling fails; never, once that has been logged.
    failing_since: Option<Instant>,
}

impl Stream {
    const fn outgoing_link(&self) -> Option<LinkId> {
        match self.outgoing {
            Outgoing::Idle { .. } => None,
            Outgoing::Dialling { link, .. } | Outgoing::Open { link, .. } | Outgoing::Ready { link } => {
                Some(link)
            }
        }
    }

    const fn deadline(&self) -> Instant {
        match self.outgoing {
            Outgoing::Idle { until } | Outgoing::Dialling { until, .. } | Outgoing::Open { until, .. } => {
                until
            }
            Outgoing::Ready { .. } => Instant::NEVER,
        }
    }
}

/// What has happened on the streams.
#[derive(Debug)]
pub(super) enum Event {
    /// Messages can be sent to a peer from now on.
    Ready(IpAddr),
    Received(IpAddr, Message),
    Undecodable(IpAddr, DecodeError),
    /// A peer could not be dialled for so long.
    Unreachable(IpAddr, Duration, Why),
}

/// The streams to and from all peers.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Streams {
    own: SocketAddr,
    peers: SortedMap<IpAddr, Stream>,
    last_link: u64,
    due: Instant,
    stranger_logged: Option<Instant>,
}

impl Streams {
    pub(super) const fn new(own: SocketAddr) -> Self {
        Self { own, peers: SortedMap::new(), last_link: 0, due: Instant::NEVER, stranger_logged: None }
    }

    /// Keeps streams with these peers, and with no others.
    pub(super) fn set_peers(&mut self, cx: &mut Context<'_>, peers: &[IpAddr]) {
        self.peers.retain(|address, stream| {
            let stays = peers.contains(address);
            let links = stream
                .outgoing_link()
                .into_iter()
                .chain(stream.incoming.as_ref().map(|incoming| incoming.link));
            links.filter(|_| !stays).for_each(|link| cx.out.push(Effect::Close { link, how: How::Orderly }));
            stays
        });
        for address in peers {
            let (outgoing, release) = (Outgoing::Idle { until: cx.now }, Release::Unknown);
            let new = Stream { outgoing, incoming: None, release, pause: REDIAL_MIN, failing_since: None };
            self.peers.entry(*address).or_insert(new);
        }
        self.due = cx.now;
    }

    /// A peer is lost. Its host may have lost power, which would leave our link open on this side only.
    pub(super) fn peer_lost(&mut self, cx: &mut Context<'_>, peer: IpAddr) {
        self.redial(cx, peer, true);
    }

    /// A peer has been heard after a silence or a restart: there is no point in waiting to dial it.
    pub(super) fn peer_returned(&mut self, now: Instant, peer: IpAddr) {
        if let Some(Stream { outgoing: Outgoing::Idle { until }, pause, .. }) = self.peers.get_mut(&peer) {
            (*until, *pause) = ((*until).min(now + REDIAL_MIN), REDIAL_MIN);
            self.due = self.due.min(*until);
        }
    }

    /// A heartbeat has shown a peer's release.
    pub(super) fn set_release(&mut self, now: Instant, peer: IpAddr, release: Release) {
        if let Some(stream) = self.peers.get_mut(&peer).filter(|stream| stream.release != release) {
            stream.release = release;
            self.due = now;
        }
    }

    pub(super) fn release(&self, peer: IpAddr) -> Release {
        self.peers.get(&peer).map_or(Release::Unknown, |stream| stream.release)
    }

    /// Whether the link to a peer is open, whatever its release.
    pub(super) fn is_open(&self, peer: IpAddr) -> bool {
        let outgoing = self.peers.get(&peer).map(|stream| stream.outgoing);
        matches!(outgoing, Some(Outgoing::Open { .. } | Outgoing::Ready { .. }))
    }

    /// Sends a message. Returns false if there is no stream to that peer.
    pub(super) fn send(&self, cx: &mut Context<'_>, peer: IpAddr, message: &Message) -> bool {
        let Some(Stream { outgoing: Outgoing::Ready { link }, .. }) = self.peers.get(&peer) else {
            return false;
        };
        let mut bytes = cx.out.buffer();
        message.encode(&mut bytes);
        cx.out.send(*link, bytes);
        true
    }

    pub(super) fn broadcast(&self, cx: &mut Context<'_>, message: &Message) {
        for peer in self.peers.keys() {
            self.send(cx, *peer, message);
        }
    }

    pub(super) const fn next_deadline(&self) -> Instant {
        self.due
    }

    /// Dials, gives up on slow dials, and reports streams that have become ready.
    pub(super) fn poll(&mut self, cx: &mut Context<'_>, events: &mut Vec<Event>) {
        if cx.now < self.due {
            return;
        }
        let mut timed_out = Vec::new();
        for (address, stream) in &mut self.peers {
            let is_due = cx.now >= stream.deadline();
            match (stream.outgoing, stream.release) {
                (Outgoing::Idle { .. }, _) if is_due => {
                    self.last_link += 2;
                    let (link, to) = (LinkId(self.last_link), SocketAddr::new(*address, self.own.port()));
                    cx.out.push(Effect::Dial { link, from: Some(self.own.ip()), to });
                    stream.outgoing = Outgoing::Dialling { link, until: cx.now + DIAL_TIMEOUT };
                }
                (Outgoing::Dialling { .. }, _) if is_due => timed_out.push(*address),
                (Outgoing::Open { link, .. }, Release::Previous) => {
                    stream.outgoing = Outgoing::Open { link, until: Instant::NEVER };
                }
                (Outgoing::Open { link, .. }, release) if is_due || release == Release::Current => {
                    stream.outgoing = Outgoing::Ready { link };
                    events.push(Event::Ready(*address));
                }
                _ => {}
            }
        }
        for peer in timed_out {
            self.dial_failed(cx.now, peer, Why::TimedOut, events);
            self.redial(cx, peer, true);
        }
        self.due = self.peers.values().map(Stream::deadline).min().unwrap_or(Instant::NEVER);
    }

    fn dial_failed(&mut self, now: Instant, peer: IpAddr, why: Why, events: &mut Vec<Event>) {
        let Some(stream) = self.peers.get_mut(&peer) else { return };
        let since = now.since(*stream.failing_since.get_or_insert(now));
        if since >= UNREACHABLE_AFTER {
            stream.failing_since = Some(Instant::NEVER);
            events.push(Event::Unreachable(peer, since, why));
        }
    }

    /// Gives the outgoing link up, and schedules the next dial. The peer may be of another release by then.
    fn redial(&mut self, cx: &mut Context<'_>, peer: IpAddr, close: bool) {
        let Some(stream) = self.peers.get_mut(&peer) else { return };
        if let Some(link) = stream.outgoing_link().filter(|_| close) {
            cx.out.push(Effect::Close { link, how: How::Abort });
        }
        let until = cx.now + stream.pause;
        (stream.outgoing, stream.release) = (Outgoing::Idle { until }, Release::Unknown);
        stream.pause = stream.pause.times(2).min(REDIAL_MAX);
        self.due = self.due.min(until);
    }

    /// Handles what has happened on a link.
    pub(super) fn link_input(
        &mut self,
        cx: &mut Context<'_>,
        link: LinkId,
        input: LinkInput<'_>,
        events: &mut Vec<Event>,
    ) {
        if let LinkInput::Accepted { from, .. } = &input {
            return self.accept(cx, link, from.ip().map(|address| address.to_canonical()));
        }
        let owns = |stream: &Stream| {
            stream.outgoing_link() == Some(link)
                || stream.incoming.as_ref().is_some_and(|incoming| incoming.link == link)
        };
        let Some((&peer, stream)) = self.peers.iter_mut().find(|(_, stream)| owns(stream)) else { return };
        match (input, stream.outgoing_link() == Some(link)) {
            (LinkInput::Opened { .. }, true) => {
                stream.outgoing = Outgoing::Open { link, until: cx.now + RELEASE_TIMEOUT };
                (stream.failing_since, self.due) = (None, cx.now);
            }
            (LinkInput::Closed(why), true) => {
                if matches!(stream.outgoing, Outgoing::Dialling { .. }) {
                    self.dial_failed(cx.now, peer, why, events);
                }
                self.redial(cx, peer, false);
            }
            (LinkInput::Closed(_), false) => stream.incoming = None,
            (LinkInput::Bytes(bytes), false) => self.receive(cx, peer, bytes, events),
            _ => {}
        }
    }

    fn accept(&mut self, cx: &mut Context<'_>, link: LinkId, from: Option<IpAddr>) {
        let Some((peer, stream)) = from.and_then(|from| Some((from, self.peers.get_mut(&from)?))) else {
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
        let new = Incoming { link, frames: FrameBuffer::new(), release: Release::Unknown };
        if let Some(Incoming { link, .. }) = stream.incoming.replace(new) {
            cx.out.push(Effect::Close { link, how: How::Abort });
        }
        self.peer_returned(cx.now, peer);
    }

    fn receive(&mut self, cx: &mut Context<'_>, peer: IpAddr, mut bytes: &[u8], events: &mut Vec<Event>) {
        let Some(stream) = self.peers.get_mut(&peer) else { return };
        let Some(incoming) = &mut stream.incoming else { return };
        while incoming.release != Release::Previous {
            let frame = incoming.frames.next_frame(&mut bytes);
            match frame.and_then(|frame| frame.map(|frame| Message::decode(&frame)).transpose()) {
                Ok(None) => break,
                Ok(Some(message)) => {
                    incoming.release = Release::Current;
                    events.extend(message.map(|message| Event::Received(peer, message)));
                }
                Err(DecodeError::BadValue { field: "magic", .. }) if incoming.release == Release::Unknown => {
                    incoming.release = Release::Previous;
                }
                Err(error) => {
                    cx.out.push(Effect::Close { link: incoming.link, how: How::Abort });
                    stream.incoming = None;
                    return events.push(Event::Undecodable(peer, error));
                }
            }
        }
        if let release @ (Release::Current | Release::Previous) = incoming.release {
            self.set_release(cx.now, peer, release);
        }
    }
}
