//! The first handling of every message from another host, before the leases get it.
//!
//! A message carries the *name* of its sender's node list, a digest, and `self.name` is that of this node's. This file records
//! heartbeats, sends this node's list to hosts that use another, and dispatches the two messages about lists. Of the state, it
//! writes `active_elsewhere`, records acknowledgements in `proposal`, and takes `accepted` when that proposal turns out to be committed.
//!
//! One rule must survive any change: proposals and their acknowledgements count only between nodes that use the same list.
//! Otherwise a node could skip a step of a change, and two lists in use could differ by more than one vote.

use alloc::vec::Vec;
use core::net::IpAddr;

use standin_base::time::Instant;

use super::adoption::Adoption;
use super::heartbeats::{Peer, Sequence};
use super::{Advertisement, Membership};
use crate::message::{Envelope, Message};
use crate::node_list::{GENERATION_SHIFT, NodeList};
use crate::{Effect, Leases};

/// A message from another host, under whichever list.
#[derive(Clone, Copy, Debug)]
pub struct Incoming<'a> {
    /// The sender's node address.
    pub from: IpAddr,
    /// The message, with the sender's number and the name of its list.
    pub envelope: &'a Envelope,
    /// What came with a heartbeat; the default for any other message.
    pub advertisement: Advertisement,
}

/// What the caller does with a message after [`Membership::receive`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Routing {
    /// Nothing: the message was for the membership alone.
    Consumed,
    /// It passes the message on to the leases.
    ToLeases,
}

impl Membership {
    /// Handles any message before the leases do, and decides whether they get it too.
    pub fn receive(
        &mut self,
        now: Instant,
        incoming: Incoming<'_>,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) -> Routing {
        let Incoming { from, envelope, advertisement } = incoming;
        let message = &envelope.message;
        let sender_list_name = envelope.voters;

        self.handle_heartbeat(now, from, envelope, advertisement, leases, out);
        if self.planted_bug_ignores(now, from, message, leases) {
            return Routing::Consumed;
        }

        // The note serves the status report and the check before a forced quorum. A removed node needs no more than that. On
        // other nodes the leases get the message too, and defer to the sender.
        let sender_is_active_elsewhere = matches!(message, Message::ServedElsewhere { by_sender: true });
        if sender_is_active_elsewhere && self.is_listed_or_configured(from) {
            self.active_elsewhere.insert(from, now);
            if self.is_removed() {
                return Routing::Consumed;
            }
        }

        // This step can switch to the sender's list, so it comes before the message itself is handled.
        if sender_list_name != self.name || self.is_removed() {
            self.handle_sender_of_other_list(now, from, envelope, leases, out);
        }
        self.handle_list_message(now, from, envelope, leases, out)
    }

    /// If the message is a heartbeat, records it, and answers a sender that uses another list.
    fn handle_heartbeat(
        &mut self,
        now: Instant,
        from: IpAddr,
        envelope: &Envelope,
        advertisement: Advertisement,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        let Message::Heartbeat { report, term, number, .. } = &envelope.message else { return };
        let sender = Peer {
            received_at: now,
            sequence: Sequence { incarnation: report.incarnation, number: *number },
            list_name: envelope.voters,
            leased: report.leased,
            generation: term.number >> GENERATION_SHIFT,
            hears_me: report.hears.contains(leases.me),
            advertisement,
        };
        self.record_heartbeat(from, sender);

        // A heartbeat identifies its sender's cluster by the time of its founding.
        let is_same_cluster = advertisement.has_identity() && advertisement.founded == self.founded();
        if sender.list_name == self.name {
            // The leases ignore a non-voter. But it accepts no proposal of an earlier term than it has stored, so the
            // leader has to learn its term.
            if leases.leads() && self.is_non_voter(from) {
                leases.observe_term(*term);
            }
        } else if is_same_cluster {
            // Even an unknown host gets the list: it may be the replaced node of a pair, which serves alone.
            self.send_list(from, out);
        } else {
            self.answer_rival(now, from, &sender, report, leases, out);
        }
    }

    /// Handles a message whose header names another list, or any message once this node has been removed.
    fn handle_sender_of_other_list(
        &mut self,
        now: Instant,
        from: IpAddr,
        envelope: &Envelope,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) {
        // No node uses a proposal before its commit. So if the sender uses the accepted one, it has been committed.
        let committed = self.accepted.take_if(|accepted| accepted.list.name() == envelope.voters);
        if let Some(committed) = committed {
            self.activate(now, committed.list, Adoption::Later, leases, out);
        } else if matches!(envelope.message, Message::Heartbeat { .. }) {
            self.send_list_if_related(from, out);
        }
    }

    /// Handles [`Message::NodeList`] and [`Message::ListStored`]. All other messages go to the leases.
    #[expect(clippy::wildcard_enum_match_arm, reason = "all other messages are for the leases")]
    fn handle_list_message(
        &mut self,
        now: Instant,
        from: IpAddr,
        envelope: &Envelope,
        leases: &mut Leases,
        out: &mut Vec<Effect>,
    ) -> Routing {
        let uses_same_list = envelope.voters == self.name;

        match &envelope.message {
            // The flag only means that the sender uses the list. A node without a committed one sends its configured nodes so.
            Message::NodeList { list, is_committed: true } => {
                if let Some(adoption) = self.adoption(now, from, list, leases) {
                    self.activate(now, NodeList::clone(list), adoption, leases, out);
                } else {
                    self.handle_refused_list(now, from, list, leases, out);
                }
            }
            Message::NodeList { list: proposed, is_committed: false } => {
                if uses_same_list && self.list.find(from).is_some() {
                    self.accept(now, from, proposed, leases, out);
                }
            }
            Message::ListStored { version } => {
                if uses_same_list && let Some(proposal) = &mut self.proposal {
                    proposal.record_acknowledgement(from, *version);
                    self.poll_early_if_pair_begins();
                }
            }
            _ => return Routing::ToLeases,
        }
        Routing::Consumed
    }

    /// Whether a host is listed, but has no vote.
    fn is_non_voter(&self, host: IpAddr) -> bool {
        self.list.iter().any(|(_, entry)| entry.address == host && !entry.votes)
    }
}
