//! Undoing a lapse. Behind a packet fence an address is silent without being removed, so a node whose lease has ended may
//! keep it, with its connections.
//!
//! The old lease is never revived. The node starts a new incarnation, and a kept address is served again only with a new
//! lease and a new assignment that names it.
//!
//! This applies only with `standin.toml` and a packet fence that works, and never where one node is a quorum.
//!
//! 1. When the lease ends, the held addresses stay in the kernel with their sockets, for up to 3 s. Everything else
//!    treats them as released: hooks, routes, claims, serials, the status and the history. The guard removes them after
//!    the same time.
//! 2. Heartbeats report them as not released until the fence time has passed, and again once the node has a new lease.
//!    The fence then opens for other addresses, but not for these.
//! 3. The leader counts a node that has a lease, no assignment yet and such addresses as their holder, unless another
//!    node has them. It places the addresses again, and sends that node nothing until every voter has reported or is
//!    revoked. While its own grant to that node has expired, it prepares no assignment for it.
//! 4. The node removes the kept addresses that its first assignment lacks. When those are gone it unblocks and
//!    announces the others.
//! 5. A node waits two retry intervals after a lapse before it campaigns, so that after a stall of the whole network
//!    all have their leases first.
//!
//! A fence that fails, a shutdown, the node's removal or a change to another cluster's list removes the kept addresses
//! at once. The planted bug `lease-revives` skips the assignment.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::hosted::State;
use super::message::Report;
use super::{Effect, Leases, Mode, Plant};

/// What a node does about lapses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Lapses {
    /// How long addresses are kept; `None` in a cluster in which no node keeps any.
    keep_for: Option<Duration>,
    /// Whether the last lease has lapsed, and no other has begun.
    lapsed: bool,
}

impl Lapses {
    /// Whether any node may keep addresses.
    pub(super) const fn can_be_undone(&self) -> bool {
        self.keep_for.is_some()
    }
}

impl Leases {
    /// Sets how long after the end of a lease its addresses stay on the host; zero releases those that are kept now.
    /// The two-node rule overrides this.
    ///
    /// Any other time requires a fence that silences each address from the end of the lease until its next
    /// [`Effect::PutOn`], even after a new lease has begun. The caller must ask [`keeps`](Self::keeps) at each
    /// [`Effect::TakeOff`].
    #[inline]
    pub fn keep_addresses(&mut self, span: Duration, out: &mut Vec<Effect>) {
        self.lapses.keep_for = Some(span);
        if self.keeps_for() == Duration::ZERO && self.holdings.any(State::Kept) {
            self.holdings.release_kept(out);
        }
    }

    /// Whether an address is to stay on the host, fenced. Another [`Effect::TakeOff`] or an [`Effect::PutOn`] ends that.
    #[must_use]
    pub fn keeps(&self, address: IpAddr) -> bool {
        self.holdings.state(address) == Some(State::Kept)
    }

    /// How long addresses would be kept if the lease ended now.
    #[inline]
    pub fn keeps_for(&self) -> Duration {
        let may_keep = self.mode() == Mode::Majority && !self.external.is_active();
        self.lapses.keep_for.filter(|_| may_keep).unwrap_or_default()
    }

    /// The lease has expired: stops serving, and starts a new incarnation.
    pub(super) fn lapse(&mut self, now: Instant, out: &mut Vec<Effect>) {
        let until = self.lease_end().unwrap_or(now).min(now) + self.keeps_for();
        let keeps = now < until;
        if self.mode().is_quorum_alone() {
            // Only a stall ends such a lease, and the next one begins before any queued message is read.
            self.quarantine.stalled(self.heartbeats.sent_at(), now, &self.timing);
        }
        self.lease.lose();
        if keeps {
            self.holdings.keep(until, out);
        }
        self.release_all(out);
        let revives = self.plants.has(Plant::LeaseRevives);
        if keeps || !revives {
            self.start_incarnation(out);
        }
        if keeps && revives {
            self.holdings.revive_kept();
        }
        self.election.step_down();
        self.holdings.expect_fence(now + self.timing.fence);
        self.lapses.lapsed = self.lapses.can_be_undone() && self.mode() == Mode::Majority;
    }

    /// Releases the kept addresses when their time is up.
    pub(super) fn poll_kept(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.holdings.kept_until().is_some_and(|until| now >= until) {
            self.holdings.release_kept(out);
        }
    }

    /// After a stall of the whole network all nodes return together. A leader that was elected before the last of them
    /// has its lease would move that one's addresses.
    pub(super) fn lease_began(&mut self, now: Instant) {
        if core::mem::take(&mut self.lapses.lapsed) {
            self.postpone_campaign(now + self.retry_interval(now).times(2));
        }
    }
}

impl Report {
    /// Whether the node has a lease and waits for its first assignment, with addresses that it has not released.
    pub fn is_resuming(&self) -> bool {
        self.leased && self.order == 0 && self.lists().holds.is_empty() && !self.lists().leaving.is_empty()
    }
}
