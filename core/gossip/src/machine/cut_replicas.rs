//! Replicas that cannot reach their master although the witness can, as when the link between two sites has failed.
//!
//! No node reports an error then. But the replicas' data ages, and after a while none of them may be elected.

use standin_base::sorted::SortedMap;
use standin_base::time::{Duration, Instant};

use super::super::table::Node;
use super::super::types::NodeId;

/// A suspicion counts after a node timeout, and at least this time. A failover takes less.
const LASTING_MIN: Duration = Duration::from_secs(10);

/// What a replica has said of its master in an unbroken series of packets.
#[derive(Clone, Copy, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
struct Suspicion {
    master: NodeId,
    first: Instant,
    last: Instant,
}

/// The suspicion of each replica that has one.
#[derive(Clone, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub(super) struct CutReplicas(SortedMap<NodeId, Suspicion>);

impl CutReplicas {
    /// A packet of a replica has had gossip. That names all nodes which its sender suspects, so perhaps its master.
    pub(super) fn heard(&mut self, now: Instant, replica: NodeId, suspected_master: Option<NodeId>) {
        let before = self.0.remove(&replica);
        if let Some(master) = suspected_master {
            let first = before.filter(|it| it.master == master).map_or(now, |it| it.first);
            self.0.insert(replica, Suspicion { master, first, last: now });
        }
    }

    /// Forgets the suspicions that the witness shares, or whose nodes have gone.
    pub(super) fn retain(&mut self, is_reached: impl Fn(&NodeId) -> bool) {
        self.0.retain(|replica, suspicion| is_reached(replica) && is_reached(&suspicion.master));
    }

    pub(super) fn contains(&self, replica: &Node, node_timeout: Duration) -> bool {
        self.0.get(&replica.id).is_some_and(|it| it.last.since(it.first) >= node_timeout.max(LASTING_MIN))
    }
}
