//! `bench status`: how long `standin status` takes in a large cluster that has lost a node.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::Value;
use standin_testbed::{Options, Program, Testbed, comes_true, usable};

use crate::build;
use crate::failure::Failure;

/// Time `standin status` in a standin.toml cluster in network namespaces, after one node has lost power.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// How many nodes; each has two addresses.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u8).range(3..=32))]
    nodes: u8,
    /// How often the command is run.
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..))]
    runs: u16,
    /// The standind to run, with its standin beside it; without it, this tree's are built.
    #[arg(long, value_name = "FILE", value_parser = |path: &str| std::path::absolute(path))]
    path: Option<PathBuf>,
    /// The cluster's name.
    #[arg(long, default_value = "status")]
    name: String,
}

/// How long the cluster may take to start, and to fail over.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Measures and prints; 1 if the cluster does not come up.
pub(crate) fn run(root: &Path, args: &Args) -> Result<i32, Failure> {
    usable()?;
    let build = |name| build::program(root, "standin-node", name, "dist").map_err(Failure::cannot_run);
    let path = args.path.clone().map_or_else(|| build("standin").and_then(|_| build("standind")), Ok)?;
    let standin = path.with_file_name("standin").display().to_string();
    let (nodes, dead) = (usize::from(args.nodes), usize::from(args.nodes) - 1);
    let mut bed = Testbed::up(&args.name, &Options::new(nodes, &Program::Standind { path, strict: false }))?;
    bed.go_by(&bed.cluster_file(""))?;
    bed.start_all()?;
    wait(&bed, &standin, "start", |status| status["well"] == true)?;
    bed.power_off(dead)?;
    let failed_over =
        |status: &Value| status["nodes"][dead]["up"] == false && status["unserved"][0].is_null();
    wait(&bed, &standin, "fail over", failed_over)?;

    let mut times = Vec::new();
    for _ in 0..args.runs {
        let (mut command, start) = (bed.command(0, &standin)?, Instant::now());
        let output = command.arg("status").output().map_err(|error| format!("{standin}: {error}"))?;
        times.push(start.elapsed().as_secs_f64() * 1e3);
        if !String::from_utf8_lossy(&output.stdout).contains("lost") {
            return Err(format!("standin status does not show the lost node: {output:?}").into());
        }
    }
    times.sort_by(f64::total_cmp);
    let [median, p90, worst] = [50, 90, 100].map(|percent| times[(times.len() - 1) * percent / 100]);
    println!(
        "standin status, {nodes} nodes, one dead, {} runs: median {median:.1} ms, 90th percentile {p90:.1} ms, \
         worst {worst:.1} ms",
        args.runs
    );
    Ok(0)
}

/// Waits until the status on node 0 meets a condition.
fn wait(bed: &Testbed, standin: &str, what: &str, condition: impl Fn(&Value) -> bool) -> Result<(), Failure> {
    let status = || {
        let output = bed.command(0, standin).ok()?.args(["status", "--json"]).output().ok()?;
        serde_json::from_slice::<Value>(&output.stdout).ok()
    };
    match comes_true(TIMEOUT, || status().is_some_and(|status| condition(&status))) {
        true => Ok(()),
        false => Err(format!("the cluster does not {what}: {}", status().unwrap_or_default()).into()),
    }
}
