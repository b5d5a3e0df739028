//! Warns of a pair whose beacons do not pass.

use standin_cluster::Cluster;
use standin_core::time::{Duration, Instant};

use crate::config::ClusterFile;
use crate::os::instance;
use crate::report::protection::{lacks_beacons, never_passed};

/// The time between two checks. A pair gets a warning if it is unprotected in both.
const INTERVAL: Duration = Duration::from_secs(10);

/// Logs one warning each time that protection has been missing for a while.
#[derive(Debug, Default)]
pub(super) struct ProtectionWatch {
    due: Option<Instant>,
    /// How many checks in a row have found the pair unprotected.
    failures: u32,
    /// The last check has found that beacons have never passed.
    has_never_passed: bool,
}

impl ProtectionWatch {
    pub(super) fn poll(&mut self, cluster: &Cluster, file: &ClusterFile, now: Instant) {
        if file.nodes.len() != 2 || self.due > Some(now) {
            return;
        }
        self.due = Some(now + INTERVAL);
        let status = cluster.status(now);

        let problem = never_passed(&status);
        if let Some(problem) = problem
            && !self.has_never_passed
        {
            tracing::warn!("{}", problem.describe(instance::operator()));
        }
        self.has_never_passed = problem.is_some();

        let permits_split = lacks_beacons(&status) && problem.is_none();
        self.failures = if permits_split { self.failures.saturating_add(1) } else { 0 };
        if self.failures == 2 {
            file.pair_warning().iter().for_each(|warning| tracing::warn!("{warning}"));
        }
    }
}
