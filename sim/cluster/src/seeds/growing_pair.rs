//! A pair gets up to three new nodes, while cuts and stalls strike around the commit of the list that ends it.
//!
//! A larger cluster first shrinks to a pair. The sequence itself does not disturb beacons, so it excuses no split brain.

use standin_base::rng::Rng;
use standin_sim_engine::world::ids::HostId;

use super::script::{Script, joined, without};

pub(super) const NAME: &str = "grow-pair";
const STREAM: u64 = 1_670;

/// Perhaps makes [`grow_pair`] the first sequence of a run; always if no other sequence is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let is_possible = it.nodes.len() >= 2 && it.hosts().len() > 2;
    if wanted.contains(&NAME)
        && is_possible
        && it.steps.is_empty()
        && (wanted.len() == 1 || rng.chance(300_000))
    {
        it.begin(NAME, rng);
        grow_pair(it);
        it.end();
    }
}

pub(super) fn grow_pair(it: &mut Script<'_>) {
    if it.has_second_path() {
        it.say("reconfigure all second-path none");
    }
    it.wait(2_500, 3_500);
    let pair = it.some(&it.nodes.clone(), 2, 2);
    let removed = without(&it.nodes, &pair);
    if !removed.is_empty() {
        change_nodes(it, pair.clone());
        it.wait(2_500 + 1_000 * removed.len() as u64, 3_500 + 1_000 * removed.len() as u64);
        it.each("stop", &removed);
        it.wait(1_000, 1_500);
    }
    let added = it.some(&it.spares(), 1, 3);
    change_nodes(it, [pair.clone(), added.clone()].concat());
    added.iter().for_each(|host| it.boot(*host));

    // Each step with its time in milliseconds from now. The third vote is proposed after about 0.8 s.
    let cut_at = if it.chance(60) { it.rng.between(600, 1_000) } else { it.rng.below(1_600) };
    let mut steps = partition(it, &pair, &added, cut_at);
    let mut at = cut_at.saturating_sub(it.rng.below(400));
    for _ in 0..it.rng.between(2, 6) {
        let gap = it.pick(&[10, 150, 600]);
        at += it.rng.below(gap);
        let host = if it.chance(80) { it.pick(&pair) } else { it.node() };
        let (fault, repair) = fault(it, host);
        steps.push((at, fault));
        steps.extend(repair.map(|repair| (at + it.rng.between(20, 1_200), repair)));
    }
    it.say_at(steps);
}

fn change_nodes(it: &mut Script<'_>, nodes: Vec<HostId>) {
    let step = it.reload_naming(&nodes);
    it.say(&step);
    it.former_nodes = std::mem::replace(&mut it.nodes, nodes);
}

/// Cuts one node of the pair off, perhaps with a new node. One direction may return long before the other.
fn partition(it: &mut Script<'_>, pair: &[HostId], added: &[HostId], at: u64) -> Vec<(u64, String)> {
    let host = it.pick(pair);
    let side = if it.chance(30) { vec![host, it.pick(added)] } else { vec![host] };
    let others = without(&it.hosts(), &side);
    let ways = format!("private {} | {}", joined(&side, " "), joined(&others, " "));
    let mut until = at + it.rng.between(300, 1_000);
    let mut steps = vec![(at, format!("cut {ways}"))];
    if it.chance(50) {
        steps.extend(others.iter().map(|other| (until, format!("mend private {host} -> {other}"))));
        until += it.rng.between(500, 1_500);
    } else if it.chance(50) {
        until = at + 4_000;
    }
    steps.push((until, format!("mend {ways}")));
    steps
}

/// A stall, a loss of some messages or a reason to move addresses, and the step that ends it.
fn fault(it: &mut Script<'_>, host: HostId) -> (String, Option<String>) {
    match it.rng.below(8) {
        0 | 1 => (format!("drain {host} force"), Some(format!("undrain {host}"))),
        2 => (format!("restart {host}"), None),
        3 => {
            let message = it.pick(&["grant", "heartbeat"]);
            (format!("firewall {host} message {message}"), Some(format!("firewall {host} off")))
        }
        _ => (format!("pause {host}"), Some(format!("resume {host}"))),
    }
}
