//! The nodes of a [`Status`] as people name them and read of them.

use std::net::IpAddr;

use standin_cluster::{HostName, NodeStatus, Problem, Status};
use standin_core::text::nearest;

use super::failure::{Failure, Outcome};
use super::table;
use crate::config::words::joined;
use crate::os::instance;
pub(super) use crate::report::nodes::{name, problems, short, state, with_names};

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

/// Whether the cluster's nodes are these, in any order.
pub(crate) fn are_exactly(status: &Status, nodes: &[IpAddr]) -> bool {
    status.nodes.len() == nodes.len() && status.nodes.iter().all(|node| nodes.contains(&node.address))
}

/// Whether a node may serve the addresses that its own file has.
pub(crate) fn is_eligible(node: &NodeStatus) -> bool {
    node.problems.iter().all(|problem| *problem == Problem::FewerAddresses)
}

/// Prints what would be down if one more node were lost.
pub(crate) fn print_risks(status: &Status) {
    for risk in risks(status) {
        table::item(format_args!("At risk: {risk}."));
    }
}

/// The same, a sentence each.
pub(super) fn risks(status: &Status) -> Vec<String> {
    status.risks().iter().map(|risk| risk.describe(instance::operator())).collect()
}
