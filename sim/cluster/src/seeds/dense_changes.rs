//! Several short faults overlap while the nodes change, and perhaps while units are slow to stop.
//!
//! The other sequences inject one fault at a time, seconds apart, and so miss what needs two within one lease.

use std::net::IpAddr;

use standin_base::rng::Rng;
use standin_cluster::Fence;
use standin_sim_engine::world::ids::HostId;

use super::script::{Script, joined, without};

pub(super) const NAME: &str = "dense-change";
const STREAM: u64 = 1_310;

/// Perhaps makes [`dense_change`] the first sequence of a run; always if no other sequence is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&NAME) && it.steps.is_empty() && (wanted.len() == 1 || rng.chance(300_000)) {
        it.begin(NAME, rng);
        dense_change(it);
        it.end();
    }
}

pub(super) fn dense_change(it: &mut Script<'_>) {
    let Some(address) = it.config().addresses.first().map(|one| one.address) else { return };
    it.wait(2_500, 3_500);
    if it.chance(60) {
        it.say(&format!("reconfigure all units {address} db.service"));
        it.wait(300, 600);
        it.say("unit all db.service slow 3s");
    }

    // Each step with its time in milliseconds from now.
    let (mut steps, mut span) = (Vec::new(), it.rng.below(800));
    let mut hosts = it.nodes.clone();
    for _ in 0..it.pick(&[0, 1, 1, 1, 2]) {
        change_nodes(it, span, &mut steps);
        hosts.extend(without(&it.nodes, &hosts));
        span += it.rng.between(1_500, 3_500);
    }
    for _ in 0..it.rng.between(3, 8) {
        let (at, host) = (it.rng.below(span + 500), it.pick(&hosts));
        let longest = it.pick(&[300, 700, 1_500, 4_000]);
        let (fault, repair) = fault(it, host, address);
        steps.push((at, fault));
        steps.extend(repair.map(|repair| (at + it.rng.between(20, longest), repair)));
    }
    it.say_at(steps);
}

/// Adds up to two nodes, removes up to two, or both, with one edit of all files.
fn change_nodes(it: &mut Script<'_>, at: u64, steps: &mut Vec<(u64, String)>) {
    let (nodes, spares) = (it.nodes.clone(), it.spares());
    let added = it.some(&spares, 0, 2);
    let removed = it.some(&nodes, usize::from(added.is_empty()), 2.min(nodes.len() - 1));
    let next = [without(&nodes, &removed), added.clone()].concat();
    steps.push((at, it.reload_naming(&next)));
    steps.extend(added.iter().map(|host| (at + 100, format!("start {host}"))));
    it.former_nodes = std::mem::replace(&mut it.nodes, next);
}

/// A fault of one host, and the step that ends it.
fn fault(it: &mut Script<'_>, host: HostId, address: IpAddr) -> (String, Option<String>) {
    let others = joined(without(&it.hosts(), &[host]), " ");
    // Only the packet fence silences a host that wakes.
    let has_packet_fence =
        matches!(it.config().fence, None | Some(Fence::Packets)) && it.layout.no_packet_fence.is_empty();
    let lasting = |fault: &str, repair: &str, rest: &str| {
        (format!("{fault} {host} {rest}"), Some(format!("{repair} {host} {rest}")))
    };
    match it.rng.below(16) {
        0 | 1 if it.hosts().len() > 1 => lasting("cut private", "mend private", &format!("| {others}")),
        2 | 3 if has_packet_fence => lasting("suspend", "wake", ""),
        4 => (format!("slow {host} 150ms"), Some(format!("slow {host} 0s"))),
        5 => (format!("restart {host}"), None),
        6 => (format!("restart-gracefully {host}"), None),
        7 => lasting("power-off", "power-on", ""),
        8 => (format!("drain {host} force"), Some(format!("undrain {host}"))),
        9 => (format!("move {address} {host} on {host}"), None),
        10 => lasting("cable-pull", "cable-plug", "public"),
        11 => lasting("datagrams-twice", "datagrams-fine", ""),
        12 => lasting("disk-full", "disk-free", ""),
        13 => (format!("network-restart {host} public 450ms"), None),
        _ => lasting("pause", "resume", ""),
    }
}
