//! Addresses that no client depends on come and go, on hosts that are otherwise left alone. Nothing may move or warn.

use standin_base::rng::Rng;

use super::script::Script;

pub(super) const NAME: &str = "harmless-addresses";
const STREAM: u64 = 1_331;

/// Perhaps begins a run with [`harmless_addresses`]; always if no other sequence is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&NAME) && (wanted.len() == 1 || it.steps.is_empty() && rng.chance(100_000)) {
        it.begin(NAME, rng);
        harmless_addresses(it);
        it.end();
    }
}

pub(super) fn harmless_addresses(it: &mut Script<'_>) {
    it.wait(4_000, 6_000);
    for _ in 0..it.rng.between(1, 3) {
        let who = if it.chance(30) { "all".to_owned() } else { it.node().to_string() };
        // The last would count after a reload, on a host without another IPv6 address.
        let (address, may_reload) = it.pick(&[
            ("203.0.113.7/24", true),
            ("2001:db8::7/64", true),
            ("fd99::7/64", it.layout.dual_stack),
        ]);
        it.during(&format!("address-add {who} public {address}"), |it| {
            it.wait(10, 2_000);
            if may_reload && it.chance(50) {
                it.say(&format!("reload {who}"));
                it.wait(10, 2_000);
            }
        });
        it.wait(500, 3_000);
    }
    it.rest();
}
