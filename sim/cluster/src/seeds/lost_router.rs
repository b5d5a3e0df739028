//! A route or the router's answers are missing for about as long as `watch-router` waits.

use standin_base::rng::Rng;

use super::script::Script;

pub(super) const NAME: &str = "lost-router";
const STREAM: u64 = 1_701;

/// Perhaps adds [`lost_router`] to the first sequences of a run; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    // It takes a minute, which only small clusters can afford.
    let is_small = it.nodes.len() <= 3 && it.config().addresses.len() < 20;
    if wanted.contains(&NAME) && (wanted.len() == 1 || is_small && rng.chance(50_000)) {
        it.begin(NAME, rng);
        lost_router(it);
        it.end();
    }
}

pub(super) fn lost_router(it: &mut Script<'_>) {
    let host = it.pick(&it.servers());
    if it.config().addresses.iter().all(|one| one.watch_router.is_none()) {
        it.wait(25_000, 42_000);
    }
    let verb = it.pick(&["default-route-del", "default-route-del", "gateway-ignore", "gateway-stale"]);
    let who = host.to_string();
    let who = it.pick(&["all", &who]);
    it.during(&format!("{verb} {who}"), |it| {
        // The next holder has only the report of this one.
        if verb != "default-route-del" && it.rng.chance(500_000) {
            let holder = it.pick(&it.servers());
            it.say(&format!("drain {holder} for 50s"));
        }
        it.wait(25_000, 45_000);
        if let Some(next) =
            [format!("reload {host}"), format!("drain {host} for 3s")].get(it.rng.below(4) as usize)
        {
            it.say(next);
            it.wait(1_000, 8_000);
        }
    });
}
