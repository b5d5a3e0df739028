//! Claims: which addresses have one, and what their provider does. Nothing here is drawn for a cluster without claims.

use std::net::IpAddr;

use standin_base::rng::Rng;
use standin_base::time::Duration;
use standin_cluster::Config;
use standin_sim_engine::plan::fault_families::{pick, spread};

use super::super::provider::claimed;
use super::script::{Script, joined, sample};

const STREAM: u64 = 6_094;
const API_OUTAGE_STREAM: u64 = 6_095;

/// The value of the setting `claims`: mostly all addresses.
pub(super) fn addresses(rng: &mut Rng, file: &Config) -> String {
    let all: Vec<IpAddr> = file.addresses.iter().map(|one| one.address).collect();
    let count = rng.between(1, 3) as usize;
    if rng.chance(600_000) { "all".to_owned() } else { joined(sample(rng, &all, count), ",") }
}

/// One of these values, if the file has claims.
pub(super) fn option(rng: &mut Rng, file: &Config, values: &[&str]) -> Option<String> {
    claimed(file).next().map(|_| pick(rng, values).to_owned())
}

pub(super) fn address(rng: &mut Rng, file: &Config) -> Option<IpAddr> {
    let all: Vec<IpAddr> = claimed(file).collect();
    Some(all[rng.index(all.len())?])
}

/// A fault of the provider, for the calls of `who`.
pub(super) fn fault(rng: &mut Rng, who: &str) -> String {
    let time = spread(rng, Duration::from_millis(100), Duration::from_secs(12));
    match pick(rng, &["refuse", "refuse", "throttle", "throttle", "hang", "slow", "late"]) {
        kind @ ("slow" | "late") => format!("provider-{kind} {who} {time}"),
        kind => format!("provider-{kind} {who}"),
    }
}

impl Script<'_> {
    pub(super) fn has_claims(&self) -> bool {
        claimed(self.config()).next().is_some()
    }
}

/// A host gets an address and loses it again while its call is under way, which then arrives after the next holder's.
pub(super) fn late_call(it: &mut Script<'_>) {
    let file = it.config();
    let Some(address) = address(&mut it.rng, file) else { return };
    let (host, kind, delay) = (it.node(), it.pick(&["slow", "late"]), it.rng.between(1_000, 9_000));
    it.during(&format!("provider-{kind} {host} {delay}ms"), |it| {
        it.say(&format!("move {address} {host}"));
        it.wait(50, 900);
        match it.rng.below(3) {
            0 => it.during(&format!("drain {host} force"), Script::rest),
            1 => it.during(&format!("power-off {host}"), Script::rest),
            _ => it.apart(&[host], Script::rest),
        }
    });
}

/// The provider fails for one host or all, and meanwhile addresses have to move.
pub(super) fn provider_fails(it: &mut Script<'_>) {
    let (host, file) = (it.node(), it.config());
    let who = if it.chance(40) { "all".to_owned() } else { host.to_string() };
    let fault = fault(&mut it.rng, &who);
    let Some(address) = address(&mut it.rng, file) else { return };
    it.during(&fault, |it| {
        it.wait(10, 2_000);
        let other = it.node();
        match it.rng.below(5) {
            0 => it.say(&format!("move {address} {host}")),
            1 => it.say(&format!("provider-point {address} {other}")),
            2 => it.say(&format!("restart-gracefully {other}")),
            3 => it.during(&format!("power-off {other}"), Script::rest),
            _ => {}
        }
        it.wait(5_000, 45_000);
    });
}

/// An operator adds, changes or removes claims.
pub(super) fn change_claims(it: &mut Script<'_>) {
    let file = it.config();
    let edit = match it.rng.below(5) {
        0 => "claims none".to_owned(),
        1 => "claims all with other".to_owned(),
        2 => format!("claims-at-once {}", it.rng.between(1, 4)),
        3 => format!("claim-verify-every {}s", it.rng.between(2, 20)),
        _ => format!("claims {}", addresses(&mut it.rng, file)),
    };
    it.roll_out(&it.hosts(), &[edit]);
}

/// An address is moved to a host that the provider refuses.
pub(super) fn move_to_refused_host(it: &mut Script<'_>) {
    let (host, file) = (it.node(), it.config());
    let Some(address) = address(&mut it.rng, file) else { return };
    it.during(&format!("provider-refuse {host}"), |it| {
        it.wait(10, 4_000);
        it.say(&format!("move {address} {host}"));
        it.wait(10_000, 45_000);
    });
}

/// In a few runs, the provider makes one move at a time, and needs longer for it than `timeout`.
pub(super) fn draw_busy_provider(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let (mut rng, file, name) = (Rng::new(seed, STREAM), it.config(), "provider-fails");
    let is_drawn = wanted.contains(&name) && rng.chance(100_000);
    let Some(address) = address(&mut rng, file).filter(|_| is_drawn) else { return };
    it.begin(name, rng);
    let (host, time) = (it.node(), it.rng.between(4_000, 25_000));
    it.during(&format!("provider-busy all {time}ms"), |it| {
        it.wait(10, 2_000);
        it.say(&format!("move {address} {host}"));
        it.wait(time, time * 4);
    });
    it.end();
}

/// In a few runs, the provider does not answer one host or all for so long that they notice. Meanwhile that host returns
/// from a reboot, or an operator tries to move addresses.
pub(super) fn draw_api_outage(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let name = "provider-fails";
    let mut rng = Rng::new(seed, API_OUTAGE_STREAM);
    if !wanted.contains(&name) || !rng.chance(200_000) {
        return;
    }
    let Some(address) = address(&mut rng, it.config()) else { return };

    it.begin(name, rng);
    let host = it.node();
    let who = if it.chance(30) { "all".to_owned() } else { host.to_string() };
    let kind = it.pick(&["throttle", "throttle", "hang"]);
    it.during(&format!("provider-{kind} {who}"), |it| match it.rng.below(3) {
        0 => {
            it.during(&format!("power-off {host}"), Script::rest);
            it.wait(5_000, 20_000);
            it.say(&format!("move {address} {host}"));
            it.wait(2_000, 5_000);
        }
        1 => {
            // The host has not noticed yet.
            it.wait(10, 100);
            it.say(&format!("move {address} {host}"));
            it.wait(52_000, 65_000);
        }
        _ => {
            it.wait(20_000, 45_000);
            it.say(&format!("move {address} {host}"));
            let other = it.node();
            it.during(&format!("drain {other}"), Script::rest);
        }
    });
    it.end();
}
