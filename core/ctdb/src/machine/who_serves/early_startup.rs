//! When a node runs `startup` without waiting for its first recovery.
//!
//! Leases need no recovery, so a node that uses them can serve at once. But every node starts with leases, and learns only
//! later of a ctdbd in its cluster. There it must not be healthy sooner than a ctdbd would be: the operator would stop the
//! next node while the leader still refuses another recovery, and that node's addresses would stay down.

use standin_base::time::Instant;

use super::super::Daemon;
use super::super::between_daemons::Access;
use super::majority::Quorum;
use super::which_rules::SAID_WITHIN;
use crate::types::{Pnn, RunState};

impl Quorum {
    /// Runs `startup` if a majority uses leases, and no node is about to end them.
    pub(super) fn start_up_early(&self, via: &mut Access<'_>) {
        let now = via.now;
        let daemon = &mut *via.daemon;
        if !daemon.awaits_startup || daemon.state.runstate == RunState::Shutdown {
            return;
        }

        let peers = || self.leases.others().map(|voter| Pnn(voter.0));
        if peers().any(|pnn| daemon.may_lack_leases(now, pnn)) {
            return;
        }

        let with_leases = 1 + peers().filter(|pnn| daemon.lease_announcements.uses_leases(now, *pnn)).count();
        if with_leases >= self.leases.quorum() {
            daemon.start_up(now, via.out);
        }
    }
}

impl Daemon {
    /// Whether a node is known to lack leases, or runs and has yet to announce them.
    fn may_lack_leases(&self, now: Instant, pnn: Pnn) -> bool {
        // The kernel also accepts a connection for a daemon that hangs, which never connects in return.
        let is_running =
            self.links.outgoing(pnn).is_some() && !self.links.is_unanswered(pnn, now, SAID_WITHIN);
        let announcements = &self.lease_announcements;
        announcements.lacks_leases(pnn)
            || (is_running && !announcements.knows_leases(pnn) && !announcements.uses_leases(now, pnn))
    }
}
