//! Whom to ask for records, and when: each differing history once, and one peer at a time.

use alloc::collections::BTreeMap;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::HistoryDigest;
use super::record::RecordId;

/// How long a peer may take to reply. The others wait meanwhile.
const REPLY_TIMEOUT: Duration = Duration::from_secs(2);
/// The pause between two fetches from one peer. It doubles with each timeout.
const PAUSE: Duration = Duration::from_millis(500);
const PAUSE_MAX: Duration = Duration::from_secs(8);
/// A whole history has far fewer pages. A peer that sends more must not keep the others from their turn.
const PAGES_MAX: u32 = 10_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Fetching {
    peers: BTreeMap<IpAddr, Peer>,
    current: Option<Fetch>,
}

#[derive(Clone, Debug, Default)]
struct Peer {
    digest: HistoryDigest,
    /// The digest that it had when the last complete fetch began.
    fetched: Option<HistoryDigest>,
    not_before: Instant,
    pause: Duration,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Fetch {
    pub(super) peer: IpAddr,
    pub(super) after: Option<RecordId>,
    digest: HistoryDigest,
    pages: u32,
    /// When the reply is overdue; none until the request has been sent.
    timeout: Option<Instant>,
}

impl Fetching {
    pub(super) fn peer_reported(&mut self, peer: IpAddr, digest: Option<HistoryDigest>) {
        if let Some(digest) = digest {
            self.peers.entry(peer).or_default().digest = digest;
        } else {
            self.peers.remove(&peer);
            self.current.take_if(|fetch| fetch.peer == peer);
        }
    }

    /// The peer with an unfetched history that has waited longest.
    fn next_peer(&self, own: HistoryDigest) -> Option<(&IpAddr, &Peer)> {
        let differing =
            self.peers.iter().filter(|(_, peer)| peer.digest != own && Some(peer.digest) != peer.fetched);
        differing.min_by_key(|(_, peer)| peer.not_before)
    }

    pub(super) fn next_poll(&self, own: HistoryDigest) -> Option<Instant> {
        match self.current {
            Some(fetch) => Some(fetch.timeout.unwrap_or(Instant::START)),
            None => self.next_peer(own).map(|(_, peer)| peer.not_before),
        }
    }

    /// The page to ask for now.
    pub(super) fn poll(&mut self, now: Instant, own: HistoryDigest) -> Option<Fetch> {
        let is_overdue = |fetch: &mut Fetch| fetch.timeout.is_some_and(|timeout| now >= timeout);
        if let Some(failed) = self.current.take_if(is_overdue)
            && let Some(peer) = self.peers.get_mut(&failed.peer)
        {
            peer.pause = peer.pause.times(2).clamp(PAUSE, PAUSE_MAX);
            peer.not_before = now + peer.pause;
        }

        if self.current.is_none() {
            let (address, peer) = self.next_peer(own).filter(|(_, peer)| peer.not_before <= now)?;
            self.current =
                Some(Fetch { peer: *address, after: None, digest: peer.digest, pages: 0, timeout: None });
        }

        let fetch = self.current.as_mut().filter(|fetch| fetch.timeout.is_none())?;
        fetch.timeout = Some(now + REPLY_TIMEOUT);
        Some(*fetch)
    }

    /// A peer has sent the page `after` one record. A reply to another request than the current one changes nothing here.
    pub(super) fn replied(
        &mut self,
        now: Instant,
        from: IpAddr,
        after: Option<RecordId>,
        continues_after: Option<RecordId>,
    ) {
        let Some(fetch) = self.current.take_if(|fetch| fetch.peer == from && fetch.after == after) else {
            return;
        };

        if continues_after > after && fetch.pages < PAGES_MAX {
            self.current =
                Some(Fetch { after: continues_after, pages: fetch.pages + 1, timeout: None, ..fetch });
        } else if let Some(peer) = self.peers.get_mut(&from) {
            peer.fetched = Some(fetch.digest);
            peer.pause = Duration::ZERO;
            peer.not_before = now + PAUSE;
        }
    }
}
