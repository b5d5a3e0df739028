//! Contact with nodes that use a *foreign list*: other voters than this node's, because their configuration differs.
//!
//! Their majority and this node's may be disjoint, so leases cannot keep the two sides from serving the same address. These
//! rules do, as soon as the sides hear each other. A node *defers* by keeping a silence in which it neither grants nor
//! votes. A *warning* is [`Message::ServedElsewhere`]. It is *first-hand* if its sender's own cluster serves.
//!
//! This file implements rules 2 and 3, except for the ranking of the lists and the check of a warning's address, which its
//! callers do. Rule 1 is in `voters.rs`, and rule 4 in `membership/rivals.rs`.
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
//!
//! # Context
//!
//! The cluster machine (`quorum/mod.rs`, `node/receiving.rs`) and the CTDB machine (`who_serves/majority.rs`) call the
//! public methods. `dispatch.rs` passes in the warnings of nodes with the same list. This file uses:
//!
//! - `quarantine` (`quarantine.rs`), which holds both kinds of silence. The *start-up silence* (`is_starting`) lasts
//!   until the grants that a restart has forgotten have expired. `defer` begins that again if it still lasts, and
//!   silences a node without a majority's lease for half a lease. `is_quarantined` is true during either.
//! - `start_incarnation` (`lib.rs`): gives up the lease and the served addresses, and increases the *incarnation*, the
//!   number by which messages tell this node's successive leases apart.
//! - `needs_permits` (`admission.rs`): whether a majority has to reserve each address for its holder, with a *permit*.
//!
//! A *revocation* here is `Message::Revoked`, which tells its receiver to release everything. A condition `plants.has(…)`
//! is a deliberate bug for the tests. It is always false in a daemon.

use alloc::vec::Vec;

use standin_base::time::Instant;

use super::grants::HeartbeatId;
use super::message::{Message, Report};
use super::quarantine::Knowledge;
use super::timing::{EXTERNAL_GRANT, with_drift};
use super::{Effect, Leases, Member, Plant};

/// A message from a node that uses another voter list than this node.
#[derive(Clone, Copy, Debug)]
pub struct ForeignMessage<'a> {
    /// The sender's number in this node's list, if it has one.
    pub from: Option<Member>,
    /// What it has sent.
    pub message: &'a Message,
    /// Whether the caller ranks this node's list above the sender's. If both nodes hold the same address, after a
    /// simultaneous start or a healed partition, the one with the lower list yields.
    pub own_list_prevails: bool,
}

impl Leases {
    /// Handles a message from a node with a foreign voter list, and returns the reply.
    pub fn handle_foreign(
        &mut self,
        now: Instant,
        foreign: ForeignMessage<'_>,
        out: &mut Vec<Effect>,
    ) -> Option<Message> {
        let ForeignMessage { from, message, own_list_prevails } = foreign;

        // As for any message, an expired lease ends first.
        self.poll_lease(now, out);

        match message {
            Message::Heartbeat { requested, number, report, .. } => {
                // A delayed heartbeat may name addresses that its sender has released since.
                let heartbeat = HeartbeatId { incarnation: report.incarnation, number: *number };
                let is_stale = from.is_some_and(|from| self.grants.is_stale_heartbeat(from, heartbeat));
                // Addresses that an external mechanism has placed are not held under a lease.
                let is_external = *requested >= EXTERNAL_GRANT;
                if is_stale || is_external {
                    return None;
                }
                self.handle_foreign_heartbeat(now, from, report, own_list_prevails, out)
            }
            Message::Revoked { incarnation } => {
                // Rule 3: the other node has found an address on both, and has decided against this one.
                let is_for_own_lease = *incarnation == self.incarnation && self.lease.is_held();
                // The sender's verdict is overruled only if this node's own ranking contradicts it. The planted bug never obeys.
                if is_for_own_lease && !own_list_prevails && !self.plants.has(Plant::RivalIgnoresTheVerdict) {
                    self.yield_to_foreign_list(now, out);
                }
                None
            }
            Message::ServedElsewhere { by_sender: true } => {
                self.defer_to_foreign_list(now, Knowledge::FirstHand);
                None
            }
            // A second-hand warning counts only among nodes with the same list, like all messages of the protocol.
            Message::ServedElsewhere { by_sender: false }
            | Message::Grant { .. }
            | Message::ExpiryQuery { .. }
            | Message::ExpiryConfirmation { .. }
            | Message::Revocation { .. }
            | Message::Candidate { .. }
            | Message::Vote { .. }
            | Message::Resigned { .. }
            | Message::Assignment { .. }
            | Message::NodeList { .. }
            | Message::ListStored { .. } => None,
        }
    }

    /// Handles a current heartbeat under a foreign list, and returns the reply: a revocation, a warning, or none.
    fn handle_foreign_heartbeat(
        &mut self,
        now: Instant,
        from: Option<Member>,
        report: &Report,
        own_list_prevails: bool,
        out: &mut Vec<Effect>,
    ) -> Option<Message> {
        // Rule 3: if both nodes hold an address, one of them releases everything.
        let is_conflict = self.serves_under_lease()
            && !self.is_switching_lists(now, from, report)
            && self.holdings.overlaps(&report.lists().holds);
        if is_conflict {
            if own_list_prevails {
                return Some(Message::Revoked { incarnation: report.incarnation });
            }
            self.yield_to_foreign_list(now, out);
        }

        // Rule 2: the side that does not serve yet waits for the side that does.
        let sender_serves = match &report.lists {
            Some(lists) => !lists.holds.is_empty(),
            // The sender may omit its lists for a node that is not one of its voters.
            None => report.leased,
        };
        if sender_serves {
            self.defer_to_foreign_list(now, Knowledge::FirstHand);
        }

        // This is evaluated last, because the node may just have yielded or deferred, and must then warn nobody.
        let is_established = self.serves_under_lease() && !self.is_quarantined(now);
        is_established.then_some(Message::ServedElsewhere { by_sender: true })
    }

    /// Whether this node has a lease, and no [external](super::external) mechanism places its addresses.
    fn serves_under_lease(&self) -> bool {
        self.lease.is_held() && !self.external.is_active()
    }

    /// Whether the sender shared this node's list a moment ago, and will again after a round trip. Meanwhile permits keep
    /// an address on one of the two, so neither has to yield.
    fn is_switching_lists(&self, now: Instant, from: Option<Member>, report: &Report) -> bool {
        let sender_hears_me = report.hears.contains(self.me);
        let sender_has_my_grant = from.is_some_and(|from| self.grants.covers(now, from, report.incarnation));
        self.needs_permits() && sender_hears_me && sender_has_my_grant
    }

    /// Releases everything, and stays silent as behind a foreign list. The caller repeats this for as long as a node may
    /// serve that this one cannot agree with.
    ///
    /// A node without a lease only extends its silence.
    pub fn stand_back(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.poll_lease(now, out);

        // A node that is still silent and holds nothing has nothing to give up.
        let may_serve = !self.is_quarantined(now) || !self.lists().holds.is_empty();
        if self.lease.is_held() && may_serve {
            self.yield_to_foreign_list(now, out);
        }
        self.defer_to_foreign_list(now, Knowledge::FirstHand);
    }

    /// Begins the start-up silence again, if it still lasts.
    pub fn prolong_silence(&mut self, now: Instant) {
        if self.quarantine.is_starting(now, &self.timing) {
            // This node has not seen a foreign list serve, so it has no warning to pass on.
            self.quarantine.defer(now, &self.timing, Knowledge::Indirect);
        }
    }

    /// Whether this node is silent because it has learnt first-hand that nodes with a foreign voter list are serving.
    #[must_use]
    pub fn defers_to_foreign_list(&self, now: Instant) -> bool {
        let silence_length = with_drift(self.longest_grant());
        self.is_quarantined(now) && self.quarantine.saw_foreign_within(now, silence_length)
    }

    /// Warns a node with the same list. Only recent first-hand knowledge is passed on, so warnings cannot echo.
    pub(super) fn warn_of_foreign_list(&self, now: Instant, to: Member, out: &mut Vec<Effect>) {
        if self.quarantine.saw_foreign_within(now, self.timing.lease) {
            out.push(Effect::Send(to, Message::ServedElsewhere { by_sender: false }));
        }
    }

    /// Extends the silence, because nodes with a foreign list are serving.
    pub(super) fn defer_to_foreign_list(&mut self, now: Instant, knowledge: Knowledge) {
        // An established lease holder does not defer: the other side does, or rule 3 decides.
        let is_established = self.lease.is_held() && !self.is_quarantined(now);
        if is_established || self.external.is_active() {
            return;
        }
        self.quarantine.defer(now, &self.timing, knowledge);
    }

    /// Releases all addresses, starts a new incarnation, and begins the start-up silence again.
    fn yield_to_foreign_list(&mut self, now: Instant, out: &mut Vec<Effect>) {
        self.resign(out);
        self.start_incarnation(out);
        // That has released only the served addresses. Those that an earlier lease has left on the host must go too.
        self.holdings.release_kept(out);
        self.quarantine.restart_behind_foreign(now);
    }
}
