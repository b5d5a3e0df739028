//! An operator gives addresses units and a holder's check, which stay until the heal; then they fail, and addresses move.

use standin_base::rng::Rng;

use super::script::{Script, joined};

pub(super) const NAME: &str = "services";
const STREAM: u64 = 1_194;
const UNITS: [&str; 3] = ["data.mount", "db.service", "web.service"];

/// Perhaps begins a run with [`services`]; always if no other sequence is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&NAME) && (wanted.len() == 1 || it.steps.is_empty() && rng.chance(80_000)) {
        it.begin(NAME, rng);
        services(it);
        it.end();
    }
}

pub(super) fn services(it: &mut Script<'_>) {
    let Some(first) = it.config().addresses.first().map(|one| one.address) else { return };
    let pairs = it
        .config()
        .addresses
        .iter()
        .take(3)
        .flat_map(|one| UNITS.map(|unit| format!("{} {unit}", one.address)));
    let mut edits = vec![format!("units {}", joined(pairs.filter(|_| it.chance(55)), ","))];
    edits.extend(it.chance(30).then(|| "stop-timeout 1s".to_owned()));
    edits.extend(it.chance(30).then(|| format!("start-timeout {}s", it.rng.between(1, 4))));
    edits.extend(it.chance(30).then(|| "holder-checks app".to_owned()));
    it.roll_out(&it.hosts(), &edits);
    for _ in 0..2 {
        it.wait(1_000, 6_000);
        let (host, other, unit) = (it.node(), it.node(), it.pick(&UNITS));
        let fault = match it.rng.below(7) {
            0 => format!("check-fail {host} app"),
            1 | 2 => format!("unit all {unit} slow {}ms", it.rng.between(100, 2_000)),
            3 => format!(
                "unit all {unit} {}",
                it.pick(&["kill", "start", "broken", "interrupted", "kill-part", "dies-after 2s"])
            ),
            4 => format!("unit all {unit} slow-start {}s", it.rng.between(3, 12)),
            _ => format!("unit {host} {unit} broken and unit {host} {unit} kill"),
        };
        it.during(&fault, |it| {
            it.wait(10, 2_000);
            let step = it.rng.below(3) as usize;
            it.say(
                &[
                    format!("move {first} {other}"),
                    format!("drain {host} for 5s force"),
                    format!("restart-gracefully {host}"),
                ][step],
            );
            it.wait(10, 2_000);
            match it.pick(&["crash", "pause", "power-off", "cut", "", ""]) {
                "" => it.rest(),
                "cut" => it.apart(&[host], Script::rest),
                verb => it.during(&format!("{verb} {host}"), Script::rest),
            }
        });
    }
}
