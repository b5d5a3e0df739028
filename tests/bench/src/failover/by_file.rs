//! Clusters by a file under the same few faults: `--published` beside keepalived, `--rehearsed` beside the simulator.

use std::net::Ipv4Addr;
use std::thread;
use std::time::{Duration, Instant};

use standin_testbed::{Client, Error, Network, Options, Program, Published, Testbed};

use super::situations::{ASK_EVERY, HURRY, phase};
use super::tables::{seconds, spread};
use super::{Args, staggered};

/// How long a cluster may take to serve all, and is left alone before a fault.
const SERVE: Duration = Duration::from_secs(30);
const SETTLE: Duration = Duration::from_secs(6);

/// What happens to the host that serves the first address.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Fault {
    Cable,
    Split,
    Restarts,
    Power,
}

impl Fault {
    /// As `standin rehearse` calls it.
    const fn words(self) -> &'static str {
        match self {
            Self::Cable => "a cable to the clients is pulled",
            Self::Split => "the nodes' network splits",
            Self::Restarts => "all daemons are restarted in turn",
            Self::Power => "a host loses power",
        }
    }
}

/// Starts a cluster, and measures the worst outage of each fault. A host without power stays so.
fn outages<const N: usize>(
    bed: &mut Testbed,
    addresses: &[Ipv4Addr],
    faults: [Fault; N],
) -> Result<[f64; N], Error> {
    let client = Client::precise(bed, addresses, ASK_EVERY)?;
    let served_without = |lost| {
        client.wait(Instant::now(), SERVE, |all| all.iter().all(|(_, who)| who.is_some() && *who != lost))
    };
    bed.start_all()?;
    let mut outages = [f64::INFINITY; N];
    if served_without(None).is_err() {
        return Ok(outages);
    }
    for (fault, outage) in faults.into_iter().zip(&mut outages) {
        served_without(None)?;
        thread::sleep(SETTLE + phase() / 5);
        served_without(None)?;
        client.hurry(HURRY);
        let (node, begun) = (client.answers(addresses[0]).unwrap_or(0), Instant::now());
        match fault {
            Fault::Cable => bed.cable(node, Network::Public, false)?,
            Fault::Split => bed.partition(Network::Private, &[&[], &[node]])?,
            Fault::Power => bed.power_off(node)?,
            Fault::Restarts => {
                for node in 0..bed.len() {
                    client.hurry(HURRY);
                    bed.stop(node)?;
                    bed.start(node)?;
                    thread::sleep(SETTLE);
                }
            }
        }
        let served = served_without((fault != Fault::Restarts).then_some(node));
        *outage =
            served.map_or(f64::INFINITY, |_| client.downtime(addresses, begun, Instant::now()).as_secs_f64());
        match fault {
            Fault::Cable => bed.cable(node, Network::Public, true)?,
            Fault::Split => bed.heal(Network::Private)?,
            Fault::Restarts | Fault::Power => {}
        }
    }
    Ok(outages)
}

/// A row for each published configuration: keepalived with it, and `standind` with what is imported from it.
pub(super) fn published(args: &Args, standind: &Program) -> Result<String, Error> {
    const FAULTS: [Fault; 3] = [Fault::Restarts, Fault::Cable, Fault::Power];
    let programs = [&Program::Keepalived { advert_ms: 1_000 }, standind];
    let measured = staggered(2 * Published::ALL.len(), |place| {
        let (published, program) = (Published::ALL[place / 2], programs[place % 2]);
        let bed = published.up(&format!("{}-{place}", args.name), program);
        bed.and_then(|mut bed| outages(&mut bed, &published.addresses(), FAULTS))
            .map_err(|why| Error::new(format!("{}, {}: {why}", published.name, program.name())))
    })?;
    let titles = FAULTS.map(Fault::words).join(" | ");
    let mut text = format!(
        "\nworst outage in seconds: keepalived; standind\n\n| configuration | {titles} |\n|---|---|---|---|\n"
    );
    for (published, [theirs, ours]) in Published::ALL.iter().zip(measured.as_chunks().0) {
        let cells = theirs
            .iter()
            .zip(ours)
            .map(|(theirs, ours)| format!(" {}; {} |", seconds(*theirs), seconds(*ours)));
        text += &format!("| {} |{}\n", published.name, cells.collect::<String>());
    }
    Ok(text)
}

/// What `standin rehearse` says of a file, beside what real hosts do with it.
pub(super) fn rehearsed(args: &Args, options: &Options) -> Result<String, Error> {
    const FAULTS: [Fault; 4] = [Fault::Restarts, Fault::Cable, Fault::Split, Fault::Power];
    let up = |run: usize| {
        let mut bed = Testbed::up(&format!("{}-{run}", args.name), options)?;
        bed.go_by(&bed.cluster_file("")).map(|()| bed)
    };
    let real = staggered(args.runs, |run| outages(&mut up(run)?, &options.addresses(), FAULTS))?;
    let bed = up(0)?;
    let said =
        bed.standin()?.args(["rehearse", "--json"]).arg(bed.folder(0).join("etc/standin.toml")).output();
    let said = said.map_err(|why| Error::new(format!("standin: {why}")))?;
    let answer: serde_json::Value = serde_json::from_slice(&said.stdout)
        .map_err(|_| Error::new(String::from_utf8_lossy(&said.stderr)))?;
    let mut text =
        "\n| what happens | rehearsed, worst | real: least, median, worst |\n|---|---|---|\n".to_owned();
    for (at, fault) in FAULTS.map(Fault::words).into_iter().enumerate() {
        let row = answer["faults"].as_array().into_iter().flatten().find(|row| row["fault"] == fault);
        let rehearsed = row.and_then(|row| row["out"]["us"].as_f64()).map_or(f64::INFINITY, |us| us / 1e6);
        let real = spread(&real.iter().map(|run| run[at]).collect::<Vec<_>>());
        text += &format!("| {fault} | {} | {} |\n", seconds(rehearsed), real.map(seconds).join(", "));
    }
    Ok(text)
}
