//! Which rules say who serves a public address: CTDB's takeover runs, or the leases of a majority.
//!
//! Clusters in which only some nodes support leases. Beside stock ctdbd, or `standind --no-quorum`, all follow
//! CTDB's rules.
//!
//! A node that knows leases says so on its link to each node as soon as they are connected, and again when it has
//! something else to say. Others pass over that message, and are known by their silence.

use alloc::collections::BTreeSet;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::clock_rate::{ClockRate, SAID_EVERY};
use standin_leases::timing::{EXTERNAL_GRANT, Timing};

use super::super::super::notice::Notice;
use super::super::super::types::{Pnn, SrvId};
use super::super::super::wire::MessageData;
use super::super::{Daemon, Out};

/// A node that is connected for so long, speaks, and has not said that it knows leases, does not.
pub(super) const SAID_WITHIN: Duration = Duration::from_secs(2);

/// The rules in force, and how things stand by them.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) enum Rules {
    /// CTDB's: a leader places addresses by takeover runs.
    TakeoverRuns {
        /// How long leases last once all nodes know them, and there are more than two.
        leases: Option<Timing>,
    },
    /// The leases of a majority.
    Leases(Lease),
}

/// What the leases say of this node.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct Lease {
    pub(in super::super) timing: Timing,
    /// The node that leads by them.
    pub(in super::super) leader: Option<Pnn>,
    /// Whether a majority lets this node have addresses.
    pub(in super::super) is_held: bool,
    /// The addresses that it is to serve.
    pub(in super::super) serves: BTreeSet<IpAddr>,
}

impl Default for Rules {
    fn default() -> Self {
        Self::TakeoverRuns { leases: None }
    }
}

impl Rules {
    /// The rules that a node starts with.
    pub(in super::super) fn new(leases: Option<Timing>) -> Self {
        leases.map_or_else(Self::default, Self::by_lease)
    }

    const fn by_lease(timing: Timing) -> Self {
        Self::Leases(Lease { timing, leader: None, is_held: false, serves: BTreeSet::new() })
    }

    /// How things stand by leases, if they are in force.
    pub(in super::super) const fn lease(&self) -> Option<&Lease> {
        match self {
            Self::Leases(lease) => Some(lease),
            Self::TakeoverRuns { .. } => None,
        }
    }

    /// Whether leases are in force.
    pub(in super::super) const fn are_leases(&self) -> bool {
        self.lease().is_some()
    }

    /// How long leases last, in force or not; none on a node that knows none.
    pub(in super::super) fn timing(&self) -> Option<Timing> {
        match self {
            Self::Leases(lease) => Some(lease.timing),
            Self::TakeoverRuns { leases } => *leases,
        }
    }

    /// Leases last so from now on.
    pub(in super::super) const fn set_timing(&mut self, timing: Timing) {
        match self {
            Self::Leases(lease) => lease.timing = timing,
            Self::TakeoverRuns { leases } => *leases = Some(timing),
        }
    }

    /// The leases say whether this node is to serve an address.
    pub(in super::super) fn set_leased(&mut self, address: IpAddr, serves: bool) {
        if let Self::Leases(lease) = self {
            if serves {
                lease.serves.insert(address);
            } else {
                lease.serves.remove(&address);
            }
        }
    }

    /// Leases begin: this node is to serve these addresses.
    pub(in super::super) fn set_all_leased(&mut self, all: impl Iterator<Item = IpAddr>) {
        if let Self::Leases(lease) = self {
            lease.serves = all.collect();
        }
    }

    /// Whether this node is to serve an address by its lease; none where CTDB's rules hold.
    pub(in super::super) fn leased(&self, address: IpAddr) -> Option<bool> {
        self.lease().map(|lease| lease.serves.contains(&address))
    }
}

/// What a node says of leases: that it knows them, and this.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Word {
    /// The node knows of another that lacks leases.
    mixed: bool,
    /// The node goes by CTDB's rules now.
    by_ctdb: bool,
    /// The node has outgrown leases, and counts as one that lacks them.
    #[cfg_attr(feature = "serde", serde(default))]
    withdrawn: bool,
}

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Peer {
    /// Since when the node is connected.
    since: Option<Instant>,
    /// What the node has said on this connection.
    word: Option<Word>,
    /// A heartbeat has come since: it knows leases, though its word may take long on a bad network.
    beats: bool,
    /// When its last heartbeat came, unless it followed CTDB's rules then.
    #[cfg_attr(feature = "serde", serde(default))]
    requested_lease: Option<Instant>,
    /// How many heartbeats have come.
    #[cfg_attr(feature = "serde", serde(default))]
    heartbeats: u64,
    /// The digest of its addresses that was noted last, and which change of ours that was.
    #[cfg_attr(feature = "serde", serde(default))]
    noted: Option<(u64, u64)>,
    /// The node knew no leases when it was last connected.
    without: bool,
    /// The node went by CTDB's rules when it last said so: whatever it has may still be on.
    by_ctdb: bool,
    /// The node's clock, on this connection.
    #[cfg_attr(feature = "serde", serde(default))]
    clock: ClockRate,
}

impl Peer {
    fn has_withdrawn(&self) -> bool {
        self.word.is_some_and(|word| word.withdrawn)
    }

    /// Whether the node has been connected for long enough to announce leases, and has not.
    fn is_silent(&self, now: Instant) -> bool {
        !self.beats && self.word.is_none() && self.since.is_some_and(|since| now.since(since) >= SAID_WITHIN)
    }
}

/// Which nodes know leases.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct LeaseWords {
    peers: SortedMap<Pnn, Peer>,
    said: Word,
    /// When all were last told what our clock shows.
    #[cfg_attr(feature = "serde", serde(default))]
    clock_said: Instant,
}

impl LeaseWords {
    /// What this node says, with its clock and the nodes that lack leases.
    fn message(&self, now: Instant) -> MessageData {
        let Word { mixed, by_ctdb, withdrawn } = self.said;
        let word = u8::from(mixed) | u8::from(by_ctdb) << 1 | u8::from(withdrawn) << 2;
        let mut data = [&[word, 0, 0, 0][..], &now.0.to_le_bytes()].concat();
        let lacking = self.peers.iter().filter(|(_, peer)| peer.without);
        data.extend(lacking.flat_map(|(pnn, _)| pnn.0.to_le_bytes()));
        MessageData::Raw { srvid: SrvId::KNOWS_LEASES, data }
    }

    /// Whether a node has said, since it is connected, that it knows leases.
    pub(in super::super) fn knows_leases(&self, pnn: Pnn) -> bool {
        self.peers.get(&pnn).and_then(|peer| peer.word).is_some_and(|word| !word.withdrawn)
    }

    /// Whether a node uses leases, and knows of no node that lacks them. Until it is connected, which can take seconds
    /// after a reboot, its heartbeats tell.
    pub(super) fn uses_leases(&self, now: Instant, pnn: Pnn) -> bool {
        let Some(peer) = self.peers.get(&pnn) else { return false };
        match peer.word {
            Some(word) => !word.mixed && !word.by_ctdb,
            None => peer.requested_lease.is_some_and(|at| now.since(at) < SAID_WITHIN),
        }
    }

    /// A node's heartbeat requests a grant of this length.
    pub(super) fn note_request(&mut self, now: Instant, from: Pnn, grant: Duration) {
        self.peers.entry(from).or_default().requested_lease = (grant < EXTERNAL_GRANT).then_some(now);
    }

    /// Whether a node lacked leases when it was last connected.
    pub(super) fn lacks_leases(&self, pnn: Pnn) -> bool {
        self.peers.get(&pnn).is_some_and(|peer| peer.without)
    }

    /// What was noted last of the addresses of a node.
    pub(in super::super) fn noted(&self, pnn: Pnn) -> Option<(u64, u64)> {
        self.peers.get(&pnn).and_then(|peer| peer.noted)
    }

    pub(in super::super) fn note(&mut self, pnn: Pnn, noted: (u64, u64)) {
        self.peers.entry(pnn).or_default().noted = Some(noted);
    }

    /// How many heartbeats have come from a node.
    pub(in super::super) fn heartbeats(&self, pnn: Pnn) -> u64 {
        self.peers.get(&pnn).map_or(0, |peer| peer.heartbeats)
    }
}

impl Daemon {
    /// Whether this node was started with leases, whether or not they are in use.
    pub(in super::super) fn knows_leases(&self) -> bool {
        self.rules.timing().is_some()
    }

    /// A node is connected: it is told that this one knows leases.
    pub(in super::super) fn say_lease_word(&mut self, now: Instant, out: Out<'_>, to: Pnn) {
        if self.knows_leases() {
            self.lease_words.peers.entry(to).or_default().since = Some(now);
            self.tell(out, to, &self.lease_words.message(now));
        }
    }

    /// This node follows CTDB's rules for good, and tells the others.
    pub(super) fn announce_withdrawal(&mut self, now: Instant, out: Out<'_>) {
        self.rules = Rules::TakeoverRuns { leases: self.rules.timing() };
        self.changed = true;
        self.prompt();

        self.lease_words.said = Word { mixed: true, by_ctdb: true, withdrawn: true };
        self.tell(out, Pnn::BROADCAST_CONNECTED, &self.lease_words.message(now));
    }

    /// A node says that it knows leases, and what its clock shows.
    pub(in super::super) fn lease_word_heard(&mut self, now: Instant, out: Out<'_>, from: Pnn, data: &[u8]) {
        if let (true, &[word, ..]) = (self.knows_leases(), data) {
            let peer = self.lease_words.peers.entry(from).or_default();
            peer.word = Some(Word { mixed: word & 1 != 0, by_ctdb: word & 2 != 0, withdrawn: word & 4 != 0 });
            (peer.without, peer.by_ctdb) = (false, word & 2 != 0);
            let theirs = data.get(4..).and_then(|clock| Some(u64::from_le_bytes(*clock.first_chunk()?)));
            if let Some(millionths) = theirs.and_then(|theirs| peer.clock.heard(now, theirs)) {
                out.notice(Notice::ClockApart { pnn: from, millionths });
            }
            // Of nodes that this one has not met, others remember it.
            for lacking in data.get(12..).unwrap_or_default().as_chunks().0 {
                let lacking = Pnn(u32::from_le_bytes(*lacking));
                if self.state.is_peer(lacking) && lacking != from {
                    let peer = self.lease_words.peers.entry(lacking).or_default();
                    peer.without |= peer.word.is_none() && !peer.beats;
                }
            }
        }
    }

    /// A heartbeat has come.
    pub(in super::super) fn heartbeat_heard(&mut self, from: Pnn) {
        if let Some(peer) = self.lease_words.peers.get_mut(&from) {
            (peer.beats, peer.without) = (true, false);
            peer.heartbeats += 1;
        }
    }

    /// The connection with a node is over.
    pub(in super::super) fn forget_lease_word(&mut self, of: Pnn) {
        if let Some(peer) = self.lease_words.peers.get_mut(&of) {
            (peer.since, peer.word, peer.beats) = (None, None, false);
            peer.clock = ClockRate::default();
        }
    }

    /// Whether this node goes by CTDB's rules from now on. It does once a majority of the voters knows of a node
    /// without leases: a node that has merely lost contact never hears that. Without a lease it is enough to be
    /// connected to such a node, which serves without a majority anyway. It does no more once no such node is
    /// left, and it has a lease, and no address is being moved.
    pub(in super::super) fn goes_by_ctdb(
        &mut self,
        now: Instant,
        out: Out<'_>,
        voters: &[Member],
        leased: bool,
        calm: bool,
    ) -> bool {
        for (pnn, peer) in self.lease_words.peers.iter_mut() {
            peer.without |= peer.has_withdrawn() || (peer.is_silent(now) && self.keepalive.has_heard(*pnn));
        }
        let known = |voter: &Member| Some((Pnn(voter.0), self.lease_words.peers.get(&Pnn(voter.0))?));
        let peers = || voters.iter().filter_map(known);
        let without = peers().find(|(_, peer)| peer.without).map(|(pnn, _)| pnn);
        // A node that has no lease has nothing to lose, and follows the others.
        let says = |peer: &Peer| {
            let word = peer.word.unwrap_or_default();
            peer.since.is_some() && (peer.without || word.mixed || (word.by_ctdb && !leased))
        };
        let saying = peers().filter(|(_, peer)| says(peer)).count() + usize::from(without.is_some());
        let all_know = peers().all(|(_, peer)| match peer.since {
            Some(_) => peer.word.is_some_and(|word| !word.mixed),
            None => !peer.by_ctdb,
        });
        let is_beside_ctdbd = peers().any(|(_, peer)| peer.without && peer.is_silent(now));
        let is_mixed = saying > voters.len() / 2 || (is_beside_ctdbd && !leased);
        match self.rules {
            // Of two, either would lose all with the other.
            Rules::Leases(Lease { timing, .. }) if voters.len() < 3 || is_mixed => {
                self.rules = Rules::TakeoverRuns { leases: Some(timing) };
                out.notice(match voters.len() as u32 {
                    nodes @ ..3 => Notice::NoMajorityPossible { nodes },
                    _ => Notice::LeasesOff { without },
                });
                self.changed = true;
                self.prompt();
            }
            Rules::TakeoverRuns { leases: Some(timing) }
                if without.is_none() && all_know && leased && calm && voters.len() > 2 =>
            {
                self.rules = Rules::by_lease(timing);
                out.notice(Notice::LeasesOn);
                out.notice(Notice::LeaseTaken);
            }
            Rules::Leases(_) | Rules::TakeoverRuns { .. } => {}
        }
        let by_ctdb = !self.rules.are_leases();
        let word = Word { mixed: without.is_some(), by_ctdb, withdrawn: false };
        let clock_due = now.since(self.lease_words.clock_said) >= SAID_EVERY;
        if core::mem::replace(&mut self.lease_words.said, word) != word || clock_due {
            self.lease_words.clock_said = now;
            self.tell(out, Pnn::BROADCAST_CONNECTED, &self.lease_words.message(now));
        }
        by_ctdb
    }
}
