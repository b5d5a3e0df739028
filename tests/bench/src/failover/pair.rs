//! `--pair`: two hosts with one address beside keepalived and Pacemaker, and a dead switch port in a pair with a witness.

use std::io::Write as _;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{
    Client, Cluster, Connection, Error, Network, Observer, Options, Program, Testbed, has_keepalived,
};

use super::situations::{CUT, FORM, Figure, Situation, phase, worst_outage};
use super::tables::{seconds, with_range};
use super::{Args, pacemaker, staggered};

const ASK_EVERY: Duration = Duration::from_millis(5);
const SETTLE: Duration = Duration::from_secs(5);
const CONNECTIONS: usize = 10;

/// Measures all clusters at once.
pub(super) fn table(args: &Args, standind: &Program) -> Result<String, Error> {
    has_keepalived()?;
    let rows = [
        ("Standin", standind, Some("")),
        ("Standin, tuned", standind, Some("timing = \"fast\"")),
        ("keepalived", &Program::Keepalived { advert_ms: 1_000 }, None),
        ("keepalived, tuned", &Program::Keepalived { advert_ms: 100 }, None),
    ];
    let pacemakers = pacemaker::configurations();
    let lines = staggered(rows.len() + pacemakers.len() + 1, |place| {
        let name = format!("{}-{place}", args.name);
        let Some((title, program, options)) = rows.get(place) else {
            if let Some((title, fencing)) = pacemakers.get(place - rows.len()) {
                return Ok(format!(
                    "| {title} | {} | not measured |\n",
                    pacemaker_cells(&name, *fencing, args.runs)?
                ));
            }
            let witness = format!("witnesses = {:?}", Network::Private.address(2));
            let downtime = dead_port(&mut start(&name, 3, standind, Some(&witness))?, args.runs)?;
            return Ok(format!(
                "\nStandin with a witness, the holder's switch port is dead: downtime {downtime}\n"
            ));
        };
        let mut pair = start(&name, 2, program, *options)?;
        Ok(format!("| {title} | {} | {} |\n", power_loss(&mut pair, args.runs)?, cut_heartbeats(&pair)?))
    })?;
    Ok(format!(
        "\nseconds, median (least to most) of {} runs; heartbeats are cut once, for {} s\n\n\
         | program | power loss: downtime | cut: split brain | cut: downtime | cut: connections reset |\n\
         |---|--:|--:|--:|--:|\n{}",
        args.runs,
        CUT.as_secs(),
        lines.concat()
    ))
}

fn pacemaker_cells(name: &str, fencing: bool, runs: usize) -> Result<String, Error> {
    // Its start keeps two cores busy, which would lengthen the other programs' failovers.
    sleep(SETTLE * 2 * runs as u32);
    let mut rows = Vec::new();
    pacemaker::measure(
        std::iter::repeat_n(Situation::Power, runs).chain([Situation::Part]),
        name,
        2,
        fencing,
        &mut rows,
    )?;
    let cells = [
        (Situation::Power, Figure::Outage),
        (Situation::Part, Figure::Twice),
        (Situation::Part, Figure::Outage),
    ];
    let cell = |key| match rows.iter().find(|row| (row.0, row.1) == key).map(|row| &row.2[..]) {
        None => "not measured".into(),
        Some([one]) => seconds(*one),
        Some(all) => with_range(all),
    };
    Ok(cells.map(cell).join(" | "))
}

fn start(name: &str, hosts: usize, program: &Program, options: Option<&str>) -> Result<Cluster, Error> {
    let shape = Options { public: 1, ..Options::new(hosts, program) };
    let bed =
        if options.is_some() { Testbed::without_ctdb(name, &shape)? } else { Testbed::up(name, &shape)? };
    if let Some(options) = options {
        bed.write_files(&bed.cluster_file(options))?;
    }
    bed.start_all()?;
    let client = Client::precise(&bed, bed.addresses(), ASK_EVERY)?;
    Ok(Cluster { observer: Observer::allowing_split_brain(&bed)?, client, bed })
}

/// Waits until a host serves that is not `lost`.
fn wait_for_holder(cluster: &Cluster, lost: Option<usize>) -> Result<usize, Error> {
    let mut holder = None;
    cluster.client.wait(Instant::now(), FORM, |all| {
        holder = all[0].1;
        holder.is_some() && holder != lost
    })?;
    Ok(holder.unwrap_or_default())
}

fn power_loss(cluster: &mut Cluster, runs: usize) -> Result<String, Error> {
    downtime(cluster, runs, Testbed::power_off, |bed, host| bed.power_on(host).and_then(|()| bed.start(host)))
}

fn dead_port(cluster: &mut Cluster, runs: usize) -> Result<String, Error> {
    downtime(
        cluster,
        runs,
        |bed, host| bed.partition(Network::Public, &[&[], &[host]]),
        |bed, _| bed.heal(Network::Public),
    )
}

fn downtime(cluster: &mut Cluster, runs: usize, fault: Step, repair: Step) -> Result<String, Error> {
    let mut all = Vec::new();
    for _ in 0..runs {
        sleep(SETTLE + phase() / 5);
        let (holder, start) = (wait_for_holder(cluster, None)?, Instant::now());
        fault(&mut cluster.bed, holder)?;
        wait_for_holder(cluster, Some(holder))?;
        all.push(worst_outage(&cluster.client, cluster.bed.addresses(), start, Instant::now()));
        repair(&mut cluster.bed, holder)?;
    }
    Ok(with_range(&all))
}

/// The cells for split brain, downtime and reset connections, until the heartbeats would return.
fn cut_heartbeats(cluster: &Cluster) -> Result<String, Error> {
    sleep(SETTLE);
    let (bed, holder, address) = (&cluster.bed, wait_for_holder(cluster, None)?, cluster.bed.addresses()[0]);
    let mut open =
        (0..CONNECTIONS).map(|_| Connection::open(bed, holder, address)).collect::<Result<Vec<_>, _>>()?;
    let start = Instant::now();
    bed.partition(Network::Private, &[&[], &[holder]])?;
    while start.elapsed() < CUT {
        open.retain_mut(|connection| connection.client.write_all(b"?").is_ok());
        sleep(Duration::from_millis(100));
    }
    let twice = seconds(cluster.observer.twice_for(address, start, Instant::now()).as_secs_f64());
    let downtime = seconds(worst_outage(&cluster.client, &[address], start, Instant::now()));
    Ok(format!("{twice} | {downtime} | {} of {CONNECTIONS}", CONNECTIONS - open.len()))
}

/// A fault of one host, or its repair.
type Step = fn(&mut Testbed, usize) -> Result<(), Error>;
