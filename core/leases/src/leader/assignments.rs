//! Turns the leader's plan into assignments, and repeats each until its node acknowledges it.
//!
//! The *goal* names the node that should hold each address in the end. The *plan* is what each node may hold now ([`plan`]).
//! An *assignment* tells one incarnation of a node its part of the plan, as a complete set of addresses.
//!
//! The rules to preserve:
//!
//! - No address moves unless the leader has a record of every node that may have one.
//! - An assignment's addresses count as held from before it is sent, since the leader cannot know when it arrives.
//!
//! # Context
//!
//! Each round of the leader ends with `send_assignments`. This file adds to the leader's `assignments`, which are the
//! unacknowledged ones by node and incarnation, and notes in `sent` when the latest was sent. It reads the records in `nodes`:
//!
//! - `may_hold`: the addresses that the node has reported as held, and those that this file has assigned to it since.
//! - `releasing`: the addresses that it has yet to remove. `may_have` looks at both sets.
//! - `accepted`: the number of the last assignment that it has acknowledged, or 0.
//! - `incarnation`: `None` once its lease is known to have expired.
//! - `only_keeps`: it is back after losing its lease, and has only silenced addresses, which it hopes to be assigned again.
//!
//! `view` is the rest of the leading node. The leader *reaches* itself, and each node that has an unexpired grant from it.
//!
//! A condition `plants.has(…)` is a deliberate bug for the tests. It is always false in a daemon.

use alloc::vec::Vec;

use standin_base::sorted::difference;
use standin_base::time::Duration;

use super::plan::{self, Holder, Plan};
use super::{Leader, NodeRecord, PendingAssignment, View, reckless};
use crate::message::{Addresses, Message};
use crate::{Effect, Member, Plant};

/// The granted heartbeat that the leader names in an assignment to itself, since it grants itself none. It is later than any
/// real heartbeat, so the assignment never counts as stale. That is safe, because `leading.rs` delivers it at once.
const AFTER_ALL_HEARTBEATS: u64 = u64::MAX;

/// The retransmission interval of an assignment. It is shortened for short leases.
pub(super) const ASSIGNMENT_RESEND: Duration = Duration::from_millis(50);

impl Leader {
    /// Computes the assignments if anything has changed, and sends those that are not acknowledged.
    pub(super) fn send_assignments(&mut self, view: &mut View<'_>, out: &mut Vec<Effect>) {
        if self.goal.is_none() {
            return;
        }

        // The first branch is a deliberate bug. `replan` is set whenever there is a new goal, report or revocation.
        if reckless::is_planted(view.plants) {
            self.assign_at_random(view);
        } else if self.replan {
            self.replan = false;
            self.update_assignments(view);
        }

        for &member in view.voters {
            if view.reaches(member) {
                self.send_assignment_if_due(view, member, out);
            }
        }
    }

    /// Decides what each voter may hold now, and records the assignments that this takes.
    fn update_assignments(&mut self, view: &mut View<'_>) {
        // A voter without a record may have any address, and so may a voter that was removed recently, which is what
        // `frozen` says. The planted bug ignores both.
        let knows_all_holders = view.plants.has(Plant::GivesUnheard)
            || (!self.frozen && view.voters.iter().all(|voter| self.has_record_of(*voter)));

        let mut plan = self.plan(knows_all_holders);
        self.check_plan(&plan);

        for &member in view.voters {
            // A node releases what it has kept if its first assignment lacks it. So that assignment waits until the plan
            // follows a goal that includes the node, and the goal omits a node that is unreachable.
            let is_in_plan = knows_all_holders && view.reaches(member);
            if !is_in_plan && self.nodes.get(&member).is_some_and(NodeRecord::only_keeps) {
                continue;
            }
            self.record_assignment(view, member, plan.remove(&member).unwrap_or_default());
        }
    }

    /// The addresses that each node may hold now.
    #[inline(never)]
    fn plan(&self, knows_all_holders: bool) -> Plan {
        // While nothing moves, an address that a node has merely kept is no reason to take it from its holder.
        let nodes = self.nodes.iter().filter(|(_, node)| knows_all_holders || !node.only_keeps());
        let holders = nodes.map(|(&member, node)| Holder {
            member,
            assigned: &node.may_hold,
            releasing: &node.releasing,
        });

        match &self.goal {
            Some(goal) if knows_all_holders => plan::towards_goal(goal, holders),
            _ => plan::without_moves(holders),
        }
    }

    /// Asserts the safety rule: a node is newly assigned an address only if no other node may have it.
    #[inline(never)]
    fn check_plan(&self, plan: &Plan) {
        for (member, addresses) in plan {
            let already_assigned = self.nodes.get(member).into_iter().flat_map(|node| &node.may_hold);
            for address in difference(addresses, already_assigned) {
                let is_taken =
                    self.nodes.iter().any(|(other, node)| other != member && node.may_have(address));
                assert!(!is_taken, "{address} would be assigned to {member:?} while another node has it");
            }
        }
    }

    /// Records a new assignment for a node that has reported with a lease, unless it would change nothing.
    #[inline(never)]
    pub(super) fn record_assignment(&mut self, view: &mut View<'_>, member: Member, addresses: Addresses) {
        let Some(node) = self.nodes.get_mut(&member) else { return };
        let Some(incarnation) = node.incarnation else { return };
        // A node without a lease would ignore the assignment.
        if !node.leased && !view.plants.has(Plant::EarlyOrderKept) {
            return;
        }

        // Without a pending assignment the node's report counts. That may differ from the last assignment that the node has
        // accepted, if CTDB's own mechanism has placed the addresses in between.
        let pending = self.assignments.entry((member, incarnation)).or_default();
        let expected = pending.last().map_or(&node.may_hold, |latest| &latest.addresses);

        // The first assignment of a term is sent even if nothing changes: it shows the node that assignments are in use.
        let is_first = pending.is_empty() && node.accepted == 0;
        if *expected == addresses && !is_first {
            return;
        }

        // The addresses count as held from now on, since the leader cannot know when the assignment arrives.
        node.may_hold.merge(&addresses);
        pending.push(PendingAssignment { number: view.next_number(), addresses });

        // This makes the new assignment due at once.
        self.sent.remove(&member);
    }

    /// Sends or repeats a node's latest assignment, until the node acknowledges it.
    fn send_assignment_if_due(&mut self, view: &View<'_>, member: Member, out: &mut Vec<Effect>) {
        let Some(node) = self.nodes.get(&member) else { return };
        let Some(incarnation) = node.incarnation else { return };
        let Some(latest) = self.latest_assignment(member, incarnation) else { return };
        if latest.number <= node.accepted {
            return;
        }

        let interval = view.timing.shortened(ASSIGNMENT_RESEND);
        let is_due = self.sent.get(&member).is_none_or(|sent_at| view.now.since(*sent_at) >= interval);
        if is_due {
            // An assignment names the receiver's last heartbeat that the leader has granted. The receiver ignores it if that is
            // from before its lease, because it may have been revoked since (`is_stale_assignment` in `holdings.rs`).
            let granted_heartbeat = if member == view.me {
                AFTER_ALL_HEARTBEATS
            } else {
                view.grants.latest_granted(member).number
            };
            let message = Message::Assignment {
                term: self.term,
                incarnation,
                granted_heartbeat,
                number: latest.number,
                addresses: latest.addresses.clone(),
            };
            out.push(Effect::Send(member, message));
            self.sent.insert(member, view.now);
        }

        self.poll_again_by(view.now + interval);
    }
}
