//! Whether the majority survives the stop of a node.

use std::time::Duration;

use standin_cluster::{NodeStatus, Problem, Risk, Status};

use super::client::Client;
use super::failure::{Outcome, WELL};
use super::table;

/// A node that has just restarted votes again within this time, unless its `timing` is long.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Whether the majority ends if `node` stops, together with the nodes for which `also_stops` is true.
pub(super) fn needs(status: &Status, node: &NodeStatus, also_stops: impl Fn(&NodeStatus) -> bool) -> bool {
    if !node.votes || status.majority != Some(true) || status.pair == Some(true) {
        return false;
    }
    let voters = || status.nodes.iter().filter(|one| one.votes);
    let stays = |one: &&NodeStatus| {
        one.number != node.number
            && one.answers()
            && !one.problems.contains(&Problem::ShuttingDown)
            && !also_stops(one)
    };
    let can_vote = !node.problems.iter().any(|one| matches!(one, Problem::CannotVote { .. }));
    let is_needed = |risk: &Risk| {
        can_vote && matches!(risk, Risk::NoSpareVote { .. })
            || matches!(risk, Risk::QuorumDependsOn { node: it } if it.number == node.number)
    };
    2 * voters().filter(stays).count() <= voters().count() || status.risks().iter().any(is_needed)
}

/// `standin stop-ends-quorum`, which a package asks before it restarts the daemon.
pub(super) fn stop_ends_quorum(client: &mut Client) -> Outcome {
    let status = client.wait_until(REJOIN_TIMEOUT, |now| !must_keep_running(now))?;
    table::say(must_keep_running(&status));
    Ok(WELL)
}

/// Smaller clusters have no vote to spare at any time, so they would wait for ever.
fn must_keep_running(status: &Status) -> bool {
    let is_needed = status.node(status.this_node).is_some_and(|node| needs(status, node, |_| false));
    // A minority serves by CTDB's rules, but the next daemon may start with leases.
    let up = status.nodes.iter().filter(|node| node.up).count();
    let serves_as_minority = status.majority.is_none() && 2 * up <= status.nodes.len();
    status.nodes.len() >= 3 && (is_needed || serves_as_minority)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The status on node 0, which has a majority.
    fn cluster(nodes: u8, up: u8) -> Status {
        let mut status = Status { majority: Some(true), ..Status::default() };
        status.nodes.extend((0..nodes).map(|at| {
            let mut node = NodeStatus::new(at.into(), [10, 0, 0, at + 1].into());
            (node.votes, node.up) = (true, at < up);
            node
        }));
        status
    }

    #[test]
    fn a_daemon_keeps_running_only_if_three_or_more_nodes_have_no_vote_to_spare() {
        for (nodes, up, expected) in [
            (1, 1, false),
            (2, 1, false),
            (2, 2, false),
            (3, 3, false),
            (3, 2, true),
            (4, 3, true),
            (5, 4, false),
            (5, 3, true),
        ] {
            assert_eq!(must_keep_running(&cluster(nodes, up)), expected, "{up} of {nodes} nodes are up");
        }
    }

    #[test]
    fn under_ctdbs_rules_only_a_minority_keeps_running() {
        for (nodes, up, expected) in [(2, 1, false), (3, 2, false), (3, 1, true)] {
            let status = Status { majority: None, ..cluster(nodes, up) };
            assert_eq!(must_keep_running(&status), expected, "{up} of {nodes} nodes are up");
        }
    }

    #[test]
    fn a_node_that_is_shutting_down_is_no_spare_vote() {
        let mut status = cluster(3, 3);
        status.nodes[2].problems.push(Problem::ShuttingDown);
        assert!(must_keep_running(&status));
    }

    #[test]
    fn a_majority_that_is_lost_already_prevents_no_restart() {
        let mut status = cluster(3, 1);
        status.majority = Some(false);
        assert!(!must_keep_running(&status));
    }
}
