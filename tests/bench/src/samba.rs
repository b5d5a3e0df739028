//! `bench samba`: how long clients of clustered Samba wait when a host fails, with Standin and with ctdbd alone.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use standin_testbed::samba::{Failover, Samba};
use standin_testbed::usable;

use crate::build;
use crate::failure::Failure;

/// Measure the longest wait of SMB clients that open files on three hosts with Debian's Samba and ctdbd, when one fails.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// How often each fault is measured, each time in a new cluster.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..))]
    runs: u8,
    /// The rows to measure.
    #[arg(long, value_delimiter = ',', default_value = "stock,tuned,standin,standin-killed")]
    only: Vec<Setup>,
    /// The standind to run; without it, this tree's is built.
    #[arg(long, value_name = "FILE", value_parser = |path: &str| std::path::absolute(path))]
    path: Option<PathBuf>,
    /// The cluster's name.
    #[arg(long, default_value = "samba")]
    name: String,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Setup {
    /// ctdbd with its defaults.
    Stock,
    /// ctdbd with short timeouts.
    Tuned,
    /// Standin beside ctdbd, as in the guide.
    Standin,
    /// The same, but only standind is killed, and its host keeps running.
    StandinKilled,
}

/// Clients are watched for at least this long after a fault: a second recovery may follow the first.
const WATCHED: Duration = Duration::from_secs(15);

/// Measures and prints; 1 if a cluster does not come up or recover.
pub(crate) fn run(root: &Path, args: &Args) -> Result<i32, Failure> {
    usable()?;
    let standin = || {
        let build = || build::program(root, "standin-node", "standind", "dist").map_err(Failure::cannot_run);
        args.path.clone().map_or_else(build, Ok).map(Failover::Standin)
    };
    println!(
        "The longest wait in seconds of three clients, one at each floating address; a figure for each run.\n"
    );
    println!("| setup | fault | on a follower | on ctdbd's leader |\n|---|---|---|---|");
    for setup in &args.only {
        let (title, failover) = match setup {
            Setup::Stock => ("ctdbd | power loss", Failover::StockCtdbd),
            Setup::Tuned => ("tuned ctdbd | power loss", Failover::TunedCtdbd),
            Setup::Standin => ("Standin beside ctdbd | power loss", standin()?),
            Setup::StandinKilled => ("Standin beside ctdbd | `standind` is killed", standin()?),
        };
        let cell = |hits_leader| {
            let run = |_| measure(&args.name, &failover, *setup, hits_leader);
            let figures = (0..args.runs).map(run).map(|wait| Ok(format!("{:.1}", wait?.as_secs_f64())));
            figures.collect::<Result<Vec<_>, Failure>>().map(|figures| figures.join(", "))
        };
        println!("| {title} | {} | {} |", cell(false)?, cell(true)?);
    }
    Ok(0)
}

fn measure(name: &str, failover: &Failover, setup: Setup, hits_leader: bool) -> Result<Duration, Failure> {
    let mut samba = Samba::up(name, failover)?;
    // With one file for all, its record moves from host to host, and the victim takes part in every open.
    let clients = samba.bed.addresses().iter().map(|address| samba.opener(*address, "report"));
    let clients = clients.collect::<Result<Vec<_>, _>>()?;
    for client in &clients {
        client.next_open()?;
    }
    samba.settle()?;
    let victim = (samba.leader()? + usize::from(!hits_leader)) % samba.bed.len();
    // The answer above follows the leader's broadcast, once a second. A fault comes at any time between two.
    let phase = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().subsec_nanos() % 1_000;
    thread::sleep(Duration::from_millis(phase.into()));
    let fault = Instant::now();
    if setup == Setup::StandinKilled { samba.bed.kill(victim) } else { samba.bed.power_off(victim) }?;
    let mut longest = Duration::ZERO;
    for client in &clients {
        longest = longest.max(client.longest_wait(fault, fault + WATCHED)?);
    }
    Ok(longest)
}
