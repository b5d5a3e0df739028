//! The leader's times and counters in relative form, for the model checker: see [`relative`](crate::relative).

use super::{ASSIGNMENT_RESEND, Leader};
use crate::Member;
use crate::relative::{Count, Renumber, Shift};
use crate::timing::LONGEST;

impl Leader {
    pub(crate) fn shift(&mut self, shift: &Shift) {
        for query in self.queries.values_mut() {
            shift.moment(&mut query.started_at);
            shift.moment(&mut query.sent);
        }
        for blocked in self.blocked.values_mut() {
            blocked.since.iter_mut().for_each(|at| shift.moment(at));
            blocked.excluded_until.iter_mut().for_each(|at| shift.deadline(at));
        }
        self.since.iter_mut().for_each(|at| shift.moment(at));
        self.sent.retain(|_, at| shift.is_within(ASSIGNMENT_RESEND, *at));
        self.sent.values_mut().for_each(|at| shift.moment(at));
        self.revoked.retain(|(.., at)| shift.is_within(LONGEST, *at));
        self.revoked.iter_mut().for_each(|(.., at)| shift.moment(at));
        shift.moment(&mut self.due);
    }

    pub(crate) fn renumber(&mut self, me: Member, new: &mut Renumber<'_>) {
        self.term.renumber(new);
        for (member, node) in &mut self.nodes {
            node.incarnation = node.incarnation.map(|incarnation| new(Count::Life(*member), incarnation));
            node.accepted = new(Count::Order(me), node.accepted);
        }
        for ((member, incarnation), mut assignments) in core::mem::take(&mut self.assignments) {
            for (number, _) in &mut assignments {
                *number = new(Count::Order(me), *number);
            }
            self.assignments.insert((member, new(Count::Life(member), incarnation)), assignments);
        }
        for query in self.queries.values_mut() {
            query.number = new(Count::Order(me), query.number);
        }
        for (member, incarnation, _) in &mut self.revoked {
            *incarnation = new(Count::Life(*member), *incarnation);
        }
    }
}
