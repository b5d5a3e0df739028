//! The sequence in which a majority is lost, an operator forces a quorum, and the lost hosts return or do not.

use standin_base::rng::Rng;
use standin_sim_engine::world::ids::HostId;

use super::script::{Script, joined, without};

pub(super) const NAME: &str = "force-quorum";

/// The share of the runs with three or more nodes that begin with it, in millionths.
const SHARE: u32 = 70_000;
const STREAM: u64 = 66;
const TIMING_STREAM: u64 = 67;

/// Perhaps begins a run with the sequence; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&NAME) && it.nodes.len() > 2 && (rng.chance(SHARE) || wanted.len() == 1) {
        it.begin(NAME, rng);
        force_quorum(it);
        it.end();
    }
}

pub(super) fn force_quorum(it: &mut Script<'_>) {
    let (nodes, servers) = (it.nodes.clone(), it.servers());
    let first = it.pick(&servers);
    let others = it.some(&without(&nodes, &[first]), 0, nodes.len() / 2 - 1);
    let survivors = [&[first], &others[..]].concat();
    let lost = without(&nodes, &survivors);
    // The silence after the force must then be longer than the one at the start.
    let raises_timing = Rng::new(it.rng.clone().bits(), TIMING_STREAM).chance(200_000);
    if raises_timing {
        it.wait(1_500, 2_000);
        it.say("reconfigure all timing 1500ms");
        it.wait(500, 1_000);
    }
    if it.chance(35) {
        // Refused: the others are only cut off, and serve.
        it.apart(&survivors, |it| {
            // While the lease lasts, the request is refused before the network is asked.
            it.wait(450, 2_000);
            it.say(&format!("force-quorum {first}"));
            it.wait(2_500, 3_000);
        });
    } else if it.chance(20) {
        it.say(&format!("force-quorum {first}"));
    }
    let how = it.pick(&["power-off", "power-off", "crash"]);
    it.each(how, &lost);
    let full = if it.chance(20) { it.some(&survivors, 1, 2) } else { Vec::new() };
    it.each("disk-full", &full);
    it.wait(400, 3_000);
    force(it, first, &others);
    if it.chance(35) {
        let host = it.pick(&survivors);
        it.say(&format!("restart {host}"));
        it.wait(100, 5_000);
    }
    if it.chance(25) {
        force(it, first, &others);
    }
    it.each("disk-free", &full);
    come_back(it, &survivors, &lost);
    if raises_timing {
        it.say(&format!("reconfigure all timing {}", it.config().timing));
    }
    it.rest();
}

/// The command on one survivor, and perhaps on the others too.
fn force(it: &mut Script<'_>, first: HostId, others: &[HostId]) {
    let words = if it.chance(15) { " no-probe" } else { "" };
    it.say(&format!("force-quorum {first}{words}"));
    for host in it.some(others, 0, 2) {
        it.wait(1, 3_000);
        it.say(&format!("force-quorum {host}"));
    }
    it.wait(4_000, 8_000);
}

fn come_back(it: &mut Script<'_>, survivors: &[HostId], lost: &[HostId]) {
    let boot_all = |it: &mut Script<'_>| lost.iter().for_each(|host| it.boot(*host));
    match it.rng.below(10) {
        0..3 => boot_all(it),
        3 | 4 => {
            for host in it.some(lost, lost.len(), lost.len()) {
                it.boot(host);
                it.wait(100, 4_000);
            }
        }
        // The exception: out of reach, a majority of the old list serves too.
        5 | 6 => it.apart(lost, |it| {
            boot_all(it);
            it.wait(2_000, 5_000);
        }),
        // One of them is forced as well, where it cannot see the survivors on either network.
        7 => {
            let (host, sides) =
                (it.pick(lost), format!("{} | {}", joined(lost, " "), joined(survivors, " ")));
            it.during(&format!("cut public {sides}"), |it| {
                it.during(&format!("cut private {sides}"), |it| {
                    it.boot(host);
                    it.wait(100, 1_000);
                    force(it, host, &[]);
                });
            });
            it.wait(100, 3_000);
            boot_all(it);
        }
        // They are removed from the file, and may start with their old one all the same.
        _ => {
            it.roll_out(survivors, &it.naming(survivors));
            (it.former_nodes, it.nodes) = (it.nodes.clone(), survivors.to_vec());
            it.wait(4_000, 8_000);
            if it.chance(50) {
                boot_all(it);
                it.wait(2_000, 4_000);
                it.each("stop", lost);
            }
        }
    }
}
