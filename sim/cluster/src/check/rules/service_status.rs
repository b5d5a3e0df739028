//! A holder calls its address available only while its units are active, reports a long start, and ends one at
//! `start-timeout`. A host on which a unit has failed to start says so until it has started, or the host is reloaded.
//! While a failed service keeps an address down, the verdict is an outage.

use std::collections::BTreeMap;
use std::net::IpAddr;

use standin_base::time::Duration;
use standin_cluster::{
    AddressConfig, AddressStatus, Cluster, Config, Level, NodeName, Notice, Risk, Status, Warning,
};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use crate::check::observe::observer::Observer;
use crate::check::{Rule, Verdict};
use crate::daemon::{RunsCluster as _, Simulated};
use crate::host::{self, systemd};
use crate::options::{members_of_group, units_of};

/// The interval of a daemon's queries, with a margin.
const NOTICED: Duration = Duration::from_millis(1_500);
/// For so long a start is no problem.
const GRACE: Duration = Duration::from_secs(10);

/// A time in which a host has served an address without all of its units.
#[derive(Clone, Copy)]
struct Wait {
    since: Moment,
    /// It has begun with the address's arrival, and `start-timeout`, which applies once, has not shown yet.
    is_start: bool,
}

#[derive(Default)]
pub(super) struct ServiceStatus {
    /// The addresses with units that each host served at the last tick.
    served: BTreeMap<(HostId, IpAddr), Option<Wait>>,
    /// The units that have failed to start, each with when its host's status is examined next.
    failed_starts: BTreeMap<(HostId, String), Moment>,
    /// When a unit or check has last failed, and when the verdicts are examined next.
    last_failure: Option<(Moment, Moment)>,
    looked: u64,
}

fn has_failed(address: &AddressStatus) -> bool {
    address.service_outage.as_ref().is_some_and(|outage| outage.failed)
}

fn judge(status: &Status, file: &Config, address: IpAddr, is_start: bool, waited: Duration) -> Verdict {
    let Some(one) = status.address(address).filter(|one| one.node == Some(status.this_node)) else {
        return Ok(());
    };
    let what = |claim| {
        format!("node {} has served {address} without its units for {waited}, but {claim}", status.this_node)
    };
    if one.is_available() {
        return Err(Violation::safety("available-needs-units", what("calls it available")));
    }
    let names_it =
        |it: &Warning| matches!(it, Warning::Unavailable { addresses, .. } if addresses.contains(&address));
    if waited > GRACE + NOTICED && !status.warnings.iter().any(names_it) {
        return Err(Violation::safety("long-start-is-a-problem", what("reports no problem")));
    }
    let limit = members_of_group(file, address).filter_map(|one| one.start_timeout).max();
    if is_start && limit.is_some_and(|limit| waited > limit + NOTICED) && !has_failed(one) {
        return Err(Violation::liveness("start-is-limited", what("has not applied `start-timeout`")));
    }
    Ok(())
}

/// The grace of a start must not hide a failure that the same status reports.
pub(in crate::check) fn judge_level(status: &Status, file: &Config) -> Verdict {
    // In another file, a unit or check may belong to other addresses.
    let files_differ = status.warnings.iter().any(|it| matches!(it, Warning::ConfigDiffers { .. }));
    let has_failed_service = |one: &&AddressConfig| {
        status.warnings.iter().any(|it| {
            matches!(it, Warning::UnitFailed { unit, .. } if one.units.contains(unit))
                || matches!(it, Warning::CheckDown { check, .. } if one.holder_checks.contains(check))
        })
    };
    let is_down = |one: &&AddressConfig| status.address(one.address).is_some_and(|it| !it.is_available());

    match file.addresses.iter().filter(has_failed_service).find(is_down) {
        Some(one) if !files_differ && status.level() < Level::Unknown => {
            let what = format!(
                "{} is not available, and its service has failed, but the verdict of node {} is {:?}",
                one.address,
                status.this_node,
                status.level()
            );
            Err(Violation::safety("failed-service-is-an-outage", what))
        }
        Some(_) | None => Ok(()),
    }
}

impl ServiceStatus {
    fn check_levels(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let now = world.now();
        let Some((failed, _)) = self.last_failure.filter(|(_, due)| now >= *due) else { return Ok(()) };
        self.last_failure = (now.since(failed) < GRACE).then_some((failed, now + NOTICED));

        for host in seen.hosts.running.iter() {
            let file = &seen.hosts.get(host).file;
            let has_service = |one: &AddressConfig| !one.units.is_empty() || !one.holder_checks.is_empty();
            if file.addresses.iter().any(has_service)
                && let Some(status) = host::status(world, host)
            {
                judge_level(&status, file)?;
            }
        }
        Ok(())
    }

    fn check_failed_starts(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let now = world.now();
        self.failed_starts.retain(|(host, _), _| seen.hosts.running.contains(*host));
        for ((host, unit), due) in self.failed_starts.iter_mut().filter(|(_, due)| now >= **due) {
            *due = now + NOTICED;
            let Some(status) = host::status(world, *host) else { continue };
            let is_own = |node: &NodeName, name: &String| node.number == status.this_node && name == unit;
            let is_problem =
                |it: &Warning| matches!(it, Warning::UnitFailed { node, unit, .. } if is_own(node, unit));
            let is_risk =
                |it: &Risk| matches!(it, Risk::FailedStart { node, name, .. } if is_own(node, name));
            if !status.warnings.iter().any(is_problem) && !status.risks().iter().any(is_risk) {
                let what =
                    format!("the last start of {unit} has failed on {host}, but its status does not say so");
                return Err(Violation::safety("failed-start-is-reported", what));
            }
        }
        Ok(())
    }
}

impl Rule for ServiceStatus {
    const NAME: &'static str = "service-status";
    const PROMISE: &'static str = "An address counts as available only while its units are active.";

    fn tick(&mut self, seen: &Observer, world: &World<impl Simulated>) -> Verdict {
        let (now, before) = (world.now(), std::mem::take(&mut self.served));
        for host in seen.hosts.running.iter() {
            let (it, there) = (seen.hosts.get(host), world.host(host));
            let is_served = |one: &&AddressConfig| !one.units.is_empty() && there.answers_for(one.address);
            for address in it.file.addresses.iter().filter(is_served).map(|one| one.address) {
                let lacks_unit =
                    !units_of(&it.file, address).all(|unit| systemd::is_active(world, host, unit));
                let known = before.get(&(host, address)).copied();
                let mut wait = known.flatten().unwrap_or(Wait { since: now, is_start: known.is_none() });
                // A daemon that is stalled, or has only just read its file, cannot have noticed.
                if !there.brisk() || !seen.hosts.steady(wait.since).contains(host) || it.loaded >= wait.since
                {
                    wait = Wait { since: now, is_start: false };
                }
                let waited = now.since(wait.since);
                if let Some(status) =
                    (lacks_unit && waited > NOTICED).then(|| host::status(world, host)).flatten()
                {
                    self.looked += 1;
                    judge(&status, &it.file, address, wait.is_start, waited)?;
                    wait.is_start &= !status.address(address).is_some_and(has_failed);
                }
                self.served.insert((host, address), lacks_unit.then_some(wait));
            }
        }
        self.check_levels(seen, world)?;
        self.check_failed_starts(seen, world)
    }

    fn notice(
        &mut self,
        seen: &Observer,
        world: &World<impl Simulated>,
        host: HostId,
        notice: &Notice,
    ) -> Verdict {
        let now = world.now();
        if matches!(notice, Notice::UnitFailed { .. } | Notice::CheckDown { .. }) {
            self.last_failure = Some((now, self.last_failure.map_or(now, |(_, due)| due)));
        }
        if let Notice::UnitFailed { unit, .. } = notice {
            let is_start = systemd::failed_start(world, host, unit).is_some_and(|at| now.since(at) < NOTICED);
            let is_exempt = seen.hosts.get(host).stopping.is_some()
                || seen.layout.forget_failed_starts.contains(&host)
                || world.host(host).cluster().is_none_or(Cluster::is_paused);
            if is_start && !is_exempt {
                self.failed_starts.insert((host, unit.clone()), now + NOTICED);
            }
        } else if let Notice::UnitStarted { unit } = notice {
            self.failed_starts.remove(&(host, unit.clone()));
        } else if matches!(notice, Notice::Reloaded { .. }) {
            self.failed_starts.retain(|(at, _), _| *at != host);
        }
        Ok(())
    }

    fn looked(&self) -> u64 {
        self.looked
    }
}
