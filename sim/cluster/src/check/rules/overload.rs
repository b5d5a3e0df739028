//! An overload does not sustain itself. The other rules count a daemon whose messages cost CPU time as unreliable.

use standin_base::time::Duration;
use standin_cluster::{Cluster, Config, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;

use crate::check::observe::calm::{Calm, Degree};
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::{Link, Observer};
use crate::check::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};

/// How long the manual allows for the recovery.
const RECOVERY: Duration = Duration::from_secs(10);

/// The cost at which the heartbeats and grants of a cluster at rest take a quarter of a daemon's time.
pub(crate) fn tolerated_message_cost(file: &Config) -> Duration {
    let paths = if file.additional_addresses.is_empty() { 1 } else { 2 };
    let messages = 2 * paths * (file.nodes.len().max(2) as u64 - 1);
    Duration(file.timing.timing().heartbeat.0 / messages / 4)
}

#[derive(Default)]
pub(super) struct Overload {
    looked: u64,
}

impl Overload {
    /// The nodes that must have recovered: only stalls and failed links have disturbed them, and long enough ago.
    fn recovered(seen: &Observer, world: &World<impl Simulated>) -> Option<HostSet> {
        let Calm { nodes, until, .. } =
            seen.calms.last(Degree::Agreed).filter(|_| world.now().since(seen.stepped) >= RECOVERY)?;
        let is_only_busy = |host: HostId| {
            let (it, there) = (seen.hosts.get(host), world.host(host));
            let is_clear = |other| seen.hosts.link(host, other).was(Link::Clear, seen.stepped);
            (Duration(1)..=tolerated_message_cost(&it.file)).contains(&there.message_cost())
                && there.is_scheduled()
                && there.clock.drift_ppm() == 0
                && there.datagram_fault().is_none()
                && it.loaded <= until
                && nodes.without(host).iter().all(is_clear)
        };
        (seen.hosts.running == nodes && nodes.iter().all(is_only_busy)).then_some(nodes)
    }
}

fn violation(seen: &Observer, host: HostId) -> Verdict {
    let what =
        format!("{host} has no lease, although nothing has disturbed the busy nodes since {}", seen.stepped);
    Err(Violation::liveness("overload-ends", what))
}

impl Rule for Overload {
    const NAME: &'static str = "overload";
    const PROMISE: &'static str = "Busy nodes have their leases again within ten seconds of a stall.";

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        if matches!(notice, Notice::LeaseLost) && Self::recovered(seen, world).is_some() {
            return violation(seen, host);
        }
        Ok(())
    }

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let Some(nodes) = Self::recovered(seen, world) else { return Ok(()) };
        self.looked += 1;
        let lacks_lease = |host: &HostId| world.host(*host).cluster().and_then(Cluster::lease_end).is_none();
        nodes.iter().find(lacks_lease).map_or(Ok(()), |host| violation(seen, host))
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
