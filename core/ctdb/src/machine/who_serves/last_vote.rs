//! Warns the operator who stops a node that the majority needs. Under CTDB's rules the remaining nodes would go on serving.

use standin_base::time::Instant;

use super::super::{Ctdb, Out};
use crate::notice::Notice;
use crate::types::Pnn;

impl Ctdb {
    /// Logs if the stop that has just begun leaves the other nodes without a majority.
    pub(in super::super) fn warn_if_majority_ends(&self, now: Instant, out: Out<'_>) {
        let Some(quorum) = &self.quorum else { return };
        let leases = &quorum.leases;

        let left = leases.others().filter(|voter| self.hears(now, Pnn(voter.0))).count();
        if self.goes_by_leases() && left + 1 == leases.quorum() {
            out.notice(Notice::StopEndsQuorum { left: left as u32, voters: leases.voters().len() as u32 });
        }
    }
}
