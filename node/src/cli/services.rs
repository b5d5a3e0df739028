//! How the commands show the units and holder's checks of an address, and wait for them.

use std::net::IpAddr;
use std::time::Duration;

use standin_core::cluster::{AddressStatus, ServiceState, ServiceStatus, Status};

use super::client::Client;
use super::failure::Outcome;
use super::nodes;
use crate::config::words::joined;

/// The longest `stop-timeout`.
const STOP_MAX: Duration = Duration::from_secs(600);
/// The time from a release until the next holder has reported.
const ARRIVAL: Duration = Duration::from_secs(3);

/// Their states, if the address has any.
pub(super) fn note(status: &Status, address: &AddressStatus) -> Option<String> {
    let describe = |one: &ServiceStatus| match address.node == Some(one.node) {
        true => Some(one.to_string()),
        // It may run there for another address.
        false => matches!(one.state, ServiceState::Stopping | ServiceState::Failed)
            .then(|| format!("{one} on node {}", nodes::name(status, one.node))),
    };
    Some(joined(address.services.iter().filter_map(describe), ", ")).filter(|text| !text.is_empty())
}

/// If the release of one of these addresses waits for a unit, waits until they have moved.
pub(super) fn outwait(client: &mut Client, now: Status, addresses: &[IpAddr]) -> Outcome<Status> {
    let waits = |now: &Status| {
        let mut services = addresses.iter().filter_map(|one| now.address(*one)).flat_map(|one| &one.services);
        services.any(|one| one.state == ServiceState::Stopping && one.problem.is_none())
    };
    if addresses.iter().filter_map(|one| now.address(*one)).all(|one| one.services.is_empty()) {
        return Ok(now);
    }
    client.wait_until(STOP_MAX, |now| !waits(now))?;
    client.wait_until(ARRIVAL, |now| addresses.iter().all(|one| now.holder(*one).is_some()))
}
