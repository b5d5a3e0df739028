//! What the status says about the cluster key.

use std::net::IpAddr;
use std::path::Path;

use serde_json::{Value, json};
use standin_cluster::{KeyStatus, NodeStatus, PeerKey, Status};

use crate::config::words::joined;
use crate::runtime::cluster_key::peers::Has;

/// Why a node's key keeps it out of the cluster, in the words of the daemon's log.
pub(crate) fn mismatch(key: &KeyStatus, node: IpAddr) -> Option<String> {
    let has = match key.peers.get(&node)? {
        PeerKey::None if key.rejects(node) => Has::None,
        PeerKey::Other => Has::Other,
        PeerKey::This | PeerKey::Older | PeerKey::None => return None,
    };
    has.problem(Path::new(key.file.as_ref()?))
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
    let file = status.key.as_ref()?.file.as_ref()?;
    let names = joined(status.nodes_lacking_key().map(NodeStatus::name), ", ");
    (!names.is_empty()).then(|| {
        format!(
            "Key: still missing on node {names}. Run `standin apply` here, or copy {file} there and run `standin reload`."
        )
    })
}
