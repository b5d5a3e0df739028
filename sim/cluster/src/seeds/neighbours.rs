//! Sequences with hosts that must stay out of the cluster: an unrelated one on the same network, and new hosts that may
//! only join.

use standin_base::rng::Rng;
use standin_sim_engine::world::ids::HostId;

use super::script::{Script, without};

pub(super) const UNRELATED: &str = "unrelated-cluster";
pub(super) const JOIN_ONLY: &str = "join-only";
const STREAM: u64 = 90;

/// Begins a few runs with one of the sequences; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let percent = rng.below(100);
    let is_drawn = |name: &str, is_due: bool| wanted == [name] || is_due && wanted.contains(&name);
    if it.nodes.len() > 2 && !it.config().addresses.is_empty() && is_drawn(UNRELATED, percent < 4) {
        it.begin(UNRELATED, rng);
        unrelated_cluster(it);
        it.end();
    } else if !it.spares().is_empty() && is_drawn(JOIN_ONLY, percent >= 95) {
        it.begin(JOIN_ONLY, rng);
        join_only(it);
        it.end();
    }
}

/// A node is reinstalled for a cluster with another address, and stays in `nodes`. Daemons of both clusters restart.
pub(super) fn unrelated_cluster(it: &mut Script<'_>) {
    let reused = it.node();
    let (rest, other) = (without(&it.nodes, &[reused]), [vec![reused], it.some(&it.spares(), 0, 2)].concat());
    let file = [it.naming(&other), vec!["vips 10.1.77.77/16".to_owned()]].concat();
    reinstall(it, &other, &file);
    for _ in 0..2 {
        it.wait(1_500, 4_000);
        let (verb, hosts) =
            (it.pick(&["restart", "restart-gracefully"]), it.some(&[&rest[..], &other].concat(), 1, 3));
        it.each(verb, &hosts);
    }
    it.rest();
    reinstall(it, &other, &["original".to_owned()]);
}

/// New hosts with `new-cluster = false` start first and out of reach, perhaps beside a node that has lost its disk.
pub(super) fn join_only(it: &mut Script<'_>) {
    let (old, added) = (it.nodes.clone(), it.some(&it.spares(), 2, 3));
    let blank = [&added[..], &it.some(&old, 0, (old.len() - 1) / 2)].concat();
    let new = [&old[..], &added].concat();
    let file = [it.naming(&new), vec!["new-cluster false".to_owned()]].concat();
    it.apart(&blank, |it| {
        reinstall(it, &blank, &file);
        it.wait(1_500, 4_000);
    });
    it.roll_out(&without(&old, &blank), &file);
    it.rest();
    // Some operators keep the option.
    if it.chance(60) {
        it.roll_out(&new, &["new-cluster true".to_owned()]);
    }
    (it.former_nodes, it.nodes) = (old, new);
}

fn reinstall(it: &mut Script<'_>, hosts: &[HostId], file: &[String]) {
    it.each("power-off", hosts);
    it.each("delete-node-list", hosts);
    it.wait(100, 2_000);
    for &host in hosts {
        it.edit(host, file, None);
        it.boot(host);
    }
}
