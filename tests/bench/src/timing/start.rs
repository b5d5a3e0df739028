//! How long a cluster takes to serve all its addresses when all hosts start together.

use std::time::{Duration, Instant};

use standin_testbed::{Client, Error};

use super::cluster::Cluster;
use super::load_average;
use crate::failover::side_by_side;

const TIMEOUT: Duration = Duration::from_secs(120);

/// Starts the clusters one after the other, and prints their times.
pub(super) fn run(clusters: &[Cluster]) -> Result<(), Error> {
    println!(
        "\n| program | hosts | addresses | start until all answer, s | load average before |\n|---|---|---|---|---|"
    );
    for Cluster { title, bed } in clusters {
        let client = Client::precise(bed, bed.addresses(), Duration::from_millis(50))?;
        let (load, start) = (load_average(), Instant::now());
        side_by_side(bed.len(), Duration::ZERO, |host| bed.start(host))
            .into_iter()
            .collect::<Result<(), _>>()?;
        client.wait(start, TIMEOUT, |all| all.iter().all(|(_, host)| host.is_some()))?;
        let time = start.elapsed().as_secs_f64();
        println!("| {title} | {} | {} | {time:.2} | {load:.1} |", bed.len(), bed.addresses().len());
    }
    Ok(())
}
