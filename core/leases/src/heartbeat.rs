//! Heartbeats: each requests grants from the other voters and carries its sender's report.
//!
//! A node that offers or has more than 500 addresses leaves 3 µs per address between two heartbeats, but never more
//! than the retry interval. Each report can cause an assignment, and each assignment more reports, so without that
//! delay the leader would fall behind.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use super::grants::Verdict;
use super::leader::Leader;
use super::lists::Digested;
use super::members::Members;
use super::message::{Message, Report, Term};
use super::relative::{Count, Renumber, Shift};
use super::timing::{ALIGN_WAIT, EXTERNAL_GRANT, with_drift};
use super::{Effect, Leases, Member, Mode, Plant};

/// Simultaneous heartbeats of more nodes than this would overflow a socket buffer.
const ALIGNED_MAX: usize = 16;
/// With up to so many addresses, a change is reported at once.
const UNSPACED_MAX: usize = 500;
/// With more, two heartbeats are at least this far apart for each address.
const SPACING_PER_ADDRESS: Duration = Duration::from_micros(3);

/// The schedule of this node's heartbeats.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct Heartbeats {
    /// When the next one is due.
    due: Instant,
    /// The number of the last one, and when it was sent.
    number: u64,
    sent_at: Instant,
    /// The caller's flags, which they carry.
    flags: u64,
}

impl Leases {
    /// Whether another node surely has this node's lists with this digest. A silent node may have restarted.
    #[must_use]
    pub fn knows_lists(&self, now: Instant, other: Member, digest: u64) -> bool {
        self.silence(now, other).is_some_and(|silence| silence < self.timing.lease)
            && self.peers.has_acknowledged(other, digest)
    }

    /// Makes the next heartbeat due now, or as soon as [spacing](Self::heartbeat_due) allows.
    pub const fn hasten_heartbeat(&mut self, now: Instant) {
        self.heartbeats.send_at(now);
    }

    /// When the next heartbeat is due.
    ///
    /// Each change of long lists costs the receivers time, and the leader answers it with assignments that cause more
    /// changes. So such heartbeats are spaced, though never further apart than retries.
    #[inline]
    pub fn heartbeat_due(&self) -> Instant {
        let Heartbeats { due, sent_at, .. } = self.heartbeats;
        let due = due.max(self.backoff.not_before);
        match self.holdings.address_count() {
            ..=UNSPACED_MAX => due,
            count => due.max(sent_at + SPACING_PER_ADDRESS.times(count as u64).min(self.timing.retry)),
        }
    }

    /// When the heartbeat leaves that would be due by now without spacing, if there is one.
    pub fn spaced_heartbeat(&self, now: Instant) -> Option<Instant> {
        let is_spaced =
            self.holdings.address_count() > UNSPACED_MAX || self.heartbeats.due < self.backoff.not_before;
        let is_waiting = is_spaced && self.heartbeats.due <= now;
        is_waiting.then(|| self.heartbeat_due().max(now))
    }

    /// When one of the recent heartbeats was sent.
    pub fn heartbeat_sent_at(&self, number: u64) -> Option<Instant> {
        self.lease.sent_at(number)
    }

    /// When the newest heartbeat was sent that another node has granted.
    pub fn last_granted_by(&self, other: Member) -> Option<Instant> {
        self.lease.granted_at(other)
    }

    /// This node's current report.
    pub(super) fn report(&mut self, now: Instant) -> Report {
        let Digested { digest, lists } = self.holdings.publish();
        Report {
            life: self.incarnation,
            order: self.holdings.assignment(),
            leased: self.lease.is_held(),
            hears: self.peers.heard_within(now, self.timing.lease),
            reaches: self.others().filter(|other| self.grants.is_active(now, *other)).collect(),
            word: self.heartbeats.flags,
            digest,
            lists: Some(lists),
        }
    }

    pub(super) fn send_heartbeat(&mut self, now: Instant, out: &mut Vec<Effect>) {
        let number = self.heartbeats.number + 1;
        (self.heartbeats.number, self.heartbeats.sent_at) = (number, now);
        // Postponed to the regular interval once a quorum has granted.
        self.schedule_retry(now);
        self.lease.sent(number, now);
        let asks = if self.external.is_active() { EXTERNAL_GRANT } else { self.timing.requested() };
        let mut report = self.report(now);
        if !self.requires_permits && self.others().all(|other| self.knows_lists(now, other, report.digest)) {
            report.lists = None;
        }
        let shuns = self.election.as_leader().map(Leader::excluded).unwrap_or_default();
        out.push(Effect::SendAll(Message::Heartbeat { number, asks, term: self.term(), report, shuns }));
        self.renew_lease(now, out);
        if let Some(leader) = self.election.as_leader_mut() {
            leader.announce_revoked(now, out);
        }
        self.lead(now, out);
    }

    /// Begins or extends the lease as far as the grants received allow.
    pub(super) fn renew_lease(&mut self, now: Instant, out: &mut Vec<Effect>) {
        let Some(renewed_at) = self.lease.renewed_at(self.grants_needed(now)) else { return };
        if renewed_at >= self.heartbeats.sent_at && self.spaced_heartbeat(now).is_none() {
            let aligns = self.others().any(|other| self.aligns_with(other) && self.is_live(now, other));
            let wait = if aligns { self.timing.shortened(ALIGN_WAIT) } else { Duration::ZERO };
            self.heartbeats.due = self.heartbeats.sent_at + self.timing.heartbeat + wait;
        }
        if renewed_at >= self.heartbeats.sent_at {
            self.backoff.not_before = Instant::START;
        }
        let end = renewed_at + self.timing.lease;
        if now < end {
            if !self.lease.is_held() {
                self.lease.begin(self.heartbeats.number);
                self.external.lease_began(self.term());
                self.holdings.cancel_fence();
                self.lease_began(now);
                // The leader assigns nothing until it learns of the lease.
                self.heartbeats.due = now;
            }
            self.voters.renewed(now);
            let excess = if self.plants.has(Plant::GuardWaits) { self.timing.fence } else { Duration::ZERO };
            out.push(Effect::HoldUntil(end + excess));
            self.acquire_assigned(now, out);
        }
    }

    /// Another node requests a grant of length `requested`.
    pub(super) fn on_heartbeat(
        &mut self,
        now: Instant,
        from: Member,
        (number, requested, term): (u64, Duration, Term),
        (report, excluded): (Report, Members),
        out: &mut Vec<Effect>,
    ) {
        self.observe_term(term);
        let Some(report) = self.peers.resolve_lists(from, report) else {
            // The digest in the reply makes the sender include its lists next time.
            return self.reply(from, 0, 0, out);
        };
        if !self.lease.is_held() && report.leased && self.report_of(from).is_some_and(|known| !known.leased) {
            self.retry_soon(now);
        }
        let from_leader = term == self.term() && term.leader == from;
        let from_leading_partner = from_leader && self.mode() == Mode::Pair;
        if from_leading_partner {
            self.grants.reinstate(from);
        }
        if from_leader && !self.leads() {
            self.peers.exclude(now, excluded);
        }
        if requested < EXTERNAL_GRANT && !report.lists().holds.is_empty() {
            self.quarantine.stop_deferring();
        }
        let hears_me = self.me.0 >= Members::MAX || report.hears.contains(self.me);
        // A late copy must not delay the takeover from a partner that has died since.
        let is_copy = || report.life == self.grants.incarnation(from) && number <= self.grants.number(from);
        if hears_me && self.partner().is_some() && !is_copy() {
            self.pair.mutual_at = Some(now);
        }
        if self.mode() == Mode::Pair && !self.is_overtaken(now, from, (report.life, number)) {
            self.pair.partner_requests = requested;
            self.note_early_claims(from, &report);
            self.resolve_pair_conflict(now, (number, &report), from_leading_partner && !hears_me, out);
        }
        if self.is_quarantined(now) {
            return self.warn_of_foreign_list(now, from, out);
        }
        let length = match requested {
            _ if self.plants.has(Plant::NoMargin) => self.timing.lease,
            requested if requested >= EXTERNAL_GRANT => EXTERNAL_GRANT,
            requested if self.plants.has(Plant::OtherFenceIsIgnored) && requested > self.grant_limit() => {
                return;
            }
            // The start-up silence would not cover such a grant. In a pair no lease depends on it.
            requested if requested > self.grant_limit() && self.mode() == Mode::Majority => {
                if report.leased && report.reaches.contains(self.me) {
                    // A majority has such a timing, and the sender is ready to lead it.
                    self.resign(out);
                }
                return;
            }
            requested => requested,
        };
        // A node that cannot receive the grant gains no lease from it, and would only delay its own expiry.
        let two_way = hears_me || self.plants.has(Plant::OneWayCounts);
        let is_excluded = self.peers.is_excluded(now, from)
            || self.election.as_leader().is_some_and(|leader| leader.excluded().contains(from));
        let (was_live, is_spared) = (self.is_live(now, from), self.spares_partner(is_excluded));
        if is_spared && hears_me && term == self.term() {
            self.grants.reinstate(from);
        }
        match self.grants.request(now, from, (report.life, number), length, two_way && !is_excluded) {
            Verdict::Revoked if is_spared => self.reply(from, 0, report.life, out),
            Verdict::Revoked => out.push(Effect::Send(from, Message::Over { life: report.life })),
            Verdict::Denied => self.reply(from, 0, report.life, out),
            Verdict::Superseded(incarnation) => self.reply(from, 0, incarnation, out),
            Verdict::Reordered => self.reply(from, number, report.life, out),
            Verdict::Granted => {
                if self.plants.has(Plant::GrantShrinks) {
                    self.grants.cut_short(from, now + with_drift(length));
                }
                self.reply(from, number, report.life, out);
                if self.mode() == Mode::Pair {
                    self.compare_claims(from, was_live, &report);
                }
                self.record_report(now, from, term, report, out);
                let elapsed = now.since(self.heartbeats.sent_at);
                if self.aligns_with(from) && elapsed.0 >= self.timing.heartbeat.0 / 2 {
                    self.heartbeats.due = now;
                }
            }
        }
    }

    /// Replies to the heartbeat with this number. Number 0 grants nothing, but still carries the term and the digest.
    pub(super) fn reply(&self, to: Member, number: u64, incarnation: u64, out: &mut Vec<Effect>) {
        let (term, knows) = (self.term(), self.peers.digest_of(to));
        out.push(Effect::Send(to, Message::Answer { number, life: incarnation, term, knows }));
    }

    /// Stores the report of a granted heartbeat. A leader acts on it if it was sent in the leader's term.
    fn record_report(
        &mut self,
        now: Instant,
        from: Member,
        term: Term,
        report: Report,
        out: &mut Vec<Effect>,
    ) {
        let leader = self.election.as_leader_mut().filter(|leader| leader.leads_term(term));
        let is_first = leader.as_ref().is_some_and(|leader| !leader.has_record_of(from));
        let is_news = leader.is_some_and(|leader| leader.record_report(from, &report));
        if self.mode() == Mode::Pair {
            self.partner_reported(from, is_first);
        }
        let known = self.report_of(from);
        let same_placement = known.is_some_and(|known| {
            (known.leased, known.word) == (report.leased, report.word)
                && (known.digest == report.digest || known.lists().same_placement_inputs(report.lists()))
        });
        let missed_restart = report.leased && known.is_some_and(|known| known.life != report.life);
        if known != Some(&report) {
            self.peers.set_report(from, report);
        }
        if missed_restart
            && self.lapses.can_be_undone()
            && !self.plants.has(Plant::PlacementOutlivesRestart)
            && let Some(leader) = self.election.as_leader_mut()
        {
            // The placement was made for an earlier daemon, whose successor may be drained or unhealthy.
            leader.clear_goal();
            self.offers_changed += 1;
        }
        self.offers_changed += u64::from(!same_placement);
        if is_news {
            self.lead(now, out);
        }
    }

    /// Whether this node sends its heartbeat right after the other's. Aligned heartbeats cause fewer wake-ups.
    fn aligns_with(&self, other: Member) -> bool {
        other < self.me && self.voters().len() <= ALIGNED_MAX
    }
}

impl Heartbeats {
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

    /// Reschedules the next heartbeat.
    pub(super) const fn send_at(&mut self, at: Instant) {
        self.due = at;
    }

    /// Returns whether the flags changed.
    pub(super) const fn set_flags(&mut self, flags: u64) -> bool {
        core::mem::replace(&mut self.flags, flags) != flags
    }
}

/// For the model checker: see [`relative`](super::relative).
impl Heartbeats {
    pub(super) fn shift(&mut self, shift: &Shift) {
        shift.moment(&mut self.due);
        shift.moment(&mut self.sent_at);
    }

    pub(super) fn renumber(&mut self, heartbeats: Count, new: &mut Renumber<'_>) {
        self.number = new(heartbeats, self.number);
    }
}

#[cfg(test)]
mod tests {
    use core::net::Ipv4Addr;

    use super::super::message::Lists;
    use super::super::timing::Timing;
    use super::super::{Config, Input, Plants};
    use super::*;

    /// The time between a heartbeat and the next, if a change follows the first immediately, and then a grant.
    fn spacing(addresses: u32, timing: Timing) -> Duration {
        let voters = [0, 1, 2].map(Member).into();
        let config =
            Config { me: Member(0), voters, timing, life: 1, pairs: false, plants: Plants::default() };
        let now = Instant::START + Duration::from_secs(10);
        let (mut leases, mut out) = (Leases::new(config, Instant::START), Vec::new());
        let offers = (0..addresses).map(|number| Ipv4Addr::from_bits(number).into()).collect();
        leases.offer(now, &Lists { offers, ..Lists::default() });
        leases.handle(now, Input::Wake, &mut out);
        leases.set_flags(now, 1);
        leases.handle(now, Input::Wake, &mut out);
        for voter in [Member(1), Member(2)] {
            let grant = Message::Answer { number: 1, life: 1, term: leases.term(), knows: 0 };
            leases.handle(now, Input::Heard(voter, grant), &mut out);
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
