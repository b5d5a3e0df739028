//! Sequences that concern heartbeat paths: one of two fails, they are removed and added, or a pair loses them all.

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::script::{Script, joined, without};

pub(super) const LONG_DATAGRAMS: &str = "lose-long-datagrams";
const LONG_DATAGRAMS_STREAM: u64 = 1_884;

impl Script<'_> {
    /// Whether the first files have two addresses for each node.
    pub(super) fn has_second_path(&self) -> bool {
        !self.config().additional_addresses.is_empty() && self.layout.hosts.len() > 1
    }
}

/// One path after the other fails at some host, and meanwhile there is something for the other to carry.
pub(super) fn lose_in_turn(it: &mut Script<'_>) {
    let mut nets = ["private", "public"];
    nets.rotate_left(it.chance(25).into());
    for net in nets {
        let host = it.node();
        let others = joined(without(&it.hosts(), &[host]), " ");
        let other = it.pick(&without(&it.hosts(), &[host]));
        let fault = match it.rng.below(6) {
            0 => format!("cable-pull {host} {net}"),
            1 => format!("cut {net} {host} -> {other}"),
            2 => format!("cut {net} {other} -> {host}"),
            _ => format!("cut {net} {host} | {others}"),
        };
        it.during(&fault, |it| {
            it.wait(1, 3_000);
            let (node, on) = (it.node(), it.node());
            match it.rng.below(4) {
                0 => it.say(&format!("restart-gracefully {node}")),
                1 => it.during(&format!("power-off {node}"), |it| it.wait(100, 3_000)),
                2 => it.during(&format!("drain {node} on {on}"), |it| it.wait(1_000, 5_000)),
                _ => {}
            }
            it.wait(2_000, 6_000);
        });
        it.wait(1, 3_000);
    }
}

/// The second path is taken out of the files, and put back.
pub(super) fn change(it: &mut Script<'_>) {
    for hosts in ["none", "all"] {
        it.roll_out(&it.nodes.clone(), &[format!("second-path {hosts}")]);
        it.wait(500, 5_000);
    }
}

/// The two nodes of a pair that has been calm lose each other, and meet again.
pub(super) fn split_pair(it: &mut Script<'_>) {
    it.rest();
    let host = it.node();
    it.apart(&[host], |it| it.wait(300, 5_000));
    it.wait(1_000, 3_000);
}

/// Perhaps adds [`lose_long_datagrams`] to the run of a pair; always if no other sequence is wanted.
pub(super) fn draw_long_datagrams(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, LONG_DATAGRAMS_STREAM);
    let applies =
        wanted.contains(&LONG_DATAGRAMS) && it.nodes.len() == 2 && !it.config().addresses.is_empty();
    if applies && (wanted.len() == 1 || rng.chance(150_000)) {
        it.begin(LONG_DATAGRAMS, rng);
        lose_long_datagrams(it);
        it.end();
    }
}

/// The heartbeats of a pair's host are lost while its grants pass: during a move to it, and then while its partner is drained.
pub(super) fn lose_long_datagrams(it: &mut Script<'_>) {
    it.wait(3_000, 5_000);
    let target = it.node();
    let other = without(&it.nodes, &[target])[0];
    let address = it.config().addresses[0].address;
    it.say(&format!("move {address} {other} on {other}"));
    it.wait(1_000, 2_000);

    it.say(&format!("move {address} {target} on {other}"));
    it.now += Duration::from_micros(it.rng.between(1, 1_000));
    it.during(&format!("datagrams-limit {target} 100"), |it| {
        it.wait(5_000, 7_000);
        it.during(&format!("drain {other} force on {other}"), |it| it.wait(5_000, 7_000));
    });
}
