//! What a dense seed of a gossip cluster draws differently.

use standin_base::rng::Rng;
use standin_sim_engine::kit::Configured;
use standin_sim_engine::plan::fault_families::{pick, settings_on};

/// Faults that start a failover, and commands that change owners or members, are frequent. Those without effect are left out.
pub(super) const WEIGHTS: &[(&str, u64)] = &[
    ("power", 3),
    ("crash", 2),
    ("pause", 3),
    ("partition", 3),
    ("partial", 2),
    ("failover", 6),
    ("import", 3),
    ("bumpepoch", 2),
    ("forget", 2),
    ("meet", 2),
    ("public-restart", 0),
    ("public-interface", 0),
    ("public-cable", 0),
    ("address-del", 0),
    ("address-add", 0),
    ("scripts", 0),
    ("lock-lost", 0),
    ("lock-stall", 0),
    ("lock-reach", 0),
];

/// Hosts, masters and witnesses: three voters, and one or two replicas for some master.
const SHAPES: [(u32, u32, u32); 6] = [(4, 3, 0), (4, 2, 1), (5, 1, 2), (5, 1, 2), (6, 2, 1), (6, 3, 0)];

/// Seven of eight clusters are small and have a short node timeout, which makes a failover cheap to simulate.
pub(super) fn draw_cluster(rng: &mut Rng) -> Configured {
    if rng.chance(125_000) {
        return Configured::default();
    }
    let (nodes, masters, witnesses) = pick(rng, &SHAPES);
    let settings = settings_on([
        (true, "masters", masters.to_string()),
        (true, "witnesses", witnesses.to_string()),
        (true, "clusters", "1".into()),
        (true, "node-timeout", pick(rng, &["500", "1000"]).into()),
        (true, "repl-ping", "1".into()),
    ]);
    Configured { nodes: Some(nodes), settings, ..Configured::default() }
}
