//! What `standin status` says when hosts use different node lists or the quorum is lost, and the remedy.

use std::net::IpAddr;

use standin_cluster::{HostList, NodeName, NodeStatus, Problem, Status, Warning};

use crate::config::words::joined;

const WAITS_TO_JOIN: &str = "This host waits to join a running cluster: it has no stored node list, and \
    `new-cluster = false`. Add it to `nodes` on the running nodes, run `standin reload` there, and check the network \
    and the key. To found a new cluster, remove that option and reload.";
const HOSTS_LOST: &str = "The quorum is lost. If the other hosts are down, for now or for good, run \
    `standin force-quorum` on one surviving host to serve the addresses without them.";
const CUT_OFF: &str = "This host has no quorum, but beacons show that other hosts are running. Repair the \
    network between the nodes, and run `standin status` on the others to see what they serve.";
const REMEDY: &str = "make the files agree and reload them, stop Standin on hosts that `nodes` does not name, then \
    run `standin force-quorum` on one host.";

/// What the operator should do, a paragraph each, the least drastic first.
pub(crate) fn advice(status: &Status) -> Vec<String> {
    let mut all = Vec::new();
    all.extend(status.waits_to_join.then(|| WAITS_TO_JOIN.to_owned()));
    all.extend(missing_founders(status));
    all.extend(other_clusters(status));
    // The other hosts are known to run then, and forcing a quorum would risk split brain.
    let is_shut_out = status.warnings.iter().any(|warning| matches!(warning, Warning::NothingArrives { .. }))
        || status.nodes.iter().any(|node| status.has_wrong_key(node));
    // A host that has never been in a cluster, and knows of none, has lost no quorum.
    let is_new = !status.missing_founders.is_empty() && status.node_lists.iter().all(|host| !host.committed);
    if status.quorum_lost && !is_shut_out && !is_new {
        all.push(if status.waits_to_join || !status.missing_founders.is_empty() {
            format!("Only if the cluster has lost its quorum on every host: {REMEDY}")
        } else if status.node_lists.is_empty() {
            if is_cut_off(status) { CUT_OFF } else { HOSTS_LOST }.into()
        } else {
            format!("The quorum is lost. If no host that is out of reach still serves, {REMEDY}")
        });
    }
    all
}

/// Whether beacons pass to a node whose heartbeats are missing.
fn is_cut_off(status: &Status) -> bool {
    let mut reached = status.beacons.iter().flat_map(|link| &link.reaches);
    reached.any(|number| status.node(*number).is_some_and(|node| !node.up))
}

/// Which nodes keep this host from founding a cluster.
fn missing_founders(status: &Status) -> Option<String> {
    let has_list =
        |node: &IpAddr| status.node_lists.iter().any(|host| host.address == *node && host.committed);
    let (listed, unheard): (Vec<IpAddr>, Vec<IpAddr>) =
        status.missing_founders.iter().partition(|node| has_list(node));

    if !listed.is_empty() {
        return Some(format!(
            "This host has no stored node list, and founds no cluster, because one is known to {}. To join that, \
             give all hosts the same `nodes`, and run `standin reload` on each.",
            describe_nodes(status, &listed)
        ));
    }
    if unheard.is_empty() {
        return None;
    }
    Some(format!(
        "This host has no stored node list, and a new cluster is founded only when all its nodes are heard. It waits for \
         {}: start Standin there, and check its `nodes`, the network and the key. Only if no cluster can be running \
         there, set `new-cluster = true` on the other hosts and reload them.",
        describe_nodes(status, &unheard)
    ))
}

fn describe_nodes(status: &Status, addresses: &[IpAddr]) -> String {
    let nodes = status.nodes.iter().filter(|node| addresses.contains(&node.address));
    joined(nodes.map(|node| format!("node {}", node.name())), ", ")
}

/// The text of a warning whose cause is a new node that does not run. Another reload would not help then.
pub(super) fn wait_for_new_nodes(status: &Status, warning: &Warning) -> Option<String> {
    let is_joining = |name: NodeName| {
        status.warnings.iter().any(|it| matches!(it, Warning::NotVoting { node, .. } if *node == name))
    };
    let down = || status.nodes.iter().filter(|node| !node.up);
    let absent: Vec<NodeName> = down().map(NodeStatus::name).filter(|name| is_joining(*name)).collect();
    let files_differ = status.warnings.iter().any(|it| {
        matches!(it, Warning::ConfigDiffers { sections, .. } if sections.iter().any(|name| name == "nodes"))
    });
    if absent.is_empty() || files_differ || status.quorum_lost {
        return None;
    }
    let (noun, pronoun) = if absent.len() == 1 { ("node", "it") } else { ("nodes", "them") };
    let remedy = format!(
        "start {noun} {}, or remove {pronoun} from `nodes` and run `standin reload` on every running host",
        joined(&absent, ", ")
    );
    let is_lone_survivor =
        status.nodes.iter().filter(|node| node.votes).count() == 2 && down().any(|node| node.votes);
    if *warning == Warning::NodesPending {
        Some(format!("the `nodes` of standin.toml are not active yet: {remedy}"))
    } else if let Warning::NotVoting { node, .. } = warning
        && is_lone_survivor
        && !absent.contains(node)
    {
        Some(format!(
            "node {node} has no vote yet, because a pair with a host down waits for all new nodes: {remedy}"
        ))
    } else {
        None
    }
}

/// Why this node has no lease although most voters are up.
pub(crate) fn why_no_majority(status: &Status) -> &'static str {
    let has = |problem| status.nodes.iter().any(|node| node.problems.contains(&problem));
    if status.waits_to_join {
        "no majority, because this host does not vote before it has joined"
    } else if !status.missing_founders.is_empty() {
        "no majority, because a new cluster waits for all its nodes"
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

#[cfg(test)]
mod tests {
    use standin_cluster::{BeaconStatus, Reader};

    use super::super::{OnDisk, warnings};
    use super::*;

    /// Node 0 has survived its partner. Of the new nodes 2 and 3, only the first runs.
    fn growing_pair() -> Status {
        let mut status = Status::default();
        status.warnings.push(Warning::NodesPending);
        for number in 0..4_u8 {
            let mut node = NodeStatus::new(number.into(), [10, 0, 0, number + 1].into());
            (node.up, node.votes) = (number.is_multiple_of(2), number < 2);
            status
                .warnings
                .extend((!node.votes).then(|| Warning::NotVoting { node: node.name(), pair: true }));
            status.nodes.push(node);
        }
        status
    }

    /// Whether each warning has its usual text.
    fn are_usual(status: &Status) -> Vec<bool> {
        let texts = warnings::sentences(status, &OnDisk::default(), Reader::OPERATOR);
        status
            .warnings
            .iter()
            .zip(texts)
            .map(|(warning, text)| warning.describe(Reader::OPERATOR) == text)
            .collect()
    }

    #[test]
    fn a_change_that_waits_for_an_absent_node_names_it() {
        let mut status = growing_pair();
        let remedy = "start node 3 (10.0.0.4), or remove it from `nodes`";
        let texts = warnings::sentences(&status, &OnDisk::default(), Reader::OPERATOR);
        assert!(texts[0].contains(remedy) && texts[1].contains(remedy), "{texts:?}");

        // With its partner, a node of a pair can give the running node a vote.
        status.nodes[1].up = true;
        assert_eq!(are_usual(&status), [false, true, true]);
        status.nodes[3].up = true;
        assert_eq!(are_usual(&status), [true; 3]);
    }

    /// Nodes 0 and 1 have no list, and wait for node 2.
    fn new_cluster() -> Status {
        let mut status = Status { quorum_lost: true, ..Status::default() };
        status
            .nodes
            .extend((0..3).map(|number| NodeStatus::new(number.into(), [10, 0, 0, number + 1].into())));
        status.missing_founders.push(status.nodes[2].address);
        status
    }

    #[test]
    fn a_new_cluster_names_its_missing_node_and_advises_no_forced_quorum() {
        let advice = advice(&new_cluster()).join("\n");
        assert!(advice.contains("It waits for node 2 (10.0.0.3):"), "{advice}");
        assert!(!advice.contains("force-quorum"), "{advice}");
    }

    #[test]
    fn a_forced_quorum_is_not_advised_while_beacons_reach_a_lost_node() {
        let mut status = new_cluster();
        status.missing_founders.clear();
        status.nodes.iter_mut().for_each(|node| node.up = node.number < 2);

        for (reached, expected) in [(vec![], HOSTS_LOST), (vec![1], HOSTS_LOST), (vec![1, 2], CUT_OFF)] {
            status.beacons = vec![BeaconStatus { reaches: reached, ..BeaconStatus::default() }];
            assert_eq!(advice(&status), [expected]);
        }
    }

    #[test]
    fn founding_by_a_majority_is_not_advised_beside_a_node_with_a_list() {
        let mut status = new_cluster();
        let address = status.nodes[2].address;
        let voters = vec![address];
        status.node_lists.push(HostList {
            address,
            voters,
            committed: true,
            founded: None,
            removed: false,
            active: false,
        });

        let advice = advice(&status).join("\n");
        assert!(advice.contains("one is known to node 2 (10.0.0.3)"), "{advice}");
        assert!(!advice.contains("new-cluster = true"), "{advice}");
    }

    #[test]
    fn a_reload_is_still_advised_while_the_files_name_different_nodes() {
        let mut status = growing_pair();
        let node = status.nodes[2].name();
        status.warnings.push(Warning::ConfigDiffers { node, sections: vec!["nodes".into()] });
        assert_eq!(are_usual(&status), [true; 4]);
    }
}
