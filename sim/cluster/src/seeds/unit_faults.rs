//! An address gets units, which then meet the ordinary troubles of a host with systemd, one after the other.

use std::net::IpAddr;

use standin_base::rng::Rng;

use super::script::{Script, joined, sample, without};

pub(super) const NAME: &str = "unit-faults";
const STREAM: u64 = 1_681;
const UNITS: [&str; 2] = ["db.service", "app.target"];

/// Each is given the address, and one of its units.
const TROUBLES: [fn(&mut Script<'_>, IpAddr, &str); 7] =
    [respawn, long_restart, not_installed, slow_stop, failure_in_a_pause, failover_by_weight, lost_part];

/// Perhaps adds [`unit_faults`] to the first sequences of a run; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&NAME) && (wanted.len() == 1 || rng.chance(70_000)) {
        it.begin(NAME, rng);
        unit_faults(it);
        it.end();
    }
}

pub(super) fn unit_faults(it: &mut Script<'_>) {
    let Some(address) = it.config().addresses.first().map(|one| one.address) else { return };
    let count = it.pick(&[1, 1, 2]);
    let units = sample(&mut it.rng, &UNITS, count);
    let lines = joined(units.iter().map(|unit| format!("{address} {unit}")), ",");
    it.say(&format!("reconfigure all units {lines}"));
    for trouble in sample(&mut it.rng, &TROUBLES, 2) {
        it.wait(3_000, 13_000);
        let unit = it.pick(&units);
        trouble(it, address, unit);
        // An operator's reload ends the back-offs, which would outlast the run.
        if it.chance(60) {
            it.say("reload all");
        }
    }
}

/// The daemon may see the wait for the restart, or only the counter afterwards.
fn respawn(it: &mut Script<'_>, _: IpAddr, unit: &str) {
    for _ in 0..it.rng.between(1, 2) {
        let after = it.pick(&[10, 100, 100, 2_000]);
        it.say(&format!("unit all {unit} respawn {after}ms"));
        it.wait(500, 6_000);
    }
}

/// The restart ends before the daemon gives up on it, or long after.
fn long_restart(it: &mut Script<'_>, _: IpAddr, unit: &str) {
    let seconds = it.pick(&[3, 9, 11, 60, 60]);
    it.say(&format!("unit all {unit} slow-restart {seconds}s"));
    it.wait(1_000 * seconds.min(14), 1_000 * seconds.min(14) + 2_000);
}

fn not_installed(it: &mut Script<'_>, address: IpAddr, unit: &str) {
    let (host, other) = (it.node(), it.node());
    let who = if it.chance(20) { "all".to_owned() } else { host.to_string() };
    it.during(&format!("unit {who} {unit} missing"), |it| {
        it.wait(100, 7_000);
        it.say(&format!("move {address} {host}"));
        it.wait(500, 3_000);
        it.during(&format!("power-off {other}"), |it| it.wait(2_000, 8_000));
    });
}

fn slow_stop(it: &mut Script<'_>, address: IpAddr, unit: &str) {
    it.say("reconfigure all stop-timeout 1s");
    it.wait(500, 4_000);
    let takes = it.rng.between(1_200, 5_000);
    it.during(&format!("unit all {unit} slow-stop {takes}ms"), |it| {
        for host in it.some(&it.servers(), 2, 3) {
            let step = [format!("move {address} {host}"), format!("restart-gracefully {host}")];
            let is_restart = it.chance(25);
            it.say(&step[usize::from(is_restart)]);
            it.wait(1_000, 4_000);
        }
    });
}

/// The operator may start the unit again by hand.
fn failure_in_a_pause(it: &mut Script<'_>, _: IpAddr, unit: &str) {
    let on = it.node();
    it.during(&format!("pause-moves {on}"), |it| {
        it.wait(500, 4_000);
        it.say(&format!("unit all {unit} kill"));
        it.wait(2_000, 6_000);
        if it.chance(50) {
            it.say(&format!("unit all {unit} start"));
            it.wait(1_000, 3_000);
        }
    });
    it.wait(2_000, 5_000);
}

/// One host remembers a failed start. Then a weighted check fails on all others.
fn failover_by_weight(it: &mut Script<'_>, address: IpAddr, unit: &str) {
    let check = it.config().checks.first().map_or("load", |check| &check.name);
    if it.config().checks.is_empty() {
        it.say(&format!("edit all checks {check}"));
    }
    // Another sequence may have changed the checks, and then the files are invalid until the next edit.
    it.say(&format!("reconfigure all weights {address} {check}=-60"));
    it.wait(2_000, 3_000);
    let host = it.pick(&it.servers());
    it.during(&format!("unit {host} {unit} broken"), |it| {
        it.say(&format!("unit {host} {unit} kill and move {address} {host}"));
        it.wait(1_000, 2_000);
    });
    // A daemon that starts has no back-off, but knows of the failed start.
    it.say(&format!("restart-gracefully {host}"));
    it.wait(3_000, 5_000);
    let others = without(&it.servers(), &[host]);
    if !others.is_empty() {
        it.during(
            &joined(others.iter().map(|one| format!("check-fail {one} {check}")), " and "),
            Script::rest,
        );
    }
}

fn lost_part(it: &mut Script<'_>, _: IpAddr, unit: &str) {
    it.say(&format!("unit all {unit} kill-helper"));
    it.wait(1_000, 5_000);
    it.say(&format!("status all and unit all {unit} kill-part"));
    it.wait(2_000, 5_000);
}
