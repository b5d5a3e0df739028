//! Hosts without a node list start while some nodes of their file are missing.

use standin_base::rng::Rng;
use standin_sim_engine::world::ids::HostId;

use super::script::{Script, without};

pub(super) const NAME: &str = "found-cluster";
const STREAM: u64 = 1_864;

/// Perhaps makes [`found_cluster`] the first sequence of a run; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let percent = rng.below(100);
    let is_due = it.steps.is_empty() && percent >= 90;
    if wanted.contains(&NAME) && (wanted.len() == 1 || is_due) {
        it.begin(NAME, rng);
        found_cluster(it);
        it.end();
    }
}

pub(super) fn found_cluster(it: &mut Script<'_>) {
    if it.spares().len() >= 2 && it.chance(60) {
        grow_out_of_reach(it);
    } else if it.nodes.len() > 2 {
        set_up_again(it);
    }
}

/// New hosts are a majority of their file, and start before they can reach the node of the cluster that it names.
fn grow_out_of_reach(it: &mut Script<'_>) {
    let old = it.nodes.clone();
    let added = it.some(&it.spares(), 2, 3);
    let named = it.node();
    let first_file = it.naming(&[&added[..], &[named]].concat());

    erase(it, &added);
    it.apart(&added, |it| {
        for &host in &added {
            it.edit(host, &first_file, None);
            it.boot(host);
        }
        it.rest();
    });
    it.wait(500, 4_000);

    let all = [&old[..], &added].concat();
    it.roll_out(&all, &it.naming(&all));
    it.former_nodes = old;
    it.nodes = all;
}

/// All hosts are installed again, perhaps by `standin apply --no-start`. A minority starts late, and a fault may interrupt
/// the founding.
fn set_up_again(it: &mut Script<'_>) {
    let nodes = it.nodes.clone();
    let late = it.some(&nodes, 1, (nodes.len() - 1) / 2);
    let early = without(&nodes, &late);

    erase(it, &nodes);
    if it.chance(50) {
        // An interrupted `apply` has marked only some.
        let marked = if it.chance(80) { nodes.clone() } else { it.some(&nodes, 1, nodes.len()) };
        it.each("mark-founder", &marked);
    }
    for &host in &early {
        it.boot(host);
        it.wait(1, 500);
    }
    it.rest();

    for &host in &late {
        it.boot(host);
    }
    if it.chance(50) {
        it.wait(10, 1_000);
        let host = it.node();
        let verb = it.pick(&["power-off", "crash"]);
        it.during(&format!("{verb} {host}"), Script::rest);
    }
}

fn erase(it: &mut Script<'_>, hosts: &[HostId]) {
    it.each("power-off", hosts);
    it.each("delete-node-list", hosts);
    it.wait(100, 2_000);
}
