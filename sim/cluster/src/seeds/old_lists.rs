//! A sequence in which the cluster starts from the stored node lists of a release without cluster identities, or
//! one node from a list that was cut short.

use standin_base::rng::Rng;
use standin_sim_engine::world::ids::HostId;

use super::script::{Script, without};

pub(super) const NAME: &str = "upgrade-lists";
const STREAM: u64 = 2_098;
const CUT_STREAM: u64 = 1_867;

/// Perhaps begins a run that has no sequence yet with this one. Later lists may have state that format 1 never had.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let is_drawn = wanted.len() == 1 || it.steps.is_empty() && rng.chance(300_000);
    if wanted.contains(&NAME) && is_drawn && it.nodes.len() > 2 {
        it.begin(NAME, rng);
        upgrade(it);
        it.end();
    }
}

/// One node stays down while the cluster gets its identity, and may be removed before it returns.
pub(super) fn upgrade(it: &mut Script<'_>) {
    let (nodes, absent) = (it.nodes.clone(), it.node());
    if Rng::new(it.rng.clone().bits(), CUT_STREAM).chance(300_000) {
        return cut_list(it, absent);
    }

    let rest = without(&nodes, &[absent]);
    it.say("crash all");
    it.say("downgrade-node-list all");
    for &host in &rest {
        it.wait(1, 500);
        it.boot(host);
    }
    it.wait(500, 3_000);
    let is_removed = it.chance(70);
    if is_removed {
        it.roll_out(&rest, &it.naming(&rest));
        it.wait(3_000, 5_000);
    }
    it.boot(absent);
    it.wait(4_500, 7_000);
    if is_removed {
        it.roll_out(&rest, &it.naming(&nodes));
    }
}

/// A host boots apart from the others, with a list that has lost its last nodes. It refuses one that has a checksum.
fn cut_list(it: &mut Script<'_>, host: HostId) {
    let has_checksum = it.chance(40);
    let nodes_left = it.rng.between(1, it.nodes.len() as u64 - 1);
    it.wait(1_000, 3_000);
    it.say(&format!("power-off {host}"));
    if !has_checksum {
        it.say(&format!("downgrade-node-list {host}"));
    }
    it.say(&format!("cut-node-list {host} {nodes_left}"));

    it.apart(&[host], |it| {
        it.boot(host);
        it.wait(2_000, 5_000);
        if has_checksum {
            it.say(&format!("delete-node-list {host}"));
            it.boot(host);
            it.wait(1, 3_000);
        }
    });
}
