//! Sequences in which operators change the nodes, rightly or wrongly, and in which stored node lists are lost or come back.

use standin_sim_engine::world::ids::HostId;

use super::script::{Script, without};

pub(super) fn add(it: &mut Script<'_>) {
    let least = it.pick(&[1, 2]);
    let added = it.some(&it.spares(), least, 2);
    change(it, &added, &[]);
}

/// A node is added while as many as possible are dead, and starts after the others have read the new file.
pub(super) fn add_to_bare_majority(it: &mut Script<'_>) {
    let (old, added) = (it.nodes.clone(), it.pick(&it.spares()));
    let (dead, new) = (it.some(&old, old.len() / 2, old.len() / 2), [&old[..], &[added]].concat());
    it.each("power-off", &dead);
    it.wait(3_000, 5_000);
    let file = it.naming(&new);
    it.roll_out(&without(&old, &dead), &file);
    it.wait(2_000, 4_000);
    it.edit(added, &file, None);
    it.boot(added);
    it.wait(3_000, 5_000);
    for host in dead {
        it.edit(host, &file, None);
        it.boot(host);
    }
    (it.former_nodes, it.nodes) = (old, new);
}

pub(super) fn remove(it: &mut Script<'_>) {
    let most = if it.chance(70) { 1 } else { it.nodes.len() - 1 };
    let removed = it.some(&it.nodes.clone(), 1, most);
    change(it, &[], &removed);
}

pub(super) fn replace(it: &mut Script<'_>) {
    let most = it.pick(&[1, 1, 1, 3]).min(it.nodes.len());
    let added = it.some(&it.spares(), 1, most);
    let removed = it.some(&it.nodes.clone(), added.len(), added.len());
    change(it, &added, &removed);
}

/// A change of the nodes as the manual describes it. Meanwhile hosts may be dead and disks full, and new hosts start late.
fn change(it: &mut Script<'_>, added: &[HostId], removed: &[HostId]) {
    let (old, stay) = (it.nodes.clone(), without(&it.nodes, removed));
    let new = [&stay, added].concat();
    let mut dead = if it.chance(50) { it.some(removed, 1, (old.len() - 1).div_ceil(2)) } else { Vec::new() };
    let absent =
        if dead.is_empty() && stay.len() > 1 && it.chance(50) { it.some(&stay, 1, 1) } else { Vec::new() };
    dead.extend(&absent);
    let majority = old.len() / 2 + 1;
    let full = match it.rng.below(10) {
        0 | 1 => it.some(&without(&old, &dead), majority, majority),
        2 => it.some(&new, 1, 2),
        _ => Vec::new(),
    };
    it.each("power-off", &dead);
    it.each("disk-full", &full);
    if dead.is_empty() || it.chance(30) {
        it.wait(100, 3_000);
    } else {
        it.wait(3_000, 5_000);
    }

    let file = it.naming(&new);
    let mut late = Vec::new();
    for &host in added {
        it.say(&format!("crash {host}"));
        if it.chance(60) {
            it.say(&format!("delete-node-list {host}"));
        }
        it.edit(host, &file, None);
        if it.chance(30) { it.boot(host) } else { late.push(host) }
    }
    let readers = without(if it.chance(80) { &old } else { &stay }, &dead);
    it.roll_out(&readers, &file);
    it.wait(200, 4_000);
    if it.chance(40) {
        trouble(it, &without(&old, &dead));
    }
    for host in late {
        it.boot(host);
        it.wait(1, 1_000);
    }
    (it.former_nodes, it.nodes) = (old, new);
    if it.chance(75) {
        it.wait(4_000, 8_000);
    } else {
        it.wait(100, 3_000);
    }
    it.each("stop", &without(removed, &dead));

    // Those who have missed the change come back, perhaps where they only reach each other.
    let behind = [&absent[..], &without(&full, &absent)].concat();
    if it.chance(if behind.is_empty() { 15 } else { 60 }) {
        it.apart(&[&without(&behind, removed), removed].concat(), |it| {
            it.wait(10, 2_000);
            it.each("restart", &full);
            absent.iter().chain(removed).for_each(|host| it.boot(*host));
            it.wait(2_000, 5_000);
        });
    }
    it.each("disk-free", &full);
    for host in absent {
        it.boot(host);
        it.wait(1, 3_000);
        it.edit(host, &file, Some("reload"));
    }
}

/// A partition or a lost host, for a few seconds.
fn trouble(it: &mut Script<'_>, hosts: &[HostId]) {
    let side = it.some(hosts, 1, hosts.len().div_ceil(2));
    match side.first() {
        Some(host) if it.chance(30) => it.during(&format!("power-off {host}"), |it| it.wait(500, 4_000)),
        _ => it.apart(&side, |it| it.wait(1_000, 4_000)),
    }
}

/// Some hosts read a wrong file, and it is corrected later.
pub(super) fn wrong_file(it: &mut Script<'_>) {
    let (host, nodes) = (it.node(), it.nodes.clone());
    let (readers, named) = match it.rng.below(6) {
        0..3 => (vec![host], vec![host]),
        3 => (vec![host], it.former_nodes.clone()),
        4 => (it.some(&nodes, 1, nodes.len() - 1), it.some(&it.hosts(), 1, usize::MAX)),
        _ => (vec![host], [vec![host], it.spares()].concat()),
    };
    it.roll_out(&readers, &it.naming(&named));
    if it.chance(30) {
        // Another election, which a host with the wrong file may win.
        it.say("restart-gracefully leader");
    }
    it.wait(2_500, 6_000);
    match it.rng.below(4) {
        0 => {}
        1 => trouble(it, &nodes),
        _ => it.during(&format!("power-off {}", readers[0]), Script::rest),
    }
    it.roll_out(&readers, &it.naming(&nodes));
}

/// While a minority is dead, the files name those hosts and a live one. A daemon restarts before or after that is corrected.
pub(super) fn dead_nodes_file(it: &mut Script<'_>) {
    let nodes = it.nodes.clone();
    let minority = (nodes.len() - 1) / 2;
    let dead = it.some(&nodes, minority, minority);
    let live = without(&nodes, &dead);
    let named = it.pick(&live);
    it.each("power-off", &dead);
    it.wait(500, 3_000);
    it.roll_out(&live, &it.naming(&[&dead[..], &[named]].concat()));
    it.wait(2_000, 6_000);
    let is_corrected_first = it.chance(50);
    if is_corrected_first {
        it.roll_out(&live, &it.naming(&nodes));
        it.wait(1, 4_000);
    }
    let restarted = if it.chance(60) { named } else { it.pick(&live) };
    it.say(&format!("restart {restarted}"));
    it.rest();
    if !is_corrected_first {
        it.roll_out(&live, &it.naming(&nodes));
        it.wait(1_000, 6_000);
    }
    it.each("power-on", &dead);
}

/// Gives the node list a history: elections, then a node with a mistyped address that is taken out again.
fn age(it: &mut Script<'_>) {
    for _ in 0..it.rng.between(2, 4) {
        it.say("restart-gracefully leader");
        it.wait(1_500, 2_500);
    }
    let (nodes, right) = (it.nodes.clone(), it.naming(&it.nodes));
    let mut wrong = right.clone();
    wrong[0] += if it.layout.hosts[0].is_ipv4() { " 10.0.250.1" } else { " fd00::fa:1" };
    for file in [wrong, right] {
        it.roll_out(&nodes, &file);
        it.wait(1_500, 4_500);
    }
}

/// The manual's recovery after most or all hosts are lost: the others remove their list and start anew. Later an old host is
/// repaired, and joins with its old disk.
pub(super) fn start_anew(it: &mut Script<'_>) {
    let old = it.nodes.clone();
    if it.chance(85) {
        age(it);
    }
    let all_are_lost = !it.spares().is_empty() && it.chance(75);
    let left = if all_are_lost { Vec::new() } else { it.some(&old, 1, old.len() / 2) };
    let lost = without(&old, &left);
    it.each("power-off", &lost);
    it.wait(500, 3_000);
    let mut nodes = [&left[..], &it.some(&it.spares(), all_are_lost.into(), 2)].concat();
    let file = it.naming(&nodes);
    it.each("crash", &nodes);
    it.each("delete-node-list", &nodes);
    for &host in &nodes {
        it.edit(host, &file, None);
        it.boot(host);
        it.wait(1, 500);
    }
    it.wait(3_500, 7_000);
    if it.chance(90) {
        let (running, repaired) = (nodes.clone(), it.pick(&lost));
        nodes.push(repaired);
        let file = it.naming(&nodes);
        it.roll_out(&running, &file);
        it.edit(repaired, &file, None);
        it.wait(10, 2_000);
        it.boot(repaired);
        it.rest();
    }
    (it.former_nodes, it.nodes) = (old, nodes);
}

/// Hosts come back with an empty disk, a clone of another host's, or a backup from before a change.
pub(super) fn replace_disk(it: &mut Script<'_>) {
    let most = it.pick(&[1, 1, 2, 3]);
    let hosts = it.some(&it.nodes.clone(), 1, most);
    let way = it.rng.below(3);
    if way == 0 {
        it.each("save-node-list", &hosts);
        match (it.spares().is_empty(), it.nodes.len()) {
            (false, _) => add(it),
            (true, 2..) => remove(it),
            (true, _) => {}
        }
    }
    it.each("power-off", &hosts);
    it.wait(100, 4_000);
    for host in &hosts {
        let text = match way {
            0 => format!("restore-node-list {host}"),
            1 => format!("copy-node-list {} {host}", it.pick(&it.hosts())),
            _ => format!("delete-node-list {host}"),
        };
        it.say(&text);
    }
    let side = if it.chance(30) { hosts.clone() } else { Vec::new() };
    it.apart(&side, |it| {
        it.each("power-on", &hosts);
        it.wait(1_000, 4_000);
    });
}

/// New hosts start with a file that names some of the nodes, while they cannot reach them. Later they can.
pub(super) fn second_cluster(it: &mut Script<'_>) {
    let new = it.some(&it.spares(), 1, 2);
    let named = it.some(&it.nodes.clone(), 1, 1);
    let file = it.naming(&[&new[..], &named].concat());
    it.each("crash", &new);
    it.each("delete-node-list", &new);
    it.apart(&new, |it| {
        for &host in &new {
            it.edit(host, &file, None);
            it.boot(host);
        }
        it.wait(500, 5_000);
    });
    it.rest();
    it.each("stop", &new);
}

/// Nodes are removed, and all hosts lose power. All come back with the earlier file, the last one with an empty disk.
pub(super) fn undo_removal(it: &mut Script<'_>) {
    let nodes = it.nodes.clone();
    let stay = it.some(&nodes, 1, nodes.len() - 1);
    it.roll_out(&nodes, &it.naming(&stay));
    it.wait(500, 6_000);
    it.each("power-off", &nodes);
    let (lost, file) = (it.pick(&stay), it.naming(&nodes));
    it.say(&format!("delete-node-list {lost}"));
    for host in [without(&nodes, &[lost]), vec![lost]].concat() {
        it.edit(host, &file, None);
        if host == lost {
            it.wait(500, 4_000);
        } else {
            it.wait(1, 500);
        }
        it.boot(host);
    }
}

/// All nodes but one are to be removed while their disks are full. They then restart with the old file, apart from that one.
pub(super) fn remove_with_full_disks(it: &mut Script<'_>) {
    let (nodes, stays) = (it.nodes.clone(), it.node());
    let (full, file) = (without(&nodes, &[stays]), it.naming(&nodes));
    it.each("disk-full", &full);
    it.roll_out(&nodes, &it.naming(&[stays]));
    it.wait(4_000, 8_000);
    it.apart(&full, |it| {
        full.iter().for_each(|host| it.edit(*host, &file, None));
        it.each("restart", &full);
        it.wait(2_000, 5_000);
    });
    it.each("disk-free", &full);
    it.roll_out(&[stays], &file);
}

/// Every node, and so the leader too, reads a file that names only itself. One loses power before that is corrected.
pub(super) fn lone_files(it: &mut Script<'_>) {
    let nodes = it.nodes.clone();
    for &host in &nodes {
        it.edit(host, &it.naming(&[host]), Some("reload"));
    }
    it.wait(3_000, 5_000);
    let lost = it.node();
    it.during(&format!("power-off {lost}"), |it| {
        it.roll_out(&nodes, &it.naming(&nodes));
        it.wait(7_000, 11_000);
    });
}
