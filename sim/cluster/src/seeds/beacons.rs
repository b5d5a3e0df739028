//! Sequences that concern beacons: a pair has to do without heartbeats, or the clients' link fails in part.

use standin_base::rng::Rng;
use standin_sim_engine::world::time::Moment;

use super::script::{Script, joined, without};

pub(super) const APART: &str = "pair-apart";
pub(super) const LINK: &str = "fail-link";
/// The sequences whose bugs beacons would hide. The network mostly drops them meanwhile.
pub(super) const DROPPED_DURING: [&str; 5] =
    ["split-pair", "boot-deaf", "mix-fences", "remove-nodes", "second-cluster"];
const RIVAL: &str = "second-cluster";
const STREAM: u64 = 1_091;

/// Perhaps makes [`fail_link`] the first or second sequence of a run; always if no other sequence is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&LINK)
        && it.nodes.len() > 2
        && (wanted.len() == 1 || rng.chance(if it.steps.is_empty() { 300_000 } else { 100_000 }))
    {
        it.begin(LINK, rng);
        fail_link(it);
        it.end();
    } else if wanted.len() > 1 && it.config().beacons && !it.config().addresses.is_empty() {
        let mut rng = Rng::new(seed, STREAM + 100);
        if wanted.contains(&LINK) && it.layout.interfaces.len() > 1 && rng.chance(400_000) {
            it.begin(LINK, rng);
            fail_interface(it);
            it.end();
        } else if wanted.contains(&RIVAL)
            && it.steps.is_empty()
            && !it.spares().is_empty()
            && rng.chance(300_000)
        {
            it.begin(RIVAL, rng);
            rival_cluster(it);
            it.end();
        }
    }
}

/// Beacons fail on one of a host's two interfaces, and then its heartbeats may fail too.
fn fail_interface(it: &mut Script<'_>) {
    it.wait(3_500, 5_000);
    let host = it.node();
    it.during(&format!("beacons-drop {host} eth1"), |it| {
        it.wait(5_000, 7_000);
        if it.chance(50) {
            it.apart(&[host], |it| it.wait(500, 3_000));
        }
    });
}

/// Spare hosts found a cluster with the same addresses. It waits, and may take over while the first one has no power.
fn rival_cluster(it: &mut Script<'_>) {
    it.say("beacons-pass all");
    it.wait(3_000, 5_000);
    let (nodes, rivals) = (it.nodes.clone(), it.some(&it.spares(), 1, 3));
    let file = it.naming(&rivals);
    for &host in &rivals {
        it.edit(host, &file, None);
        it.boot(host);
    }
    it.wait(3_500, 5_000);
    let lost = if it.chance(60) { nodes } else { vec![it.node()] };
    it.each("power-off", &lost);
    it.wait(2_000, 6_000);
    lost.into_iter().for_each(|host| it.boot(host));
    it.wait(3_500, 5_000);
    it.each("power-off", &rivals);
    it.each("delete-node-list", &rivals);
    rivals.into_iter().for_each(|host| it.edit(host, &["original".to_owned()], None));
}

/// Perhaps begins the run of a pair with the situations that each part of its rule is for.
pub(super) fn draw_for_pair(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if it.nodes.len() != 2 || !wanted.contains(&APART) || !rng.chance(200_000) {
        return;
    }
    it.begin(APART, rng);
    if it.has_second_path() {
        it.say("reconfigure all second-path none");
    }
    it.wait(3_000, 5_000);
    let host = it.node();
    let other = without(&it.nodes, &[host])[0];
    it.during("beacons-drop all", |it| {
        it.during(&format!("cut private {host} -> {other}"), |it| it.wait(700, 1_500));
    });
    it.wait(1_500, 2_500);
    it.during(&format!("cut private {host} -> {other}"), |it| {
        it.wait(1_000, 2_000);
        it.during(&format!("cut private {other} -> {host}"), |it| {
            it.during(&format!("port-dead {other}"), |it| it.wait(500, 2_000));
            it.wait(2_000, 3_000);
            it.during(&format!("cable-pull {other} public"), |it| it.wait(500, 2_000));
            it.during(&format!("pause {host}"), |it| it.wait(200, 1_000));
            it.during(&format!("weather public {host} latency 10ms jitter 10ms loss 0%"), |it| {
                it.say("restart all");
                it.wait(1_500, 2_500);
            });
        });
    });
    it.end();
}

/// Perhaps drops the beacons of a pair from the start, and then has each kind of silence follow.
pub(super) fn draw_never_passed(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM + 200);
    let applies =
        it.steps.is_empty() && it.nodes.len() == 2 && it.config().beacons && wanted.contains(&APART);
    if !applies || !rng.chance(if wanted.len() == 1 { 500_000 } else { 200_000 }) {
        return;
    }
    it.begin(APART, rng);
    let first_step = std::mem::replace(&mut it.now, Moment::START);
    it.say("beacons-drop all");
    it.now = first_step;
    it.wait(7_000, 9_000);

    for _ in 0..it.rng.between(2, 4) {
        let host = it.node();
        let other = without(&it.nodes, &[host])[0];
        let fault = match it.rng.below(6) {
            0 => format!("power-off {host}"),
            1 => format!("crash {host}"),
            2 => format!("stop {host}"),
            3 => format!("pause {host}"),
            _ => format!("cut private {host} {} {other}", it.pick(&["->", "|"])),
        };
        it.during(&fault, |it| {
            it.wait(500, 3_000);
            if it.chance(40) {
                let verb = it.pick(&["restart", "restart-gracefully"]);
                it.each(verb, &[other]);
                it.wait(1_000, 3_000);
            }
        });
        it.wait(2_000, 5_000);
    }

    // The partner takes over, and the first host returns without contact.
    let host = it.node();
    let other = without(&it.nodes, &[host])[0];
    let verb = it.pick(&["crash", "stop"]);
    it.each(verb, &[host]);
    it.wait(1, 1_500);
    it.during(&format!("cut private {host} | {other}"), |it| {
        it.each("start", &[host]);
        it.wait(2_000, 5_000);
    });
    it.say("beacons-pass all");
    it.end();
}

/// Heartbeats fail in one direction or both, and then more goes wrong.
pub(super) fn pair_apart(it: &mut Script<'_>) {
    it.wait(1_000, 8_000);
    let host = it.node();
    let (other, way) = (without(&it.nodes, &[host])[0], it.pick(&["->", "|"]));
    it.during(&format!("cut private {host} {way} {other}"), |it| {
        for _ in 0..it.rng.between(1, 4) {
            it.wait(100, 4_000);
            let node = it.node();
            let check = it.config().checks.first().map(|check| format!("check-fail {node} {}", check.name));
            let fault = match it.rng.below(10) {
                0 => format!("power-off {node}"),
                1 => format!("cable-pull {node} public"),
                2 => format!("port-dead {node}"),
                3 => format!("beacons-drop {node} {}", it.pick(&["", "in", "out"])),
                4 => format!("weather public {node} latency {}ms jitter 10ms loss 0%", it.rng.below(90)),
                5 => it.pick(&["crash all", "pause all"]).to_owned(),
                6 | 7 => format!("pause {node}"),
                _ => check.unwrap_or_else(|| format!("drain {node} force")),
            };
            it.during(&fault, |it| {
                if it.chance(40) {
                    let verb = it.pick(&["restart", "restart-gracefully", "reload"]);
                    it.each(verb, &without(&it.nodes, &[node]));
                }
                it.wait(200, 6_000);
            });
        }
        it.wait(500, 4_000);
    });
}

/// Switch ports fail in a cluster that has been calm, or the link only seems to.
pub(super) fn fail_link(it: &mut Script<'_>) {
    let host = it.node();
    let harmless = match it.chance(50) {
        true => format!("port-dead {}", joined(without(&it.nodes, &[host]), " ")),
        false => format!("beacons-drop {host} {}", it.pick(&["", "in", "out"])),
    };
    for fault in [
        format!("port-dead {host}"),
        format!("weather public {host} latency 0ms jitter 5ms loss 30%"),
        harmless,
    ] {
        it.wait(3_500, 5_000);
        it.during(&fault, |it| it.wait(4_000, 7_000));
    }
}
