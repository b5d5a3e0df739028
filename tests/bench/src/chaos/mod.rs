//! `cargo xtask chaos`: random, overlapping faults against real daemons.
//!
//! `schedule` draws the faults of a round, and `faults` injects and undoes them on the `hosts`. The `journal` judges what
//! the client's network shows meanwhile, and `audit` what is left after each round. `green_light` tests a healthy status,
//! and `lasting` a fault that stays.

mod audit;
mod faults;
mod green_light;
mod hosts;
mod journal;
mod lasting;
mod schedule;

use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::thread::{self, sleep};
use std::time::Instant;
use std::{env, fs, process};

use standin_testbed::verdict::LATE;
use standin_testbed::{Error, Prober, Result};

use self::hosts::{ADDRESSES, Cluster};
use self::schedule::{Fault, Kind, ROUND};
use crate::failure::{Failure, at};
use crate::{USAGE, build};

/// Options of `chaos`.
#[derive(clap::Args)]
pub struct Args {
    /// Fixes the faults and their planned times, but not the kernel's scheduling.
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// How long to inject faults, rounded up to rounds of 12 s. The audits take extra time.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u64).range(1..))]
    seconds: u64,
    /// The number of nodes; 2 is a pair without a witness.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(2..=9))]
    nodes: u8,
    /// Inject only these faults.
    #[arg(long, value_delimiter = ',', value_name = "FAULTS")]
    only: Vec<Kind>,
    /// Leave out these faults.
    #[arg(long, value_delimiter = ',', value_name = "FAULTS", hide_possible_values = true)]
    without: Vec<Kind>,
    /// The option `timing` of the cluster.
    #[arg(long, default_value = "normal")]
    timing: String,
    /// The option `fence` of the cluster.
    #[arg(long, default_value = "packets", value_parser = ["packets", "guard", "kernel"])]
    fence: String,
    /// The daemon, with `standin` beside it [default: a debug build].
    #[arg(long, value_name = "PATH")]
    standind: Option<PathBuf>,
    /// Where a failed run gets a directory for its logs and recordings [default: target/chaos].
    #[arg(long, value_name = "DIRECTORY")]
    logs: Option<PathBuf>,
    /// Test the observer: another device has an IPv4 and an IPv6 address for 0.1 s, so the run must fail.
    #[arg(long)]
    plant: bool,
    /// Print the schedule, and run nothing.
    #[arg(long)]
    list: bool,
}

/// Runs the command, and returns its exit status.
pub fn run(root: &Path, args: &Args) -> i32 {
    try_run(root, args).map_or_else(Failure::print, |()| 0)
}

fn try_run(root: &Path, args: &Args) -> std::result::Result<(), Failure> {
    if schedule::kinds(args).is_empty() {
        return Err(Failure(USAGE, "--without leaves no fault; expected at least one".into()));
    }
    if args.list {
        for (faults, round) in schedule::rounds(args).zip(1..) {
            let print = |fault: &Fault| writeln!(io::stdout(), "round {round}, at {:.2?}: {fault}", fault.at);
            if faults.iter().try_for_each(print).is_err() {
                break;
            }
        }
        return Ok(());
    }
    standin_testbed::usable().map_err(Failure::cannot_run)?;
    let standind = programs(root, args).map_err(Failure::cannot_run)?;
    let cluster = Cluster::new(args, standind).map_err(Failure::cannot_run)?;
    let journal = &cluster.journal;
    journal.fail_on(play(&cluster));
    journal.fail_on(audit::logs(&cluster));
    if !journal.has_failed() {
        println!("seed {} passed: {}", args.seed, journal.totals());
        return Ok(());
    }
    let logs = args.logs.clone().unwrap_or_else(|| xtask::target(root).join("chaos"));
    let logs = logs.join(format!("seed-{}-{}", args.seed, process::id()));
    journal.fail_on(cluster.keep(&logs));
    let (faults, failures) = journal.report();
    let late = if failures.iter().all(|failure| failure.contains(LATE)) { LATE } else { "" };
    Err(Failure::from(format!(
        "{late}seed {} failed\n{}\nThe faults of this round:\n{faults}Logs and recordings: {}\nRepeat: cargo xtask {}",
        args.seed,
        failures.join("\n"),
        logs.display(),
        env::args().skip(1).collect::<Vec<_>>().join(" ")
    )))
}

fn programs(root: &Path, args: &Args) -> std::result::Result<PathBuf, String> {
    let Some(path) = &args.standind else {
        return build::as_tested(root, "standind", &["--bin=standind", "--bin=standin"]);
    };
    let standind = fs::canonicalize(path).map_err(at(path))?;
    if !standind.is_file() || !standind.with_file_name("standin").is_file() {
        return Err(format!("--standind {}: expected the daemon, with `standin` beside it", path.display()));
    }
    Ok(standind)
}

fn play(cluster: &Cluster) -> Result<()> {
    let (args, journal) = (cluster.args, &cluster.journal);
    let (observing, addresses) =
        (journal.clone(), ADDRESSES.iter().flat_map(|(one, _)| one.parse()).collect());
    let _prober =
        Prober::start(&cluster.bed(), addresses, move |index, seen| observing.observe(index, seen))?;
    println!("seed {}: {} nodes, timing {}, fence {}", args.seed, args.nodes, args.timing, args.fence);
    audit::healed(cluster, &[])?;
    if args.plant {
        let both = |verb| {
            [0, 2].map(|index| format!("address {verb} {} dev eth1 nodad\n", ADDRESSES[index].0)).concat()
        };
        let (add, delete) = (both("add"), both("del"));
        // One process that is running already, so that starting programs does not prolong the duplicate.
        let script = format!("(sleep 1; echo '{add}'; sleep 0.1; echo '{delete}'; sleep 1) | ip -batch -");
        cluster.outside("client", &script)?;
    }
    let mut samples = Vec::new();
    for (faults, round) in schedule::rounds(args).zip(1..).take_while(|_| !journal.has_failed()) {
        journal.begin_round(round);
        if round % 5 == 1 && schedule::kinds(args).contains(&Kind::Loss) {
            green_light::trial(cluster, round)?;
        } else if round % 5 == 3 {
            lasting::trial(cluster, round)?;
        }
        cluster.nodes().try_for_each(|node| cluster.change(node, "rm -f /var/log/ctdb/*.ring"))?;
        thread::scope(|scope| {
            for fault in &faults {
                scope.spawn(move || {
                    sleep(fault.at);
                    journal.fail_on(faults::inject(cluster, fault));
                });
            }
            journal.fail_on(green_light::watch(cluster, Instant::now() + ROUND));
        });
        if !journal.has_failed() {
            let took = audit::healed(cluster, &faults)?;
            let sample @ [descriptors, threads, memory] = audit::sample(cluster)?;
            println!(
                "round {round}: {} faults, audit passed after {took:.1?}; \
                 {descriptors} descriptors, {threads} threads, {memory} kB",
                faults.len()
            );
            samples.push(sample);
        }
    }
    if journal.has_failed() {
        return Ok(());
    }
    audit::growth(&samples)?;
    audit::shutdown(cluster)
}

fn error(why: impl ToString) -> Error {
    Error::new(why.to_string())
}

fn ensure(holds: bool, otherwise: String) -> Result<()> {
    if holds { Ok(()) } else { Err(Error::new(otherwise)) }
}
