//! What `standin status` says when hosts use different node lists or the quorum is lost, and the remedy.

use standin_core::cluster::{HostList, Problem, Status, Warning};

use crate::config::words::joined;

const WAITS_TO_JOIN: &str = "This host waits to join a running cluster: it has no stored node list, and \
    `new-cluster = false`. Add it to `nodes` on the running nodes, run `standin reload` there, and check the network \
    and the key. To found a new cluster, remove that option and reload.";
const HOSTS_LOST: &str = "The quorum is lost. If the other hosts are down, for now or for good, run \
    `standin force-quorum` on one surviving host to serve the addresses without them.";
const REMEDY: &str = "make the files agree and reload them, stop Standin on hosts that `nodes` does not name, then \
    run `standin force-quorum` on one host.";

/// What the operator should do, a paragraph each, the least drastic first.
pub(crate) fn advice(status: &Status) -> Vec<String> {
    let mut all = Vec::new();
    all.extend(status.waits_to_join.then(|| WAITS_TO_JOIN.to_owned()));
    all.extend(other_clusters(status));
    // The other hosts are known to run then, and forcing a quorum would risk split brain.
    let is_shut_out = status.warnings.iter().any(|warning| matches!(warning, Warning::NothingArrives { .. }))
        || status.nodes.iter().any(|node| status.has_wrong_key(node));
    if status.quorum_lost && !is_shut_out {
        all.push(if status.waits_to_join {
            format!("Only if the cluster has lost its quorum on every host: {REMEDY}")
        } else if status.node_lists.is_empty() {
            HOSTS_LOST.into()
        } else {
            format!("The quorum is lost. If no host that is out of reach still serves, {REMEDY}")
        });
    }
    all
}

/// Why this node has no lease although most voters are up.
pub(crate) fn why_no_majority(status: &Status) -> &'static str {
    let has = |problem| status.nodes.iter().any(|node| node.problems.contains(&problem));
    if status.waits_to_join {
        "no majority, because this host does not vote before it has joined"
    } else if status.node_lists.first().is_some_and(|own| own.removed) {
        "no majority, because this host was removed from the cluster"
    } else if !status.node_lists.is_empty() || has(Problem::OtherNodeList) {
        "no majority, because the hosts use different node lists"
    } else if has(Problem::ObsoleteVersion) {
        "no majority, because a node runs an obsolete release"
    } else if status.quorum_lost {
        "no majority, because the others wait to join or cannot hear this host"
    } else {
        "no majority yet, because nodes are starting or heartbeats are lost"
    }
}

/// Advice about the file's nodes that are, or may be, active without this one.
fn other_clusters(status: &Status) -> Vec<String> {
    let (mut foreign, mut unclear) = (Vec::new(), Vec::new());
    if let Some((own, others)) = status.node_lists.split_first() {
        for host in others.iter().filter(|host| host.active) {
            if are_of_two_clusters(own, host) {
                foreign.push(host.address);
            } else if own.removed || !own.committed {
                unclear.push(host.address);
            }
        }
    }
    // A cluster does not send its list to a host that it does not know.
    let differing = status
        .nodes
        .iter()
        .filter(|node| status.config_file.is_some() && node.problems.contains(&Problem::OtherNodeList));
    unclear.extend(
        differing
            .map(|node| node.address)
            .filter(|node| status.node_lists.iter().all(|host| host.address != *node)),
    );
    let mut all = Vec::new();
    if !foreign.is_empty() {
        all.push(format!(
            "Another cluster is active on {}: remove each such host from `nodes`, or stop it.",
            joined(foreign, ", ")
        ));
    }
    if !unclear.is_empty() {
        all.push(format!(
            "Another node list is in use on {}. If such a host belongs to another cluster, remove it from `nodes` or \
             stop it. Otherwise make the files agree, and reload them.",
            joined(unclear, ", ")
        ));
    }
    all
}

pub(crate) fn are_of_two_clusters(one: &HostList, other: &HostList) -> bool {
    one.committed
        && other.committed
        && one.founded.zip(other.founded).is_some_and(|(one, other)| one != other)
}
