//! Who has ordered the drains, the pause and the moves that are in effect, in words. Only operators learn of users and reasons.

use standin_cluster::{AddressStatus, Attribution, NodeName, Reader, Status};

/// A sentence for each drain and for the pause.
pub(crate) fn sentences(status: &Status, reader: Reader<'_>) -> Vec<String> {
    let mut sentences = Vec::new();
    for node in &status.nodes {
        if let Some(by) = node.drained_by.as_ref().and_then(|by| by.describe(reader)) {
            sentences.push(format!("Node {} was drained by {by}.", node.name()));
        }
    }

    sentences.extend(pauser(status, reader).map(|by| format!("The cluster was paused by {by}.")));
    sentences
}

/// Who has drained these nodes. Of several, each is named.
pub(super) fn drainers(status: &Status, nodes: &[NodeName], reader: Reader<'_>) -> Vec<String> {
    let drainer = |name: &NodeName| {
        let by = status.node(name.number)?.drained_by.as_ref()?.describe(reader)?;
        Some(if nodes.len() == 1 { by } else { format!("{by}, for node {name}") })
    };
    nodes.iter().filter_map(drainer).collect()
}

pub(super) fn pauser(status: &Status, reader: Reader<'_>) -> Option<String> {
    status.paused_by.as_ref()?.describe(reader)
}

/// The note on an address that is pinned.
pub(crate) fn pin(address: &AddressStatus, reader: Reader<'_>) -> Option<String> {
    if !address.moved_by_hand {
        return None;
    }

    let mover = address.moved_by.as_ref();
    Some(match mover.and_then(|by| by.describe(reader)) {
        Some(by) if mover.is_some_and(Attribution::is_drill) => format!("moved by {by}"),
        Some(by) => format!("moved manually by {by}"),
        None => "moved manually".into(),
    })
}
