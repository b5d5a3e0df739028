//! The names and states of nodes in words.

use serde_json::{Value, json};
use standin_cluster::{CheckStatus, NodeStatus, Problem, Status};

use super::{beacons, key, times};

/// Adds `FIELD_name` for each of these fields of a JSON object that has the number of a node with a name.
pub(crate) fn with_names(status: &Status, fields: &[&str], mut object: Value) -> Value {
    for field in fields {
        let number = object.get(field).and_then(Value::as_u64).and_then(|number| number.try_into().ok());
        if let Some(name) = number.and_then(|number| status.node(number)?.host_name) {
            object[format!("{field}_name")] = json!(name);
        }
    }
    object
}

/// `web3 (10.0.0.3)` or `2 (10.0.0.3)`, or only the number of a node that has left the cluster.
pub(crate) fn name(status: &Status, number: u32) -> String {
    status.node(number).map_or_else(|| number.to_string(), |node| node.name().to_string())
}

/// What a command line would call a node: its name, or else its number.
pub(crate) fn short(status: &Status, number: u32) -> String {
    status.node(number).and_then(|node| node.host_name).map_or_else(|| number.to_string(), String::from)
}

/// A node's problems in words. If it seems lost because of its key, that is named.
pub(crate) fn problems(status: &Status, node: &NodeStatus) -> Vec<String> {
    match status.key.as_ref().filter(|_| !node.up).and_then(|key| key::mismatch(key, node.address)) {
        Some(mismatch) => vec![format!("lost: it {mismatch}")],
        None if node.problems == [Problem::Lost] && beacons::serves_unheard(status, node) => {
            vec!["lost: no heartbeats, but it still serves".into()]
        }
        None => node.problems.iter().map(Problem::to_string).collect(),
    }
}

/// `ok`, or a node's problems on one line.
pub(crate) fn state(status: &Status, node: &NodeStatus) -> String {
    match node
        .shut_down_unix_micros
        .filter(|_| node.problems == [Problem::Lost] && !status.has_wrong_key(node))
    {
        Some(at) => format!("shut down at {} UTC", times::moment(&times::timestamp_of(at))),
        None if node.problems.is_empty() => "ok".to_owned(),
        None => problems(status, node).join("; "),
    }
}

/// The same without the remedy for a wrong key, which is too long for a table.
pub(crate) fn short_state(status: &Status, node: &NodeStatus) -> String {
    match key::cause_and_remedy(status, node) {
        Some((cause, _)) => format!("lost: it {cause}"),
        None => state(status, node),
    }
}

/// A check's state in words.
pub(crate) fn check_state(check: &CheckStatus) -> String {
    match check.up {
        None => "not run yet".to_owned(),
        Some(true) => "up".to_owned(),
        Some(false) if check.failure.is_empty() => "down, recovering".to_owned(),
        Some(false) => format!("down: {}", check.failure),
    }
}

/// The checks of a node that count for single addresses.
pub(crate) fn address_checks(node: &NodeStatus) -> impl Iterator<Item = &CheckStatus> {
    node.checks.iter().filter(|check| check.for_addresses)
}
