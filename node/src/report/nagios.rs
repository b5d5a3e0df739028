//! The status as the result of a Nagios plugin. The verdict's level follows its code.

use std::net::IpAddr;

use standin_cluster::{NodeStatus, Problem, ServiceOutage, Status};

use super::verdict::activity;
use super::{OnDisk, nodes, notes, troubles};
use crate::config::words::{counted, joined};

/// The exit status, its word, and the text.
pub(crate) fn result(status: &Status, on_disk: &OnDisk) -> (u8, &'static str, String) {
    let (unserved, risks) = (joined(status.unserved(), ", "), status.risks());
    let without_service = joined(without_service(status), ", ");
    let (code, word, headline) = if unserved.is_empty() && risks.is_empty() && status.is_healthy() {
        let starting = if status.unavailable().next().is_some() {
            format!("; a service is {}", activity(status))
        } else {
            String::new()
        };
        let all = counted(status.addresses.len(), "address is", "addresses are");
        (0, "OK", Some(format!("{all} served{starting}")))
    } else if unserved.is_empty() && !without_service.is_empty() {
        (2, "CRITICAL", Some(format!("not available: {without_service}")))
    } else if unserved.is_empty() {
        (1, "WARNING", None)
    } else if status.knows_holders() {
        (2, "CRITICAL", Some(format!("not served: {unserved}")))
    } else if status.majority != Some(false) {
        (2, "CRITICAL", Some(format!("no link, and no node is known to serve {unserved}")))
    } else if others_have_quorum(status) {
        (3, "UNKNOWN", Some(format!("this node has no quorum, and cannot know who serves {unserved}")))
    } else {
        (2, "CRITICAL", Some(format!("no quorum, and no node is known to serve {unserved}")))
    };
    let degraded = status.nodes.iter().filter(|node| !node.problems.is_empty());
    let degraded = degraded.map(|node| format!("node {}: {}", node.name(), nodes::state(status, node)));
    let warnings = troubles(status, on_disk);
    let no_leases = notes::without_leases(status);
    (
        code,
        word,
        joined(headline.into_iter().chain(degraded).chain(warnings).chain(risks).chain(no_leases), "; "),
    )
}

/// The served addresses whose service has failed, or has been starting for too long.
fn without_service(status: &Status) -> impl Iterator<Item = IpAddr> {
    let all = status.addresses.iter();
    all.filter(|one| one.service_outage.as_ref().is_some_and(ServiceOutage::is_problem))
        .map(|one| one.address)
}

/// Whether a node without a quorum has evidence that others serve: it hears a node with a lease, or stands back for nodes
/// with another list. `quorum_lost` alone does not tell, because not every daemon reports it.
fn others_have_quorum(status: &Status) -> bool {
    let is_evidence = |node: &NodeStatus| {
        let has_any = |problems: &[Problem]| problems.iter().any(|one| node.problems.contains(one));
        has_any(&[Problem::OtherNodeList, Problem::ObsoleteVersion])
            || node.answers() && !has_any(&[Problem::NoMajority, Problem::Starting, Problem::ShuttingDown])
    };
    !status.quorum_lost && status.nodes.iter().filter(|node| node.number != status.this_node).any(is_evidence)
}

#[cfg(test)]
mod tests {
    use standin_cluster::AddressStatus;

    use super::*;

    #[test]
    fn without_a_quorum_nagios_is_critical_unless_others_are_known_to_have_one() {
        for (up, problem, quorum_lost, expected) in [
            (false, Some(Problem::Lost), true, 2),
            (false, Some(Problem::Lost), false, 2),
            (true, Some(Problem::NoMajority), false, 2),
            (true, Some(Problem::ShuttingDown), false, 2),
            (false, Some(Problem::OtherNodeList), true, 2),
            (false, Some(Problem::OtherNodeList), false, 3),
            (true, None, false, 3),
        ] {
            let mut status = Status::default();
            (status.majority, status.quorum_lost) = (Some(false), quorum_lost);
            status.addresses.push(AddressStatus::new([192, 0, 2, 10].into()));
            status.nodes.extend((0..5).map(|at| NodeStatus::new(at.into(), [10, 0, 0, at + 1].into())));
            (status.nodes[0].up, status.nodes[1].up) = (true, up);
            status.nodes[1].problems.extend(problem);
            assert_eq!(result(&status, &OnDisk::default()).0, expected, "{status:?}");
        }
    }
}
