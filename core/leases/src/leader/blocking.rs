//! No node can block the leader for ever. If a node reaches only others, leadership moves to a better connected
//! node. If there is none, or if a node does not accept its assignment, that node is excluded until its lease has
//! expired.
//!
//! Times are those of the normal timing.
//!
//! 1. The leader's grant to a node expired 300 ms ago, but no majority confirms. If a lease holder reaches that node,
//!    and more nodes than the leader does, the leader transfers leadership to it.
//! 2. Otherwise the leader excludes the node after 1 s. It also excludes a node that has not reported, or has
//!    acknowledged none of its assignments, for 1 s. No voter grants to an excluded node, so its lease expires and its addresses
//!    fail over.
//! 3. An exclusion lasts 1 s, doubling each time up to 64 s, and in any case until the node is revoked and has granted
//!    a heartbeat of the last second. In a pair a lease needs no grants, so a silent node is not excluded, and an
//!    exclusion ends without a revocation.
//! 4. Only a majority of the other voters can confirm an expiry. If fewer have granted a heartbeat of the last second,
//!    the node is not excluded, and a running exclusion ends as soon as the node grants one.

use standin_base::time::{Duration, Instant};

use super::{Leader, NodeRecord, View};
use crate::message::Report;
use crate::{Member, Members, Plant};

/// How long a node may be reachable only by others before the leader looks for a successor.
pub(super) const UNREACHABLE_MAX: Duration = Duration::from_millis(300);
/// How long a node may fail to report or to accept its assignment before it is excluded.
const BLOCKED_MAX: Duration = Duration::from_secs(1);
/// The minimum length of a node's first exclusion. It doubles each time.
const EXCLUSION: Duration = Duration::from_secs(1);
const EXCLUSION_DOUBLINGS_MAX: u32 = 6;

/// Tracks a node that blocks progress.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Blocked {
    pub(super) since: Option<Instant>,
    /// The earliest end of its exclusion, which also lasts until its lease has expired.
    pub(super) excluded_until: Option<Instant>,
    exclusions: u32,
}

impl Leader {
    /// The nodes that nobody may grant to.
    pub(crate) fn excluded(&self) -> Members {
        let excluded = self.blocked.iter().filter(|(_, blocked)| blocked.excluded_until.is_some());
        excluded.map(|(member, _)| *member).collect()
    }

    /// A node has acknowledged a newer assignment. While thousands of addresses move, another one is always on its way,
    /// so only the time since the last acknowledgement counts.
    pub(super) fn record_progress(&mut self, member: Member) {
        if let Some(blocked) = self.blocked.get_mut(&member) {
            blocked.since = None;
        }
    }

    /// Tracks how long a node has blocked progress, and excludes it if that is too long. Returns whether it has been
    /// unreachable for long enough to look for a better leader.
    pub(super) fn track_blocking(&mut self, view: &View<'_>, voter: Member) -> bool {
        let (now, is_reachable, is_expired) = (view.now, view.reaches(voter), self.is_expired(voter));
        let behind = |node: &NodeRecord| {
            let assignments =
                node.incarnation.and_then(|incarnation| self.assignments.get(&(voter, incarnation)));
            node.leased
                && assignments
                    .is_some_and(|assignments| assignments.iter().any(|(number, _)| *number > node.accepted))
        };
        // The lease of a pair's node needs no grants, so an exclusion does not end it.
        let pair_timeout = view.timeout.filter(|_| !view.plants.has(Plant::PartnerStaysExcluded));
        let is_pair = pair_timeout.is_some();
        // No exclusion ends such a lease after the pair has grown either, so the leader's wait for it does not count.
        let has_own_lease = is_pair || view.grants.may_have_own_lease(now, voter);
        let blocks = !is_expired
            && if is_reachable { self.nodes.get(&voter).is_none_or(behind) } else { !has_own_lease };
        // A stall that the lease would survive is no reason for an exclusion. Nor is a partner's silence, and that counts
        // as reachable until the timeout.
        let blocked_max = BLOCKED_MAX.max(view.timing.lease).max(pair_timeout.unwrap_or_default());
        // Only a majority of the others can confirm its expiry. Without one, an exclusion would never end.
        let is_needed = || {
            !is_expired
                && view.timeout.is_none()
                && !view.has_majority_without(voter)
                && !view.plants.has(Plant::NeededNodeIsExcluded)
        };
        let blocked = self.blocked.entry(voter).or_default();
        if let Some(until) = blocked.excluded_until {
            if view.answers(voter) && (now >= until && (is_expired || is_pair) || is_needed()) {
                (blocked.excluded_until, blocked.since) = (None, None);
            }
            return false;
        }
        if is_expired && !is_reachable && view.better_leader(voter).is_some() {
            // The voter is back but out of this node's reach, and may be the only one that can serve some address.
            return now.since(*blocked.since.get_or_insert(now)) >= BLOCKED_MAX;
        }
        if !blocks {
            blocked.since = None;
            return false;
        }
        let waited = now.since(*blocked.since.get_or_insert(now));
        if waited >= blocked_max && !is_needed() && !view.plants.has(Plant::WaitsForEver) {
            blocked.excluded_until =
                Some(now + EXCLUSION.times(1 << blocked.exclusions.min(EXCLUSION_DOUBLINGS_MAX)));
            blocked.exclusions += 1;
        }
        !is_reachable && waited >= view.timing.lengthened(UNREACHABLE_MAX)
    }
}

impl View<'_> {
    /// Whether a node has granted a recent heartbeat. Sending is not enough: it may receive everything far too late.
    fn answers(&self, member: Member) -> bool {
        member == self.me
            || self.lease.granted_at(member).is_some_and(|sent| self.now.since(sent) < BLOCKED_MAX)
    }

    fn has_majority_without(&self, member: Member) -> bool {
        let others = self.voters.iter().filter(|voter| **voter != member && self.answers(**voter));
        others.count() > self.voters.len() / 2
    }

    /// A lease holder that reaches the `unreachable` node, and more nodes than the leader does.
    pub(super) fn better_leader(&self, unreachable: Member) -> Option<Member> {
        let able = |(member, report): &(&Member, &Report)| {
            self.reaches(**member) && report.leased && report.reaches.contains(unreachable)
        };
        let best = self.peers.reports().iter().filter(able).max_by_key(|(_, report)| report.reaches.len())?;
        (best.1.reaches.len() > self.reaches.len()).then_some(*best.0)
    }
}
