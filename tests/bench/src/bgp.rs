//! `bench bgp`: the downtime behind a BGP router when the holder of an address loses power.

use std::path::{Path, PathBuf};
use std::thread;
use std::time::{Duration, Instant};

use standin_testbed::bgp::{ADDRESS, Bgp, Setup, Speaker};
use standin_testbed::{Error, Program, usable};

use crate::build;
use crate::failure::Failure;

/// Measure the downtime of an address that three hosts announce by BGP, when its holder loses power.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// How many power losses are measured for each cell.
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u8).range(1..))]
    runs: u8,
    /// The columns to measure.
    #[arg(long, value_delimiter = ',', default_value = "med,fast,bfd,neither")]
    only: Vec<Method>,
    /// The standind to run, with `standin` beside it; without it, this tree's are built.
    #[arg(long, value_name = "FILE", value_parser = |path: &str| std::path::absolute(path))]
    path: Option<PathBuf>,
    /// The cluster's name.
    #[arg(long, default_value = "bgp")]
    name: String,
}

#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Method {
    /// A falling MED, without BFD.
    Med,
    /// The same with `timing = "fast"`.
    Fast,
    /// BFD, with the same MED on all hosts.
    Bfd,
    /// Only BGP's hold time.
    Neither,
}

/// How long a failover may take.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Measures and prints; 1 if a cluster does not come up or recover.
pub(crate) fn run(root: &Path, args: &Args) -> Result<i32, Failure> {
    usable()?;
    let build = |name| build::program(root, "standin-node", name, "dist").map_err(Failure::cannot_run);
    let path = args.path.clone().map_or_else(|| build("standin").and_then(|_| build("standind")), Ok)?;
    let standind = Program::Standind { path, strict: false };
    let title = |method: &Method| match method {
        Method::Med => "falling MED |",
        Method::Fast => "falling MED, fast timing |",
        Method::Bfd => "BFD |",
        Method::Neither => "neither |",
    };
    println!("Downtime in seconds after the holder has lost power; a figure for each run.\n");
    println!("| hosts | router | {}", args.only.iter().map(title).collect::<Vec<_>>().join(" "));
    println!("|---|---|{}", "---|".repeat(args.only.len()));
    for (hosts, router) in
        [Speaker::Bird, Speaker::Frr].into_iter().flat_map(|it| [(it, Speaker::Bird), (it, Speaker::Frr)])
    {
        let mut row = format!("| {} | {} |", hosts.name(), router.name());
        for method in &args.only {
            let (fast, bfd) = (*method == Method::Fast, *method == Method::Bfd);
            let setup = Setup { hosts, router, med: fast || *method == Method::Med, bfd, fast };
            let mut bgp = Bgp::up(&args.name, &standind, setup)?;
            let figures = (0..args.runs).map(|_| Ok(format!("{:.2}", power_loss(&mut bgp)?.as_secs_f64())));
            row += &format!(" {} |", figures.collect::<Result<Vec<_>, Failure>>()?.join(", "));
        }
        println!("{row}");
    }
    Ok(0)
}

/// Measures one failover, and brings the host back.
fn power_loss(bgp: &mut Bgp) -> Result<Duration, Failure> {
    // The host that came back last grants leases only after its start-up silence.
    thread::sleep(Duration::from_secs(1));
    let holder = bgp.client.answers(ADDRESS).ok_or_else(|| Error::late("the address does not answer"))?;
    let fault = Instant::now();
    bgp.bed.power_off(holder)?;
    bgp.client.wait(fault, TIMEOUT, |all| all[0].1.is_some_and(|host| host != holder))?;
    let downtime = bgp.client.longest_gap(ADDRESS, fault, Instant::now()).length();
    bgp.bed.power_on(holder)?;
    bgp.boot(holder)?;
    bgp.settle()?;
    Ok(downtime)
}
