//! What can break in a cluster.

use std::net::IpAddr;

use standin_cluster::Notice;
use standin_core::time::Duration;

use super::{Cluster, Profile, play};
use crate::kit::Kit;
use crate::trace::Line;
use crate::world::ids::HostId;
use crate::world::time::Moment;

/// From this second on a scenario asks one question; before, it says what is out of order already.
pub(crate) const AT: u64 = 60;

/// Up to so many hosts, every pair of faults and every partition is tried.
pub const ALL_HOSTS: u32 = 4;
/// Above, so many of each.
const SAMPLED: usize = 12;
/// A fault that only silence tells of is tried at so many moments between two heartbeats.
const PHASES: u64 = 8;

/// One thing, or several, that breaks.
#[derive(Clone, Debug)]
pub struct Trouble {
    /// The kind that this trouble is an example of.
    pub kind: Kind,
    /// What happens, with hosts as `n2`.
    pub what: String,
    /// The steps of a scenario.
    pub steps: String,
    /// From when on clients are watched.
    pub since: Moment,
    /// When the fault is mended, if it lasts.
    pub mended: Option<Moment>,
}

/// What a trouble is an example of.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    /// In words.
    pub name: &'static str,
    /// Whether it is a single fault that the cluster is configured to survive. Only these count for a limit.
    pub single: bool,
}

/// A kind of trouble that only a check of a service finds.
pub const SERVICE: &str = "a service stops";
pub(crate) const HANG: &str = "a service hangs";
pub(crate) const POWER: &str = "a host loses power";
pub(crate) const CABLE: &str = "a cable to the clients is pulled";
pub(crate) const LOOSE_CABLE: &str = "a cable to the clients is loose";
pub(crate) const SPLIT: &str = "the nodes' network splits";
/// A kind of trouble that heartbeats on a network of their own do not find.
pub const DEAD_PORT: &str = "a switch port dies but keeps its carrier";
pub(crate) const BOTH_PATHS: &str = "both heartbeat paths fail";
pub(crate) const NO_CONTACT: &str = "heartbeats and beacons both fail";
pub(crate) const TWO_HOSTS: &str = "two hosts fail together";
const KILLED: &str = "a daemon is killed";
const NETWORK: &str = "a host loses its network";

const ITS_SERVICE_STOPS: &str = ": its service stops";

/// What steps call a service that has no check.
pub(super) const UNCHECKED: &str = "without-a-check";

/// A service that fails.
#[derive(Clone, Debug)]
pub(crate) struct Service {
    /// How it fails.
    pub(crate) kind: Kind,
    /// The name of the check that watches it, or of its unit.
    pub(crate) check: Option<String>,
    pub(crate) watcher: Watcher,
    /// The time between two of that check's runs, in milliseconds.
    pub(crate) every: u64,
    /// How long it takes at most to go down, or up again.
    pub(crate) takes: u64,
}

/// What notices that a service has failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Watcher {
    /// It runs from the daemon's start.
    Check,
    /// It runs from the arrival of the address.
    HolderCheck,
    /// The daemon polls the unit's state.
    Systemd,
}

/// The addresses with a claim.
#[derive(Clone, Debug)]
pub(crate) struct Claims {
    /// As many of them as one host has calls running for.
    pub(crate) at_once: Vec<IpAddr>,
    /// How long one call for each address takes, in milliseconds.
    pub(crate) round: u64,
}

/// What may happen to a host, which steps call `n#`.
struct OfOne {
    kind: Kind,
    /// What follows the host's name in a report.
    on_host: &'static str,
    service: Option<Service>,
    does: String,
    undo: String,
    /// Seconds until systemd undoes it; else it lasts.
    soon: Option<u64>,
    /// The fault means something to a host that serves nothing.
    to_witnesses: bool,
    /// The first three kinds also come in pairs.
    in_pairs: bool,
    times: Times,
}

fn faults_of_one(profile: &Profile, times: Times, monitor: bool) -> Vec<OfOne> {
    let of_any = |name, on_host, does: &str, undo: &str, soon| {
        let (does, undo, in_pairs) =
            (does.to_owned(), undo.to_owned(), matches!(name, POWER | NETWORK | SERVICE));
        let kind = single(name);
        OfOne { kind, on_host, service: None, does, undo, soon, to_witnesses: true, in_pairs, times }
    };
    let of_servers = |name, on_host, does: &str, undo: &str| OfOne {
        to_witnesses: false,
        ..of_any(name, on_host, does, undo, None)
    };
    let services = if monitor {
        // The time to notice is added afterwards, so it fails just before a run.
        let at = times.monitor_every.map_or(times.at, |every| times.at.next_multiple_of(every) - 4);
        let fault =
            of_servers(SERVICE, ITS_SERVICE_STOPS, "script-fail n# monitor 1", "script-fine n# monitor");
        vec![OfOne { times: Times { at, ..times }, ..fault }]
    } else {
        let fails = |(place, service): (usize, &Service)| {
            let Service { kind, check, every, takes, .. } = service;
            // At worst it fails just after a run has begun.
            let times =
                Times { at: times.at.next_multiple_of(*every), settles: times.settles + takes, ..times };
            let verbs = [if kind.name == HANG { "hang" } else { "stop" }, "start"];
            let [fail, start] =
                verbs.map(|verb| format!("service-{verb} n# {}", check.as_deref().unwrap_or(UNCHECKED)));
            let on_host = if kind.name == HANG { ": its service hangs" } else { ITS_SERVICE_STOPS };
            let in_pairs = place == 0 && kind.single;
            OfOne {
                kind: *kind,
                service: Some(service.clone()),
                in_pairs,
                times,
                ..of_servers(kind.name, on_host, &fail, &start)
            }
        };
        profile.services.iter().enumerate().map(fails).collect()
    };
    let [pull, plug] = ["pull", "plug"].map(|verb| match profile.one_cable {
        true => format!("cable-{verb} n# public"),
        false => format!("cable-{verb} n# private;cable-{verb} n# public"),
    });
    let mut all = vec![
        of_any(POWER, " loses power", "power-off n#", "power-on n#", None),
        of_any(NETWORK, " loses its network", &pull, &plug, None),
    ];
    all.extend(services);
    all.extend([
        of_servers(
            CABLE,
            ": its cable to the clients is pulled",
            "cable-pull n# public",
            "cable-plug n# public",
        ),
        of_any(KILLED, ": its daemon is killed", "crash n#", "start n#", Some(1)),
        of_any("a daemon hangs", ": its daemon hangs", "hang n#", "restart n#", Some(10)),
        of_any(
            "a daemon is restarted",
            ": its daemon is restarted",
            &format!("{} n#", profile.restart),
            "look",
            Some(2),
        ),
        of_servers(
            "a kernel refuses addresses",
            ": its kernel refuses addresses",
            "addresses-refuse n#;network-restart n# public 10ms",
            "addresses-accept n#",
        ),
    ]);
    if profile.beacons.is_some() {
        let on_host = ": its switch port dies but keeps its carrier";
        let mut fault = of_servers(DEAD_PORT, on_host, "port-dead n#", "port-fine n#");
        if let Some(Service { check: Some(check), every, takes, .. }) = &profile.gateway {
            fault.does += &format!(";service-stop n# {check}");
            fault.undo += &format!(";service-start n# {check}");
            fault.times =
                Times { at: times.at.next_multiple_of(*every), settles: times.settles + takes, ..times };
        }
        all.push(fault);
    }
    all
}

/// Steps at one moment, which is in milliseconds.
fn step(at: u64, does: &str, host: u32) -> String {
    does.split(';').map(|one| format!("at {at}ms {}\n", one.replace('#', &host.to_string()))).collect()
}

/// How long things take in a cluster, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Times {
    /// When something breaks: all is served and calm by then.
    pub(crate) at: u64,
    /// The cluster has done what it can about a fault, or about its end, after so long.
    pub(crate) settles: u64,
    /// Between two heartbeats.
    pub(crate) heartbeat: u64,
    /// Until addresses go home.
    pub(crate) home: u64,
    /// Between two runs of `monitor`, if those keep to a schedule that begins with the run.
    pub(crate) monitor_every: Option<u64>,
}

impl Times {
    /// The same so many steps later between two heartbeats, and without a wait for addresses that go home.
    const fn shifted(self, phase: u64) -> Self {
        Self { at: self.at + self.heartbeat * (phase % PHASES) / PHASES + 2, home: 0, ..self }
    }

    /// Steps after the last of which, at `over`, all could be well.
    fn passing(self, kind: Kind, what: String, steps: &str, over: u64) -> Trouble {
        let steps = format!("{steps}end {}ms\n", over + self.settles + self.home);
        Trouble { kind, what, steps, since: Moment(self.at * 1_000), mended: None }
    }

    /// Faults that follow each other, and last until all are mended: what happens, what undoes it, and to which host.
    fn lasting(self, kind: Kind, what: String, faults: &[(&str, &str, u32)]) -> Trouble {
        let at = |place: usize| self.at + place as u64 * self.settles / 5;
        let mended = at(faults.len() - 1) + self.settles;
        let breaks = faults.iter().enumerate().map(|(place, (does, _, host))| step(at(place), does, *host));
        let steps: String =
            breaks.chain(faults.iter().map(|(_, undo, host)| step(mended, undo, *host))).collect();
        Trouble { mended: Some(Moment(mended * 1_000)), ..self.passing(kind, what, &steps, mended) }
    }
}

pub(crate) const fn millis(time: Duration) -> u64 {
    time.0 / 1_000
}

const fn single(name: &'static str) -> Kind {
    Kind { name, single: true }
}

impl OfOne {
    fn meets(&self, cluster: &Cluster, host: u32) -> bool {
        self.to_witnesses || !cluster.witnesses.contains(&host)
    }

    fn on(&self, host: u32) -> String {
        let check = match &self.service {
            Some(Service { check: Some(unit), watcher: Watcher::Systemd, .. }) => format!(" (unit {unit})"),
            Some(Service { check: Some(check), .. }) => format!(" (check \"{check}\")"),
            _ => String::new(),
        };
        format!("n{host}{}{check}", self.on_host)
    }

    /// The delays, in milliseconds, with which a service fails just after it was checked.
    fn delays(&self, host: u32, calm_log: &[Line]) -> Vec<u64> {
        match &self.service {
            Some(Service { watcher: Watcher::Systemd, every, .. }) if self.kind.single => {
                (0..PHASES).map(|phase| every * phase / PHASES).collect()
            }
            Some(Service { watcher: Watcher::HolderCheck, check: Some(check), every, .. }) => {
                let passed = Notice::CheckUp { check: check.clone() }.to_string();
                let line =
                    calm_log.iter().rfind(|line| line.host == Some(HostId(host)) && line.text == passed);
                vec![line.map_or(0, |line| line.at.0 / 1_000 % every)]
            }
            _ => vec![0],
        }
    }

    fn trouble(&self, cluster: &Cluster, times: Times, host: u32) -> Trouble {
        let (kind, what) = (self.kind, self.on(host));
        let Some(soon) = self.soon else {
            return times.lasting(kind, what, &[(&self.does, &self.undo, host)]);
        };
        // The guard process does so at once; the simulated one waits as long as it may.
        let gone = cluster.public.iter().filter(|_| self.kind.name == KILLED);
        let guard: String =
            gone.map(|address| step(times.at, &format!("address-del n# {address}"), host)).collect();
        let over = times.at + soon * 1_000;
        let steps = step(times.at, &self.does, host) + &guard + &step(over, &self.undo, host);
        times.passing(kind, what, &steps, over)
    }
}

/// When something breaks, in milliseconds.
pub(super) const fn first_fault(cluster: &Cluster, profile: &Profile) -> u64 {
    if cluster.before.is_empty() { profile.times.at } else { AT * 1_000 }
}

/// Everything that is tried, and whether some of it is only sampled.
pub(super) fn list<K: Kit>(cluster: &Cluster, profile: &Profile, monitor: bool) -> (Vec<Trouble>, bool) {
    let at = first_fault(cluster, profile);
    let (hosts, times) = (cluster.running(), Times { at, ..profile.times });
    let of_one = faults_of_one(profile, times, monitor);
    let mut calm_log = Vec::new();
    if profile.services.iter().any(|service| service.watcher == Watcher::HolderCheck) {
        let calm = format!(
            "{}{}{}at {at}ms look\nend {}ms\n",
            profile.header,
            cluster.head(),
            cluster.before,
            at + 1
        );
        calm_log = play::<K>(&calm).map(|outcome| outcome.lines).unwrap_or_default();
    }
    let few = cluster.setup.nodes <= ALL_HOSTS;
    let mut all = Vec::new();
    for one in &of_one {
        for (place, host) in hosts.iter().filter(|host| one.meets(cluster, **host)).enumerate() {
            let name = one.kind.name;
            let by_silence = matches!(name, POWER | NETWORK | KILLED)
                || matches!(name, CABLE | DEAD_PORT) && profile.one_cable;
            let is_scheduled = matches!(name, SERVICE | HANG) && times.monitor_every.is_some();
            let phase = if is_scheduled { 0 } else { place as u64 };
            let phases = if by_silence && few { 0..PHASES } else { phase..phase + 1 };
            for delay in one.delays(*host, &calm_log) {
                let delayed = Times { at: one.times.at + delay, ..one.times };
                all.extend(phases.clone().map(|phase| one.trouble(cluster, delayed.shifted(phase), *host)));
            }
            if name == POWER && times.home > 0 {
                all.push(one.trouble(cluster, times, *host));
            }
        }
    }
    let servers = hosts.iter().filter(|host| !cluster.witnesses.contains(host));
    all.extend(servers.map(|host| loose_cable(times.shifted(0), *host)));
    let several = [one_way(times, &hosts), partitions(times, &hosts, few), pairs(times, cluster, &of_one)];
    let sampled = several.iter().any(|some| !few && some.len() > SAMPLED);
    all.extend(several.into_iter().flat_map(|some| if few { some } else { sample(&some) }));
    // Three nodes too, to show what a witness does for a pair.
    if (profile.has_second_path || profile.beacons == Some(true) && cluster.setup.nodes <= 3)
        && hosts.len() > 1
    {
        let name = if profile.has_second_path { BOTH_PATHS } else { NO_CONTACT };
        all.extend(
            hosts
                .iter()
                .take(SAMPLED)
                .map(|host| all_paths(name, times.shifted((*host).into()), &hosts, *host)),
        );
    }
    all.extend(profile.claims.iter().flat_map(|claims| provider_faults(times, cluster, claims)));
    if hosts.len() > 1 {
        all.extend([restarts(times, &hosts, profile.restart), blackout(times.shifted(0), &hosts)]);
    }
    (all, sampled)
}

/// Evenly spread, so that the same file always gives the same answer.
fn sample(all: &[Trouble]) -> Vec<Trouble> {
    let count = SAMPLED.min(all.len());
    (0..count).map(|place| all[place * all.len() / count].clone()).collect()
}

fn two_of(hosts: &[u32]) -> impl Iterator<Item = (u32, u32)> {
    let some = &hosts[..hosts.len().min(16)];
    some.iter()
        .flat_map(move |one| some.iter().map(move |other| (*one, *other)))
        .filter(|(one, other)| one != other)
}

fn loose_cable(times: Times, host: u32) -> Trouble {
    let turn = |turn: u64| {
        let at = times.at + turn * 5_000;
        step(at, "cable-pull n# public", host) + &step(at + 1_000, "cable-plug n# public", host)
    };
    let what = format!("n{host}: no link for a second, four times");
    times.passing(single(LOOSE_CABLE), what, &(0..4).map(turn).collect::<String>(), times.at + 16_000)
}

fn one_way(times: Times, hosts: &[u32]) -> Vec<Trouble> {
    let cut = |((from, to), phase)| {
        let [does, undo] = ["cut", "mend"].map(|verb| format!("{verb} private n# -> n{to}"));
        let what = format!("packets from n{from} to n{to} are lost");
        times.shifted(phase).lasting(single("a link passes one way only"), what, &[(&does, &undo, from)])
    };
    two_of(hosts).zip(0..).map(cut).collect()
}

/// Every way to split the hosts in two.
fn partitions(times: Times, hosts: &[u32], few: bool) -> Vec<Trouble> {
    let count = hosts.len() as u32;
    let split = |(is_here, phase): (Vec<bool>, u64)| {
        let [one, other] = [true, false].map(|side| {
            let of_side = hosts.iter().zip(&is_here).filter(|(_, here)| **here == side);
            of_side.map(|(host, _)| format!("n{host}")).collect::<Vec<_>>().join(" ")
        });
        let [does, undo] = ["partition", "rejoin"].map(|verb| format!("{verb} private {one} | {other}"));
        times.shifted(phase).lasting(single(SPLIT), format!("{one} cut off"), &[(&does, &undo, 0)])
    };
    if few {
        // The last host is always on the other side: else each split would come twice.
        let shapes = (1..1_u32 << count.saturating_sub(1))
            .flat_map(|side| (0..PHASES).map(move |phase| (side, phase)));
        return shapes
            .map(|(side, phase)| split(((0..count).map(|at| side >> at & 1 == 1).collect(), phase)))
            .collect();
    }
    // Halves come first, so that every sample has them: they leave no majority.
    let shapes = (1..=count / 2).rev().flat_map(|size| (0..count.min(8)).map(move |first| (size, first)));
    let sides = shapes.map(|(size, first)| (0..count).map(|at| (at + first) % count < size).collect());
    sides.zip(0..).map(split).collect()
}

/// One host reaches no other on either network, while clients still reach all.
fn all_paths(name: &'static str, times: Times, hosts: &[u32], host: u32) -> Trouble {
    let others: String =
        hosts.iter().filter(|other| **other != host).map(|other| format!(" n{other}")).collect();
    let [does, undo] =
        ["cut", "mend"].map(|verb| format!("{verb} private n# |{others};{verb} public n# |{others}"));
    let kind = Kind { name, single: false };
    times.lasting(kind, format!("n{host} cut off from the other nodes"), &[(&does, &undo, host)])
}

/// The provider's API fails, alone or while an address has to move.
fn provider_faults(times: Times, cluster: &Cluster, claims: &Claims) -> Vec<Trouble> {
    let servers: Vec<_> =
        cluster.running().into_iter().filter(|host| !cluster.witnesses.contains(host)).collect();
    let double = |name| Kind { name, single: false };
    // For three refusals, or for the longest pause between two calls.
    let slow = Times { settles: times.settles + 4 * claims.round + 15_000, ..times.shifted(0) };
    let (outage, off) =
        (("provider-throttle all", "provider-fine all", 0), |host| ("power-off n#", "power-on n#", host));
    let mut all =
        vec![slow.lasting(single("the provider's API is down"), "no call succeeds".into(), &[outage])];
    if servers.len() < 2 {
        return all;
    }
    let some = &servers[..servers.len().min(ALL_HOSTS as usize)];
    all.extend(some.iter().map(|host| {
        let kind = double("a host fails while the provider's API is down");
        slow.lasting(kind, format!("n{host} loses power"), &[outage, off(*host)])
    }));
    all.extend(two_of(some).map(|(lost, refused)| {
        let (kind, refuse) = (
            double("a host fails and the provider refuses another"),
            ("provider-refuse n#", "provider-fine n#", refused),
        );
        slow.lasting(kind, format!("n{lost} loses power, n{refused} is refused"), &[refuse, off(lost)])
    }));
    // Only the downtime from the late call on counts. It arrives at three points between two calls of `verify`.
    all.extend(some.iter().flat_map(|host| [0, 500, 1_000].map(|phase| (*host, phase))).map(
        |(host, phase)| {
            let late = Times { at: times.at + times.settles + phase, ..slow };
            let calls = claims
                .at_once
                .iter()
                .map(|address| step(late.at, &format!("provider-point {address} n#"), host));
            let steps = step(times.at, "power-off n#", host) + &calls.collect::<String>();
            let what = format!("n{host} has lost power, and its call takes effect");
            late.passing(double("a former holder's call arrives late"), what, &steps, late.at)
        },
    ));
    all
}

/// Two faults soon after each other, each of which lasts.
fn pairs(times: Times, cluster: &Cluster, of_one: &[OfOne]) -> Vec<Trouble> {
    let kind = Kind { name: TWO_HOSTS, single: false };
    let of = |host| of_one.iter().filter(move |one| one.in_pairs && one.meets(cluster, host));
    let mut all = Vec::new();
    for (first, second) in two_of(&cluster.running()) {
        for (one, other) in of(first).flat_map(|one| of(second).map(move |other| (one, other))) {
            let faults = [(&*one.does, &*one.undo, first), (&*other.does, &*other.undo, second)];
            let times = Times { settles: one.times.settles.max(other.times.settles), ..times };
            let what = format!("{}, {}", one.on(first), other.on(second));
            all.push(times.shifted(0).lasting(kind, what, &faults));
        }
    }
    all
}

/// As in an upgrade.
fn restarts(times: Times, hosts: &[u32], verb: &str) -> Trouble {
    let at = |place: usize| times.at + place as u64 * times.settles;
    let steps: String =
        hosts.iter().enumerate().map(|(place, host)| step(at(place), &format!("{verb} n#"), *host)).collect();
    let kind = single("all daemons are restarted in turn");
    times.passing(kind, "an upgrade, host by host".into(), &steps, at(hosts.len() - 1))
}

/// What counts is how soon addresses answer once there is power again.
fn blackout(times: Times, hosts: &[u32]) -> Trouble {
    let kind = Kind { name: "all hosts lose power: once it is back", single: false };
    let back = Times { at: times.at + times.settles, ..times };
    let each = |at: u64, does: &str| hosts.iter().map(|host| step(at, does, *host)).collect::<String>();
    let steps = each(times.at, "power-off n#") + &each(back.at, "power-on n#");
    back.passing(kind, "all hosts lose power".into(), &steps, back.at)
}
