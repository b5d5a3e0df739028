//! What can happen to a cluster, and how long clients then wait.

use std::fs;
use std::net::Ipv4Addr;
use std::thread;
use std::time::{Duration, Instant, SystemTime};

use clap::ValueEnum;
use standin_testbed::{Client, Error, Monitor, Network, Observer, Options, Program, Testbed};

use super::tables::seconds;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum Situation {
    /// A follower's daemon is stopped as its service would stop it.
    CleanStop,
    /// The leader's daemon is stopped in the same way.
    StopLeader,
    /// `ctdb stop` on the leader.
    CtdbStop,
    /// All nodes are restarted, each once all are healthy.
    Rolling,
    /// The same, and each comes back with ctdbd; then each with what it ran before.
    ToCtdbd,
    /// A follower loses power.
    Power,
    /// The leader loses power.
    PowerLeader,
    /// One public address is deleted behind the daemon's back.
    Address,
    /// A follower's public cable is pulled.
    Cable,
    /// A follower's public interface is set down and left so.
    Interface,
    /// A follower's public network restarts: all addresses flushed, down for a second, up with
    /// its own.
    Restart,
    /// A follower's daemon is killed with SIGKILL, its node stays up.
    Kill9,
    /// A follower's daemon hangs (SIGSTOP), its kernel answers on.
    Hang,
    /// A follower's private network is cut for a minute, carrier up, clients as before.
    Part,
    /// The leader's private network is cut in the same way.
    PartLeader,
    /// All daemons are stopped, then started at once.
    ColdStart,
    /// No fault for half a minute, to measure a node's resource usage.
    Idle,
}

impl Situation {
    fn hits_leader(self) -> bool {
        matches!(self, Self::StopLeader | Self::CtdbStop | Self::PowerLeader | Self::PartLeader)
    }

    /// Whether the situation can happen to this program: keepalived has no leader.
    fn suits(self, program: &Program) -> bool {
        !matches!(program, Program::Keepalived { .. }) || !(self.hits_leader() || self == Self::ToCtdbd)
    }

    /// Whether another node has to serve what is lost; else any may.
    fn moves(self) -> bool {
        !matches!(self, Self::Address | Self::Interface | Self::Restart | Self::ColdStart | Self::Idle)
    }
}

/// What is measured of one run, in the order of the table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Figure {
    Outage,
    Gone,
    Served,
    Twice,
    TwiceAtEnd,
    Again,
    Back,
    Started,
    Cpu,
    Memory,
}

impl Figure {
    pub(super) fn words(self) -> &'static str {
        match self {
            Self::Outage => "client outage, worst address",
            Self::Gone => "its kernel was without it",
            Self::Served => "all served by others, as a client sees it",
            Self::Twice => "hosted twice, worst address, while watched",
            Self::TwiceAtEnd => "addresses hosted twice at the end",
            Self::Again => "undone: holds addresses again",
            Self::Back => "undone: client gap, worst address",
            Self::Started => "from the start until all addresses answer",
            Self::Cpu => "CPU of a node, all its processes, per cent",
            Self::Memory => "memory of a node, resident, MB",
        }
    }
}

/// Figures of a situation's runs; infinity is never.
pub(super) type Row = (Situation, Figure, Vec<f64>);

/// The figures of one run.
type Figures = Result<Vec<(Figure, f64)>, Error>;

/// How long a cluster may take to form, to serve all, to be as before.
pub(super) const FORM: Duration = Duration::from_secs(120);
const SERVE: Duration = Duration::from_secs(60);

/// How long is looked on after all is served: what is hosted twice then stays so. Longer than
/// CTDB's RerecoveryTimeout, which would otherwise delay what comes next.
const AFTER: Duration = Duration::from_secs(12);

/// How often the client asks, and how long it asks every millisecond after a fault. It needs real-time scheduling, or
/// it could miss a short gap while the daemons are busy.
pub(super) const ASK_EVERY: Duration = Duration::from_millis(20);
pub(super) const HURRY: Duration = Duration::from_secs(1);

/// How long nothing happens.
pub(super) const IDLE: Duration = Duration::from_secs(30);

/// How long a network is cut, and how long clients are watched after it is healed: a wrong entry
/// in a neighbour table lives for half a minute.
pub(super) const CUT: Duration = Duration::from_secs(60);
pub(super) const HEALED: Duration = Duration::from_secs(40);

/// How a cluster's daemons are configured, beyond its [`Options`].
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Setup<'a> {
    /// CTDB's files, and these arguments for a standind.
    Arguments(&'a [&'a str]),
    /// CTDB's files, with these further lines in `ctdb.conf`.
    CtdbConf(&'a str),
    /// A `standin.toml` with these options.
    File(&'a str),
    /// What `standin import` makes of keepalived's files.
    Imported,
}

impl Setup<'_> {
    fn apply(self, bed: &mut Testbed) -> Result<(), Error> {
        match self {
            Self::Arguments(arguments) => bed.set_arguments(arguments),
            Self::CtdbConf(lines) => (0..bed.len()).try_for_each(|node| {
                let path = bed.folder(node).join("etc/ctdb.conf");
                fs::read_to_string(&path)
                    .and_then(|text| fs::write(&path, text + lines))
                    .map_err(|why| Error::new(format!("{}: {why}", path.display())))
            }),
            Self::File(options) => bed.go_by(&bed.cluster_file(options)),
            Self::Imported => {
                let files: Result<Vec<_>, _> =
                    (0..bed.len()).map(|node| bed.write_keepalived_file(node, 1_000)).collect();
                let nodes =
                    (0..bed.len()).flat_map(|node| Network::Private.address(node).replace("/24", "").parse());
                bed.import(&files?, &nodes.collect::<Vec<_>>())
            }
        }
    }
}

/// One cluster for all runs of these situations, or of all if none is named. What was measured is in `rows` even
/// if it ends early.
pub(super) fn measure(
    situations: &[Situation],
    runs: usize,
    bed: &str,
    options: &Options,
    setup: Setup<'_>,
    rows: &mut Vec<Row>,
) -> Result<(), Error> {
    let situations = if situations.is_empty() { Situation::value_variants() } else { situations };
    let mut bed = Testbed::up(bed, options)?;
    setup.apply(&mut bed)?;
    let (client, observer) =
        (Client::precise(&bed, bed.addresses(), ASK_EVERY)?, Observer::allowing_split_brain(&bed)?);
    let served = start(&bed, &client)?;
    eprintln!("{}: cold start: all addresses answer after {served:.1} s", bed.name());
    for &situation in situations {
        // A cluster by its own file has no counterpart that runs ctdbd, and does not tell ctdb's tool who leads.
        let by_ctdb = situation == Situation::ToCtdbd || situation.hits_leader();
        if !situation.suits(bed.program(0)) || (setup == Setup::Imported && by_ctdb) {
            continue;
        }
        for _ in 0..runs {
            #[expect(clippy::wildcard_enum_match_arm, reason = "all others are one fault and its undoing")]
            let figures = match situation {
                Situation::Idle => idle(&bed)?,
                Situation::ColdStart => cold_start(&bed, &client)?,
                Situation::Part | Situation::PartLeader => parted(&bed, &client, &observer, situation)?,
                Situation::Rolling | Situation::ToCtdbd => rolling(&mut bed, &client, &observer, situation)?,
                _ => once(&mut bed, &client, &observer, situation)?,
            };
            add_run(rows, bed.name(), situation, figures);
        }
    }
    Ok(())
}

/// Reports the figures of one run, and adds them to their rows.
pub(super) fn add_run(rows: &mut Vec<Row>, bed: &str, situation: Situation, figures: Vec<(Figure, f64)>) {
    let told: Vec<String> =
        figures.iter().map(|(figure, value)| format!("{} {}", figure.words(), seconds(*value))).collect();
    eprintln!("{bed} {}: {}", name(situation), told.join("; "));
    for (figure, value) in figures {
        match rows.iter_mut().find(|row| row.0 == situation && row.1 == figure) {
            Some(row) => row.2.push(value),
            None => rows.push((situation, figure, vec![value])),
        }
    }
}

/// One run, from all well to all well.
fn once(bed: &mut Testbed, client: &Client, observer: &Observer, situation: Situation) -> Figures {
    let node = settled(bed, situation)?;
    // The failback after the last fault may still be waiting for `return-home-after`.
    let _ = client.wait(Instant::now(), SERVE, |all| all.iter().any(|(_, who)| *who == Some(node)));
    let mut touched = client.of(node);
    if situation == Situation::Address {
        touched.truncate(1);
    }
    let Some(&first) = touched.first() else {
        return Err(Error::new(format!("node {node} serves no address before the fault")));
    };

    let monitor = (situation == Situation::Address).then(|| Monitor::start(bed, node)).transpose()?;
    client.hurry(HURRY);
    let fault = Instant::now();
    inject(bed, situation, node, first, false)?;
    let moves = situation.moves();
    if !moves {
        // The same node may serve it again: that it fell silent has to be seen first.
        thread::sleep(Duration::from_millis(220));
    }
    let fine = |(address, who): &(Ipv4Addr, Option<usize>)| {
        !touched.contains(address) || who.is_some_and(|who| !moves || who != node)
    };
    let served = client.wait(fault, SERVE, |all| all.iter().all(fine));
    thread::sleep(AFTER);
    let watched = Instant::now();
    let outage = client.downtime(&touched, fault, watched).as_secs_f64();
    let served = served.map_or(f64::INFINITY, |after| after.as_secs_f64());
    let mut figures = vec![(Figure::Outage, if served.is_finite() { outage } else { served })];
    if let Some(monitor) = monitor {
        figures.push((Figure::Gone, monitor.gone(first).map_or(f64::INFINITY, |gone| gone.as_secs_f64())));
    }
    if moves {
        figures.push((Figure::Served, served));
    }
    figures.push((Figure::Twice, worst_twice(observer, &touched, fault, watched)));

    let undone = Instant::now();
    inject(bed, situation, node, first, true)?;
    if moves {
        // A killed daemon left addresses behind: not before its own start removed them.
        let early = Duration::from_secs(1);
        let has = |all: &[(Ipv4Addr, Option<usize>)]| all.iter().any(|(_, who)| *who == Some(node));
        let again = client.wait(undone, FORM, |all| undone.elapsed() > early && has(all));
        bed.wait_healthy(bed.len(), FORM)?;
        thread::sleep(AFTER);
        figures.push((Figure::Again, again.map_or(f64::INFINITY, |after| after.as_secs_f64())));
        figures.push((Figure::Back, worst_outage(client, bed.addresses(), undone, Instant::now())));
    }
    bed.wait_healthy(bed.len(), FORM)?;
    Ok(figures)
}

/// Carries out the fault of a situation, or undoes it.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "the others need no undoing, or have functions of their own"
)]
fn inject(
    bed: &mut Testbed,
    situation: Situation,
    node: usize,
    address: Ipv4Addr,
    undo: bool,
) -> Result<(), Error> {
    match situation {
        Situation::CleanStop | Situation::StopLeader | Situation::Kill9 if undo => bed.start(node),
        Situation::CleanStop | Situation::StopLeader => bed.stop(node),
        Situation::CtdbStop => bed.tool(node, &[if undo { "continue" } else { "stop" }]).map(drop),
        Situation::Kill9 => bed.kill(node),
        Situation::Power | Situation::PowerLeader if undo => {
            bed.power_on(node).and_then(|()| bed.start(node))
        }
        Situation::Power | Situation::PowerLeader => bed.power_off(node),
        Situation::Hang => bed.pause(node, !undo),
        Situation::Cable => bed.cable(node, Network::Public, undo),
        Situation::Interface => bed.interface(node, Network::Public, undo),
        Situation::Address if !undo => bed.address_delete(node, address),
        Situation::Restart if !undo => bed.restart_network(node, Network::Public),
        _ => Ok(()),
    }
}

/// All daemons are stopped, and started again.
fn cold_start(bed: &Testbed, client: &Client) -> Figures {
    (0..bed.len()).try_for_each(|node| bed.stop(node))?;
    client.wait(Instant::now(), SERVE, |all| all.iter().all(|(_, who)| who.is_none()))?;
    Ok(vec![(Figure::Started, start(bed, client)?)])
}

/// Starts all daemons and waits until they are healthy; the seconds until every address answered.
fn start(bed: &Testbed, client: &Client) -> Result<f64, Error> {
    let started = Instant::now();
    bed.start_all()?;
    let served = client.wait(started, FORM, |all| all.iter().all(|(_, who)| who.is_some()))?;
    bed.wait_healthy(bed.len(), FORM)?;
    Ok(served.as_secs_f64())
}

/// What every process of a node takes while nothing happens.
fn idle(bed: &Testbed) -> Figures {
    let follower = (0..bed.len()).rev().find(|node| bed.leader(0).is_ok_and(|leader| leader != *node));
    let node = follower.unwrap_or(0);
    let before = bed.usage(node)?;
    thread::sleep(IDLE);
    let after = bed.usage(node)?;
    let busy = (after.processor - before.processor).as_secs_f64() / IDLE.as_secs_f64();
    Ok(vec![(Figure::Cpu, busy * 100.0), (Figure::Memory, after.resident_bytes as f64 / 1e6)])
}

/// Every node in turn is stopped, perhaps given another program, and started.
fn rolling(bed: &mut Testbed, client: &Client, observer: &Observer, situation: Situation) -> Figures {
    let before: Vec<_> = (0..bed.len()).map(|node| bed.program(node).clone()).collect();
    let mut restart = |programs: &[Program]| -> Result<(f64, f64), Error> {
        let begun = Instant::now();
        for (node, program) in programs.iter().enumerate() {
            bed.stop(node)?;
            bed.set_program(node, program.clone())?;
            bed.start(node)?;
            bed.wait_healthy(bed.len(), FORM)?;
            thread::sleep(phase());
        }
        thread::sleep(AFTER);
        let (all, over) = (bed.addresses(), Instant::now());
        Ok((worst_outage(client, all, begun, over), worst_twice(observer, all, begun, over)))
    };
    if situation == Situation::Rolling {
        let (outage, twice) = restart(&before)?;
        return Ok(vec![(Figure::Outage, outage), (Figure::Twice, twice)]);
    }
    let (outage, twice) = restart(&vec![Program::Ctdbd; before.len()])?;
    let (back, _) = restart(&before)?;
    Ok(vec![(Figure::Outage, outage), (Figure::Twice, twice), (Figure::Back, back)])
}

/// A cut and its healing, which is what clients suffer from.
fn parted(bed: &Testbed, client: &Client, observer: &Observer, situation: Situation) -> Figures {
    let node = settled(bed, situation)?;
    let cut = Instant::now();
    bed.partition(Network::Private, &[&[], &[node]])?;
    thread::sleep(CUT);
    let healed = Instant::now();
    let outage = worst_outage(client, bed.addresses(), cut, healed);
    let at_end = u32::try_from(observer.twice().len()).map_or(f64::INFINITY, f64::from);
    bed.heal(Network::Private)?;
    thread::sleep(HEALED);
    bed.wait_healthy(bed.len(), FORM)?;
    let all = Instant::now();
    Ok(vec![
        (Figure::Outage, outage),
        (Figure::Twice, worst_twice(observer, bed.addresses(), cut, all)),
        (Figure::TwiceAtEnd, at_end),
        (Figure::Back, worst_outage(client, bed.addresses(), healed, all)),
    ])
}

/// The longest time for which one of these addresses did not answer, in seconds.
pub(super) fn worst_outage(client: &Client, addresses: &[Ipv4Addr], from: Instant, to: Instant) -> f64 {
    client.worst_gap(addresses, from, to).map_or(0.0, |(_, gap)| gap.length().as_secs_f64())
}

/// The longest time for which one of these addresses was on two hosts, in seconds.
fn worst_twice(observer: &Observer, addresses: &[Ipv4Addr], from: Instant, to: Instant) -> f64 {
    let each = addresses.iter().map(|&address| observer.twice_for(address, from, to));
    each.max().unwrap_or_default().as_secs_f64()
}

/// Waits a little and names the node that is hit.
pub(super) fn settled(bed: &Testbed, situation: Situation) -> Result<usize, Error> {
    let leader = if situation.hits_leader() { bed.leader(0)? } else { bed.leader(0).unwrap_or(0) };
    // Not always at the same moment of the daemons' own timers.
    thread::sleep(Duration::from_secs(2) + phase());
    let follower = (0..bed.len()).rev().find(|node| *node != leader).unwrap_or(leader);
    Ok(if situation.hits_leader() { leader } else { follower })
}

/// Up to five seconds, which is CTDB's longest period.
pub(super) fn phase() -> Duration {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    Duration::from_millis(u64::from(now.subsec_micros()) % 5000)
}

pub(super) fn name(situation: Situation) -> String {
    situation.to_possible_value().map_or(String::new(), |value| value.get_name().into())
}
