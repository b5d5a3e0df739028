//! What `standin status` says of beacons, and of the pair that they protect.

use standin_cluster::{BeaconStatus, NodeStatus, Reader, Status};

use super::nodes;
use super::protection;
use crate::config::words::joined;

/// What keeps a pair from split brain, or that nothing does.
pub(crate) fn pair_rule(status: &Status, both_are_up: bool) -> &'static str {
    match (status.protected == Some(true), both_are_up) {
        (_, false) if status.nodes.iter().any(|node| node.votes && node.shut_down_unix_micros.is_some()) => {
            "the other has been shut down, so this node serves alone"
        }
        (false, _) if protection::never_passed(status).is_some() => {
            "beacons have never passed, so this node takes no address from a silent partner"
        }
        (true, true) => "the pair is protected by beacons, even if heartbeats fail",
        (true, false) => {
            "heartbeats do not pass, but the pair is protected by beacons, so an address has one holder"
        }
        (false, true) => {
            "the pair is not protected, so if heartbeats fail both may serve an address (split brain)"
        }
        (false, false) => {
            "the pair is not protected, so if the other is only cut off, both may serve (split brain)"
        }
    }
}

/// Whether a node's heartbeats are missing while its beacons say that it serves.
pub(crate) fn serves_unheard(status: &Status, node: &NodeStatus) -> bool {
    status.protected.is_some() && !node.up && status.served_by(node.number).next().is_some()
}

/// A line for each interface.
pub(crate) fn lines(status: &Status, reader: Reader<'_>) -> Vec<String> {
    let serves =
        !status.addresses.is_empty() && status.node(status.this_node).is_some_and(|node| !node.witness);
    if status.beacons.is_empty() && status.protected.is_some() && serves {
        return vec!["Beacons: off (`beacons = false`).".into()];
    }
    let links = status.beacons.iter().filter(|_| status.nodes.len() > 1);
    links.map(|link| format!("Beacons on {}: {}.", link.interface, state(status, link, reader))).collect()
}

fn state(status: &Status, link: &BeaconStatus, reader: Reader<'_>) -> String {
    let mut own = status.node(status.this_node).into_iter().flat_map(|node| &node.interfaces);
    // With an address that is limited to this node, the link may be its own.
    let may_be_alone = status.addresses.iter().any(|one| one.nodes.as_deref() == Some(&[status.this_node]));
    let mut others = status.nodes.iter().filter(|node| node.number != status.this_node && !node.witness);
    if let Some(problem) = &link.problem {
        format!("cannot be sent: {}", problem.show(reader))
    } else if !link.reaches.is_empty() {
        let names = joined(link.reaches.iter().map(|node| nodes::short(status, *node)), ", ");
        format!("pass both ways with node{} {names}", if link.reaches.len() == 1 { "" } else { "s" })
    } else if own.any(|one| one.name == link.interface && !one.up) {
        "the interface has no link".into()
    } else if !may_be_alone && others.any(|node| node.up) {
        "no node answers. Check that the link passes EtherType 0x88B5, and that all nodes send beacons".into()
    } else {
        "no node answers".into()
    }
}

#[cfg(test)]
mod tests {
    use standin_cluster::{AddressStatus, Private};

    use super::*;

    #[test]
    fn only_a_protected_pair_has_no_warning() {
        let mut status = Status::default();
        for protected in [None, Some(false), Some(true)] {
            status.protected = protected;
            let warns = [true, false].map(|both| pair_rule(&status, both).contains("split brain"));
            assert_eq!(warns, [protected != Some(true); 2]);
        }
        status.protected = Some(false);
        status.nodes.push(NodeStatus::new(1, [10, 0, 0, 2].into()));
        status.nodes[0].shut_down_unix_micros = Some(1);
        assert!(!pair_rule(&status, false).contains("split brain"));
    }

    #[test]
    fn each_interface_says_whether_beacons_pass_or_why_not() {
        let mut status = Status { protected: Some(false), ..Status::default() };
        status.addresses.push(AddressStatus::new([192, 0, 2, 10].into()));
        status.nodes.extend((0..2).map(|at| NodeStatus::new(at.into(), [10, 0, 0, at + 1].into())));
        assert_eq!(lines(&status, Reader::OPERATOR), ["Beacons: off (`beacons = false`)."]);
        status.beacons = vec![BeaconStatus::default(); 3];
        status.beacons[0].reaches.push(1);
        status.beacons[1].problem = Some(Private::new("no Ethernet"));
        let states: Vec<_> =
            status.beacons.iter().map(|link| state(&status, link, Reader::OPERATOR)).collect();
        assert_eq!(states, ["pass both ways with node 1", "cannot be sent: no Ethernet", "no node answers"]);
    }
}
