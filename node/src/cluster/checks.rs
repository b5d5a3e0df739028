//! `checks.json`: the state of this node's health checks, for other programs.

use std::path::Path;

use standin_core::cluster::{CheckStatus, Cluster};

use super::RUN;
use crate::runtime::jobs::files::write_json;

pub use crate::compat::cluster_file::checks::*;

/// The file's name in [`RUN`].
pub const STATES: &str = "checks.json";

/// Keeps the file up to date.
#[derive(Debug, Default)]
pub(super) struct ChecksFile {
    written: Option<Vec<CheckStatus>>,
}

impl ChecksFile {
    pub(super) fn follow(&mut self, cluster: &Cluster) {
        if !self.written.as_ref().is_some_and(|written| written.iter().eq(cluster.checks())) {
            write_json(
                &Path::new(RUN).join(STATES),
                self.written.insert(cluster.checks().cloned().collect()),
            );
        }
    }
}
