//! A sequence in which messages cost CPU time, so that the retries after a stall can overload the daemons.

use standin_base::rng::Rng;
use standin_base::time::Duration;

use super::script::Script;
use super::timings::stall;
use crate::check::tolerated_message_cost;

pub(super) const NAME: &str = "overload";
const STREAM: u64 = 1_095;

/// Perhaps begins a run that has no sequence yet with this one.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let is_drawn = wanted.len() == 1 || it.steps.is_empty() && rng.chance(150_000);
    if wanted.contains(&NAME) && is_drawn && it.nodes.len() > 2 {
        it.begin(NAME, rng);
        overload(it);
        it.end();
    }
}

pub(super) fn overload(it: &mut Script<'_>) {
    let cost = Duration(tolerated_message_cost(it.config()).0 * it.rng.between(60, 100) / 100);
    let lease = it.config().timing.timing().lease;
    it.wait(6_500, 8_000);
    it.during(&format!("message-cost all {cost}"), |it| {
        it.wait(100, 500);
        stall(it, lease, 1_500);
        it.wait(11_000, 13_000);
    });
}
