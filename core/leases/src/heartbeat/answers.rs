//! Decides whether another voter's heartbeat gets a grant, replies to it, and stores its report.
//!
//! A *grant* is this node's commitment not to declare the sender's lease expired for the requested time. The sender is
//! *live* while that runs. The *report* describes the sender's addresses, and the leader bases its assignments on it.
//! An *incarnation* is the number that a node increases whenever it starts or loses its lease.
//!
//! These rules must survive any change:
//!
//! - A node forgets its grants when it restarts. So it grants nothing during its *start-up silence*, and gives no lease
//!   a grant that would outlast such a silence.
//! - A grant is sent only if `grants` has recorded it, or a later one that covers it.
//! - Only the report of a newly granted heartbeat is stored, so a delayed heartbeat cannot replace a later report.
//!
//! `dispatch.rs` calls `on_heartbeat`. This file has no state of its own: `grants` records the grants given, and `peers`
//! the reports. In a *pair* (`pair.rs`) either of two voters is a quorum, so no lease depends on a grant.
//!
//! A condition `plants.has(…)` is a deliberate bug for the tests. It is always false in a daemon.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use crate::grants::{GrantRequest, HeartbeatId, Verdict};
use crate::members::Members;
use crate::message::{Message, Report, Term};
use crate::pair::PartnerHeartbeat;
use crate::timing::{EXTERNAL_GRANT, with_drift};
use crate::{Effect, Leases, Member, Mode, Plant};

/// The heartbeat number in a reply that grants nothing. Heartbeats are numbered from 1.
pub(crate) const DENIAL: u64 = 0;
/// The incarnation in a denial that does not refer to any, such as that of a heartbeat with unknown address lists.
pub(crate) const NO_INCARNATION: u64 = 0;

/// A heartbeat as received from another voter.
pub(crate) struct Heartbeat {
    pub(crate) from: Member,
    pub(crate) number: u64,
    /// The length of the grant that the sender requests.
    pub(crate) requested: Duration,
    /// The latest term, one leader's period in office, that the sender knows.
    pub(crate) term: Term,
    pub(crate) report: Report,
    /// If the sender is the leader, the nodes to which nobody may grant.
    pub(crate) excluded: Members,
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

impl Leases {
    /// Handles another voter's request for a grant.
    pub(crate) fn on_heartbeat(&mut self, now: Instant, heartbeat: Heartbeat, out: &mut Vec<Effect>) {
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
            let partner_heartbeat = PartnerHeartbeat {
                partner: from,
                id: heartbeat.id(),
                requested: heartbeat.requested,
                report: &heartbeat.report,
                partner_leads: heartbeat.is_from_leader_of(self.term()),
                partner_hears_me: heartbeat.sender_hears(self.me),
            };
            // If both nodes hold an address, this may make this node release all of its own.
            self.on_partner_heartbeat(now, &partner_heartbeat, out);
        }

        // A node is quarantined during its start-up silence, and while its list of voters may be the wrong one. It gives
        // neither a grant nor a denial then, and only warns the sender if nodes with another list are serving.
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

        // If the sender has just obtained a lease, a majority is granting again, and this node can get one too. So it
        // brings its own heartbeat forward.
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
        let uses_leases = !is_for_external_placement(heartbeat.requested);
        if uses_leases && !report.lists().holds.is_empty() {
            self.quarantine.stop_deferring();
        }
    }

    /// The length of the grant for a request, without the margin for drift; `None` if this node must not give it.
    fn grant_length(&self, requested: Duration) -> Option<Duration> {
        // The planted bug leaves out the fence time.
        if self.plants.has(Plant::NoMargin) {
            return Some(self.timing.lease);
        }
        if is_for_external_placement(requested) {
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

        // An incarnation is revoked once it counts as having no lease. But in a pair a revoked partner has kept its
        // lease, and its clients. So it is spared: the revocation is withdrawn once it has joined the current term.
        let is_spared = !is_excluded && self.spares_partner();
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
            // The grant for this heartbeat or a later one covers the request, but the report may be stale.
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
    pub(crate) fn send_term_and_digest(&self, to: Member, out: &mut Vec<Effect>) {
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

        // The report may free an address, so the leader runs a round of assignments at once.
        if is_news_to_leader {
            self.poll_leader(now, out);
        }
    }

    /// Replaces a node's stored report, and asks for a new placement if the differences matter to that.
    ///
    /// The placement, a node for each address, is the leader's *goal*. The caller of this crate computes it again when
    /// `offers_changed` increases.
    fn store_report(&mut self, from: Member, report: Report) {
        let previous = self.report_of(from);
        let affects_placement = previous.is_none_or(|previous| !leads_to_same_placement(previous, &report));
        // The sender has a lease in a new incarnation, and no report has shown that incarnation without one.
        let has_missed_restart =
            report.leased && previous.is_some_and(|previous| previous.incarnation != report.incarnation);

        if previous != Some(&report) {
            self.peers.set_report(from, report);
        }

        // The leader has made its goal for an earlier daemon, whose successor may be drained or unhealthy. It discards the
        // goal only in clusters whose nodes may keep their addresses after a lease has ended (`lapse.rs`).
        let nodes_keep_addresses = self.lapses.can_be_undone();
        if has_missed_restart
            && nodes_keep_addresses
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
}

/// Whether a request comes from a node whose addresses CTDB's own mechanism places. Such a node marks itself by
/// requesting 30 s, and its addresses do not depend on a lease.
fn is_for_external_placement(requested: Duration) -> bool {
    requested >= EXTERNAL_GRANT
}

/// Whether two reports of one node agree in everything that placement depends on.
fn leads_to_same_placement(previous: &Report, current: &Report) -> bool {
    previous.leased == current.leased
        && previous.flags == current.flags
        && (previous.digest == current.digest || previous.lists().same_placement_inputs(current.lists()))
}
