//! The fields of `standin status --json`. `/status.json` has some of them.

use serde_json::{Value, json};
use standin_cluster::{AddressStatus, NodeStatus, Problem, Risk, Status, Warning};

use super::nodes::address_checks;
use super::{OnDisk, forced_quorum, is_paused, key, next_steps, nodes, notes, times, troubles};

/// All but each address's `last_move`, which may have to be read from the stored history.
pub(crate) fn status(status: &Status, on_disk: &OnDisk, advice: &[String]) -> Value {
    let mut object = json!({
        "well": status.is_healthy(),
        "this_node": status.this_node,
        "majority": status.majority,
        "nodes": Value::from_iter(status.nodes.iter().map(|node| node_json(status, node))),
        "addresses": Value::from_iter(status.addresses.iter().map(|one| address_json(status, one))),
        "unserved": Vec::from_iter(status.unserved()),
        "troubles": troubles(status, on_disk),
        "risks": status.risks(),
        "key": key::to_json(status),
        "fence": status.node(status.this_node).map(fence_json),
    });
    if let Some(warning) = notes::without_leases(status) {
        object["no_leases"] = warning.into();
    }
    if !status.knows_holders() {
        object["holders_unknown"] = true.into();
    }
    if status.config_file.is_some() {
        object["unavailable"] = json!(Vec::from_iter(status.unavailable()));
        object["trouble_kinds"] = status.warnings.iter().map(Warning::kind).collect();
        object["risk_kinds"] = status.typed_risks().iter().map(Risk::kind).collect();
        object["next_steps"] = next_steps::all(status).into();
        for (at, one) in status.addresses.iter().enumerate() {
            let address = &mut object["addresses"][at];
            address["recent_failovers"] = one.recent_failovers.into();
            address["follows_role"] = one.follows_role.into();
            if let Some(node) = one.fails_back_to {
                address["fails_back_to"] = node.into();
            }
        }
        if !status.held_back.is_empty() {
            object["held_back"] = json!(status.held_back);
        }
        if !status.shared_failures.is_empty() {
            object["shared_failures"] = json!(status.shared_failures);
        }
        object["paused"] = is_paused(status).into();
        object["pause"] = pause_json(status);
    }
    if let Some(timing) = &status.timing {
        object["timing"] = json!(timing);
        object["timing"]["fits"] = timing.fits().into();
    }
    if status.log_lines_dropped > 0 {
        object["log_lines_dropped"] = status.log_lines_dropped.into();
    }
    if status.quorum_lost {
        object["quorum_lost"] = true.into();
    }
    if forced_quorum(status).is_some() {
        object["quorum_forced"] = true.into();
    }
    if let Some(protected) = status.protected {
        object["protected"] = protected.into();
    }
    if !status.beacons.is_empty() {
        object["beacons"] = json!(status.beacons);
    }
    if status.waits_to_join {
        object["waits_to_join"] = true.into();
    }
    if !status.missing_founders.is_empty() {
        object["missing_founders"] = json!(status.missing_founders);
    }
    if !status.node_lists.is_empty() {
        object["node_lists"] = json!(status.node_lists);
    }
    if !advice.is_empty() {
        object["advice"] = json!(advice);
    }
    object
}

fn node_json(status: &Status, node: &NodeStatus) -> Value {
    let mut object = json!({
        "number": node.number,
        "address": node.address,
        "witness": node.witness,
        "up": node.up,
        "healthy": node.healthy,
        "drained": node.drained().is_some(),
        "drained_seconds_left": node.drained().flatten(),
        "leads": status.leader == Some(node.number),
        "problems": nodes::problems(status, node),
        "fence": fence_json(node),
    });
    if let Some(name) = node.host_name {
        object["name"] = json!(name);
    }
    if status.config_file.is_some() {
        object["version"] = json!(node.version);
        object["problem_kinds"] = node.problems.iter().map(Problem::kind).collect();
    }
    if let Some(at) = node.shut_down_unix_micros {
        object["shut_down_at"] = times::timestamp_of(at).into();
    }
    if let Some(why) = &node.cannot_restart {
        object["cannot_restart"] = json!(why);
    }
    if let Some(why) = &node.cannot_store {
        object["cannot_store"] = json!(why);
    }
    if let Some(why) = &node.recorder_stopped {
        object["recorder_stopped"] = json!(why);
    }
    if let Some(why) = &node.unsafe_files {
        object["unsafe_files"] = json!(why);
    }
    if !node.local_routes.is_empty() {
        object["local_routes"] = json!(node.local_routes);
    }
    if !node.remarks.is_empty() {
        object["remarks"] = json!(node.remarks);
    }
    if node.drain_persists {
        object["drain_persists"] = true.into();
    }
    if let Some(since) = node.drained_since_unix_micros {
        object["drained_since"] = times::timestamp_of(since).into();
    }
    if !node.paths.is_empty() {
        object["paths"] = json!(node.paths);
    }
    if node.checks.iter().any(|check| check.for_addresses) {
        object["address_checks"] = address_checks(node).map(|check| json!(check)).collect();
    }
    object
}

/// As `standin check` has it; null if the node has not reported it.
fn fence_json(node: &NodeStatus) -> Value {
    node.fence.map_or(Value::Null, |fence| json!({ "uses": fence.name(), "why": node.fence_fallback }))
}

pub(crate) fn address_json(status: &Status, address: &AddressStatus) -> Value {
    let mut object = json!({ "address": address.address, "node": address.node });
    if let Some(serial) = address.serial {
        object["serial"] = serial.into();
    }
    if let Some(nodes) = &address.nodes {
        object["nodes"] = json!(nodes);
    }
    if address.moved_by_hand {
        object["moved_by_hand"] = true.into();
    }
    if !address.checks.is_empty() {
        object["checks"] = json!(address.checks);
    }
    if !address.services.is_empty() {
        object["services"] = json!(address.services);
    }
    if let Some(outage) = &address.service_outage {
        object["service_outage"] = json!(outage);
    }
    if let Some(pending) = address.pending_hook.as_ref().filter(|hook| hook.waits_for.is_some()) {
        object["waiting_hook"] = json!(pending);
    }
    if let Some(claim) = &address.claim {
        object["claim"] = json!(claim);
    }
    if let Some(router) = &address.router {
        object["router"] = json!(router);
    }
    if !address.scores.is_empty() {
        object["scores"] = json!(address.scores);
    }
    nodes::with_names(status, &["node"], object)
}

/// The pause; null without one.
fn pause_json(status: &Status) -> Value {
    let pause = status.warnings.iter().find_map(|warning| {
        let Warning::Paused { by, seconds_since, seconds_left } = warning else { return None };
        let by = by.as_ref().map(|node| node.number);
        Some(json!({ "by": by, "seconds_since": seconds_since, "seconds_left": seconds_left }))
    });
    pause.unwrap_or_default()
}
