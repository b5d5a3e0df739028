//! What a node does in a *lapse*: when its lease expires without being renewed.
//!
//! The node stops serving all addresses, and starts a new *incarnation*, which has no lease and no assignment.
//!
//! This file's part of the guarantee: the old lease is never revived. The leader may have given the addresses to
//! others, so the node serves one again only with a new lease and a new assignment that names it.
//!
//! # Undoing a lapse
//!
//! Removing an address ends its connections, which is needless after a short stall. A *packet fence* silences an
//! address without removing it. Behind such a fence the node *keeps* its addresses for a while, in case it gets them
//! back. This applies only with `standin.toml` and a packet fence that works, and never where one node is a quorum.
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
//!
//! # Context
//!
//! This file owns [`Lapses`]. `lib.rs` calls `poll_kept` before it handles any input, and `lapse` if the lease has expired.
//! This file begins step 1 and does step 5. The caller sets the time (`quorum/fence.rs` in `core/cluster`) and does the rest
//! of step 1. Steps 2 and 4 are in `holdings.rs`, which has the state of each address, and step 3 is in `leader/`. The
//! *guard* is a process that removes the addresses if the daemon does not.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::{Duration, Instant};

use super::hosted::State;
use super::message::Report;
use super::{Effect, Leases, Mode, Plant};

/// Whether this node keeps its addresses after a lapse, and whether it is recovering from one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Lapses {
    /// How long this node keeps addresses, which may be zero; `None` in a cluster in which no node keeps any.
    ///
    /// Even with zero, this node as the leader has to allow for other nodes that keep theirs.
    keep_for: Option<Duration>,
    /// Whether the last lease has lapsed in a cluster that can undo that, and no other lease has begun.
    lapsed: bool,
}

impl Lapses {
    /// Whether any node of the cluster may keep addresses.
    pub(super) const fn can_be_undone(&self) -> bool {
        self.keep_for.is_some()
    }
}

impl Leases {
    /// Sets how long addresses stay on the host after the end of a lease. Zero releases those that are kept now. A node
    /// that is a quorum by itself never keeps any.
    ///
    /// Any time other than zero requires a fence that silences each address from the end of the lease until this node
    /// acquires that address again, even after a new lease has begun. Whenever an [`Effect`] releases an address, the
    /// caller must ask whether this node [`keeps`](Self::keeps) it.
    #[inline]
    pub fn keep_addresses(&mut self, keep_for: Duration, out: &mut Vec<Effect>) {
        self.lapses.keep_for = Some(keep_for);

        if self.keeps_for() == Duration::ZERO && self.holdings.any(State::Kept) {
            self.holdings.release_kept(out);
        }
    }

    /// Whether an address is to stay on the host, fenced. That ends with the next [`Effect`] that acquires or releases
    /// it.
    #[must_use]
    pub fn keeps(&self, address: IpAddr) -> bool {
        self.holdings.state(address) == Some(State::Kept)
    }

    /// How long addresses would be kept if the lease ended now.
    #[inline]
    pub fn keeps_for(&self) -> Duration {
        // Addresses that CTDB's own mechanism has placed do not depend on a lease, so a lapse leaves them alone.
        let addresses_need_lease = !self.external.is_active();
        let may_keep = self.mode() == Mode::Majority && addresses_need_lease;
        if may_keep { self.lapses.keep_for.unwrap_or_default() } else { Duration::ZERO }
    }

    /// Ends the lease: stops serving, and starts a new incarnation.
    pub(super) fn lapse(&mut self, now: Instant, out: &mut Vec<Effect>) {
        // The time for keeping counts from the end of the lease. After a long stall it may be over already.
        let ended_at = self.lease_end().unwrap_or(now).min(now);
        let keep_until = ended_at + self.keeps_for();
        let keeps_addresses = now < keep_until;

        if self.mode().is_quorum_alone() {
            // Only a stall ends such a lease, and the next one begins before this node reads any queued message. If it
            // has no committed node list and was still listening for an existing cluster, it therefore has to listen
            // again.
            let stalled_at = self.heartbeats.sent_at();
            self.quarantine.record_stall(stalled_at, now, &self.timing);
        }

        // Only held addresses can be kept. Those that the host is still adding are released in any case. `keep` comes
        // first, because `release_all` takes whatever is still served.
        self.lease.lose();
        if keeps_addresses {
            self.holdings.keep(keep_until, out);
        }
        self.release_all(out);

        // The plant is a deliberate bug for the tests, which a daemon never has.
        if self.plants.has(Plant::LeaseRevives) {
            // It serves the kept addresses again without an assignment, or else goes on with the old incarnation.
            if keeps_addresses {
                self.start_incarnation(out);
                self.holdings.revive_kept();
            }
            self.election.step_down();
        } else {
            // This drops the grants received, the assignment and any leadership.
            self.start_incarnation(out);
        }

        // The addresses count as released once the fence has silenced them, even if the host never reports their removal.
        self.holdings.expect_fence(now + self.timing.fence);
        self.lapses.lapsed = self.lapses.can_be_undone() && self.mode() == Mode::Majority;
    }

    /// Releases the kept addresses when their time is up.
    pub(super) fn poll_kept(&mut self, now: Instant, out: &mut Vec<Effect>) {
        if self.holdings.kept_until().is_some_and(|until| now >= until) {
            self.holdings.release_kept(out);
        }
    }

    /// Delays this node's campaign if the lease that begins now follows a lapse.
    ///
    /// After a stall of the whole network, all nodes return together. A leader that was elected before the last of them
    /// has its lease would move that node's addresses.
    pub(super) fn postpone_campaign_after_lapse(&mut self, now: Instant) {
        if self.lapses.lapsed {
            self.lapses.lapsed = false;
            // Two intervals give each other node time for a retry of its heartbeat, and for the grants.
            self.postpone_campaign(now + self.retry_interval(now).times(2));
        }
    }
}

impl Report {
    /// Whether the sender has a lease and waits for its first assignment, with addresses that it has not released.
    pub fn is_resuming(&self) -> bool {
        let lists = self.lists();
        // `assignment` is 0 until one is accepted. Kept addresses are reported in `leaving`, since they are not assigned.
        let awaits_assignment = self.leased && self.assignment == 0 && lists.holds.is_empty();
        awaits_assignment && !lists.leaving.is_empty()
    }
}
