//! `reload.json` and `in-force.toml`: the result of the last reload and the active file, for other programs.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

pub use super::sources::IN_FORCE;
use super::sources::Sources;
use super::{ClusterFile, RUN};
use crate::os::worker::RUN_FILES;
use crate::runtime::jobs::files::{read_json, write_json};

const NAME: &str = "reload.json";

/// The file below [`RUN`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastReload {
    /// The file that the daemon goes by.
    pub file: PathBuf,
    /// How often the daemon has read its file again.
    pub count: u64,
    /// Why it goes on as before, a line each; none if it goes by the file.
    pub wrong: Vec<String>,
    /// What counts from the next start, a line each.
    pub needs_restart: Vec<String>,
    /// A number for what each section of the file in force says: other hosts compare theirs.
    #[serde(default)]
    pub sections: BTreeMap<String, String>,
    /// `fence`, as the file had it at the start.
    fence: Option<String>,
    /// `port`, as the file had it at the start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
}

impl LastReload {
    /// Of a daemon that starts with this file.
    pub(super) fn none(file: &Path, cluster: &ClusterFile) -> Self {
        Self { file: file.into(), fence: fence(cluster), port: cluster.port, ..Self::default() }
    }

    /// The daemon uses a file with this content from now on.
    pub(super) fn activated(
        &mut self,
        cluster: &ClusterFile,
        sources: Arc<Sources>,
        sections: BTreeMap<String, String>,
    ) {
        RUN_FILES.submit(IN_FORCE, move || {
            if let Err(error) = sources.write_copy(Path::new(RUN)) {
                tracing::debug!("{RUN}/{IN_FORCE} cannot be written: {error}");
            }
        });
        (self.wrong, self.needs_restart, self.sections) = (Vec::new(), self.needs_restart(cluster), sections);
        self.write();
    }

    /// What the daemon on this host says.
    ///
    /// # Errors
    /// If none by such a file has run since the host started.
    pub fn read() -> io::Result<Self> {
        read_json(&Path::new(RUN).join(NAME))
    }

    pub(super) fn write(&self) {
        let copy = self.clone();
        RUN_FILES.submit(NAME, move || write_json(&Path::new(RUN).join(NAME), &copy));
    }

    /// What of this file would count from the next start only, a line each.
    #[must_use]
    pub fn needs_restart(&self, cluster: &ClusterFile) -> Vec<String> {
        let changes = [
            (fence(cluster) != self.fence, "changing `fence` requires a restart"),
            (cluster.port != self.port, "changing `port` requires a restart of all nodes"),
        ];
        changes.into_iter().filter(|(differs, _)| *differs).map(|(_, change)| change.to_owned()).collect()
    }
}

fn fence(cluster: &ClusterFile) -> Option<String> {
    cluster.fence.map(|fence| fence.name().to_owned())
}
