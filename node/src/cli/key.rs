//! `standin key`, and what `status` says of keys.

use std::path::Path;

use crate::cluster::RUN;
use crate::config::words::joined;
use crate::runtime::cluster_key::key_file::{self, Existing};
use crate::runtime::cluster_key::peers::{Has, Peers};
use serde_json::{Value, json};

use super::client::Client;
use super::cluster::{Cluster, Node};
use super::failure::{Failure, Outcome, WELL};
use super::table;

/// What a cluster without a key is told.
pub(crate) const NONE: &str =
    "none, so who can send from a node's address can command the nodes (`standin key` makes one)";

/// Makes a key.
pub(crate) fn make(file: Option<&Path>, existing: Existing, as_json: bool) -> Outcome {
    let path = file.unwrap_or(Path::new(key_file::PATH));
    key_file::make(path, existing).map_err(Failure::refused)?;
    let shown = path.display();
    if as_json {
        table::print_json(json!({ "file": path }));
        return Ok(WELL);
    }
    match existing {
        Existing::None | Existing::Replaced => table::say(format_args!(
            "{shown} has a new key. Copy this file to the other nodes, readable by root alone, and have standin.toml say \
             `key-file = \"{shown}\"`."
        )),
        Existing::Kept => table::say(format_args!(
            "{shown} has a new key, and the old one below it. Copy this file to the other nodes and run `standin reload` on \
             each. Once `standin status` names no node that lacks it, take the old line out in the same way."
        )),
    }
    Ok(WELL)
}

/// Which nodes have the cluster's key, as the daemon here knows; none where there can be no key.
pub(crate) fn known(client: &Client) -> Option<Peers> {
    client.is_by_cluster_file().then(|| Peers::read(Path::new(RUN)).ok()).flatten()
}

/// A node that is not heard for want of the key has that problem.
pub(crate) fn explain_lost(cluster: &mut Cluster, keys: &Peers) {
    for node in cluster.nodes.iter_mut().filter(|node| !node.up) {
        if let Some(problem) = keys.peers.get(&node.address).and_then(|has| keys.problem(*has)) {
            node.problems = vec![format!("lost: it {problem}")];
        }
    }
}

/// Nodes that are heard although they lack the key that this one uses.
fn lacking<'a>(cluster: &'a Cluster, keys: &Peers) -> Vec<&'a Node> {
    let lacks = |node: &&Node| match keys.peers.get(&node.address) {
        Some(Has::Older) => true,
        Some(Has::None) => keys.key_file.is_some() && keys.or_none,
        Some(Has::This | Has::Other) | None => false,
    };
    cluster.nodes.iter().filter(lacks).collect()
}

pub(crate) fn to_json(cluster: &Cluster, keys: Option<&Peers>) -> Value {
    let Some(keys) = keys else { return Value::Null };
    let lacking: Vec<_> = lacking(cluster, keys).iter().map(|node| node.number).collect();
    json!({ "file": keys.key_file, "accept_without_key": keys.or_none, "nodes_lacking_it": lacking })
}

/// What is worth a line.
pub(crate) fn in_words(cluster: &Cluster, keys: &Peers) -> Option<String> {
    let Some(file) = &keys.key_file else { return Some(format!("Key: {NONE}.")) };
    let lacking = lacking(cluster, keys);
    if lacking.is_empty() {
        let all = cluster.nodes.iter().filter(|node| node.number != cluster.here);
        let all_have = all.into_iter().all(|node| keys.peers.get(&node.address) == Some(&Has::This));
        return (keys.or_none && all_have).then(|| {
            "Key: all nodes have it. Take `accept-without-key` out of standin.toml, and run `standin reload` on each.".into()
        });
    }
    let (file, names) = (file.display(), joined(lacking.iter().map(|node| node.name()), ", "));
    Some(format!("Key: still lacking on node {names}. Copy {file} there, and run `standin reload` there."))
}
