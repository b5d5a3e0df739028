//! Operators' requests at awkward moments: they are postponed, withdrawn or replaced. And a reload that changes a prefix.

use std::net::IpAddr;

use standin_base::rng::Rng;
use standin_sim_engine::world::ids::HostId;

use super::script::{Script, joined, sample, without};

pub(super) const NAME: &str = "awkward-requests";
const STREAM: u64 = 1_682;

/// Each is given one of the addresses.
const REQUESTS: [fn(&mut Script<'_>, IpAddr); 6] =
    [postponed_move, postponed_drain, unconfirmed_pause, pins, change_prefix, questions];

/// Perhaps adds [`awkward_requests`] to the first sequences of a run; always if no other is wanted.
pub(super) fn draw(it: &mut Script<'_>, seed: u64, wanted: &[&str]) {
    let mut rng = Rng::new(seed, STREAM);
    if wanted.contains(&NAME) && (wanted.len() == 1 || rng.chance(70_000)) {
        it.begin(NAME, rng);
        awkward_requests(it);
        it.end();
    }
}

pub(super) fn awkward_requests(it: &mut Script<'_>) {
    let Some(&address) = sample(&mut it.rng, &it.layout.vips(), 1).first() else { return };
    for request in sample(&mut it.rng, &REQUESTS, 3) {
        it.wait(3_000, 6_000);
        request(it, address);
    }
}

/// The link of these hosts returns, and they are on probation until something answers there.
fn on_probation(it: &mut Script<'_>, hosts: &[HostId], requests: &[String]) {
    hosts.iter().for_each(|host| it.say(&format!("cable-pull {host} public")));
    it.wait(1_000, 3_000);
    // With one cable, a dead port would stop the heartbeats too.
    let silence = hosts.iter().map(|host| format!("beacons-drop {host} and gateway-ignore {host}"));
    it.during(&joined(silence, " and "), |it| {
        hosts.iter().for_each(|host| it.say(&format!("cable-plug {host} public")));
        it.wait(100, 900);
        for request in requests {
            it.say(request);
            it.wait(10, 500);
        }
        it.wait(1, 2_000);
    });
}

fn postponed_move(it: &mut Script<'_>, address: IpAddr) {
    let (host, other) = (it.pick(&it.servers()), it.node());
    let later = [format!("unpin all {host}"), format!("move {address} {other}"), format!("status {host}")];
    let later = later[it.pick(&[0, 1, 2, 2])].clone();
    on_probation(it, &[host], &[format!("move {address} {host} on {host}"), later]);
}

fn postponed_drain(it: &mut Script<'_>, _: IpAddr) {
    let host = it.pick(&it.servers());
    let others = without(&it.servers(), &[host]);
    let mut requests = vec![format!("{} {host}", it.pick(&["drain", "drain", "drain-persistently"]))];
    requests.extend(it.chance(30).then(|| format!("undrain {host}")));
    if !others.is_empty() {
        on_probation(it, &others, &requests);
        it.wait(1_000, 4_000);
        it.say(&format!("undrain {host}"));
    }
}

/// The node that is asked loses its peers at that moment, or another one is asked for the opposite.
fn unconfirmed_pause(it: &mut Script<'_>, _: IpAddr) {
    let (on, other) = (it.node(), it.node());
    if it.chance(70) {
        it.apart(&[on], |it| {
            it.say(&format!("pause-moves {on}"));
            it.wait(2_000, 5_000);
        });
    } else {
        it.say(&format!("pause-moves {on} and resume-moves {other}"));
    }
    it.wait(1_000, 3_000);
    it.say(&format!("resume-moves {other}"));
}

/// A preferred node may return while the addresses are pinned elsewhere.
fn pins(it: &mut Script<'_>, address: IpAddr) {
    let (host, on) = (it.node(), it.node());
    let which = if it.chance(50) { "all".to_owned() } else { address.to_string() };
    it.during(&format!("drain {host} force"), |it| {
        it.wait(4_000, 6_000);
        it.say(&format!("pin {which} all on {on}"));
        it.wait(100, 1_000);
    });
    it.wait(3_000, 9_000);
    it.say(&format!("unpin {which} all"));
}

fn change_prefix(it: &mut Script<'_>, address: IpAddr) {
    let all = it.config().addresses.iter();
    let all = all.map(|one| format!("{}/{}", one.address, one.prefix + 4 * u8::from(one.address == address)));
    it.roll_out(&it.hosts(), &[format!("vips {}", joined(all, ","))]);
}

/// Requests that change nothing, or that a healthy cluster refuses.
fn questions(it: &mut Script<'_>, address: IpAddr) {
    let (host, on) = (it.node(), it.node());
    it.say(&format!("list-connections {host} {address} and status all"));
    it.say(&format!("move 10.1.251.1 {host} on {on}"));
    for host in it.hosts() {
        it.wait(1, 500);
        it.say(&format!("move {address} {host} on {on}"));
    }
}
