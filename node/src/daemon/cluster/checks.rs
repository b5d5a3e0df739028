//! `checks.json`: the state of this node's health checks, for other programs.

use standin_cluster::{CheckStatus, Cluster};

use crate::os::instance;
use crate::os::run_files;
use crate::runtime::private_files::{private_path, write_both};

/// The file's name in the run directory.
pub(super) const STATES: &str = "checks.json";

/// Keeps the file up to date.
#[derive(Debug, Default)]
pub(super) struct ChecksFile {
    written: Option<Vec<CheckStatus>>,
}

impl ChecksFile {
    pub(super) fn follow(&mut self, cluster: &Cluster) {
        if !self.written.as_ref().is_some_and(|written| written.iter().eq(cluster.checks())) {
            let checks = self.written.insert(cluster.checks().cloned().collect()).clone();
            let path = instance::run_directory().join(STATES);
            run_files::keep(STATES, vec![private_path(&path), path.clone()], move || {
                let mut public = checks.clone();
                for check in &mut public {
                    check.failure = check.failure.withheld();
                }
                write_both(&path, &public, &checks);
            });
        }
    }
}
