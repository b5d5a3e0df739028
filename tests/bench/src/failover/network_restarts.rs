//! `--network-restarts`: what a restart of one host's network costs clients, beside ctdbd.

use std::thread::sleep;
use std::time::{Duration, Instant};

use standin_testbed::{Client, Error, Network, Options, Program, Testbed};

use super::situations::{FORM, HEALED, Situation, settled, worst_outage};
use super::tables::seconds;
use super::{Args, staggered};

/// In words; how often addresses are flushed; for how many seconds the link is down after the last time.
const RESTARTS: [(&str, u32, u64); 5] = [
    ("flushed", 1, 0),
    ("flushed twice", 2, 0),
    ("down for a second", 1, 1),
    ("flushed twice, then down for a second", 3, 1),
    ("down for a minute", 1, 60),
];

/// A row for each kind of restart.
pub(super) fn table(args: &Args, options: &Options) -> Result<String, Error> {
    let stock = Options { programs: vec![Program::Ctdbd; options.programs.len()], ..options.clone() };
    let columns = staggered(4, |column| {
        let mut bed = Testbed::up(&format!("{}-{column}", args.name), [&stock, options][column % 2])?;
        bed.set_arguments(&args.shape.arguments())?;
        outages(&bed, [Network::Public, Network::Private][column / 2])
    })?;
    let mut text = "\n| a follower's network | public: ctdbd | standind | private: ctdbd | standind |\n|---|---|---|---|---|\n".to_owned();
    for (row, (words, ..)) in RESTARTS.iter().enumerate() {
        let cells: Vec<_> = columns.iter().map(|column| seconds(column[row])).collect();
        text += &format!("| {words} | {} |\n", cells.join(" | "));
    }
    Ok(text)
}

/// The worst outage of any address in each kind of restart, the way back included.
fn outages(bed: &Testbed, network: Network) -> Result<Vec<f64>, Error> {
    let client = Client::start(bed)?;
    let well = || {
        bed.wait_healthy(bed.len(), FORM)?;
        client.wait(Instant::now(), FORM, |all| {
            (0..bed.len()).all(|node| all.iter().any(|(_, who)| *who == Some(node)))
        })?;
        client.wait(Instant::now(), FORM, |all| all.iter().all(|(_, who)| who.is_some()))
    };
    bed.start_all()?;
    well()?;
    let restart = |(_, flushes, down): (&str, u32, u64)| {
        let (node, begun) = (settled(bed, Situation::Restart)?, Instant::now());
        for _ in u32::from(down > 0)..flushes {
            bed.flush(node, network)?;
            sleep(Duration::from_millis(300));
        }
        if down > 0 {
            bed.restart_network_for(node, network, Duration::from_secs(down))?;
        }
        sleep(if down > 1 { HEALED } else { Duration::from_secs(5) });
        well()?;
        Ok(worst_outage(&client, bed.addresses(), begun, Instant::now()))
    };
    RESTARTS.into_iter().map(restart).collect()
}
