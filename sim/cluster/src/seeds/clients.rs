//! A sequence in which clients wait on idle connections while their addresses move.

use super::script::{Script, sample, without};

/// Clients connect, perhaps a node restarts and must learn of them again, and then hosts fail in quick succession.
pub(super) fn idle_clients(it: &mut Script<'_>) {
    let addresses = sample(&mut it.rng, &it.layout.vips(), 4);
    let each = |it: &mut Script<'_>, verb: &str, rest: &str| {
        addresses.iter().for_each(|address| it.say(&format!("{verb} {address} {rest}")));
    };
    each(it, "clients-connect", "2");
    it.wait(300, 1_000);
    if it.chance(30) {
        each(it, "clients-close", "1");
    }
    if it.chance(10) {
        it.say("reconfigure all reset-clients false");
        it.wait(100, 1_000);
        it.say("reconfigure all reset-clients true");
        each(it, "clients-connect", "1");
    }
    if it.chance(50) {
        let host = it.node();
        it.say(&format!("restart {host}"));
    }
    it.wait(4_000, 6_000);
    if it.chance(30) {
        each(it, "clients-connect", "1 unlisted");
    }
    fail(it, 2);
    it.wait(3_000, 5_000);
    if it.chance(50) {
        each(it, "clients-connect", "1");
        outage_of_all(it);
    }
}

/// No node can serve for a while, and one recovers a little later than the others.
fn outage_of_all(it: &mut Script<'_>) {
    let late = it.node();
    let fault = if it.chance(50) { "private" } else { "public" };
    it.wait(3_500, 4_500);
    it.during(&format!("cable-pull {late} {fault}"), |it| {
        let others = without(&it.nodes, &[late]);
        others.iter().for_each(|host| it.say(&format!("cable-pull {host} {fault}")));
        it.wait(1_500, 6_000);
        others.iter().for_each(|host| it.say(&format!("cable-plug {host} {fault}")));
        it.wait(0, 1_200);
    });
    it.wait(3_000, 5_000);
}

/// A host loses its addresses, and meanwhile up to `more` others do.
fn fail(it: &mut Script<'_>, more: u32) {
    let host = it.node();
    let meanwhile = |it: &mut Script<'_>| {
        if more > 0 && it.chance(40) {
            it.wait(5, 600);
            fail(it, more - 1);
        }
        it.wait(500, 6_000);
    };
    match it.rng.below(5) {
        0 => it.during(&format!("drain {host} force"), meanwhile),
        1 => it.apart(&[host], meanwhile),
        2 => it.during("cable-pull all private", meanwhile),
        _ => it.during(&format!("power-off {host}"), meanwhile),
    }
}
