//! Pins keep addresses on their nodes. `standin unpin` and `standin drill` end them, and the drill also sets them.

use std::net::IpAddr;
use std::time::Duration;

use standin_cluster::{NodeStatus, Request, Status};

use super::client::Client;
use super::failure::{Failure, Outcome};

/// How long the status may take to show a change that a node has confirmed.
pub(super) const SHOWN_WITHIN: Duration = Duration::from_secs(5);
/// So many IPv6 addresses fit into a line of the control protocol.
pub(super) const PER_REQUEST: usize = 90;

/// Pins those of these addresses that a node serves.
pub(super) fn pin(client: &mut Client, node: &NodeStatus, addresses: &[IpAddr]) -> Outcome<()> {
    for some in addresses.chunks(PER_REQUEST) {
        let request = Request::Pin { addresses: some.into(), node: node.number };
        client.request(&request, format_args!("cannot pin addresses on node {}", node.name()))?;
    }
    Ok(())
}

/// Ends a node's pins of these addresses.
pub(super) fn unpin(client: &mut Client, node: &NodeStatus, addresses: &[IpAddr]) -> Outcome<()> {
    for some in addresses.chunks(PER_REQUEST) {
        let request = Request::Unpin { addresses: some.into(), node: node.number };
        client.request(&request, format_args!("cannot unpin addresses on node {}", node.name()))?;
    }
    Ok(())
}

pub(super) fn is_pinned(status: &Status, address: IpAddr) -> bool {
    status.address(address).is_some_and(|one| one.moved_by_hand)
}

/// Fails unless this host's daemon knows pins, which only a `standin.toml` cluster has.
pub(super) fn require_support(status: &Status) -> Outcome<()> {
    if status.config_file.is_none() {
        return Err(Failure::refused("the daemon on this host does not use a standin.toml"));
    }
    Ok(())
}

/// These addresses in their canonical form, and the others of their groups, in ascending order.
pub(super) fn with_groups(status: &Status, named: &[IpAddr]) -> Outcome<Vec<IpAddr>> {
    let named = named.iter().map(|address| super::move_address::find(status, *address));
    let named = named.collect::<Outcome<Vec<_>>>()?;
    let all = status.addresses.iter().filter(|one| {
        named.iter().any(|it| it.address == one.address || it.group.is_some() && it.group == one.group)
    });
    Ok(all.map(|one| one.address).collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::lines::Command;

    #[test]
    fn the_longest_request_fits_into_a_line() {
        let addresses = vec![IpAddr::from([0xffff; 8]); PER_REQUEST];
        let line = Command::Request(Request::Unpin { addresses, node: u32::MAX }).encode();
        assert!(line.len() < 4_096, "{} bytes", line.len());
    }
}
