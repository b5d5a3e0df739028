//! The grants that this node has given, and the incarnations that it refuses.

use alloc::collections::BTreeSet;

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::Member;
use super::relative::{Count, Renumber, Shift};
use super::timing::{EXTERNAL_GRANT, with_drift};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Grant {
    /// The peer's latest known incarnation.
    incarnation: u64,
    /// The number of its latest granted heartbeat.
    number: u64,
    /// Whether it uses external placement.
    external: bool,
    /// When the grant expires.
    expiry: Instant,
    /// Until then it gets no grant, because this node has confirmed that the last one expired.
    suspended_until: Instant,
    /// Whether the death notice of `incarnation` has arrived.
    dead: bool,
    /// Until then it may have a lease that it has granted itself in a pair, and that no grant of this node covers.
    #[cfg_attr(feature = "serde", serde(default))]
    own_lease_until: Instant,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Grants {
    members: SortedMap<Member, Grant>,
    /// Incarnations whose expiry a majority has confirmed.
    revoked: BTreeSet<(Member, u64)>,
}

/// The decision on a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The grant is renewed.
    Granted,
    /// A later heartbeat was granted already. That grant covers this one, whose report is stale.
    Reordered,
    /// No grant is given.
    Denied,
    /// This later incarnation of the sender is known.
    Superseded(u64),
    /// The sender's incarnation was revoked.
    Revoked,
}

impl Grants {
    /// Decides on a heartbeat that requests a grant of this length. It is denied unless `allowed`.
    pub(super) fn request(
        &mut self,
        now: Instant,
        from: Member,
        (incarnation, number): (u64, u64),
        length: Duration,
        allowed: bool,
    ) -> Verdict {
        if self.revoked.contains(&(from, incarnation)) {
            return Verdict::Revoked;
        }
        let grant = self.members.entry(from).or_default();
        if incarnation < grant.incarnation {
            return Verdict::Superseded(grant.incarnation);
        }
        if now < grant.suspended_until || !allowed {
            return Verdict::Denied;
        }
        if (incarnation, number) <= (grant.incarnation, grant.number) {
            return Verdict::Reordered;
        }
        let external = length >= EXTERNAL_GRANT;
        // A lease that was granted under a slower timing may still be running. An external node has none.
        let earlier = if grant.external { now } else { grant.expiry };
        let expiry = earlier.max(now + with_drift(length));
        // This grant outlasts any lease that the sender had when it sent the heartbeat.
        let own_lease_until = Instant::START;
        *grant = Grant { incarnation, number, external, expiry, dead: false, own_lease_until, ..*grant };
        Verdict::Granted
    }

    /// Records that a node may have a lease of its own until this time, or until it is granted another.
    pub(super) fn allow_for_own_lease(&mut self, member: Member, until: Instant) {
        self.members.entry(member).or_default().own_lease_until = until;
    }

    /// Whether a node may still have such a lease.
    pub(super) fn may_have_own_lease(&self, now: Instant, member: Member) -> bool {
        self.members.get(&member).is_some_and(|grant| now < grant.own_lease_until)
    }

    /// Sets when a node's grant expires, although its lease may last longer. Only a planted bug does this.
    pub(super) fn cut_short(&mut self, member: Member, expiry: Instant) {
        self.members.entry(member).or_default().expiry = expiry;
    }

    /// Ends a node's grant and refuses its incarnation, if that is the latest known one. Returns whether that is news.
    pub(super) fn end_by_death(&mut self, now: Instant, member: Member, incarnation: u64) -> bool {
        let is_alive =
            |grant: &&mut Grant| grant.incarnation == incarnation && grant.number > 0 && !grant.dead;
        let Some(grant) = self.members.get_mut(&member).filter(is_alive) else { return false };
        (grant.dead, grant.expiry) = (true, grant.expiry.min(now));
        self.revoke(member, incarnation);
        true
    }

    /// Whether a node's latest known incarnation is known to be dead.
    pub(super) fn is_dead(&self, member: Member) -> bool {
        self.members.get(&member).is_some_and(|grant| grant.dead)
    }

    /// When the last of all grants expires.
    pub(super) fn last_expiry(&self) -> Instant {
        self.members.values().map(|grant| grant.expiry).max().unwrap_or(Instant::START)
    }

    /// Whether a later heartbeat of this node is known, or its incarnation was revoked.
    pub(super) fn is_superseded(&self, member: Member, (incarnation, number): (u64, u64)) -> bool {
        let known = self.members.get(&member).map_or((0, 0), |grant| (grant.incarnation, grant.number));
        (incarnation, number) < known || self.is_revoked(member, incarnation)
    }

    /// Whether a majority has confirmed the expiry of this incarnation.
    pub(super) fn is_revoked(&self, member: Member, incarnation: u64) -> bool {
        self.revoked.contains(&(member, incarnation))
    }

    /// Whether a node that uses external placement has an unexpired grant.
    pub(super) fn is_external(&self, now: Instant, member: Member) -> bool {
        self.members.get(&member).is_some_and(|grant| grant.external && now < grant.expiry)
    }

    /// Whether a node has an unexpired grant.
    pub(super) fn is_active(&self, now: Instant, member: Member) -> bool {
        self.members.get(&member).is_some_and(|grant| now < grant.expiry)
    }

    /// Whether this incarnation of a node has an unexpired grant.
    pub(super) fn covers(&self, now: Instant, member: Member, incarnation: u64) -> bool {
        self.members.get(&member).is_some_and(|grant| grant.incarnation == incarnation && now < grant.expiry)
    }

    /// When a node's grant expires or expired.
    pub(super) fn expiry(&self, member: Member) -> Option<Instant> {
        self.members.get(&member).map(|grant| grant.expiry)
    }

    /// The number of a node's latest granted heartbeat.
    pub(super) fn number(&self, member: Member) -> u64 {
        self.members.get(&member).map_or(0, |grant| grant.number)
    }

    /// A node's latest known incarnation; 0 if there is none.
    pub(super) fn incarnation(&self, member: Member) -> u64 {
        self.members.get(&member).map_or(0, |grant| grant.incarnation)
    }

    /// Denies a node all grants while this node's confirmation of its expiry is valid.
    pub(super) fn suspend(&mut self, now: Instant, member: Member, validity: Duration) {
        let until = &mut self.members.entry(member).or_default().suspended_until;
        *until = (*until).max(now + with_drift(validity));
    }

    /// Refuses an incarnation. Only a pair [withdraws](Self::reinstate) that.
    pub(super) fn revoke(&mut self, member: Member, incarnation: u64) {
        // One entry per node is enough: earlier incarnations are refused as superseded.
        self.revoked.retain(|(of, _)| *of != member);
        self.revoked.insert((member, incarnation));
    }

    /// Withdraws a revocation. Under the two-node rule the current leader decides whose incarnation is over. The end of a
    /// pair withdraws one too.
    pub(super) fn reinstate(&mut self, member: Member) {
        self.revoked.retain(|(of, _)| *of != member);
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Grants {
    pub(super) fn shift(&mut self, shift: &Shift) {
        for grant in self.members.values_mut() {
            shift.deadline(&mut grant.expiry);
            shift.deadline(&mut grant.suspended_until);
            shift.deadline(&mut grant.own_lease_until);
        }
    }

    pub(super) fn renumber(&mut self, new: &mut Renumber<'_>) {
        for (member, grant) in &mut self.members {
            grant.number = new(Count::Heartbeat(*member, grant.incarnation), grant.number);
            grant.incarnation = new(Count::Life(*member), grant.incarnation);
        }
        let revoked = core::mem::take(&mut self.revoked).into_iter();
        self.revoked =
            revoked.map(|(member, incarnation)| (member, new(Count::Life(member), incarnation))).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_external_node_keeps_its_long_grant_until_it_requests_a_lease() {
        let (node, short) = (Member(1), Duration::from_millis(700));
        let mut grants = Grants::default();
        let at = |millis: u64| Instant(millis * 1_000);
        assert_eq!(grants.request(at(0), node, (1, 1), EXTERNAL_GRANT, true), Verdict::Granted);
        assert!(grants.is_external(at(29_000), node) && !grants.is_active(at(31_000), node));
        assert_eq!(grants.request(at(100), node, (1, 3), short, true), Verdict::Granted);
        // This heartbeat was sent before the previous one.
        assert_eq!(grants.request(at(110), node, (1, 2), EXTERNAL_GRANT, true), Verdict::Reordered);
        assert!(grants.is_active(at(800), node) && !grants.is_external(at(800), node));
        assert!(!grants.is_active(at(900), node));
    }

    #[test]
    fn a_delayed_query_does_not_shorten_a_suspension() {
        let (node, ms) = (Member(1), Duration::from_millis);
        let mut grants = Grants::default();
        grants.suspend(Instant::START, node, ms(400));
        grants.suspend(Instant::START + ms(10), node, ms(100));
        for (at, verdict) in [(400, Verdict::Denied), (420, Verdict::Granted)] {
            assert_eq!(grants.request(Instant::START + ms(at), node, (1, 1), ms(419), true), verdict);
        }
    }

    #[test]
    fn a_short_request_does_not_end_a_longer_grant() {
        let (node, ms) = (Member(1), Duration::from_millis);
        let mut grants = Grants::default();
        grants.request(Instant::START, node, (1, 1), ms(419), true);
        grants.request(Instant::START + ms(20), node, (1, 2), ms(245), true);
        assert_eq!(grants.expiry(node), Some(Instant::START + with_drift(ms(419))));
    }
}
