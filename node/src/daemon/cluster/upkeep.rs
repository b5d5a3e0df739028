//! Has other threads check periodically that the daemon's files and address options are as it has left them.
//!
//! Routes, sockets and the packet fence are checked by the threads that own them.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, Weak};

use standin_cluster::Cluster;
use standin_core::host::Placed;
use standin_core::time::{Duration, Instant};

use super::active::Active;
use crate::clock::Clock;
use crate::net::Net;
use crate::os::daemon::PidFile;
use crate::os::mutex::lock;
use crate::os::{instance, run_files};
use crate::runtime::file_checks;

const INTERVAL: Duration = Duration::from_secs(2);

/// Restores the files in the run directory, for as long as the pid file is held. Within a runtime.
pub(super) fn keep_files(pid_file: Weak<Mutex<PidFile>>) {
    let repeated = file_checks::repeat(instance::run_directory(), move || {
        // The pid file comes first: it creates the directory, and shows that no other daemon has taken that over.
        let restored = pid_file.upgrade().map(|file| lock(&file).restore());
        if matches!(restored, Some(Ok(()))) {
            run_files::restore();
        }
        restored.is_some()
    });
    if let Err(error) = repeated.and_then(|()| file_checks::keep_blocking_thread()) {
        tracing::warn!(%error, "files in the run directory will not be restored");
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
    /// The host has got an address of its own, which may have become a secondary one.
    pub(super) const fn hasten(&mut self) {
        self.due = None;
    }

    pub(super) fn poll(&mut self, cluster: &Cluster, active: &Active, net: &Net, clock: Clock) {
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
            net.restore_options(Arc::clone(&self.held), Arc::clone(&active.floating), move || {
                clock.now() < end
            });
        }
    }
}
