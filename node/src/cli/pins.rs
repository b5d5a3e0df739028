//! Pins keep addresses on their nodes. `standin unpin` and `standin drill` end them, and the drill also sets them.

use std::net::IpAddr;
use std::time::Duration;

use standin_cluster::{NodeStatus, Request, Status};

use super::client::Client;
use super::failure::{Failure, Outcome};
use crate::cluster::report::versions;

/// How long the status may take to show a change that a node has confirmed.
pub(super) const SHOWN_WITHIN: Duration = Duration::from_secs(5);
/// So many IPv6 addresses fit into a line of the control protocol.
const PER_REQUEST: usize = 90;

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

/// Fails unless this host's daemon can forward an `unpin`, and that of each of these nodes can carry it out.
pub(super) fn require_unpin(status: &Status, nodes: impl IntoIterator<Item = u32>) -> Outcome<()> {
    if status.config_file.is_none() {
        return Err(Failure::refused("the daemon on this host does not use a standin.toml"));
    }
    for node in [status.this_node].into_iter().chain(nodes).filter_map(|node| status.node(node)) {
        let problem = match versions::of(status, node) {
            Some(NodeStatus::EARLIER_VERSION) => {
                "runs 0.6.0 or earlier, which cannot remove a pin; upgrade it first"
            }
            None => "has not reported its version, so it may be unable to remove a pin; see `standin status`",
            Some(_) => continue,
        };
        return Err(Failure::refused(format!("node {} {problem}", node.name())));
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
    use crate::cluster::control::lines::Command;

    #[test]
    fn the_longest_request_fits_into_a_line() {
        let addresses = vec![IpAddr::from([0xffff; 8]); PER_REQUEST];
        let line = Command::Request(Request::Unpin { addresses, node: u32::MAX }).encode();
        assert!(line.len() < 4_096, "{} bytes", line.len());
    }

    #[test]
    fn only_the_nodes_that_are_concerned_must_be_able_to_unpin() {
        let mut status = Status::default();
        status.config_file = Some("standin.toml".into());
        status.nodes.extend((0..4).map(|at| NodeStatus::new(at.into(), [10, 0, 0, at + 1].into())));
        for (node, version) in status.nodes.iter_mut().zip(["0.7.0", "0.8.0", NodeStatus::EARLIER_VERSION]) {
            node.version = Some(version.into());
        }
        let refusal = |status: &Status, node| require_unpin(status, [node]).unwrap_err().what;
        assert!(require_unpin(&status, [0, 1]).is_ok());
        assert!(refusal(&status, 2).starts_with("node 2 (10.0.0.3) runs 0.6.0 or earlier"));
        assert!(refusal(&status, 3).starts_with("node 3 (10.0.0.4) has not reported"));
        // The status of an earlier daemon has no versions at all.
        status.nodes[0].version = None;
        assert!(refusal(&status, 1).starts_with("node 0 (10.0.0.1) runs 0.6.0 or earlier"));
    }
}
