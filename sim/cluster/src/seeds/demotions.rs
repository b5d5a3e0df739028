//! Addresses leave their hosts while the hooks that demote a service are slow, hang or fail.

use standin_base::rng::Rng;

use super::script::Script;

pub(super) const NAME: &str = "slow-demotion";
const STREAM: u64 = 1_861;

/// Perhaps adds [`slow_demotion`] to the first sequences of a run that has such hooks; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let hooks = &it.config().hooks;
    let has_hooks = !hooks.on_state.is_empty() || !hooks.own_down.is_empty();
    if wanted.contains(&NAME) && (wanted.len() == 1 || (has_hooks && rng.chance(500_000))) {
        it.begin(NAME, rng);
        slow_demotion(it);
        it.end();
    }
}

pub(super) fn slow_demotion(it: &mut Script<'_>) {
    it.wait(4_000, 7_000);
    let hook = if it.config().hooks.on_state.is_empty() {
        "address-down"
    } else {
        it.pick(&["BACKUP", "BACKUP", "STOP", "MASTER"])
    };
    let fault = match it.rng.below(5) {
        0 => format!("hook-hang all {hook}"),
        1 => format!("hook-fail all {hook}"),
        _ => format!("hook-slow all {hook} {}ms", it.rng.between(200, 4_000)),
    };

    it.during(&fault, |it| {
        for _ in 0..it.rng.between(1, 3) {
            let host = it.pick(&it.servers());
            let verb = if hook == "STOP" { "stop" } else { "drain" };
            it.during(&format!("{verb} {host}"), |it| it.wait(300, 6_000));
            it.wait(100, 3_000);
        }
    });
    it.rest();
}
