//! The page's table of addresses. Addresses with the same state and history share a row.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_cluster::{AddressStatus, NodeStatus, Problem, RouterState, ServiceState, Status};

use super::past::Past;
use super::timeline::Present;
use super::viewer;
use crate::config::words::joined;
use crate::report::{Tone, nodes};

/// The browser shows so many rows. With more, addresses that differ only in their description share a row too.
pub(super) const SHOWN: usize = 50;

/// By node, the addresses that have failed a drill there, with their groups.
type FailedDrills = BTreeMap<u32, BTreeSet<IpAddr>>;

pub(super) struct Row {
    pub(super) addresses: Vec<IpAddr>,
    pub(super) state: State,
}

/// What a row says, apart from its history. The worst sorts first.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct State {
    pub(super) tone: Tone,
    pub(super) present: Present,
    /// What is wrong on the holder, or why there is none.
    pub(super) problem: Option<String>,
    /// The nodes that could take over now.
    pub(super) standbys: Vec<u32>,
    /// Why each other node cannot.
    pub(super) obstacles: Vec<(u32, String)>,
    /// Its group, and what it requires.
    pub(super) description: String,
}

/// The worst first, and otherwise in the order of their addresses.
pub(super) fn rows(status: &Status, past: &Past) -> Vec<Row> {
    let groups = eligible_for_groups(status);
    let drills: FailedDrills =
        status.nodes.iter().map(|node| (node.number, status.addresses_with_failed_drill(node))).collect();
    let mut states: Vec<_> =
        status.addresses.iter().map(|one| (one.address, state(status, one, &groups, &drills))).collect();
    let merge = |states: &[(IpAddr, State)]| {
        let mut rows = BTreeMap::<_, Vec<usize>>::new();
        for (at, (address, state)) in states.iter().enumerate() {
            rows.entry((past.story_of(*address), state)).or_default().push(at);
        }
        Vec::from_iter(rows.into_values())
    };
    let mut merged = merge(&states);
    if merged.len() > SHOWN {
        states.iter_mut().for_each(|(_, state)| state.description.clear());
        merged = merge(&states);
    }
    let row = |members: Vec<usize>| {
        let state = states[members[0]].1.clone();
        Row { addresses: members.into_iter().map(|at| states[at].0).collect(), state }
    };
    let mut rows: Vec<_> = merged.into_iter().map(row).collect();
    rows.sort_by_key(|row| (row.state.tone, row.addresses[0]));
    rows
}

/// The nodes that could serve all addresses of each group. An address that no node offers does not hold the others back.
fn eligible_for_groups(status: &Status) -> BTreeMap<&String, Vec<u32>> {
    let mut groups = BTreeMap::new();
    for one in status.addresses.iter().filter(|one| !one.eligible.is_empty()) {
        if let Some(group) = &one.group {
            groups
                .entry(group)
                .or_insert_with(|| one.eligible.clone())
                .retain(|node| one.eligible.contains(node));
        }
    }
    groups
}

pub(super) fn present(status: &Status, address: &AddressStatus) -> Present {
    let holder = address.node.and_then(|node| status.node(node));
    match (holder, &address.service_outage) {
        (Some(holder), None) => Present::Served(holder.address),
        (Some(holder), Some(outage)) => Present::Unavailable(holder.address, outage.seconds),
        (None, _) if status.knows_holders() => Present::Unserved,
        (None, _) => Present::Unknown,
    }
}

fn state(
    status: &Status,
    one: &AddressStatus,
    groups: &BTreeMap<&String, Vec<u32>>,
    drills: &FailedDrills,
) -> State {
    let present = present(status, one);
    let of_group = one.group.as_ref().and_then(|group| groups.get(group));
    let (mut standbys, mut obstacles) = (Vec::new(), Vec::new());
    for node in status.nodes.iter().filter(|node| !node.witness && Some(node.number) != one.assigned_to()) {
        if !one.eligible.contains(&node.number) {
            obstacles.push((node.number, obstacle(status, one, node, drills)));
        } else if of_group.is_some_and(|nodes| !nodes.contains(&node.number)) {
            obstacles.push((node.number, "cannot serve the whole group".into()));
        } else {
            standbys.push(node.number);
        }
    }
    let problem = problem(status, one);
    let lacks_standby =
        standbys.is_empty() && !one.follows_role && obstacles.iter().any(|(node, _)| one.permits(*node));
    let is_starting = one.service_outage.is_some() && !one.lacks_service();
    let tone = match present {
        Present::Unavailable(..) if is_starting => Tone::Planned,
        Present::Unavailable(..) | Present::Unserved => Tone::Bad,
        Present::Served(_) if problem.is_none() && !lacks_standby => Tone::Good,
        Present::Served(_) | Present::Unknown => Tone::Warning,
    };
    State { tone, present, problem, standbys, obstacles, description: description(one) }
}

fn problem(status: &Status, one: &AddressStatus) -> Option<String> {
    let router = one.router.map(|router| router.state);
    if let Some(outage) = &one.service_outage {
        Some(outage.why.to_string())
    } else if let Some(node) = one.assigned_to().filter(|_| one.node.is_none()) {
        Some(format!("{} is claiming it", name(status, node)))
    } else if router == Some(RouterState::NoRoute) {
        Some("no route to other networks".into())
    } else {
        (router == Some(RouterState::RouterSilent)).then(|| "its router does not answer".into())
    }
}

/// Why a node that is not eligible cannot take an address over, in a few words. The findings have the whole sentence.
fn obstacle(status: &Status, one: &AddressStatus, node: &NodeStatus, drills: &FailedDrills) -> String {
    let down = node
        .checks
        .iter()
        .find(|it| it.up == Some(false) && (!it.for_addresses || one.checks.contains(&it.name)));
    let failed = one.services.iter().find(|it| it.node == node.number && it.state != ServiceState::Up);
    let link = node.interfaces.iter().find(|it| !it.up || it.problem.is_some());
    let is_unhealthy = |problem: &Problem| matches!(problem, Problem::Unhealthy { .. });
    let cause = if !one.permits(node.number) {
        Some("not among its `nodes`".into())
    } else if !node.problems.iter().all(is_unhealthy) {
        Some(nodes::brief_state(status, node, viewer()))
    } else if let Some(check) = down {
        Some(format!("{} is down", check.name))
    } else if let Some(service) = failed {
        Some(service.to_string())
    } else {
        link.map(|link| match &link.problem {
            Some(problem) => format!("{} {problem}", link.name),
            None => format!("{} has no link", link.name),
        })
    };
    let has_failed_drill = drills.get(&node.number).is_some_and(|failed| failed.contains(&one.address));
    let cause = cause.or_else(|| has_failed_drill.then(|| "it has failed a drill".into()));

    match (cause, one.last_resort.contains(&node.number)) {
        (Some(cause), true) => format!("only as a last resort, {cause}"),
        (None, true) => "only as a last resort".into(),
        (Some(cause), false) => cause,
        (None, false) => "does not offer to serve it".into(),
    }
}

fn description(one: &AddressStatus) -> String {
    let own = one.services.iter().filter(|it| Some(it.node) == one.node).map(|it| &it.name);
    let required = joined(one.checks.iter().chain(own), ", ");
    let parts = [
        one.group.clone(),
        (!required.is_empty()).then(|| format!("requires {required}")),
        one.follows_role.then(|| "follows a role".into()),
        one.moved_by_hand.then(|| "moved manually".into()),
    ];
    joined(parts.into_iter().flatten(), " · ")
}

/// A node's name, or else its address.
pub(super) fn name(status: &Status, number: u32) -> String {
    let name = |node: &NodeStatus| node.host_name.map_or_else(|| node.address.to_string(), String::from);
    status.node(number).map_or_else(|| number.to_string(), name)
}
