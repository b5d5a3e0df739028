//! Sequences that concern beacons: a pair has to do without heartbeats, or the clients' link fails in part.

use standin_base::rng::Rng;

use super::script::{Script, joined, without};

pub(super) const APART: &str = "pair-apart";
pub(super) const LINK: &str = "fail-link";
const STREAM: u64 = 1_091;

/// Perhaps begins a run with [`fail_link`]; always if no other sequence is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&LINK) && it.nodes.len() > 2 && (wanted.len() == 1 || rng.chance(300_000)) {
        it.begin(LINK, rng);
        fail_link(it);
        it.end();
    }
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
    for _ in 0..2 {
        it.wait(4_000, 7_000);
        let host = it.node();
        let fault = match it.rng.below(6) {
            0 => format!("port-dead {}", joined(without(&it.nodes, &[host]), " ")),
            1 => format!("beacons-drop {host} {}", it.pick(&["", "in", "out"])),
            2 | 3 => format!("weather public {host} latency 0ms jitter 5ms loss {}%", it.pick(&[10, 30, 30])),
            _ => format!("port-dead {host}"),
        };
        it.during(&fault, |it| it.wait(3_000, 9_000));
    }
}
