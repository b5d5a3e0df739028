//! Sequences in which disks or logs stall, often on all hosts at once, as with shared storage or one log server.

use super::membership;
use super::script::Script;
use super::settings::draw_edit;

/// The verbs that begin and end a stall.
const DISK: (&str, &str) = ("disk-stall", "disk-fine");
const LOG: (&str, &str) = ("log-stall", "log-resume");

/// Disks stall. Meanwhile the file is reloaded or the nodes change, and a host may be lost.
pub(super) fn stall_disks(it: &mut Script<'_>) {
    stall(it, DISK, |it| {
        let (nodes, has_spares) = (it.nodes.clone(), !it.spares().is_empty());
        match it.rng.below(4) {
            0 if has_spares => membership::add(it),
            1 if nodes.len() > 1 => membership::remove(it),
            2 => it.say("sighup all"),
            _ => {
                let edit = draw_edit(&mut it.rng, it.layout, &nodes);
                it.say(&format!("reconfigure all {edit}"));
            }
        }
        lose_host(it);
    });
    // A reload that has timed out has to be repeated.
    it.wait(1, 2_000);
    it.say("reload all");
}

/// The nodes change, and disks stall after the files have been read: the new list cannot be stored.
pub(super) fn stall_node_list(it: &mut Script<'_>) {
    let (before, mut after) = (it.nodes.clone(), it.nodes.clone());
    let spare = it.some(&it.spares(), 1, 1);
    match spare.first() {
        Some(host) if before.len() < 3 || it.chance(50) => after.push(*host),
        _ => drop(after.pop()),
    }
    let file = it.naming(&after);
    for host in it.hosts() {
        it.edit(host, &file, Some("reload"));
    }
    after.iter().for_each(|host| it.boot(*host));
    (it.former_nodes, it.nodes) = (before, after);
    it.wait(1, 1_500);
    stall(it, DISK, lose_host);
}

/// Logs are not read, and a host is lost: the others have much to log.
pub(super) fn stall_logs(it: &mut Script<'_>) {
    stall(it, LOG, lose_host);
}

fn stall(it: &mut Script<'_>, (verb, undo): (&str, &str), meanwhile: impl FnOnce(&mut Script<'_>)) {
    let hosts = if it.chance(50) { it.hosts() } else { it.some(&it.nodes.clone(), 1, usize::MAX) };
    it.each(verb, &hosts);
    it.wait(1, 1_000);
    meanwhile(it);
    it.each(undo, &hosts);
}

fn lose_host(it: &mut Script<'_>) {
    it.wait(1, 3_000);
    let host = it.node();
    match it.rng.below(3) {
        0 => it.during(&format!("power-off {host}"), Script::rest),
        1 => it.apart(&[host], Script::rest),
        _ => it.rest(),
    }
}
