//! `standin move`: one address goes to another node.

use std::net::IpAddr;
use std::time::{Duration, Instant};

use serde_json::json;
use standin_cluster::{AddressStatus, Attribution, Request, Status};

use super::attribution::Recording;
use super::client::Client;
use super::failure::{Failure, Outcome, WELL};
use super::{nodes, services, table};
use crate::config::words::joined;
use crate::os::instance;

/// How long the status may take to show a move that the daemon has confirmed.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Moves it, and waits until its service, if any, has started there successfully.
pub(crate) fn move_address(
    client: &mut Client,
    address: IpAddr,
    named: &str,
    by: &Attribution,
    as_json: bool,
) -> Outcome {
    let before = client.status()?;
    let node = nodes::find(&before, named)?;
    let &AddressStatus { address, node: from, .. } = find(&before, address)?;
    let (to, name) = (node.number, node.name());
    let recording = Recording::new(by, &before, Some(node));
    let mut after = None;
    // With leases a move also pins the address, even to the node that has it.
    if from != Some(to) || before.majority.is_some() {
        let context = format!("{address} cannot move to node {name}");
        // Without a quorum a node that seems lost may well be running: the daemon says so.
        if !nodes::is_eligible(node) && (node.up || before.majority != Some(false)) {
            return Err(Failure::refused(format!(
                "{context}: {}",
                nodes::state(&before, node, instance::operator())
            )));
        }
        let start = Instant::now();
        let answer = client.request(&Request::Move { address, node: to, by: recording.by.clone() }, context);
        super::claims::outwait(client, answer, start, address, to)?;
        let mut now = client.wait_until(TIMEOUT, |now| now.holder(address) == Some(to))?;
        if now.holder(address) != Some(to) {
            return Err(Failure::refused(format!(
                "{address} has not arrived on node {name}: see that node's log"
            )));
        }
        // Even if it was there before, a failback may only just have brought it.
        let is_target = |node| node == to;
        (now, _) = services::await_available(client, &before, &[address], services::START_MAX, is_target)?;
        if now.holder(address) != Some(to) || now.unavailable().any(|one| one == address) {
            return Err(Failure::refused(without_service(&now, address, to)));
        }
        after = Some(now);
    }
    if as_json {
        let mut object = json!({ "address": address, "from": from, "to": to });
        recording.add_to(&mut object);
        table::print_json(nodes::with_names(&before, &["from", "to"], object));
    } else {
        table::sentence(format_args!("{address} is served by node {name}."));
        recording.warn();
        nodes::print_risks(after.as_ref().unwrap_or(&before));
    }
    Ok(WELL)
}

/// The address that a command line specifies.
pub(super) fn find(status: &Status, address: IpAddr) -> Outcome<&AddressStatus> {
    let address = address.to_canonical();
    status.address(address).ok_or_else(|| {
        let all = joined(status.addresses.iter().map(|one| one.address), ", ");
        Failure::usage(format!("{address} is not an address of this cluster; expected one of: {all}"))
    })
}

/// Why an address that has arrived on node `to` is not available there, and where it is now.
fn without_service(now: &Status, address: IpAddr, to: u32) -> String {
    let mut on_target =
        now.address(address).into_iter().flat_map(|one| &one.services).filter(|it| it.node == to);
    let failure = on_target
        .find_map(|it| Some(format!(" ({}: {})", it.name, it.problem.as_ref()?.show(instance::operator()))));
    let place = now.holder(address).map_or_else(
        || "not served".to_owned(),
        |node| format!("served by node {}{}", nodes::name(now, node), services::reservation(now, address)),
    );
    format!(
        "the service of {address} has not come up on node {}{}; the address is {place}",
        nodes::name(now, to),
        failure.unwrap_or_default()
    )
}
