//! `--addresses`: how start, failover and cost grow with the number of addresses.

use std::collections::BTreeSet;
use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::thread;
use std::time::{Duration, Instant};

use cpu_time::ProcessTime;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use standin_testbed::{Client, Error, Network, Options, Program, Testbed, has_keepalived};

use super::address_table::{Daemon, Figure, Row, address_table};
use super::situations::{IDLE, phase};
use super::{Args, EQUAL_ADVERT_MS, side_by_side};
use crate::USAGE;
use crate::failure::Failure;

/// How many addresses the client asks. They fit into the kernel's neighbour table, which holds 1,024 unless
/// `gc_thresh3` says otherwise.
const ASKED: usize = 100;

/// How many addresses the other programs are measured with.
const COMPARED: usize = 10;

/// How long a cluster may take to serve all.
const SERVE: Duration = Duration::from_secs(60);

/// How often kernels are read while they lack an address.
const READ: Duration = Duration::from_millis(20);

/// How long a cluster settles before it is measured further, and is looked on after a fault.
const SETTLE: Duration = Duration::from_secs(5);
const AFTER: Duration = Duration::from_secs(2);

/// Measures and prints a table; 1 if a cluster does not come up or does not recover.
pub(super) fn run(args: &Args, options: &Options) -> Result<i32, Failure> {
    let find = |path: &PathBuf| {
        let said = |why| format!("--against {}: {why}; the path of a standind was expected", path.display());
        fs::canonicalize(path).map_err(|why| Failure(USAGE, said(why)))
    };
    let against = args.against.as_ref().map(find).transpose()?;
    if args.one_holder || args.addresses.contains(&COMPARED) {
        has_keepalived()?;
    }
    let bench = Bench { args, options, against };
    let (mut rows, mut own) = (Vec::new(), OwnShare::default());
    for &count in &args.addresses {
        let mut of_count: Vec<Row> =
            bench.daemons(count).into_iter().map(|daemon| Row::new(count, daemon)).collect();
        for run in 0..args.runs {
            for row in of_count.iter_mut().filter(|row| row.complaint.is_none()) {
                match bench.one_life(row, run, &mut own) {
                    Ok(()) => eprintln!("{}", row.last_run()),
                    Err(why) => row.fail(&why),
                }
            }
        }
        if !args.one_holder
            && let Err(why) = bench.at_rest(&mut of_count)
        {
            of_count.iter_mut().for_each(|row| row.fail(&why));
        }
        rows.extend(of_count);
    }
    println!("\n{} hosts by standin.toml; seconds, median (least to most)\n", options.programs.len());
    println!("{}", address_table(&rows));
    println!(
        "The measurement itself took {:.0} % of a core while addresses were waited for.",
        own.per_cent()
    );
    Ok(Failure::print_all(rows.iter().filter_map(|row| row.complaint.as_ref())))
}

struct Bench<'a> {
    args: &'a Args,
    options: &'a Options,
    against: Option<PathBuf>,
}

impl Bench<'_> {
    /// The daemons that are measured with so many addresses.
    fn daemons(&self, count: usize) -> Vec<Daemon> {
        let mut daemons = vec![Daemon::Standind];
        daemons.extend(self.against.is_some().then_some(Daemon::Against));
        daemons.extend((self.args.shape.timing.as_deref() == Some("fast")).then_some(Daemon::Fast));
        if self.args.one_holder {
            daemons.push(Daemon::KeepalivedEqual);
        } else if count == COMPARED {
            daemons.extend([Daemon::Ctdbd, Daemon::Keepalived, Daemon::KeepalivedFast]);
        }
        daemons
    }

    /// A cluster whose daemons are not started yet.
    fn cluster(&self, name: &str, count: usize, daemon: Daemon) -> Result<Testbed, Error> {
        let change = |program: &Program| match (daemon, &self.against) {
            (Daemon::Against, Some(path)) => Program::Standind { path: path.clone(), strict: false },
            (Daemon::Standind | Daemon::Fast | Daemon::Against, _) => program.clone(),
            (Daemon::Ctdbd, _) => Program::Ctdbd,
            (Daemon::Keepalived, _) => Program::Keepalived { advert_ms: 1_000 },
            (Daemon::KeepalivedFast, _) => Program::Keepalived { advert_ms: 100 },
            (Daemon::KeepalivedEqual, _) => Program::Keepalived { advert_ms: EQUAL_ADVERT_MS },
        };
        let programs = self.options.programs.iter().map(change).collect();
        let mut bed = Testbed::up(name, &Options { programs, public: count, ..self.options.clone() })?;
        if matches!(bed.program(0), Program::Standind { .. }) {
            let timing = if daemon == Daemon::Fast { "timing = \"fast\"" } else { "" };
            let mut file = bed.cluster_file(timing);
            if self.args.one_holder {
                let nodes: Vec<_> =
                    (0..bed.len()).map(|node| Network::Private.address(node).replace("/24", "")).collect();
                file = file.replace("[[address]]\n", &format!("[[address]]\nprefer = {nodes:?}\n"));
                // The first host may be the last to start.
                file += "[placement]\nreturn-home = true\nreturn-home-after = \"0s\"\n";
            }
            bed.go_by(&file)?;
        } else if daemon == Daemon::KeepalivedEqual {
            bed.one_virtual_router(EQUAL_ADVERT_MS)?;
        }
        Ok(bed)
    }

    /// From the start until the others serve a lost host's addresses. Each run takes another host's power.
    fn one_life(&self, row: &mut Row, run: usize, own: &mut OwnShare) -> Result<(), Error> {
        let bed = self.cluster(&self.args.name, row.count, row.daemon)?;
        let client = self.client(&bed)?;
        let started = Instant::now();
        let up = start(&bed).and_then(|()| own.during(|| served(&bed, &client, started, None)));
        row.add(Figure::Start, up.as_ref().map_or(f64::INFINITY, |up| up.all.as_secs_f64()));
        up?;
        row.add(Figure::StartProcessor, processor(&bed)?.as_secs_f64());

        if self.args.one_holder {
            client.wait(started, SERVE, |all| all.iter().all(|(_, who)| *who == Some(0)))?;
        }
        // Not always at the same moment of the daemons' own timers.
        thread::sleep(SETTLE + phase());
        served(&bed, &client, Instant::now(), None)
            .map_err(|why| Error::new(format!("once started, {why}")))?;
        let all = client.all();
        let serves = |node: &usize| all.iter().any(|(_, who)| *who == Some(*node));
        let serving: Vec<usize> = (0..bed.len()).rev().filter(serves).collect();
        let Some(&lost) = serving.iter().cycle().nth(run) else {
            return Err(Error::new("no host serves an address"));
        };
        row.add(Figure::Moved, bed.reachable_on(lost)?.len() as f64);
        let of_others = || Ok::<_, Error>(processor(&bed)?.saturating_sub(bed.usage(lost)?.processor));
        let others_before = of_others()?;
        let fault = freeze(&bed, lost)?;
        let again = own.during(|| served(&bed, &client, fault, Some(lost)));
        let others = of_others()?.saturating_sub(others_before);
        thread::sleep(AFTER);
        let asked: Vec<Ipv4Addr> = all.iter().map(|(address, _)| *address).collect();
        let gap =
            client.worst_gap(&asked, fault, Instant::now()).map_or(Duration::ZERO, |(_, gap)| gap.length());
        let outage =
            again.as_ref().map(|again| if again.all > again.asked { gap.max(again.all) } else { gap });
        row.add(Figure::Outage, outage.map_or(f64::INFINITY, |outage| outage.as_secs_f64()));
        again?;
        row.add(Figure::OutageProcessor, others.as_secs_f64());
        Ok(())
    }

    /// What a node costs while nothing happens, all clusters up at once: the mean of a cluster's nodes.
    fn at_rest(&self, rows: &mut [Row]) -> Result<(), Error> {
        let mut beds = Vec::new();
        for (place, row) in rows.iter_mut().enumerate().filter(|(_, row)| row.complaint.is_none()) {
            match self.serving(&format!("{}-{place}", self.args.name), row) {
                Ok(bed) => beds.push((row, bed)),
                Err(why) => row.fail(&why),
            }
        }
        thread::sleep(2 * SETTLE);
        let processors = |beds: &[(&mut Row, Testbed)]| {
            beds.iter().map(|(_, bed)| processor(bed)).collect::<Result<Vec<_>, _>>()
        };
        let before = processors(&beds)?;
        thread::sleep(IDLE);
        let after = processors(&beds)?;
        for (((row, bed), before), after) in beds.iter_mut().zip(before).zip(after) {
            let of_one = (after.saturating_sub(before)).as_secs_f64() / bed.len() as f64;
            row.add(Figure::Rest, of_one / IDLE.as_secs_f64() * 100.0);
        }
        Ok(())
    }

    /// A cluster that serves all addresses, and that no client asks.
    fn serving(&self, name: &str, row: &Row) -> Result<Testbed, Error> {
        let bed = self.cluster(name, row.count, row.daemon)?;
        let client = self.client(&bed)?;
        let started = Instant::now();
        start(&bed)?;
        served(&bed, &client, started, None)?;
        Ok(bed)
    }

    fn client(&self, bed: &Testbed) -> Result<Client, Error> {
        Client::asking(bed, &drawn(bed.addresses(), self.args.seed))
    }
}

/// The addresses that the client asks, in order: the same for the same seed.
fn drawn(addresses: &[Ipv4Addr], seed: u64) -> Vec<Ipv4Addr> {
    let mut drawn = addresses.to_vec();
    drawn.sort_by_cached_key(|address| {
        let mut hasher = DefaultHasher::new();
        (seed, address).hash(&mut hasher);
        hasher.finish()
    });
    drawn.truncate(ASKED);
    drawn.sort_unstable();
    drawn
}

/// Starts all daemons at the same time.
fn start(bed: &Testbed) -> Result<(), Error> {
    side_by_side(bed.len(), Duration::ZERO, |node| bed.start(node)).into_iter().collect()
}

/// Cuts a host off and stops its processes, and returns when. To the others that is a power loss. Removing the host
/// would hold a lock of the shared kernel, which they need to add addresses.
fn freeze(bed: &Testbed, node: usize) -> Result<Instant, Error> {
    let (processes, fault) = (bed.processes(node)?, Instant::now());
    bed.mute(&[node])?;
    for pid in processes {
        // A script may have ended meanwhile.
        let _ = kill(Pid::from_raw(pid.cast_signed()), Signal::SIGSTOP);
    }
    Ok(fault)
}

/// How long it took until the addresses asked answered, and until all were served.
struct Served {
    asked: Duration,
    all: Duration,
}

/// Waits until hosts other than `lost` serve all addresses. Kernels are read once those asked answer: reading
/// thousands of addresses takes processor time.
fn served(bed: &Testbed, client: &Client, since: Instant, lost: Option<usize>) -> Result<Served, Error> {
    let fine = |who: Option<usize>| who.is_some() && who != lost;
    let asked = client.wait(since, SERVE, |all| all.iter().all(|(_, who)| fine(*who)));
    let mut all = asked.as_ref().copied().unwrap_or(SERVE);
    loop {
        let mut there = BTreeSet::new();
        for node in (0..bed.len()).filter(|node| Some(*node) != lost) {
            there.extend(bed.reachable_on(node)?);
        }
        match asked {
            Ok(asked) if there.len() == bed.addresses().len() => return Ok(Served { asked, all }),
            Ok(_) if since.elapsed() < SERVE => {
                thread::sleep(READ);
                all = since.elapsed();
            }
            Ok(_) | Err(_) => {
                let now = client.all();
                return Err(Error::new(format!(
                    "not all addresses are served after {} s: {} of {} asked answer, and hosts have {} of {}",
                    SERVE.as_secs(),
                    now.iter().filter(|(_, who)| fine(*who)).count(),
                    now.len(),
                    there.len(),
                    bed.addresses().len()
                )));
            }
        }
    }
}

/// Processor time of all processes of all hosts that have power.
fn processor(bed: &Testbed) -> Result<Duration, Error> {
    (0..bed.len()).map(|node| bed.usage(node).map(|usage| usage.processor)).sum()
}

/// What this process takes while it waits for addresses to be served.
#[derive(Default)]
struct OwnShare {
    processor: Duration,
    time: Duration,
}

impl OwnShare {
    fn during<T>(&mut self, wait: impl FnOnce() -> T) -> T {
        let (processor, time) = (ProcessTime::now(), Instant::now());
        let waited = wait();
        self.processor += processor.elapsed();
        self.time += time.elapsed();
        waited
    }

    fn per_cent(&self) -> f64 {
        self.processor.as_secs_f64() / self.time.as_secs_f64().max(f64::MIN_POSITIVE) * 100.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_draws_a_hundred_addresses() {
        let addresses = Options { public: 1_000, ..Options::new(3, &Program::Ctdbd) }.addresses();
        let first = drawn(&addresses, 1);
        assert_eq!((first.len(), &first), (ASKED, &drawn(&addresses, 1)));
        assert_ne!(first, drawn(&addresses, 2));
        assert_eq!(drawn(&addresses[..10], 1), addresses[..10]);
    }
}
