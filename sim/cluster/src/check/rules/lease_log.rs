//! The log reports each change of a node's lease, leader and fence, and reports it once. Other checkers rely on that.

use standin_base::sorted::SortedMap;
use standin_cluster::{Cluster, Fence, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use crate::check::observe::observer::Observer;
use crate::check::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};

/// What one start of a daemon has logged last.
#[derive(Clone, Copy, Debug, Default)]
struct Logged {
    has_lease: bool,
    leader: Option<u32>,
    fence: Option<Fence>,
}

#[derive(Default)]
pub(super) struct LeaseLog {
    daemons: SortedMap<(HostId, u32), Logged>,
    looked: u64,
}

impl Rule for LeaseLog {
    const NAME: &'static str = "lease-log";
    const PROMISE: &'static str = "Each change of a node's lease, leader or fence is logged once.";

    #[expect(clippy::wildcard_enum_match_arm, reason = "other events concern no lease")]
    fn notice(
        &mut self,
        _: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        let logged = self.daemons.entry((host, world.host(host).lives)).or_default();
        let is_change = match *notice {
            Notice::FenceChosen { fence, .. } => {
                logged.fence.replace(fence) != Some(fence) || !logged.has_lease
            }
            // At a restart, the last events of a daemon arrive when the next one is already starting.
            _ if world.host(host).cluster().and_then(Cluster::node_list).is_none() => return Ok(()),
            Notice::LeaseAcquired => !std::mem::replace(&mut logged.has_lease, true),
            Notice::LeaseLost => std::mem::take(&mut logged.has_lease),
            Notice::LeaderChanged { from, to, .. } => {
                std::mem::replace(&mut logged.leader, to) == from && from != to
            }
            _ => return Ok(()),
        };
        self.looked += 1;
        if is_change {
            return Ok(());
        }
        let what = format!("{host} logs \"{notice}\", which does not follow from its earlier events");
        Err(Violation::safety("lease-changes-are-logged", what))
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        for host in seen.hosts.steady(world.now()).iter() {
            let there = world.host(host);
            let Some(daemon) = there.cluster().filter(|it| there.caught_up() && it.node_list().is_some())
            else {
                continue;
            };
            let logged = self.daemons.get(&(host, there.lives)).copied().unwrap_or_default();
            let subject = match () {
                () if logged.has_lease != daemon.lease_end().is_some() => "lease",
                () if logged.leader.is_some() && !logged.has_lease => "leader",
                () if logged.fence != daemon.fence() => "fence",
                () => continue,
            };
            let what = format!("{host} has not logged the last change of its {subject}");
            return Err(Violation::safety("lease-changes-are-logged", what));
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
