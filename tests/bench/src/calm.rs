//! `bench calm`: what a cluster by leases costs at rest, and how often it moves addresses without need.

use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

use standin_testbed::{Client, Error, Testbed};

use crate::bench;
use crate::busy::Busy;
use crate::cluster::Shape;
use crate::failure::Failure;

/// Count false failovers of standind in CTDB mode, in network namespaces, under CPU load and packet loss.
///
/// The first minute is idle, and measures a node's resource usage.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    shape: Shape,
    /// How long failovers are counted.
    #[arg(long, default_value_t = 60)]
    minutes: u64,
    /// Number of busy-looping processes to run meanwhile.
    #[arg(long, value_name = "N", default_value_t = 8, value_parser = clap::value_parser!(u16).range(..=1_000))]
    busy: u16,
    /// Packet loss on the private network.
    #[arg(long, value_name = "PER CENT", default_value_t = 2, value_parser = clap::value_parser!(u8).range(..=100))]
    loss: u8,
    /// The cluster's name, so that several can be measured side by side.
    #[arg(long, default_value = "calm")]
    name: String,
}

/// Log events that each mean a failover.
const EVENTS: [&str; 2] = ["lease-lost", "lease-ended"];

const FORM: Duration = Duration::from_secs(120);
const IDLE: Duration = Duration::from_secs(60);

/// How often the counts so far are printed.
const REPORT: Duration = Duration::from_secs(60);

/// Measures and prints; 1 if the cluster does not come up.
pub(crate) fn run(root: &Path, args: &Args) -> Result<i32, Failure> {
    let mut bed = Testbed::up(&args.name, &bench::options(root, &args.name, &args.shape, "dist")?)?;
    bed.set_arguments(&args.shape.arguments())?;
    bed.start_all()?;
    bed.wait_healthy(bed.len(), FORM)?;
    thread::sleep(Duration::from_secs(5));
    at_rest(&bed)?;

    let client = Client::start(&bed)?;
    client.wait(Instant::now(), FORM, |all| all.iter().all(|(_, who)| who.is_some()))?;
    bed.lose(args.loss)?;
    let _busy = Busy::start(args.busy)?;
    let (began, before) = (Instant::now(), events(&bed));
    let length = Duration::from_secs(60 * args.minutes);
    while began.elapsed() < length {
        thread::sleep(REPORT.min(length.saturating_sub(began.elapsed())));
        let now = events(&bed);
        let counts: Vec<String> =
            (0..EVENTS.len()).map(|at| format!("{} {}", EVENTS[at], now[at] - before[at])).collect();
        let moves: usize = bed.addresses().iter().map(|&address| client.moves(address, began)).sum();
        println!(
            "after {:.0} min, {} busy processes, {} % loss: {}, addresses moved {moves}",
            began.elapsed().as_secs_f64() / 60.0,
            args.busy,
            args.loss,
            counts.join(", ")
        );
    }
    Ok(0)
}

/// How often each of [`EVENTS`] is in the nodes' logs.
fn events(bed: &Testbed) -> [usize; EVENTS.len()] {
    let log = |node| std::fs::read(bed.folder(node).join("log/standind.log")).unwrap_or_default();
    let logs: Vec<String> =
        (0..bed.len()).map(|node| String::from_utf8_lossy(&log(node)).into_owned()).collect();
    EVENTS.map(|event| logs.iter().map(|log| log.matches(event).count()).sum())
}

/// Prints what each node's processes take, and how many packets it sends to the others.
fn at_rest(bed: &Testbed) -> Result<(), Error> {
    let cost = || (0..bed.len()).map(|node| cost(bed, node)).collect::<Result<Vec<_>, _>>();
    let (began, before) = (Instant::now(), cost()?);
    thread::sleep(IDLE);
    let (after, seconds) = (cost()?, began.elapsed().as_secs_f64());
    for (node, (before, after)) in before.iter().zip(after).enumerate() {
        println!(
            "node {node} at rest: {:.2} % of a core, {:.0} packets a second",
            (after.0 - before.0) / seconds * 100.0,
            (after.1 - before.1) / seconds
        );
    }
    Ok(())
}

/// Processor seconds used by a node's processes, and packets sent on the private network.
fn cost(bed: &Testbed, node: usize) -> Result<(f64, f64), Error> {
    let processor = bed.usage(node)?.processor.as_secs_f64();
    let output = bed.command(node, "grep")?.args(["eth0:", "/proc/net/dev"]).output();
    let output = output.map_err(|why| Error::new(format!("grep on node {node}: {why}")))?;
    // The interface's name, eight fields of what came, then bytes and packets sent.
    let text = String::from_utf8_lossy(&output.stdout);
    let packets = text.split_whitespace().nth(10).and_then(|packets| packets.parse().ok());
    packets
        .map(|packets| (processor, packets))
        .ok_or_else(|| Error::new(format!("no counters of eth0: {text}")))
}
