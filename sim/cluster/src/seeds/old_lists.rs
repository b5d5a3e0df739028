//! A sequence in which the cluster starts from the stored node lists of a release without cluster identities.

use standin_base::rng::Rng;

use super::script::{Script, without};

pub(super) const NAME: &str = "upgrade-lists";
const STREAM: u64 = 2_098;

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
