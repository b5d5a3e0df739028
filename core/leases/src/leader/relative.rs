//! The leader's part of the [normal form](crate::relative), by which the model checker recognises equivalent states.
//!
//! No daemon runs this code. A new time in [`Leader`] belongs in `shift`, and a new counter in `renumber`.
//!
//! # Context
//!
//! `election.rs` calls both methods for a node that leads, and `leader.rs` and `expiry.rs` describe the fields.
//! Clocks and counters only increase, so no state would repeat without these tools of `../relative.rs`:
//!
//! - `Shift::moment` moves a time to a fixed present. It keeps its distance from now, up to a limit in the past.
//! - `Shift::deadline` does the same, but makes all deadlines that have passed equal.
//! - `Shift::is_within` says whether a time is less than a span ago. It needs a time that has not been shifted yet.
//! - `Renumber` maps a counter to a small one. It preserves zero, the order within each kind of counter (`Count`), and small
//!   gaps between terms.

use super::Leader;
use super::assignments::ASSIGNMENT_RESEND;
use super::expiry::REVOCATION_REPEATED_FOR;
use crate::Member;
use crate::relative::{Count, Renumber, Shift};

impl Leader {
    /// Shifts all times to the fixed present, and drops the entries that are too old to have an effect.
    pub(crate) fn shift(&mut self, shift: &Shift) {
        if let Some(since) = &mut self.since {
            shift.moment(since);
        }
        shift.moment(&mut self.due);

        for query in self.queries.values_mut() {
            shift.moment(&mut query.started_at);
            shift.moment(&mut query.sent);
        }

        for blocked in self.blocked.values_mut() {
            if let Some(since) = &mut blocked.since {
                shift.moment(since);
            }
            if let Some(until) = &mut blocked.excluded_until {
                // A time that has passed stays `Some`, because the node is excluded for as long as this is set.
                shift.deadline(until);
            }
        }

        // An assignment that was sent longer ago is due again, just like one that was never sent.
        self.sent.retain(|_, sent_at| shift.is_within(ASSIGNMENT_RESEND, *sent_at));
        for sent_at in self.sent.values_mut() {
            shift.moment(sent_at);
        }

        self.revoked.retain(|revocation| shift.is_within(REVOCATION_REPEATED_FOR, revocation.revoked_at));
        for revocation in &mut self.revoked {
            shift.moment(&mut revocation.revoked_at);
        }
    }

    /// Replaces each counter by the value that `map` returns for it. `me` is the leading node.
    pub(crate) fn renumber(&mut self, me: Member, map: &mut Renumber<'_>) {
        self.term.renumber(map);

        for (member, node) in &mut self.nodes {
            if let Some(incarnation) = &mut node.incarnation {
                *incarnation = map(Count::Incarnation(*member), *incarnation);
            }
            node.accepted = map(Count::Assignment(me), node.accepted);
        }

        // The incarnation is part of the key, so each entry has to be inserted again.
        for ((member, incarnation), mut pending) in core::mem::take(&mut self.assignments) {
            for assignment in &mut pending {
                assignment.number = map(Count::Assignment(me), assignment.number);
            }
            let incarnation = map(Count::Incarnation(member), incarnation);
            self.assignments.insert((member, incarnation), pending);
        }

        // Expiry queries take their numbers from the same sequence as assignments.
        for query in self.queries.values_mut() {
            query.number = map(Count::Assignment(me), query.number);
        }

        for revocation in &mut self.revoked {
            revocation.incarnation = map(Count::Incarnation(revocation.member), revocation.incarnation);
        }
    }
}
