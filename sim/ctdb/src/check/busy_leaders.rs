//! Leaders amid a recovery or a takeover run: their next round, and with it all that a round
//! does, is some time away.

use standin_base::sorted::SortedSet;
use standin_ctdb::Ctdb;
use standin_ctdb::notice::Notice;
use standin_sim_engine::world::News;
use standin_sim_engine::world::ids::HostId;

/// The leaders that are busy.
#[derive(Debug, Default)]
pub(super) struct Busy {
    leaders: SortedSet<HostId>,
}

impl Busy {
    /// Takes in what happened.
    pub(super) fn watch(&mut self, news: &News<Ctdb>) {
        match news {
            News::Notice(host, Notice::RecoveryStarted(_) | Notice::TakeoverStarted) => {
                self.leaders.insert(*host);
            }
            News::Started(host)
            | News::Exited(host, _)
            | News::Notice(
                host,
                Notice::RecoveryFailed { .. }
                | Notice::TakeoverFailed { .. }
                | Notice::TakeoverFinished { .. }
                | Notice::LeaderChanged { .. },
            ) => {
                self.leaders.remove(host);
            }
            _ => {}
        }
    }

    /// Whether a host is a busy leader.
    pub(super) fn is(&self, host: HostId) -> bool {
        self.leaders.contains(&host)
    }
}
