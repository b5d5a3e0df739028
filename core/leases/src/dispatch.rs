//! Dispatch of the messages from other voters.

use alloc::vec::Vec;

use standin_base::time::{Duration, Instant};

use super::election::Round;
use super::holdings::Assignment;
use super::message::{Message, Term};
use super::timing::SUSPENSION_MAX;
use super::{Effect, Leases, Member, Mode, Plant};

/// More incarnations than a process goes through unnoticed by one of its peers.
const INCARNATION_GAP: u64 = 1_000_000;

impl Leases {
    pub(super) fn receive(&mut self, now: Instant, from: Member, message: &Message, out: &mut Vec<Effect>) {
        if !self.is_other_voter(from) || self.handle_death(now, from, message, out) {
            return;
        }
        let was_silent = self.peers.record_contact(now, from, self.timing.lease);
        if was_silent && self.mode() == Mode::Pair {
            self.pair.contact_resumed(now);
        }
        if was_silent && (!self.lease.is_held() || self.mode() == Mode::Pair) {
            // The peer grants nothing until a heartbeat shows that its messages arrive.
            self.heartbeats.send_at(now);
        }
        match *message {
            Message::Heartbeat { number, asks, term, ref report, shuns } => {
                self.on_heartbeat(now, from, (number, asks, term), (report.clone(), shuns), out);
            }
            Message::Answer { number, life, term, knows } => {
                self.observe_term(term);
                self.peers.acknowledge(from, knows);
                self.on_grant(now, from, (life, number), out);
                // Lists that change back may be left out, although the peer has replaced them since it acknowledged them.
                let lacks_lists = (life, number) == (0, 0) && !self.has_answered_lists(from);
                if lacks_lists && self.requires_permits {
                    self.heartbeats.send_at(now);
                }
            }
            Message::Over { life } => self.on_revocation(now, life, out),
            Message::HasEnded { of, number, term, lasts } => {
                self.on_expiry_query(now, from, of, (number, term, lasts), out);
            }
            Message::Ended { of, number, term } => {
                self.on_expiry_confirmation(now, from, of, (number, term), out);
            }
            Message::Gone { of, life, term } => {
                self.observe_term(term);
                if term == self.term() && self.is_other_voter(of) && self.grants.incarnation(of) == life {
                    self.grants.revoke(of, life);
                }
            }
            Message::Candidate { term, real, reaches } => {
                self.retry_soon(now);
                self.on_vote_request(now, from, (term, Round::from_flag(real)), reaches, out);
            }
            Message::Vote { term, real, ref report } => {
                if let Some(report) = self.peers.resolve_lists(from, report.clone()) {
                    self.on_vote(now, from, (term, Round::from_flag(real)), report, out);
                }
            }
            Message::Resigned { term, successor } => self.election.on_resignation(term, successor),
            Message::ServedElsewhere { by_sender } => self.defer_to_foreign_list(now, by_sender),
            Message::Order { term, life: incarnation, answers: heartbeat, number, ref addresses } => {
                let addresses = addresses.clone();
                self.on_assignment(now, Assignment { term, incarnation, heartbeat, number, addresses }, out);
            }
            // `Membership` handles these.
            Message::Nodes { .. } | Message::Kept { .. } => {}
        }
    }

    fn on_grant(
        &mut self,
        now: Instant,
        from: Member,
        (incarnation, number): (u64, u64),
        out: &mut Vec<Effect>,
    ) {
        if incarnation == self.incarnation {
            if self.plants.has(Plant::CountsFromAnswer) {
                self.lease.count_grant(from, now);
            }
            let needed = self.grants_needed(now);
            let before = self.lease.renewed_at(needed);
            self.lease.granted(from, number);
            if let Some(sent) = self.lease.renewed_at(needed).filter(|sent| Some(*sent) > before) {
                self.majority_answered(now, sent);
            }
            self.renew_lease(now, out);
        } else if incarnation > self.incarnation
            && (!self.lease.is_held()
                || (number == 0 || self.mode() == Mode::Pair)
                    && !self.plants.has(Plant::PairKeepsItsIncarnation))
        {
            // The peer knows a later incarnation of this node: the time of day was set back before this start. A node of a
            // pair has a lease even so, and any other may have one from peers that have restarted. It gives that up only
            // for a denial, since a grant may have been meant for a clone.
            self.retry_soon(now);
            self.incarnation = incarnation.saturating_add(self.incarnation_gap());
            self.start_incarnation(out);
        }
    }

    /// How far to skip beyond an incarnation of an earlier process. That process may have gone on to further ones, and a peer
    /// that knows one of them would take this node's heartbeats for duplicates: it would answer, and renew no grant. The
    /// gap differs from process to process.
    fn incarnation_gap(&self) -> u64 {
        if self.plants.has(Plant::IncarnationIsReused) {
            0
        } else {
            INCARNATION_GAP + self.incarnation % INCARNATION_GAP
        }
    }

    #[inline(never)]
    fn on_revocation(&mut self, now: Instant, incarnation: u64, out: &mut Vec<Effect>) {
        if incarnation == self.incarnation {
            self.retry_soon(now);
            // The fence does not learn of this, and acts when the lease would have ended.
            let end = self.lease_end().map_or(now, |end| end.max(now));
            self.release_all(out);
            self.start_incarnation(out);
            self.holdings.expect_fence(end + self.timing.fence);
        }
    }

    /// Confirms that this node's grant to `of` has expired, and gives it none while the confirmation is valid.
    #[inline(never)]
    fn on_expiry_query(
        &mut self,
        now: Instant,
        from: Member,
        of: Member,
        (number, term, validity): (u64, Term, Duration),
        out: &mut Vec<Effect>,
    ) {
        self.observe_term(term);
        if term == self.term()
            && !self.is_quarantined(now)
            && self.is_other_voter(of)
            && of != from
            && !self.grants.is_active(now, of)
        {
            if !self.plants.has(Plant::VoucherAnswers) {
                self.grants.suspend(now, of, validity.min(SUSPENSION_MAX));
            }
            out.push(Effect::Send(from, Message::Ended { of, number, term }));
        }
    }

    #[inline(never)]
    fn on_expiry_confirmation(
        &mut self,
        now: Instant,
        from: Member,
        of: Member,
        (number, term): (u64, Term),
        out: &mut Vec<Effect>,
    ) {
        let Some(leader) = self.election.as_leader_mut().filter(|leader| leader.leads_term(term)) else {
            return;
        };
        if !self.grants.is_active(now, of)
            && leader.record_confirmation(now, from, of, number, self.voters.quorum())
        {
            leader.revoke(now, of, &mut self.grants, out);
            self.lead(now, out);
        }
    }

    pub(super) fn is_other_voter(&self, member: Member) -> bool {
        member != self.me && self.voters.contains(member)
    }
}
