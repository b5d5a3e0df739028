//! `bench recorder`: what the flight recorder costs, and how long a replay takes.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{Client, Options, Program, Testbed, usable};

use crate::build;
use crate::failure::Failure;

/// Compare two standin.toml clusters of three nodes in network namespaces, with and without the flight recorder.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// How long both are at rest. That time is then saved and replayed.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u16).range(1..))]
    minutes: u16,
    /// How many power losses each has afterwards.
    #[arg(long, default_value_t = 21)]
    runs: u16,
    /// The standind to run, with standin and standin-sim beside it; without it, this tree's are built.
    #[arg(long, value_name = "FILE", value_parser = |path: &str| std::path::absolute(path))]
    path: Option<PathBuf>,
    /// The beginning of the clusters' names.
    #[arg(long, default_value = "recorder")]
    name: String,
}

const TIMEOUT: Duration = Duration::from_secs(60);
const SETTLE: Duration = Duration::from_secs(3);
const NODES: usize = 3;

/// Measures and prints; 1 if a cluster does not come up.
pub(crate) fn run(root: &Path, args: &Args) -> Result<i32, Failure> {
    usable()?;
    let build = |name| build::program(root, "standin-node", name, "dist").map_err(Failure::cannot_run);
    let (daemon, simulator) = match &args.path {
        Some(path) => (path.clone(), path.with_file_name("standin-sim")),
        None => (
            build("standin").and_then(|_| build("standind"))?,
            build::simulator(root, "sim").map_err(Failure::cannot_run)?,
        ),
    };
    let options = Options::new(NODES, &Program::Standind { path: daemon.clone(), strict: false });
    let mut beds = Vec::new();
    for enabled in [false, true] {
        let mut bed = Testbed::up(&format!("{}-{enabled}", args.name), &options)?;
        bed.go_by(&bed.cluster_file(&format!("recorder.enabled = {enabled}")))?;
        bed.start_all()?;
        beds.push(bed);
    }
    sleep(2 * SETTLE);

    let (before, began) = ([usage(&beds[0])?, usage(&beds[1])?], Instant::now());
    sleep(Duration::from_secs(60 * u64::from(args.minutes)));
    let (after, seconds) = ([usage(&beds[0])?, usage(&beds[1])?], began.elapsed().as_secs_f64());
    let [without, with] = [0, 1].map(|bed| (after[bed].0 - before[bed].0) / seconds * 100.0);
    println!(
        "CPU of a node at rest: {without:.3} % of a core without the recorder, {with:.3} % with it ({:+.1} %)",
        (with / without - 1.0) * 100.0
    );
    println!("memory of a node: {:.1} MB without, {:.1} MB with", after[0].1, after[1].1);

    let (standin, file) = (daemon.with_file_name("standin"), beds[1].folder(0).join("log/rest.rec"));
    let saved = beds[1].shell(
        0,
        &format!(
            "{} incident save --last {}m --output /var/log/ctdb/rest.rec",
            standin.display(),
            args.minutes
        ),
    )?;
    print!("{}{}", saved.out, saved.err);
    let began = Instant::now();
    let replayed = Command::new(&simulator)
        .arg("replay")
        .arg(file)
        .output()
        .map_err(|error| format!("{}: {error}", simulator.display()))?;
    let (took, text) = (began.elapsed().as_secs_f64(), String::from_utf8_lossy(&replayed.stdout));
    if !replayed.status.success() {
        return Err(format!("the replay has failed: {replayed:?}").into());
    }
    println!(
        "{}\n{} Replayed in {took:.2} s.",
        text.lines().next().unwrap_or_default(),
        text.lines().last().unwrap_or_default()
    );

    let mut downtimes = [Vec::new(), Vec::new()];
    for run in 0..usize::from(args.runs) {
        for (bed, all) in beds.iter_mut().zip(&mut downtimes) {
            all.push(power_loss(bed, run % NODES, &standin)?);
        }
    }
    for (what, mut all) in ["without", "with"].into_iter().zip(downtimes).filter(|(_, all)| !all.is_empty()) {
        all.sort_by(f64::total_cmp);
        let [least, median, worst] = [0, 50, 100].map(|percent| all[(all.len() - 1) * percent / 100]);
        println!(
            "downtime after {} power losses {what} the recorder: median {median:.3} s, {least:.3} to {worst:.3} s",
            all.len()
        );
    }
    Ok(0)
}

/// The mean of the nodes' processor seconds, and of their megabytes.
fn usage(bed: &Testbed) -> Result<(f64, f64), Failure> {
    let all = (0..NODES).map(|node| bed.usage(node)).collect::<Result<Vec<_>, _>>()?;
    let (seconds, bytes) =
        (all.iter().map(|one| one.processor.as_secs_f64()), all.iter().map(|one| one.resident_bytes as f64));
    Ok((seconds.sum::<f64>() / NODES as f64, bytes.sum::<f64>() / 1e6 / NODES as f64))
}

/// The downtime in seconds of an address on a node that loses power. The node is back afterwards.
fn power_loss(bed: &mut Testbed, node: usize, standin: &Path) -> Result<f64, Failure> {
    let address = bed.addresses()[0];
    let client = Client::precise(bed, &[address], Duration::from_millis(5))?;
    bed.shell(node, &format!("{} move {address} {node}", standin.display()))?;
    client.wait(Instant::now(), TIMEOUT, |all| all[0].1 == Some(node))?;
    let began = Instant::now();
    bed.power_off(node)?;
    client.wait(Instant::now(), TIMEOUT, |all| all[0].1.is_some_and(|holder| holder != node))?;
    let downtime = client.longest_gap(address, began, Instant::now()).length();
    bed.power_on(node)?;
    bed.start(node)?;
    sleep(SETTLE);
    Ok(downtime.as_secs_f64())
}
