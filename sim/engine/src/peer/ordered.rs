//! Ordered messages: frames on one simulated TCP connection for each direction between two hosts.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use standin_base::machine::{Effect, How, LinkId, Machine, Outbox};
use standin_base::time::{Duration, Instant};

use super::HostId;

/// A frame begins with these bytes and the length of its message. They tell garbage on a stream from frames.
const MAGIC: [u8; 4] = *b"\xd1msg";
const HEAD: usize = 8;
/// After this time, the next message abandons a connection that has not opened.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The kernel retransmits at least this often, so that a healed link does not stay silent for minutes.
pub(super) const RETRANSMIT_MAX: Duration = Duration::from_secs(1);

/// The message of a whole frame.
pub(super) fn message(frame: &[u8]) -> Option<&[u8]> {
    frame.strip_prefix(&MAGIC)?.get(HEAD - MAGIC.len()..)
}

struct Outgoing {
    link: LinkId,
    /// Until it opens: when it was dialled, and the frames that wait.
    opening: Option<(Instant, Vec<Vec<u8>>)>,
}

/// The connections of one daemon.
#[derive(Default)]
pub(super) struct Connections {
    dialled: u64,
    outgoing: BTreeMap<HostId, Outgoing>,
    /// The sender, and the bytes of an incomplete frame.
    incoming: BTreeMap<LinkId, (HostId, Vec<u8>)>,
}

impl Connections {
    pub(super) fn send<M: Machine>(
        &mut self,
        now: Instant,
        (host, to): (HostId, SocketAddr),
        message: &[u8],
        out: &mut Outbox<M>,
    ) {
        let frame = [&MAGIC, &(message.len() as u32).to_le_bytes(), message].concat();
        match self.outgoing.get_mut(&host) {
            Some(Outgoing { link, opening: None }) => return out.send(*link, frame),
            Some(Outgoing { opening: Some((since, waiting)), .. }) if now < *since + CONNECT_TIMEOUT => {
                return waiting.push(frame);
            }
            Some(Outgoing { link, .. }) => out.push(Effect::Close { link: *link, how: How::Abort }),
            None => {}
        }
        self.dialled += 1;
        let link = LinkId(2 * self.dialled);
        out.push(Effect::Dial { link, from: None, to });
        self.outgoing.insert(host, Outgoing { link, opening: Some((now, vec![frame])) });
    }

    /// A dialled connection is open; returns its host.
    pub(super) fn opened<M: Machine>(&mut self, link: LinkId, out: &mut Outbox<M>) -> Option<HostId> {
        let (host, outgoing) = self.outgoing.iter_mut().find(|(_, outgoing)| outgoing.link == link)?;
        let (_, waiting) = outgoing.opening.take()?;
        waiting.into_iter().for_each(|frame| out.send(link, frame));
        Some(*host)
    }

    /// A host's new connection replaces its old one, whose messages would be out of order from now on.
    pub(super) fn accepted<M: Machine>(&mut self, link: LinkId, from: HostId, out: &mut Outbox<M>) {
        if let Some((&old, _)) = self.incoming.iter().find(|(_, (host, _))| *host == from) {
            self.abort(old, out);
        }
        self.incoming.insert(link, (from, Vec::new()));
    }

    /// The sender of these bytes, and the messages that they complete. Garbage resets the connection.
    pub(super) fn received<M: Machine>(
        &mut self,
        link: LinkId,
        bytes: &[u8],
        out: &mut Outbox<M>,
    ) -> Option<(HostId, Vec<Vec<u8>>)> {
        let (from, held) = self.incoming.get_mut(&link)?;
        let (from, mut messages) = (*from, Vec::new());
        held.extend_from_slice(bytes);
        while let Some(&[a, b, c, d, length @ ..]) = held.first_chunk::<HEAD>() {
            if [a, b, c, d] != MAGIC {
                self.abort(link, out);
                break;
            }
            let end = HEAD + u32::from_le_bytes(length) as usize;
            let Some(message) = held.get(HEAD..end) else { break };
            messages.push(message.to_vec());
            held.drain(..end);
        }
        Some((from, messages))
    }

    pub(super) fn closed(&mut self, link: LinkId) {
        self.incoming.remove(&link);
        self.outgoing.retain(|_, outgoing| outgoing.link != link);
    }

    fn abort<M: Machine>(&mut self, link: LinkId, out: &mut Outbox<M>) {
        self.closed(link);
        out.push(Effect::Close { link, how: How::Abort });
    }
}
