//! What the operator should do about the problems of nodes. Warnings and risks name their own remedies.

use std::collections::BTreeMap;

use standin_cluster::{CheckStatus, NodeStatus, PORT, PeerKey, Problem, Status, Warning};

use super::{beacons, key, may_be_served_by_another, nodes, routers, services};
use crate::config::words::joined;

pub(crate) const REPAIR_CHECK: &str =
    "repair the service that the check tests, or correct the check and reload";

/// A sentence for each step. Nodes that need the same step share it.
pub(crate) fn all(status: &Status) -> Vec<String> {
    let mut steps: BTreeMap<String, Vec<&NodeStatus>> = BTreeMap::new();
    for node in status.nodes.iter().filter(|_| status.config_file.is_some()) {
        for step in node.problems.iter().filter_map(|problem| step(status, node, problem)) {
            steps.entry(step).or_default().push(place_of_step(status, node));
        }
        for interface in node.interfaces.iter().filter(|one| one.problem.is_some()) {
            steps.entry(for_interface(&interface.name, Some(node))).or_default().push(node);
        }
    }
    let sentence = |(step, mut nodes): (String, Vec<&NodeStatus>)| {
        nodes.dedup_by_key(|node| node.number);
        let names = joined(nodes.iter().map(|node| node.name()), ", ");
        format!("Next step for node{} {names}: {step}.", if nodes.len() == 1 { "" } else { "s" })
    };
    let for_routers = status.typed_risks().into_iter().filter_map(|risk| routers::next_step(status, &risk));
    let for_routers = for_routers.map(|step| format!("Next step: {step}."));
    for_routers.chain(steps.into_iter().map(sentence)).chain(services::holder_check_advice(status)).collect()
}

/// The steps for one node's problems.
pub(crate) fn for_node(status: &Status, node: &NodeStatus) -> Vec<String> {
    if status.config_file.is_none() {
        return Vec::new();
    }
    let place = if place_of_step(status, node).number == node.number { "" } else { "for this host, " };
    let steps = node.problems.iter().filter_map(|problem| step(status, node, problem));
    steps.map(|step| format!("{place}{step}")).collect()
}

/// The step for a warning whose text has none.
#[expect(clippy::wildcard_enum_match_arm, reason = "the text of a warning includes its remedy")]
pub(crate) fn for_warning(status: &Status, warning: &Warning) -> Option<String> {
    match warning {
        Warning::InterfaceUnreachable { node, interface, .. } => {
            Some(for_interface(interface, status.node(node.number)))
        }
        Warning::CheckDown { .. } => Some(REPAIR_CHECK.into()),
        Warning::Unavailable { addresses, .. }
            if addresses
                .iter()
                .filter_map(|one| status.address(*one))
                .all(|one| services::awaited_stop(one).is_some()) =>
        {
            None
        }
        Warning::Unavailable { .. } => Some("repair the service there, or drain that node".into()),
        _ => None,
    }
}

/// The node to work on for a problem of `node`. If most nodes have another key, it is this host's that needs replacing.
fn place_of_step<'a>(status: &'a Status, node: &'a NodeStatus) -> &'a NodeStatus {
    let has_other_key = |node: &&NodeStatus| {
        status.key.as_ref().is_some_and(|key| key.peers.get(&node.address) == Some(&PeerKey::Other))
    };
    let is_odd_one =
        has_other_key(&node) && 2 * status.nodes.iter().filter(has_other_key).count() > status.nodes.len();
    if is_odd_one { status.node(status.this_node).unwrap_or(node) } else { node }
}

fn for_interface(name: &str, node: Option<&NodeStatus>) -> String {
    if node
        .is_some_and(|node| node.interfaces.iter().any(|one| one.name == name && one.has_lost_own_address()))
    {
        return format!(
            "restore the host's own address on {name}. With NetworkManager, run `nmcli connection up NAME`, and see \
             \"Network managers\" in docs/guides/network.md"
        );
    }
    format!("check the configuration of {name}, its switch port and its VLAN")
}

fn step(status: &Status, node: &NodeStatus, problem: &Problem) -> Option<String> {
    if let Some((_, remedy)) = key::cause_and_remedy(status, node) {
        return Some(remedy);
    }
    let port = status.configured_port.unwrap_or(PORT);
    Some(if *problem == Problem::Lost {
        for_lost(status, node, port)?
    } else if let Problem::CannotVote { port } = problem {
        format!("open port {port} for UDP and TCP in the firewall there")
    } else if matches!(problem, Problem::Unhealthy { .. }) {
        for_unhealthy(node)
    } else if *problem == (Problem::Drained { seconds_left: None }) {
        let when = if may_be_served_by_another(status) {
            "once no other program serves the addresses"
        } else {
            "after the maintenance"
        };
        format!("{when}, run `standin undrain {}`", nodes::short(status, node.number))
    } else if *problem == Problem::FewerAddresses {
        "run `standin apply` on a host that has the current standin.toml, or copy that and run `standin reload` there".into()
    } else if *problem == Problem::Starting {
        "wait for the first results of the checks".into()
    } else {
        return None;
    })
}

fn for_lost(status: &Status, node: &NodeStatus, port: u16) -> Option<String> {
    let has_remedy = |warning: &Warning| {
        matches!(warning, Warning::NothingArrives { .. })
            || matches!(warning, Warning::Disconnected { nodes, .. } if nodes.iter().any(|one| one.number == node.number))
    };
    let sends_beacons = status.beacons.iter().any(|link| link.reaches.contains(&node.number));
    Some(if may_be_served_by_another(status) && !sends_beacons {
        format!(
            "once no other program serves the addresses there, start its daemon, and check that the network passes port {port}"
        )
    } else if node.shut_down_unix_micros.is_some() {
        "run `systemctl start standin` there".into()
    } else if status.warnings.iter().any(has_remedy) {
        return None;
    } else if sends_beacons || beacons::serves_unheard(status, node) {
        format!(
            "beacons show that the daemon runs, so check the network between the nodes' own addresses, \
             and that port {port} is open for UDP and TCP"
        )
    } else {
        format!("check that the host is on, that its daemon runs, and that the network passes port {port}")
    })
}

fn for_unhealthy(node: &NodeStatus) -> String {
    let down = joined(node.interfaces.iter().filter(|one| !one.up).map(|one| &one.name), ", ");
    if node.checks.iter().any(CheckStatus::makes_unhealthy) {
        REPAIR_CHECK.into()
    } else if down.is_empty() {
        "run `standin status` there for the cause".into()
    } else {
        format!("check that {down} exists and is up, then its cable and switch port")
    }
}
