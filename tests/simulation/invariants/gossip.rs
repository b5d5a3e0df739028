//! Wrong histories of a Redis Cluster. Of six nodes, n0 to n2 are the masters of n3 to n5.

use standin_gossip::notice::{EpochCause, Notice};
use standin_gossip::types::{Epoch, NodeId};
use standin_sim_engine::world::ids::HostId;
use standin_sim_gossip::GossipKit;

use super::{CalmCluster, Proof, assert_all_fail};

#[test]
fn every_invariant_of_redis_cluster_is_seen_to_fail() {
    assert_all_fail(PROOFS);
}

const PROOFS: &[Proof<GossipKit>] = &[
    ("clusters-stay-apart", "nodes 6; set clusters 2", |cluster| {
        let (id, _) = claim(cluster, 5);
        cluster.forge(0, Notice::Met { id, address: ([10, 0, 0, 6], 6379).into() });
    }),
    ("one-winner-per-epoch", "nodes 6", |cluster| {
        let epoch = Epoch(100);
        for replica in [3, 4] {
            let (to, _) = claim(cluster, replica);
            cluster.forge(replica, Notice::ElectionStarted { epoch, needed: 2 });
            cluster.forge(1, Notice::VoteGranted { to, epoch }).forge(2, Notice::VoteGranted { to, epoch });
            cluster.forge(replica, Notice::Promoted { epoch, votes: 2 });
        }
    }),
    ("config-epoch-grows", "nodes 6", |cluster| {
        let (to, epoch) = claim(cluster, 0);
        cluster.forge(1, Notice::SlotsMoved { to, count: 1, epoch });
        cluster.forge(0, Notice::EpochTaken { epoch, cause: EpochCause::Bump });
    }),
    ("epoch-is-durable", "nodes 6", |cluster| {
        let (to, saved) = claim(cluster, 0);
        cluster.forge(1, Notice::SlotsMoved { to, count: 1, epoch: Epoch(saved.0 + 1) });
    }),
    ("converged-after-heal", "nodes 6", |cluster| cluster.act("cut n0 | n1").wait(20).finish()),
    ("replica-equals-master", "nodes 6", |cluster| {
        cluster.act("cut n0 | n3").act("write 100 7").wait(1).finish();
    }),
    ("slot-loss-needs-a-failover", "nodes 6", |cluster| {
        cluster.act("write 100 7").wait(1).secretly("failover n3", 20_000).finish();
    }),
];

/// A node's name and config epoch.
fn claim(cluster: &CalmCluster<GossipKit>, host: u32) -> (NodeId, Epoch) {
    let me = cluster.0.world.host(HostId(host)).machine().expect("it runs").table().me();
    (me.id, me.epoch)
}
