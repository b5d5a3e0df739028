//! Nodes whose voter list differs from this node's, because their configuration does. Their majority and ours may be
//! disjoint, so a node without a lease defers while they serve, and warns the nodes that share its list.
//!
//! `voters.rs` and `membership/rivals.rs` implement parts of these rules.
//!
//! 1. In CTDB mode a lease holder adopts a new nodes file one voter at a time, each step 0.72 s after a majority has
//!    made the last. Meanwhile no address is assigned and no election is held. A node without a lease adopts the file
//!    at once, as if it had just started.
//! 2. Messages under a foreign list do not count, but a lease holder answers such a heartbeat with a warning. A node
//!    without a lease that is warned, or sees addresses held under a foreign list, stays silent for half a lease or
//!    restarts its start-up silence. It passes the warning on to the nodes that share its list. With `standin.toml` a
//!    warning names an address of its sender's cluster, and a node with a committed list ignores it unless its own file
//!    has that address. A first-hand warning that names none is obeyed.
//! 3. If two nodes hold one address under different lists, the one of the younger cluster, or else with the smaller
//!    name, releases everything. The node that receives the heartbeat decides, and sends a revocation if it prevails.
//!    The sender obeys, unless it receives heartbeats in return and they show that it prevails. Where permits
//!    apply, a voter that hears this node and still has its grant is exempt: one of them has just adopted a later list.
//! 4. A host that the list does not name may reach only one node. That node therefore also sends the revocation for
//!    addresses that its peers hold. If the host has no committed list, the node warns it as soon as a majority of its
//!    own voters is running.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::message::Message;
use super::timing::{EXTERNAL_GRANT, with_drift};
use super::{Effect, Leases, Member, Plant};

impl Leases {
    /// Handles a message from a node with a foreign voter list, and returns the reply.
    ///
    /// `from` is the sender's number in this node's list, if it has one. If both nodes hold the same address, after a
    /// simultaneous start or a healed partition, one must yield: `wins` is the caller's tie-break between the lists.
    pub fn handle_foreign(
        &mut self,
        now: Instant,
        (from, message): (Option<Member>, &Message),
        wins: bool,
        out: &mut Vec<Effect>,
    ) -> Option<Message> {
        self.poll_lease(now, out);
        let sender_serves = match message {
            Message::Heartbeat { asks, number, report, .. } => {
                let stale = from.is_some_and(|from| self.grants.is_superseded(from, (report.life, *number)));
                // Addresses that an external mechanism has placed are not held under a lease.
                if stale || *asks >= EXTERNAL_GRANT {
                    return None;
                }
                // The two shared a list a moment ago, and will again after a round trip. Then permits decide.
                let is_switching = self.needs_permits()
                    && report.hears.contains(self.me)
                    && from.is_some_and(|from| self.grants.covers(now, from, report.life));
                if self.lease.is_held()
                    && !self.external.is_active()
                    && !is_switching
                    && self.holdings.overlaps(&report.lists().holds)
                {
                    if wins {
                        return Some(Message::Over { life: report.life });
                    }
                    self.yield_to_foreign_list(now, out);
                }
                // The sender may omit its lists for a node that is not one of its voters.
                report.lists.as_ref().map_or(report.leased, |lists| !lists.holds.is_empty())
            }
            Message::Over { life } => {
                let obeys = !wins && !self.plants.has(Plant::RivalIgnoresTheVerdict);
                if *life == self.incarnation && self.lease.is_held() && obeys {
                    self.yield_to_foreign_list(now, out);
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
        if sender_serves {
            self.defer_to_foreign_list(now, true);
        }
        let is_heartbeat = matches!(message, Message::Heartbeat { .. });
        let established = self.lease.is_held() && !self.external.is_active() && !self.is_quarantined(now);
        (is_heartbeat && established).then_some(Message::ServedElsewhere { by_sender: true })
    }

    /// Releases everything, and stays silent as behind a foreign list. The caller repeats this for as long as a node may
    /// serve that this one cannot agree with.
    pub fn stand_back(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.poll_lease(now, out);
        let may_serve = !self.is_quarantined(now) || !self.lists().holds.is_empty();
        if self.lease.is_held() && may_serve {
            self.yield_to_foreign_list(now, out);
        }
        self.defer_to_foreign_list(now, true);
    }

    /// Begins the start-up silence again, if it still lasts.
    pub fn prolong_silence(&mut self, now: Instant) {
        if self.quarantine.is_starting(now, &self.timing) {
            self.quarantine.defer(now, &self.timing, false);
        }
    }

    /// Whether this node is silent because it has learnt first-hand that nodes with a foreign voter list are serving.
    #[must_use]
    pub fn defers_to_foreign_list(&self, now: Instant) -> bool {
        self.is_quarantined(now) && self.quarantine.saw_foreign_within(now, with_drift(self.longest_grant()))
    }

    /// Warns a node with the same list. Only recent first-hand knowledge is passed on, so warnings cannot echo.
    pub(super) fn warn_of_foreign_list(&self, now: Instant, to: Member, out: &mut Vec<Effect>) {
        if self.quarantine.saw_foreign_within(now, self.timing.lease) {
            out.push(Effect::Send(to, Message::ServedElsewhere { by_sender: false }));
        }
    }

    /// Extends the silence, unless this node is an established lease holder: then it is the others that defer.
    pub(super) fn defer_to_foreign_list(&mut self, now: Instant, first_hand: bool) {
        if self.external.is_active() || self.lease.is_held() && !self.is_quarantined(now) {
            return;
        }
        self.quarantine.defer(now, &self.timing, first_hand);
    }

    /// Releases everything and starts over.
    fn yield_to_foreign_list(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.resign(out);
        self.start_incarnation(out);
        self.holdings.release_kept(out);
        self.quarantine.restart_behind_foreign(now);
    }
}
