//! A configuration on the operator's machine, which a node examines without storing it.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::config::ClusterFile;
use crate::config::file::reader::parse_sources;
use crate::config::sources::{self, Sources};
use crate::os::launcher::Files;

/// A main file and its `standin.d`. Only the node parses them, since their meaning depends on its release and its host.
#[derive(Serialize, Deserialize)]
pub(crate) struct Draft {
    /// The files under the operator's names for them, or why they cannot be read.
    files: Result<Files, String>,
    /// A warning for each file in `standin.d` that is not read.
    pub(crate) ignored: Vec<String>,
}

impl Draft {
    pub(super) fn read(main: &Path) -> Self {
        Self {
            files: Sources::read(main).map(|sources| sources.to_files()).map_err(String::from),
            ignored: sources::ignored_file_warnings(main),
        }
    }

    pub(crate) fn sources(&self) -> Result<Sources, String> {
        Sources::from_files(self.files.clone()?)
    }

    /// What [`crate::config::read_with_sources`] returns for a file on this host.
    pub(crate) fn parse(&self) -> Result<(ClusterFile, Sources), String> {
        let sources = self.sources()?;
        Ok((parse_sources(&sources)?, sources))
    }
}
