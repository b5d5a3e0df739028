//! What became of the last reload: the daemon says it in a file, for `standin reload`.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::sections::sections;
use super::{ClusterFile, RUN};
use crate::config::toml_value::text_of;
use crate::runtime::jobs::files::{read_json, read_now, write_json};

const NAME: &str = "reload.json";

/// Below [`RUN`]: a copy of the file in force, for root alone, since commands may hold secrets.
pub const IN_FORCE: &str = "in-force.toml";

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
}

impl LastReload {
    /// Of a daemon that starts with this file.
    pub(super) fn none(file: &Path, cluster: &ClusterFile) -> Self {
        Self { file: file.into(), fence: fence(cluster), ..Self::default() }
    }

    /// The daemon goes by what the file says now.
    pub(super) fn note_sections(&mut self) {
        let bytes = read_now(&self.file).unwrap_or_default();
        let copy = fs::File::options()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(Path::new(RUN).join(IN_FORCE));
        if let Err(error) = copy.and_then(|mut copy| copy.write_all(&bytes)) {
            tracing::debug!("{RUN}/{IN_FORCE} cannot be written: {error}");
        }
        self.sections = text_of(&bytes).map(|text| sections(&text)).unwrap_or_default();
    }

    /// What the daemon on this host says.
    ///
    /// # Errors
    /// If none by such a file has run since the host started.
    pub fn read() -> io::Result<Self> {
        read_json(&Path::new(RUN).join(NAME))
    }

    pub(super) fn write(&self) {
        write_json(&Path::new(RUN).join(NAME), self);
    }

    /// What of this file would count from the next start only, a line each.
    #[must_use]
    pub fn needs_restart(&self, cluster: &ClusterFile) -> Vec<String> {
        let is_other = fence(cluster) != self.fence;
        is_other.then(|| "`fence` counts from the next start".to_owned()).into_iter().collect()
    }
}

fn fence(cluster: &ClusterFile) -> Option<String> {
    cluster.fence.map(|fence| fence.name().to_owned())
}
