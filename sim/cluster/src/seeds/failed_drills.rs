//! Hosts remember failed drills: in a sequence that then takes the better hosts away, or beside whatever else a seed does.

use std::net::IpAddr;

use standin_base::rng::Rng;
use standin_base::time::Duration;
use standin_sim_engine::world::ids::HostId;
use standin_sim_engine::world::time::Moment;

use super::script::{Script, joined, sample, without};

pub(super) const NAME: &str = "failed-drill";
const STREAM: u64 = 1_921;
const BACKGROUND_STREAM: u64 = 1_922;

/// The most addresses that fail on a host.
const ADDRESSES_MAX: usize = 4;

/// The outcome of a drill.
struct Drill {
    addresses: Vec<IpAddr>,
    /// The hosts that have failed it.
    failed: Vec<HostId>,
    /// The other hosts that can serve, and one of them that may hold the addresses.
    better: Vec<HostId>,
    holder: HostId,
}

const TROUBLES: [fn(&mut Script<'_>, &Drill); 6] =
    [lose_holder, restart_failed_host, drain_better_hosts, fail_check, move_to_failed_host, stall_network];

/// Perhaps adds [`failed_drill`] to the first sequences of a run; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&NAME) && (wanted.len() == 1 || rng.chance(40_000)) {
        it.begin(NAME, rng);
        failed_drill(it);
        it.end();
    }
}

/// Perhaps lets a drill fail at the `start` of the sequences that have been written. None of their steps changes.
pub(super) fn draw_background(written: &mut Script<'_>, seed: u64, wanted: &[&str], start: Moment) {
    let mut rng = Rng::new(seed, BACKGROUND_STREAM);
    if !wanted.contains(&NAME) || !rng.chance(120_000) {
        return;
    }

    let mut it = Script::new(written.layout, start);
    it.begin(NAME, rng);
    let Some(drill) = choose(&mut it) else { return };
    report(&mut it, &drill);
    if it.chance(30) {
        let left = written.now.since(it.now.min(written.now));
        it.now += it.rng.span(Duration::ZERO, left);
        clear(&mut it, &drill);
    }
    written.steps.append(&mut it.steps);
}

pub(super) fn failed_drill(it: &mut Script<'_>) {
    let Some(drill) = choose(it) else { return };
    it.wait(3_000, 6_000);

    // Without its moves, more invariants apply: they do not judge an address that an operator has placed.
    if it.chance(50) {
        // `standin drill` pins all addresses first, and moves one at a time. An operator's script may move all at once.
        let is_careful = it.chance(50);
        if is_careful {
            it.say("pin all all");
        }
        for host in drill.failed.iter().chain([&drill.holder]) {
            for address in &drill.addresses {
                if is_careful {
                    it.wait(20, 200);
                }
                it.say(&format!("move {address} {host}"));
            }
            it.wait(600, 1_500);
        }
        it.say("unpin all all");
    }
    with_disk_fault(it, &drill, report);

    if it.chance(40) {
        it.wait(1, 2_000);
        restart_failed_host(it, &drill);
    }
    it.wait(4_000, 9_000);
    lose_holder(it, &drill);

    it.wait(4_000, 9_000);
    let trouble = it.pick(&TROUBLES);
    trouble(it, &drill);

    if it.chance(60) {
        it.wait(500, 4_000);
        with_disk_fault(it, &drill, clear);
        if it.chance(30) {
            it.wait(1, 2_000);
            restart_failed_host(it, &drill);
        }
    }
}

fn choose(it: &mut Script<'_>) -> Option<Drill> {
    let count = it.pick(&[1, 2, ADDRESSES_MAX]);
    let addresses = sample(&mut it.rng, &it.layout.vips(), count);
    let servers = it.servers();
    if addresses.is_empty() || servers.is_empty() {
        return None;
    }

    let holder = it.pick(&servers);
    let standbys = without(&servers, &[holder]);
    let failed = if standbys.is_empty() || it.chance(10) {
        servers.clone()
    } else {
        let most = it.pick(&[1, 1, standbys.len()]);
        it.some(&standbys, 1, most)
    };
    let better = without(&servers, &failed);
    Some(Drill { addresses, failed, better, holder })
}

fn report(it: &mut Script<'_>, drill: &Drill) {
    for host in &drill.failed {
        let stage = it.pick(&["", "", "takeover"]);
        let on = if it.chance(50) { *host } else { it.node() };
        for address in &drill.addresses {
            it.say(&format!("drill-fail {address} {host} {stage} on {on}"));
        }
    }
}

fn clear(it: &mut Script<'_>, drill: &Drill) {
    for host in &drill.failed {
        let address = it.pick(&drill.addresses);
        let on = if it.chance(50) { *host } else { it.node() };
        let step = match it.rng.below(4) {
            0 => format!("drill-pass {address} {host}"),
            1 => format!("drill-pass {address} {host} untested"),
            2 => format!("drill-forget {address} {host}"),
            _ => format!("drill-forget all {host}"),
        };
        it.say(&format!("{step} on {on}"));
    }
}

/// Sometimes a host cannot store the result of a drill.
fn with_disk_fault(it: &mut Script<'_>, drill: &Drill, tell: fn(&mut Script<'_>, &Drill)) {
    if it.chance(85) {
        return tell(it, drill);
    }

    let fault = it.pick(&["disk-full", "disk-stall"]);
    let host = it.pick(&drill.failed);
    it.during(&format!("{fault} {host}"), |it| {
        tell(it, drill);
        it.wait(100, 5_000);
    });
}

fn lose_holder(it: &mut Script<'_>, drill: &Drill) {
    let holder = drill.holder;
    let last = |it: &mut Script<'_>| it.wait(2_000, 6_000);
    match it.pick(&["power-off", "power-off", "crash", "pause", "drain", "restart-gracefully", "cut"]) {
        "cut" => it.apart(&[holder], last),
        verb => it.during(&format!("{verb} {holder}"), last),
    }
}

fn restart_failed_host(it: &mut Script<'_>, drill: &Drill) {
    let host = it.pick(&drill.failed);
    let verb = it.pick(&["power-off", "crash", "restart-gracefully", "reload"]);
    it.during(&format!("{verb} {host}"), |it| it.wait(200, 2_000));
}

fn drain_better_hosts(it: &mut Script<'_>, drill: &Drill) {
    on_better_hosts(it, drill, |host| format!("drain {host} force"));
}

fn fail_check(it: &mut Script<'_>, drill: &Drill) {
    let checks = &it.config().checks;
    match it.rng.index(checks.len()) {
        Some(index) => on_better_hosts(it, drill, |host| format!("check-fail {host} {}", checks[index].name)),
        None => drain_better_hosts(it, drill),
    }
}

/// Injects a fault on all better hosts at once. The failed ones keep what they have got when that ends.
fn on_better_hosts(it: &mut Script<'_>, drill: &Drill, fault: impl Fn(&HostId) -> String) {
    if !drill.better.is_empty() {
        it.during(&joined(drill.better.iter().map(fault), " and "), Script::rest);
    }
}

fn move_to_failed_host(it: &mut Script<'_>, drill: &Drill) {
    let address = it.pick(&drill.addresses);
    let host = it.pick(&drill.failed);
    it.say(&format!("move {address} {host}"));
    it.wait(1_000, 4_000);
}

fn stall_network(it: &mut Script<'_>, _: &Drill) {
    let hosts = it.hosts();
    if hosts.len() > 1 {
        it.during(&format!("cut private {}", joined(hosts, " | ")), |it| it.wait(500, 2_000));
    }
}
