//! Sending heartbeats, and answering those of other nodes.
//!
//! A *heartbeat* requests a *grant* from each other voter: the voter's commitment not to declare the sender's lease
//! expired for the requested time. Grants from a majority give the sender a *lease*, without which it serves no
//! address. A heartbeat also carries a *report* of the sender's addresses, on which the leader bases its assignments.
//! Long address lists are replaced by their *digest* if the receiver knows them.
//!
//! This file's part of the guarantee:
//!
//! - The sender counts its lease from when it sent the heartbeat, and requests the lease plus the time that its fence
//!   needs to silence the addresses. So they are silent before the grants expire ([`Leases::renew_lease`]).
//! - A voter forgets its grants when it restarts. So it begins with a *start-up silence*, in which it grants nothing,
//!   and it gives no lease a grant that would outlast such a silence ([`Leases::on_heartbeat`]).
//!
//! # Context
//!
//! `lib.rs` calls `send_heartbeat` when one is due. `dispatch.rs` calls `on_heartbeat`, and `renew_lease` for each grant.
//! Any file with a change to report moves the next heartbeat forward with `Heartbeats::send_at`. This file uses:
//!
//! - `lease` (`own_lease.rs`), the grants that this node has *received*, and `grants` (`grants.rs`), those that it has
//!   *given*. Both belong to an *incarnation*, the number that a node increases whenever it starts or loses its lease.
//! - `peers` (`peers.rs`): each peer's last report and lists. A node *hears* a peer if any message has arrived within a
//!   lease. It *reaches* the peer, which is then *live*, while it has given it an unexpired grant.
//! - `schedule_retry` (`backoff.rs`): schedules the repetition of a heartbeat. In a large cluster it also sets
//!   `backoff.not_before`, which holds back earlier heartbeats until `cancel_retry` clears it.
//! - `is_quarantined` (`lib.rs`): true during the start-up silence, and while this node *defers* to nodes that serve
//!   under another list of voters (`foreign_lists.rs`).
//! - `observe_term` (`election.rs`), which adopts a later leader's *term*, and `poll_leader` (`leading.rs`), which runs a round
//!   if this node leads. Increasing `offers_changed` makes the caller compute the leader's *goal*, a node for each
//!   address.
//! - `pair.rs`: the rules for a *pair*, where either of two voters is a quorum, and both may hold an address after a
//!   partition.
//! - `EXTERNAL_GRANT` (`timing.rs`): the 30 s that a node requests while CTDB's own mechanism places its addresses.
//!
//! A condition `plants.has(…)` is a deliberate bug for the tests. It is always false in a daemon.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use super::grants::{GrantRequest, HeartbeatId, Verdict};
use super::leader::Leader;
use super::lists::Digested;
use super::members::Members;
use super::message::{Message, Report, Term};
use super::relative::{Count, Renumber, Shift};
use super::timing::{ALIGN_WAIT, EXTERNAL_GRANT, with_drift};
use super::{Effect, Leases, Member, Mode, Plant};

/// The heartbeat number in a reply that grants nothing. Heartbeats are numbered from 1.
pub(super) const DENIAL: u64 = 0;
/// The incarnation in a denial that does not refer to any, such as that of a heartbeat with unknown address lists.
pub(super) const NO_INCARNATION: u64 = 0;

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
    /// The number of the last heartbeat.
    number: u64,
    /// When the last heartbeat was sent.
    sent_at: Instant,
    /// The caller's flags, which each report carries.
    flags: u64,
}

/// A heartbeat as received from another voter.
pub(super) struct Heartbeat {
    pub(super) from: Member,
    pub(super) number: u64,
    /// The length of the grant that the sender requests.
    pub(super) requested: Duration,
    /// The latest term that the sender knows.
    pub(super) term: Term,
    pub(super) report: Report,
    /// If the sender is the leader, the nodes to which nobody may grant.
    pub(super) excluded: Members,
}

impl Heartbeat {
    const fn id(&self) -> HeartbeatId {
        HeartbeatId { incarnation: self.report.incarnation, number: self.number }
    }

    /// Whether the sender receives messages from `member`. A number that does not fit into a report counts as heard.
    fn sender_hears(&self, member: Member) -> bool {
        member.0 >= Members::MAX || self.report.hears.contains(member)
    }

    /// Whether the sender is the leader of `term`, and has sent this heartbeat in it.
    fn is_from_leader_of(&self, term: Term) -> bool {
        self.term == term && term.leader == self.from
    }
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

        if let Some(leader) = self.election.as_leader_mut() {
            leader.announce_revoked(now, out);
        }
        self.poll_leader(now, out);
    }

    fn heartbeat_message(&mut self, now: Instant) -> Message {
        let number = self.heartbeats.number;
        let requested = if self.external.is_active() { EXTERNAL_GRANT } else { self.timing.requested() };
        let excluded = self.election.as_leader().map_or_default(Leader::excluded);

        // A caller that requires permits needs to read the lists. It omits them itself.
        let mut report = self.report(now);
        if !self.requires_permits && self.others().all(|voter| self.knows_lists(now, voter, report.digest)) {
            report.lists = None;
        }

        Message::Heartbeat { number, requested, term: self.term(), report, excluded }
    }

    /// Begins or extends the lease as far as the grants received allow.
    pub(super) fn renew_lease(&mut self, now: Instant, out: &mut Vec<Effect>) {
        // This is when the heartbeat was sent, so it is earlier than the start of any grant for it.
        let Some(renewed_at) = self.lease.renewed_at(self.grants_needed(now)) else { return };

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
            // A node that aligns with a peer waits a little longer, so that the peer's heartbeat triggers its own.
            let is_aligned = self.others().any(|voter| self.aligns_with(voter) && self.is_live(now, voter));
            let wait = if is_aligned { self.timing.shortened(ALIGN_WAIT) } else { Duration::ZERO };
            self.heartbeats.due = self.heartbeats.sent_at + self.timing.heartbeat + wait;
        }

        self.backoff.not_before = Instant::START;
    }

    /// Records that a node without a lease has obtained one.
    fn begin_lease(&mut self, now: Instant) {
        // Assignments that answer this heartbeat or an earlier one are void, and the previous lease's fence may never
        // act.
        self.lease.begin(self.heartbeats.number);
        self.external.lease_began(self.term());
        self.holdings.cancel_fence();
        self.postpone_campaign_after_lapse(now);

        // The leader assigns nothing to this node until it learns of the lease.
        self.heartbeats.due = now;
    }

    /// Whether this node sends its heartbeat right after that of `peer`. Aligned heartbeats cause fewer wake-ups.
    fn aligns_with(&self, peer: Member) -> bool {
        // Only a lower number triggers a higher one, so two nodes cannot keep triggering each other.
        peer < self.me && self.voters().len() <= ALIGNED_VOTERS_MAX
    }
}

/// The heartbeats of other voters.
impl Leases {
    /// Handles another voter's request for a grant.
    pub(super) fn on_heartbeat(&mut self, now: Instant, heartbeat: Heartbeat, out: &mut Vec<Effect>) {
        let from = heartbeat.from;
        self.observe_term(heartbeat.term);

        let Some(report) = self.peers.resolve_lists(from, heartbeat.report) else {
            // The report has only the digest of lists that this node does not know. The digest in the denial makes the
            // sender include them next time.
            self.send_term_and_digest(from, out);
            return;
        };
        let heartbeat = Heartbeat { report, ..heartbeat };

        self.learn_from_heartbeat(now, &heartbeat);
        if self.mode() == Mode::Pair {
            self.learn_from_partner(now, &heartbeat, out);
        }

        // A silent node learns from heartbeats, but gives neither a grant nor a denial for them.
        if self.is_quarantined(now) {
            self.warn_of_foreign_list(now, from, out);
            return;
        }

        match self.grant_length(heartbeat.requested) {
            Some(length) => self.answer_heartbeat(now, heartbeat, length, out),
            None => self.on_excessive_request(&heartbeat.report, out),
        }
    }

    /// Uses what a heartbeat shows about the cluster, whether or not this node grants it.
    fn learn_from_heartbeat(&mut self, now: Instant, heartbeat: &Heartbeat) {
        let report = &heartbeat.report;

        // If the sender has just obtained a lease, a majority is granting again, and this node can get one too.
        if !self.lease.is_held()
            && report.leased
            && self.report_of(heartbeat.from).is_some_and(|previous| !previous.leased)
        {
            self.retry_soon(now);
        }

        // The leader's heartbeat names the nodes that block it, and that must get no grants (`leader/blocking.rs`).
        if heartbeat.is_from_leader_of(self.term()) && !self.leads() {
            self.peers.exclude(now, heartbeat.excluded);
        }

        // The sender holds addresses under the same voter list, so this node need not wait for nodes with another list.
        let uses_leases = heartbeat.requested < EXTERNAL_GRANT;
        if uses_leases && !report.lists().holds.is_empty() {
            self.quarantine.stop_deferring();
        }
    }

    /// Under the two-node rule, records the contact with the partner, and checks whether both nodes hold an address.
    fn learn_from_partner(&mut self, now: Instant, heartbeat: &Heartbeat, out: &mut Vec<Effect>) {
        let &Heartbeat { from, number, ref report, .. } = heartbeat;
        let is_leader = heartbeat.is_from_leader_of(self.term());
        let hears_me = heartbeat.sender_hears(self.me);

        // This node may have revoked its partner while they were apart. The leader of the current term overrules that.
        if is_leader {
            self.grants.reinstate(from);
        }

        // A late duplicate must not delay the takeover from a partner that has died since.
        let granted = self.grants.latest_granted(from);
        let is_duplicate = report.incarnation == granted.incarnation && number <= granted.number;
        if hears_me && self.partner().is_some() && !is_duplicate {
            self.pair.mutual_at = Some(now);
        }

        // An outdated heartbeat must neither shorten the wait for the partner nor make this node release anything.
        // `note_early_claims` records who has served first, and `resolve_pair_conflict` may release all addresses.
        if !self.is_heartbeat_overtaken(now, from, heartbeat.id()) {
            self.pair.partner_requests = heartbeat.requested;
            self.note_early_claims(from, report);

            let is_deaf_leader = is_leader && !hears_me;
            self.resolve_pair_conflict(now, number, report, is_deaf_leader, out);
        }
    }

    /// The length of the grant for a request, without the margin for drift; `None` if this node must not give it.
    fn grant_length(&self, requested: Duration) -> Option<Duration> {
        // The planted bug leaves out the fence time.
        if self.plants.has(Plant::NoMargin) {
            return Some(self.timing.lease);
        }
        if requested >= EXTERNAL_GRANT {
            return Some(EXTERNAL_GRANT);
        }

        // If this node restarted, its start-up silence would not cover a grant above the limit. That does not matter in
        // a pair, where no lease depends on a grant.
        let enforces_limit = self.mode() == Mode::Majority || self.plants.has(Plant::OtherFenceIsIgnored);
        if enforces_limit && requested > self.grant_limit() {
            return None;
        }

        Some(requested)
    }

    /// Handles a request for a longer grant than this node may give. The sender gets no reply.
    fn on_excessive_request(&mut self, report: &Report, out: &mut Vec<Effect>) {
        // If the sender has a lease all the same, a majority accepts its timing. This node cannot lead nodes whose
        // heartbeats it ignores, so it makes way for one that can.
        let can_lead_instead = report.leased && report.reaches.contains(self.me);
        if can_lead_instead && !self.plants.has(Plant::OtherFenceIsIgnored) {
            self.resign(out);
        }
    }

    /// Gives or denies a grant of this length, and replies to the sender.
    fn answer_heartbeat(
        &mut self,
        now: Instant,
        heartbeat: Heartbeat,
        length: Duration,
        out: &mut Vec<Effect>,
    ) {
        let Heartbeat { from, term, .. } = heartbeat;
        let incarnation = heartbeat.report.incarnation;
        let hears_me = heartbeat.sender_hears(self.me);
        let is_excluded = self.is_excluded_by_leader(now, from);
        let was_live = self.is_live(now, from);

        // A revoked partner has kept its lease, and its clients. It may continue once it has joined the current term.
        let is_spared = self.spares_partner(is_excluded);
        if is_spared && hears_me && term == self.term() {
            self.grants.reinstate(from);
        }

        // A node that cannot receive the grant gains no lease from it. The grant would only delay its expiry.
        let is_two_way = hears_me || self.plants.has(Plant::OneWayCounts);
        let is_eligible = is_two_way && !is_excluded;

        let request = GrantRequest { from, heartbeat: heartbeat.id(), length, is_eligible };
        match self.grants.grant_or_deny(now, request) {
            // A denial leaves a spared partner its addresses, whereas `Revoked` makes the sender release them all.
            Verdict::Revoked if is_spared => self.send_denial(from, incarnation, out),
            Verdict::Revoked => out.push(Effect::Send(from, Message::Revoked { incarnation })),
            Verdict::Denied => self.send_denial(from, incarnation, out),
            Verdict::Superseded(later_incarnation) => self.send_denial(from, later_incarnation, out),
            Verdict::Reordered => self.send_grant(from, request.heartbeat, out),
            Verdict::Granted => {
                // The planted bug lets a short request end an earlier, longer grant.
                if self.plants.has(Plant::GrantShrinks) {
                    self.grants.cut_short(from, now + with_drift(length));
                }
                self.send_grant(from, request.heartbeat, out);

                // This finds out who keeps an address that both hold. It needs the previous report, so it comes first.
                if self.mode() == Mode::Pair {
                    self.compare_claims(from, was_live, &heartbeat.report);
                }
                self.record_report(now, from, term, heartbeat.report, out);
                self.align_heartbeat(now, from);
            }
        }
    }

    /// Whether the leader, which may be this node, forbids grants to `member`.
    fn is_excluded_by_leader(&self, now: Instant, member: Member) -> bool {
        self.peers.is_excluded(now, member)
            || self.election.as_leader().is_some_and(|leader| leader.excluded().contains(member))
    }

    /// Tells a voter that its heartbeat is granted.
    fn send_grant(&self, to: Member, heartbeat: HeartbeatId, out: &mut Vec<Effect>) {
        self.send_reply(to, heartbeat.number, heartbeat.incarnation, out);
    }

    /// Tells a voter that it gets no grant, and which of its incarnations this node knows.
    fn send_denial(&self, to: Member, incarnation: u64, out: &mut Vec<Effect>) {
        self.send_reply(to, DENIAL, incarnation, out);
    }

    /// Sends a reply that grants nothing and concerns no incarnation, only for the term and the digest that it carries.
    pub(super) fn send_term_and_digest(&self, to: Member, out: &mut Vec<Effect>) {
        self.send_reply(to, DENIAL, NO_INCARNATION, out);
    }

    /// Grants and denials share one message. It carries the current term, and the digest of the receiver's lists as this
    /// node knows them.
    fn send_reply(&self, to: Member, number: u64, incarnation: u64, out: &mut Vec<Effect>) {
        let term = self.term();
        let known_digest = self.peers.digest_of(to);
        out.push(Effect::Send(to, Message::Grant { number, incarnation, term, known_digest }));
    }

    /// Passes the report of a granted heartbeat to the leader, if that is this node, and stores it.
    fn record_report(
        &mut self,
        now: Instant,
        from: Member,
        term: Term,
        report: Report,
        out: &mut Vec<Effect>,
    ) {
        // The leader relies only on reports from its own term. The sender of an earlier one may since have accepted an
        // assignment from the previous leader.
        let mut is_first_in_term = false;
        let mut is_news_to_leader = false;
        if let Some(leader) = self.election.as_leader_mut()
            && leader.leads_term(term)
        {
            is_first_in_term = !leader.has_record_of(from);
            is_news_to_leader = leader.record_report(from, &report);
        }

        // The leader of a pair discards a goal that was made without the partner, before its round could act on that.
        if self.mode() == Mode::Pair {
            self.on_partner_report(from, is_first_in_term);
        }
        self.store_report(from, report);

        if is_news_to_leader {
            self.poll_leader(now, out);
        }
    }

    /// Replaces a node's stored report, and asks for a new placement if the differences matter to that.
    fn store_report(&mut self, from: Member, report: Report) {
        let previous = self.report_of(from);
        let affects_placement = previous.is_none_or(|previous| !leads_to_same_placement(previous, &report));
        // The sender has a lease in a new incarnation, and no report has shown that incarnation without one.
        let has_missed_restart =
            report.leased && previous.is_some_and(|previous| previous.incarnation != report.incarnation);

        if previous != Some(&report) {
            self.peers.set_report(from, report);
        }

        // The leader has made its placement for an earlier daemon, whose successor may be drained or unhealthy.
        // `can_be_undone` is true in clusters whose nodes may keep their addresses after a lease has ended (`lapse.rs`).
        if has_missed_restart
            && self.lapses.can_be_undone()
            && !self.plants.has(Plant::PlacementOutlivesRestart)
            && let Some(leader) = self.election.as_leader_mut()
        {
            leader.clear_goal();
            self.offers_changed += 1;
        }

        if affects_placement {
            self.offers_changed += 1;
        }
    }

    /// Lets a heartbeat of `peer` trigger this node's own, if at least half of the interval has passed.
    fn align_heartbeat(&mut self, now: Instant, peer: Member) {
        let half_interval = Duration(self.timing.heartbeat.0 / 2);
        if self.aligns_with(peer) && now.since(self.heartbeats.sent_at) >= half_interval {
            self.heartbeats.due = now;
        }
    }
}

/// Whether two reports of one node agree in everything that placement depends on.
fn leads_to_same_placement(previous: &Report, current: &Report) -> bool {
    previous.leased == current.leased
        && previous.flags == current.flags
        && (previous.digest == current.digest || previous.lists().same_placement_inputs(current.lists()))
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
