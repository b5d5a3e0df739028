//! `bench resets`: how soon idle clients are reset after a power loss, and what tracking their connections costs.

use std::net::{TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{Client, IdleConnections, Options, Program, Testbed, has_keepalived, usable};

use crate::build;
use crate::failure::Failure;

/// Open many idle connections to one address, measure the CPU use of its holder, and cut that host's power.
#[derive(clap::Args)]
pub(crate) struct Args {
    /// How many idle connections are opened.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    connections: u32,
    /// For how many seconds CPU use is measured: at rest, and again while other connections come and go.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..))]
    seconds: u16,
    /// Leave out the rows for `reset-clients = false` and keepalived.
    #[arg(long)]
    alone: bool,
    /// The standind to run; without it, this tree's is built.
    #[arg(long, value_name = "FILE", value_parser = |path: &str| std::path::absolute(path))]
    path: Option<PathBuf>,
    /// The cluster's name.
    #[arg(long, default_value = "resets")]
    name: String,
}

const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for the holder to list the connections.
const SETTLE: Duration = Duration::from_secs(10);
const RESET_TIMEOUT: Duration = Duration::from_secs(15);
/// A connection is opened and closed this often, so that the holder has to list them all again.
const CHURN_INTERVAL: Duration = Duration::from_millis(10);

/// Measures and prints; 1 if a cluster does not come up.
pub(crate) fn run(root: &Path, args: &Args) -> Result<i32, Failure> {
    usable()?;
    let build = || build::program(root, "standin-node", "standind", "dist").map_err(Failure::cannot_run);
    let standind = Program::Standind { path: args.path.clone().map_or_else(build, Ok)?, strict: false };
    let mut rows = vec![("Standin", standind.clone(), Some(""))];
    if !args.alone {
        has_keepalived()?;
        rows.push(("Standin, `reset-clients = false`", standind, Some("reset-clients = false")));
        rows.push(("keepalived", Program::Keepalived { advert_ms: 1_000 }, None));
    }
    println!(
        "{} idle connections, three hosts; CPU of the holder in per cent of a core\n\n\
         | program | CPU at rest | CPU with 100 new connections a second | power loss until the last client is reset |\n\
         |---|---|---|---|",
        args.connections
    );
    for (title, program, options) in rows {
        let mut bed = Testbed::up(&args.name, &Options { public: 1, ..Options::new(3, &program) })?;
        if let Some(options) = options {
            bed.go_by(&bed.cluster_file(options))?;
        }
        println!("| {title} | {} |", measure(&mut bed, args)?.join(" | "));
    }
    Ok(0)
}

fn measure(bed: &mut Testbed, args: &Args) -> Result<[String; 3], Failure> {
    let (address, client) = (bed.addresses()[0], Client::start(bed)?);
    bed.start_all()?;
    client.wait(Instant::now(), START_TIMEOUT, |all| all.iter().all(|(_, holder)| holder.is_some()))?;
    // A preferred host may still take the address over.
    sleep(SETTLE / 2);
    let holder = client.answers(address).ok_or_else(|| format!("{address} is not served"))?;
    drop(client);
    let idle = IdleConnections::open(bed, holder, address.into(), args.connections as usize)?;
    sleep(SETTLE);

    let listener =
        bed.inside(holder, || TcpListener::bind((address, 0)))?.map_err(|error| error.to_string())?;
    let cpu = |meanwhile: &(dyn Fn() -> std::io::Result<()> + Sync)| -> Result<String, Failure> {
        let (before, start) = (bed.usage(holder)?.processor, Instant::now());
        let repeat = || {
            while start.elapsed().as_secs() < args.seconds.into() {
                meanwhile()?;
                sleep(CHURN_INTERVAL);
            }
            Ok(())
        };
        bed.inside_client(repeat)?.map_err(|error: std::io::Error| error.to_string())?;
        let used = bed.usage(holder)?.processor.saturating_sub(before);
        Ok(format!("{:.2}", 100.0 * used.div_duration_f64(start.elapsed())))
    };
    let at_rest = cpu(&|| Ok(()))?;
    let busy =
        cpu(&|| TcpStream::connect(listener.local_addr()?).and_then(|_open| listener.accept()).map(drop))?;

    // Removing a host takes longer than a failover, so the wait runs beside it.
    let start = Instant::now();
    let (waiting, took) = std::thread::scope(|scope| {
        let resets = scope.spawn(|| (idle.wait_for_resets(RESET_TIMEOUT), start.elapsed()));
        bed.power_off(holder).map(|()| resets.join().expect("waiting does not panic"))
    })?;
    let reset = match waiting {
        0 => format!("{:.2} s", took.as_secs_f64()),
        _ => format!("{waiting} still wait after {} s", RESET_TIMEOUT.as_secs()),
    };
    Ok([at_rest, busy, reset])
}
