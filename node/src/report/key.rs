//! What the status says about the cluster key.

use standin_cluster::{Audience, NodeStatus, PeerKey, Reader, Status, Suggested};

use crate::config::words::joined;
use crate::runtime::cluster_key::peers::Has;

/// A key, or the lack of one, that keeps a node out of the cluster. It has the words of the daemon's log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WrongKey {
    has: Has,
    /// The path of this host's key.
    file: String,
}

impl WrongKey {
    /// That of a node which is down.
    pub(super) fn of(status: &Status, node: &NodeStatus) -> Option<Self> {
        if node.up {
            return None;
        }

        let key = status.key.as_ref()?;
        let has = match key.peers.get(&node.address)? {
            PeerKey::None if key.rejects(node.address) => Has::None,
            PeerKey::Other => Has::Other,
            PeerKey::This | PeerKey::Older | PeerKey::None => return None,
        };
        Some(Self { has, file: key.file.clone()? })
    }

    /// Words that go on from the node's name.
    pub(super) fn cause(&self) -> &'static str {
        self.has.cause().unwrap_or_default()
    }

    pub(super) fn remedy(&self, reader: Reader<'_>) -> String {
        let file = if reader.audience == Audience::Operator { &self.file } else { "the key file" };
        self.has.remedy(file, reader).unwrap_or_default()
    }
}

/// What the operator should do next about the key, if anything. Nobody else is told which nodes lack it.
pub(crate) fn advice(status: &Status, reader: Reader<'_>) -> Option<String> {
    let file = status.key.as_ref()?.file.as_ref()?;
    let names = joined(status.nodes_lacking_key().map(NodeStatus::name), ", ");

    (reader.audience == Audience::Operator && !names.is_empty()).then(|| {
        format!(
            "Key: still missing on node {names}. Run {} here, or copy {file} there and run {}.",
            reader.command("apply"),
            Suggested::elsewhere("reload")
        )
    })
}
