//! Nodes that go by different lists of voters, because their files differ: two majorities might share no node.
//!
//! A node without a lease waits while others serve by another list, and tells the nodes that go by its own.

use alloc::vec::Vec;

use super::message::Message;
use super::timing::{OTHER_RULES_WAIT, with_drift};
use super::{Effect, Leases, Member};
use crate::time::{Duration, Instant};

impl Leases {
    /// A node that goes by another list of voters says this; what it is to be told. `from` is its number by this list,
    /// if it has one. Where both serve an address, because they started at the same time or a cut has healed, the
    /// node gives up whose list does not come `first`.
    pub fn heard_by_other_list(
        &mut self,
        now: Instant,
        (from, message): (Option<Member>, &Message),
        first: bool,
        out: &mut Vec<Effect>,
    ) -> Option<Message> {
        self.look_at_lease(now, out);
        let serves = match message {
            Message::Heartbeat { asks, number, report, .. } => {
                let is_old = from.is_some_and(|from| self.granted.knows_later(from, (report.life, *number)));
                // Only a node with a lease has addresses by it.
                if is_old || *asks >= OTHER_RULES_WAIT {
                    return None;
                }
                if self.lease_began
                    && !self.by_other_rules
                    && report.lists().holds.iter().any(|address| self.may.contains(address))
                {
                    if first {
                        return Some(Message::Over { life: report.life });
                    }
                    self.give_up(now, out);
                }
                // A node that has no vote by that list may not be told of its addresses.
                report.lists.as_ref().map_or(report.leased, |lists| !lists.holds.is_empty())
            }
            Message::Over { life } => {
                if *life == self.life && self.lease_began && !first {
                    self.give_up(now, out);
                }
                return None;
            }
            Message::ServedElsewhere { by_sender } => *by_sender,
            Message::Answer { .. }
            | Message::HasEnded { .. }
            | Message::Ended { .. }
            | Message::Gone { .. }
            | Message::Candidate { .. }
            | Message::Vote { .. }
            | Message::Resigned { .. }
            | Message::Order { .. }
            | Message::Nodes { .. }
            | Message::Kept { .. } => false,
        };
        if serves {
            self.wait_for_others(now, true);
        }
        let asks_me = matches!(message, Message::Heartbeat { .. });
        let leased = self.lease_began && !self.by_other_rules && !self.is_new(now);
        (asks_me && leased).then_some(Message::ServedElsewhere { by_sender: true })
    }

    /// Begins anew, behind those that serve by the other list.
    fn give_up(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.resign(out);
        self.begin_life(out);
        (self.began, self.born, self.other_list) = (now, now, Some(now));
    }

    /// The nodes that serve go by the same list now.
    pub(super) fn end_waiting(&mut self) {
        (self.born, self.silent_until, self.other_list) = (self.began, Instant::START, None);
    }

    /// Whether this node waits because it has itself heard that others serve by another list of voters.
    #[must_use]
    pub fn waits_for_other_list(&self, now: Instant) -> bool {
        let longest = with_drift(self.timing.longest());
        self.is_new(now) && self.other_list.is_some_and(|at| now < at + longest)
    }

    /// Tells a node with the same list of another list, but only of one that was just heard directly: no echo.
    pub(super) fn tell_of_other_list(&self, now: Instant, to: Member, out: &mut Vec<Effect>) {
        if self.other_list.is_some_and(|at| now < at + self.timing.lease) {
            out.push(Effect::Send(to, Message::ServedElsewhere { by_sender: false }));
        }
    }

    /// A node in its first second begins it anew, and one without a lease is silent for a moment. One that has a
    /// lease goes on: it is the node that others wait for.
    pub(super) fn wait_for_others(&mut self, now: Instant, heard_itself: bool) {
        if self.by_other_rules || self.lease_began && !self.is_new(now) {
            return;
        }
        if now < self.born + with_drift(self.timing.longest()) {
            self.born = now;
        }
        self.silent_until = now + Duration(self.timing.lease.0 / 2);
        if heard_itself {
            self.other_list = Some(now);
        }
    }
}
