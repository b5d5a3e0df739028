//! The page's table of addresses. Addresses with the same state and history share a row.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use standin_cluster::{AddressStatus, NodeStatus, Problem, RouterState, ServiceState, Status};

use super::past::Past;
use super::search::Found;
use super::timeline::Present;
use super::viewer;
use crate::config::words::joined;
use crate::report::{Tone, nodes};

/// A page has so many rows. With more, addresses that differ only in their description share a row too.
pub(super) const SHOWN: usize = 50;

/// By node, the addresses that have failed a drill there, with their groups.
type FailedDrills = BTreeMap<u32, BTreeSet<IpAddr>>;

/// All addresses of one copy of the status. Each search makes its own rows of them.
#[derive(Debug)]
pub(super) struct Table {
    /// In the order of their addresses.
    members: Vec<Member>,
    /// The different states.
    states: Vec<State>,
}

#[derive(Debug)]
struct Member {
    address: IpAddr,
    /// See [`Past::story_of`].
    story: Option<usize>,
    /// An index into the table's states.
    state: usize,
    group: Option<String>,
    description: String,
}

pub(super) struct Row<'a> {
    /// Never empty.
    members: Vec<&'a Member>,
    pub(super) state: &'a State,
}

/// What a row says, apart from its history and its description.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct State {
    pub(super) tone: Tone,
    pub(super) present: Present,
    /// What is wrong on the holder, or why there is none.
    pub(super) problem: Option<String>,
    /// The nodes that could take over now.
    pub(super) standbys: Vec<u32>,
    /// Why each other node cannot.
    pub(super) obstacles: Vec<(u32, String)>,
}

impl Table {
    pub(super) fn new(status: &Status, past: &Past) -> Self {
        let groups = eligible_for_groups(status);
        let drills: FailedDrills =
            status.nodes.iter().map(|node| (node.number, status.addresses_with_failed_drill(node))).collect();

        let mut table = Self { members: Vec::new(), states: Vec::new() };
        let mut indices = BTreeMap::new();
        for known in &status.addresses {
            let index = indices.entry(state(status, known, &groups, &drills)).or_insert_with_key(|state| {
                table.states.push(state.clone());
                table.states.len() - 1
            });
            table.members.push(Member {
                address: known.address,
                story: past.story_of(known.address),
                state: *index,
                group: known.group.clone(),
                description: description(known),
            });
        }
        table
    }

    /// The rows of the found addresses, or else of those that the found nodes hold, or of all without a search. The worst
    /// comes first, and the others are in the order of their addresses.
    pub(super) fn rows(&self, found: Option<&Found>) -> Vec<Row<'_>> {
        let mut alike = BTreeMap::<_, Vec<&Member>>::new();
        for member in self.members.iter().filter(|member| found.is_none_or(|found| self.is_in(member, found)))
        {
            alike.entry((member.story, member.state)).or_default().push(member);
        }

        let merged = Vec::from_iter(alike.into_values());
        let row_members = split_by_description(&merged).unwrap_or(merged);
        let mut rows: Vec<Row<'_>> = row_members
            .into_iter()
            .map(|members| Row { state: &self.states[members[0].state], members })
            .collect();
        rows.sort_by_key(|row| (row.state.tone, row.members[0].address));
        rows
    }

    fn is_in(&self, member: &Member, found: &Found) -> bool {
        let holder = self.states[member.state].present.holder();
        holder.is_some_and(|holder| found.means_addresses_of(holder))
            || found.addresses.contains(&member.address)
    }
}

/// None if that would make more rows than a page has.
fn split_by_description<'a>(rows: &[Vec<&'a Member>]) -> Option<Vec<Vec<&'a Member>>> {
    let mut split = BTreeMap::<_, Vec<&Member>>::new();
    for (row, members) in rows.iter().enumerate() {
        for member in members {
            split.entry((row, &member.description)).or_default().push(*member);
            if split.len() > SHOWN {
                return None;
            }
        }
    }
    Some(split.into_values().collect())
}

impl Row<'_> {
    pub(super) fn addresses(&self) -> impl ExactSizeIterator<Item = IpAddr> {
        self.members.iter().map(|member| member.address)
    }

    /// That of its addresses. If they differ in it, the number of their groups, or nothing.
    pub(super) fn description(&self) -> String {
        let first = &self.members[0].description;
        if self.members.iter().all(|member| member.description == *first) {
            return first.clone();
        }

        let groups: Option<BTreeSet<&String>> =
            self.members.iter().map(|member| member.group.as_ref()).collect();
        match groups.map_or(0, |groups| groups.len()) {
            0 | 1 => String::new(),
            count => format!("in {count} groups"),
        }
    }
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
    // The page may show only the first few, so those that the configuration intends come last.
    obstacles.sort_by_key(|(node, _)| !one.permits(*node));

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
    State { tone, present, problem, standbys, obstacles }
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

/// Its group, and what it requires.
pub(super) fn description(one: &AddressStatus) -> String {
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
