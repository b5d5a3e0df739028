//! Logs each change of this node's lease and of the leader once, by comparing the leases with what was last logged.
//!
//! `Quorum` (`mod.rs`) owns the [`Logged`], and updates it in its `log_changes`. Nothing here changes the leases, but this is
//! more than a log: the node acts on the returned [`Changes`], for example by blocking leftover addresses under a new lease.
//! So every end and beginning of a lease must be reported, even if both happen between two calls.
//!
//! A `Member` is a node's number in the node list. `Leases::lease_end` is `None` while this node has no lease.

use core::net::IpAddr;

use standin_base::sorted::SortedSet;
use standin_base::time::{Duration, Instant};
use standin_leases::node_list::NodeList;
use standin_leases::{Leases, Member};

use crate::api::notice::Notice;
use crate::changes::Changed;
use crate::context::Context;

/// The state of the leases as it was last logged.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Logged {
    /// The end of this node's lease. [`cut_lease_short`](Self::cut_lease_short) may have lowered it.
    lease_end: Option<Instant>,
    /// When this node last noticed that it had lost its lease.
    #[cfg_attr(feature = "serde", serde(default))]
    lease_lost: Option<Instant>,
    /// None also while this node has no lease.
    leader: Option<Member>,
    /// Whether this node is the leader.
    leads: bool,
    /// The nodes whose lease has expired, as far as this node knows as the leader.
    #[cfg_attr(feature = "serde", serde(alias = "ended"))]
    expired: SortedSet<Member>,
    /// The last wait that has begun, until it is due to be logged a second time.
    served_elsewhere: Option<Wait>,
}

/// This node leaves the addresses to a node that uses another list.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Wait {
    node: IpAddr,
    since: Instant,
}

/// How the leases have changed since they were last logged.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Changes {
    /// When a lease has ended, if one has.
    pub(crate) ended: Option<Instant>,
    /// A new lease has begun.
    pub(crate) acquired: bool,
    /// The lease has begun or ended, or the leader has changed.
    pub(crate) any: bool,
}

impl Changes {
    /// What the rest of the node has to refresh.
    pub(crate) const fn changed(self) -> Changed {
        Changed::STATUS.when(self.any)
    }
}

impl Logged {
    /// Logs what has changed since the last call. `list` is the node list in use.
    pub(super) fn log_changes(&mut self, cx: &mut Context<'_>, leases: &Leases, list: &NodeList) -> Changes {
        let previous_leader = self.leader;

        let mut changes = self.log_own_lease(cx, leases.lease_end());
        self.log_leader(cx, leases, list);
        self.log_expired_peers(cx, leases, list);

        changes.any |= self.leader != previous_leader;
        changes
    }

    /// Logs that this node has lost or acquired its lease, or both.
    fn log_own_lease(&mut self, cx: &mut Context<'_>, current_end: Option<Instant>) -> Changes {
        let previous_end = self.lease_end;
        self.lease_end = current_end;

        let ended = match (previous_end, current_end) {
            (Some(previous), None) => Some(previous.min(cx.now)),
            // A node of a pair (two voters, of which either is a quorum) gets its next lease as soon as the last one ends.
            (Some(previous), Some(current)) if current != previous && previous <= cx.now => Some(previous),
            _ => None,
        };
        let lost = ended.is_some();
        if lost {
            self.lease_lost = Some(cx.now);
            cx.notice(Notice::LeaseLost);
        }

        let acquired = current_end.is_some() && (previous_end.is_none() || lost);
        if acquired {
            cx.notice(Notice::LeaseAcquired);
        }

        Changes { ended, acquired, any: lost || acquired }
    }

    /// Logs an election of this node, and a change of the leader.
    fn log_leader(&mut self, cx: &mut Context<'_>, leases: &Leases, list: &NodeList) {
        let leads = leases.leads();
        if leads && !self.leads {
            cx.notice(Notice::Elected);
        }
        self.leads = leads;

        // A node without a lease cannot know who leads.
        let leader = if leases.lease_end().is_some() { leases.leader() } else { None };
        let previous = self.leader;
        if leader == previous {
            return;
        }

        self.leader = leader;
        cx.notice(Notice::LeaderChanged {
            from: previous.map(|member| member.0),
            to: leader.map(|member| member.0),
            at: leader.and_then(|member| list.get(member)).map(|entry| entry.address),
        });
    }

    /// Logs each expiry of another node's lease once.
    fn log_expired_peers(&mut self, cx: &mut Context<'_>, leases: &Leases, list: &NodeList) {
        self.expired.retain(|member| leases.is_expired(*member));

        for member in leases.others() {
            // A node that has never been heard has lost nothing.
            if !leases.is_expired(member) || !leases.has_seen(member) {
                continue;
            }
            let is_new = self.expired.insert(member);
            if is_new && let Some(entry) = list.get(member) {
                cx.notice(Notice::LeaseEnded { node: member.0, at: entry.address });
            }
        }
    }

    pub(super) const fn leader(&self) -> Option<Member> {
        self.leader
    }

    /// Whether the loss of a lease was noticed at exactly this time, even if a new one has begun since.
    pub(super) fn has_lost_lease_at(&self, now: Instant) -> bool {
        self.lease_lost == Some(now)
    }

    /// Makes the next [`Changes::ended`] no later than `end`, because the fence has silenced the addresses then.
    pub(super) fn cut_lease_short(&mut self, end: Instant) {
        self.lease_end = self.lease_end.map(|logged| logged.min(end));
    }

    /// Logs that this node has begun to leave the addresses to `node`, and remembers that for a second message.
    pub(super) fn log_wait(&mut self, cx: &mut Context<'_>, node: IpAddr) {
        cx.notice(Notice::ServedElsewhere { at: node });
        self.served_elsewhere = Some(Wait { node, since: cx.now });
    }

    pub(super) const fn has_wait_to_repeat(&self) -> bool {
        self.served_elsewhere.is_some()
    }

    /// Forgets the last wait once `grace` has passed since it began, and returns the node that it was for.
    pub(super) fn take_wait_after(&mut self, now: Instant, grace: Duration) -> Option<IpAddr> {
        let wait = self.served_elsewhere.take_if(|wait| now.since(wait.since) >= grace)?;
        Some(wait.node)
    }
}
