//! Connects [permits](super::permits) to the leases: an assigned address is acquired only with a permit, and released before
//! that ends. A node that is a quorum alone reserves and records grants too, so that it is ready for more voters.
//!
//! A list that descends from a restored one can take the votes of nodes that still serve. The leader does not wait for those,
//! and no majority of that list need have reservations for them. So a node also reserves what a non-voter's heartbeats name,
//! and acquires nothing that it has reserved for a node without a vote. Such a node's lease is not renewed, so that wait ends.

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
use super::permits::{Heartbeat, Permits, Reservations};
use crate::api::notice::Notice;
use crate::api::status::Warning;
use crate::changes::Changed;
use crate::context::Context;
use crate::transport::datagram;

/// The tag of the heartbeat's empty field that sets [`Heartbeat::leaving_is_open`].
const TAG: u8 = 12;
/// A refusal is reported once it has lasted this much longer than a grant, which the previous holder's reservation may take.
const LASTING: Duration = Duration::from_secs(1);
/// For so long a withdrawal is reported to the peers. Their histories look for the cause of a release within half of that.
const WITHDRAWAL_REPORTED: Duration = Duration::from_secs(1);

#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Admission {
    reservations: Reservations,
    permits: Permits,
    /// What the grants among the pending effects refuse, by the incarnation and number of their heartbeats.
    #[cfg_attr(feature = "serde", serde(skip))]
    refusals: Vec<((u64, u64), Addresses)>,
    /// The incarnation in which addresses need permits.
    enforced: Option<u64>,
    /// The revision of this node's lists, as last followed.
    revision: Option<(u64, u64)>,
    /// The assigned addresses without a permit, and since when there have been any.
    waiting: Vec<IpAddr>,
    waiting_since: Instant,
    /// What this node's own vote has refused of its last heartbeat.
    #[cfg_attr(feature = "serde", serde(default))]
    own_refusal: Addresses,
    /// The addresses that have lost their permits, and have not left the host yet.
    withdrawn: Addresses,
    /// Those that have lost them lately, and when the last one did.
    #[cfg_attr(feature = "serde", serde(default))]
    lately_withdrawn: (Addresses, Instant),
    /// When this node of a pair has closed its fence to have the guard remove an address.
    #[cfg_attr(feature = "serde", serde(default))]
    fence_closed_at: Option<Instant>,
    /// A grant has arrived, or the lists have changed.
    has_news: bool,
    sent_at: Instant,
    /// The voters whose lasting refusal has been logged.
    refusers: Vec<IpAddr>,
    due: Option<Instant>,
}

impl Admission {
    /// Whether the last heartbeat was refused because its assignment had overtaken a release, which has arrived since.
    fn was_refused_too_early(&self, now: Instant) -> bool {
        !self.own_refusal.is_empty()
            && self.own_refusal.iter().all(|address| self.reservations.is_free(address))
            && self.permits.are_refused(now, &self.waiting)
    }

    /// Opens and returns the waiting addresses whose whole group has permits. Mostly that is none of them, or all.
    fn open_waiting<G: Ord>(&mut self, needed: Instant, group_of: impl Fn(IpAddr) -> G) -> Vec<IpAddr> {
        if self.waiting.iter().all(|address| self.permits.permit_end(*address) <= needed) {
            return Vec::new();
        }
        if self.permits.open(needed, &self.waiting) {
            return core::mem::take(&mut self.waiting);
        }
        let mut groups: BTreeMap<G, Vec<IpAddr>> = BTreeMap::new();
        self.waiting.drain(..).for_each(|address| groups.entry(group_of(address)).or_default().push(address));
        let mut opened = Vec::new();
        for group in groups.into_values() {
            if self.permits.open(needed, &group) { &mut opened } else { &mut self.waiting }.extend(group);
        }
        opened
    }
}

impl Quorum {
    /// Passes a peer's message to the leases, and reserves what they grant.
    pub(crate) fn receive(&mut self, now: Instant, node: IpAddr, envelope: &Envelope, tagged: &[u8]) {
        let known = self.effects.len();
        self.leases.handle_message(now, envelope.from, &envelope.message, &mut self.effects);
        let Admission { reservations, refusals, own_refusal, has_news, .. } = &mut self.admission;
        *has_news |= !own_refusal.is_empty();
        if let Message::Heartbeat { number, asks, ref report, .. } = envelope.message {
            // The leases deny a heartbeat whose lists they do not know.
            let Some(lists) = self.leases.lists_of(envelope.from, report) else { return };
            let leaving_is_open = datagram::field(tagged, TAG).is_some();
            let heartbeat = Heartbeat {
                node,
                incarnation: report.life,
                number,
                length: asks,
                lists,
                digest: report.digest,
                leaving_is_open,
            };
            let is_grant =
                |effect: &Effect| matches!(effect, Effect::Send(_, Message::Answer { number: 1.., .. }));
            if self.effects[known..].iter().any(is_grant) {
                let refused = reservations.reserve(now, &heartbeat);
                refusals.extend((!refused.is_empty()).then_some(((report.life, number), refused)));
            } else if !self.leases.voters().contains(&envelope.from) {
                reservations.reserve(now, &heartbeat);
            } else {
                reservations.release(now, &heartbeat);
            }
        } else if let Some((of, incarnation)) = envelope.message.as_death_notice()
            && let Some(dead) =
                self.membership.list().get(of).filter(|_| self.leases.is_dead(of, incarnation))
        {
            reservations.death_notice(dead.address, incarnation);
        }
    }

    /// Appends the tagged field of a heartbeat.
    pub(crate) fn put_field(&self, fields: &mut Vec<u8>) {
        if self.leaving_is_open() {
            datagram::put_field(fields, TAG, &[]);
        }
    }

    /// An address may wait for its units for minutes, and must keep its permit although voters restart meanwhile.
    fn leaving_is_open(&self) -> bool {
        self.leases.is_releasing()
            && self.leases.lists().leaving.iter().all(|one| self.admission.permits.is_open(*one))
    }

    /// The addresses that have to go with a message, because it is a grant that refuses them.
    pub(crate) fn refused_by(&self, message: &Message) -> Option<&Addresses> {
        let &Message::Answer { life, number, .. } = message else { return None };
        self.admission.refusals.iter().find(|(id, _)| *id == (life, number)).map(|(_, refused)| refused)
    }

    /// The pending effects have been carried out.
    pub(super) fn forget_refusals(&mut self) {
        self.admission.refusals.clear();
    }

    /// Records this node's heartbeat, and its own vote on that.
    pub(crate) fn heartbeat_sent(&mut self, now: Instant, node: IpAddr, message: &Message, timing: &Timing) {
        let &Message::Heartbeat { number, asks, ref report, .. } = message else { return };
        let (leaving_is_open, it) = (self.leaving_is_open(), &mut self.admission);
        // Where permits are required, the leases leave it to the caller to omit the lists.
        let Some(lists) = &report.lists else { return };
        let heartbeat = Heartbeat {
            node,
            incarnation: report.life,
            number,
            length: asks,
            lists,
            digest: report.digest,
            leaving_is_open,
        };
        it.permits.send(now, &heartbeat, timing.fence);
        if self.leases.may_grant(now) {
            it.own_refusal = it.reservations.reserve(now, &heartbeat);
            it.permits.granted(node, number, it.own_refusal.clone());
        } else {
            it.own_refusal.clear();
            it.reservations.release(now, &heartbeat);
        }
        (it.sent_at, it.has_news) = (now, true);
    }

    /// A peer has granted a heartbeat of this incarnation.
    pub(crate) fn heartbeat_granted(&mut self, voter: IpAddr, number: u64, refused: Addresses) {
        self.admission.permits.granted(voter, number, refused);
        self.admission.has_news = true;
    }

    pub(super) fn follow_voters(&mut self) {
        self.admission.permits.set_voters(self.membership.list().voter_addresses().collect());
    }

    /// When the fence has to close, whatever the lease allows.
    pub(crate) fn permits_end(&self) -> Instant {
        if self.leases.plants().has(Plant::LeaseOutlastsPermit) {
            return Instant::NEVER;
        }
        self.admission.permits.deadline()
    }

    /// To be called before each input. If the fence has closed, so has the lease.
    pub(crate) fn expire_permits(&mut self, now: Instant) {
        let end = self.permits_end();
        if now >= end && self.leases.lease_end().is_some_and(|lease_end| end < lease_end) {
            self.end_lease(now, end);
        }
    }

    /// Acquires the waiting addresses that have permits, each with its group. Returns those that it releases because
    /// their permits are about to end: the lease would end with them.
    pub(crate) fn poll_permits<G: Ord>(
        &mut self,
        now: Instant,
        timing: &Timing,
        group_of: impl Fn(IpAddr) -> G,
    ) -> Vec<IpAddr> {
        self.follow_holdings(now);
        let it = &mut self.admission;
        let has_news = core::mem::take(&mut it.has_news);
        if !has_news && it.due.is_none_or(|due| now < due) {
            return Vec::new();
        }
        it.due = None;
        let Some(lease_end) = self.leases.lease_end().filter(|_| it.enforced.is_some()) else {
            return Vec::new();
        };
        if it.permits.deadline() < lease_end {
            it.permits.extend(lease_end);
        }
        if it.waiting.is_empty() && it.permits.deadline() >= lease_end {
            return Vec::new();
        }
        self.admit_and_withdraw(now, lease_end, timing, group_of)
    }

    #[inline(never)]
    fn admit_and_withdraw<G: Ord>(
        &mut self,
        now: Instant,
        lease_end: Instant,
        timing: &Timing,
        group_of: impl Fn(IpAddr) -> G,
    ) -> Vec<IpAddr> {
        let it = &mut self.admission;
        // A permit that ends before the lease must leave time for a release.
        let release_time = Duration(timing.lease.0 / 4);
        let needed = (now + release_time).min(Instant(lease_end.0.saturating_sub(1))).max(now);
        let must_wait = it.reservations.is_held_outside(now, it.permits.voters(), &it.waiting);
        let admitted = if must_wait { Vec::new() } else { it.open_waiting(needed, group_of) };
        let deadline = it.permits.deadline();
        let mut withdrawn = if deadline <= needed { it.permits.expiring(needed) } else { Vec::new() };
        withdrawn.retain(|address| it.withdrawn.insert(*address));

        // The leases repeat only a heartbeat that no majority has granted.
        let is_granted = lease_end >= it.sent_at + timing.lease;
        let is_behind = deadline < it.sent_at + timing.lease;
        let is_new = !it.waiting.is_empty() && now.since(it.waiting_since) < timing.lease;
        let retry_at = (is_granted && (is_behind || is_new)).then_some(it.sent_at + timing.retry);
        let limits =
            (deadline < lease_end).then_some([Instant(deadline.0.saturating_sub(release_time.0)), deadline]);
        it.due = limits.into_iter().flatten().chain(retry_at).filter(|at| now < *at).min();
        let is_first_attempt = now.since(it.waiting_since) < timing.retry;
        if retry_at.is_some_and(|at| now >= at || is_first_attempt && it.was_refused_too_early(now)) {
            self.leases.hasten_heartbeat(now);
        }
        self.admit(now, &admitted, &withdrawn);
        withdrawn
    }

    /// Acquires and releases assigned addresses.
    pub(crate) fn admit(&mut self, now: Instant, acquire: &[IpAddr], release: &[IpAddr]) {
        if !acquire.is_empty() || !release.is_empty() {
            self.leases.admit(now, acquire, release, &mut self.effects);
        }
    }

    /// The fence has closed at `end`, although the lease may have been renewed.
    pub(crate) fn end_lease(&mut self, now: Instant, end: Instant) {
        self.logged.lease_end = self.logged.lease_end.map(|logged| logged.min(end));
        self.leases.end_lease(now, &mut self.effects);
    }

    /// Ends the lease, and keeps the fence closed for as long as the silence after a start.
    pub(crate) fn close_fence(&mut self, now: Instant) {
        self.end_lease(now, now);
        self.leases.restart_silence(now);
        self.admission.fence_closed_at = Some(now);
    }

    /// When [`close_fence`](Self::close_fence) was called, while that lasts. A node of a pair has its next lease at once.
    pub(crate) const fn fence_closed_at(&self) -> Option<Instant> {
        self.admission.fence_closed_at
    }

    /// Lets the fence follow the lease again once the silence is over.
    pub(crate) fn poll_closed_fence(&mut self, now: Instant) {
        if self.admission.fence_closed_at.is_some() && now >= self.leases.silence_end() {
            self.admission.fence_closed_at = None;
        }
    }

    /// Follows which addresses are assigned, and which can no longer answer.
    fn follow_holdings(&mut self, now: Instant) {
        let (it, leases) = (&mut self.admission, &self.leases);
        let enforced = leases.needs_permits().then(|| leases.incarnation());
        if enforced != it.enforced {
            // What an earlier lease has left stays behind the fence.
            it.permits.close(|_| true);
            if let (None, Some(end)) = (it.enforced, leases.lease_end()) {
                it.permits.carry_over(leases.present_addresses(), end);
            }
            (it.enforced, it.revision) = (enforced, None);
            it.waiting.clear();
        }
        if enforced.is_some() && it.revision.replace(leases.lists_revision()) != it.revision {
            let admitted = leases.admitted_addresses();
            let mut may_answer = leases.releasing_addresses();
            may_answer.merge(&admitted);
            it.permits.close_all_but(&may_answer);
            it.withdrawn.retain(|address| leases.releases(*address) && !leases.is_admitted(*address));
            if it.waiting.is_empty() {
                it.waiting_since = now;
            }
            it.waiting = difference(&leases.lists().coming, &admitted).copied().collect();
            it.has_news = true;
        }
    }

    /// The packet fence blocks these withdrawn addresses, which are in order, so the lease need not wait for their removal.
    pub(crate) fn close_blocked(&mut self, blocked: &[IpAddr]) {
        let it = &mut self.admission;
        it.permits.close(|address| blocked.binary_search(&address).is_ok());
        it.has_news = true;
    }

    pub(crate) fn has_permit(&self, address: IpAddr) -> Option<bool> {
        self.leases.needs_permits().then(|| self.admission.permits.is_open(address))
    }

    /// Whether an address has lost its permit, so that its release must not wait.
    pub(crate) fn is_withdrawn(&self, address: IpAddr) -> bool {
        self.admission.withdrawn.contains(&address)
    }

    /// Logs that addresses have lost their permits, and keeps that for the histories of all nodes.
    pub(crate) fn report_withdrawal(&mut self, cx: &mut Context<'_>, addresses: Vec<IpAddr>) -> Changed {
        let (lately, at) = &mut self.admission.lately_withdrawn;
        lately.extend(addresses.iter().copied());
        *at = cx.now;
        cx.notice(Notice::PermitLost { addresses });
        Changed::STATE
    }

    pub(crate) const fn lately_withdrawn(&self) -> &Addresses {
        &self.admission.lately_withdrawn.0
    }

    /// Logs a refusal once it has lasted, and forgets old withdrawals.
    pub(crate) fn poll_refusals(&mut self, cx: &mut Context<'_>, timing: &Timing) -> Changed {
        let it = &mut self.admission;
        let (lately, at) = &mut it.lately_withdrawn;
        let forgets = !lately.is_empty() && cx.now.since(*at) >= WITHDRAWAL_REPORTED;
        if forgets {
            lately.clear();
        }
        let lasts = !it.waiting.is_empty() && cx.now.since(it.waiting_since) > timing.grant() + LASTING;
        let voters = if lasts { it.permits.refusers(&it.waiting) } else { Vec::new() };
        if let Some(&at) = voters.first().filter(|_| it.refusers.is_empty()) {
            cx.notice(Notice::PermitRefused { addresses: it.waiting.clone(), at });
        }
        let has_other_refusers = core::mem::replace(&mut it.refusers, voters) != it.refusers;
        Changed::STATUS.when(has_other_refusers).and(Changed::STATE.when(forgets))
    }

    pub(crate) fn refusal_warning(&self) -> Option<Warning> {
        let Admission { waiting, refusers, .. } = &self.admission;
        (!waiting.is_empty() && !refusers.is_empty())
            .then(|| Warning::PermitRefused { addresses: waiting.clone(), voters: refusers.clone() })
    }

    pub(crate) const fn permits_due(&self) -> Option<Instant> {
        if self.admission.has_news && self.admission.due.is_some() {
            Some(Instant::START)
        } else {
            self.admission.due
        }
    }
}
