//! Sequences that leave the nodes as they are: reloads, restarts, moves, and boots in bad conditions.

use standin_base::time::Duration;
use standin_cluster::Fence;
use standin_sim_engine::plan::fault_families::{s, spread};

use super::super::check::COMPARISON;
use super::script::{Script, joined, sample, without};
use super::settings::draw_edit;

/// The timing changes, and a host is lost before its old lease has ended.
pub(super) fn change_timing(it: &mut Script<'_>) {
    for _ in 0..it.rng.between(1, 4) {
        it.is_fast = !it.is_fast;
        let edit = format!("timing {}", if it.is_fast { "fast" } else { "normal" });
        if it.chance(70) {
            it.say(&format!("reconfigure all {edit}"));
        } else {
            it.roll_out(&it.nodes.clone(), &[edit]);
        }
        it.now += Duration::from_millis(it.rng.below(150));
        let host = it.node();
        match it.rng.below(3) {
            0 => it.during(&format!("pause {host}"), |it| it.wait(600, 2_000)),
            _ => it.apart(&[host], |it| it.wait(600, 2_000)),
        }
        it.wait(1_500, 3_000);
    }
}

/// Any other option changes. Some hosts may be forgotten for a while.
pub(super) fn change_option(it: &mut Script<'_>) {
    let nodes = it.nodes.clone();
    let edit = [draw_edit(&mut it.rng, it.layout, &nodes)];
    let forgotten = if it.chance(35) { it.some(&nodes, 1, nodes.len() - 1) } else { Vec::new() };
    it.roll_out(&without(&nodes, &forgotten), &edit);
    if !forgotten.is_empty() {
        it.wait(1_000, 10_000);
        it.roll_out(&forgotten, &edit);
    }
    it.spares().into_iter().for_each(|host| it.edit(host, &edit, None));
    if edit[0].starts_with("fence") {
        rolling_restart(it);
    }
}

/// A host boots while its switch port forwards nothing yet.
pub(super) fn boot_deaf(it: &mut Script<'_>) {
    let host = it.node();
    it.wait(2_000, 7_000);
    it.say(&format!("power-off {host}"));
    it.wait(1_500, 7_000);
    it.apart(&[host], |it| {
        it.say(&format!("power-on {host}"));
        it.wait(1_500, 6_000);
    });
    it.wait(1_000, 3_000);
}

/// The same three times in a row.
pub(super) fn boot_deaf_repeatedly(it: &mut Script<'_>) {
    (0..3).for_each(|_| boot_deaf(it));
}

/// A host boots with an earlier time of day than last time, and then has to take over.
pub(super) fn boot_in_the_past(it: &mut Script<'_>) {
    let host = it.node();
    let behind = spread(&mut it.rng, s(30), s(31_536_000));
    it.during(&format!("clock-back {host} {behind}"), |it| {
        it.during(&format!("power-off {host}"), |it| it.wait(100, 4_000));
        it.wait(2_000, 5_000);
        let others = without(&it.servers(), &[host]);
        let drains: Vec<_> = others.iter().map(|other| format!("drain {other} force")).collect();
        if !drains.is_empty() {
            it.during(&drains.join(" and "), Script::rest);
        }
    });
}

/// A host loses its lease and restarts with an earlier time of day, while one peer has heard more of it than the others.
pub(super) fn restart_in_the_past(it: &mut Script<'_>) {
    let hosts = it.some(&it.nodes.clone(), 2, 2);
    let (host, peer, behind) = (hosts[0], hosts[1], spread(&mut it.rng, s(30), s(31_536_000)));
    let others = joined(without(&it.nodes, &hosts), " ");
    let lapse =
        Duration::from_millis(if it.is_fast { it.rng.between(220, 300) } else { it.rng.between(380, 520) });
    // Its old process has then sent more heartbeats than the new one will.
    it.wait(6_000, 9_000);
    it.during(&format!("clock-back {host} {behind}"), |it| {
        it.during(&format!("cut private {host} | {others}"), |it| {
            it.during(&format!("cut private {peer} -> {host}"), |it| it.now += lapse);
            it.wait(150, 600);
            it.say(&format!("crash {host}"));
        });
        it.apart(&[peer], |it| {
            it.say(&format!("start {host}"));
            it.wait(800, 1_500);
        });
        it.wait(1_000, 2_000);
        it.during(&format!("cut private {host} | {others}"), |it| it.wait(1_000, 3_000));
    });
}

/// The nodes' network drops large datagrams, and hosts are lost in turn, so that the leader is likely among them.
pub(super) fn drop_fragments(it: &mut Script<'_>) {
    let size = it.pick(&[548, 1_232, 1_232, 1_472]);
    it.during(&format!("datagrams-limit all {size}"), |it| {
        for host in it.some(&it.nodes.clone(), 2, 3) {
            it.wait(1_500, 3_000);
            it.during(&format!("power-off {host}"), Script::rest);
        }
    });
}

/// The daemon of the only host that can serve is restarted.
pub(super) fn restart_last_host(it: &mut Script<'_>) {
    let host = it.pick(&it.servers());
    let drains: Vec<_> =
        without(&it.servers(), &[host]).iter().map(|other| format!("drain {other}")).collect();
    let restart = |it: &mut Script<'_>| {
        it.wait(1_000, 3_000);
        it.say(&format!("restart-gracefully {host}"));
        it.wait(11_000, 14_000);
    };
    if drains.is_empty() { restart(it) } else { it.during(&drains.join(" and "), restart) }
}

/// All daemons restart in turn; an impatient operator does not wait for each.
pub(super) fn rolling_restart(it: &mut Script<'_>) {
    let (least, most) = it.pick(&[(2_000, 4_000), (2_000, 4_000), (10, 1_500)]);
    let drains = it.chance(30);
    for host in sample(&mut it.rng, &it.nodes, usize::MAX) {
        let restart = |it: &mut Script<'_>| {
            it.wait(1, 500);
            it.say(&format!("restart-gracefully {host}"));
            it.wait(least, most);
        };
        if drains { it.during(&format!("drain {host}"), restart) } else { restart(it) }
    }
}

/// A group is moved several times, by any of its addresses.
pub(super) fn move_group(it: &mut Script<'_>) {
    for _ in 0..it.rng.between(2, 4) {
        let (address, to, on) = (it.pick(&it.group()), it.pick(&it.servers()), it.node());
        it.say(&format!("move {address} {to} on {on}"));
        if it.chance(80) { it.wait(2_000, 7_000) } else { it.wait(1, 500) }
    }
}

/// Daemons are stopped and started in turn. Each stops while the one before is still in its start-up silence.
pub(super) fn hasty_restarts(it: &mut Script<'_>) {
    let silence = if it.config().fence == Some(Fence::Kernel) { 3_300 } else { 720 };
    for host in sample(&mut it.rng, &it.nodes, usize::MAX).repeat(2) {
        it.say(&format!("stop {host}"));
        it.now += Duration::from_millis(it.rng.between(silence / 2, silence));
        it.say(&format!("start {host}"));
        it.now += Duration::from_millis(it.rng.between(silence / 2, silence));
    }
}

/// A node of a pair runs briefly during its partner's start-up silence, and is back just before it would count as gone. Only
/// with the kernel fence does that take long enough for a leader to exclude it.
pub(super) fn return_before_expiry(it: &mut Script<'_>) {
    it.switch_to_kernel_fence();
    it.wait(3_500, 5_000);
    let hosts = sample(&mut it.rng, &it.nodes, 2);
    it.each("stop", &hosts);
    it.wait(1_000, 3_000);
    it.say(&format!("start {}", hosts[0]));
    it.wait(1_800, 3_100);
    it.say(&format!("start {}", hosts[1]));
    it.wait(5, 200);
    it.say(&format!("stop {}", hosts[1]));
    it.wait(2_600, 3_100);
    it.say(&format!("start {}", hosts[1]));
    // An outage counts as a failure only after the longer grants of this fence.
    it.wait(13_000, 15_000);
}

/// A clock runs too fast or too slow, for as long as the other nodes may take to notice.
pub(super) fn wrong_clock_rate(it: &mut Script<'_>) {
    let (host, percent) = (it.node(), it.pick(&[-5, -3, 3, 5]));
    it.during(&format!("clock-rate {host} {percent}%"), |it| it.now += COMPARISON + s(5));
}

/// Hosts fail one at a time, each in another way, and the cluster has time to recover in between.
pub(super) fn host_failures(it: &mut Script<'_>) {
    for fault in sample(&mut it.rng, &["power-off", "crash", "pause", "partition", "power-off"], usize::MAX) {
        let host = it.node();
        match fault {
            "partition" => it.apart(&[host], |it| it.wait(1_500, 3_000)),
            _ => it.during(&format!("{fault} {host}"), |it| it.wait(1_500, 3_000)),
        }
        it.wait(3_000, 4_500);
    }
}

/// Other programs defeat the packet fences, and daemons hang: some before their longer grants have arrived.
pub(super) fn defeat_fence(it: &mut Script<'_>) {
    it.during("fence-defeat all", |it| {
        it.wait(1, 3_000);
        for host in it.some(&it.servers(), 2, 3) {
            it.during(&format!("pause {host}"), |it| it.wait(800, 2_000));
            it.wait(1_500, 3_000);
        }
    });
}

/// A host drops its own announcements, and the others are drained for a moment so that it gets addresses.
pub(super) fn drop_announcements(it: &mut Script<'_>) {
    let host = it.pick(&it.servers());
    it.during(&format!("announcements-drop {host}"), |it| {
        for other in without(&it.servers(), &[host]) {
            it.during(&format!("drain {other}"), |it| it.wait(100, 1_500));
        }
        it.rest();
    });
}

/// All nodes but one restart with another kind of fence, and the network is split before the last one follows.
pub(super) fn mix_fences(it: &mut Script<'_>) {
    let (last, nodes) = (it.node(), it.nodes.clone());
    let edit =
        [format!("fence {}", if it.config().fence == Some(Fence::Kernel) { "guard" } else { "kernel" })];
    for host in without(&nodes, &[last]) {
        it.edit(host, &edit, Some("restart"));
        it.wait(3_000, 4_500);
    }
    // A node of a pair waits out the longer grant before it takes its partner's addresses.
    let (least, most) = if nodes.len() == 2 { (4_000, 6_000) } else { (500, 4_000) };
    it.apart(&[last], |it| it.wait(least, most));
    it.wait(2_000, 5_000);
    it.edit(last, &edit, Some("restart"));
    it.spares().into_iter().for_each(|host| it.edit(host, &edit, None));
}

/// A host reboots before the others count it as down. Later they move an address to it.
pub(super) fn quick_reboot(it: &mut Script<'_>) {
    let (host, address) = (it.pick(&it.servers()), it.pick(&it.layout.vips()));
    it.during(&format!("power-off {host}"), |it| it.wait(5, 200));
    for other in it.some(&without(&it.nodes, &[host]), 1, 2) {
        it.wait(4_000, 6_000);
        it.say(&format!("move {address} {host} on {other}"));
    }
}

/// A daemon starts just before or after its link comes up, when its IPv6 address cannot be used yet.
pub(super) fn late_link(it: &mut Script<'_>) {
    let host = it.node();
    it.say(&format!("crash {host}"));
    let is_early = it.chance(50);
    it.during(&format!("interface-down {host} private"), |it| {
        if is_early {
            it.boot(host);
        }
        it.wait(100, 3_000);
    });
    it.wait(1, 1_000);
    it.boot(host);
}

/// A host's bridge loses its uplink for longer than the cluster may take to react.
pub(super) fn lose_uplink(it: &mut Script<'_>) {
    let host = it.node();
    it.during(&format!("uplink-down {host}"), |it| it.wait(5_000, 12_000));
}
