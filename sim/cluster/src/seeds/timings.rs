//! Sequences that test how fast a failover may be: short stalls, killed daemons, and durations as `timing`.

use standin_base::time::Duration;

use super::script::{Script, joined, without};

pub(super) const STALL: &str = "short-stalls";
pub(super) const KILL: &str = "kill-daemons";
pub(super) const SHORT: &str = "short-timing";
pub(super) const LONG: &str = "long-timing";

/// One daemon, all daemons or the whole network stall for about a lease, or for up to as long as addresses are kept.
pub(super) fn short_stalls(it: &mut Script<'_>) {
    let lease = it.config().timing.timing().lease;
    for _ in 0..it.rng.between(1, 3) {
        it.wait(6_500, 8_000);
        stall(it, lease, 3_500);
    }
}

pub(super) fn stall(it: &mut Script<'_>, lease: Duration, most: u64) {
    let length = match it.chance(50) {
        true => Duration(it.rng.between(lease.0 * 3 / 4, lease.0 * 5 / 4)),
        false => lease + Duration::from_millis(it.rng.below(most)),
    };
    let host = it.node();
    let sides = joined(it.hosts(), " | ");
    let lasts = |it: &mut Script<'_>| it.now += length;
    match it.rng.below(5) {
        0 => it.during(&format!("pause {host}"), lasts),
        1 => it.apart(&[host], lasts),
        2 => it.during("pause all", lasts),
        _ => it.during(&format!("partition private {sides}"), lasts),
    }
}

/// Daemons are killed and soon start again, while late copies of their death notices may be under way.
pub(super) fn kill_daemons(it: &mut Script<'_>) {
    it.wait(6_500, 8_000);
    kill(it);
    let host = it.node();
    it.during(&format!("datagrams-twice {host}"), |it| {
        for _ in 0..it.rng.between(1, 4) {
            it.wait(800, 1_500);
            it.during(&format!("crash {host}"), |it| it.wait(1, 300));
        }
    });
}

/// Daemons are killed one after another, each in a calm cluster. Few deaths have their messages reordered.
pub(super) fn kill_in_turn(it: &mut Script<'_>) {
    for _ in 0..8 {
        it.wait(4_000, 4_500);
        let host = it.node();
        it.during(&format!("crash {host}"), |it| it.wait(300, 400));
    }
}

fn kill(it: &mut Script<'_>) {
    let host = it.node();
    it.during(&format!("crash {host}"), |it| it.wait(300, 800));
}

/// All nodes or some use a very short timing for a moment.
pub(super) fn short_timing(it: &mut Script<'_>) {
    let millis = it.pick(&[30, 30, 50, 100, 100, 150]);
    let hosts = if it.chance(70) { it.nodes.clone() } else { it.some(&it.nodes.clone(), 1, 2) };
    it.wait(3_000, 4_000);
    for host in &hosts {
        it.edit(*host, &[format!("timing {millis}ms")], Some("reload"));
        it.wait(1, 100);
    }
    for _ in 0..3 {
        it.wait(200, 500);
        let host = it.node();
        match it.rng.below(4) {
            0 => it.during(&format!("power-off {host}"), |it| it.wait(100, 300)),
            1 => kill(it),
            _ => stall(it, Duration::from_millis(millis * 3 / 4), 200),
        }
    }
    it.wait(200, 500);
    restore(it);
}

/// The nodes change to a long timing. Then one is cut off, and the others restart or reload with the earlier file.
pub(super) fn long_timing(it: &mut Script<'_>) {
    let (millis, nodes) = (it.pick(&[700, 1_500, 2_000, 3_000, 5_000]), it.nodes.clone());
    it.wait(3_000, 4_000);
    it.roll_out(&nodes, &[format!("timing {millis}ms")]);
    it.wait(1_000, 3_000);
    if it.chance(40) {
        stall(it, Duration::from_millis(millis * 9 / 10), 1_000);
        it.wait(1_000, 3_000);
    }
    let (last, edit) = (it.node(), [format!("timing {}", it.config().timing)]);
    it.apart(&[last], |it| {
        // If all restart at once, only their disks remember the long grants.
        let at_once = it.chance(60);
        for host in without(&nodes, &[last]) {
            let verb = if at_once || it.chance(75) { "restart" } else { "reload" };
            it.edit(host, &edit, Some(verb));
            if !at_once {
                it.wait(1, 200);
            }
        }
        it.now += Duration::from_millis(it.rng.between(1_000, millis + 2_000));
    });
    restore(it);
    it.now += Duration::from_millis(millis * 2);
}

fn restore(it: &mut Script<'_>) {
    it.say(&format!("reconfigure all timing {}", it.config().timing));
}
