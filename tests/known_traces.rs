//! Known seeds leave the traces that are on record, on every machine and in every build: these tests run
//! in a debug build and in an optimised one.

use standin_sim_cluster::ClusterKit;
use standin_sim_ctdb::CtdbKit;
use standin_sim_engine::campaign::run_seed;
use standin_sim_engine::kit::Kit;
use standin_sim_engine::plan::Overrides;
use standin_sim_gossip::GossipKit;

/// Two seeds and their hashes. They may change with a commit that changes what happens in a run: the
/// machine, the world, a plan's draws. Its message says why. Never with one that only makes a
/// run faster or names things anew, and never between debug and release or two machines.
const KNOWN: [(u64, u64); 2] = [(42, 0x4f6a_fae0_aeb8_b3d3), (1_000_003, 0xa645_8cc5_6b85_1165)];

/// The same of the other protocol.
const KNOWN_GOSSIP: [(u64, u64); 2] = [(42, 0x4956_e406_7583_3dc8), (1_000_004, 0xdeea_560f_4ad3_6422)];

/// The same of a `standin.toml` cluster.
const KNOWN_CLUSTER: [(u64, u64); 2] = [(1, 0xfeb1_7c66_6d63_54cb), (42, 0x9363_a7e7_0243_42cc)];

fn hash_of<K: Kit>(seed: u64) -> u64 {
    run_seed::<K>(seed, &Overrides::default(), false).expect("a seed draws settings that can be").hash
}

fn hash(seed: u64) -> u64 {
    hash_of::<CtdbKit>(seed)
}

#[test]
fn known_seeds_leave_known_traces() {
    let found = KNOWN.map(|(seed, _)| (seed, hash(seed)));
    assert_eq!(found, KNOWN, "\nfound {found:#018x?}\nknown {KNOWN:#018x?}");
    let found = KNOWN_GOSSIP.map(|(seed, _)| (seed, hash_of::<GossipKit>(seed)));
    assert_eq!(found, KNOWN_GOSSIP, "\nfound {found:#018x?}\nknown {KNOWN_GOSSIP:#018x?}");
    let found = KNOWN_CLUSTER.map(|(seed, _)| (seed, hash_of::<ClusterKit>(seed)));
    assert_eq!(found, KNOWN_CLUSTER, "\nfound {found:#018x?}\nknown {KNOWN_CLUSTER:#018x?}");
}
