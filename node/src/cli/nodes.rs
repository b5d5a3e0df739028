//! The nodes of a [`Status`] as people name them and read of them.

use std::net::IpAddr;

use serde_json::{Value, json};
use standin_core::cluster::{HostName, NodeStatus, Problem, Status};
use standin_core::text::nearest;

use super::failure::{Failure, Outcome};
use super::status::beacons;
use super::{key, table};
use crate::config::words::joined;

/// The node that a command line specifies by its name, its address or its number.
pub(crate) fn find<'a>(status: &'a Status, named: &str) -> Outcome<&'a NodeStatus> {
    position(&status.nodes, named).map(|at| &status.nodes[at])
}

/// The index of that node among these.
pub(crate) fn position(nodes: &[NodeStatus], named: &str) -> Outcome<usize> {
    let is_named = |node: &NodeStatus| match named.parse::<IpAddr>() {
        Ok(address) => node.address == address.to_canonical(),
        Err(_) => named.parse() == Ok(node.number) || node.host_name.is_some_and(|name| name.matches(named)),
    };
    nodes.iter().position(is_named).ok_or_else(|| {
        let all = joined(nodes.iter().map(NodeStatus::name), ", ");
        let names = || nodes.iter().filter_map(|node| Some(node.host_name.as_ref()?.as_str()));
        let hint = match nearest(named, names()) {
            _ if named.parse::<u32>().is_ok() => "; numbers start at 0".to_owned(),
            Some(name) => format!("; did you mean {name}?"),
            None if HostName::new(named).is_ok() => "; names come from `nodes`, not from DNS".to_owned(),
            None => String::new(),
        };
        Failure::usage(format!("unknown node {named}; expected one of: {all}{hint}"))
    })
}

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

/// Whether the cluster's nodes are these, in any order.
pub(crate) fn are_exactly(status: &Status, nodes: &[IpAddr]) -> bool {
    status.nodes.len() == nodes.len() && status.nodes.iter().all(|node| nodes.contains(&node.address))
}

/// Whether a node may serve the addresses that its own file has.
pub(crate) fn is_eligible(node: &NodeStatus) -> bool {
    node.problems.iter().all(|problem| *problem == Problem::FewerAddresses)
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
        Some(at) => format!("shut down at {} UTC", table::moment(&table::timestamp_of(at))),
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

/// Prints what would be down if one more node were lost.
pub(crate) fn print_risks(status: &Status) {
    status.risks().iter().for_each(|risk| table::item(format_args!("At risk: {risk}.")));
}
