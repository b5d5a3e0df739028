//! Needless moves and split brain on a busy machine with packet loss. No host fails, so every move is needless.

use std::collections::BTreeSet;
use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{Observer, Sighting};

use super::cluster::Cluster;
use super::{Args, INTERVAL, for_each, load_average};
use crate::busy::Busy;
use crate::failure::Failure;

const MINUTE: Duration = Duration::from_secs(60);
const SETTLE: Duration = Duration::from_secs(5);

/// What an observer of one address has seen.
#[derive(Debug, Default, PartialEq, Eq)]
struct Totals {
    /// How often a host began to answer that was not among the last to answer.
    moves: usize,
    split_brain: Duration,
    /// How often no host answered, and for how long in all.
    gaps: usize,
    downtime: Duration,
}

/// Prints the totals after each minute.
pub(super) fn run(clusters: &[Cluster], args: &Args, minutes: u16) -> Result<(), Failure> {
    sleep(SETTLE);
    for_each(clusters, |_, cluster| cluster.bed.lose(args.loss))?;
    let observers = for_each(clusters, |_, cluster| Observer::precise(&cluster.bed, INTERVAL))?;
    let (_busy, load) = match &args.load {
        Some(command) => (Busy::running(1, command)?, format!("`{command}`")),
        None => (Busy::start(args.busy)?, format!("{} busy processes", args.busy)),
    };
    let (start, mut load_sum) = (Instant::now(), 0.0);
    for minute in 1..=minutes {
        sleep((MINUTE * minute.into()).saturating_sub(start.elapsed()));
        load_sum += load_average();
        println!(
            "\nAfter {minute} min with {load} and {} % loss; mean load average {:.1}\n\n\
             | program | needless moves | split brain, s | gaps | downtime, s |\n|---|---|---|---|---|",
            args.loss,
            load_sum / f64::from(minute)
        );
        for (cluster, observer) in clusters.iter().zip(&observers) {
            let Totals { moves, split_brain, gaps, downtime } = totals(&observer.sightings(), Instant::now());
            let [split_brain, downtime] = [split_brain, downtime].map(|time| time.as_secs_f64());
            println!("| {} | {moves} | {split_brain:.3} | {gaps} | {downtime:.3} |", cluster.title);
        }
    }
    Ok(())
}

fn totals(sightings: &[Sighting], end: Instant) -> Totals {
    let (mut totals, mut holders) = (Totals::default(), None::<&BTreeSet<usize>>);
    for (place, Sighting { at, nodes, .. }) in sightings.iter().enumerate() {
        let length = sightings.get(place + 1).map_or(end, |next| next.at).saturating_duration_since(*at);
        if nodes.is_empty() {
            totals.gaps += 1;
            totals.downtime += length;
            continue;
        }
        totals.moves += holders.replace(nodes).map_or(0, |before| nodes.difference(before).count());
        if nodes.len() > 1 {
            totals.split_brain += length;
        }
    }
    totals
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_gap_is_no_move_but_a_second_holder_is() {
        let (start, second) = (Instant::now(), Duration::from_secs(1));
        let holders: [&[usize]; 7] = [&[0], &[], &[0], &[0, 1], &[0], &[], &[2]];
        let sighting = |(at, nodes): (u32, &[usize])| Sighting {
            address: [10, 0, 0, 1].into(),
            at: start + second * at,
            nodes: nodes.iter().copied().collect(),
        };
        let sightings: Vec<Sighting> = (0..).zip(holders).map(sighting).collect();
        let expected = Totals { moves: 2, split_brain: second, gaps: 2, downtime: second * 2 };
        assert_eq!(totals(&sightings, start + second * 9), expected);
    }
}
