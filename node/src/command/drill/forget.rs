//! `standin drill --forget`: clears the failed drills that a node remembers.

use std::net::IpAddr;

use serde_json::json;
use standin_cluster::{Request, summarise};

use super::memory::Obstacle;
use crate::command::client::Client;
use crate::command::failure::{Failure, Outcome, WELL};
use crate::command::{move_address, nodes, pins, table};

/// Clears those of one address and its group, or all.
pub(super) fn forget(client: &mut Client, named: &str, address: Option<IpAddr>, as_json: bool) -> Outcome {
    let status = client.status()?;
    pins::require_support(&status)?;
    let node = nodes::find(&status, named)?;
    let address =
        address.map(|address| move_address::find(&status, address)).transpose()?.map(|entry| entry.address);

    let mut forgotten: Vec<_> = node.failed_drills.iter().map(|failure| failure.address).collect();
    forgotten.sort();
    if let Some(address) = address {
        let group = pins::with_groups(&status, &[address])?;
        forgotten.retain(|address| group.contains(address));
    }

    let context = format!("cannot clear the failed drills of node {}", node.name());
    if !node.answers() {
        return Err(Failure::refused(format!(
            "{context}: it is down, and only the node itself remembers them"
        )));
    }
    if let Err(obstacle) = Obstacle::require_support(&status, node.number) {
        return Err(Failure::refused(format!("{context}: {}", obstacle.describe(&status))));
    }
    // It is sent even if the status shows nothing, because it also repeats a write that has failed.
    client.request(&Request::ForgetDrills { node: node.number, address }, context)?;

    if as_json {
        let object = json!({ "node": node.number, "forgotten": forgotten });
        table::print_json(nodes::with_names(&status, &["node"], object));
    } else if let Some(addresses) = summarise(forgotten.into_iter()) {
        table::sentence(format_args!("Cleared the failed drill of {addresses} on node {}.", node.name()));
    } else {
        let of = address.map(|address| format!(" of {address}")).unwrap_or_default();
        table::sentence(format_args!("Node {} remembers no failed drill{of}.", node.name()));
    }
    Ok(WELL)
}
