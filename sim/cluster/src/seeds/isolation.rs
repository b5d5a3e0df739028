//! A host of a pair is cut off from everything, or loses its partner and its gateway, while hooks promote a service.

use standin_base::rng::Rng;

use super::script::{Script, without};

pub(super) const NAME: &str = "isolated-standby";
const STREAM: u64 = 1_862;

/// Perhaps adds [`isolated_standby`] to the first sequences of a pair that has such hooks; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let hooks = &it.config().hooks;
    let has_hooks = !hooks.on_state.is_empty() || !hooks.own_up.is_empty();
    if wanted.contains(&NAME)
        && it.nodes.len() == 2
        && (wanted.len() == 1 || (has_hooks && rng.chance(700_000)))
    {
        it.begin(NAME, rng);
        isolated_standby(it);
        it.end();
    }
}

pub(super) fn isolated_standby(it: &mut Script<'_>) {
    it.wait(4_000, 7_000);
    let host = it.node();
    let Some(&partner) = without(&it.nodes, &[host]).first() else { return };
    if it.chance(25) {
        it.during("gateway-ignore all", |it| {
            it.during(&format!("power-off {partner}"), |it| it.wait(1_000, 6_000));
        });
        return it.rest();
    }

    it.during(&format!("port-dead {host}"), |it| {
        it.apart(&[host], |it| {
            let longest = it.pick(&[1_000, 6_000]);
            it.wait(300, longest);
            match it.rng.below(4) {
                0 => it.during(&format!("power-off {partner}"), |it| it.wait(1_000, 6_000)),
                1 => it.during(&format!("crash {host}"), |it| it.wait(100, 1_000)),
                _ => return,
            }
            it.wait(500, 4_000);
        });
    });
    it.rest();
}
