//! A dry run of the leader's placement, for `standin plan`.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::IpAddr;

use standin_leases::Member;
use standin_leases::addresses::placement::manual_moves;
use standin_leases::message::{Lists, Report};
use standin_leases::ranks::Rank;

use super::failed_drills::rank_last;
use super::new_addresses::place_around_others;
use super::rules::{Candidates, Rules, placed_on};
use super::shared_failures::SharedFailures;
use crate::api::config::Config;
use crate::api::status::{AddressStatus, CheckStatus, NodeStatus, Problem, Status, Warning};
use crate::health::criteria::Criteria;

/// The node that would serve each address of `config` if all nodes of a cluster in this state switched to it at once.
///
/// Nodes are named by their addresses. A node that is not running yet gets none, and a healthy node is assumed to have
/// an interface for an address that is new to it. A new check is assumed to be up.
#[must_use]
pub fn plan(config: &Config, status: &Status) -> BTreeMap<IpAddr, Option<IpAddr>> {
    let running = |address: &IpAddr| status.nodes.iter().find(|node| node.address == *address && node.up);
    let criteria = Criteria::of(config);
    // The nodes' numbers break ties, and need not follow the order of the file.
    let nodes = config.nodes.iter().filter_map(running);
    let mut reports: Vec<_> =
        nodes.clone().map(|node| (Member(node.number), report(config, &criteria, status, node))).collect();
    rank_last(&mut reports, |Member(number)| {
        let drills = status.node(number).into_iter().flat_map(|node| &node.failed_drills);
        config.with_groups(drills.map(|drill| drill.address))
    });
    let rules = Rules {
        preferences: &config.preferences(),
        criteria: &criteria,
        manual: &manual_moves(&reports),
        shared: &SharedFailures::default(),
        nodes: nodes.map(|node| (Member(node.number), node.address)).collect(),
        failback: config.return_home,
    };
    let addresses = config.addresses.iter().map(|one| one.address);
    let new = addresses.filter(|address| status.address(*address).is_none()).collect();
    let mut candidates = Candidates::without_delay(reports);
    let first = place_around_others(&new, &candidates, &rules);
    // Afterwards the new addresses count like any other.
    for (member, report) in &mut candidates.ready {
        if let Some(lists) = report.lists.as_mut().map(Arc::make_mut) {
            lists.holds = placed_on(&first, *member);
        }
    }
    let placed = rules.place(&rules.rank(&candidates));
    let holder = |address| rules.nodes.get(placed.get(&address)?).copied();
    config.addresses.iter().map(|one| (one.address, holder(one.address))).collect()
}

/// Why a move of a [`plan`] would not happen at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlannedWait {
    /// The cluster is paused.
    Resume,
    /// Its target must be eligible for so many seconds more; none if only the leader can tell whether it must.
    ReturnHomeAfter(Option<u32>),
    /// A check has failed on its target together with its holder, and counts as down for up to so many seconds more.
    SharedFailure(u32),
}

/// The moves of a `plan` that would wait, or might.
#[must_use]
pub fn planned_waits(
    config: &Config,
    status: &Status,
    plan: &BTreeMap<IpAddr, Option<IpAddr>>,
) -> BTreeMap<IpAddr, PlannedWait> {
    let is_paused = status.warnings.iter().any(|warning| matches!(warning, Warning::Paused { .. }));
    let criteria = Criteria::of(config);
    let mut holders: BTreeMap<&String, BTreeSet<u32>> = BTreeMap::new();
    for one in &config.addresses {
        one.group
            .iter()
            .for_each(|group| holders.entry(group).or_default().extend(status.holder(one.address)));
    }
    let delay = |address: IpAddr, target: IpAddr| {
        let node = status.nodes.iter().find(|node| node.address == target)?.number;
        let known = status.recent_offers.iter().find(|it| it.delays(address, node));
        let seconds = match status.address(address)?.eligible.contains(&node) {
            true => known.map(|it| it.seconds_left),
            false => u32::try_from(config.return_home_after.as_secs().max(1)).ok(),
        };
        // A leader that has been away waits for longer than this node would.
        let may_wait = seconds.is_some() || status.leader != Some(status.this_node);
        may_wait.then_some(PlannedWait::ReturnHomeAfter(seconds))
    };
    let mut waits = BTreeMap::new();
    for node in status.nodes.iter().filter(|node| config.nodes.contains(&node.address)) {
        let report = report(config, &criteria, status, node);
        for one in
            config.addresses_for(node.address).filter(|one| report.lists().holds.contains(&one.address))
        {
            let Some(&target) = plan.get(&one.address).filter(|target| **target != Some(node.address)) else {
                continue;
            };
            let joins_group = one.group.as_ref().is_some_and(|group| holders[group].len() > 1);
            let is_failback = report.lists().offers.contains(&one.address) && config.return_home_after.0 > 0;
            if is_paused && !joins_group {
                waits.insert(one.address, PlannedWait::Resume);
            } else if is_failback && let Some(wait) = target.and_then(|target| delay(one.address, target)) {
                waits.insert(one.address, wait);
            }
        }
    }
    for shared in &status.shared_failures {
        let target = status.node(shared.node).map(|node| node.address);
        for address in shared.addresses.iter().filter(|address| plan.get(*address) == Some(&target)) {
            waits.entry(*address).or_insert(PlannedWait::SharedFailure(shared.seconds_left));
        }
    }
    waits
}

/// What a node would report to the leader under `config`.
fn report(config: &Config, criteria: &Criteria, status: &Status, node: &NodeStatus) -> Report {
    let lacks_addresses = node.witness || node.problems.contains(&Problem::FewerAddresses);
    // The file may turn a check of the host into one of addresses, or the reverse.
    let is_down = |name: &str| node.checks.iter().any(|check| check.name == name && check.up == Some(false));
    let of_host = config.checks.iter().filter(|check| !criteria.names(&check.name) && is_down(&check.name));
    let limits = of_host.map(|check| if check.serve_last { Rank::LastResort } else { Rank::None });
    let limit = limits.min().unwrap_or(Rank::Full);
    let recovers = limit == Rank::Full && node.checks.iter().any(CheckStatus::makes_unhealthy);
    let is_eligible = node.problems.iter().all(|problem| {
        *problem == Problem::FewerAddresses || recovers && matches!(problem, Problem::Unhealthy { .. })
    });
    let serves_last = status.addresses.iter().any(|one| one.last_resort.contains(&node.number));
    // That unit may be why the node is not eligible now.
    let loses_unit = |one: &AddressStatus| {
        let is_named = |unit| config.addresses.iter().any(|it| it.units.contains(unit));
        one.services.iter().any(|service| !service.is_check && !is_named(&service.name))
    };
    let [mut holds, mut wants] = [const { Vec::new() }; 2];
    let mut ranks = Vec::new();
    for address in config.addresses_for(node.address).map(|one| one.address) {
        let known = status.address(address);
        if let Some(held) = known.filter(|one| one.assigned_to() == Some(node.number)) {
            holds.push(address);
            wants.extend(held.moved_by_hand.then_some(address));
        }
        let rank = match known {
            _ if recovers && is_eligible => Rank::Full,
            Some(one) if one.standby.contains(&node.number) => Rank::Full,
            Some(one) if one.eligible.contains(&node.number) => Rank::Full,
            Some(one) if one.last_resort.contains(&node.number) => Rank::LastResort,
            Some(one) if !lacks_addresses && one.permits(node.number) && !loses_unit(one) => Rank::None,
            _ if is_eligible => Rank::Full,
            _ if serves_last => Rank::LastResort,
            _ => Rank::None,
        };
        ranks.push((address, rank.min(limit)));
    }
    let [holds, wants] = [holds, wants].map(|list| list.into_iter().collect());
    let checks = criteria.results(|name| Some(!is_down(name)));
    let mut lists = Lists { holds, wants, checks, ..Lists::from_ranks(ranks.into_iter()) };
    criteria.restrict(&mut lists, |_| true);

    // A node that is eligible despite a failed drill has the address, or is the best host that is left.
    let failed = node.failed_drills.iter().map(|drill| drill.address);
    let is_offered = |address: &IpAddr| {
        status.address(*address).is_some_and(|entry| entry.eligible.contains(&node.number))
    };
    let withheld = config.with_groups(failed.filter(|address| !is_offered(address)));
    lists.lower(Rank::LastResort, |lists, address| {
        withheld.contains(&address) && !lists.holds.contains(&address)
    });

    Report { leased: true, lists: Some(Arc::new(lists)), ..Report::default() }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;
    use crate::api::config::{AddressConfig, CheckConfig, Probe};
    use crate::api::failed_drills::{DrillStage, FailedDrill};
    use crate::api::held_back::{HeldBack, SharedFailure};
    use crate::api::service_types::{ServiceState, ServiceStatus};

    fn node(number: u8) -> IpAddr {
        [10, 0, 0, number].into()
    }

    fn floating(number: u8) -> IpAddr {
        [192, 0, 2, number].into()
    }

    /// Three healthy nodes, each with the floating address of its number.
    fn cluster() -> (Config, Status) {
        let (mut config, mut status) = (Config::default(), Status::default());
        for number in 0..3 {
            config.nodes.push(node(number));
            config.addresses.push(AddressConfig::new(floating(number), 24, Vec::new()));
            status.nodes.push(NodeStatus { up: true, ..NodeStatus::new(number.into(), node(number)) });
            let (node, eligible) = (Some(number.into()), vec![0, 1, 2]);
            status.addresses.push(AddressStatus { node, eligible, ..AddressStatus::new(floating(number)) });
        }
        (config, status)
    }

    #[test]
    fn an_address_fails_back_only_with_return_home_and_unless_it_was_moved_by_hand() {
        let (mut config, mut status) = cluster();
        config.nodes.reverse();
        config.addresses[0].prefer = vec![node(1)];
        assert!(plan(&config, &status).into_values().eq([0, 1, 2].map(|number| Some(node(number)))));
        config.return_home = true;
        assert_eq!(plan(&config, &status)[&floating(0)], Some(node(1)));
        status.addresses[0].moved_by_hand = true;
        assert_eq!(plan(&config, &status)[&floating(0)], Some(node(0)));
    }

    #[test]
    fn a_move_waits_for_a_resume_or_for_the_failback_delay_unless_it_must_happen() {
        let (mut config, mut status) = cluster();
        (config.return_home, config.return_home_after) = (true, standin_base::time::Duration::from_secs(40));
        config.addresses[0].prefer = vec![node(1)];
        let wait = |config: &Config, status: &Status| {
            planned_waits(config, status, &plan(config, status)).get(&floating(0)).copied()
        };
        assert_eq!(wait(&config, &status), Some(PlannedWait::ReturnHomeAfter(None)));
        status.leader = Some(status.this_node);
        assert_eq!(wait(&config, &status), None);
        let other = HeldBack { node: 1, addresses: vec![floating(2)], checks: None, seconds_left: 9 };
        status.recent_offers.push(other);
        assert_eq!(wait(&config, &status), None);
        status.recent_offers[0].addresses.clear();
        assert_eq!(wait(&config, &status), Some(PlannedWait::ReturnHomeAfter(Some(9))));
        status.warnings.push(Warning::Paused { by: None, seconds_since: 1, seconds_left: None });
        assert_eq!(wait(&config, &status), Some(PlannedWait::Resume));
        config.addresses[0].nodes = vec![node(1), node(2)];
        assert_eq!(wait(&config, &status), None);
    }

    #[test]
    fn a_move_to_a_node_with_the_same_failure_waits() {
        let (config, mut status) = cluster();
        (status.addresses[0].eligible, status.addresses[0].last_resort) = (vec![1], vec![0]);
        let waits = |status: &Status| planned_waits(&config, status, &plan(&config, status));
        assert_eq!(waits(&status), BTreeMap::new());
        let (check, addresses) = ("db".into(), vec![floating(0)]);
        status.shared_failures.push(SharedFailure { check, node: 1, holder: 0, addresses, seconds_left: 2 });
        assert_eq!(waits(&status), [(floating(0), PlannedWait::SharedFailure(2))].into());
    }

    #[test]
    fn a_check_of_the_host_that_an_address_names_counts_only_for_that() {
        let (mut config, mut status) = cluster();
        config.checks.push(CheckConfig::new("primary".into(), Probe::Process("postgres".into())));
        for node in &mut status.nodes {
            let up = node.number == 2;
            node.checks.push(CheckStatus { name: "primary".into(), up: Some(up), ..CheckStatus::default() });
            node.problems.extend((!up).then_some(Problem::Unhealthy { reason: None }));
        }
        status.addresses.iter_mut().for_each(|one| (one.node, one.eligible) = (Some(2), vec![2]));
        config.addresses[0].checks.push("primary".into());
        config.addresses[1].priority.insert(node(1), 101);
        assert!(plan(&config, &status).into_values().eq([2, 1, 2].map(|number| Some(node(number)))));
    }

    #[test]
    fn an_address_stays_if_the_unit_that_fails_everywhere_is_removed() {
        let (mut config, mut status) = cluster();
        let name = "web.service".into();
        let unit =
            ServiceStatus { node: 0, name, is_check: false, state: ServiceState::Failed, problem: None };
        status.addresses[0].eligible.clear();
        status.addresses[0].services.push(unit);
        assert_eq!(plan(&config, &status)[&floating(0)], Some(node(0)));
        config.addresses[0].units.push("web.service".into());
        assert_eq!(plan(&config, &status)[&floating(0)], None);
    }

    #[test]
    fn witnesses_and_nodes_that_are_not_running_get_nothing() {
        let (mut config, status) = cluster();
        (config.nodes[0], config.witnesses) = (node(9), vec![node(1)]);
        config.addresses.push(AddressConfig::new(floating(3), 24, Vec::new()));
        assert!(plan(&config, &status).into_values().eq([Some(node(2)); 4]));
    }

    #[test]
    fn a_node_that_serves_last_gets_addresses_only_if_no_other_can() {
        let (mut config, mut status) = cluster();
        status.nodes[0].problems.push(Problem::Unhealthy { reason: None });
        for one in &mut status.addresses {
            (one.eligible, one.last_resort) = (vec![1, 2], vec![0]);
        }
        config.addresses.push(AddressConfig::new(floating(3), 24, Vec::new()));
        assert!(plan(&config, &status).into_values().all(|to| to.is_some_and(|to| to != node(0))));
        config.witnesses = vec![node(1), node(2)];
        assert!(plan(&config, &status).into_values().eq([Some(node(0)); 4]));
    }

    /// Address 0 prefers node 1, on which it has failed a drill.
    fn cluster_after_a_failed_drill() -> (Config, Status) {
        let (mut config, mut status) = cluster();
        config.return_home = true;
        config.addresses[0].prefer = vec![node(1), node(0)];

        let problem = standin_base::failure::Failure::default();
        let drill = FailedDrill { address: floating(0), unix_micros: 0, stage: DrillStage::Test, problem };
        status.nodes[1].failed_drills.push(drill.status(0));
        status.addresses[0].eligible = vec![0, 2];
        status.addresses[0].last_resort = vec![1];
        (config, status)
    }

    #[test]
    fn a_node_with_a_failed_drill_gets_the_address_only_if_no_other_can() {
        let (mut config, status) = cluster_after_a_failed_drill();
        assert_eq!(plan(&config, &status)[&floating(0)], Some(node(0)));

        config.addresses[0].nodes = vec![node(1)];
        assert_eq!(plan(&config, &status)[&floating(0)], Some(node(1)));
    }

    #[test]
    fn a_failed_drill_counts_for_an_address_that_joins_its_group() {
        let (mut config, status) = cluster_after_a_failed_drill();
        config.addresses.push(AddressConfig::new(floating(3), 24, Vec::new()));
        for index in [0, 3] {
            config.addresses[index].group = Some("web".into());
        }

        let criteria = Criteria::of(&config);
        let report = report(&config, &criteria, &status, &status.nodes[1]);

        assert_eq!(report.lists().rank(floating(3)), Rank::LastResort);
    }

    #[test]
    fn a_failure_on_all_nodes_causes_no_failback_to_one_with_a_failed_drill() {
        let (config, mut status) = cluster_after_a_failed_drill();
        status.addresses[0].eligible.clear();
        status.addresses[0].last_resort = vec![0, 1, 2];

        assert_eq!(plan(&config, &status)[&floating(0)], Some(node(0)));
    }
}
