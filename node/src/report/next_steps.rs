//! Chooses what the operator should do about the problems of nodes. Most warnings and risks name their own remedies.

use standin_cluster::{
    CheckStatus, NodeName, NodeStatus, PORT, PeerKey, Problem, Reader, Risk, Status, Warning,
};

use super::key::WrongKey;
use super::step::Step;
use super::{beacons, may_be_served_by_another, nodes, services};

/// A sentence for each step. Nodes that need the same step share it.
pub(crate) fn sentences(status: &Status, reader: Reader<'_>) -> Vec<String> {
    let sentence = |step: Step| format!("Next step: {}.", step.describe(reader));
    let mut all: Vec<_> =
        status.risks().iter().filter_map(|risk| for_risk(status, risk)).map(sentence).collect();

    for SharedStep { step, nodes } in shared_steps(status) {
        all.push(format!("Next step for {}: {}.", nodes::listed(&nodes), step.describe(reader)));
    }

    all.extend(services::holder_check_steps(status).map(sentence));
    all
}

/// A step, and the nodes that need it.
struct SharedStep {
    step: Step,
    nodes: Vec<NodeName>,
}

/// In the order of the first node that needs each.
fn shared_steps(status: &Status) -> Vec<SharedStep> {
    let mut all: Vec<SharedStep> = Vec::new();
    if status.config_file.is_none() {
        return all;
    }

    let mut add = |step: Step, node: NodeName| match all.iter_mut().find(|shared| shared.step == step) {
        Some(shared) if shared.nodes.contains(&node) => {}
        Some(shared) => shared.nodes.push(node),
        None => all.push(SharedStep { step, nodes: vec![node] }),
    };
    for node in &status.nodes {
        for step in node.problems.iter().filter_map(|problem| for_problem(status, node, problem)) {
            add(step, place_of_step(status, node).name());
        }
        for interface in node.interfaces.iter().filter(|interface| interface.problem.is_some()) {
            add(for_interface(&interface.name, Some(node)), node.name());
        }
    }
    all
}

/// The steps for one node's problems.
pub(crate) fn for_node(status: &Status, node: &NodeStatus) -> Vec<Step> {
    if status.config_file.is_none() {
        return Vec::new();
    }

    let steps = node.problems.iter().filter_map(|problem| for_problem(status, node, problem));
    if place_of_step(status, node).number == node.number {
        steps.collect()
    } else {
        steps.map(|step| Step::OnThisHost(Box::new(step))).collect()
    }
}

/// The step for a warning whose text has none.
#[expect(clippy::wildcard_enum_match_arm, reason = "the text of a warning includes its remedy")]
pub(crate) fn for_warning(status: &Status, warning: &Warning) -> Option<Step> {
    match warning {
        Warning::InterfaceUnreachable { node, interface, .. } => {
            Some(for_interface(interface, status.node(node.number)))
        }
        Warning::CheckDown { .. } => Some(Step::RepairCheck),
        Warning::Unavailable { addresses, .. } => {
            let mut addresses = addresses.iter().filter_map(|address| status.address(*address));
            addresses.any(|address| services::awaited_stop(address).is_none()).then_some(Step::RepairService)
        }
        _ => None,
    }
}

/// The step for a risk whose text has none.
pub(super) fn for_risk(status: &Status, risk: &Risk) -> Option<Step> {
    if let Risk::NoStandby { failing, .. } = risk {
        let first = failing.first().filter(|first| first.may_be_role)?;
        return Some(Step::DeclareRole { check: first.check.clone() });
    }
    if let Risk::RouterSilent { node, .. } = risk {
        return Some(Step::CheckRouter { node: *node });
    }
    if let Risk::FailedDrill { node, .. } = risk {
        return Some(Step::DrillAgain { node: nodes::short(status, node.number) });
    }

    let Risk::NoRoute { node, addresses, .. } = risk else { return None };
    let first = status.address(*addresses.first()?)?;
    let standby = first.eligible.iter().find(|other| **other != node.number);
    Some(Step::RestoreRoute { address: first.address, standby: standby.map(|to| nodes::short(status, *to)) })
}

/// The step for a node in CTDB mode that has no majority.
pub(crate) fn for_missing_majority(status: &Status) -> Option<Step> {
    (status.majority == Some(false) && status.config_file.is_none()).then_some(Step::StartMoreNodes)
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

fn for_interface(name: &str, node: Option<&NodeStatus>) -> Step {
    let mut interfaces = node.into_iter().flat_map(|node| &node.interfaces);
    if interfaces.any(|interface| interface.name == name && interface.has_lost_own_address()) {
        Step::RestoreOwnAddress { interface: name.into() }
    } else {
        Step::CheckInterface { interface: name.into() }
    }
}

fn for_problem(status: &Status, node: &NodeStatus, problem: &Problem) -> Option<Step> {
    if let Some(wrong_key) = WrongKey::of(status, node) {
        return Some(Step::ReplaceKey(wrong_key));
    }

    match problem {
        Problem::Lost => for_lost(status, node),
        Problem::CannotVote { port } => Some(Step::OpenPort { port: *port }),
        Problem::Unhealthy { .. } => Some(for_unhealthy(node)),
        Problem::Drained { seconds_left: None } => Some(Step::Undrain {
            node: nodes::short(status, node.number),
            is_switch_over: may_be_served_by_another(status),
        }),
        Problem::FewerAddresses => Some(Step::UpdateConfiguration),
        Problem::Starting => Some(Step::AwaitChecks),
        Problem::Drained { seconds_left: Some(_) }
        | Problem::NoAnswer
        | Problem::OtherNodeList
        | Problem::ObsoleteVersion
        | Problem::ShuttingDown
        | Problem::Stopped
        | Problem::Banned
        | Problem::NoMajority => None,
    }
}

fn for_lost(status: &Status, node: &NodeStatus) -> Option<Step> {
    let has_remedy = |warning: &Warning| {
        matches!(warning, Warning::NothingArrives { .. })
            || matches!(warning, Warning::Disconnected { nodes, .. } if nodes.iter().any(|end| end.number == node.number))
    };
    let port = status.configured_port.unwrap_or(PORT);
    let sends_beacons = status.beacons.iter().any(|link| link.reaches.contains(&node.number));

    if may_be_served_by_another(status) && !sends_beacons {
        Some(Step::StartAfterSwitchOver { port })
    } else if node.back_without_daemon {
        Some(Step::ExamineStart)
    } else if node.shut_down_unix_micros.is_some() {
        Some(Step::StartDaemon)
    } else if status.warnings.iter().any(has_remedy) {
        None
    } else if sends_beacons || beacons::serves_unheard(status, node) {
        Some(Step::CheckNodeNetwork { port })
    } else {
        Some(Step::CheckHost { port })
    }
}

fn for_unhealthy(node: &NodeStatus) -> Step {
    let down = node.interfaces.iter().filter(|interface| !interface.up);
    let interfaces: Vec<_> = down.map(|interface| interface.name.clone()).collect();

    if node.checks.iter().any(CheckStatus::makes_unhealthy) {
        Step::RepairCheck
    } else if interfaces.is_empty() {
        Step::AskNode
    } else {
        Step::CheckLinks { interfaces }
    }
}
