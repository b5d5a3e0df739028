//! Waiting until the cluster has done what it was told.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::client::Client;
use super::cluster::Cluster;
use super::failure::Outcome;

/// The cluster as soon as this is so, or as it is when the time is over.
pub(crate) fn until(client: &mut Client, limit: Duration, is: impl Fn(&Cluster) -> bool) -> Outcome<Cluster> {
    let begin = Instant::now();
    loop {
        let now = Cluster::read(client)?;
        if is(&now) || begin.elapsed() >= limit {
            return Ok(now);
        }
        sleep(Duration::from_millis(100));
    }
}
