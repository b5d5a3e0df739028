//! `bench failover`: how long clients wait when a real daemon's node is lost, either daemon alike.
//!
//! Reading order: `situations` (what happens, and what is measured of it), `tables`; `address_counts` (the same few
//! figures for clusters of ten to thousands of addresses), `address_table`; `by_file` (published and rehearsed files);
//! `network_restarts`; `comparison` (the README's table); `pair` (two hosts); `pacemaker` (for both); `planned`
//! (planned moves with open connections).

use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use clap::builder::RangedU64ValueParser;
use standin_testbed::{Error, Options, Program};

use self::situations::{Setup, Situation, measure};
pub(crate) use self::tables::spread;
use self::tables::{beside_table, table};
use crate::busy::Busy;
use crate::cluster::Shape;
use crate::failure::Failure;
use crate::{bench, build};

mod address_counts;
mod address_table;
mod by_file;
mod comparison;
mod network_restarts;
mod pacemaker;
mod pair;
mod planned;
mod situations;
mod tables;

/// The advert interval at which keepalived fails over as fast as Standin with its default timing.
const EQUAL_ADVERT_MS: u32 = 130;

/// Measure failover of real daemons in network namespaces.
///
/// All runs share one cluster; each begins and ends with all nodes healthy. Times are in
/// seconds from the fault, to or between answers to a client that asks each address every 20 ms,
/// and every millisecond in the first second after a fault.
#[derive(clap::Args)]
pub(crate) struct Args {
    #[command(flatten)]
    shape: Shape,
    /// The fault to measure; may be repeated. By default all.
    #[arg(long, value_enum)]
    situation: Vec<Situation>,
    /// Number of runs of each fault.
    #[arg(long, default_value_t = 3)]
    runs: usize,
    /// The cluster's name, so that several can be measured side by side.
    #[arg(long, default_value = "bench")]
    name: String,
    /// Number of busy-looping processes to run meanwhile.
    #[arg(long, value_name = "N", default_value_t = 0, value_parser = clap::value_parser!(u16).range(..=1_000))]
    busy: u16,
    /// Measure standind, standind --no-quorum, standind --strict, ctdbd, keepalived (with an advert a second, its
    /// default, and with ten) and what `standin import` makes of keepalived's files beside each other, each in a
    /// cluster of its own, all at once.
    #[arg(long, conflicts_with_all = ["program", "strict", "ctdbd"])]
    beside: bool,
    /// With --beside: a row for each of twelve published configurations instead, keepalived with its own files beside
    /// standind with what is imported from them.
    #[arg(long, requires = "beside", conflicts_with_all = ["situation", "runs"])]
    published: bool,
    /// Print the README's table: standind with a standin.toml, keepalived and ctdbd, each with its defaults and tuned,
    /// and Pacemaker if it is installed.
    #[arg(long, conflicts_with_all = ["beside", "rehearsed", "network_restarts", "leases", "situation", "program",
                                      "strict", "ctdbd", "lock", "tunable"])]
    compare: bool,
    /// Measure two hosts beside keepalived and Pacemaker: a power loss, cut heartbeats, and with a witness a dead switch port.
    #[arg(long, conflicts_with_all = ["beside", "compare", "rehearsed", "network_restarts", "leases", "situation", "program",
          "strict", "ctdbd", "lock", "tunable", "nodes", "public"])]
    pair: bool,
    /// Measure planned moves beside keepalived at the same failover time: the gap to 0.2 ms, and the broken connections.
    /// Also a check that fails for 1.5 s on the only eligible host. A run takes about 50 s.
    #[arg(long, conflicts_with_all = ["beside", "compare", "pair", "rehearsed", "network_restarts", "leases", "situation",
          "program", "strict", "ctdbd", "lock", "tunable", "public"])]
    planned: bool,
    /// With --planned: the numbers of open connections.
    #[arg(long, value_name = "N,…", value_delimiter = ',', default_value = "0,20000", requires = "planned",
          value_parser = RangedU64ValueParser::<usize>::new().range(..=100_000))]
    connections: Vec<usize>,
    /// Compare the predictions of `standin rehearse` for a file with real hosts.
    #[arg(long, conflicts_with_all = ["beside", "addresses", "situation", "program", "strict", "ctdbd"])]
    rehearsed: bool,
    /// Restart a follower's public and private network in five ways, beside ctdbd.
    #[arg(long, conflicts_with_all = ["beside", "rehearsed", "addresses", "situation", "runs", "program", "ctdbd"])]
    network_restarts: bool,
    /// Measure standin.toml clusters with these numbers of addresses, 1 to 5000 each: their start, a host's loss
    /// of power,
    /// and what they cost. With 10 addresses ctdbd and keepalived are measured too, each cluster in its turn. `--timing
    /// fast` adds a cluster with that timing.
    ///
    /// Each run makes a new cluster. The client asks 100 of the addresses; the others count as served once a host's
    /// kernel has them.
    #[arg(long, value_name = "N,…", value_delimiter = ',', group = "leases",
          value_parser = RangedU64ValueParser::<usize>::new().range(1..=5_000),
          conflicts_with_all = ["beside", "situation", "program", "strict", "ctdbd", "public", "lock", "tunable"])]
    addresses: Vec<usize>,
    /// With --addresses: another standind, measured in the same minutes. That of an earlier commit:
    /// `git worktree add /tmp/old COMMIT`, then there `cargo build --release -p standin-node --bin standind`.
    #[arg(long, value_name = "FILE", requires = "addresses")]
    against: Option<PathBuf>,
    /// With --addresses: one host serves all of them and loses power, beside keepalived at the same failover time.
    /// The cost at rest is not measured.
    #[arg(long, requires = "addresses", conflicts_with = "timing")]
    one_holder: bool,
    /// With --addresses: draws the addresses that the client asks.
    #[arg(long, value_name = "N", default_value_t = 1, requires = "addresses")]
    seed: u64,
}

/// Measures and prints a table; 1 if a cluster does not come up or does not recover.
pub(crate) fn run(root: &Path, args: &Args) -> Result<i32, Failure> {
    // The simulator has to lie beside the daemon, and is too large for link-time optimisation.
    let profile = if args.rehearsed { "release" } else { "dist" };
    let options = bench::options(root, &args.name, &args.shape, profile)?;
    // Further programs that some measurements run; they lie beside the daemon.
    let needed = [("standin-node", "standin"), ("standin-sim", "standin-sim")];
    let count = if args.rehearsed {
        2
    } else {
        usize::from(args.beside || args.planned || !args.addresses.is_empty())
    };
    for (package, program) in &needed[..if args.shape.daemons.path.is_some() { 0 } else { count }] {
        build::program(root, package, program, profile)?;
    }
    let _busy = Busy::start(args.busy)?;
    if !args.addresses.is_empty() {
        return address_counts::run(args, &options);
    }
    if args.compare {
        return comparison::run(args, &options);
    }
    if args.published {
        print!("{}", by_file::published(args, &options.programs[0])?);
    } else if args.planned {
        print!("{}", planned::table(args, &options)?);
    } else if args.pair {
        print!("{}", pair::table(args, &options.programs[0])?);
    } else if args.network_restarts {
        print!("{}", network_restarts::table(args, &options)?);
    } else if args.rehearsed {
        print!("{}", by_file::rehearsed(args, &options)?);
    } else if args.beside {
        return beside(args, &options);
    } else {
        let (arguments, mut rows) = (args.shape.arguments(), Vec::new());
        let measured = measure(
            &args.situation,
            args.runs,
            &args.name,
            &options,
            Setup::Arguments(&arguments),
            &mut rows,
        );
        print!("{}", table(&options, &arguments, &rows));
        measured?;
    }
    Ok(0)
}

/// Measures all programs at once; 1 if one of them could not be measured to the end.
fn beside(args: &Args, options: &Options) -> Result<i32, Failure> {
    let all = |change: &dyn Fn(&Program) -> Program| {
        let programs = options.programs.iter().map(change).collect();
        Options { programs, ..options.clone() }
    };
    let strictly = |program: &Program| match program {
        Program::Standind { path, .. } => Program::Standind { path: path.clone(), strict: true },
        other @ (Program::Ctdbd | Program::Keepalived { .. }) => other.clone(),
    };
    let keepalived = |advert_ms| all(&|_| Program::Keepalived { advert_ms });
    let programs = [
        ("ctdbd", all(&|_| Program::Ctdbd), vec![]),
        ("strict", all(&strictly), vec![]),
        ("no-quorum", all(&Program::clone), vec!["--no-quorum"]),
        ("standind", all(&Program::clone), args.shape.arguments()),
        ("vrrp", keepalived(1_000), vec![]),
        ("vrrp-fast", keepalived(100), vec![]),
        ("imported", all(&Program::clone), vec![]),
    ];
    standin_testbed::has_keepalived()?;
    let measured = side_by_side(programs.len(), Duration::ZERO, |place| {
        let (label, options, arguments) = &programs[place];
        let (name, mut rows) = (format!("{}-{label}", args.name), Vec::new());
        let setup = if *label == "imported" { Setup::Imported } else { Setup::Arguments(arguments) };
        (measure(&args.situation, args.runs, &name, options, setup, &mut rows), rows)
    });
    let columns: Vec<_> =
        programs.iter().map(|(label, ..)| *label).zip(measured.iter().map(|(_, rows)| rows)).collect();
    print!("{}", beside_table(options, &columns));
    Ok(Failure::print_all(measured.iter().filter_map(|(done, _)| done.as_ref().err())))
}

/// So many measurements side by side, each begun a second after the last.
fn staggered<T: Send>(
    count: usize,
    measure: impl Fn(usize) -> Result<T, Error> + Sync,
) -> Result<Vec<T>, Error> {
    side_by_side(count, Duration::from_secs(1), measure).into_iter().collect()
}

/// Does `work` for each place in a thread of its own, each begun after a pause, and collects the results.
pub(crate) fn side_by_side<T: Send>(
    count: usize,
    pause: Duration,
    work: impl Fn(usize) -> T + Sync,
) -> Vec<T> {
    let work = &work;
    thread::scope(|scope| {
        let begin = |place| {
            thread::sleep(pause);
            scope.spawn(move || work(place))
        };
        let threads: Vec<_> = (0..count).map(begin).collect();
        threads.into_iter().map(|thread| thread.join().expect("a measurement does not panic")).collect()
    })
}
