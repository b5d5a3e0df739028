//! In a calm cluster each address is on a node that passes its checks and has the highest score, and the status raises
//! exactly the alarms that the manual describes.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;

use standin_base::sorted::SortedMap;
use standin_base::time::Duration;
use standin_cluster::{Alarm, CheckConfig, Config, NodeName, Problem, Status, Warning};
use standin_sim_engine::check::Violation;
use standin_sim_engine::world::World;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::placement::is_claimed;
use crate::check::Verdict;
use crate::check::observe::host_set::HostSet;
use crate::check::observe::observer::Observer;
use crate::check::observe::timeline::before;
use crate::daemon::Simulated;
use crate::host;
use crate::options::{is_for_addresses, members_of_group};
use crate::provider::may_lack_answer;

/// For how long a role's check may pass on two nodes, beyond its next result.
const SWITCHOVER: Duration = Duration::from_secs(5);

/// What the sections of an address's group ask of a node.
pub(super) struct Demands<'a> {
    seen: &'a Observer,
    group: Vec<IpAddr>,
    /// The option `nodes` of each section that has it.
    limits: Vec<&'a [IpAddr]>,
    required: Vec<&'a CheckConfig>,
    priority: SortedMap<IpAddr, u8>,
    weights: SortedMap<&'a String, i16>,
    preempt: bool,
}

impl<'a> Demands<'a> {
    pub(super) fn of(seen: &'a Observer, file: &'a Config, address: IpAddr) -> Self {
        let group: Vec<_> = members_of_group(file, address).collect();
        let is_required = |check: &&CheckConfig| group.iter().any(|one| one.checks.contains(&check.name));
        Self {
            seen,
            group: group.iter().map(|one| one.address).collect(),
            limits: group.iter().map(|one| &one.nodes[..]).filter(|nodes| !nodes.is_empty()).collect(),
            required: file.checks.iter().filter(is_required).collect(),
            priority: group.iter().flat_map(|one| one.priority.clone()).collect(),
            weights: group
                .iter()
                .flat_map(|one| &one.weights)
                .map(|(name, weight)| (name, *weight))
                .collect(),
            preempt: group.iter().all(|one| one.preempt),
        }
    }

    fn includes(&self, host: HostId) -> bool {
        self.limits.iter().all(|nodes| nodes.contains(&self.seen.layout.address(host)))
    }

    fn is_up(&self, host: HostId, check: &str, from: Moment) -> Option<bool> {
        self.seen.hosts.get(host).eligibility.is_up(check, from)
    }

    /// Whether a host is among the nodes, and all required checks have surely been up there since `from`.
    pub(super) fn are_met(&self, host: HostId, from: Moment) -> bool {
        self.includes(host)
            && self.required.iter().all(|check| self.is_up(host, &check.name, from) == Some(true))
    }

    /// The same for those without `serve-last`.
    pub(super) fn permit(&self, host: HostId, from: Moment) -> bool {
        self.includes(host)
            && self
                .required
                .iter()
                .all(|check| check.serve_last || self.is_up(host, &check.name, from) == Some(true))
    }

    /// Whether all checks with a weight have surely been up on a host since `from`.
    pub(super) fn passes_weighted_checks(&self, host: HostId, from: Moment) -> bool {
        self.weights.keys().all(|check| self.is_up(host, check, from) == Some(true))
    }

    /// Whether the checks have surely added less to the priority of `host` since `from` than to that of `other`.
    fn weighs_less(&self, host: HostId, other: HostId, from: Moment) -> bool {
        self.weight(host, from).end() < self.weight(other, from).start()
    }

    pub(super) fn has_scores(&self) -> bool {
        !self.priority.is_empty() || !self.weights.is_empty()
    }

    /// Whether any other host may have had a score since `from` that takes the address from this one.
    pub(super) fn may_preempt(&self, holder: HostId, from: Moment) -> bool {
        let mut others = (0..self.seen.layout.hosts.len() as u32).map(HostId).filter(|host| *host != holder);
        self.preempt && others.any(|other| self.score(other, from).end() > self.score(holder, from).start())
    }

    /// Whether weighted checks may have been down on a pair's holder since `from`, so that its partner's score was higher.
    pub(super) fn may_be_outweighed(&self, holder: HostId, partner: HostId, from: Moment) -> bool {
        self.preempt
            && !self.passes_weighted_checks(holder, from)
            && self.score(partner, from).end() > self.score(holder, from).start()
    }

    /// The scores that a host may have had since `from`.
    fn score(&self, host: HostId, from: Moment) -> RangeInclusive<i32> {
        let priority = self.priority.get(&self.seen.layout.address(host)).map_or(100, |own| i32::from(*own));
        let weight = self.weight(host, from);
        (priority + weight.start()).clamp(1, 254)..=(priority + weight.end()).clamp(1, 254)
    }

    /// What the checks may have added to its priority.
    fn weight(&self, host: HostId, from: Moment) -> RangeInclusive<i32> {
        let [least, most] = [false, true].map(|in_doubt| {
            let added = self.weights.iter().map(|(check, weight)| {
                let is_up = self.is_up(host, check, from).unwrap_or(in_doubt);
                i32::from(if is_up { *weight.max(&0) } else { *weight.min(&0) })
            });
            added.sum::<i32>()
        });
        least..=most
    }
}

/// Judges the `holder` of an address in a cluster that has been calm since `from`.
pub(super) fn check_holder(
    seen: &Observer,
    world: &World<impl Simulated>,
    (nodes, file): (HostSet, &Config),
    (address, holder): (IpAddr, HostId),
    from: Moment,
) -> Verdict {
    let demands = Demands::of(seen, file, address);
    let may_wait = |host, from| is_claimed(file, &demands.group) && may_lack_answer(world, host, from);
    let able = |from| {
        nodes.filter(|host| {
            seen.is_eligible(host, from) && demands.are_met(host, from) && !may_wait(host, from)
        })
    };
    for check in
        demands.required.iter().filter(|check| demands.is_up(holder, &check.name, from) == Some(false))
    {
        if !check.serve_last || able(from).iter().next().is_some() {
            let what = format!("{holder} serves {address}, although its check {} is down there", check.name);
            return Err(Violation::liveness("required-check-is-up", what));
        }
    }
    // A node may have to wait after it has become eligible, but not after a weighted check has changed.
    let waited = before(from, file.return_home_after)
        .filter(|waited| seen.agreed(*waited).is_some() && seen.membership.was_settled(*waited));
    let Some(waited) = waited.filter(|_| demands.preempt && !seen.requests.was_moved(&demands.group)) else {
        return Ok(());
    };
    let own = *demands.score(holder, from).end();
    // After a failed drill, a host competes only if the checks are worse on all others that can serve.
    let competes = |host: HostId| {
        let is_worse = |other| seen.obstacle(other, from).is_some() || demands.weighs_less(other, host, from);
        !seen.drills.may_have_failed(host, &demands.group, waited) || nodes.without(host).iter().all(is_worse)
    };
    let scores =
        able(waited).filter(competes).iter().map(|host| (*demands.score(host, from).start(), host)).max();
    scores.filter(|(score, _)| *score > own).map_or(Ok(()), |(score, best)| {
        let what = format!("{holder} serves {address} with a score of {own}, although {best} has {score}");
        Err(Violation::liveness("highest-score-serves", what))
    })
}

/// Whether the file says that a check of addresses may be down on their standbys.
pub(super) fn may_be_down_on_standbys(check: &CheckConfig) -> bool {
    check.role || check.alarm == Alarm::Never || check.alarm_is_explicit && check.alarm == Alarm::AllDown
}

/// A declared role is a problem exactly while its check has passed on several nodes for longer than a switchover takes.
fn check_roles(
    seen: &Observer,
    (servers, file): (HostSet, &Config),
    (at, status): (HostId, &Status),
    from: Moment,
) -> Verdict {
    for check in file.checks.iter().filter(|check| check.role && is_for_addresses(file, &check.name)) {
        let runners = servers.filter(|host| file.checks_for(seen.layout.address(host)).contains(check));
        let passing = |from| {
            runners.filter(|host| seen.hosts.get(host).eligibility.is_up(&check.name, from) == Some(true))
        };
        let long_ago =
            before(from, check.every + check.timeout + SWITCHOVER).filter(|at| seen.calm(*at).is_some());
        let is_shown = status
            .warnings
            .iter()
            .any(|it| matches!(it, Warning::RoleConflict { check: name, .. } if *name == check.name));
        let claim = if is_shown && passing(from).len() < 2 {
            "reports a conflict, although it passes on one node at most"
        } else if !is_shown && long_ago.is_some_and(|at| passing(at).len() > 1) {
            "reports no conflict, although it has long passed on several nodes"
        } else {
            continue;
        };
        let what = format!("check {} marks a role, and the status on {at} {claim}", check.name);
        return Err(Violation::safety("alarm-follows-checks", what));
    }
    Ok(())
}

/// Compares the status of one node of a calm cluster with the checks that are surely up or down.
pub(super) fn check_alarms(
    seen: &Observer,
    world: &World<impl Simulated>,
    (nodes, file): (HostSet, &Config),
    from: Moment,
) -> Verdict {
    let servers = nodes.filter(|host| !file.witnesses.contains(&seen.layout.address(host)));
    let mut expected = BTreeSet::new();
    for check in file.checks.iter().filter(|check| is_for_addresses(file, &check.name)) {
        let runners = servers.filter(|host| file.checks_for(seen.layout.address(host)).contains(check));
        let results = runners.iter().map(|host| seen.hosts.get(host).eligibility.is_up(&check.name, from));
        let Some(results) = results.collect::<Option<Vec<_>>>() else { return Ok(()) };
        let is_alarming = results.contains(&false)
            && (check.alarm == Alarm::AnyDown || check.alarm == Alarm::AllDown && !results.contains(&true));
        expected.extend(is_alarming.then_some(&check.name));
    }
    let Some((at, status)) = nodes.iter().find_map(|at| Some((at, host::status(world, at)?))) else {
        return Ok(());
    };
    check_roles(seen, (servers, file), (at, &status), from)?;
    let is_down_on_holder = |check: &String, node: &NodeName| {
        file.checks
            .iter()
            .any(|it| it.name == *check && !it.role && !it.alarm_is_explicit && it.alarm == Alarm::AllDown)
            && status.served_by(node.number).next().is_some()
            && seen
                .layout
                .host_at(node.address)
                .is_some_and(|host| seen.hosts.get(host).eligibility.is_up(check, from) == Some(false))
    };
    let shown = status.warnings.iter().filter_map(|warning| {
        let (Warning::CheckDownEverywhere { check, .. } | Warning::CheckDown { check, .. }) = warning else {
            return None;
        };
        // Without `alarm` and `role`, it is also a problem that a check is down on the holder of its address.
        let is_optional =
            matches!(warning, Warning::CheckDown { node, .. } if is_down_on_holder(check, node));
        (!is_optional).then_some(check)
    });
    let shown: BTreeSet<_> = shown.collect();
    let is_blamed = |host: &HostId| {
        let node = status.nodes.iter().find(|node| node.address == seen.layout.address(*host));
        node.is_some_and(|node| {
            node.problems.iter().any(|problem| matches!(problem, Problem::Unhealthy { .. }))
        })
    };
    let what = match servers.iter().filter(|host| seen.is_eligible(*host, from)).find(is_blamed) {
        Some(host) => format!("the status on {at} shows {host} as unhealthy, although its own checks are up"),
        None if shown == expected => return Ok(()),
        None => format!("the status on {at} has alarms for the checks {shown:?}; expected {expected:?}"),
    };
    Err(Violation::safety("alarm-follows-checks", what))
}
