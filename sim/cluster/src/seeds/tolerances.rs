//! Faults that come alone, each in a calm cluster: those at the limit of what the timing tolerates, and the loss of a node.

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::script::Script;

pub(super) const NAME: &str = "single-faults";
const STREAM: u64 = 1_198;

/// Perhaps begins a run that has no sequence yet with this one.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let is_drawn = wanted.len() == 1 || it.steps.is_empty() && rng.chance(250_000);
    if wanted.contains(&NAME) && is_drawn && it.nodes.len() > 1 {
        it.begin(NAME, rng);
        single_faults(it);
        it.end();
    }
}

pub(super) fn single_faults(it: &mut Script<'_>) {
    let timing = it.config().timing.timing();
    let stall = |it: &mut Script<'_>| it.now += Duration(timing.tolerated_stall().0 * 97 / 100);
    let outage = |it: &mut Script<'_>| it.now += timing.grant() + Duration::from_secs(1);
    // A packet passes two ports in each direction.
    let delay = Duration(timing.tolerated_round_trip().0 * 24 / 100);
    let loss = format!("loss {}ppm", timing.tolerated_loss_percent() * 2_000);
    for _ in 0..6 {
        it.wait(4_500, 5_000);
        let host = it.node();
        match it.rng.below(9) {
            0 => it.during(&format!("pause {host}"), stall),
            1 | 2 => it.apart(&[host], stall),
            3 | 4 => {
                let weather =
                    it.pick(&[&format!("latency {delay}"), &format!("jitter {delay}"), &loss]).clone();
                it.during(&format!("weather private all {weather}"), outage);
            }
            5 => it.during(&format!("pause {host}"), outage),
            6 => it.apart(&[host], outage),
            _ => it.during(&format!("power-off {host}"), outage),
        }
    }
}
