//! Planned work: a pause during which services, daemons and hosts come and go, and a drain that outlasts restarts.

use standin_base::rng::Rng;
use standin_sim_engine::world::ids::HostId;

use super::operations::rolling_restart;
use super::script::{Script, without};

const TIMED_DRAIN_STREAM: u64 = 1_866;

/// Moves are paused, for a time or until they are resumed, perhaps while a node is away.
pub(super) fn pause(it: &mut Script<'_>) {
    let (on, seconds) = (it.node(), it.chance(35).then(|| it.rng.between(2, 20)));
    it.wait(1_000, 4_000);
    it.say(&format!(
        "pause-moves {on} {}",
        seconds.map(|seconds| format!("for {seconds}s")).unwrap_or_default()
    ));
    it.wait(2_000, 6_000);
    let checks = &it.config().checks;
    match it.rng.index(checks.len()) {
        Some(check) if it.chance(80) => {
            let who = if it.chance(40) { "all".to_owned() } else { it.node().to_string() };
            let verb = it.pick(&["check-fail", "service-stop"]);
            it.during(&format!("{verb} {who} {}", checks[check].name), work);
        }
        _ => work(it),
    }
    if seconds.is_some() && it.chance(70) {
        return;
    }
    let (on, away) = (it.node(), it.node());
    if on == away {
        return it.say(&format!("resume-moves {on}"));
    }
    it.apart(&[away], |it| {
        it.wait(1_000, 3_000);
        it.say(&format!("resume-moves {on}"));
        it.wait(200, 1_000);
        if it.chance(30) {
            it.each("restart", &without(&it.nodes, &[away]));
            it.wait(200, 2_000);
        }
    });
}

/// What operators and faults do during a pause.
fn work(it: &mut Script<'_>) {
    it.wait(1_000, 5_000);
    let (host, addresses) = (it.node(), &it.config().addresses);
    match (it.rng.below(6), it.rng.index(addresses.len())) {
        (0, _) => rolling_restart(it),
        (1, _) => it.during(&format!("power-off {host}"), |it| it.wait(500, 6_000)),
        (2, _) => it.during(&format!("drain {host} force"), |it| it.wait(500, 5_000)),
        (3, _) => it.say("restart-gracefully leader"),
        (4, Some(at)) => it.say(&format!("move {} {host}", addresses[at].address)),
        _ => {}
    }
    it.wait(2_000, 5_000);
}

/// A node is drained persistently, perhaps with a failing disk, and restarts. The others may be drained meanwhile.
pub(super) fn persistent_drain(it: &mut Script<'_>) {
    let (host, on) = (it.node(), it.node());
    if Rng::new(it.rng.clone().bits(), TIMED_DRAIN_STREAM).chance(400_000) {
        return timed_drain(it, host, on);
    }

    let drain = |it: &mut Script<'_>| {
        it.say(&format!("drain-persistently {host} force on {on}"));
        it.wait(1, 4_000);
    };
    match it.rng.below(8) {
        0 => it.during(&format!("disk-fail-writes {host}"), drain),
        1 => it.during(&format!("disk-stall {host}"), drain),
        _ => drain(it),
    }
    restart(it, host);
    it.wait(2_000, 5_000);
    drain_others(it, host);
    it.wait(500, 2_000);
    it.say(&format!("undrain {host}"));
}

/// A node is drained for a time, and restarts once or twice. Its clock may jump or be set meanwhile. Nobody undrains it.
fn timed_drain(it: &mut Script<'_>, host: HostId, on: HostId) {
    let seconds = it.rng.between(2, 20);
    it.say(&format!("drain-persistently {host} for {seconds}s force on {on}"));
    it.wait(1, 2_000);

    let restarts = |it: &mut Script<'_>| {
        for _ in 0..it.rng.between(1, 2) {
            it.wait(1, 1_500);
            restart(it, host);
            it.wait(1_500, 4_000);
        }
        drain_others(it, host);
    };
    let behind = it.pick(&["2s", "30s", "3600s"]);
    match it.rng.below(5) {
        0 => it.during(&format!("clock-back {host} {behind}"), restarts),
        1 => {
            // The daemon does not see its clock go back.
            it.say(&format!("power-off {host}"));
            it.during(&format!("clock-back {host} {behind}"), |it| {
                it.wait(100, 2_000);
                it.boot(host);
                restarts(it);
            });
        }
        2 => {
            let jump = it.rng.between(1, 5);
            it.say(&format!("clock-jump {host} {jump}s"));
            restarts(it);
        }
        _ => restarts(it),
    }
    it.wait(2_000, 10_000);
}

fn restart(it: &mut Script<'_>, host: HostId) {
    match it.pick(&[Some("restart"), Some("restart-gracefully"), None]) {
        Some(verb) => it.say(&format!("{verb} {host}")),
        None => it.during(&format!("power-off {host}"), |it| it.wait(100, 2_000)),
    }
}

/// Drains some other servers for a moment, so that the drained `host` would get their addresses if it offered to.
fn drain_others(it: &mut Script<'_>, host: HostId) {
    for other in it.some(&without(&it.servers(), &[host]), 0, usize::MAX) {
        it.say(&format!("drain {other} for 1s force"));
    }
}
