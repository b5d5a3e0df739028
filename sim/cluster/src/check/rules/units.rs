//! A unit runs where its address is, and nowhere else; and it has stopped before a planned release.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{Cluster, Config, Notice};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::address_checks::Demands;
use crate::check::observe::observer::{Daemon, Observer};
use crate::check::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host::systemd;
use crate::options::{members_of_group, units_of};

/// Beyond the usual reaction: a lapse that could be undone, or the interval of an idle daemon's queries.
const NOTICED: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct Units {
    /// Since when each unit has been running without an address (true), or missing beside one.
    wrong: BTreeMap<(HostId, String, bool), Moment>,
    looked: u64,
}

/// The addresses that need a unit.
fn users<'a>(file: &'a Config, unit: &'a String) -> impl Iterator<Item = IpAddr> {
    let naming = file.addresses.iter().filter(|one| one.units.contains(unit));
    naming.flat_map(|one| members_of_group(file, one.address)).map(|one| one.address)
}

impl Rule for Units {
    const NAME: &'static str = "units";
    const PROMISE: &'static str = "A unit runs on the holder of its address, and on no other host.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let Some(from) = seen.horizon(world.now()) else { return Ok(()) };
        let mut wrong = Vec::new();
        for host in world.members().filter(|host| world.host(*host).awake()) {
            let (it, there) = (seen.hosts.get(host), world.host(host));
            let is_watched = |unit: &String| {
                it.daemon.value == Daemon::Running
                    && there.cluster().is_some_and(|machine| !machine.is_paused())
                    && it.file.addresses_for(seen.layout.address(host)).any(|one| one.units.contains(unit))
            };
            for (unit, run) in systemd::runs(world, host).filter(|(_, run)| run.down.is_none()) {
                self.looked += 1;
                if (!run.by_hand || is_watched(unit))
                    && !users(&it.file, unit).any(|one| there.answers_for(one))
                {
                    wrong.push((host, unit.clone(), true));
                }
            }
            for one in
                it.file.addresses.iter().filter(|one| !one.units.is_empty() && there.answers_for(one.address))
            {
                let Some((nodes, file)) = seen.agreed(from).filter(|(nodes, _)| nodes.contains(host)) else {
                    continue;
                };
                let could_serve = |node| {
                    seen.is_eligible(node, from) && Demands::of(seen, file, one.address).are_met(node, from)
                };
                if nodes.iter().any(could_serve) && !world.is_added_by_hand(host, one.address) {
                    let missing = one
                        .units
                        .iter()
                        .filter(|unit| is_watched(unit) && !systemd::is_active(world, host, unit));
                    wrong.extend(missing.map(|unit| (host, unit.clone(), false)));
                }
            }
        }
        self.wrong = wrong
            .into_iter()
            .map(|key| (key.clone(), self.wrong.get(&key).copied().unwrap_or(world.now())))
            .collect();
        match self.wrong.iter().find(|((.., runs), since)| **since + NOTICED.times((*runs).into()) < from) {
            Some(((host, unit, true), since)) => Err(Violation::safety(
                "unit-needs-address",
                format!("{unit} has run on {host} without its address since {since}"),
            )),
            Some(((host, unit, false), since)) => Err(Violation::liveness(
                "holder-runs-units",
                format!("{host} has had the address of {unit} without that unit since {since}"),
            )),
            None => Ok(()),
        }
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        let Notice::Releasing { address } = notice else { return Ok(()) };
        let (it, there) = (seen.hosts.get(host), world.host(host));
        // Neither heartbeats nor beacons protect the address, so waiting would risk a split brain.
        let is_unprotected = |from| {
            let pair = seen.membership.settled().filter(|voters| voters.len() == 2);
            pair.is_some_and(|pair| pair & seen.hosts.steady(from) != pair)
                && it.eligibility.has_no_link(world.now())
        };
        let is_planned = |from| {
            seen.is_undisturbed(from)
                && !is_unprotected(from)
                && it.loaded.max(seen.lists_changed) <= from
                && there.cluster().and_then(Cluster::lease_end).is_some()
        };
        for (unit, run) in systemd::runs(world, host) {
            let is_assigned =
                |one| there.cluster().is_some_and(|machine| machine.assigned_addresses().any(|it| it == one));
            let is_own = units_of(&it.file, *address).any(|one| one == unit)
                && !users(&it.file, unit)
                    .any(|one| one != *address && (is_assigned(one) || there.answers_for(one)));
            let may_be_late = it.file.addresses.iter().any(|one| one.stop_timeout <= seen.hosts.unit_delay);
            if is_own && !run.by_hand && !may_be_late && seen.horizon(world.now()).is_some_and(is_planned) {
                return Err(Violation::safety(
                    "unit-stops-first",
                    format!("{host} releases {address} while {unit} still runs"),
                ));
            }
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
