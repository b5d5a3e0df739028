//! One fault keeps clients from a host, and stays while operators go on with their work.

use standin_base::rng::Rng;
use standin_sim_engine::kit_helpers::usual_address;
use standin_sim_engine::world::ids::{HostId, Net};

use super::script::{Script, without};
use crate::reach;

pub(super) const NAME: &str = "lasting-fault";
const STREAM: u64 = 1_151;

/// Perhaps begins a run with [`lasting_faults`]; always if no other sequence is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&NAME)
        && it.nodes.len() > 1
        && (wanted.len() == 1 || it.steps.is_empty() && rng.chance(300_000))
    {
        it.begin(NAME, rng);
        lasting_faults(it);
        it.end();
    }
}

pub(super) fn lasting_faults(it: &mut Script<'_>) {
    for _ in 0..2 {
        it.wait(4_000, 6_000);
        let host = it.node();
        let other = it.pick(&without(&it.nodes, &[host]));
        let (dead_port, apart) = (format!("port-dead {host}"), format!("cut private {host} | {other}"));
        let meanwhile = |it: &mut Script<'_>| work(it, host, other);
        match (it.rng.below(8), it.config().checks.iter().find(|check| check.serve_last)) {
            (0 | 1, Some(check)) => {
                it.during(&apart, |it| it.during(&format!("check-fail {host} {}", check.name), Script::rest));
            }
            (1, None) if it.layout.dual_stack => {
                it.during(&format!("address-del {host} {}", reach::own_ipv6_address(host.0)), meanwhile);
            }
            (2, _) => it.during(
                &format!("address-del {host} {}", usual_address(Net::Public, false, host.0)),
                |it| {
                    // A DHCP client may fall back on a link-local address.
                    if it.rng.chance(300_000) {
                        it.during(&format!("address-add {host} public 169.254.3.3/16"), meanwhile);
                    } else {
                        meanwhile(it);
                    }
                },
            ),
            (3, _) => it.during(&apart, |it| it.during(&dead_port, Script::rest)),
            (4, _) => it.during("beacons-drop all", |it| {
                it.wait(500, 4_000);
                it.during("gateway-ignore all", Script::rest);
            }),
            (5, _) => it.during(&format!("gateway-ignore {host}"), meanwhile),
            (6, _) => it.during(&format!("default-route-del {host}"), |it| {
                it.during(&format!("interface-down {host} public"), |it| it.wait(10, 2_000));
                meanwhile(it);
            }),
            _ => it.during(&dead_port, meanwhile),
        }
    }
}

/// What could bring an address back to the faulty `host`.
fn work(it: &mut Script<'_>, host: HostId, other: HostId) {
    it.wait(4_000, 6_000);
    match (it.rng.below(5), it.config().addresses.first()) {
        (0, _) => it.say(&format!("restart {host}")),
        (1, _) => it.say("restart-gracefully all"),
        (2, _) => it.during(&format!("drain {other}"), Script::rest),
        (3, Some(one)) => it.say(&format!("move {} {host} on {other}", one.address)),
        _ => it.say(&format!("restart-gracefully {other}")),
    }
    it.rest();
}
