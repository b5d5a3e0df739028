//! The lease protocol, which keeps each virtual IP address on at most one node.
//!
//! [`Leases`] is one node's state machine. It does no I/O: [`Leases::handle`] takes the time and an [`Input`], and
//! emits [`Effect`]s, which the *caller* (the cluster machine or the CTDB machine) carries out.
//! `docs/development/lease-protocol.md` specifies the messages and procedures.
//!
//! # Terms
//!
//! - *Voter*: a node that counts towards a majority. Each voter sends *heartbeats* to all others.
//! - *Grant*: a voter's reply to a heartbeat. The voter will not declare the sender's lease expired for the requested
//!   time plus a margin for clock drift, counted from when it *received* the heartbeat.
//! - *Lease*: grants from a majority, counted from when the heartbeat was *sent*. The sender counts itself as one
//!   voter.
//! - *Fence*: the mechanism that silences a host's addresses when its lease ends, even if the daemon hangs. The *fence
//!   time* is how long that may take.
//! - *Incarnation*: a number that increases whenever a node starts or loses its lease.
//! - *Leader*: the node that a majority has elected for a *term*. It decides which node holds each address.
//! - *Assignment*: the complete set of addresses that the leader allows one incarnation of a node to hold.
//! - *Report*: the part of a heartbeat that describes its sender, including the addresses that it holds or is
//!   releasing.
//! - *Expiry query*: the leader's question whether a voter's grant to some node has expired. If a majority confirms
//!   that, the leader *revokes* the node's incarnation.
//! - *Exclusion*: the leader's instruction to stop granting to a node that blocks progress.
//! - *Live*: a peer is live, and this node *reaches* it, while it has an unexpired grant from this node. This node merely
//!   *hears* a peer from which any message has arrived recently.
//! - *Lapse*: the end of a lease that was not renewed in time. Addresses may then be *kept*: they stay on the host,
//!   silenced by the fence, in case the node gets them back.
//! - *Quarantine*: any time in which a node does not grant, vote or confirm. It is the *start-up silence* (rule 6 below),
//!   or the node *defers* to nodes that serve under another list of voters, or it *abstains* because its own list may not
//!   be the real one.
//! - *Pair*: two voters of which either is a quorum, under the *two-node rule*. Each is the other's *partner*.
//!
//! # How the protocol prevents split brain
//!
//! 1. A node serves an address only while it has a lease and an assignment that names the address.
//! 2. A grant outlasts the lease that rests on it. The grant starts later, and also covers the fence time and clock
//!    drift.
//! 3. The leader assigns an address only when each other node has reported that it does not have the address, or has
//!    been revoked.
//! 4. A voter that confirms an expiry gives that node no grant for a while. The leader counts only confirmations that
//!    are valid at the same moment.
//! 5. An expired lease is never revived. The node starts a new incarnation, to which no earlier assignment applies.
//! 6. Grants are not stored on disk. A node that starts therefore does not grant, vote or confirm until all grants that
//!    it may have forgotten have expired. This is the *start-up silence*.
//!
//! Suppose that A has held an address, and the leader assigns it to B. By rule 3, either A has reported that it removed
//! the address, or a majority has confirmed A's expiry. Any two majorities share a voter, so every lease of A rested on
//! a grant from one of the voters that confirmed. By rules 4 and 6, all of their grants had expired at the same moment.
//! By rule 2, A's lease had ended by then, and its fence had acted. If A obtains another lease, rule 5 leaves it
//! without addresses.
//!
//! Rule 3 also holds across leaders. A new leader waits until every voter has reported in its term or is revoked, and a
//! node that has reported in a term accepts no assignment from an earlier one.
//!
//! With `standin.toml`, the caller adds a check that does not trust the leader: a node acquires an assigned address
//! only with a *permit*, for which a majority reserves that very address. `docs/development/no-split-brain.md` has the proof.
//!
//! # Reading order
//!
//! Most files add methods to [`Leases`], and define the part of its state that those methods use.
//!
//! | | files | subject |
//! |---|---|---|
//! | 1 | `message.rs`, `dispatch.rs`, `dispatch/` | the messages, and which function handles each |
//! | 2 | `heartbeat.rs`, `heartbeat/answers.rs` | how a node requests grants, and decides on the requests of others |
//! | 3 | `grants.rs`, `own_lease.rs`, `timing.rs` | the grants given, the grants received, and their lengths (rules 2 and 4) |
//! | 4 | `holdings.rs`, `lapse.rs` | how a node follows assignments, and what it does when its lease ends (rules 1 and 5) |
//! | 5 | `quarantine.rs` | the start-up silence (rule 6) |
//! | 6 | `election.rs`, `leading.rs`, `leader.rs` | how a leader is elected, and when it moves an address (rules 3 and 4) |
//! | 7 | `voters.rs`, `membership.rs` | how the set of voters changes |
//! | 8 | `admission.rs`, `pair.rs` | how the caller admits addresses; clusters of two nodes |
//!
//! The other files are special cases, placement (`addresses/`) and support for tests. On a first reading, skip two
//! things: branches on a [`Plant`], which is a deliberate bug that the tests must find, and the methods `shift` and
//! `renumber`, which only the model checker calls. `plants.has(…)` is always false in a daemon.
//!
//! # Prior work, and where this differs
//!
//! - **Leases** are those of Gray and Cheriton (*Leases: An Efficient Fault-Tolerant Mechanism for Distributed File
//!   Cache Consistency*, 1989): safety needs bounded clock *rates*, not synchronised clocks, and a grantor that
//!   restarts waits out the longest lease instead of storing its grants. Here the grantor is a majority rather than one
//!   server, every node holds a lease, and a grant also covers the time that fencing takes ([`timing`]).
//! - **Elections** follow Raft with pre-vote and leader stickiness (Ongaro, *Consensus: Bridging Theory and Practice*,
//!   2014, sections 9.6 and 4.2.3). There is no log: a new leader rebuilds its state from the nodes' reports. Votes are
//!   not stored: a vote expires, and a term includes its candidate, so two leaders never share a term. Candidates take
//!   turns in a fixed order rather than by random timeouts, and the one with the most working links is preferred.
//! - **Membership** changes one voter at a time, like Raft's single-server changes (section 4.1), and a leader first
//!   commits a list of its own term. Unlike in Raft a list takes effect when it is committed, not when it is received,
//!   and the next change waits until leases granted under the previous list have expired ([`membership`]).
//! - **Two nodes** can opt out of the majority ([`Config::two_node_rule`]), at the price of split brain during a partition.
//!
//! **This crate is internal, and promises no stability.**
#![no_std]
#![forbid(unsafe_code)]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod addresses;
mod admission;
mod backoff;
mod check;
pub mod clock_rate;
mod death;
mod dispatch;
mod election;
mod external;
mod foreign_lists;
mod grants;
mod heartbeat;
mod holdings;
mod hosted;
mod lapse;
mod leader;
mod leading;
pub mod lists;
mod long_grants;
mod members;
pub mod membership;
pub mod message;
pub mod node_list;
pub mod node_list_file;
mod own_lease;
mod pair;
mod peers;
mod planted;
mod quarantine;
pub mod ranks;
pub mod relative;
#[cfg(feature = "serde")]
pub mod serde_as;
pub mod timing;
mod voters;

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use self::backoff::Backoff;
use self::election::Election;
use self::external::External;
pub use self::foreign_lists::ForeignMessage;
use self::grants::Grants;
use self::heartbeat::Heartbeats;
use self::holdings::Holdings;
use self::hosted::State;
use self::lapse::Lapses;
use self::long_grants::Extension;
pub use self::members::Members;
use self::message::{Lists, Message, Report};
use self::node_list::NodeList;
use self::own_lease::OwnLease;
use self::pair::Pair;
use self::peers::Peers;
pub use self::planted::{Plant, Plants};
use self::quarantine::Quarantine;
use self::timing::{Timing, peer_silence, with_drift};
pub use self::voters::Mode;
use self::voters::Voters;

/// A node's number in the cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member(pub u32);

/// The settings with which a node starts.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// This node.
    pub me: Member,
    /// The voters, normally including this node.
    pub voters: BTreeSet<Member>,
    /// The lengths of this node's lease and of its other intervals.
    pub timing: Timing,
    /// The first incarnation. It must be higher at each start, so the daemon uses the time of day.
    #[cfg_attr(feature = "serde", serde(alias = "life"))]
    pub incarnation: u64,
    /// Whether the two-node rule applies: of exactly two voters, either is a quorum. During a partition both have a
    /// lease.
    #[cfg_attr(feature = "serde", serde(alias = "pairs"))]
    pub two_node_rule: bool,
    /// A deliberate bug for the tests to find, if any.
    pub plants: Plants,
}

/// An input of [`Leases::handle`].
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Input {
    /// [`Leases::next_deadline`] has passed.
    Wake,
    /// A message was received from another voter.
    #[cfg_attr(feature = "serde", serde(alias = "Heard"))]
    Received(Member, Message),
    /// The host has added an address that this node asked it to acquire.
    #[cfg_attr(feature = "serde", serde(alias = "IsOn"))]
    Acquired(IpAddr),
    /// The host has removed an address that this node asked it to release.
    #[cfg_attr(feature = "serde", serde(alias = "TakenOff"))]
    Released(IpAddr),
}

/// An action for the caller to carry out.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Effect {
    /// Send a message to a voter, without retransmission.
    Send(Member, Message),
    /// Send a message to every other voter, without retransmission.
    SendAll(Message),
    /// Add an address to the host and announce it, then report that as an [`Input`].
    #[cfg_attr(feature = "serde", serde(alias = "PutOn"))]
    Acquire(IpAddr),
    /// Remove an address from the host immediately, then report that as an [`Input`]. If this node
    /// [keeps](Leases::keeps) the address, only stop serving it.
    #[cfg_attr(feature = "serde", serde(alias = "TakeOff"))]
    Release(IpAddr),
    /// The lease was renewed: the fence must cut off every address at this time unless it is renewed again.
    HoldUntil(Instant),
    /// Send a message to the node with this address, which need not be a voter.
    #[cfg_attr(feature = "serde", serde(alias = "Tell"))]
    SendToAddress(IpAddr, Message),
    /// Store a node list durably, then call [`Membership::stored`](membership::Membership::stored) or
    /// [`Membership::store_failed`](membership::Membership::store_failed).
    #[cfg_attr(feature = "serde", serde(alias = "Keep"))]
    StoreList(Box<NodeList>),
}

/// One node's state in the lease protocol.
///
/// Each part is defined in the file of its name, except `heartbeats` (`heartbeat.rs`), `lease` (`own_lease.rs`), `lapses`
/// (`lapse.rs`), `extension` (`long_grants.rs`) and `plants` (`planted.rs`).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Leases {
    me: Member,
    incarnation: u64,
    timing: Timing,
    plants: Plants,
    voters: Voters,
    /// The start-up silence.
    quarantine: Quarantine,
    /// The schedule of this node's heartbeats.
    heartbeats: Heartbeats,
    /// How far heartbeat retries are slowed down under load.
    #[cfg_attr(feature = "serde", serde(default))]
    backoff: Backoff,
    /// The grants that this node has received.
    lease: OwnLease,
    /// The grants that this node has given.
    grants: Grants,
    /// When each other node was last heard, and what it has reported.
    peers: Peers,
    /// The state that only the two-node rule needs.
    pair: Pair,
    /// Whether, in a majority, an assigned address waits until the caller [admits](Leases::admit) it.
    #[cfg_attr(feature = "serde", serde(default))]
    requires_permits: bool,
    /// Whether this node is about to exit, and [accepts no more addresses](Leases::retire).
    #[cfg_attr(feature = "serde", serde(default))]
    is_retired: bool,
    /// The current term and this node's role in it, including its state as the leader.
    election: Election,
    /// This node's assignment, and the addresses on its host.
    holdings: Holdings,
    /// Whether CTDB's own mechanism places the addresses instead of a leader.
    external: External,
    /// Whether addresses stay on the host, fenced, after the lease has ended.
    lapses: Lapses,
    /// How far grants may exceed the usual limit.
    extension: Extension,
    /// The last number given to an assignment or an expiry query. It is never reset.
    sequence: u64,
    /// Counts changes of anything that placement depends on: this node's offers, the peers' reports, and whom the leader
    /// reaches. The caller polls it.
    offers_changed: u64,
}

/// Running the state machine.
impl Leases {
    /// Creates a node that starts now and holds no address.
    #[must_use]
    pub fn new(config: Config, now: Instant) -> Self {
        let Config { me, voters, timing, incarnation, two_node_rule, plants } = config;
        Self {
            me,
            incarnation,
            timing,
            plants,
            voters: Voters::new(voters, two_node_rule),
            quarantine: Quarantine::new(now),
            heartbeats: Heartbeats::new(now),
            backoff: Backoff::default(),
            lease: OwnLease::default(),
            grants: Grants::default(),
            peers: Peers::default(),
            pair: Pair::default(),
            requires_permits: false,
            is_retired: false,
            election: Election::new(),
            holdings: Holdings::new(),
            external: External::default(),
            lapses: Lapses::default(),
            extension: Extension::default(),
            sequence: 0,
            offers_changed: 0,
        }
    }

    /// Handles one input, and appends the resulting effects to `out`.
    pub fn handle(&mut self, now: Instant, input: Input, out: &mut Vec<Effect>) {
        // Expiry comes first: a message that was queued while this node stalled must not revive its lease.
        self.poll_lease(now, out);

        match input {
            Input::Wake => {}
            Input::Received(from, message) => self.receive(now, from, &message, out),
            Input::Acquired(address) => self.on_acquired(now, address),
            Input::Released(address) => self.on_released(now, address, out),
        }

        self.poll_timers(now, out);
    }

    /// Handles a received message like [`handle`](Self::handle), but borrows it.
    ///
    /// A heartbeat that is due waits for the next [`Input::Wake`], so that the caller can first change its
    /// [offers](Self::offer) in response to the message.
    pub fn handle_message(&mut self, now: Instant, from: Member, message: &Message, out: &mut Vec<Effect>) {
        self.poll_lease(now, out);
        self.receive(now, from, message, out);

        if now < self.heartbeat_due() {
            self.poll_timers(now, out);
        }
    }

    /// Whether an input is worth handling. The news that an address was added or removed is not, unless this node waits
    /// for it.
    #[must_use]
    pub fn is_relevant(&self, input: &Input) -> bool {
        match input {
            Input::Acquired(address) => self.holdings.state(*address) == Some(State::Acquiring),
            Input::Released(address) => self.holdings.state(*address) == Some(State::Releasing),
            Input::Wake | Input::Received(..) => true,
        }
    }

    /// When the next [`Input::Wake`] is due.
    #[must_use]
    pub fn next_deadline(&self) -> Instant {
        let heartbeat_due = self.heartbeat_due();
        let deadlines = [
            self.lease_end(),
            // This node's turn to campaign.
            self.campaign_deadline(),
            // The leader's next round, or a follower's loss of its leader.
            self.leader_deadline(),
            // The release of kept addresses.
            self.holdings.kept_until(),
        ];
        deadlines.into_iter().flatten().fold(heartbeat_due, Instant::min)
    }

    /// Ends the lease if it has expired, and follows up on the addresses of a lease that ended earlier.
    fn poll_lease(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.lease.is_held() && !self.has_lease(now) {
            self.lapse(now, out);
        }

        // Kept addresses are released when their time is up, and those that the fence has silenced count as released.
        self.poll_kept(now, out);
        self.holdings.poll_fence(now);
    }

    /// Sends a heartbeat, runs a round as the leader, and campaigns, as far as each is due.
    fn poll_timers(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if now >= self.heartbeat_due() {
            // Sending a heartbeat includes the leader's round.
            self.send_heartbeat(now, out);
        } else if self.election.as_leader().is_some_and(|leader| now >= leader.due()) {
            self.poll_leader(now, out);
        }

        self.poll_election(now, out);
    }
}

/// This node's own lease.
impl Leases {
    /// This node's incarnation. It changes whenever the node may have lost its addresses with its lease.
    pub const fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// When this node's lease ends; `None` if it has none.
    #[must_use]
    pub fn lease_end(&self) -> Option<Instant> {
        if !self.lease.is_held() {
            return None;
        }

        // Any time will do here, because only a planted bug looks at it.
        let renewed_at = self.lease_renewed_at(Instant::START);
        self.lease.end(renewed_at, self.timing.lease)
    }

    /// Whether this node has a lease, and its start-up silence is over.
    #[must_use]
    pub fn is_active(&self, now: Instant) -> bool {
        self.holds_unexpired_lease(now) && !self.is_quarantined(now)
    }

    /// How many voters, counting this node, make a quorum.
    pub const fn quorum(&self) -> usize {
        self.voters.quorum()
    }

    /// Changes the timing. Only heartbeats that are sent from now on can renew the lease.
    ///
    /// The current lease keeps its end, with one exception. If the fence becomes slower while the length of a lease
    /// stays the same, the existing grants do not cover the new fence time. The lease then ends earlier by the
    /// difference, but leaves one heartbeat interval for a renewal.
    pub fn set_timing(&mut self, now: Instant, timing: Timing) {
        let uncovered_fence_time = if timing.lease == self.timing.lease {
            timing.fence.0.saturating_sub(self.timing.fence.0)
        } else {
            0
        };
        let lease_end = self.lease_end().map(|old_end| {
            let covered_end = Instant(old_end.0.saturating_sub(uncovered_fence_time));
            let earliest_end = old_end.min(now + timing.heartbeat);
            covered_end.max(earliest_end)
        });

        // The allowance for many addresses never shrinks, because grants that rely on it may still be running.
        self.timing = Timing {
            release_allowance: self.timing.release_allowance.max(timing.release_allowance),
            ..timing
        };
        // This discards the grants received, which were requested for the old timing, and keeps only the end of the
        // lease.
        self.lease.carry_over(lease_end);
        self.heartbeats.send_at(now);
    }

    /// Whether a lease has begun in this incarnation, and has not expired.
    ///
    /// `lease.is_held()` alone is a flag that stays set until the expiry is handled. `has_lease` alone looks only at the
    /// grants, and can be true before `renew_lease` has begun the lease.
    fn holds_unexpired_lease(&self, now: Instant) -> bool {
        self.lease.is_held() && self.has_lease(now)
    }

    /// Whether the grants that this node has received amount to a lease at this time.
    fn has_lease(&self, now: Instant) -> bool {
        self.lease.end(self.lease_renewed_at(now), self.timing.lease).is_some_and(|end| now < end)
    }

    /// When this node sent the latest heartbeat that a quorum has granted. Its lease counts from then.
    fn lease_renewed_at(&self, now: Instant) -> Option<Instant> {
        self.lease.renewed_at(self.grants_needed(now)?)
    }

    /// How many grants from other voters make a quorum together with this node; `None` if no number of them does.
    fn grants_needed(&self, now: Instant) -> Option<usize> {
        if !self.voters.contains(self.me) || self.voters.is_abstaining() {
            return None;
        }

        let needed = self.voters.quorum() - 1;
        // The planted bug needs no more grants than there are live voters.
        if self.plants.has(Plant::LivingMajority) {
            return Some(needed.min(self.recently_live(now).max(1)));
        }
        Some(needed)
    }

    /// How many voters have been given a grant within half a lease. Only a planted bug calls this.
    #[cold]
    #[inline(never)]
    fn recently_live(&self, now: Instant) -> usize {
        let half_lease = Duration(self.timing.lease.0 / 2);
        let expiries = self.voters().iter().filter_map(|voter| self.grants.expiry(*voter));
        expiries.filter(|expiry| expiry.since(now) + half_lease > self.timing.requested()).count()
    }

    /// Whether this node must not grant, vote, campaign or confirm an expiry yet.
    fn is_quarantined(&self, now: Instant) -> bool {
        // A lease from a majority shows that this node's list of voters is in use, so it need not defer to another list. A
        // lease that a node has granted itself shows nothing.
        let has_majority_lease = self.lease.is_held() && self.mode() == Mode::Majority;
        let must_defer = !has_majority_lease && self.quarantine.is_deferring(now);
        let is_starting = self.quarantine.is_starting(now, &self.timing);
        let is_silent = (is_starting || must_defer) && !self.plants.has(Plant::NewcomerSpeaks);

        is_silent || self.voters.is_abstaining()
    }

    /// Starts a new incarnation: a follower without a lease or an assignment.
    ///
    /// It releases the served addresses, but not the kept ones.
    fn start_incarnation(&mut self, out: &mut Vec<Effect>) {
        self.incarnation = self.incarnation.saturating_add(1);

        // Grants to the previous incarnation must not count for this one.
        self.lease.carry_over(None);
        self.lease.lose();
        self.election.become_follower();

        // Addresses that CTDB has placed do not depend on a lease.
        let keeps_addresses = self.external.is_active();
        self.holdings.restart(keeps_addresses, out);
    }
}

/// What this node knows of the others.
impl Leases {
    /// Whether `member` is this node, or has an unexpired grant from it.
    #[must_use]
    pub fn is_live(&self, now: Instant, member: Member) -> bool {
        member == self.me || self.grants.is_active(now, member)
    }

    /// Whether a majority [is live](Self::is_live), so that its reports are recent.
    #[must_use]
    pub fn majority_is_live(&self, now: Instant) -> bool {
        let live_voters = self.voters().iter().filter(|voter| self.is_live(now, **voter)).count();
        live_voters >= self.voters.quorum()
    }

    /// Whether this incarnation of `member` is known to have no lease any more.
    pub fn is_revoked(&self, member: Member, incarnation: u64) -> bool {
        self.grants.is_revoked(member, incarnation)
    }

    /// Whether this node has ever given `member` a grant.
    #[must_use]
    pub fn has_seen(&self, member: Member) -> bool {
        // Without a grant, the latest granted incarnation is 0.
        self.grants.latest_granted(member).incarnation > 0
    }

    /// The time since the last message from `member`; `None` if there was none.
    #[must_use]
    pub fn time_since_contact(&self, now: Instant, member: Member) -> Option<Duration> {
        self.peers.silence(now, member)
    }

    /// How long after its last heartbeat a peer with this node's timing has surely lost its lease.
    ///
    /// It applies where one node is a quorum. `partner_requests` is the grant that the partner last asked for, so that a
    /// node with a short timing allows for a slower partner.
    #[must_use]
    pub fn peer_timeout(&self) -> Duration {
        with_drift(peer_silence(self.timing.requested(), self.pair.partner_requests))
    }

    /// The latest report of another node.
    #[must_use]
    pub fn report_of(&self, member: Member) -> Option<&Report> {
        self.peers.reports().get(&member)
    }

    /// The reports of all live nodes. This node's comes last.
    ///
    /// This needs `&mut self`, because it first brings this node's address lists up to date.
    pub fn reports(&mut self, now: Instant) -> Vec<(Member, Report)> {
        let own_report = self.report(now);

        self.peers
            .reports()
            .iter()
            .filter(|(member, _)| self.is_live(now, **member))
            .map(|(member, report)| (*member, report.clone()))
            .chain([(self.me, own_report)])
            .collect()
    }

    /// Whether this node has a lease, and every other voter is live with a report that passes `test`.
    pub fn all_report(&self, now: Instant, test: impl Fn(&Report) -> bool) -> bool {
        self.lease.is_held()
            && self.others().all(|voter| self.is_live(now, voter) && self.report_of(voter).is_some_and(&test))
    }

    /// The nodes that this leader counts as holders of an address. There are none unless this node leads.
    pub fn assignees(&self, address: IpAddr) -> impl Iterator<Item = Member> {
        let holders = self.election.as_leader().into_iter().flat_map(leader::Leader::holders);
        holders.filter(move |(_, addresses)| addresses.contains(&address)).map(|(member, _)| member)
    }

    fn is_other_voter(&self, member: Member) -> bool {
        member != self.me && self.voters.contains(member)
    }
}

/// This node's addresses, and what it reports about itself.
impl Leases {
    /// Sets which addresses this node can serve, and how well. A change causes an early heartbeat.
    ///
    /// The fields `holds`, `coming` and `leaving` of `offered` are ignored, because the protocol computes them.
    pub fn offer(&mut self, now: Instant, offered: &Lists) {
        let has_changed = self.holdings.offer(offered);
        if has_changed {
            self.offers_changed += 1;
            self.heartbeats.send_no_later_than(now);
        }
    }

    /// Sets the flags that this node's [`Report`] carries for the caller. A change causes an early heartbeat.
    pub const fn set_flags(&mut self, now: Instant, flags: u64) {
        let has_changed = self.heartbeats.set_flags(flags);
        if has_changed {
            self.offers_changed += 1;
            self.heartbeats.send_at(now);
        }
    }

    /// A counter that changes whenever the leader has to compute the placement again.
    #[must_use]
    pub const fn offers_changed(&self) -> u64 {
        self.offers_changed
    }

    /// Records addresses that an earlier daemon left on the host. Heartbeats report them as being released until the
    /// caller has removed each, and has reported that as an [`Input`].
    pub fn release_leftovers(&mut self, leftovers: &[IpAddr]) {
        self.holdings.add_leftovers(leftovers);
    }

    /// Whether this node should serve an address now.
    #[must_use]
    pub fn serves(&self, address: IpAddr) -> bool {
        self.holdings.state(address).is_some_and(State::is_served)
    }

    /// The addresses that this node should serve now.
    pub fn serving(&self) -> impl Iterator<Item = IpAddr> {
        self.holdings.serving()
    }

    /// Whether the host still has an address that it must release.
    #[must_use]
    pub const fn is_releasing(&self) -> bool {
        self.holdings.any(State::Releasing)
    }

    /// The address lists that this node last reported.
    #[must_use]
    pub fn lists(&self) -> Arc<Lists> {
        Arc::clone(self.holdings.lists())
    }

    /// A counter that increases with each change of this node's addresses.
    #[must_use]
    pub const fn changes(&self) -> u64 {
        self.holdings.changes()
    }
}
