//! Outages that last long enough for a message, while the hook `verdict` works, fails or hangs.

use standin_base::rng::Rng;
use standin_sim_engine::world::ids::HostId;

use super::script::{Script, without};

pub(super) const NAME: &str = "long-outage";
const STREAM: u64 = 1_911;

/// Perhaps ends a run that has the hook with [`long_outage`]; always if no other sequence is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let has_hook = it.config().hooks.verdict.is_some();
    if wanted.contains(&NAME) && (wanted.len() == 1 || (has_hook && rng.chance(400_000))) {
        it.begin(NAME, rng);
        long_outage(it);
        it.end();
    }
}

pub(super) fn long_outage(it: &mut Script<'_>) {
    if it.config().hooks.verdict.is_none() {
        it.roll_out(&it.nodes.clone(), &["verdict-hook true".to_owned()]);
    }
    // A daemon reports no outage in its first minute.
    it.wait(45_000, 60_000);

    // The first node is the first to send.
    let sender = if it.chance(60) { it.nodes[0] } else { it.node() };
    let fault = match it.rng.below(6) {
        0 => format!("hook-hang {sender} verdict"),
        1 => format!("hook-fail {sender} verdict"),
        2 => format!("hook-slow {sender} verdict {}ms", it.rng.between(500, 20_000)),
        3 => "hook-fail all verdict".to_owned(),
        _ => format!("hook-fine {sender} verdict"),
    };
    it.during(&fault, outage);

    // Sometimes there is time for the all-clear, and for a second outage that must be reported anew.
    if it.chance(30) {
        it.wait(35_000, 90_000);
        outage(it);
    }
}

fn outage(it: &mut Script<'_>) {
    let survivor = it.node();
    let others = without(&it.nodes, &[survivor]);

    let verb = it.pick(&["power-off", "pause", "stop", "cut"]);
    if others.is_empty() || verb == "cut" {
        it.apart(&[survivor], last);
    } else {
        lose(it, verb, &others);
    }
}

fn lose(it: &mut Script<'_>, verb: &str, hosts: &[HostId]) {
    match hosts {
        [] => last(it),
        [first, others @ ..] => it.during(&format!("{verb} {first}"), |it| lose(it, verb, others)),
    }
}

fn last(it: &mut Script<'_>) {
    it.wait(4_000, 45_000);
}
