//! Sequences that concern heartbeat paths: one of two fails, they are removed and added, or a pair loses them all.

use super::script::{Script, joined, without};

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
