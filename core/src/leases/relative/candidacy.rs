//! An election, seen from another time.

use super::super::relative::{Renumber, Shift};
use super::{Candidacy, PROMISE};

impl Candidacy {
    /// None if no vote counts for it any more.
    pub(in super::super) fn shifted(mut self, shift: &Shift) -> Option<Self> {
        let counts = shift.is_within(PROMISE, self.since);
        shift.moment(&mut self.since);
        counts.then_some(self)
    }

    pub(in super::super) fn renumber(&mut self, new: &mut Renumber<'_>) {
        for (member, report) in &mut self.votes {
            report.renumber(*member, self.term.leader, new);
        }
        self.term.renumber(new);
    }
}
