//! Decides which [`Rules`] place the public addresses: CTDB's takeover runs, or the leases of a majority.
//!
//! Leases are used only if there are at least three nodes and all of them support leases. Beside stock ctdbd, or
//! `standind --no-quorum`, all nodes follow CTDB's rules. Such a cluster is *mixed*.
//!
//! A node that supports leases sends an [`Announcement`] to each node as soon as they are connected, and again when its
//! content changes. Other nodes ignore that message, and are recognised by their silence.
//!
//! [`Daemon::update_rules`] switches between the rules. CTDB's rules do not prevent split brain, so a node that has a lease
//! never falls back to them merely because it has lost contact with others.
//!
//! A node gives up leases if there are too few voters, if a majority reports a mixed cluster, or if it has no lease and is
//! connected to a node that lacks leases. It returns to them once it has a lease, no address is moving, there are enough
//! voters, and none of them stands in the way.
//!
//! Terms:
//!
//! - A *takeover run* is CTDB's way to move addresses: its *recovery daemon* tells each node what to release and to take.
//! - A *voter* is a node that counts towards a majority. Each node sends *heartbeats*, which request a *grant* of some length
//!   from the voters. It *has a lease* while a majority's grants last. This goes on under CTDB's rules, to allow a switch.
//! - A `Pnn` is a node's number, and a `Member` is the same number in the lease protocol.
//! - An announcement here has nothing to do with ARP.
//!
//! Recordings store the types that derive `Serialize`, so a renamed field needs an `alias`, and a new one a `default`.
//!
//! `Daemon` has the state of this file in `rules` and `lease_announcements`. These files drive it:
//!
//! - `majority.rs` runs the lease protocol, under either rules. It calls `update_rules`, reports heartbeats, and keeps
//!   `leader`, `is_held` and `serves` of `Lease` current.
//! - `node_liveness.rs` and `packets.rs`, one directory up, report connections and incoming announcements.
//! - `limits.rs` withdraws from leases if the cluster is too large for them, and `early_startup.rs` asks what the peers use.
//!
//! Of the rest of `Daemon`, this file uses `tell` (sends a message), `state.is_peer` (whether a number is another node's),
//! `keepalive.has_heard` (something has arrived from a node since the last tick), and what `request_takeover_run` wraps.
//! `Out` collects effects: messages, and log events (`Notice`).

use alloc::collections::BTreeSet;
use core::net::IpAddr;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};
use standin_leases::Member;
use standin_leases::clock_rate::{ClockRate, READING_INTERVAL};
use standin_leases::timing::{EXTERNAL_GRANT, Timing};

use super::super::super::notice::Notice;
use super::super::super::types::{Pnn, SrvId};
use super::super::super::wire::MessageData;
use super::super::{Daemon, Out};

/// A node that is connected for this long, and sends messages but no announcement, does not support leases.
pub(super) const SAID_WITHIN: Duration = Duration::from_secs(2);

/// With two nodes, each would lose its lease when the other fails.
const MIN_VOTERS: usize = 3;

// The message of an announcement, in little endian. Nodes of other versions read it, so its layout must not change.
//
//   bytes 0..4    one byte of flags, then padding
//   bytes 4..12   the sender's clock in microseconds (optional)
//   bytes 12..    a `u32` for each node that the sender knows to lack leases (optional)
const CLOCK_OFFSET: usize = 4;
const LACKING_OFFSET: usize = CLOCK_OFFSET + size_of::<u64>();

/// The digest of a node's address lists, and how often this node's own addresses had changed when it processed them.
///
/// It has no bearing on the rules. This file only stores it for `reports.rs`, and never looks inside.
type ReportVersion = (u64, u64);

/// The active rules, with their state.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) enum Rules {
    /// CTDB's: a leader places addresses by takeover runs.
    TakeoverRuns {
        /// The timing for leases, should they become possible. None if this node does not support them.
        leases: Option<Timing>,
    },
    /// The leases of a majority.
    Leases(Lease),
}

/// This node's state in the lease protocol.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct Lease {
    pub(in super::super) timing: Timing,
    /// The leader of the lease protocol.
    pub(in super::super) leader: Option<Pnn>,
    /// Whether a majority lets this node have addresses.
    pub(in super::super) is_held: bool,
    /// The addresses that this node is to serve.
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

    /// This node's state in the lease protocol, if leases are active.
    pub(in super::super) const fn lease(&self) -> Option<&Lease> {
        match self {
            Self::Leases(lease) => Some(lease),
            Self::TakeoverRuns { .. } => None,
        }
    }

    /// Whether leases are active.
    pub(in super::super) const fn are_leases(&self) -> bool {
        self.lease().is_some()
    }

    /// The timing of leases, active or not. None if this node does not support them.
    pub(in super::super) fn timing(&self) -> Option<Timing> {
        match self {
            Self::Leases(lease) => Some(lease.timing),
            Self::TakeoverRuns { leases } => *leases,
        }
    }

    /// Changes the timing of leases, active or not.
    pub(in super::super) const fn set_timing(&mut self, timing: Timing) {
        match self {
            Self::Leases(lease) => lease.timing = timing,
            Self::TakeoverRuns { leases } => *leases = Some(timing),
        }
    }

    /// Records whether the leases let this node serve an address.
    pub(in super::super) fn set_leased(&mut self, address: IpAddr, serves: bool) {
        if let Self::Leases(lease) = self {
            if serves {
                lease.serves.insert(address);
            } else {
                lease.serves.remove(&address);
            }
        }
    }

    /// Records all addresses that this node is to serve, when leases become active.
    pub(in super::super) fn set_all_leased(&mut self, addresses: impl Iterator<Item = IpAddr>) {
        if let Self::Leases(lease) = self {
            lease.serves = addresses.collect();
        }
    }

    /// Whether this node is to serve an address by its lease. None under CTDB's rules.
    pub(in super::super) fn leased(&self, address: IpAddr) -> Option<bool> {
        self.lease().map(|lease| lease.serves.contains(&address))
    }
}

/// The message by which a node shows that it supports leases.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Announcement {
    /// The sender knows of a node that lacks leases.
    mixed: bool,
    /// The sender follows CTDB's rules now.
    by_ctdb: bool,
    /// The sender has given up leases for good, and counts as a node that lacks them.
    #[cfg_attr(feature = "serde", serde(default))]
    withdrawn: bool,
}

impl Announcement {
    const MIXED: u8 = 1;
    const BY_CTDB: u8 = 2;
    const WITHDRAWN: u8 = 4;

    const fn from_flags(flags: u8) -> Self {
        Self {
            mixed: flags & Self::MIXED != 0,
            by_ctdb: flags & Self::BY_CTDB != 0,
            withdrawn: flags & Self::WITHDRAWN != 0,
        }
    }

    const fn to_flags(self) -> u8 {
        let mixed = if self.mixed { Self::MIXED } else { 0 };
        let by_ctdb = if self.by_ctdb { Self::BY_CTDB } else { 0 };
        let withdrawn = if self.withdrawn { Self::WITHDRAWN } else { 0 };
        mixed | by_ctdb | withdrawn
    }
}

/// The sender's clock in an announcement's message, if it has one.
fn decode_clock(message: &[u8]) -> Option<u64> {
    let bytes = message.get(CLOCK_OFFSET..)?.first_chunk()?;
    Some(u64::from_le_bytes(*bytes))
}

/// The nodes that lack leases according to an announcement's message.
fn decode_lacking_nodes(message: &[u8]) -> impl Iterator<Item = Pnn> {
    let (numbers, _) = message.get(LACKING_OFFSET..).unwrap_or_default().as_chunks();
    numbers.iter().map(|number| Pnn(u32::from_le_bytes(*number)))
}

/// What this node knows about another node's support for leases.
///
/// *Lacking* leases is about what a node can do, and `by_ctdb` about what it does now: a node that supports leases follows
/// CTDB's rules in a mixed cluster. `forget_announcement` resets what belongs to one connection; the other fields outlast it.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Peer {
    /// None while the node is disconnected.
    #[cfg_attr(feature = "serde", serde(alias = "since"))]
    connected_since: Option<Instant>,
    /// Its latest announcement on this connection.
    #[cfg_attr(feature = "serde", serde(alias = "word"))]
    announcement: Option<Announcement>,
    /// A heartbeat has arrived since the last disconnection. That proves support for leases, even if a bad network delays
    /// the announcement.
    #[cfg_attr(feature = "serde", serde(alias = "beats"))]
    sends_heartbeats: bool,
    /// When its last heartbeat arrived, unless it followed CTDB's rules then.
    #[cfg_attr(feature = "serde", serde(default))]
    requested_lease: Option<Instant>,
    /// How many of its heartbeats have arrived. Only `inspection.rs` reads it.
    #[cfg_attr(feature = "serde", serde(default))]
    heartbeats: u64,
    /// The last report of its addresses that this node has processed. `reports.rs` sets it.
    #[cfg_attr(feature = "serde", serde(default))]
    noted: Option<ReportVersion>,
    /// It lacked leases when it was last connected. This outlasts the connection.
    #[cfg_attr(feature = "serde", serde(alias = "without"))]
    lacks_leases: bool,
    /// It followed CTDB's rules at its last announcement, so it may serve addresses even while it is disconnected.
    by_ctdb: bool,
    /// The rate of its clock, as measured on this connection.
    #[cfg_attr(feature = "serde", serde(default))]
    clock: ClockRate,
}

impl Peer {
    fn has_withdrawn(&self) -> bool {
        self.announcement.is_some_and(|announcement| announcement.withdrawn)
    }

    /// Whether the node has sent an announcement or a heartbeat.
    const fn has_shown_support(&self) -> bool {
        self.announcement.is_some() || self.sends_heartbeats
    }

    /// Whether the node has been connected for long enough to show support for leases, and has not.
    fn has_missed_announcement(&self, now: Instant) -> bool {
        !self.has_shown_support() && self.connected_since.is_some_and(|since| now.since(since) >= SAID_WITHIN)
    }

    /// Whether the node counts towards the majority that makes this node switch to CTDB's rules.
    fn votes_for_ctdb_rules(&self, we_have_lease: bool) -> bool {
        if self.connected_since.is_none() {
            return false;
        }

        let announcement = self.announcement.unwrap_or_default();
        // Without a lease this node has nothing to lose, so it also follows nodes that have already switched.
        let is_followed = announcement.by_ctdb && !we_have_lease;
        self.lacks_leases || announcement.mixed || is_followed
    }

    /// Whether the node lets this node switch to leases.
    fn allows_leases(&self) -> bool {
        if self.connected_since.is_some() {
            self.announcement.is_some_and(|announcement| !announcement.mixed)
        } else {
            // A disconnected node that last followed CTDB's rules may still serve addresses without a lease.
            !self.by_ctdb
        }
    }
}

/// The announcements that this node has sent and received.
///
/// Three queries about another node sound alike. `knows_leases`: it has announced that it can use them. `uses_leases`: it does so
/// now, and knows of no node that lacks them. `lacks_leases`: it has been found unable to. All three are false for a node of which nothing is known yet.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(in super::super) struct LeaseAnnouncements {
    /// The other nodes. An entry outlasts its connection.
    peers: SortedMap<Pnn, Peer>,
    /// This node's current announcement.
    #[cfg_attr(feature = "serde", serde(alias = "said"))]
    own: Announcement,
    /// When it was last broadcast. It is repeated, so that the others can measure the rate of this node's clock.
    #[cfg_attr(feature = "serde", serde(default, alias = "clock_said"))]
    broadcast_at: Instant,
}

impl LeaseAnnouncements {
    /// Encodes this node's announcement: its flags, its clock, and the nodes that lack leases.
    fn encode_announcement(&self, now: Instant) -> MessageData {
        let flags: [u8; CLOCK_OFFSET] = [self.own.to_flags(), 0, 0, 0];
        let mut data = [&flags[..], &now.0.to_le_bytes()].concat();
        for (pnn, peer) in self.peers.iter() {
            if peer.lacks_leases {
                data.extend(pnn.0.to_le_bytes());
            }
        }
        MessageData::Raw { srvid: SrvId::KNOWS_LEASES, data }
    }

    /// The other voters that this node knows anything about.
    fn other_voters(&self, voters: &[Member]) -> impl Iterator<Item = (Pnn, &Peer)> {
        voters.iter().filter_map(|voter| {
            let pnn = Pnn(voter.0);
            Some((pnn, self.peers.get(&pnn)?))
        })
    }

    /// The first voter that lacks leases.
    fn first_lacking(&self, voters: &[Member]) -> Option<Pnn> {
        self.other_voters(voters).find(|(_, peer)| peer.lacks_leases).map(|(pnn, _)| pnn)
    }

    /// Whether this node has enough evidence of a mixed cluster to give up leases.
    fn must_give_up_leases(&self, now: Instant, voters: &[Member], has_lease: bool) -> bool {
        // It takes a majority, which a node that has merely lost contact never hears.
        let others =
            self.other_voters(voters).filter(|(_, peer)| peer.votes_for_ctdb_rules(has_lease)).count();
        // This node counts itself if it knows of a voter that lacks leases.
        let own_vote = usize::from(self.first_lacking(voters).is_some());
        let has_majority = others + own_vote > voters.len() / 2;

        // Without a lease, a connection to a node that lacks leases suffices: that node serves without a majority anyway.
        let is_beside_ctdbd =
            self.other_voters(voters).any(|(_, peer)| peer.lacks_leases && peer.has_missed_announcement(now));
        has_majority || (is_beside_ctdbd && !has_lease)
    }

    /// Whether there are enough voters for leases, and none of them stands in the way.
    fn are_leases_possible(&self, voters: &[Member]) -> bool {
        voters.len() >= MIN_VOTERS
            && self.other_voters(voters).all(|(_, peer)| !peer.lacks_leases && peer.allows_leases())
    }

    /// Whether a node has announced support for leases on its current connection.
    pub(in super::super) fn knows_leases(&self, pnn: Pnn) -> bool {
        let announcement = self.peers.get(&pnn).and_then(|peer| peer.announcement);
        announcement.is_some_and(|announcement| !announcement.withdrawn)
    }

    /// Whether a node uses leases, and knows of no node that lacks them.
    pub(super) fn uses_leases(&self, now: Instant, pnn: Pnn) -> bool {
        let Some(peer) = self.peers.get(&pnn) else { return false };
        match peer.announcement {
            Some(announcement) => !announcement.mixed && !announcement.by_ctdb,
            // Connecting can take seconds after a reboot. Until then, its heartbeats show which rules it follows.
            None => peer.requested_lease.is_some_and(|requested_at| now.since(requested_at) < SAID_WITHIN),
        }
    }

    /// Records that a node's heartbeat requests a grant of this length. A node that follows CTDB's rules shows
    /// that by requesting [`EXTERNAL_GRANT`], which is longer than any grant for a lease.
    pub(super) fn note_request(&mut self, now: Instant, from: Pnn, grant: Duration) {
        self.peers.entry(from).or_default().requested_lease = (grant < EXTERNAL_GRANT).then_some(now);
    }

    /// Whether a node lacked leases when it was last connected.
    pub(super) fn lacks_leases(&self, pnn: Pnn) -> bool {
        self.peers.get(&pnn).is_some_and(|peer| peer.lacks_leases)
    }

    /// The last report of a node's addresses that this node has processed. An equal one can be skipped.
    pub(in super::super) fn processed_report(&self, pnn: Pnn) -> Option<ReportVersion> {
        self.peers.get(&pnn).and_then(|peer| peer.noted)
    }

    /// Records that this node has processed a report of a node's addresses.
    pub(in super::super) fn set_processed_report(&mut self, pnn: Pnn, version: ReportVersion) {
        self.peers.entry(pnn).or_default().noted = Some(version);
    }

    /// How many heartbeats have arrived from a node.
    pub(in super::super) fn heartbeats(&self, pnn: Pnn) -> u64 {
        self.peers.get(&pnn).map_or(0, |peer| peer.heartbeats)
    }
}

impl Daemon {
    /// Whether this node was started with support for leases, whether or not they are active.
    pub(in super::super) fn knows_leases(&self) -> bool {
        self.rules.timing().is_some()
    }

    /// Records that a node has just connected, which starts its `SAID_WITHIN`, and sends it this node's announcement.
    pub(in super::super) fn send_announcement(&mut self, now: Instant, out: Out<'_>, to: Pnn) {
        if self.knows_leases() {
            self.lease_announcements.peers.entry(to).or_default().connected_since = Some(now);
            self.tell(out, to, &self.lease_announcements.encode_announcement(now));
        }
    }

    /// Switches to CTDB's rules for good, and announces that. The others then treat this node as one that lacks leases.
    pub(super) fn announce_withdrawal(&mut self, now: Instant, out: Out<'_>) {
        self.rules = Rules::TakeoverRuns { leases: self.rules.timing() };
        self.request_takeover_run();

        self.lease_announcements.own = Announcement { mixed: true, by_ctdb: true, withdrawn: true };
        self.tell(out, Pnn::BROADCAST_CONNECTED, &self.lease_announcements.encode_announcement(now));
    }

    /// Handles another node's announcement.
    pub(in super::super) fn announcement_received(
        &mut self,
        now: Instant,
        out: Out<'_>,
        from: Pnn,
        data: &[u8],
    ) {
        if !self.knows_leases() {
            return;
        }
        let Some(&flags) = data.first() else { return };

        let announcement = Announcement::from_flags(flags);
        let sender = self.lease_announcements.peers.entry(from).or_default();
        sender.announcement = Some(announcement);
        // If the sender has withdrawn, `detect_nodes_without_leases` sets this again before the rules are next chosen.
        sender.lacks_leases = false;
        sender.by_ctdb = announcement.by_ctdb;

        // Leases are safe only while the clocks run at nearly the same rate. A reading returns the difference only the first
        // time that it is too large.
        if let Some(clock) = decode_clock(data)
            && let Some(millionths) = sender.clock.record_reading(now, clock)
        {
            out.notice(Notice::ClockApart { pnn: from, millionths });
        }

        // The sender may remember nodes without leases that this node has never met. First-hand knowledge prevails.
        for pnn in decode_lacking_nodes(data) {
            if self.state.is_peer(pnn) && pnn != from {
                let peer = self.lease_announcements.peers.entry(pnn).or_default();
                if !peer.has_shown_support() {
                    peer.lacks_leases = true;
                }
            }
        }
    }

    /// Records a heartbeat, which proves that its sender supports leases.
    pub(in super::super) fn heartbeat_heard(&mut self, from: Pnn) {
        if let Some(peer) = self.lease_announcements.peers.get_mut(&from) {
            peer.sends_heartbeats = true;
            peer.lacks_leases = false;
            peer.heartbeats += 1;
        }
    }

    /// Forgets what a node has shown on a connection that has closed. It may come back as another program.
    pub(in super::super) fn forget_announcement(&mut self, pnn: Pnn) {
        if let Some(peer) = self.lease_announcements.peers.get_mut(&pnn) {
            peer.connected_since = None;
            peer.announcement = None;
            peer.sends_heartbeats = false;
            peer.clock = ClockRate::default();
        }
    }

    /// Switches the rules if the cluster calls for that, and returns whether this node now follows CTDB's.
    ///
    /// It switches to CTDB's rules if the cluster is too small or [evidently mixed](LeaseAnnouncements::must_give_up_leases). It
    /// switches to leases once they are [possible](LeaseAnnouncements::are_leases_possible), it has a lease, and `is_calm` says that
    /// no address is moving.
    ///
    /// `voters` includes this node. The call also broadcasts this node's announcement if that is due.
    pub(in super::super) fn update_rules(
        &mut self,
        now: Instant,
        out: Out<'_>,
        voters: &[Member],
        has_lease: bool,
        is_calm: bool,
    ) -> bool {
        self.detect_nodes_without_leases(now);
        let lacking = self.lease_announcements.first_lacking(voters);

        match self.rules {
            Rules::Leases(Lease { timing, .. }) => {
                if voters.len() < MIN_VOTERS {
                    let reason = Notice::NoMajorityPossible { nodes: voters.len() as u32 };
                    self.switch_to_ctdb(out, timing, reason);
                } else if self.lease_announcements.must_give_up_leases(now, voters, has_lease) {
                    self.switch_to_ctdb(out, timing, Notice::LeasesOff { without: lacking });
                }
            }
            Rules::TakeoverRuns { leases: Some(timing) } => {
                if has_lease && is_calm && self.lease_announcements.are_leases_possible(voters) {
                    self.rules = Rules::by_lease(timing);
                    out.notice(Notice::LeasesOn);
                    out.notice(Notice::LeaseTaken);
                }
            }
            // This node does not support leases.
            Rules::TakeoverRuns { leases: None } => {}
        }

        let by_ctdb = !self.rules.are_leases();
        self.announce_if_due(now, out, Announcement { mixed: lacking.is_some(), by_ctdb, withdrawn: false });
        by_ctdb
    }

    /// Marks the nodes that have withdrawn, or have failed to show support for leases in time.
    fn detect_nodes_without_leases(&mut self, now: Instant) {
        for (pnn, peer) in self.lease_announcements.peers.iter_mut() {
            // Silence proves nothing if the node sends nothing else either.
            if peer.has_withdrawn() || (peer.has_missed_announcement(now) && self.keepalive.has_heard(*pnn)) {
                peer.lacks_leases = true;
            }
        }
    }

    /// Switches to CTDB's rules and logs the reason. The timing is kept for a return to leases.
    fn switch_to_ctdb(&mut self, out: Out<'_>, timing: Timing, reason: Notice) {
        self.rules = Rules::TakeoverRuns { leases: Some(timing) };
        out.notice(reason);
        self.request_takeover_run();
    }

    /// Has the recovery daemon place the addresses anew, without waiting for its next round.
    fn request_takeover_run(&mut self) {
        self.changed = true;
        self.prompt();
    }

    /// Broadcasts this node's announcement if it has changed, or if the others need a new reading of its clock.
    fn announce_if_due(&mut self, now: Instant, out: Out<'_>, announcement: Announcement) {
        let has_changed = announcement != self.lease_announcements.own;
        let is_due = now.since(self.lease_announcements.broadcast_at) >= READING_INTERVAL;
        if has_changed || is_due {
            self.lease_announcements.own = announcement;
            self.lease_announcements.broadcast_at = now;
            self.tell(out, Pnn::BROADCAST_CONNECTED, &self.lease_announcements.encode_announcement(now));
        }
    }
}
