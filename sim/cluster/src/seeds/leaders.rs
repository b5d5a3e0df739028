//! Sequences that mislead a leader or an election. A plan is drawn before its run, so those that need the leader guess it.

use standin_base::rng::Rng;

use super::script::{Script, joined, without};

pub(super) const EXCLUDE: &str = "exclude-node";
pub(super) const SLOW_CANDIDATE: &str = "slow-candidate";
pub(super) const MISS_RESTART: &str = "miss-restart";
pub(super) const LATE_STREAM: &str = "late-stream";
pub(super) const SLOW_EXPIRY: &str = "slow-expiry";
const STREAM: u64 = 1_271;

/// One of five nodes does not receive from another, and no node is better connected. Two hosts fail during the exclusion.
pub(super) fn exclude_node(it: &mut Script<'_>) {
    let &[leader, unheard, third, fourth, fifth] = &it.some(&it.nodes.clone(), 5, 5)[..] else { return };
    it.during(&format!("cut private {third} <-> {fourth}"), |it| {
        it.during(&format!("cut private {third} -> {fifth}"), |it| {
            it.during(&format!("cut private {unheard} -> {leader}"), |it| it.wait(1_500, 1_850));
            it.each("power-off", &[fourth, fifth]);
            it.wait(4_500, 6_000);
            it.each("power-on", &[fourth, fifth]);
        });
    });
}

/// Only one of four running nodes reaches a majority, by a link so slow that votes arrive too late. Another node learns its term from
/// heartbeats before the network heals.
pub(super) fn slow_candidate(it: &mut Script<'_>) {
    let Some(&slow) = it.nodes.last() else { return };
    let others = without(&it.nodes, &[slow]);
    let (others, spare) = (others[..3].to_vec(), &others[3..]);
    it.each("power-off", spare);
    let late = it.pick(&others);
    it.during(&format!("weather private {slow} latency 40ms jitter 18ms"), |it| {
        it.during(&format!("cut private {}", joined(&others, " | ")), |it| {
            it.during(&format!("cut private {slow} | {late}"), |it| {
                let voters = joined(without(&others, &[late]), " ");
                it.during(&format!("cut private {slow} | {voters}"), |it| it.wait(700, 1_000));
                it.wait(1_000, 1_600);
                // A round trip must not match a candidate's retry interval, or late votes count for its next attempt.
                let latency = if spare.is_empty() { 60 } else { 52 };
                it.say(&format!("weather private {slow} latency {latency}ms"));
                it.wait(300, 600);
            });
            it.wait(700, 1_200);
        });
        it.wait(4_500, 6_000);
    });
    it.each("power-on", spare);
}

/// Each node in turn is cut off from one other, and then from all while answers take about as long as they are valid.
pub(super) fn slow_expiry(it: &mut Script<'_>) {
    for host in it.nodes.clone() {
        let other = it.pick(&without(&it.nodes, &[host]));
        it.during(&format!("cut private {host} | {other}"), |it| it.wait(900, 1_800));
        it.wait(500, 1_000);
        let latency = it.rng.between(45, 75);
        it.during(&format!("weather private {other} latency {latency}ms jitter 10ms"), |it| {
            it.apart(&[host], |it| it.wait(1_000, 2_000));
        });
        it.wait(1_000, 2_000);
    }
}

/// Perhaps begins a run that has no sequence yet with [`slow_expiry`].
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    let is_drawn = wanted.len() == 1 || it.steps.is_empty() && rng.chance(200_000);
    if wanted.contains(&SLOW_EXPIRY) && is_drawn && it.nodes.len() > 2 {
        it.begin(SLOW_EXPIRY, rng);
        slow_expiry(it);
        it.end();
    }
}

/// Each node in turn sleeps for less than a lease, while another is drained and restarts.
pub(super) fn miss_restart(it: &mut Script<'_>) {
    for sleeper in it.nodes.repeat(2) {
        let host = it.pick(&without(&it.nodes, &[sleeper]));
        it.say(&format!("suspend {sleeper}"));
        it.during(&format!("drain-persistently {host} force on {host}"), |it| {
            it.wait(15, 30);
            it.say(&format!("restart {host}"));
            it.wait(20, 120);
            it.say(&format!("wake {sleeper}"));
            it.wait(1_000, 3_000);
        });
        it.wait(1_000, 4_000);
    }
}

/// A pair is split for less than the kernel fence's grant, so its streams stay open. Addresses move before those deliver what
/// was sent meanwhile.
pub(super) fn late_stream(it: &mut Script<'_>) {
    it.switch_to_kernel_fence();
    it.wait(21_000, 24_000);
    let host = it.node();
    it.apart(&[host], |it| it.wait(1_500, 2_800));
    it.during(&format!("drain {host} force on {host}"), |it| it.wait(2_000, 3_000));
}
