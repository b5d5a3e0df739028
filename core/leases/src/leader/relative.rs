//! The leader's part of the [normal form](crate::relative), by which the model checker recognises equivalent states.
//!
//! No daemon runs this code. A new time in [`Leader`] belongs in `shift`, and a new counter in `renumber`.

use super::{ASSIGNMENT_RESEND, Leader};
use crate::Member;
use crate::relative::{Count, Renumber, Shift};
use crate::timing::LONGEST;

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
                shift.deadline(until);
            }
        }

        // An assignment that was sent longer ago is due again, just like one that was never sent.
        self.sent.retain(|_, sent_at| shift.is_within(ASSIGNMENT_RESEND, *sent_at));
        for sent_at in self.sent.values_mut() {
            shift.moment(sent_at);
        }

        // The leader no longer repeats older revocations.
        self.revoked.retain(|revocation| shift.is_within(LONGEST, revocation.revoked_at));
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

        for query in self.queries.values_mut() {
            query.number = map(Count::Assignment(me), query.number);
        }

        for revocation in &mut self.revoked {
            revocation.incarnation = map(Count::Incarnation(revocation.member), revocation.incarnation);
        }
    }
}
