//! What the status says about the cluster key.

use std::net::IpAddr;
use std::path::PathBuf;

use serde_json::{Value, json};
use standin_cluster::{KeyStatus, NodeStatus, PeerKey, Status};

use crate::config::words::joined;
use crate::runtime::cluster_key::peers::{Has, Peers};

/// What a cluster without a key is told.
pub(crate) const NONE: &str =
    "none, so anyone who can spoof a node's IP address can control the cluster (`standin key` creates one)";

/// Why a node's key keeps it out of the cluster, in the words of the daemon's log.
pub(crate) fn mismatch(key: &KeyStatus, node: IpAddr) -> Option<String> {
    let mut peers = Peers::default();
    (peers.key_file, peers.or_none) = (key.file.as_ref().map(PathBuf::from), key.accept_without_key);
    match key.peers.get(&node) {
        Some(PeerKey::Other) => peers.problem(Has::Other),
        Some(PeerKey::None) => peers.problem(Has::None),
        _ => None,
    }
}

/// The two parts of a [`mismatch`], for a node that is down.
pub(crate) fn cause_and_remedy(status: &Status, node: &NodeStatus) -> Option<(String, String)> {
    let text = mismatch(status.key.as_ref().filter(|_| !node.up)?, node.address)?;
    text.split_once(": ").map(|(cause, remedy)| (cause.into(), remedy.into()))
}

/// The field `key` of `standin status --json`.
pub(crate) fn to_json(status: &Status) -> Value {
    let Some(key) = &status.key else { return Value::Null };
    let lacking: Vec<_> = status.nodes_lacking_key().map(|node| node.number).collect();
    json!({ "file": key.file, "accept_without_key": key.accept_without_key, "nodes_lacking_it": lacking })
}

/// What the operator should do next about the key, if anything.
pub(crate) fn advice(status: &Status) -> Option<String> {
    let key = status.key.as_ref()?;
    let Some(file) = &key.file else { return Some(format!("Key: {NONE}.")) };
    let names = joined(status.nodes_lacking_key().map(NodeStatus::name), ", ");
    if !names.is_empty() {
        return Some(format!(
            "Key: still missing on node {names}. Run `standin apply` here, or copy {file} there and run `standin reload`."
        ));
    }
    let mut others = status.nodes.iter().filter(|node| node.number != status.this_node);
    let all_have_it = others.all(|node| key.peers.get(&node.address) == Some(&PeerKey::This));
    (key.accept_without_key && all_have_it).then(|| {
        "Key: all nodes have it. Remove `accept-without-key` from standin.toml, and run `standin apply`, or `standin reload` on each.".into()
    })
}
