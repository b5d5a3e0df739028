//! `bench timing`: what each `timing` gains and costs, beside keepalived with several advert intervals.
//!
//! Reading order: `cluster` (one row of the tables), `start`, `faults` (downtime, and cost at rest), `load` (needless moves).

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::ValueEnum;
use standin_testbed::{Error, Network, Program, has_keepalived, usable};

use self::cluster::Cluster;
use crate::build;
use crate::failover::side_by_side;
use crate::failure::Failure;

mod cluster;
mod faults;
mod load;
mod start;

/// Measure several timings of standind beside keepalived, each in a cluster of its own, all at once.
///
/// By default: CPU and memory at rest, and the downtime that a client sees, which asks every millisecond. With --minutes:
/// needless moves and split brain under load and packet loss.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// Values of the option `timing`, a cluster for each.
    #[arg(long, value_name = "TIMING,…", value_delimiter = ',', num_args = 0.., default_value = "30ms,100ms,fast,normal")]
    timing: Vec<String>,
    /// keepalived's advert intervals in milliseconds, a cluster for each.
    #[arg(long, value_name = "MS,…", value_delimiter = ',', num_args = 0.., default_value = "10,30,100,130,1000",
          value_parser = clap::value_parser!(u32).range(10..=10_000))]
    advert: Vec<u32>,
    /// Send heartbeats and adverts over the clients' network, so that each host has one cable.
    #[arg(long, conflicts_with = "minutes")]
    one_network: bool,
    /// The hosts of each cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(2..=30))]
    nodes: u8,
    /// The addresses of each cluster, for `--measure start,rest`.
    #[arg(long, default_value_t = 1, conflicts_with = "minutes", value_parser = clap::value_parser!(u8).range(1..=250))]
    addresses: u8,
    /// What to measure.
    #[arg(long, value_enum, value_delimiter = ',', default_value = "rest,power,killed")]
    measure: Vec<Measure>,
    /// Number of runs of each fault. They hit the leader and a follower in turn.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..))]
    runs: u16,
    /// For how many seconds CPU use at rest is measured.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u16).range(1..))]
    seconds: u16,
    /// Count needless moves for so long instead. The totals are printed every minute.
    #[arg(long, conflicts_with_all = ["measure", "runs", "seconds", "against"],
          value_parser = clap::value_parser!(u16).range(1..))]
    minutes: Option<u16>,
    /// With --minutes: the number of busy-looping processes.
    #[arg(long, value_name = "N", default_value_t = 8, requires = "minutes",
          value_parser = clap::value_parser!(u16).range(..=1_000))]
    busy: u16,
    /// With --minutes: a shell command to run instead of those processes. Its shell is killed at the end.
    #[arg(long, value_name = "COMMAND", requires = "minutes", conflicts_with = "busy")]
    load: Option<String>,
    /// With --minutes: packet loss on the network of the heartbeats.
    #[arg(long, value_name = "PER CENT", default_value_t = 2, requires = "minutes",
          value_parser = clap::value_parser!(u8).range(..=100))]
    loss: u8,
    /// The standind to run, with its standin beside it; without it, this tree's are built.
    #[arg(long, value_name = "FILE", value_parser = |path: &str| std::path::absolute(path))]
    path: Option<PathBuf>,
    /// Another standind, whose CPU use at rest is measured in the same minute, with the timing `normal`.
    #[arg(long, value_name = "FILE", value_parser = |path: &str| std::path::absolute(path))]
    against: Option<PathBuf>,
    /// The first part of the clusters' names.
    #[arg(long, default_value = "timing")]
    name: String,
}

impl Args {
    /// The network of the heartbeats and adverts.
    const fn heartbeats(&self) -> Network {
        if self.one_network { Network::Public } else { Network::Private }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Measure {
    /// Time from the start of all daemons until all addresses answer
    Start,
    /// CPU use and memory of a host at rest
    Rest,
    /// Downtime when the holder loses power
    Power,
    /// Downtime when the holder's daemon is killed
    Killed,
    /// Downtime when the holder's cable to the clients is pulled
    Cable,
}

/// How often the client and the observer ask.
const INTERVAL: Duration = Duration::from_millis(5);

/// Measures and prints; 1 if a cluster does not come up or does not recover.
pub(crate) fn run(root: &Path, args: &Args) -> Result<i32, Failure> {
    usable()?;
    if !args.advert.is_empty() {
        has_keepalived()?;
    }
    let build = |name| build::program(root, "standin-node", name, "dist").map_err(Failure::cannot_run);
    let path = args.path.clone().map_or_else(|| build("standin").and_then(|_| build("standind")), Ok)?;
    let name = |place: usize| format!("{}-{place}", args.name);
    let mut clusters = Vec::new();
    for timing in &args.timing {
        let program = Program::Standind { path: path.clone(), strict: false };
        clusters.push(Cluster::standin(&name(clusters.len()), args, &program, timing)?);
    }
    for &advert_ms in &args.advert {
        clusters.push(Cluster::keepalived(&name(clusters.len()), args, advert_ms)?);
    }
    let mut other = None;
    if let Some(path) = args.against.clone() {
        let program = Program::Standind { path, strict: false };
        other = Some(Cluster::standin(&name(clusters.len()), args, &program, "normal")?);
    }
    if args.measure.contains(&Measure::Start) {
        start::run(&clusters)?;
    } else {
        clusters.iter().try_for_each(|cluster| cluster.bed.start_all())?;
    }
    other.iter().try_for_each(|cluster| cluster.bed.start_all())?;
    clusters.iter().chain(&other).try_for_each(Cluster::wait_until_served)?;
    match args.minutes {
        Some(minutes) => load::run(&clusters, args, minutes)?,
        None => faults::run(clusters, other, args)?,
    }
    Ok(0)
}

/// Does `work` for all clusters at once.
fn for_each<T: Send>(
    clusters: &[Cluster],
    work: impl Fn(usize, &Cluster) -> Result<T, Error> + Sync,
) -> Result<Vec<T>, Error> {
    let one = |place: usize| {
        let cluster = &clusters[place];
        work(place, cluster).map_err(|why| Error::new(format!("{}: {why}", cluster.title)))
    };
    side_by_side(clusters.len(), Duration::ZERO, one).into_iter().collect()
}

/// The machine's load average over the last minute.
fn load_average() -> f64 {
    let text = std::fs::read_to_string("/proc/loadavg").unwrap_or_default();
    text.split(' ').next().and_then(|first| first.parse().ok()).unwrap_or(f64::NAN)
}
