//! Makes the leases obey [permits](super::permits), which keep an address on one host even if the leader is wrong.
//!
//! An address has a *permit* while a majority of the voters has reserved it for this node. An address that the leader
//! assigns to this node goes through these stages:
//!
//! 1. It is *waiting*: this node's heartbeats name it, but it has no permit yet.
//! 2. It is *admitted* once it has a permit, together with the rest of its group. Only then does the host add it.
//! 3. It is *withdrawn* if its permit is about to end, and the host removes it. Should the permit end first, the fence
//!    silences all addresses at [`Quorum::permits_end`], and the lease ends too.
//!
//! The rule that must survive any change: while this node needs permits, an address is *open* in [`Permits`] before the host
//! adds it, and is closed only once it is silent. `Permits::deadline` is when the fence must close for the open ones.
//!
//! `node/sending.rs` and `node/receiving.rs` report this node's heartbeats and their grants, and `node/settle.rs` calls
//! [`Quorum::poll_permits`]. A node that is a quorum alone needs no permits, but reserves and records grants too, so that it
//! is ready for more voters. A *pair* (two voters, of which either is a quorum) has none; `beacons/partner.rs` admits its
//! addresses. The submodules answer the heartbeats of peers (`voting`), end the lease (`early_end`) and log (`reports`).
//!
//! # What this relies on
//!
//! - `Quorum::leases` has this node's address lists: `holds` (assigned), `coming` (assigned, but not added yet) and `leaving`
//!   (unassigned, but not removed yet). Its *incarnation* changes with each lost lease, and during its *start-up silence* it
//!   grants nothing.
//! - `Timing` has `lease` (its length), `retry` (when a heartbeat is repeated) and `fence` (how late the fence may close).

mod early_end;
mod reports;
mod voting;

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::difference;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::Addresses;
use standin_leases::message::Message;
use standin_leases::timing::Timing;
use standin_leases::{Leases, Plant};

use self::reports::RecentWithdrawals;
use self::voting::Refusal;
use super::Quorum;
use super::permits::{Heartbeat, Permits, Reservations};
use crate::transport::datagram;

/// A heartbeat's datagram has an empty field with this tag if [`Heartbeat::leaving_is_open`]. Part of the wire format.
const LEAVING_IS_OPEN_TAG: u8 = 12;

/// Both sides of the rule for permits, and the stage of each address that is assigned to this node.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Admission {
    /// What this node has reserved as a voter.
    reservations: Reservations,
    /// What the voters have reserved for this node.
    permits: Permits,
    /// What the grants refuse that this node is about to send: see `voting.rs`. Empty between inputs.
    #[cfg_attr(feature = "serde", serde(skip))]
    refusals: Vec<Refusal>,
    /// This node's incarnation, if its addresses need permits.
    #[cfg_attr(feature = "serde", serde(alias = "enforced"))]
    enforced_incarnation: Option<u64>,
    /// The `Leases::lists_revision` from which `waiting` was computed. It is only compared. None forces a new computation.
    revision: Option<(u64, u64)>,
    /// The assigned addresses without a permit.
    waiting: Vec<IpAddr>,
    /// Since when there have been any. Meaningless while `waiting` is empty.
    waiting_since: Instant,
    /// What this node, as a voter, has refused of its own last heartbeat.
    #[cfg_attr(feature = "serde", serde(default))]
    own_refusal: Addresses,
    /// The addresses that have lost their permits, and have not left the host yet.
    withdrawn: Addresses,
    /// Only for reports. Unlike `withdrawn`, this is cleared after a fixed time, whether or not the addresses have left.
    #[cfg_attr(feature = "serde", serde(default))]
    lately_withdrawn: RecentWithdrawals,
    /// When this node of a pair has closed its fence to have the guard remove an address: see `early_end.rs`.
    #[cfg_attr(feature = "serde", serde(default))]
    fence_closed_at: Option<Instant>,
    /// Something has happened that the next poll must consider, such as a grant or a change of the lists.
    has_news: bool,
    /// When this node sent its last heartbeat.
    sent_at: Instant,
    /// The voters whose lasting refusal has been logged: see `reports.rs`.
    refusers: Vec<IpAddr>,
    /// When the permits must be polled even without news. Only `admit_and_withdraw` sets it, so it is `None` in a steady
    /// state.
    due: Option<Instant>,
}

/// The time that an address is given to leave the host before its permit ends. As a fraction of the lease, it leaves most of
/// a permit for its renewal with any timing.
const fn release_time(timing: &Timing) -> Duration {
    Duration(timing.lease.0 / 4)
}

/// The time beyond which a permit must last for its address to be admitted, or not to be withdrawn.
///
/// A permit is long enough if it leaves time for a release, or lasts as long as the lease.
fn permit_needed_beyond(now: Instant, lease_end: Instant, timing: &Timing) -> Instant {
    // One microsecond less, so that a permit that ends together with the lease lasts beyond the result.
    let just_before_lease_end = Instant(lease_end.0.saturating_sub(1));
    (now + release_time(timing)).min(just_before_lease_end).max(now)
}

impl Admission {
    /// Starts afresh when this node has a new incarnation, or begins or ceases to need permits.
    fn follow_incarnation(&mut self, leases: &Leases) {
        let incarnation = leases.needs_permits().then(|| leases.incarnation());
        if incarnation == self.enforced_incarnation {
            return;
        }

        // What an earlier lease has left on the host stays behind the fence.
        self.permits.close(|_| true);

        // A sole voter or a pair that becomes a majority keeps serving, under its last lease.
        if self.enforced_incarnation.is_none()
            && let Some(lease_end) = leases.lease_end()
        {
            self.permits.carry_over(leases.present_addresses(), lease_end);
        }

        self.enforced_incarnation = incarnation;
        self.revision = None;
        self.waiting.clear();
    }

    /// Follows which addresses are assigned, and which can no longer answer.
    fn follow_holdings(&mut self, now: Instant, leases: &Leases) {
        if self.enforced_incarnation.is_none() {
            return;
        }
        let revision = Some(leases.lists_revision());
        if self.revision == revision {
            return;
        }
        self.revision = revision;
        self.has_news = true;

        // An address that is being released answers until the host has removed it, so it still needs its permit.
        let admitted = leases.admitted_addresses();
        let mut may_answer = leases.releasing_addresses();
        may_answer.merge(&admitted);
        self.permits.close_all_but(&may_answer);

        // A withdrawal is over once the host has removed the address, or it has been admitted again.
        self.withdrawn.retain(|address| leases.has_yet_to_release(*address) && !leases.is_admitted(*address));

        // This tests the previous `waiting`, so the time restarts only if nothing was waiting before.
        if self.waiting.is_empty() {
            self.waiting_since = now;
        }
        self.waiting = difference(&leases.lists().coming, &admitted).copied().collect();
    }

    /// Whether a waiting address is reserved for a node without a vote.
    ///
    /// A node list that descends from a restored one can take the votes of nodes that still serve. The leader does not wait
    /// for those, and no majority of that list need have reservations for them. So each node reserves what their heartbeats
    /// name, and waits by itself. Such a node's lease is not renewed, so the wait ends.
    fn waits_for_non_voter(&self, now: Instant) -> bool {
        self.reservations.any_reserved_for_non_voter(now, self.permits.voters(), &self.waiting)
    }

    /// Opens and returns the waiting addresses whose whole group has permits beyond `needed`.
    fn open_waiting<G: Ord>(&mut self, needed: Instant, group_of: impl Fn(IpAddr) -> G) -> Vec<IpAddr> {
        // Usually none of them has a permit, or all have. Then the groups do not matter.
        if !self.waiting.iter().any(|address| self.permits.lasts_beyond(needed, *address)) {
            return Vec::new();
        }
        if self.permits.open(needed, &self.waiting) {
            return core::mem::take(&mut self.waiting);
        }

        let mut groups: BTreeMap<G, Vec<IpAddr>> = BTreeMap::new();
        for address in self.waiting.drain(..) {
            groups.entry(group_of(address)).or_default().push(address);
        }

        let mut opened = Vec::new();
        for group in groups.into_values() {
            if self.permits.open(needed, &group) {
                opened.extend(group);
            } else {
                self.waiting.extend(group);
            }
        }
        opened
    }

    /// Marks the open addresses whose permits do not last beyond `needed` as withdrawn. Returns those that were not yet.
    fn withdraw_expiring(&mut self, needed: Instant) -> Vec<IpAddr> {
        if self.permits.deadline() > needed {
            return Vec::new();
        }

        let mut expiring = self.permits.expiring(needed);
        expiring.retain(|address| !self.withdrawn.contains(address));
        for address in &expiring {
            self.withdrawn.insert(*address);
        }
        expiring
    }

    /// When to repeat the last heartbeat for the sake of permits, if at all.
    fn retry_time(&self, now: Instant, lease_end: Instant, timing: &Timing) -> Option<Instant> {
        // If no majority has granted the heartbeat, the leases repeat it themselves.
        let renewed_until = self.sent_at + timing.lease;
        if lease_end < renewed_until {
            return None;
        }

        // A refusal that has lasted for a whole lease is left to the regular heartbeats.
        let permits_are_behind = self.permits.deadline() < renewed_until;
        let has_new_request = !self.waiting.is_empty() && now.since(self.waiting_since) < timing.lease;
        (permits_are_behind || has_new_request).then_some(self.sent_at + timing.retry)
    }

    /// Whether a new request was refused only because its assignment had overtaken the previous holder's release, which has
    /// arrived since. Another heartbeat is then likely to succeed at once.
    fn was_refused_too_early(&self, now: Instant, timing: &Timing) -> bool {
        let is_first_attempt = now.since(self.waiting_since) < timing.retry;
        is_first_attempt
            && !self.own_refusal.is_empty()
            && self.own_refusal.iter().all(|address| self.reservations.is_free(address))
            && self.permits.lack_willing_majority(now, &self.waiting)
    }

    /// The next time at which there is something to do without news.
    fn next_poll(
        &self,
        now: Instant,
        lease_end: Instant,
        retry_at: Option<Instant>,
        timing: &Timing,
    ) -> Option<Instant> {
        // Permits that last as long as the lease need no timer of their own.
        let deadline = self.permits.deadline();
        let times = if deadline < lease_end {
            let withdraw_at = Instant(deadline.0.saturating_sub(release_time(timing).0));
            [Some(withdraw_at), Some(deadline), retry_at]
        } else {
            [None, None, retry_at]
        };
        times.into_iter().flatten().filter(|time| now < *time).min()
    }
}

impl Quorum {
    /// Appends the tagged field for [`Heartbeat::leaving_is_open`] to a heartbeat, if that holds.
    pub(crate) fn put_leaving_is_open(&self, fields: &mut Vec<u8>) {
        if self.leaving_is_open() {
            datagram::put_field(fields, LEAVING_IS_OPEN_TAG, &[]);
        }
    }

    /// Whether this node is releasing addresses, and has permits for all of them. An address may wait for its units to stop
    /// for minutes, and must keep its permit although voters restart meanwhile.
    fn leaving_is_open(&self) -> bool {
        self.leases.is_releasing()
            && self.leases.lists().leaving.iter().all(|address| self.admission.permits.is_open(*address))
    }

    /// Records a heartbeat of this node, whose own address is `node`, and casts its own vote on it.
    pub(crate) fn heartbeat_sent(&mut self, now: Instant, node: IpAddr, message: &Message, timing: &Timing) {
        let &Message::Heartbeat { number, requested, ref report, .. } = message else { return };
        // Where permits are required, the leases always include the lists, and the caller omits them later.
        let Some(lists) = &report.lists else { return };
        let heartbeat = Heartbeat {
            node,
            incarnation: report.incarnation,
            number,
            length: requested,
            lists,
            digest: report.digest,
            leaving_is_open: self.leaving_is_open(),
        };

        let admission = &mut self.admission;
        admission.permits.send(now, &heartbeat, timing.fence);
        admission.sent_at = now;
        admission.has_news = true;

        // During its start-up silence this node must not vote even for itself: it has forgotten its earlier reservations.
        if self.leases.may_grant(now) {
            admission.own_refusal = admission.reservations.reserve(now, &heartbeat);
            admission.permits.granted(node, number, admission.own_refusal.clone());
        } else {
            admission.own_refusal.clear();
            admission.reservations.release(now, &heartbeat);
        }
    }

    /// Records that a peer has granted a heartbeat of this incarnation, but has not reserved the addresses in `refused`.
    pub(crate) fn heartbeat_granted(&mut self, voter: IpAddr, number: u64, refused: Addresses) {
        self.admission.permits.granted(voter, number, refused);
        self.admission.has_news = true;
    }

    /// Makes the permits count the voters of the current node list.
    pub(super) fn follow_voters(&mut self) {
        self.admission.permits.set_voters(self.membership.list().voter_addresses().collect());
    }

    /// When the fence has to close, whatever the lease allows. `Instant::NEVER` while no address is open.
    pub(crate) fn permits_end(&self) -> Instant {
        // A planted bug, for the simulator to find: the fence ignores the permits.
        if self.leases.plants().has(Plant::LeaseOutlastsPermit) {
            return Instant::NEVER;
        }
        self.admission.permits.deadline()
    }

    /// When [`poll_permits`](Self::poll_permits) must be called next. `Instant::START` means at once. News alone sets no
    /// timer in a steady state, and waits for the next regular poll.
    pub(crate) const fn permits_due(&self) -> Option<Instant> {
        if self.admission.has_news && self.admission.due.is_some() {
            Some(Instant::START)
        } else {
            self.admission.due
        }
    }

    /// Extends the permits, and acquires the waiting addresses that have one, each with its group.
    ///
    /// Returns the addresses that it releases because their permits are about to end, which would end the lease too.
    ///
    /// `group_of` returns equal keys for the addresses that must be acquired together.
    pub(crate) fn poll_permits<G: Ord>(
        &mut self,
        now: Instant,
        timing: &Timing,
        group_of: impl Fn(IpAddr) -> G,
    ) -> Vec<IpAddr> {
        let admission = &mut self.admission;

        // In this order: a new incarnation clears `revision`, which makes `follow_holdings` compute `waiting` again.
        admission.follow_incarnation(&self.leases);
        admission.follow_holdings(now, &self.leases);

        let is_due = admission.due.is_some_and(|due| now >= due);
        if !admission.has_news && !is_due {
            return Vec::new();
        }
        admission.has_news = false;
        admission.due = None;

        if admission.enforced_incarnation.is_none() {
            return Vec::new();
        }
        let Some(lease_end) = self.leases.lease_end() else { return Vec::new() };

        if admission.permits.deadline() < lease_end {
            admission.permits.extend(lease_end);
        }

        // In a steady state nothing waits, and the permits last as long as the lease.
        if admission.waiting.is_empty() && admission.permits.deadline() >= lease_end {
            return Vec::new();
        }
        self.admit_and_withdraw(now, lease_end, timing, group_of)
    }

    /// The rare part of [`poll_permits`](Self::poll_permits). Returns the newly withdrawn addresses.
    #[inline(never)]
    fn admit_and_withdraw<G: Ord>(
        &mut self,
        now: Instant,
        lease_end: Instant,
        timing: &Timing,
        group_of: impl Fn(IpAddr) -> G,
    ) -> Vec<IpAddr> {
        let admission = &mut self.admission;

        let needed = permit_needed_beyond(now, lease_end, timing);
        let admitted = if admission.waits_for_non_voter(now) {
            Vec::new()
        } else {
            admission.open_waiting(needed, group_of)
        };
        let withdrawn = admission.withdraw_expiring(needed);

        // Only another heartbeat can obtain the permits that are still missing.
        let retry_at = admission.retry_time(now, lease_end, timing);
        admission.due = admission.next_poll(now, lease_end, retry_at, timing);
        if let Some(retry_at) = retry_at
            && (now >= retry_at || admission.was_refused_too_early(now, timing))
        {
            self.leases.hasten_heartbeat(now);
        }

        self.admit(now, &admitted, &withdrawn);
        withdrawn
    }

    /// Has the leases acquire and release assigned addresses. The caller is the rule for permits, or that for pairs.
    pub(crate) fn admit(&mut self, now: Instant, acquire: &[IpAddr], release: &[IpAddr]) {
        if !acquire.is_empty() || !release.is_empty() {
            self.leases.admit(now, acquire, release, &mut self.effects);
        }
    }

    /// Closes withdrawn addresses that the packet fence blocks, so that the lease need not wait for their removal.
    /// `blocked` must be sorted.
    pub(crate) fn close_blocked(&mut self, blocked: &[IpAddr]) {
        self.admission.permits.close(|address| blocked.binary_search(&address).is_ok());
        self.admission.has_news = true;
    }

    /// Whether an address may answer by its permit. None if this node needs no permits.
    pub(crate) fn has_permit(&self, address: IpAddr) -> Option<bool> {
        self.leases.needs_permits().then(|| self.admission.permits.is_open(address))
    }

    /// Whether an address has lost its permit, so that its release must not wait.
    pub(crate) fn is_withdrawn(&self, address: IpAddr) -> bool {
        self.admission.withdrawn.contains(&address)
    }
}
