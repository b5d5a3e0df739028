//! The sequence in which a spare host boots as a clone of a running node.

use standin_base::rng::Rng;
use standin_sim_engine::world::ids::HostId;

use super::script::{Script, without};

pub(super) const NAME: &str = "clone-node";

/// The share of the runs with three or more nodes and a spare host that begin with it, in millionths.
const SHARE: u32 = 60_000;
const STREAM: u64 = 91;

/// Perhaps begins a run with the sequence; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let is_possible = it.steps.is_empty() && it.nodes.len() > 2 && !it.spares().is_empty();
    if wanted.contains(&NAME) && is_possible && (rng.chance(SHARE) || wanted.len() == 1) {
        it.begin(NAME, rng);
        clone_node(it);
        it.end();
    }
}

pub(super) fn clone_node(it: &mut Script<'_>) {
    let (original, spare) = (it.pick(&it.servers()), it.pick(&it.spares()));
    let peers = without(&it.nodes, &[original]);
    it.during(&format!("clone {original} {spare}"), |it| {
        // The peers' neighbour caches change between the two hosts.
        for _ in 0..it.rng.between(1, 3) {
            let misled = if it.chance(50) { peers.clone() } else { it.some(&peers, 0, peers.len()) };
            divert(it, &misled, original);
        }
    });
}

/// For a while the packets of these peers reach the clone.
fn divert(it: &mut Script<'_>, peers: &[HostId], original: HostId) {
    match peers {
        [] => it.wait(1_000, 6_000),
        [peer, rest @ ..] => {
            it.during(&format!("cut private {peer} -> {original}"), |it| divert(it, rest, original));
        }
    }
}
