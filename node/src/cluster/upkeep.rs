//! Has other threads check periodically that the daemon's files and address options are as it has left them.
//!
//! Routes, sockets and the packet fence are checked by the threads that own them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, Weak};

use standin_core::cluster::Cluster;
use standin_core::host::Placed;
use standin_core::time::{Duration, Instant};
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use crate::clock::Clock;
use crate::net::Net;
use crate::os::daemon::PidFile;
use crate::os::mutex::lock;
use crate::os::run_files;

const INTERVAL: Duration = Duration::from_secs(2);

/// Restores the files in the run directory, for as long as the pid file is held.
pub(super) async fn keep_files(pid_file: Weak<Mutex<PidFile>>) {
    loop {
        sleep(std::time::Duration::from_micros(INTERVAL.0)).await;
        let Some(pid_file) = pid_file.upgrade() else { return };
        // The pid file comes first: it creates the directory, and shows that no other daemon has taken that over.
        // Using tokio's pool keeps a thread there for `tokio::fs`, which panics if it has none and cannot start one.
        let _ = spawn_blocking(move || lock(&pid_file).restore().map(|()| run_files::restore())).await;
    }
}

/// Schedules the checks of the held addresses.
#[derive(Default)]
pub(super) struct AddressUpkeep {
    due: Option<Instant>,
    /// The [`Cluster::held_revision`] of `held`.
    revision: Option<u64>,
    held: Arc<[Placed]>,
}

impl AddressUpkeep {
    pub(super) fn poll(&mut self, cluster: &Cluster, net: &Net, clock: Clock) {
        let (now, revision) = (clock.now(), cluster.held_revision());
        let Some(end) = cluster.lease_end().filter(|_| self.due <= Some(now)) else { return };
        self.due = Some(now + INTERVAL);
        if self.revision.replace(revision) != Some(revision) {
            // The machine itself changes a prefix length after a reload.
            let wanted: BTreeSet<_> =
                cluster.config().addresses.iter().map(|one| (one.address, one.prefix)).collect();
            self.held =
                cluster.held_places().filter(|at| wanted.contains(&(at.address, at.prefix))).collect();
        }
        if !self.held.is_empty() {
            net.restore_options(Arc::clone(&self.held), move || clock.now() < end);
        }
    }
}
