//! CPU use and memory at rest, and downtime when the holder loses its power, its daemon or its cable.

use std::hash::{BuildHasher as _, RandomState};
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{Client, Error, Network, Observer, Program};

use super::cluster::Cluster;
use super::{Args, INTERVAL, Measure, for_each, load_average};
use crate::failover::spread;

/// Time for a host that has started to become a full member.
const SETTLE: Duration = Duration::from_secs(2);
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(40);
/// How long the client and the observer go on after a failover.
const AFTERWARDS: Duration = Duration::from_millis(100);
/// How long the client asks every millisecond after a fault.
const HURRY: Duration = Duration::from_millis(500);

/// What one fault did.
#[derive(Clone, Copy)]
struct Run {
    holder: usize,
    hit_leader: bool,
    downtime: f64,
    split_brain: bool,
}

/// Measures and prints a table for each figure. `other` is only measured at rest.
pub(super) fn run(mut clusters: Vec<Cluster>, other: Option<Cluster>, args: &Args) -> Result<(), Error> {
    if args.measure.contains(&Measure::Rest) {
        let count = clusters.len();
        clusters.extend(other.map(|other| Cluster { title: "the other standind, `normal`".into(), ..other }));
        at_rest(&clusters, Duration::from_secs(args.seconds.into()))?;
        clusters.truncate(count);
    }
    for (fault, title) in [
        (Measure::Power, "the holder loses power"),
        (Measure::Killed, "its daemon is killed"),
        (Measure::Cable, "its cable to the clients is pulled"),
    ] {
        if !args.measure.contains(&fault) {
            continue;
        }
        let mut runs = vec![Vec::new(); clusters.len()];
        let measured = (0..args.runs).try_for_each(|run| {
            let round = round(&mut clusters, fault, run % 2 == 0)?;
            runs.iter_mut().zip(round).for_each(|(all, one)| all.push(one));
            Ok(())
        });
        println!(
            "\nDowntime in seconds when {title}; load average {:.1}\n\n\
             | program | runs | median | worst | median, leader | median, follower | runs with split brain |\n\
             |---|---|---|---|---|---|---|",
            load_average()
        );
        clusters
            .iter()
            .zip(&runs)
            .for_each(|(cluster, runs)| println!("| {} | {} |", cluster.title, cells(runs)));
        measured?;
    }
    Ok(())
}

fn at_rest(clusters: &[Cluster], length: Duration) -> Result<(), Error> {
    sleep(SETTLE * 3);
    let shares = for_each(clusters, |_, Cluster { bed, .. }| {
        let used =
            || (0..bed.len()).map(|host| Ok(bed.usage(host)?.processor)).sum::<Result<Duration, Error>>();
        let (before, start) = (used()?, Instant::now());
        sleep(length);
        Ok(100.0 * used()?.saturating_sub(before).div_duration_f64(start.elapsed()) / bed.len() as f64)
    })?;
    println!(
        "\nAt rest; load average {:.1}\n\n| program | CPU per host, % of a core | memory of the first host, MB |\n|---|---|---|",
        load_average()
    );
    for (Cluster { title, bed }, share) in clusters.iter().zip(shares) {
        println!("| {title} | {share:.3} | {:.1} |", bed.memory_bytes(0)? as f64 / 1e6);
    }
    Ok(())
}

/// One fault in every cluster. Hosts are removed and started only when all have failed over: that takes a lock in the
/// kernel which adding an address needs too.
fn round(clusters: &mut [Cluster], fault: Measure, hit_leader: bool) -> Result<Vec<Run>, Error> {
    for_each(clusters, |_, cluster| cluster.place(hit_leader))?;
    sleep(SETTLE / 2);
    let runs = for_each(clusters, |_, cluster| fail(cluster, fault, hit_leader))?;
    if fault == Measure::Power {
        for (Cluster { bed, .. }, &Run { holder, .. }) in clusters.iter_mut().zip(&runs) {
            bed.power_off(holder)?;
            bed.mute(&[])?;
            bed.power_on(holder)?;
        }
    }
    for_each(clusters, |place, Cluster { bed, .. }| {
        let holder = runs[place].holder;
        if fault == Measure::Cable { bed.cable(holder, Network::Public, true) } else { bed.start(holder) }
    })?;
    sleep(SETTLE);
    Ok(runs)
}

fn fail(cluster: &Cluster, fault: Measure, hit_leader: bool) -> Result<Run, Error> {
    let (bed, address) = (&cluster.bed, cluster.address());
    let (client, observer) = (Client::precise(bed, &[address], INTERVAL)?, Observer::precise(bed, INTERVAL)?);
    client.wait(Instant::now(), FAILOVER_TIMEOUT, |all| all[0].1.is_some())?;
    // At any moment between two heartbeats.
    sleep(Duration::from_micros(RandomState::new().hash_one(address) % 1_000_000));
    let holder = client.answers(address).ok_or_else(|| Error::new("the address is down before the fault"))?;
    client.hurry(HURRY);
    let start = Instant::now();
    match fault {
        Measure::Power => bed.mute(&[holder])?,
        Measure::Killed => bed.kill(holder)?,
        Measure::Cable => bed.cable(holder, Network::Public, false)?,
        Measure::Start | Measure::Rest => unreachable!("not a fault"),
    }
    client.wait(start, FAILOVER_TIMEOUT, |all| all[0].1.is_some_and(|host| host != holder))?;
    sleep(AFTERWARDS);
    Ok(Run {
        holder,
        hit_leader: hit_leader || matches!(bed.program(0), Program::Keepalived { .. }),
        downtime: client.downtime(&[address], start, Instant::now()).as_secs_f64(),
        split_brain: !observer.ever_twice().is_empty(),
    })
}

fn cells(runs: &[Run]) -> String {
    const MEDIAN: usize = 1;
    const WORST: usize = 2;
    let figure = |which: usize, hit_leader: Option<bool>| {
        let chosen = runs.iter().filter(|run| hit_leader.is_none_or(|wanted| run.hit_leader == wanted));
        let times: Vec<f64> = chosen.map(|run| run.downtime).collect();
        if times.is_empty() { "-".to_owned() } else { format!("{:.3}", spread(&times)[which]) }
    };
    let figures =
        [figure(MEDIAN, None), figure(WORST, None), figure(MEDIAN, Some(true)), figure(MEDIAN, Some(false))];
    format!(
        "{} | {} | {}",
        runs.len(),
        figures.join(" | "),
        runs.iter().filter(|run| run.split_brain).count()
    )
}
