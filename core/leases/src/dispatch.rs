//! Decides whether a message counts, records that its sender was heard, and routes it to its handler.
//!
//! `handle` and `handle_message` in `lib.rs` call `receive`, after they have ended a lease that has expired. This file has
//! no state of its own.
//!
//! These rules must survive any change: only messages from other voters count, and a daemon that is known to be dead
//! does not come back to life by a delayed heartbeat.
//!
//! | messages | handled in |
//! |---|---|
//! | `Heartbeat` | `heartbeat/answers.rs` |
//! | `Grant`, `Revoked` | [`replies`] |
//! | `ExpiryQuery`, `ExpiryConfirmation`, `Revocation` | [`expiry`] |
//! | a *death notice*, which says that a daemon has died and its addresses are silent | `death.rs` |
//! | `Candidate`, `Vote`, `Resigned` | `election.rs` |
//! | `Assignment` | `holdings.rs` |
//! | `ServedElsewhere` | `foreign_lists.rs` |

mod expiry;
mod replies;

use alloc::vec::Vec;

use standin_base::time::Instant;

use self::expiry::QueryId;
use self::replies::Reply;
use super::election::{Ballot, Round};
use super::heartbeat::answers::Heartbeat;
use super::holdings::Assignment;
use super::message::Message;
use super::quarantine::Knowledge;
use super::{Effect, Leases, Member, Mode};

impl Leases {
    /// Handles a message, unless its sender is not a voter.
    pub(super) fn receive(&mut self, now: Instant, from: Member, message: &Message, out: &mut Vec<Effect>) {
        if !self.is_other_voter(from) {
            return;
        }

        // Neither a death notice nor a heartbeat that one has overtaken shows that the sender is alive, so neither
        // counts as contact.
        if let Some((node, incarnation)) = message.as_death_notice() {
            self.on_death_notice(now, node, incarnation, out);
            return;
        }
        if let Message::Heartbeat { report, .. } = message
            && self.is_dead(from, report.incarnation)
        {
            out.push(Effect::Send(from, Message::Revoked { incarnation: report.incarnation }));
            return;
        }

        self.record_contact(now, from);
        self.dispatch(now, from, message, out);
    }

    /// Records that a voter's messages arrive, and reacts if they had not for the length of a lease.
    fn record_contact(&mut self, now: Instant, from: Member) {
        let was_in_contact = self.peers.is_heard_within(now, from, self.timing.lease);
        self.peers.record_contact(now, from);
        if was_in_contact {
            return;
        }

        // In a pair either of the two voters is a quorum, so this node has kept its lease without the peer.
        let is_pair = self.mode() == Mode::Pair;
        if is_pair {
            // For one lease from now, `pair.rs` does not yield to a leader merely because that has not heard this node
            // yet.
            self.pair.contact_resumed(now);
        }

        // The peer grants nothing until a heartbeat shows that this node hears it.
        if is_pair || !self.lease.is_held() {
            self.heartbeats.send_at(now);
        }
    }

    /// Calls the handler for a message from a voter that is not known to be dead.
    fn dispatch(&mut self, now: Instant, from: Member, message: &Message, out: &mut Vec<Effect>) {
        match *message {
            Message::Heartbeat { number, requested, term, ref report, excluded } => {
                let heartbeat = Heartbeat { from, number, requested, term, report: report.clone(), excluded };
                self.on_heartbeat(now, heartbeat, out);
            }
            Message::Grant { number, incarnation, term, known_digest } => {
                self.on_reply(now, from, Reply { number, incarnation, term, known_digest }, out);
            }
            Message::Revoked { incarnation } => self.on_revoked(now, incarnation, out),
            Message::ExpiryQuery { node, number, term, validity } => {
                self.on_expiry_query(now, from, QueryId { node, number, term }, validity, out);
            }
            Message::ExpiryConfirmation { node, number, term } => {
                self.on_expiry_confirmation(now, from, QueryId { node, number, term }, out);
            }
            Message::Revocation { node, incarnation, term } => {
                self.on_revocation(node, incarnation, term);
            }
            Message::Candidate { term, is_binding, reaches } => {
                // The election needs this node to have a lease, and the candidate is evidently there to grant one. So a
                // node without one brings its next heartbeat forward.
                self.retry_soon(now);
                let ballot = Ballot { term, round: Round::from_flag(is_binding) };
                self.on_vote_request(now, from, ballot, reaches, out);
            }
            Message::Vote { term, is_binding, ref report } => {
                // A new leader builds on the reports in its votes, so a vote is useless without its address lists.
                if let Some(report) = self.peers.resolve_lists(from, report.clone()) {
                    let ballot = Ballot { term, round: Round::from_flag(is_binding) };
                    self.on_vote(now, from, ballot, report, out);
                }
            }
            Message::Resigned { term, successor } => self.election.on_resignation(term, successor),
            Message::ServedElsewhere { by_sender: true } => {
                self.defer_to_foreign_list(now, Knowledge::FirstHand);
            }
            Message::ServedElsewhere { by_sender: false } => {
                self.defer_to_foreign_list(now, Knowledge::Indirect);
            }
            Message::Assignment { term, incarnation, granted_heartbeat, number, ref addresses } => {
                let addresses = addresses.clone();
                let assignment = Assignment { term, incarnation, granted_heartbeat, number, addresses };
                self.on_assignment(now, assignment, out);
            }
            // The caller passes these to `Membership`.
            Message::NodeList { .. } | Message::ListStored { .. } => {}
        }
    }
}
