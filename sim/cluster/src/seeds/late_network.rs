//! A daemon starts before its host has an address on the clients' network, so that it cannot choose an interface yet. Or the
//! interface that it has chosen gets another name.

use standin_base::rng::Rng;
use standin_sim_engine::kit_helpers::usual_address;
use standin_sim_engine::world::ids::Net;

use super::script::Script;

pub(super) const NAME: &str = "late-network";
const STREAM: u64 = 1_683;

/// Perhaps adds [`late_network`] to the first sequences of a run; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let share = if it.layout.one_network { 50_000 } else { 400_000 };
    if wanted.contains(&NAME) && (wanted.len() == 1 || it.layout.omits_interface && rng.chance(share)) {
        it.begin(NAME, rng);
        late_network(it);
        it.end();
    }
}

pub(super) fn late_network(it: &mut Script<'_>) {
    let (host, other) = (it.pick(&it.servers()), it.node());
    it.say(&format!("stop {host}"));
    it.wait(1_000, 2_000);
    it.during(&format!("address-del {host} {}", usual_address(Net::Public, false, host.0)), |it| {
        it.say(&format!("start {host}"));
        it.wait(500, 7_000);
        match (it.rng.below(4), it.config().addresses.first()) {
            (0, Some(one)) => it.say(&format!("move {} {host}", one.address)),
            (1, _) => it.say(&format!("reload {host}")),
            (2, _) => it.during(&format!("power-off {other}"), |it| it.wait(1_000, 6_000)),
            _ => it.say("status all"),
        }
        it.wait(10, 2_000);
    });
    it.wait(2_000, 5_000);
    if it.rng.chance(400_000) {
        it.during(&format!("interface-rename {host}"), |it| {
            it.wait(10, 4_000);
            if it.rng.chance(500_000) {
                it.say(&format!("restart-gracefully {host}"));
                it.wait(2_000, 4_000);
            }
        });
        it.wait(2_000, 5_000);
    }
    it.say(&format!("drain {other} for 3s"));
}
