//! Redis Cluster's gossip by numbers: what the bus carries at rest, how long a death takes, what
//! a packet costs, and a thousand nodes. Beside them what was measured of Redis 7.0.15.

use serde::Serialize;
use standin_core::machine::{Input, LinkInput, Machine as _, Outbox};
use standin_core::rng::Rng;
use standin_core::time::{Duration, Instant};
use standin_gossip::table::Node;
use standin_gossip::types::NodeFlags;
use standin_gossip::wire::{self, Header, Kind as Message, NewEntry};
use standin_gossip::{Gossip, Notice};
use standin_sim::kit::Kit;
use standin_sim::plan::Setup;
use standin_sim::world::fault::{Fault, Target};
use standin_sim::world::ids::HostId;
use standin_sim::world::time::Moment;
use standin_sim::world::{News, World};
use standin_sim_engine::cli::report::{Paint, grouped, section};
use standin_sim_engine::cli::{print, wall_clock};
use standin_sim_gossip::GossipKit;

use super::{Cell, Measured, table, with_spinner};

/// A load as it was measured on real nodes: nodes, node timeout in seconds, messages a second sent
/// by a node, bytes a message, kB a second on the wire.
const LOADS: [(u32, u64, &str, &str, &str); 5] = [
    (6, 15, "1.96", "2568", "5.38"),
    (30, 15, "5.14", "2568", "14.2"),
    (30, 2, "49.8", "2568", "138.2"),
    (100, 15, "10.5", "3269", "38.1"),
    (200, 15, "14.0", "4335", "66.1"),
];

/// Deaths as they were measured, 20, 20 and 40 of them: node timeout in seconds; until FAIL at all five,
/// until promoted, as min / median / max.
const DEATHS: [(u64, &str, &str); 3] = [
    (2, "2.31 / 3.08 / 3.93", "3.08 / 3.96 / 4.70"),
    (5, "5.53 / 6.80 / 7.98", "6.36 / 7.65 / 8.98"),
    (15, "16.65 / 19.31 / 23.02", "17.43 / 20.17 / 23.89"),
];

/// How late a real host wakes a daemon: Redis' tick of 100 ms comes every 102.
const LATE: Duration = Duration::from_millis(2);

/// Headers of Ethernet, IP and TCP with time stamps, for each segment and each ACK.
const SEGMENT: u64 = 66;
/// Payload of a segment.
const MSS: u64 = 1_448;

#[derive(Serialize)]
struct Load {
    nodes: u32,
    node_timeout_s: u64,
    messages_a_second: f64,
    bytes_a_message: f64,
    wire_kb_a_second: f64,
}

#[derive(Serialize)]
struct Death {
    node_timeout_s: u64,
    fail_us: Vec<u64>,
    promoted_us: Vec<u64>,
}

/// A large cluster by one of the two rules.
#[derive(Serialize)]
struct Large {
    nodes: u32,
    sparing: bool,
    messages_a_second: f64,
    bytes_a_second: f64,
    fail_us: Vec<u64>,
}

#[derive(Serialize)]
struct Thousand {
    nodes: u32,
    simulated_s: u64,
    cpu_s: f64,
    events: u64,
    messages: u64,
    bytes_a_second: u64,
}

/// What can be measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Part {
    /// The bus at rest.
    Rest,
    /// How long a master's death takes.
    Deaths,
    /// What a packet costs.
    Packets,
    /// Large clusters by Redis' rules and by ours.
    Large,
    /// A thousand nodes for ten minutes.
    Thousand,
}

/// Measures what was asked for and prints the tables.
pub(super) fn run(machine: &str, parts: &[Part], args: &super::Bench) -> Measured {
    let seeds = args.seeds;
    let paint = Paint::stdout();
    print(&format!("{}\n{machine}\n", paint.bold("gossip bench")));
    let wanted = |part| parts.contains(&part);
    let mut all = serde_json::json!({ "machine": machine });
    if wanted(Part::Rest) {
        let sizes: Vec<(u32, u64)> = if args.nodes.is_empty() {
            LOADS.iter().map(|&(nodes, timeout, ..)| (nodes, timeout)).collect()
        } else {
            args.nodes.iter().map(|&nodes| (nodes, args.node_timeout)).collect()
        };
        let loads = sizes.into_iter().map(|(nodes, timeout)| load(nodes, timeout));
        let loads: Vec<Load> = with_spinner("clusters at rest", || loads.collect());
        let title = "the bus at rest, sent by a node; Redis as measured";
        print(&section(paint, title, &table(loads.iter().map(load_cells))));
        print(&claim(&loads));
        all["loads"] = serde_json::json!(loads);
    }
    if wanted(Part::Deaths) {
        let deaths = with_spinner("masters die", || DEATHS.map(|(timeout, ..)| death(timeout, seeds)));
        let title =
            format!("a master is killed, 3 masters with a replica each, {seeds} seeds: min / median / max");
        print(&section(paint, &title, &table(deaths.iter().zip(DEATHS).map(death_cells))));
        all["deaths"] = serde_json::json!(deaths);
    }
    if wanted(Part::Packets) {
        let packets = [6, 100, 200].map(packet);
        print(&section(paint, "a PONG: decoded and handled", &table(packets.map(packet_cells))));
        all["packets"] = serde_json::json!(packets);
    }
    if wanted(Part::Large) {
        let sizes = [(300, false), (300, true), (600, false), (600, true)];
        let large = with_spinner("large clusters", || sizes.map(|(nodes, sparing)| large(nodes, sparing)));
        let title = "large clusters, node timeout 15 s: sent by a node; 3 masters killed one after another";
        print(&section(paint, title, &table(large.iter().map(large_cells))));
        all["large"] = serde_json::json!(large);
    }
    if wanted(Part::Thousand) {
        let thousand = with_spinner("a thousand nodes", || thousand(1_000, 600));
        print(&section(paint, "a thousand nodes, ten minutes", &thousand_rows(&thousand)));
        all["thousand"] = serde_json::json!(thousand);
    }
    (0, all)
}

/// A formed cluster as it was measured of Redis, on one machine. Every daemon is started at a moment
/// of its own: their ticks are spread over the second in which each pings one other.
fn cluster(seed: u64, masters: u32, replicas: u32, timeout: u64, sparing: Option<bool>) -> World<Gossip> {
    let mut world = unstarted(seed, masters, replicas, timeout, sparing);
    world.agree_on_time();
    let mut moments = Rng::new(seed, 0);
    let mut members: Vec<(Duration, HostId)> =
        world.members().map(|host| (Duration(moments.below(1_000_000)), host)).collect();
    members.sort_unstable();
    let begin = world.now();
    for (after, host) in members {
        let left = (begin + after).since(world.now());
        wait(&mut world, left);
        world.start(host);
    }
    world.inject(&Fault::Slow(Target::All, LATE));
    world
}

/// A formed cluster, no daemon started. Unless `sparing` says so, its size decides whether it gossips sparingly.
fn unstarted(seed: u64, masters: u32, replicas: u32, timeout: u64, sparing: Option<bool>) -> World<Gossip> {
    let settings = [
        ("masters", Some(masters.to_string())),
        ("replicas", Some(replicas.to_string())),
        ("node-timeout", Some((timeout * 1_000).to_string())),
        ("sparing-from", sparing.map(|on| u32::from(on).to_string())),
    ];
    let settings = settings.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect();
    let setup = Setup { seed, nodes: masters * (replicas + 1), settings, plant: None };
    let kit = GossipKit::new(&setup).expect("the settings are right");
    kit.build(&setup)
}

/// Lets time pass; what happens is told to `each`.
fn pass(world: &mut World<Gossip>, span: Duration, mut each: impl FnMut(Moment, &News<Gossip>)) {
    let until = world.now() + span;
    while world.advance(until) {
        let now = world.now();
        world.news.drain(..).for_each(|news| each(now, &news));
    }
}

fn wait(world: &mut World<Gossip>, span: Duration) {
    pass(world, span, |_, _| {});
}

/// Messages and bytes that all nodes send in the next so many seconds.
fn traffic_in(world: &mut World<Gossip>, seconds: u64) -> (u64, u64) {
    let before = traffic(world);
    wait(world, Duration::from_secs(seconds));
    let after = traffic(world);
    (after.0 - before.0, after.1 - before.1)
}

fn traffic(world: &World<Gossip>) -> (u64, u64) {
    let machines = world.members().filter_map(|host| world.host(host).machine());
    machines.fold((0, 0), |(messages, bytes), machine| {
        let traffic = machine.traffic();
        (messages + traffic.sent.iter().sum::<u64>(), bytes + traffic.bytes_sent)
    })
}

fn load(nodes: u32, timeout: u64) -> Load {
    let mut world = cluster(1, nodes, 0, timeout, None);
    // A cluster needs some node timeouts to settle.
    wait(&mut world, Duration::from_secs(120.max(2 * timeout)));
    let span = 90.max(timeout);
    let (messages, bytes) = traffic_in(&mut world, span);
    let each = |total: u64| total as f64 / f64::from(nodes) / span as f64;
    let length = bytes / messages.max(1);
    // An ACK for every second segment, and at least one a message.
    let segments = length.div_ceil(MSS);
    let packets = segments + segments.div_ceil(2);
    Load {
        nodes,
        node_timeout_s: timeout,
        messages_a_second: each(messages),
        bytes_a_message: bytes as f64 / messages.max(1) as f64,
        wire_kb_a_second: (each(bytes) + each(messages) * (packets * SEGMENT) as f64) / 1e3,
    }
}

fn load_cells(load: &Load) -> [Cell; 8] {
    let measured = LOADS.into_iter().find(|it| (it.0, it.1) == (load.nodes, load.node_timeout_s));
    let (.., messages, bytes, wire) = measured.unwrap_or((0, 0, "-", "-", "-"));
    [
        ("nodes", load.nodes.to_string()),
        ("node timeout", format!("{} s", load.node_timeout_s)),
        ("messages/s", format!("{:.2}", load.messages_a_second)),
        ("Redis", messages.to_owned()),
        ("bytes each", format!("{:.0}", load.bytes_a_message)),
        ("Redis", bytes.to_owned()),
        ("kB/s on the wire", format!("{:.1}", load.wire_kb_a_second)),
        ("Redis", wire.to_owned()),
    ]
}

/// The claim that the project began with, unit by unit.
fn claim(loads: &[Load]) -> String {
    let Some(big) = loads.iter().find(|load| (load.nodes, load.node_timeout_s) == (200, 15)) else {
        return String::new();
    };
    let node = big.messages_a_second * big.bytes_a_message;
    let bound = (1.0 + 199.0 / 7.5) * 2.0 * big.bytes_a_message;
    let row = |what: &str, times: f64, unit: &str| {
        let figure = |bytes: f64| match unit {
            "Mbit/s" => format!("{:.2} {unit}", bytes * 8.0 * times / 1e6),
            _ => format!("{:.1} {unit}", bytes * times / 1e6),
        };
        [
            ("reading", what.to_owned()),
            ("simulated", figure(node)),
            ("upper bound of the ping rule", figure(bound)),
        ]
    };
    let rows = [
        row("a node, sent", 1.0, "Mbit/s"),
        row("a machine of ten nodes, one direction", 10.0, "Mbit/s"),
        row("a machine of ten nodes, both directions", 20.0, "Mbit/s"),
        row("the cluster, counted once", 200.0, "MB/s"),
        row("the cluster, sent and received", 400.0, "MB/s"),
    ];
    section(
        Paint::stdout(),
        "\"200 nodes on 20 machines, 15 s heartbeat: about 25 M\", payload",
        &table(rows),
    )
}

fn death(timeout: u64, seeds: u64) -> Death {
    let mut fails = Vec::new();
    let mut promotions = Vec::new();
    for seed in 1..=seeds {
        let mut world = cluster(seed, 3, 1, timeout, None);
        let phase = Duration::from_millis(20_000 + seed * 7_919 % 10_000 + timeout * 2_000);
        wait(&mut world, phase);
        let victim = world.host(HostId(0)).machine().map(Gossip::id);
        world.inject(&Fault::Crash(Target::One(HostId(0))));
        let died = world.now();
        let (mut failed, mut last, mut promoted) = (0, None, None);
        pass(&mut world, Duration::from_secs(timeout * 4 + 10), |now, news| {
            let News::Notice(_, notice) = news else { return };
            if matches!(notice, Notice::Fail { id, .. } if Some(*id) == victim) {
                failed += 1;
                last = (failed == 5).then_some(now).or(last);
            }
            if matches!(notice, Notice::Promoted { .. }) {
                promoted = promoted.or(Some(now));
            }
        });
        fails.extend(last.map(|at| at.since(died).as_micros()));
        promotions.extend(promoted.map(|at| at.since(died).as_micros()));
    }
    fails.sort_unstable();
    promotions.sort_unstable();
    Death { node_timeout_s: timeout, fail_us: fails, promoted_us: promotions }
}

fn death_cells((death, (_, fail, promoted)): (&Death, (u64, &str, &str))) -> [Cell; 6] {
    [
        ("node timeout", format!("{} s", death.node_timeout_s)),
        ("FAIL at all five", spread(&death.fail_us)),
        ("Redis", fail.to_owned()),
        ("promoted", spread(&death.promoted_us)),
        ("Redis", promoted.to_owned()),
        ("of", death.promoted_us.len().to_string()),
    ]
}

/// Seconds, of sorted microseconds: the least, the middle one and the most.
fn spread(all: &[u64]) -> String {
    let at =
        |place: usize| all.get(place).map_or_else(|| "-".to_owned(), |us| format!("{:.2}", *us as f64 / 1e6));
    format!("{} / {} / {}", at(0), at(all.len() / 2), at(all.len().wrapping_sub(1)))
}

/// What a PONG costs the node that receives it, in nanoseconds, in a cluster of so many.
fn packet(nodes: usize) -> (usize, f64) {
    let mut world = cluster(1, nodes as u32, 0, 15, None);
    wait(&mut world, Duration::from_secs(5));
    let mut machine = world.host(HostId(0)).machine().expect("it runs").clone();
    let table = machine.table();
    let sender = world.host(HostId(1)).machine().map(Gossip::id).expect("it runs");
    let node = table.get(table.find(&sender).expect("they know each other"));
    let link = node.link().expect("they are connected");
    let mut bytes = Vec::new();
    let header = Header {
        kind: Message::Pong,
        port: node.address.port,
        plain_port: 0,
        bus_port: node.address.bus_port,
        current_epoch: machine.current_epoch(),
        config_epoch: node.epoch,
        offset: 0,
        sender,
        replica_of: None,
        announced_ip: None,
        flags: NodeFlags::MASTER | NodeFlags::MYSELF,
        state_ok: true,
        mflags: [0; 3],
    };
    wire::begin(&mut bytes, &header, node.slots());
    let told = table.iter().skip(2).take(entries(nodes));
    let entry = |other: &Node| NewEntry {
        id: other.id,
        ping_sent: 0,
        pong_received: 0,
        ip: other.address.ip,
        port: other.address.port,
        bus_port: other.address.bus_port,
        plain_port: 0,
        flags: NodeFlags::MASTER,
    };
    wire::push_entries(&mut bytes, told.map(|(_, other)| entry(other)));
    wire::finish(&mut bytes);
    let mut out = Outbox::new();
    let now = Instant(60_000_000);
    let rounds = 20_000;
    let ((), took) = wall_clock::cpu_of(|| {
        for _ in 0..rounds {
            machine.handle(now, Input::Link(link, LinkInput::Bytes(&bytes)), &mut out);
            drop(out.take());
        }
    });
    (nodes, took.as_nanos() as f64 / f64::from(rounds))
}

fn packet_cells((nodes, ns): (usize, f64)) -> [Cell; 3] {
    [("nodes", nodes.to_string()), ("gossip entries", entries(nodes).to_string()), ("ns", format!("{ns:.0}"))]
}

/// How many nodes a packet tells of.
fn entries(nodes: usize) -> usize {
    (nodes / 10).max(3).min(nodes - 2)
}

fn large(nodes: u32, sparing: bool) -> Large {
    let mut world = cluster(1, nodes, 0, 15, Some(sparing));
    wait(&mut world, Duration::from_secs(120));
    let span = 60;
    let (messages, bytes) = traffic_in(&mut world, span);
    let each = |total: u64| total as f64 / f64::from(nodes) / span as f64;
    let mut fails = Vec::new();
    for victim in 0..3 {
        fails.extend(until_failed(&mut world, HostId(victim), nodes - 1 - victim));
        wait(&mut world, Duration::from_millis(33_300));
    }
    fails.sort_unstable();
    Large { nodes, sparing, messages_a_second: each(messages), bytes_a_second: each(bytes), fail_us: fails }
}

/// Kills a daemon's host: how long until so many others hold it for failed, if they ever do.
fn until_failed(world: &mut World<Gossip>, host: HostId, others: u32) -> Option<u64> {
    let victim = world.host(host).machine().map(Gossip::id);
    world.inject(&Fault::Crash(Target::One(host)));
    let died = world.now();
    let (mut failed, mut last) = (0, None);
    while last.is_none() && world.now().since(died) < Duration::from_secs(120) {
        pass(world, Duration::from_secs(1), |now, news| {
            if matches!(news, News::Notice(_, Notice::Fail { id, .. }) if Some(*id) == victim) {
                failed += 1;
                last = (failed == others).then_some(now).or(last);
            }
        });
    }
    last.map(|at| at.since(died).as_micros())
}

fn large_cells(large: &Large) -> [Cell; 5] {
    [
        ("nodes", large.nodes.to_string()),
        ("rules", if large.sparing { "sparing" } else { "Redis'" }.to_owned()),
        ("messages/s", format!("{:.1}", large.messages_a_second)),
        ("payload kB/s", format!("{:.0}", large.bytes_a_second / 1e3)),
        ("FAIL at all others", spread(&large.fail_us)),
    ]
}

fn thousand(nodes: u32, seconds: u64) -> Thousand {
    let mut world = unstarted(1, nodes, 0, 15, None);
    let end = world.now() + Duration::from_secs(seconds);
    // Their ticks are spread over the tenth of a second between two of them.
    let apart = Duration(100_000 / u64::from(nodes));
    let members: Vec<HostId> = world.members().collect();
    let ((), took) = wall_clock::cpu_of(|| {
        for host in members {
            world.start(host);
            wait(&mut world, apart);
        }
        let left = end.since(world.now());
        wait(&mut world, left);
    });
    let (messages, bytes) = traffic(&world);
    Thousand {
        nodes,
        simulated_s: seconds,
        cpu_s: took.as_secs_f64(),
        events: world.counts.events,
        messages,
        bytes_a_second: bytes / seconds / u64::from(nodes),
    }
}

fn thousand_rows(row: &Thousand) -> String {
    format!(
        "{} nodes x {} s in {:.1} s of one core: {} events, {} messages, {} kB/s of payload a node\n",
        row.nodes,
        row.simulated_s,
        row.cpu_s,
        grouped(row.events),
        grouped(row.messages),
        row.bytes_a_second / 1_000,
    )
}
