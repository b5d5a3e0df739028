//! Lasting faults that leave all daemons running, so that a status may wrongly stay healthy.

use standin_base::rng::Rng;
use standin_sim_engine::plan::fault_families::pick;

use super::script::{Script, joined, without};

pub(super) const NAME: &str = "quiet-faults";
const STREAM: u64 = 1_093;

pub(super) fn firewall(rng: &mut Rng, who: &str) -> String {
    format!("firewall {who} {} {}", pick(rng, &["stateful", "in", "out"]), pick(rng, &["", "udp", "tcp"]))
}

/// Perhaps begins a run with [`quiet_faults`]; always if no other sequence is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&NAME)
        && it.nodes.len() > 1
        && (wanted.len() == 1 || it.steps.is_empty() && rng.chance(250_000))
    {
        it.begin(NAME, rng);
        quiet_faults(it);
        it.end();
    }
}

pub(super) fn quiet_faults(it: &mut Script<'_>) {
    for _ in 0..2 {
        it.wait(2_000, 4_000);
        let host = it.node();
        let others = without(&it.nodes, &[host]);
        let check = it.rng.index(it.config().checks.len()).map(|at| &it.config().checks[at].name);
        let fault = match (it.rng.below(6), check) {
            (0 | 1, Some(check)) => {
                joined(others.iter().map(|other| format!("service-stop {other} {check}")), " and ")
            }
            (2, _) => format!("cut private {host} {} {}", it.pick(&["->", "|"]), it.pick(&others)),
            (3, _) => firewall(&mut it.rng, "all"),
            _ => firewall(&mut it.rng, &host.to_string()),
        };
        it.during(&fault, |it| {
            // A stateful firewall lets established connections pass.
            if it.chance(40) {
                it.say(&format!("restart-gracefully {host}"));
            }
            it.wait(9_000, 14_000);
        });
    }
}
