//! The lease protocol, which keeps each virtual IP address on at most one node.
//!
//! A node holds addresses only while it has a lease from a majority of the voters. An elected leader assigns the
//! addresses, and moves one only after its holder has released it or the holder's lease has provably expired.
//! [`Leases`] is one node's state machine: [`Leases::handle`] takes the time and an input, and emits messages, address
//! changes and the deadline for the fence. `docs/development/lease-protocol.md` specifies messages and procedures.
//!
//! # Terms
//!
//! Public fields and enum variants keep the identifiers they were released with, shown in brackets.
//!
//! - *Grant* (`Answer`): a voter's reply to a heartbeat. The voter will not declare the sender's lease expired for the
//!   requested time plus a drift margin, counted from *receipt*.
//! - *Lease*: grants from a majority, counted from when the heartbeat was *sent*. It ends before any of its grants.
//! - *Incarnation* (`life`): increases with each start and each lost lease. An expired lease is never revived: the
//!   node stops serving and starts a new incarnation. It releases all addresses, or [keeps](Leases::keep_addresses)
//!   them behind a packet fence in case they are assigned to it again.
//! - *Assignment* (`Order`): the complete set of addresses that the leader allows one incarnation to hold.
//! - *Expiry query* (`HasEnded`, `Ended`): the leader asks the voters whether their grants to a node have run out. If a
//!   majority confirms, that incarnation is *revoked* (`Gone`, `Over`) and its addresses can be reassigned.
//! - *Exclusion* (`shuns`): the leader tells the voters to stop granting to a node that blocks progress.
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
//! - **Two nodes** can opt out of the majority ([`Config::pairs`]), at the price of split brain during a partition.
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

/// What a node starts with.
#[derive(Clone, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Config {
    /// This node.
    pub me: Member,
    /// The voters, normally including this node.
    pub voters: BTreeSet<Member>,
    /// This node's intervals.
    pub timing: Timing,
    /// The first incarnation. It must be higher at each start; the time of day will do.
    pub life: u64,
    /// The two-node rule: of exactly two voters, either is a quorum. During a partition both serve.
    pub pairs: bool,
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
    Heard(Member, Message),
    /// An [`Effect::PutOn`] has completed: the host has the address.
    IsOn(IpAddr),
    /// An [`Effect::TakeOff`] has completed: the host no longer has the address.
    TakenOff(IpAddr),
}

/// An action for the caller to carry out.
#[derive(Clone, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Effect {
    /// Send a message to a voter, without retransmission.
    Send(Member, Message),
    /// Send a message to every other voter, without retransmission.
    SendAll(Message),
    /// Acquire and announce an address, then report [`Input::IsOn`].
    PutOn(IpAddr),
    /// Release an address immediately, then report [`Input::TakenOff`]; unless this node [keeps](Leases::keeps) it.
    TakeOff(IpAddr),
    /// The lease was renewed: the fence must cut off every address at this time unless it is renewed again.
    HoldUntil(Instant),
    /// Send a message to the node with this address, which need not be a voter.
    Tell(IpAddr, Message),
    /// Store a node list durably, then call [`Membership::stored`](membership::Membership::stored) or
    /// [`Membership::store_failed`](membership::Membership::store_failed).
    Keep(Box<NodeList>),
}

/// One node's state in the lease protocol.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Leases {
    me: Member,
    incarnation: u64,
    timing: Timing,
    plants: Plants,
    voters: Voters,
    quarantine: Quarantine,
    heartbeats: Heartbeats,
    #[cfg_attr(feature = "serde", serde(default))]
    backoff: Backoff,
    /// The grants that this node has received.
    lease: OwnLease,
    /// The grants that this node has given.
    grants: Grants,
    peers: Peers,
    pair: Pair,
    /// See [`admission`].
    #[cfg_attr(feature = "serde", serde(default))]
    requires_permits: bool,
    /// See [`Leases::retire`].
    #[cfg_attr(feature = "serde", serde(default))]
    is_retired: bool,
    election: Election,
    holdings: Holdings,
    external: External,
    lapses: Lapses,
    extension: Extension,
    /// The last number given to an assignment or an expiry query. Never reset.
    sequence: u64,
    /// Counts changes of anything that placement depends on.
    offers_changed: u64,
}

impl Leases {
    /// A node that starts now and holds no address.
    #[must_use]
    pub fn new(config: Config, now: Instant) -> Self {
        let Config { me, voters, timing, life: incarnation, pairs, plants } = config;
        Self {
            me,
            incarnation,
            timing,
            plants,
            voters: Voters::new(voters, pairs),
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

    /// Handles one input.
    pub fn handle(&mut self, now: Instant, input: Input, out: &mut Vec<Effect>) {
        // Expiry comes first: a message that was queued while this node stalled must not revive its lease.
        self.poll_lease(now, out);
        match input {
            Input::Wake => {}
            Input::Heard(from, message) => self.receive(now, from, &message, out),
            Input::IsOn(address) => {
                // One heartbeat reports a whole batch.
                if self.holdings.acquired(address) && !self.holdings.any(State::Acquiring) {
                    self.heartbeats.send_at(now);
                }
            }
            Input::TakenOff(address) => {
                self.on_released(now, address, out);
                // The next holder is waiting for this report.
                if !self.is_releasing() {
                    self.heartbeats.send_at(now);
                }
            }
        }
        self.poll_timers(now, out);
    }

    /// Handles [`Input::Heard`] without a copy of the message. A heartbeat that is due waits for the next [`Input::Wake`], so
    /// that the caller can first change its offers because of the message.
    pub fn handle_message(&mut self, now: Instant, from: Member, message: &Message, out: &mut Vec<Effect>) {
        self.poll_lease(now, out);
        self.receive(now, from, message, out);
        if now < self.heartbeat_due() {
            self.poll_timers(now, out);
        }
    }

    fn poll_timers(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if now >= self.heartbeat_due() {
            self.send_heartbeat(now, out);
        } else if self.election.as_leader().is_some_and(|leader| now >= leader.due()) {
            self.lead(now, out);
        }
        self.poll_election(now, out);
    }

    /// When the next [`Input::Wake`] is due.
    #[must_use]
    pub fn next_deadline(&self) -> Instant {
        let at = |deadline: Option<Instant>| deadline.unwrap_or(Instant::NEVER);
        self.heartbeat_due()
            .min(at(self.lease_end()))
            .min(at(self.campaign_deadline()))
            .min(at(self.leader_deadline()))
            .min(at(self.holdings.kept_until()))
    }

    /// When this node's lease ends; `None` if it has none.
    #[must_use]
    pub fn lease_end(&self) -> Option<Instant> {
        self.lease.is_held().then(|| self.lease.end(self.grants_needed(Instant::START), self.timing.lease))?
    }

    /// Whether this node has a lease, and its start-up silence is over.
    #[must_use]
    pub fn is_active(&self, now: Instant) -> bool {
        self.lease.is_held() && self.has_lease(now) && !self.is_quarantined(now)
    }

    /// Whether a node is this one, or has an unexpired grant from it.
    #[must_use]
    pub fn is_live(&self, now: Instant, member: Member) -> bool {
        member == self.me || self.grants.is_active(now, member)
    }

    /// Whether a majority [is live](Self::is_live), so that its reports are recent.
    #[must_use]
    pub fn majority_is_live(&self, now: Instant) -> bool {
        self.voters().iter().filter(|voter| self.is_live(now, **voter)).count() >= self.voters.quorum()
    }

    /// Whether a leader has established that this incarnation of a node has no lease any more.
    pub fn is_revoked(&self, member: Member, incarnation: u64) -> bool {
        self.grants.is_revoked(member, incarnation)
    }

    /// How many voters, counting this node, make a quorum.
    pub const fn quorum(&self) -> usize {
        self.voters.quorum()
    }

    /// Whether this node has ever granted to another.
    #[must_use]
    pub fn has_seen(&self, member: Member) -> bool {
        self.grants.incarnation(member) > 0
    }

    /// The time since the last message from another node; `None` if there was none.
    #[must_use]
    pub fn silence(&self, now: Instant, member: Member) -> Option<Duration> {
        self.peers.silence(now, member)
    }

    /// How long after its last heartbeat a peer with this node's timing has surely lost its lease.
    #[must_use]
    pub fn peer_timeout(&self) -> Duration {
        with_drift(peer_silence(self.timing.requested(), self.pair.partner_requests))
    }

    /// The latest report of another node.
    #[must_use]
    pub fn report_of(&self, member: Member) -> Option<&Report> {
        self.peers.reports().get(&member)
    }

    /// The reports of all live nodes, this node's last.
    pub fn reports(&mut self, now: Instant) -> Vec<(Member, Report)> {
        let own = (self.me, self.report(now));
        let others = self.peers.reports().iter().filter(|(member, _)| self.is_live(now, **member));
        others.map(|(member, report)| (*member, report.clone())).chain([own]).collect()
    }

    /// Whether this node has a lease, and every other voter is live with a report that passes `test`.
    pub fn all_report(&self, now: Instant, test: impl Fn(&Report) -> bool) -> bool {
        let passes = |other: Member| self.is_live(now, other) && self.report_of(other).is_some_and(&test);
        self.lease.is_held() && self.others().all(passes)
    }

    /// Sets which addresses this node can serve: `offers`, `refused`, `failed`, `wants` and `checks` of `could`. Its
    /// other fields are ignored. A change causes an early heartbeat.
    pub fn offer(&mut self, now: Instant, could: &Lists) {
        if self.holdings.offer(could) {
            self.offers_changed += 1;
            self.heartbeats.send_at(self.heartbeats.due().min(now));
        }
    }

    /// Sets the flags that this node's heartbeats carry for the caller ([`Report::word`]). A change causes an early heartbeat.
    pub const fn set_flags(&mut self, now: Instant, flags: u64) {
        if self.heartbeats.set_flags(flags) {
            self.offers_changed += 1;
            self.heartbeats.send_at(now);
        }
    }

    /// A counter that changes whenever the leader has to compute the placement again.
    #[must_use]
    pub const fn offers_changed(&self) -> u64 {
        self.offers_changed
    }

    /// Changes the timing. The current lease keeps its end until it is renewed, unless only the fence has become slower:
    /// its grants do not cover that, so it ends earlier by as much, but leaves one heartbeat interval for a renewal.
    pub fn set_timing(&mut self, now: Instant, timing: Timing) {
        let slower =
            timing.fence.0.saturating_sub(self.timing.fence.0) * u64::from(timing.lease == self.timing.lease);
        let shortened =
            |end: Instant| Instant(end.0.saturating_sub(slower)).max(end.min(now + timing.heartbeat));
        let end = self.lease_end().map(shortened);
        self.timing = Timing { many: self.timing.many.max(timing.many), ..timing };
        self.lease.carry_over(end);
        self.heartbeats.send_at(now);
    }

    /// Records addresses that an earlier run left on the host. They are reported as being released until the caller
    /// has removed each and reported [`Input::TakenOff`].
    pub fn release_leftovers(&mut self, left: &[IpAddr]) {
        self.holdings.add_leftovers(left);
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

    /// The nodes that this one, if it leads, lets have an address.
    pub fn assignees(&self, address: IpAddr) -> impl Iterator<Item = Member> {
        let holders = self.election.as_leader().into_iter().flat_map(leader::Leader::holders);
        holders.filter(move |(_, addresses)| addresses.contains(&address)).map(|(member, _)| member)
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

    /// Whether an input is worth handling: a completion is not, unless it is awaited.
    #[must_use]
    pub fn is_relevant(&self, input: &Input) -> bool {
        match input {
            Input::IsOn(address) => self.holdings.state(*address) == Some(State::Acquiring),
            Input::TakenOff(address) => self.holdings.state(*address) == Some(State::Releasing),
            Input::Wake | Input::Heard(..) => true,
        }
    }

    /// How many grants from other voters make a quorum together with this node.
    fn grants_needed(&self, now: Instant) -> usize {
        if !self.voters.contains(self.me) || self.voters.is_abstaining() {
            return usize::MAX;
        }
        let others = self.voters.quorum() - 1;
        if self.plants.has(Plant::LivingMajority) {
            others.min(self.recently_live(now).max(1))
        } else {
            others
        }
    }

    /// How many voters have been given a grant within half a lease. Only a planted bug asks.
    #[cold]
    #[inline(never)]
    fn recently_live(&self, now: Instant) -> usize {
        let recent =
            |expiry: Instant| expiry.since(now) + Duration(self.timing.lease.0 / 2) > self.timing.requested();
        self.voters().iter().filter(|voter| self.grants.expiry(**voter).is_some_and(recent)).count()
    }

    /// Whether this node must not grant, vote, campaign or confirm an expiry yet.
    fn is_quarantined(&self, now: Instant) -> bool {
        // A lease under the two-node rule does not show that the others have stopped serving.
        self.quarantine.applies(now, &self.timing, self.lease.is_held() && self.mode() == Mode::Majority)
            && !self.plants.has(Plant::NewcomerSpeaks)
            || self.voters.is_abstaining()
    }

    fn has_lease(&self, now: Instant) -> bool {
        self.lease.end(self.grants_needed(now), self.timing.lease).is_some_and(|end| now < end)
    }

    /// Ends the lease if it has expired.
    fn poll_lease(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.lease.is_held() && !self.has_lease(now) {
            self.lapse(now, out);
        }
        self.poll_kept(now, out);
        self.holdings.poll_fence(now);
    }

    /// Starts a new incarnation: a follower without a lease or an assignment.
    fn start_incarnation(&mut self, out: &mut Vec<Effect>) {
        self.incarnation = self.incarnation.saturating_add(1);
        self.lease.carry_over(None);
        self.lease.lose();
        self.election.become_follower();
        self.holdings.restart(self.external.is_active(), out);
    }
}
