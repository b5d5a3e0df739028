//! The hosts of a pair that have recorded that their partner's beacons have never arrived, and what they must leave alone.

use std::net::IpAddr;

use standin_cluster::Passage;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::observer::{Daemon, Link, Observer};
use super::timeline::Since;
use crate::daemon::Simulated;
use crate::host;
use crate::options::{members_of_group, permits};

#[derive(Debug, Default)]
pub(crate) struct NeverPassed {
    /// For each host, on how many interfaces that verdict applies.
    interfaces: Vec<Since<usize>>,
}

impl NeverPassed {
    pub(super) fn refresh(&mut self, world: &World<impl Simulated>) {
        for host in world.members() {
            let verdicts = host::files(world, host).beacon_record.interfaces.values();
            let mut count = verdicts.filter(|verdict| **verdict == Passage::Never).count();
            if count > 0 && !host::active_config(world, host).beacons {
                count = 0;
            }
            if self.interfaces.len() == host.index() {
                self.interfaces.push(Since::default());
            }
            self.interfaces[host.index()].set(world.now(), count);
        }
    }

    /// When a host's verdicts have last changed.
    pub(crate) fn since(&self, host: HostId) -> Moment {
        self.interfaces.get(host.index()).map_or(Moment::START, |count| count.since)
    }
}

/// Whether no beacon has ever reached a host on the interfaces of some shared member of an address's group.
pub(crate) fn is_unprotected(
    seen: &Observer,
    world: &World<impl Simulated>,
    host: HostId,
    address: IpAddr,
) -> bool {
    let record = &host::files(world, host).beacon_record;
    let config = host::active_config(world, host);
    let Some(partner) = record.partner else { return false };
    let has =
        |names: &[String], verdict| names.iter().any(|name| record.interfaces.get(name) == Some(&verdict));

    config.beacons
        && members_of_group(config, address).any(|one| {
            has(&one.interfaces, Passage::Never)
                && !has(&one.interfaces, Passage::Passed)
                && [partner, seen.layout.address(host)].iter().all(|node| permits(config, one.address, *node))
        })
}

/// Whether a host may have had to leave an address to a silent partner at some time since `from`.
pub(crate) fn must_wait(
    seen: &Observer,
    world: &World<impl Simulated>,
    host: HostId,
    address: IpAddr,
    from: Moment,
) -> bool {
    if seen.never_passed.since(host) > from {
        return true;
    }
    if !is_unprotected(seen, world, host, address) {
        return false;
    }

    let files = host::files(world, host);
    let mut group = members_of_group(host::active_config(world, host), address);
    let partner = files.beacon_record.partner.and_then(|partner| seen.layout.host_at(partner));
    let is_in_contact = |other: HostId| {
        seen.hosts.link(host, other).was(Link::Clear, from) && seen.hosts.steady(from).contains(other)
    };
    !group.any(|one| files.last_held.contains(&one.address))
        && !partner.is_some_and(|other| is_in_contact(other) || has_seen_leave(seen, world, host, other))
}

/// Whether the daemon of `other` has stopped or died, after the two hosts had been in contact for a while.
fn has_seen_leave(seen: &Observer, world: &World<impl Simulated>, host: HostId, other: HostId) -> bool {
    let there = seen.hosts.get(other);
    let Some(from) = seen.horizon(there.stopping.unwrap_or(there.daemon.since)) else { return false };

    there.daemon.value == Daemon::Down
        && world.host(other).powered
        && !world.is_guard_killed(other)
        && there.started <= from
        && seen.hosts.get(host).daemon.was(Daemon::Running, from)
        && seen.hosts.link(host, other).was(Link::Clear, from)
}
