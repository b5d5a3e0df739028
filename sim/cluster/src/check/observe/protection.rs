//! Whether beacons keep a node of a pair from the addresses of another host.

use standin_base::time::Duration;
use standin_leases::timing::Timing;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::client_link::{NOTICE, Passage, delay};
use super::host_set::HostSet;
use super::observer::{Daemon, Link, Observer};
use super::timeline::{Lingering, before};
use crate::daemon::Simulated;

/// What protects another host from this one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Protection {
    is_missing: Lingering,
    /// The other's longest grant, as the daemon that started then has surely heard it.
    learnt: (Duration, Moment),
}

impl Protection {
    pub(crate) fn follow(&mut self, seen: &Observer, world: &World<impl Simulated>, hosts: [HostId; 2]) {
        let ([host, other], now) = (hosts, world.now());
        let ([here, there], grant) =
            (hosts.map(|host| seen.hosts.get(host)), seen.hosts.longest_grant(hosts));
        let run = |from: Moment| [here, there].iter().all(|it| it.daemon.was(Daemon::Running, from));
        let has_heard =
            |from| run(from) && there.loaded <= from && seen.hosts.link(host, other).was(Link::Clear, from);
        if before(now, grant.times(2)).is_some_and(has_heard) {
            self.learnt = (there.longest_grant, here.started);
        }
        let outlasts_block = there.daemon.value != Daemon::Running
            && there.longest_grant > here.grant
            && self.learnt != (there.longest_grant, here.started);

        let lease = here.file.timing.timing().lease.min(there.file.timing.timing().lease);
        let notice =
            Duration(if run(now) { NOTICE.0 * lease.0 / Timing::NORMAL.lease.0 } else { lease.0 / 10 });
        let pass = seen.client_link.passage(host, other).value == Passage::Clear
            && delay(world, host, other) <= notice;

        let mut lists = hosts
            .into_iter()
            .filter_map(|host| seen.lists.of(host).or_else(|| seen.lists.served_under(host)));
        let are_partners = lists.all(|known| known.voters == HostSet::from_iter(hosts));
        self.is_missing.update(now, !pass || !are_partners || outlasts_block, grant);
    }

    /// Whether both hosts may have held an address from `since` until now. Once beacons pass, two daemons that run end
    /// that within two grants.
    pub(crate) fn permits_conflict(self, seen: &Observer, hosts: [HostId; 2], since: Moment) -> bool {
        let from = before(seen.hosts.now, seen.hosts.longest_grant(hosts).times(2)).unwrap_or(Moment::START);
        let run = hosts.iter().all(|host| seen.hosts.get(*host).daemon.was(Daemon::Running, from));
        self.is_missing.applies(if run { since.max(from) } else { since })
    }
}
