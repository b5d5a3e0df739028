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
//! This file also feeds both sides of the rule: [`Quorum::receive`] with the heartbeats of peers, and
//! [`Quorum::heartbeat_sent`] and [`Quorum::heartbeat_granted`] with this node's own. A node that is a quorum alone needs no
//! permits, but reserves and records grants too, so that it is ready for more voters.
//!
//! # What this relies on
//!
//! - `Reservations` and `Permits` (`permits.rs`) are the voter's and the holder's side of the rule. An address is *open*
//!   there while it may answer, and `Permits::deadline` is when the fence must close for the sake of the open ones.
//! - `Quorum::leases` has this node's address lists: `holds` (assigned), `coming` (assigned, but not added yet) and `leaving`
//!   (unassigned, but not removed yet). Its *incarnation* changes with each lost lease, and during its *start-up silence* it
//!   grants nothing. `Quorum::effects` has what the leases want done, including the grants that are not sent yet.
//! - `Timing` has `lease` (its length), `retry` (when a heartbeat is repeated) and `fence` (how late the fence may close).
//!
//! The callers are in `node/`: `receiving.rs` and `sending.rs` for messages, `inputs.rs` for `expire_permits`, and
//! `settle.rs` for the polls. A *pair* (two voters, of which either is a quorum) has no permits; `beacons/partner.rs` admits
//! its addresses.
//!
//! # Nodes without a vote
//!
//! A node list that descends from a restored one can take the votes of nodes that still serve. The leader does not wait for
//! those, and no majority of that list need have reservations for them. So a node also reserves what a non-voter's heartbeats
//! name, and acquires nothing that it has reserved for a non-voter. Such a node's lease is not renewed, so that wait ends.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::sorted::difference;
use standin_base::time::{Duration, Instant};
use standin_leases::lists::Addresses;
use standin_leases::message::{Envelope, Message};
use standin_leases::timing::Timing;
use standin_leases::{Effect, Plant};

use super::Quorum;
use super::permits::{Heartbeat, HeartbeatId, Permits, Reservations};
use crate::api::notice::Notice;
use crate::api::status::Warning;
use crate::changes::Changed;
use crate::context::Context;
use crate::transport::datagram;

/// The tag of the heartbeat's empty field that sets [`Heartbeat::leaving_is_open`].
const LEAVING_IS_OPEN_TAG: u8 = 12;
/// A refusal is reported once it has lasted this much longer than a grant, which the previous holder's reservation may take.
const REFUSAL_GRACE: Duration = Duration::from_secs(1);
/// How long a withdrawal is reported to the peers. Their histories look for the cause of a release within half of that.
const WITHDRAWAL_REPORTED: Duration = Duration::from_secs(1);

/// Both sides of the rule for permits, and the stage of each address that is assigned to this node.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Admission {
    /// What this node has reserved as a voter.
    reservations: Reservations,
    /// What the voters have reserved for this node.
    permits: Permits,
    /// What the grants refuse that this node is about to send. Empty between inputs.
    #[cfg_attr(feature = "serde", serde(skip))]
    refusals: Vec<Refusal>,
    /// This node's incarnation, if its addresses need permits.
    #[cfg_attr(feature = "serde", serde(alias = "enforced"))]
    enforced_incarnation: Option<u64>,
    /// The revision of this node's address lists from which `waiting` was computed.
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
    /// When this node of a pair has closed its fence to have the guard remove an address.
    #[cfg_attr(feature = "serde", serde(default))]
    fence_closed_at: Option<Instant>,
    /// Something has happened that the next poll must consider, such as a grant or a change of the lists.
    has_news: bool,
    /// When this node sent its last heartbeat.
    sent_at: Instant,
    /// The voters whose lasting refusal has been logged.
    refusers: Vec<IpAddr>,
    /// When the permits must be polled even without news. Only `admit_and_withdraw` sets it, so it is `None` in a steady
    /// state.
    due: Option<Instant>,
}

/// The addresses that this node's grant of a peer's heartbeat refuses.
#[derive(Clone, Debug)]
struct Refusal {
    heartbeat: HeartbeatId,
    addresses: Addresses,
}

/// The addresses that have lost their permits lately, which this node reports to its peers.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct RecentWithdrawals {
    addresses: Addresses,
    /// When the last one was withdrawn.
    last_at: Instant,
}

/// The time that an address is given to leave the host before its permit ends. As a fraction of the lease, it leaves most of
/// a permit for its renewal with any timing.
const fn release_time(timing: &Timing) -> Duration {
    Duration(timing.lease.0 / 4)
}

impl Admission {
    /// Opens and returns the waiting addresses whose whole group has permits beyond `needed`.
    fn open_waiting<G: Ord>(&mut self, needed: Instant, group_of: impl Fn(IpAddr) -> G) -> Vec<IpAddr> {
        // Usually none of them has a permit, or all have. Then the groups do not matter.
        if self.waiting.iter().all(|address| self.permits.permit_end(*address) <= needed) {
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
            && self.permits.are_refused(now, &self.waiting)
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

// This node as a voter.
impl Quorum {
    /// Passes a message from the peer `node` to the leases, and reserves what they grant. `tagged` is its tagged fields.
    pub(crate) fn receive(&mut self, now: Instant, node: IpAddr, envelope: &Envelope, tagged: &[u8]) {
        // The leases do not return their verdict on a heartbeat. It shows in the effects that they append from here on.
        let earlier_effects = self.effects.len();
        self.leases.handle_message(now, envelope.from, &envelope.message, &mut self.effects);

        // The message may release an address that this node has refused to itself.
        if !self.admission.own_refusal.is_empty() {
            self.admission.has_news = true;
        }

        let reservations = &mut self.admission.reservations;
        if let Message::Heartbeat { number, requested, ref report, .. } = envelope.message {
            // The leases deny a heartbeat whose lists they do not know.
            let Some(lists) = self.leases.lists_of(envelope.from, report) else { return };
            let heartbeat = Heartbeat {
                node,
                incarnation: report.incarnation,
                number,
                length: requested,
                lists,
                digest: report.digest,
                leaving_is_open: datagram::field(tagged, LEAVING_IS_OPEN_TAG).is_some(),
            };

            if self.effects[earlier_effects..].iter().any(is_grant) {
                // The grant has not been sent yet, and takes the refused addresses along: see `refused_by`.
                let refused = reservations.reserve(now, &heartbeat);
                if !refused.is_empty() {
                    self.admission.refusals.push(Refusal { heartbeat: heartbeat.id(), addresses: refused });
                }
            } else if !self.leases.voters().contains(&envelope.from) {
                // A node without a vote gets no grant, but may still be serving.
                reservations.reserve(now, &heartbeat);
            } else {
                // A denied heartbeat still shows which addresses its sender has given up.
                reservations.release(now, &heartbeat);
            }
        } else if let Some((member, incarnation)) = envelope.message.as_death_notice()
            && let Some(dead) = self.membership.list().get(member)
            && self.leases.is_dead(member, incarnation)
        {
            reservations.death_notice(dead.address, incarnation);
        }
    }

    /// The addresses that must be sent with a message, because it is a grant that refuses them.
    pub(crate) fn refused_by(&self, message: &Message) -> Option<&Addresses> {
        let &Message::Grant { incarnation, number, .. } = message else { return None };
        let granted = HeartbeatId { incarnation, number };
        let refusal = self.admission.refusals.iter().find(|refusal| refusal.heartbeat == granted)?;
        Some(&refusal.addresses)
    }

    /// Forgets the refusals, once their grants have been sent.
    pub(super) fn forget_refusals(&mut self) {
        self.admission.refusals.clear();
    }
}

/// Whether an effect sends a grant. One with the number 0 is a denial.
const fn is_grant(effect: &Effect) -> bool {
    matches!(effect, Effect::Send(_, Message::Grant { number: 1.., .. }))
}

// This node as a holder.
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

    /// Records that a peer has granted a heartbeat of this incarnation.
    pub(crate) fn heartbeat_granted(&mut self, voter: IpAddr, number: u64, refused: Addresses) {
        self.admission.permits.granted(voter, number, refused);
        self.admission.has_news = true;
    }

    /// Makes the permits count the voters of the current node list.
    pub(super) fn follow_voters(&mut self) {
        self.admission.permits.set_voters(self.membership.list().voter_addresses().collect());
    }

    /// When the fence has to close, whatever the lease allows.
    pub(crate) fn permits_end(&self) -> Instant {
        // A planted bug, for the simulator to find: the fence ignores the permits.
        if self.leases.plants().has(Plant::LeaseOutlastsPermit) {
            return Instant::NEVER;
        }
        self.admission.permits.deadline()
    }

    /// Ends the lease if the fence has closed because of a permit. To be called before each input.
    pub(crate) fn expire_permits(&mut self, now: Instant) {
        let permits_end = self.permits_end();
        // A lease that ends no later than the permits expires by itself.
        if now >= permits_end && self.leases.lease_end().is_some_and(|lease_end| permits_end < lease_end) {
            self.end_lease(now, permits_end);
        }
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
        // In this order: a new incarnation clears `revision`, which makes `follow_holdings` compute `waiting` again.
        self.follow_incarnation();
        self.follow_holdings(now);

        let admission = &mut self.admission;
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

        // A permit is long enough if it leaves time for a release, or lasts as long as the lease. Permits must last
        // strictly beyond `needed`, hence the microsecond less.
        let just_before_lease_end = Instant(lease_end.0.saturating_sub(1));
        let needed = (now + release_time(timing)).min(just_before_lease_end).max(now);

        // One such address delays all that are waiting: see "Nodes without a vote" above.
        let is_held_by_non_voter =
            admission.reservations.is_held_outside(now, admission.permits.voters(), &admission.waiting);
        let admitted =
            if is_held_by_non_voter { Vec::new() } else { admission.open_waiting(needed, group_of) };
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

    /// Starts afresh when this node has a new incarnation, or begins or ceases to need permits.
    fn follow_incarnation(&mut self) {
        let admission = &mut self.admission;
        let incarnation = self.leases.needs_permits().then(|| self.leases.incarnation());
        if incarnation == admission.enforced_incarnation {
            return;
        }

        // What an earlier lease has left on the host stays behind the fence.
        admission.permits.close(|_| true);

        // A sole voter or a pair that becomes a majority keeps serving, under its last lease.
        if admission.enforced_incarnation.is_none()
            && let Some(lease_end) = self.leases.lease_end()
        {
            admission.permits.carry_over(self.leases.present_addresses(), lease_end);
        }

        admission.enforced_incarnation = incarnation;
        admission.revision = None;
        admission.waiting.clear();
    }

    /// Follows which addresses are assigned, and which can no longer answer.
    fn follow_holdings(&mut self, now: Instant) {
        let admission = &mut self.admission;
        let leases = &self.leases;
        if admission.enforced_incarnation.is_none() {
            return;
        }
        let revision = Some(leases.lists_revision());
        if admission.revision == revision {
            return;
        }
        admission.revision = revision;
        admission.has_news = true;

        // An address that is being released answers until the host has removed it, so it still needs its permit.
        let admitted = leases.admitted_addresses();
        let mut may_answer = leases.releasing_addresses();
        may_answer.merge(&admitted);
        admission.permits.close_all_but(&may_answer);
        admission
            .withdrawn
            .retain(|address| leases.has_yet_to_release(*address) && !leases.is_admitted(*address));

        // This tests the previous `waiting`, so the time restarts only if nothing was waiting before.
        if admission.waiting.is_empty() {
            admission.waiting_since = now;
        }
        admission.waiting = difference(&leases.lists().coming, &admitted).copied().collect();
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

// Ending the lease early.
impl Quorum {
    /// Ends the lease because the fence has closed at `end`, although the lease may have been renewed.
    pub(crate) fn end_lease(&mut self, now: Instant, end: Instant) {
        // The history counts the downtime from the logged end.
        self.logged.lease_end = self.logged.lease_end.map(|logged| logged.min(end));
        self.leases.end_lease(now, &mut self.effects);
    }

    /// Ends the lease, and keeps the fence closed for as long as the start-up silence.
    ///
    /// A node of a pair needs this to get rid of a contested address, because the guard acts only when the lease ends.
    pub(crate) fn close_fence(&mut self, now: Instant) {
        self.end_lease(now, now);
        self.leases.restart_silence(now);
        self.admission.fence_closed_at = Some(now);
    }

    /// When [`close_fence`](Self::close_fence) was called, while the fence must stay closed. The lease does not show that,
    /// because a node of a pair has its next lease at once.
    pub(crate) const fn fence_closed_at(&self) -> Option<Instant> {
        self.admission.fence_closed_at
    }

    /// Lets the fence follow the lease again once the silence is over.
    pub(crate) fn poll_closed_fence(&mut self, now: Instant) {
        if self.admission.fence_closed_at.is_some() && now >= self.leases.silence_end() {
            self.admission.fence_closed_at = None;
        }
    }
}

// Reports for the log and the status. No decision about an address is made here.
impl Quorum {
    /// Logs that addresses have lost their permits, and keeps that for the histories of all nodes.
    pub(crate) fn report_withdrawal(&mut self, cx: &mut Context<'_>, addresses: Vec<IpAddr>) -> Changed {
        let recent = &mut self.admission.lately_withdrawn;
        recent.addresses.extend(addresses.iter().copied());
        recent.last_at = cx.now;

        cx.notice(Notice::PermitLost { addresses });
        Changed::STATE
    }

    /// The addresses that have lost their permits lately.
    pub(crate) const fn lately_withdrawn(&self) -> &Addresses {
        &self.admission.lately_withdrawn.addresses
    }

    /// Logs a refusal once it has lasted, and forgets old withdrawals.
    pub(crate) fn poll_refusals(&mut self, cx: &mut Context<'_>, timing: &Timing) -> Changed {
        let admission = &mut self.admission;

        let recent = &mut admission.lately_withdrawn;
        let forgets_withdrawals =
            !recent.addresses.is_empty() && cx.now.since(recent.last_at) >= WITHDRAWAL_REPORTED;
        if forgets_withdrawals {
            recent.addresses.clear();
        }

        let has_waited_long = !admission.waiting.is_empty()
            && cx.now.since(admission.waiting_since) > timing.grant() + REFUSAL_GRACE;
        let refusers =
            if has_waited_long { admission.permits.refusers(&admission.waiting) } else { Vec::new() };
        let is_logged = !admission.refusers.is_empty();
        if !is_logged && let Some(&voter) = refusers.first() {
            cx.notice(Notice::PermitRefused { addresses: admission.waiting.clone(), at: voter });
        }
        let refusers_changed = refusers != admission.refusers;
        admission.refusers = refusers;

        Changed::STATUS.when(refusers_changed).and(Changed::STATE.when(forgets_withdrawals))
    }

    /// A warning for the status while a logged refusal lasts.
    pub(crate) fn refusal_warning(&self) -> Option<Warning> {
        let Admission { waiting, refusers, .. } = &self.admission;
        if waiting.is_empty() || refusers.is_empty() {
            return None;
        }
        Some(Warning::PermitRefused { addresses: waiting.clone(), voters: refusers.clone() })
    }
}
