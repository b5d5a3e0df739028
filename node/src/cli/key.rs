//! `standin key`, and what `status` says of keys.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use standin_core::cluster::{KeyStatus, NodeStatus, PeerKey, Status};

use super::failure::{Failure, Outcome, WELL};
use super::table;
use crate::config::words::joined;
use crate::os::instance;
use crate::runtime::cluster_key::key_file::{self, Existing};
use crate::runtime::cluster_key::peers::{Has, Peers};

/// What a cluster without a key is told.
pub(crate) const NONE: &str =
    "none, so anyone who can spoof a node's IP address can control the cluster (`standin key` creates one)";

/// Makes a key.
pub(crate) fn make(file: Option<&Path>, existing: Existing, as_json: bool) -> Outcome {
    let path = file.unwrap_or(instance::key_file());
    key_file::make(path, existing).map_err(Failure::refused)?;
    let shown = path.display();
    if as_json {
        table::print_json(json!({ "file": path }));
        return Ok(WELL);
    }
    match existing {
        Existing::None | Existing::Replaced if file.is_none() && instance::name().is_some() => {
            table::say(format_args!(
                "{shown} has a new key. Copy it to {0} on the other nodes, readable only by root, and add `key-file = \
             \"{0}\"` to standin.toml on all.",
                key_file::PATH
            ));
        }
        Existing::None | Existing::Replaced => table::say(format_args!(
            "{shown} has a new key. Copy this file to the other nodes, readable only by root, and add `key-file = \
             \"{shown}\"` to standin.toml."
        )),
        Existing::Kept => table::say(format_args!(
            "{shown} has a new key, and the old one below it. Copy this file to the other nodes and run `standin reload` on \
             each. Once `standin status` no longer reports a node without it, remove the old line in the same way."
        )),
    }
    Ok(WELL)
}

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
