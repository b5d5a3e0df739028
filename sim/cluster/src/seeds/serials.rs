//! Sequences after which the next holder of an address may not know its last serial.

use super::script::{Script, joined, without};

/// An address moves to a host with a slow link, which fails one way while that host confirms its serial.
pub(super) fn cut_new_holder(it: &mut Script<'_>) {
    let (host, addresses) = (it.node(), it.layout.vips());
    let (address, others) = (it.pick(&addresses), without(&it.hosts(), &[host]));
    it.during(&format!("weather private {host} latency 40ms"), |it| {
        it.wait(300, 1_000);
        it.say(&format!("move {address} {host}"));
        it.wait(100, 250);
        let cuts: Vec<_> = others.iter().map(|other| format!("private {host} -> {other}")).collect();
        cuts.iter().for_each(|way| it.say(&format!("cut {way}")));
        it.wait(1_000, 3_000);
        cuts.iter().for_each(|way| it.say(&format!("mend {way}")));
    });
}

/// The nodes of a pair serve in turn, and never run together.
pub(super) fn serve_in_turn(it: &mut Script<'_>) {
    it.wait(3_000, 9_000);
    let second = it.node();
    let first = joined(without(&it.nodes, &[second]), " ");
    it.say(&format!("power-off {second}"));
    it.wait(3_000, 9_000);
    it.say(&format!("restart {first}"));
    it.wait(1_000, 4_000);
    it.during(&format!("power-off {first}"), |it| {
        it.wait(1, 1_000);
        it.boot(second);
        it.wait(1_000, 5_000);
    });
}

/// All hosts lose power soon after a move.
pub(super) fn lose_all_power(it: &mut Script<'_>) {
    let (host, addresses) = (it.node(), it.layout.vips());
    let address = it.pick(&addresses);
    it.say(&format!("move {address} {host}"));
    it.wait(1, 500);
    let nodes = it.nodes.clone();
    it.each("power-off", &nodes);
    for host in it.some(&nodes, nodes.len(), nodes.len()) {
        it.wait(1, 1_000);
        it.boot(host);
    }
}
