//! The single faults of a cluster, beyond the world's.

use std::net::IpAddr;

use standin_base::rng::Rng;
use standin_base::time::Duration;
use standin_sim_engine::plan::fault_families::{host, pick, s, spread};
use standin_sim_engine::plan::{Family, Setup, StepAction};

use super::super::Action;
use super::super::options::HOOKS;
use super::super::settings::Layout;
use super::script::{first_nodes, step};
use super::settings::draw_edit;
use super::{claims, green_light};

const AT_ONCE: (Duration, Duration) = (s(0), s(0));
const A_WHILE: (Duration, Duration) = (s(1), s(60));

fn said(setup: &Setup, text: &str) -> Option<StepAction<Action>> {
    Some(step(text, setup.nodes))
}

/// A verb with any host, and what follows that.
fn on_one(rng: &mut Rng, setup: &Setup, verb: &str, rest: &str) -> Option<StepAction<Action>> {
    said(setup, &format!("{verb} {} {rest}", host(rng, setup)))
}

/// A host, or in one of four draws this word.
fn host_or(rng: &mut Rng, setup: &Setup, word: &str) -> String {
    let host = host(rng, setup);
    if rng.chance(250_000) { word.to_owned() } else { host.to_string() }
}

fn address(rng: &mut Rng, setup: &Setup) -> Option<IpAddr> {
    let all = Layout::draft(setup).ok()?.vips();
    Some(all[rng.index(all.len())?])
}

fn check(rng: &mut Rng, setup: &Setup) -> Option<String> {
    let layout = Layout::draft(setup).ok()?;
    let all = &layout.files[0].checks;
    Some(all[rng.index(all.len())?].name.clone())
}

/// A check or a hook fails, hangs or is slow.
fn command_fault(rng: &mut Rng, setup: &Setup, kind: &str, name: &str) -> Option<StepAction<Action>> {
    let (who, longer) = (host_or(rng, setup, "all"), spread(rng, Duration::from_millis(100), s(5)));
    match pick(rng, &["fail", "fail", "hang", "slow"]) {
        "slow" => said(setup, &format!("{kind}-slow {who} {name} {longer}")),
        fault => said(setup, &format!("{kind}-{fault} {who} {name}")),
    }
}

/// Append only: a family's place is its stream.
pub(crate) const FAMILIES: &[Family<Action>] = &[
    Family::DATAGRAMS_TWICE,
    Family::DATAGRAMS_DAMAGED,
    Family::DATAGRAMS_LIMIT,
    Family::DISK_FAIL_WRITES,
    Family::DISK_FAIL_READS,
    Family::CLOCK_BACK,
    Family::new("udp", A_WHILE, |rng, setup| said(setup, &format!("udp {} off", host_or(rng, setup, "all")))),
    Family::new("clean-stop", AT_ONCE, |rng, setup| {
        said(setup, &format!("stop {}", host_or(rng, setup, "leader")))
    }),
    Family::new("start", AT_ONCE, |_, setup| said(setup, "start all")),
    Family::new("clean-restart", AT_ONCE, |rng, setup| {
        said(setup, &format!("restart-gracefully {}", host_or(rng, setup, "leader")))
    }),
    Family::new("start-as", A_WHILE, |rng, setup| {
        let host = host(rng, setup);
        said(setup, &format!("start-as {host} drained and restart-gracefully {host}"))
    }),
    Family::new("drain", A_WHILE, |rng, setup| {
        let (whom, on) = (host_or(rng, setup, "leader"), host(rng, setup));
        let how = pick(rng, &["", "", "force", "for 2s", "as stopped force", "as banned for 3s force"]);
        let on = if rng.chance(400_000) { format!("on {on}") } else { String::new() };
        said(setup, &format!("drain {whom} {how} {on}"))
    }),
    Family::new("move", AT_ONCE, |rng, setup| {
        said(setup, &format!("move {} {} on {}", address(rng, setup)?, host(rng, setup), host(rng, setup)))
    }),
    Family::new("check", A_WHILE, |rng, setup| {
        let name = check(rng, setup)?;
        command_fault(rng, setup, "check", &name)
    }),
    Family::new("service", A_WHILE, |rng, setup| {
        let name = check(rng, setup)?;
        on_one(rng, setup, "service-stop", &name)
    }),
    Family::new("hook", A_WHILE, |rng, setup| {
        let name = pick(rng, &HOOKS[..5]);
        command_fault(rng, setup, "hook", name)
    }),
    Family::new("reconfigure", A_WHILE, |rng, setup| {
        let layout = Layout::draft(setup).ok()?;
        let edit = draw_edit(rng, &layout, &first_nodes(&layout));
        said(setup, &format!("reconfigure {} {edit}", host_or(rng, setup, "all")))
    }),
    Family::new("broken-file", A_WHILE, |rng, setup| on_one(rng, setup, "reconfigure", "broken")),
    Family::new("reload", AT_ONCE, |rng, setup| {
        said(setup, &format!("{} {}", pick(rng, &["reload", "sighup", "status"]), host_or(rng, setup, "all")))
    }),
    Family::new("refusal", A_WHILE, |rng, setup| on_one(rng, setup, "addresses-refuse", "")),
    Family::new("routes", A_WHILE, |rng, setup| {
        let verb = pick(rng, &["routes-refuse", "routes-flush"]);
        on_one(rng, setup, verb, "")
    }),
    Family::new("kill-guard", AT_ONCE, |rng, setup| on_one(rng, setup, "kill-guard", "")),
    Family::new("connection", A_WHILE, |rng, setup| {
        let server = address(rng, setup).filter(IpAddr::is_ipv4)?;
        let connection = format!("{server}:445 10.1.200.1:{}", rng.between(50_000, 50_003));
        on_one(rng, setup, "add-connection", &connection)
    }),
    Family::new("fence", A_WHILE, |rng, setup| {
        said(setup, &format!("fence-defeat {}", host_or(rng, setup, "all")))
    }),
    Family::new("announcements", A_WHILE, |rng, setup| on_one(rng, setup, "announcements-drop", "")),
    Family::new("uplink", A_WHILE, |rng, setup| on_one(rng, setup, "uplink-down", "")),
    Family::new("route-conflict", A_WHILE, |rng, setup| {
        let who = host_or(rng, setup, "all");
        said(setup, &format!("routes-refuse {who} and routes-flush {who}"))
    }),
    Family::new("clients", AT_ONCE, |rng, setup| {
        let verb = pick(rng, &["clients-connect", "clients-connect", "clients-close"]);
        said(setup, &format!("{verb} {} {}", address(rng, setup)?, rng.between(1, 3)))
    }),
    Family::new("provider", A_WHILE, |rng, setup| {
        claims::address(rng, &Layout::draft(setup).ok()?.files[0])?;
        let who = host_or(rng, setup, "all");
        said(setup, &claims::fault(rng, &who))
    }),
    Family::new("provider-point", AT_ONCE, |rng, setup| {
        let address = claims::address(rng, &Layout::draft(setup).ok()?.files[0])?;
        said(setup, &format!("provider-point {address} {}", host(rng, setup)))
    }),
    Family::new("beacons", A_WHILE, |rng, setup| {
        let who = host_or(rng, setup, "all");
        match pick(rng, &["", "in", "out", "off"]) {
            "off" => said(setup, &format!("reconfigure {who} beacons false")),
            way => said(setup, &format!("beacons-drop {who} {way}")),
        }
    }),
    Family::new("dead-port", A_WHILE, |rng, setup| on_one(rng, setup, "port-dead", "")),
    Family::new("firewall", A_WHILE, |rng, setup| {
        let who = host_or(rng, setup, "all");
        said(setup, &green_light::firewall(rng, &who))
    }),
    Family::new("message-kind", A_WHILE, |rng, setup| {
        let who = host_or(rng, setup, "all");
        said(setup, &format!("firewall {who} message {}", pick(rng, &crate::firewall::MESSAGES).1))
    }),
    Family::new("endpoint", A_WHILE, |rng, setup| {
        said(setup, &format!("endpoint-block {}", host_or(rng, setup, "all")))
    }),
];
