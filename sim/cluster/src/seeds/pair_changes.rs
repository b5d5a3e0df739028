//! A pair's nodes or timing change while its heartbeats fail.

use standin_base::rng::Rng;
use standin_sim_engine::world::ids::HostId;

use super::script::{Script, joined, without};

pub(super) const NAME: &str = "change-pair";
const STREAM: u64 = 1_131;

/// Perhaps makes [`change_pair`] the first sequence of a run; always if no other sequence is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let share = match it.nodes.len() {
        2 => 250_000,
        3 => 50_000,
        _ => return,
    };
    if wanted.contains(&NAME) && it.steps.is_empty() && (wanted.len() == 1 || rng.chance(share)) {
        it.begin(NAME, rng);
        change_pair(it);
        it.end();
    }
}

pub(super) fn change_pair(it: &mut Script<'_>) {
    if it.has_second_path() {
        it.say("reconfigure all second-path none");
    }
    it.wait(3_500, 5_000);
    let (host, leaving) = (it.node(), it.node());
    let cut = format!("cut private {host} | {}", joined(without(&it.hosts(), &[host]), " "));
    if it.nodes.len() == 2 && it.chance(if it.spares().is_empty() { 70 } else { 20 }) {
        return it.during(&cut, |it| storm_and_longer_timing(it, host));
    }
    let added = it.spares().first().copied().filter(|_| it.nodes.len() == 2);
    let stay =
        if added.is_some() && it.chance(70) { it.nodes.clone() } else { without(&it.nodes, &[leaving]) };
    let nodes: Vec<_> = stay.into_iter().chain(added).collect();
    let file = it.naming(&nodes);
    it.nodes.clone().into_iter().for_each(|node| it.edit(node, &file, Some("reload")));
    if let Some(added) = added {
        it.edit(added, &file, None);
        it.boot(added);
    }
    it.former_nodes = std::mem::replace(&mut it.nodes, nodes);
    if host == leaving {
        it.during(&format!("removals-refuse {host}"), |it| it.wait(300, 2_500));
    } else {
        it.wait(300, 2_500);
    }
    it.during(&cut, |it| {
        it.wait(4_000, 6_000);
        let stalled = it.node();
        it.during(&format!("pause {stalled}"), |it| it.wait(500, 4_000));
        it.during(&format!("port-dead {host}"), |it| it.wait(3_000, 4_000));
        it.wait(3_500, 5_000);
    });
}

fn storm_and_longer_timing(it: &mut Script<'_>, host: HostId) {
    it.during("beacons-drop all broadcast", |it| it.wait(1_000, 4_000));
    it.say(&format!("reconfigure {host} timing 2s"));
    it.wait(2_500, 4_000);
    it.during(&format!("pause {host}"), |it| it.wait(1_000, 3_000));
    it.say(&format!("reconfigure {host} timing {}", if it.is_fast { "fast" } else { "normal" }));
    it.wait(500, 3_000);
}
