//! Which injected fault keeps beacons from protecting a node of a pair.

use standin_base::time::Duration;
use standin_leases::timing::Timing;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::client_link::{NOTICE, Passage, delay};
use super::host_set::HostSet;
use super::observer::{Daemon, Link, Observer};
use super::timeline::{Lingering, before};
use crate::beacons::Dropped;
use crate::daemon::Simulated;
use crate::host;

/// Any two holders hear each other with the next regular broadcast, and one yields within a second.
pub(crate) const CONFLICT_ENDS: Duration = Duration::from_millis(2_150);

/// What protects another host from this one.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Protection {
    is_missing: Lingering,
    /// The last fault that was the reason for that.
    cause: &'static str,
    /// The other has stalled with a longer grant than this daemon can know of.
    pub(crate) lacks_timing: Lingering,
    /// The other's longest grant, as the daemon that started then has surely heard it.
    learnt: (Duration, Moment),
    /// When the two daemons had last exchanged all beacons as partners for a while, and so knew each other's hardware addresses.
    met: Option<Moment>,
}

/// Whether both hosts follow the rule of a pair with each other.
pub(crate) fn are_partners(seen: &Observer, hosts: [HostId; 2]) -> bool {
    let mut lists =
        hosts.into_iter().filter_map(|host| seen.lists.of(host).or_else(|| seen.lists.served_under(host)));
    lists.all(|known| known.voters == HostSet::from_iter(hosts))
}

/// The fault for which beacons do not pass between two hosts.
fn cause(seen: &Observer, world: &World<impl Simulated>, hosts: [HostId; 2]) -> &'static str {
    let any = |test: &dyn Fn(HostId) -> bool| hosts.into_iter().any(test);
    match seen.client_link.passage(hosts[0], hosts[1]).value {
        _ if any(&|it| !seen.hosts.get(it).file.beacons) => "a file had `beacons false`",
        _ if any(&|it| seen.hosts.get(it).file.addresses.is_empty()) => {
            "a file had no addresses, and so no beacons"
        }
        _ if any(&|it| host::faults(world, it).lacks_uplink) => "`uplink-down` stopped beacons",
        _ if any(&|it| host::faults(world, it).dropped_beacons != Dropped::None) => {
            "`beacons-drop` stopped beacons"
        }
        Passage::Closed => "`port-dead` or a cut of the public network stopped beacons",
        Passage::Clear | Passage::Lossy | Passage::Unicast | Passage::Poor => {
            "`weather public` lost or delayed beacons"
        }
    }
}

impl Protection {
    pub(crate) fn follow(&mut self, seen: &Observer, world: &World<impl Simulated>, hosts: [HostId; 2]) {
        let ([host, other], now) = (hosts, world.now());
        let ([here, there], grant) =
            (hosts.map(|host| seen.hosts.get(host)), seen.hosts.longest_grant(hosts));
        let run = |from: Moment| [here, there].iter().all(|it| it.daemon.was(Daemon::Running, from));
        if let Some(from) = before(now, CONFLICT_ENDS).filter(|from| run(*from)) {
            let connects = seen.client_link.connects(host, other, from);
            if there.loaded <= from && (connects || seen.hosts.link(host, other).was(Link::Clear, from)) {
                self.learnt = (there.longest_grant, here.started);
            }
            self.met = (connects && are_partners(seen, hosts)).then_some(from).or(self.met);
        }
        let is_unknown =
            there.longest_grant > here.grant && self.learnt != (there.longest_grant, here.started);
        self.lacks_timing.update(now, is_unknown && there.daemon.value != Daemon::Running, grant);

        let lease = here.file.timing.timing().lease.min(there.file.timing.timing().lease);
        let notice =
            Duration(if run(now) { NOTICE.0 * lease.0 / Timing::NORMAL.lease.0 } else { lease.0 / 10 });
        if seen.client_link.passage(host, other).value == Passage::Closed {
            self.met = None;
        }
        let remembers = |it: HostId| {
            self.met >= Some(seen.hosts.get(it).started.max(seen.client_link.carrier_since(it, 0)))
        };
        let pass = match seen.client_link.passage(host, other).value {
            Passage::Clear => true,
            Passage::Unicast => hosts.into_iter().all(remembers),
            Passage::Lossy | Passage::Poor | Passage::Closed => false,
        } && delay(world, host, other) <= notice;
        if !pass {
            self.cause = cause(seen, world, hosts);
        }
        self.is_missing.update(now, !pass, grant);
    }

    /// The fault that may have let both hosts hold an address from `since` until now. Once beacons pass, partners that run end
    /// that within two grants.
    pub(crate) fn fault(self, seen: &Observer, hosts: [HostId; 2], since: Moment) -> Option<&'static str> {
        let ends =
            if are_partners(seen, hosts) { seen.hosts.longest_grant(hosts).times(2) } else { CONFLICT_ENDS };
        let from = before(seen.hosts.now, ends).unwrap_or(Moment::START);
        let run = hosts.iter().all(|host| seen.hosts.get(*host).daemon.was(Daemon::Running, from));
        self.is_missing.applies(if run { since.max(from) } else { since }).then_some(self.cause)
    }
}
