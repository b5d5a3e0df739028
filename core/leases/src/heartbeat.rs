//! Decides when this node sends a heartbeat, and renews its lease from the replies. [`answers`] handles the heartbeats
//! of other nodes.
//!
//! A *heartbeat* requests a *grant* from each other voter: the voter's commitment not to declare the sender's lease
//! expired for the requested time. Grants from a quorum give the sender a *lease*, without which it serves no address.
//! A heartbeat also carries a *report* of the sender's state. Its address lists are left out if every receiver knows
//! them by their *digest*, a hash.
//!
//! This rule must survive any change: the lease counts from when the heartbeat was *sent*, and the request covers the
//! lease plus the time that the *fence* needs to silence the addresses. So they are silent before the grants expire.
//!
//! This file owns the schedule, [`Heartbeats`]. `lib.rs` calls `send_heartbeat` at `heartbeat_due`, and
//! `dispatch/replies.rs` calls `renew_lease` for each reply. The schedule works like this:
//!
//! 1. Each heartbeat schedules a quick retry. Under load, the *back-off* (`backoff.rs`) holds heartbeats back.
//! 2. Once a quorum has granted the last heartbeat, the regular interval replaces the retry.
//! 3. Any file with a change to report brings the next heartbeat forward, with `Heartbeats::send_at`.
//!
//! While a node `is_quarantined`, as after its start, it grants no heartbeats, but it still sends its own.
//!
//! A condition `plants.has(…)` is a deliberate bug for the tests. It is always false in a daemon.

pub(super) mod answers;

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

pub(super) use self::answers::DENIAL;
use super::leader::Leader;
use super::lists::Digested;
use super::message::{Message, Report};
use super::relative::{Count, Renumber, Shift};
use super::timing::{ALIGN_WAIT, EXTERNAL_GRANT};
use super::{Effect, Leases, Member, Plant};

/// The largest cluster whose nodes align their heartbeats. More simultaneous heartbeats would overflow a socket buffer.
const ALIGNED_VOTERS_MAX: usize = 16;
/// A node with at most this many addresses reports each change at once.
const UNSPACED_ADDRESSES_MAX: usize = 500;
/// A node with more addresses leaves this much time per address between two heartbeats.
const SPACING_PER_ADDRESS: Duration = Duration::from_micros(3);

/// The schedule of this node's heartbeats.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Heartbeats {
    /// When the next heartbeat is scheduled. [`Leases::heartbeat_due`] may delay it.
    due: Instant,
    /// The number of the last heartbeat. The first has number 1, and a new incarnation does not reset it.
    number: u64,
    /// When the last heartbeat was sent.
    sent_at: Instant,
    /// The caller's flags, which each report carries.
    flags: u64,
}

/// This node's own heartbeats.
impl Leases {
    /// Whether `peer` surely has this node's address lists with this digest. A silent peer may have restarted, and lost
    /// them.
    #[must_use]
    pub fn knows_lists(&self, now: Instant, peer: Member, digest: u64) -> bool {
        let is_in_contact =
            self.time_since_contact(now, peer).is_some_and(|silence| silence < self.timing.lease);
        is_in_contact && self.peers.has_acknowledged(peer, digest)
    }

    /// Makes the next heartbeat due now, or as soon as [spacing](Self::heartbeat_due) allows.
    pub const fn hasten_heartbeat(&mut self, now: Instant) {
        self.heartbeats.send_at(now);
    }

    /// When the next heartbeat is due: at its scheduled time, unless the back-off or *spacing* delays it.
    ///
    /// Spacing is a minimum time between the heartbeats of a node with many addresses, of at most the retry interval.
    /// Each report can cause an assignment, and each assignment more reports, so without it the leader would fall
    /// behind.
    #[inline]
    pub fn heartbeat_due(&self) -> Instant {
        let due = self.heartbeats.due.max(self.backoff.not_before);
        let address_count = self.holdings.address_count();
        if address_count <= UNSPACED_ADDRESSES_MAX {
            return due;
        }

        let spacing = SPACING_PER_ADDRESS.times(address_count as u64).min(self.timing.retry);
        due.max(self.heartbeats.sent_at + spacing)
    }

    /// If a heartbeat is waiting only for spacing or the back-off, returns when it will be sent.
    pub fn spaced_heartbeat(&self, now: Instant) -> Option<Instant> {
        let scheduled = self.heartbeats.due;
        let is_delayed =
            self.holdings.address_count() > UNSPACED_ADDRESSES_MAX || scheduled < self.backoff.not_before;

        if is_delayed && scheduled <= now { Some(self.heartbeat_due().max(now)) } else { None }
    }

    /// When the heartbeat with this number was sent; `None` unless it is a recent one.
    pub fn heartbeat_sent_at(&self, number: u64) -> Option<Instant> {
        self.lease.sent_at(number)
    }

    /// When this node sent the latest heartbeat that `voter` has granted.
    pub fn last_granted_by(&self, voter: Member) -> Option<Instant> {
        self.lease.granted_at(voter)
    }

    /// This node's current report.
    ///
    /// This needs `&mut self`, because it first brings the published address lists up to date.
    pub(super) fn report(&mut self, now: Instant) -> Report {
        let Digested { digest, lists } = self.holdings.publish();
        Report {
            incarnation: self.incarnation,
            assignment: self.holdings.assignment_number(),
            leased: self.lease.is_held(),
            hears: self.peers.heard_within(now, self.timing.lease),
            reaches: self.others().filter(|voter| self.grants.is_active(now, *voter)).collect(),
            flags: self.heartbeats.flags,
            digest,
            lists: Some(lists),
        }
    }

    /// Sends a heartbeat to all other voters, and does the periodic work of a leader.
    pub(super) fn send_heartbeat(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.heartbeats.number += 1;
        self.heartbeats.sent_at = now;
        // The next heartbeat is a quick retry, until a quorum grants this one and `renew_lease` postpones it.
        self.schedule_retry(now);
        self.lease.record_heartbeat(self.heartbeats.number, now);

        out.push(Effect::SendAll(self.heartbeat_message(now)));

        // A node that is a quorum by itself renews its lease without any reply.
        self.renew_lease(now, out);

        // `poll_leader` runs a round of assignments and expiry queries. It does nothing unless this node leads.
        if let Some(leader) = self.election.as_leader_mut() {
            leader.announce_revoked(now, out);
        }
        self.poll_leader(now, out);
    }

    fn heartbeat_message(&mut self, now: Instant) -> Message {
        let number = self.heartbeats.number;
        // While CTDB's own mechanism places the addresses, the request is that mechanism's timeout of 30 s.
        let lease_and_fence_time = self.timing.requested();
        let requested = if self.external.is_active() { EXTERNAL_GRANT } else { lease_and_fence_time };
        // A leader names the nodes that block it, so that no voter grants to them.
        let excluded = self.election.as_leader().map_or_default(Leader::excluded);

        // A caller that has a majority permit each address (`admission.rs`) reads the lists, and omits them itself.
        let mut report = self.report(now);
        if !self.requires_permits && self.others().all(|voter| self.knows_lists(now, voter, report.digest)) {
            report.lists = None;
        }

        Message::Heartbeat { number, requested, term: self.term(), report, excluded }
    }

    /// Begins or extends the lease as far as the grants received allow.
    pub(super) fn renew_lease(&mut self, now: Instant, out: &mut Vec<Effect>) {
        // This is when the heartbeat was sent, so it is earlier than the start of any grant for it.
        let Some(renewed_at) = self.lease_renewed_at(now) else { return };

        let is_last_heartbeat_granted = renewed_at >= self.heartbeats.sent_at;
        if is_last_heartbeat_granted {
            self.cancel_retry(now);
        }

        let lease_end = renewed_at + self.timing.lease;
        if now >= lease_end {
            return;
        }

        if !self.lease.is_held() {
            self.begin_lease(now);
        }
        // The first renewal under a new set of voters starts the wait before the next change (`voters.rs`).
        self.voters.renewed(now);

        // The fence must have its deadline before the host adds any address. The planted bug sets it too late.
        let fence_deadline =
            if self.plants.has(Plant::GuardWaits) { lease_end + self.timing.fence } else { lease_end };
        out.push(Effect::HoldUntil(fence_deadline));
        self.acquire_assigned(now, out);
    }

    /// Returns to the regular interval, because a quorum has granted the last heartbeat.
    fn cancel_retry(&mut self, now: Instant) {
        // A heartbeat that is already waiting has a change to report, so it is not postponed.
        if self.spaced_heartbeat(now).is_none() {
            // A node that aligns with a peer waits a little longer, so that the peer's heartbeat triggers its own. The
            // wait is 5 ms, or less with a short lease. A peer is live while it has a grant from this node.
            let is_aligned = self.others().any(|voter| self.aligns_with(voter) && self.is_live(now, voter));
            let wait = if is_aligned { self.timing.shortened(ALIGN_WAIT) } else { Duration::ZERO };
            self.heartbeats.due = self.heartbeats.sent_at + self.timing.heartbeat + wait;
        }

        // A time in the past lifts the back-off.
        self.backoff.not_before = Instant::START;
    }

    /// Records that a node without a lease has obtained one.
    fn begin_lease(&mut self, now: Instant) {
        // The leader's assignments that answer this heartbeat or an earlier one predate the lease, and are void.
        self.lease.begin(self.heartbeats.number);
        self.external.lease_began(self.term());

        // The new lease moves the fence's deadline, so the fence may never silence what the previous lease has left.
        self.holdings.cancel_fence();
        self.postpone_campaign_after_lapse(now);

        // The leader assigns nothing to this node until it learns of the lease.
        self.heartbeats.due = now;
    }

    /// Lets a heartbeat of `peer` trigger this node's own, if at least half of the interval has passed.
    fn align_heartbeat(&mut self, now: Instant, peer: Member) {
        let half_interval = Duration(self.timing.heartbeat.0 / 2);
        if self.aligns_with(peer) && now.since(self.heartbeats.sent_at) >= half_interval {
            self.heartbeats.due = now;
        }
    }

    /// Whether this node sends its heartbeat right after that of `peer`. Aligned heartbeats cause fewer wake-ups.
    fn aligns_with(&self, peer: Member) -> bool {
        // Only a lower number triggers a higher one, so two nodes cannot keep triggering each other.
        peer < self.me && self.voters().len() <= ALIGNED_VOTERS_MAX
    }
}

impl Heartbeats {
    /// A schedule whose first heartbeat is due now.
    pub(super) const fn new(now: Instant) -> Self {
        Self { due: now, number: 0, sent_at: now, flags: 0 }
    }

    pub(super) const fn due(&self) -> Instant {
        self.due
    }

    pub(super) const fn number(&self) -> u64 {
        self.number
    }

    pub(super) const fn sent_at(&self) -> Instant {
        self.sent_at
    }

    /// Reschedules the next heartbeat, to an earlier or a later time.
    pub(super) const fn send_at(&mut self, due: Instant) {
        self.due = due;
    }

    /// Brings the next heartbeat forward, unless it is scheduled before `deadline` already.
    pub(super) fn send_no_later_than(&mut self, deadline: Instant) {
        self.due = self.due.min(deadline);
    }

    /// Sets the caller's flags. Returns whether they have changed.
    pub(super) const fn set_flags(&mut self, flags: u64) -> bool {
        let has_changed = self.flags != flags;
        self.flags = flags;
        has_changed
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Heartbeats {
    /// Moves both times to a fixed present. `Shift::moment` keeps a time's distance from now, up to a limit in the past.
    pub(super) fn shift(&mut self, shift: &Shift) {
        shift.moment(&mut self.due);
        shift.moment(&mut self.sent_at);
    }

    /// Replaces the heartbeat's number by what `renumber` returns for it. `heartbeats` names the kind of that counter.
    pub(super) fn renumber(&mut self, heartbeats: Count, renumber: &mut Renumber<'_>) {
        self.number = renumber(heartbeats, self.number);
    }
}

#[cfg(test)]
mod tests {
    use core::net::Ipv4Addr;

    use super::super::message::Lists;
    use super::super::timing::Timing;
    use super::super::{Config, Input, Plants};
    use super::*;

    /// The time between the first two heartbeats of a node, if it has a change to report right after the first.
    fn spacing(address_count: u32, timing: Timing) -> Duration {
        let voters = [0, 1, 2].map(Member).into();
        let config = Config {
            me: Member(0),
            voters,
            timing,
            incarnation: 1,
            two_node_rule: false,
            plants: Plants::default(),
        };
        let mut leases = Leases::new(config, Instant::START);
        let mut out = Vec::new();
        let now = Instant::START + Duration::from_secs(10);

        // The node sends its first heartbeat.
        let offers = (0..address_count).map(|number| Ipv4Addr::from_bits(number).into()).collect();
        leases.offer(now, &Lists { offers, ..Lists::default() });
        leases.handle(now, Input::Wake, &mut out);

        // Its flags change, and then the grants for the first heartbeat arrive.
        leases.set_flags(now, 1);
        leases.handle(now, Input::Wake, &mut out);
        for voter in [Member(1), Member(2)] {
            let grant = Message::Grant { number: 1, incarnation: 1, term: leases.term(), known_digest: 0 };
            leases.handle(now, Input::Received(voter, grant), &mut out);
        }
        assert!(leases.lease_end().is_some());

        while leases.heartbeats.number() == 1 {
            leases.handle(leases.next_deadline().max(now), Input::Wake, &mut out);
        }
        leases.heartbeats.sent_at().since(now)
    }

    #[test]
    fn only_heartbeats_with_long_lists_are_spaced_and_never_beyond_a_retry() {
        assert_eq!(spacing(500, Timing::NORMAL), Duration::ZERO);
        assert_eq!(spacing(1_000, Timing::NORMAL), Duration::from_millis(3));
        assert_eq!(spacing(5_000, Timing::NORMAL), Duration::from_millis(15));

        let retry = Duration::from_millis(2);
        assert_eq!(spacing(5_000, Timing { retry, ..Timing::NORMAL }), retry);
    }
}
