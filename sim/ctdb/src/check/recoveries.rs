//! Recoveries: a leader rests between two, and blames the node that its trigger names.

use std::rc::Rc;

use standin_base::sorted::{SortedMap, SortedSet};
use standin_ctdb::Ctdb;
use standin_ctdb::notice::{Credit, Notice, Trigger};
use standin_ctdb::types::Pnn;
use standin_sim_engine::check::{Checker, Violation};
use standin_sim_engine::kit_helpers::name_and_promise;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;
use standin_sim_engine::world::{News, World};

use super::super::build::Cluster;
use super::reachability::Shared;
use super::view::{node, shrunk};

/// The checker.
#[derive(Debug, Default)]
pub(super) struct Recoveries {
    cluster: Rc<Cluster>,
    truth: Shared,
    /// Leaders that have finished a recovery, but for the takeover run that ends it.
    ending: SortedSet<HostId>,
    /// Leaders that rest after a recovery, since when.
    resting: SortedMap<HostId, Moment>,
    /// The node that each leader last blamed for a recovery, and when.
    blamed: SortedMap<HostId, (Moment, Pnn)>,
    looked: u64,
}

impl Recoveries {
    pub(super) fn new(cluster: Rc<Cluster>, truth: Shared) -> Self {
        Self { cluster, truth, ..Self::default() }
    }

    fn started(&mut self, world: &World<Ctdb>, host: HostId, trigger: Trigger) -> Result<(), Violation> {
        self.looked += 1;
        let now = world.now();
        let pause = shrunk(self.cluster.tunables().rerecovery_timeout());
        if let Some(since) = self.resting.remove(&host)
            && now.since(since) < pause
            && self.truth.borrow().steady_since(host, since)
        {
            let what = format!("{host} began a recovery {} after the last ({trigger:?})", now.since(since));
            return Err(Violation::safety("pause-between-recoveries", what));
        }
        let own = node(world, host).map(|(_, own)| own);
        let culprit = match trigger {
            Trigger::Unfinished | Trigger::InRecovery(_) => None,
            Trigger::NoLock | Trigger::MapSize { .. } => own,
            Trigger::OtherNodes(pnn) | Trigger::NotInMap(pnn) | Trigger::OtherMap(pnn) => Some(pnn),
        };
        let blamed = self.blamed.get(&host).filter(|(at, _)| *at == now).map(|(_, pnn)| *pnn);
        if blamed.is_some() && blamed != culprit {
            let what = format!("{host} blames {blamed:?} for a recovery because of {trigger:?}");
            return Err(Violation::safety("culprit-is-blamed", what));
        }
        Ok(())
    }
}

impl Checker<Ctdb> for Recoveries {
    name_and_promise!(
        "recoveries",
        "A leader pauses between two recoveries, and blames the node that caused one."
    );

    fn news(&mut self, world: &World<Ctdb>, news: &News<Ctdb>) -> Result<(), Violation> {
        match news {
            News::Started(host) => {
                self.ending.remove(host);
                self.resting.remove(host);
                self.blamed.remove(host);
            }
            News::Notice(host, Notice::RecoveryFinished { .. }) => {
                self.ending.insert(*host);
            }
            News::Notice(host, Notice::LeaderChanged { .. }) => {
                self.ending.remove(host);
            }
            News::Notice(host, Notice::TakeoverFinished { .. } | Notice::TakeoverFailed { .. })
                if self.ending.remove(host) =>
            {
                self.resting.insert(*host, world.now());
            }
            // An operator says that a recovery may begin.
            News::Notice(host, Notice::RecoveriesDisabled { .. }) => {
                self.resting.remove(host);
            }
            News::Notice(host, Notice::Credited { pnn, credit: Credit::Recovery, .. }) => {
                self.blamed.insert(*host, (world.now(), *pnn));
            }
            News::Notice(host, Notice::RecoveryStarted(trigger)) => {
                return self.started(world, *host, *trigger);
            }
            _ => {}
        }
        Ok(())
    }
}
