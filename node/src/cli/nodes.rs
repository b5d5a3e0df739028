//! The nodes of a [`Status`] as people name them and read of them.

use std::net::IpAddr;

use standin_core::cluster::{NodeStatus, Problem, Status};

use super::failure::{Failure, Outcome};
use super::{key, table};
use crate::config::words::joined;

/// The node that a command line names by its number or its address.
pub(crate) fn find<'a>(status: &'a Status, named: &str) -> Outcome<&'a NodeStatus> {
    let is_named = |node: &&NodeStatus| match named.parse::<IpAddr>() {
        Ok(address) => node.address == address.to_canonical(),
        Err(_) => named.parse() == Ok(node.number),
    };
    status.nodes.iter().find(is_named).ok_or_else(|| {
        let all = joined(status.nodes.iter().map(NodeStatus::name), ", ");
        Failure::usage(format!("unknown node {named}; expected one of: {all}"))
    })
}

/// `2 (10.0.0.3)`, or only the number of a node that has left the cluster.
pub(crate) fn name(status: &Status, number: u32) -> String {
    status.node(number).map_or_else(|| number.to_string(), |node| node.name().to_string())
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
        None => node.problems.iter().map(Problem::to_string).collect(),
    }
}

/// `ok`, or a node's problems on one line.
pub(crate) fn state(status: &Status, node: &NodeStatus) -> String {
    if node.problems.is_empty() { "ok".to_owned() } else { problems(status, node).join("; ") }
}

/// Prints what would be down if one more node were lost.
pub(crate) fn print_risks(status: &Status) {
    status.risks().iter().for_each(|risk| table::say(format_args!("At risk: {risk}.")));
}
