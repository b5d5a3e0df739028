//! One forecast of the moves, from what all hosts have found. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_cluster::{CheckConfig, Config, PlannedWait, Status, planned_waits};

use super::extras::own_directory;
use super::protocol::{Findings, HostState, Tried};
use super::survey::Survey;
use crate::checks::programs::paths_of_probe;
use crate::command::plan::{Holders, holders, planned_holders};
use crate::command::preflight::health::set_result;
use crate::command::services;

/// What one host has found.
pub(super) struct Report {
    pub(super) findings: Findings,
    /// The checks of which its daemon has no result yet.
    pub(super) changed: Vec<String>,
}

/// A change of an address's holder. The outer none is an address that is not configured.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Move {
    pub(super) address: IpAddr,
    pub(super) from: Option<Holder>,
    pub(super) to: Option<Holder>,
    pub(super) waits_for_resume: bool,
}

/// A node, or none.
type Holder = Option<IpAddr>;

#[derive(Debug, Default)]
pub(super) struct Forecast {
    /// None if no running daemon gets other files.
    pub(super) moves: Option<Vec<Move>>,
    /// Each node, and a unit that stops there.
    pub(super) stopping: BTreeSet<(IpAddr, String)>,
    /// The units that run on each host, and that the files hand to its daemon.
    pub(super) running_units: BTreeMap<IpAddr, Vec<String>>,
    /// The new or changed checks that count as up although they have not run, each with those nodes.
    pub(super) untried: BTreeMap<String, Vec<IpAddr>>,
    /// An address that is available now, and that no node could serve, whatever the checks say.
    pub(super) lost: Option<IpAddr>,
    /// One that failing checks would cost, with their names.
    pub(super) lost_to_checks: Option<(IpAddr, BTreeSet<String>)>,
    /// Each holder on which a check with `only-on-holder` fails, with the check and the reason.
    pub(super) failing_holders: Vec<(IpAddr, Tried)>,
}

fn all_checks(config: &Config) -> impl Iterator<Item = &CheckConfig> {
    config.checks.iter().chain(config.holder_checks.iter().map(|one| &one.check))
}

fn active_config(host: &HostState) -> Option<Config> {
    Some(host.active.as_ref()?.parse(&host.config_file).ok()?.to_config())
}

fn has_same_test(config: Option<&Config>, check: &CheckConfig) -> bool {
    let is_same = |old: &CheckConfig| {
        old.name == check.name
            && old.probe == check.probe
            && old.invert == check.invert
            && old.timeout == check.timeout
    };
    config.is_some_and(|config| all_checks(config).any(is_same))
}

/// The checks that are new to a host's daemon, have another test, or name one of the `scripts` that are copied.
pub(super) fn changed_checks(config: &Config, host: &HostState, scripts: &BTreeSet<String>) -> Vec<String> {
    let active = active_config(host);
    let is_changed = |check: &&CheckConfig| {
        let gets_script =
            paths_of_probe(&check.probe, own_directory()).iter().any(|path| scripts.contains(path));
        gets_script || !has_same_test(active.as_ref(), check)
    };
    all_checks(config).filter(is_changed).map(|check| check.name.clone()).collect()
}

impl Report {
    /// The results of its changed checks.
    fn results(&self) -> Vec<Tried> {
        self.findings.checks.iter().filter(|check| self.changed.contains(&check.name)).cloned().collect()
    }
}

impl Forecast {
    pub(super) fn new(config: &Config, survey: &Survey, reports: &BTreeMap<IpAddr, Report>) -> Self {
        let mut forecast = Self::default();
        for (node, report) in reports.iter().filter(|(_, report)| !report.findings.running_units.is_empty()) {
            forecast.running_units.insert(*node, report.findings.running_units.clone());
        }
        for (node, report) in reports.iter().filter(|(node, _)| !survey.hosts[node].runs()) {
            for check in report.results().into_iter().filter(|check| check.up.is_none()) {
                forecast.untried.entry(check.name).or_default().push(*node);
            }
        }
        let statuses = survey.own().status.iter().chain(survey.statuses());
        let Some(status) = statuses.min_by_key(|status| status.majority != Some(true)) else {
            return forecast;
        };
        if reports.keys().all(|node| !survey.hosts[node].runs()) {
            return forecast;
        }
        let mut with_results = status.clone();
        let mut failing = BTreeSet::new();
        for node in status.nodes.iter().filter(|node| node.up && !config.only_votes(node.address)) {
            let Some(report) = reports.get(&node.address) else { continue };
            for Tried { name, up, failure } in report.results() {
                let is_for_holder = config.checks.iter().all(|check| check.name != name);
                if is_for_holder {
                    forecast.add_holder_check(
                        config,
                        (status, &survey.hosts[&node.address]),
                        node.address,
                        Tried { name, up, failure },
                    );
                    continue;
                }
                set_result(&mut with_results, node.number, &name, up.or(Some(true)));
                match up {
                    None => forecast.untried.entry(name).or_default().push(node.address),
                    Some(false) => drop(failing.insert(name)),
                    Some(true) => {}
                }
            }
        }
        let now = holders(status);
        let then = planned_holders(config, &with_results);
        let lost_anyway = lost(status, &now, &planned_holders(config, status));
        let lost_now = lost(status, &now, &then);
        forecast.lost = lost_now.intersection(&lost_anyway).next().copied();
        if let Some(address) = lost_now.difference(&lost_anyway).next() {
            forecast.lost_to_checks = Some((*address, failing));
        }
        forecast.add_stopping_units(config, status, &then);
        let waits = planned_waits(config, &with_results, &then);
        let addresses: BTreeSet<_> = now.keys().chain(then.keys()).collect();
        let moves = addresses.into_iter().map(|address| Move {
            address: *address,
            from: now.get(address).copied(),
            to: then.get(address).copied(),
            waits_for_resume: waits.get(address) == Some(&PlannedWait::Resume),
        });
        forecast.moves = Some(moves.filter(|one| one.from != one.to).collect());
        forecast
    }

    /// Such a check says something only where its service runs.
    fn add_holder_check(
        &mut self,
        config: &Config,
        (status, host): (&Status, &HostState),
        node: IpAddr,
        check: Tried,
    ) {
        let now = holders(status);
        let addresses = || config.addresses.iter().filter(|one| one.holder_checks.contains(&check.name));
        let Some(held) = addresses().find(|one| now.get(&one.address) == Some(&Some(node))) else {
            if addresses().any(|one| now.get(&one.address).is_none_or(Option::is_none)) {
                self.untried.entry(check.name).or_default().push(node);
            }
            return;
        };
        // Otherwise the file may start the service, with any address of this host, and the reload judges the check.
        let active = active_config(host);
        let is_running = active.is_some_and(|active| {
            let units: BTreeMap<_, _> =
                active.addresses.iter().map(|old| (old.address, &old.units)).collect();
            let mut here = config.addresses.iter().filter(|one| now.get(&one.address) == Some(&Some(node)));
            active.hooks == config.hooks && here.all(|one| units.get(&one.address) == Some(&&one.units))
        });
        match check.up {
            Some(true) => {}
            Some(false) if is_running && status.unavailable().all(|one| one != held.address) => {
                self.lost_to_checks = Some((held.address, [check.name.clone()].into()));
                self.failing_holders.push((node, check));
            }
            _ => self.untried.entry(check.name).or_default().push(node),
        }
    }

    fn add_stopping_units(&mut self, config: &Config, status: &Status, then: &Holders) {
        let holder = |address: IpAddr| then.get(&address).copied().flatten();
        for (node, unit) in services::stopping_units(status, config, holder) {
            self.stopping.extend(status.node(node).map(|node| (node.address, unit)));
        }
        // Only a host itself knows of the units that its daemon does not control yet.
        for (node, units) in &self.running_units {
            let is_needed = |unit: &String| {
                config
                    .addresses
                    .iter()
                    .any(|one| one.units.contains(unit) && holder(one.address) == Some(*node))
            };
            self.stopping
                .extend(units.iter().filter(|unit| !is_needed(unit)).map(|unit| (*node, unit.clone())));
        }
    }
}

/// The addresses that are available now, and stay configured without a holder.
fn lost(status: &Status, now: &Holders, then: &Holders) -> BTreeSet<IpAddr> {
    let unavailable: BTreeSet<_> = status.unavailable().collect();
    let served = now.iter().filter(|(address, holder)| holder.is_some() && !unavailable.contains(*address));
    served.map(|(address, _)| *address).filter(|address| then.get(address) == Some(&None)).collect()
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use standin_cluster::{AddressStatus, NodeStatus};

    use super::super::files::Files;
    use super::*;

    const FILE: &str = "nodes = ['10.0.0.1', '10.0.0.2']\nkey-file = '/key'\n[[address]]\naddress = '192.0.2.10/24'\ninterface = 'eth0'\n";

    fn node(number: u8) -> IpAddr {
        [10, 0, 0, number].into()
    }

    /// The second node holds the address, and a new check has these results.
    fn forecast(results: [Option<bool>; 2]) -> Forecast {
        let files = |text: String| Files { main: text, ..Files::default() };
        let wanted = files(format!("{FILE}[[check]]\nname = 'web'\ncommand = 'true'"));
        let config = wanted.parse(Path::new("standin.toml")).unwrap().to_config();
        let mut status = Status {
            nodes: vec![NodeStatus::new(0, node(1)), NodeStatus::new(1, node(2))],
            ..Status::default()
        };
        status.nodes.iter_mut().for_each(|node| node.up = true);
        status.addresses.push(AddressStatus::new([192, 0, 2, 10].into()));
        status.addresses[0].node = Some(1);
        status.addresses[0].eligible = vec![0, 1];
        let host =
            HostState { status: Some(status), active: Some(files(FILE.into())), ..HostState::default() };
        let report = |up| Report {
            findings: Findings {
                checks: vec![Tried { failure: None, name: "web".into(), up }],
                ..Findings::default()
            },
            changed: changed_checks(&config, &host, &BTreeSet::new()),
        };
        let reports = [(node(1), report(results[0])), (node(2), report(results[1]))].into();
        let survey =
            Survey { local: node(1), hosts: [(node(1), host.clone()), (node(2), host.clone())].into() };
        Forecast::new(&config, &survey, &reports)
    }

    #[test]
    fn the_results_of_all_hosts_count_and_a_missing_one_is_named() {
        let target = |results| forecast(results).moves.unwrap().first().map(|one| one.to.flatten());
        assert_eq!(target([Some(false), Some(true)]), None);
        assert_eq!(target([Some(true), Some(false)]), Some(Some(node(1))));
        assert_eq!(forecast([Some(true), Some(false)]).lost_to_checks, None);
        assert_eq!(
            forecast([Some(false); 2]).lost_to_checks,
            Some(([192, 0, 2, 10].into(), ["web".into()].into()))
        );
        assert_eq!(forecast([Some(true), None]).untried, [("web".into(), vec![node(2)])].into());
    }
}
