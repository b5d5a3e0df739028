//! The grants that this node has given, and the incarnations that it refuses.
//!
//! With a *grant*, this node commits itself not to declare a peer's lease expired before a certain time. Each heartbeat
//! of the peer requests a new one. An *incarnation* is the number that a node increases whenever it starts or loses its
//! lease. It is *revoked* once it is known to have no lease, after which its addresses may go to other nodes.
//!
//! This file's part of the guarantee:
//!
//! - A grant counts from the heartbeat's arrival and includes a margin for clock drift, so it outlasts the peer's lease
//!   and fence time. A later request never shortens the grant for a lease. Only the peer's death ends it early.
//! - After this node has confirmed that a grant has expired, it *suspends* the peer: it gives it no new grant while the
//!   leader may still count the confirmation.
//! - A revoked incarnation gets no grant. Only the two-node rule withdraws a revocation.
//!
//! # Context
//!
//! This file only keeps the records, and sends nothing. These files change them:
//!
//! - `heartbeat/answers.rs` calls `grant_or_deny` for each heartbeat that it answers. It and `pair.rs` call `reinstate` in a
//!   *pair*, where either of two voters is a quorum (the *two-node rule*).
//! - `dispatch/expiry.rs` and the leader call `suspend` when they confirm an expiry, and `revoke` once a majority has
//!   confirmed it.
//! - `death.rs` calls `end_after_death_notice`, and `membership/two_nodes.rs` calls `allow_for_own_lease` when a pair
//!   ends.
//!
//! From `timing.rs` come `with_drift`, which adds 3 % and 1 ms, and `EXTERNAL_GRANT`, the 30 s that a node requests while
//! CTDB's own mechanism places its addresses. The grants that this node has *received* are in `own_lease.rs`.

use alloc::collections::BTreeSet;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::Member;
use super::relative::{Count, Renumber, Shift};
use super::timing::{EXTERNAL_GRANT, with_drift};

/// Identifies a heartbeat of one node. The later of two compares as greater, which depends on the order of the fields.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct HeartbeatId {
    pub(super) incarnation: u64,
    pub(super) number: u64,
}

/// A heartbeat's request for a grant.
#[derive(Clone, Copy, Debug)]
pub(super) struct GrantRequest {
    pub(super) from: Member,
    pub(super) heartbeat: HeartbeatId,
    /// The length of the grant, without the margin for clock drift.
    pub(super) length: Duration,
    /// False if the caller has a reason of its own to deny the grant. The sender then still learns if its incarnation is
    /// revoked or superseded.
    pub(super) is_eligible: bool,
}

/// What this node has granted to one peer.
///
/// An entry can exist although nothing was granted, for example to hold a suspension. Its unset times are
/// `Instant::START`, which is never in the future.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Grant {
    /// The incarnation that sent the latest granted heartbeat.
    incarnation: u64,
    /// The number of that heartbeat; 0 if none was granted.
    number: u64,
    /// Whether the peer uses [external placement](super::external), so that its addresses do not depend on a lease.
    external: bool,
    /// When the grant expires.
    expiry: Instant,
    /// Until then the peer gets no grant, because this node has confirmed that the last one expired.
    suspended_until: Instant,
    /// Whether the [death notice](super::death) of `incarnation` has arrived: its daemon has died, and its addresses are
    /// silent.
    dead: bool,
    /// Until then the peer may have a lease that no grant covers, because it was a quorum by itself as a node of a
    /// pair.
    #[cfg_attr(feature = "serde", serde(default))]
    own_lease_until: Instant,
}

impl Grant {
    const fn latest_heartbeat(&self) -> HeartbeatId {
        HeartbeatId { incarnation: self.incarnation, number: self.number }
    }

    /// Whether a heartbeat was granted, and the latest such came from this incarnation.
    const fn went_to(&self, incarnation: u64) -> bool {
        self.incarnation == incarnation && self.number > 0
    }
}

/// What this node has granted to all of its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Grants {
    members: SortedMap<Member, Grant>,
    /// The nodes that have a revoked incarnation, each with the latest such incarnation.
    revoked: BTreeSet<(Member, u64)>,
}

/// The decision on a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The grant is renewed.
    Granted,
    /// This heartbeat or a later one was granted already. That grant covers the request, but the report is stale.
    Reordered,
    /// The sender is suspended or not eligible, and gets no grant.
    Denied,
    /// The sender gets no grant, because this later incarnation of it is known.
    Superseded(u64),
    /// The sender gets no grant, because its incarnation was revoked.
    Revoked,
}

/// Giving, ending and refusing grants.
impl Grants {
    /// Decides on a request, and records the grant if it is given.
    pub(super) fn grant_or_deny(&mut self, now: Instant, request: GrantRequest) -> Verdict {
        let GrantRequest { from, heartbeat, length, is_eligible } = request;
        let HeartbeatId { incarnation, number } = heartbeat;

        // The order of the checks matters. A sender learns that its incarnation is over even while it is denied, and a
        // suspended one does not get `Reordered`, which is answered with a grant.
        if self.is_revoked(from, incarnation) {
            return Verdict::Revoked;
        }

        let grant = self.members.entry(from).or_default();
        if incarnation < grant.incarnation {
            return Verdict::Superseded(grant.incarnation);
        }
        if now < grant.suspended_until || !is_eligible {
            return Verdict::Denied;
        }
        if heartbeat <= grant.latest_heartbeat() {
            return Verdict::Reordered;
        }

        // The previous grant must not shrink, because a lease with a longer timing may still rest on it. No addresses
        // rest on the grant for external placement once the peer has left that mode, so that grant is simply replaced.
        let earliest_expiry = if grant.external { now } else { grant.expiry };
        *grant = Grant {
            incarnation,
            number,
            external: length >= EXTERNAL_GRANT,
            expiry: earliest_expiry.max(now + with_drift(length)),
            suspended_until: grant.suspended_until,
            dead: false,
            // This grant outlasts any lease that the sender had when it sent the heartbeat.
            own_lease_until: Instant::START,
        };
        Verdict::Granted
    }

    /// Denies `member` all grants while this node's confirmation of its expiry is valid.
    pub(super) fn suspend(&mut self, now: Instant, member: Member, validity: Duration) {
        let grant = self.members.entry(member).or_default();

        // A delayed query with a shorter validity must not cut an earlier confirmation short.
        grant.suspended_until = grant.suspended_until.max(now + with_drift(validity));
    }

    /// Refuses all further heartbeats of an incarnation of `member`.
    pub(super) fn revoke(&mut self, member: Member, incarnation: u64) {
        // One entry per node is enough, because `grant_or_deny` refuses earlier incarnations as superseded.
        self.revoked.retain(|(node, _)| *node != member);
        self.revoked.insert((member, incarnation));
    }

    /// Withdraws the revocation of `member`. This is only for the nodes of a pair, which keep their leases without
    /// grants, and may have revoked each other while they were apart.
    pub(super) fn reinstate(&mut self, member: Member) {
        self.revoked.retain(|(node, _)| *node != member);
    }

    /// Ends the grant of an incarnation that has died, and revokes it. Returns whether it did so.
    ///
    /// Nothing happens if the death is known already, or if the latest grant went to another incarnation. That grant
    /// may belong to a daemon that is alive, even if its number is lower, since the time of day can be set back.
    pub(super) fn end_after_death_notice(&mut self, now: Instant, member: Member, incarnation: u64) -> bool {
        let Some(grant) = self.members.get_mut(&member) else { return false };
        if !grant.went_to(incarnation) || grant.dead {
            return false;
        }

        grant.dead = true;
        grant.expiry = grant.expiry.min(now);
        self.revoke(member, incarnation);
        true
    }

    /// Records that `member` may have a lease that it has granted itself in a pair. That lasts until the given time, or
    /// until this node grants it a heartbeat.
    pub(super) fn allow_for_own_lease(&mut self, member: Member, until: Instant) {
        self.members.entry(member).or_default().own_lease_until = until;
    }

    /// Sets when the grant to `member` expires, although its lease may last longer. Only a planted bug calls this.
    pub(super) fn cut_short(&mut self, member: Member, expiry: Instant) {
        self.members.entry(member).or_default().expiry = expiry;
    }
}

/// Questions about the grants given.
impl Grants {
    /// Whether `member` has an unexpired grant.
    pub(super) fn is_active(&self, now: Instant, member: Member) -> bool {
        self.members.get(&member).is_some_and(|grant| now < grant.expiry)
    }

    /// Whether this incarnation of `member` has an unexpired grant.
    pub(super) fn covers(&self, now: Instant, member: Member, incarnation: u64) -> bool {
        self.members.get(&member).is_some_and(|grant| grant.incarnation == incarnation && now < grant.expiry)
    }

    /// Whether `member` has an unexpired grant for external placement.
    pub(super) fn is_external(&self, now: Instant, member: Member) -> bool {
        self.members.get(&member).is_some_and(|grant| grant.external && now < grant.expiry)
    }

    /// When the grant to `member` expires or has expired. If there was none, this is `None` or `Instant::START`.
    pub(super) fn expiry(&self, member: Member) -> Option<Instant> {
        self.members.get(&member).map(|grant| grant.expiry)
    }

    /// When the last of all grants expires.
    pub(super) fn last_expiry(&self) -> Instant {
        self.members.values().map(|grant| grant.expiry).max().unwrap_or(Instant::START)
    }

    /// The latest granted heartbeat of `member`. If there is none, the result precedes every heartbeat.
    pub(super) fn latest_granted(&self, member: Member) -> HeartbeatId {
        self.members.get(&member).map_or_default(Grant::latest_heartbeat)
    }

    /// Whether a heartbeat of `member` is out of date: a later one was granted, or its incarnation was revoked.
    pub(super) fn is_stale_heartbeat(&self, member: Member, heartbeat: HeartbeatId) -> bool {
        heartbeat < self.latest_granted(member) || self.is_revoked(member, heartbeat.incarnation)
    }

    /// Whether this incarnation of `member` was revoked, by the leader or by its death notice.
    pub(super) fn is_revoked(&self, member: Member, incarnation: u64) -> bool {
        self.revoked.contains(&(member, incarnation))
    }

    /// Whether the latest granted incarnation of `member` is known to be dead.
    pub(super) fn is_dead(&self, member: Member) -> bool {
        self.members.get(&member).is_some_and(|grant| grant.dead)
    }

    /// Whether `member` may still have a lease that it has [granted itself](Self::allow_for_own_lease).
    pub(super) fn may_have_own_lease(&self, now: Instant, member: Member) -> bool {
        self.members.get(&member).is_some_and(|grant| now < grant.own_lease_until)
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Grants {
    /// Moves all deadlines to a fixed present. Those that have passed become equal.
    pub(super) fn shift(&mut self, shift: &Shift) {
        for grant in self.members.values_mut() {
            shift.deadline(&mut grant.expiry);
            shift.deadline(&mut grant.suspended_until);
            shift.deadline(&mut grant.own_lease_until);
        }
    }

    /// Replaces each counter by the value that `renumber` returns for its kind and its old value.
    pub(super) fn renumber(&mut self, renumber: &mut Renumber<'_>) {
        for (member, grant) in &mut self.members {
            // Heartbeats are counted per incarnation, so this needs the incarnation's old number.
            grant.number = renumber(Count::Heartbeat(*member, grant.incarnation), grant.number);
            grant.incarnation = renumber(Count::Incarnation(*member), grant.incarnation);
        }

        self.revoked = self
            .revoked
            .iter()
            .map(|&(member, incarnation)| (member, renumber(Count::Incarnation(member), incarnation)))
            .collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: Member = Member(1);

    fn at_millis(millis: u64) -> Instant {
        Instant::START + Duration::from_millis(millis)
    }

    /// Decides on a heartbeat from the first incarnation of an eligible peer.
    fn request(grants: &mut Grants, now: Instant, number: u64, length: Duration) -> Verdict {
        let heartbeat = HeartbeatId { incarnation: 1, number };
        grants.grant_or_deny(now, GrantRequest { from: PEER, heartbeat, length, is_eligible: true })
    }

    #[test]
    fn an_external_node_keeps_its_long_grant_until_it_requests_a_lease() {
        let mut grants = Grants::default();
        assert_eq!(request(&mut grants, at_millis(0), 1, EXTERNAL_GRANT), Verdict::Granted);
        assert!(grants.is_external(at_millis(29_000), PEER));
        assert!(!grants.is_active(at_millis(31_000), PEER));

        // The request for a lease overtakes the last request for the long grant.
        assert_eq!(request(&mut grants, at_millis(100), 3, Duration::from_millis(700)), Verdict::Granted);
        assert_eq!(request(&mut grants, at_millis(110), 2, EXTERNAL_GRANT), Verdict::Reordered);

        assert!(grants.is_active(at_millis(800), PEER));
        assert!(!grants.is_external(at_millis(800), PEER));
        assert!(!grants.is_active(at_millis(900), PEER));
    }

    #[test]
    fn a_delayed_query_does_not_shorten_a_suspension() {
        let mut grants = Grants::default();
        grants.suspend(at_millis(0), PEER, Duration::from_millis(400));
        grants.suspend(at_millis(10), PEER, Duration::from_millis(100));

        let length = Duration::from_millis(419);
        assert_eq!(request(&mut grants, at_millis(400), 1, length), Verdict::Denied);
        assert_eq!(request(&mut grants, at_millis(420), 1, length), Verdict::Granted);
    }

    #[test]
    fn a_short_request_does_not_end_a_longer_grant() {
        let long = Duration::from_millis(419);
        let short = Duration::from_millis(245);
        let mut grants = Grants::default();

        request(&mut grants, at_millis(0), 1, long);
        request(&mut grants, at_millis(20), 2, short);

        assert_eq!(grants.expiry(PEER), Some(at_millis(0) + with_drift(long)));
    }
}
