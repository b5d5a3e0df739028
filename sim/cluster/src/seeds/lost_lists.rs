//! Sequences that leave hosts with node lists that contradict each other.

use standin_sim_engine::world::ids::HostId;

use super::script::{Script, without};

pub(super) const ABANDON: &str = "abandon-first-list";
pub(super) const NEED_REMOVED: &str = "need-removed-node";
pub(super) const NEED_UNNAMED: &str = "need-unnamed-host";

/// All nodes are replaced while one is down. It is then added again, together with another old host that has lost its list.
pub(super) fn replace_all(it: &mut Script<'_>) {
    let (old, new) = (it.nodes.clone(), it.some(&it.spares(), 1, 3));
    let returning = it.some(&old, 2, 2);
    let (absent, running) = (returning[0], without(&old, &returning[..1]));
    it.say(&format!("power-off {absent}"));
    it.each("crash", &new);
    it.each("delete-node-list", &new);
    let file = it.naming(&new);
    running.iter().for_each(|host| it.edit(*host, &file, Some("reload")));
    it.wait(500, 1_500);
    for &host in &new {
        it.edit(host, &file, None);
        it.boot(host);
    }
    it.wait(6_000, 9_000);
    it.each("stop", &running);
    it.wait(1_000, 2_000);
    it.say(&format!("delete-node-list {}", returning[1]));
    let nodes = [&returning[..], &new].concat();
    let file = it.naming(&nodes);
    for host in returning {
        it.edit(host, &file, None);
        it.boot(host);
    }
    it.wait(100, 6_000);
    it.roll_out(&new, &file);
    (it.former_nodes, it.nodes) = (new, nodes);
}

/// A node of a pair loses its list and founds the pair again. Both then restart with a file that names a third host: a
/// spare, or a removed node that has kept running.
pub(super) fn found_pair_twice(it: &mut Script<'_>) {
    let old = it.nodes.clone();
    let pair = it.some(&old, 2, 2);
    let third = if old.len() == 2 { it.pick(&it.spares()) } else { without(&old, &pair)[0] };
    if old.len() > 2 {
        it.roll_out(&old, &it.naming(&pair));
        it.wait(2_500, 4_000);
    }
    it.each("crash", &pair);
    it.say(&format!("delete-node-list {}", pair[0]));
    it.boot(pair[0]);
    it.wait(1_500, 3_500);
    it.say(&format!("crash {}", pair[0]));
    let nodes = [pair[0], pair[1], third];
    restart_with(it, &nodes);
    (it.former_nodes, it.nodes) = (pair, nodes.to_vec());
}

/// One node of a pair founds a new pair with a spare host. The other starts with that file too, and then gets its old one back
/// before the others do.
pub(super) fn swap_partner(it: &mut Script<'_>) {
    let (pair, stays, new) = (it.nodes.clone(), it.node(), it.pick(&it.spares()));
    let (leaves, file) = (without(&pair, &[stays])[0], it.naming(&[stays, new]));
    it.each("crash", &[leaves, stays, new]);
    it.each("delete-node-list", &[stays, new]);
    it.apart(&[leaves], |it| {
        for host in [stays, new, leaves] {
            it.edit(host, &file, None);
            it.boot(host);
        }
        it.wait(2_000, 4_000);
    });
    it.wait(3_500, 5_000);
    let file = it.naming(&pair);
    it.edit(leaves, &file, Some("reload"));
    it.wait(10, 2_000);
    it.roll_out(&[stays, new], &file);
    it.wait(2_000, 5_000);
    it.say(&format!("stop {new}"));
}

/// Two nodes lose their lists, and one crashes as it founds a pair with the other. Both then start with a file that names a
/// third node too.
pub(super) fn abandon_first_list(it: &mut Script<'_>) {
    let old = it.nodes.clone();
    let nodes = it.some(&old, 3, 3);
    it.each("crash", &old);
    it.each("delete-node-list", &nodes[..2]);
    found_pair(it, [nodes[0], nodes[1]], (740, 850));
    restart_with(it, &nodes);
    (it.former_nodes, it.nodes) = (old, nodes);
}

/// One of three nodes learns late that it was removed. The others then lose their lists, and one of them founds a pair with it.
pub(super) fn need_removed_node(it: &mut Script<'_>) {
    pair_with_removed_node(it, (1_200, 2_500));
}

/// The same, but the founder crashes before its first list is committed.
pub(super) fn propose_to_removed_node(it: &mut Script<'_>) {
    pair_with_removed_node(it, (800, 920));
}

fn pair_with_removed_node(it: &mut Script<'_>, founder_runs_ms: (u64, u64)) {
    let (nodes, removed) = (it.nodes.clone(), it.node());
    let rest = without(&nodes, &[removed]);
    it.during(&format!("crash {removed}"), |it| {
        it.roll_out(&rest, &it.naming(&rest));
        it.wait(2_500, 4_000);
    });
    it.wait(200, 1_000);
    it.each("crash", &rest);
    it.each("delete-node-list", &rest);
    found_pair(it, [rest[0], removed], founder_runs_ms);
    restart_with(it, &nodes);
}

/// The first of two hosts starts with a file that names them, and crashes after so many milliseconds.
fn found_pair(it: &mut Script<'_>, pair: [HostId; 2], (least, most): (u64, u64)) {
    it.edit(pair[0], &it.naming(&pair), None);
    it.boot(pair[0]);
    it.wait(least, most);
    it.say(&format!("crash {}", pair[0]));
}

/// These hosts get a file that names them, and start or reload.
fn restart_with(it: &mut Script<'_>, nodes: &[HostId]) {
    let file = it.naming(nodes);
    for &host in nodes {
        it.edit(host, &file, Some("sighup"));
        it.boot(host);
    }
    it.rest();
}

/// All lists are lost. A spare host founds a pair with a node that is down, and restarts while it adds the others. The nodes
/// then return to their old file.
pub(super) fn need_unnamed_host(it: &mut Script<'_>) {
    let (nodes, absent, spare) = (it.nodes.clone(), it.node(), it.pick(&it.spares()));
    let all = [&nodes[..], &[spare]].concat();
    it.each("crash", &all);
    it.each("delete-node-list", &all);
    it.edit(spare, &it.naming(&[absent, spare]), None);
    it.boot(spare);
    it.wait(1_500, 4_000);
    let file = it.naming(&all);
    it.edit(spare, &file, Some("reload"));
    it.wait(500, 1_500);
    for host in without(&nodes, &[absent]) {
        it.edit(host, &file, None);
        it.boot(host);
    }
    it.wait(100, 700);
    it.say(&format!("restart {spare}"));
    it.wait(500, 2_000);
    it.edit(spare, &it.naming(&nodes), Some("sighup"));
    restart_with(it, &nodes);
    it.former_nodes = all;
}
