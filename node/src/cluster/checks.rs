//! `checks.json`: the state of this node's health checks, for other programs.

use standin_core::cluster::{CheckStatus, Cluster};

use crate::os::instance;
use crate::os::worker::RUN_FILES;
use crate::runtime::private_files::{public_failure, write_both};

pub use crate::compat::cluster_file::checks::*;

/// The file's name in the run directory.
pub const STATES: &str = "checks.json";

/// Keeps the file up to date.
#[derive(Debug, Default)]
pub(super) struct ChecksFile {
    written: Option<Vec<CheckStatus>>,
}

impl ChecksFile {
    pub(super) fn follow(&mut self, cluster: &Cluster) {
        if !self.written.as_ref().is_some_and(|written| written.iter().eq(cluster.checks())) {
            let checks = self.written.insert(cluster.checks().cloned().collect()).clone();
            RUN_FILES.submit(STATES, move || {
                let mut public = checks.clone();
                public.iter_mut().for_each(|check| check.failure = public_failure(&check.failure));
                write_both(&instance::run_directory().join(STATES), &public, &checks);
            });
        }
    }
}
