//! `reload.json` and `in-force.toml`: the result of the last reload and the active file, for other programs.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use standin_cluster::{Fence, Renumbering, Status, WITHHELD};

use crate::config::ClusterFile;
pub use crate::config::file::sources::IN_FORCE;
use crate::config::file::sources::Sources;
use crate::config::file::timing::fence_to_config;
use crate::config::restart::FixedOptions;
use crate::os::instance;
use crate::os::run_files;
use crate::runtime::jobs::files::read_json;
use crate::runtime::private_files::{private_path, write_both};

pub(crate) const NAME: &str = "reload.json";

/// The file in the run directory.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LastReload {
    /// The file that the daemon goes by.
    pub file: PathBuf,
    /// How often the daemon has read its file again.
    pub count: u64,
    /// Why it goes on as before, a line each; none if it goes by the file.
    pub wrong: Vec<String>,
    /// The place with which each of those lines begins. Only the daemon knows them.
    #[serde(skip)]
    places: Vec<Option<String>>,
    /// What counts from the next start, a line each.
    pub needs_restart: Vec<String>,
    /// `fence`, as the file had it at the start.
    fence: Option<Fence>,
    /// `port`, as the file had it at the start.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
    /// The size of the recorder's ring, or 0 if the recorder does not run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ring_size: Option<u64>,
    /// The change of this host's node address that waits for a restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) renumbering: Option<Renumbering>,
}

impl LastReload {
    /// Of a daemon that starts with this file.
    pub(crate) fn none(file: &Path, cluster: &ClusterFile) -> Self {
        let fence = cluster.fence.map(fence_to_config);
        let ring_size = Some(if cluster.recorder.enabled { cluster.recorder.ring_size } else { 0 });
        Self { file: file.into(), fence, port: cluster.port, ring_size, ..Self::default() }
    }

    /// The daemon uses a file with this content from now on.
    pub(crate) fn activated(&mut self, cluster: &ClusterFile, sources: Arc<Sources>) {
        let path = instance::run_directory().join(IN_FORCE);
        run_files::keep(IN_FORCE, vec![path.clone()], move || {
            if let Err(error) = sources.write_copy(instance::run_directory()) {
                tracing::debug!("{IN_FORCE} cannot be written: {error}");
                // A part could pass for the whole.
                let _ = std::fs::remove_file(&path);
            }
        });
        self.wrong.clear();
        self.needs_restart = self.needs_restart(cluster);
        self.needs_restart.extend(self.renumbering.map(|change| change.describe(instance::operator())));
        self.write();
    }

    /// The daemon goes on as before because of these errors. `places` has an entry for each, or none at all.
    pub(crate) fn failed(&mut self, errors: &[String], places: Vec<Option<String>>) {
        self.wrong = errors.to_vec();
        self.places = places;
        self.write();
    }

    /// What the daemon on this host says. Only root and `status-group` get the text of errors.
    ///
    /// # Errors
    /// If none by such a file has run since the host started.
    pub fn read() -> io::Result<Self> {
        let path = instance::run_directory().join(NAME);
        let public: Self = read_json(&path)?;
        // After a downgrade, the private file is out of date.
        Ok(read_json::<Self>(&private_path(&path))
            .ok()
            .filter(|full| full.without_errors() == public.without_errors())
            .unwrap_or(public))
    }

    /// The same with only the place of each error: a message may quote the file.
    fn public(&self) -> Self {
        let withheld = |index: usize| match self.places.get(index) {
            Some(Some(place)) => format!("{place}: {WITHHELD}"),
            _ => WITHHELD.into(),
        };
        Self { wrong: (0..self.wrong.len()).map(withheld).collect(), ..self.clone() }
    }

    /// What the public and the private file have in common.
    fn without_errors(&self) -> Self {
        Self { wrong: vec![String::new(); self.wrong.len()], places: Vec::new(), ..self.clone() }
    }

    pub(crate) fn write(&self) {
        let copy = self.clone();
        let path = instance::run_directory().join(NAME);
        run_files::keep(NAME, vec![private_path(&path), path.clone()], move || {
            write_both(&path, &copy.public(), &copy);
        });
    }

    /// What of this file would count from the next start only, a line each.
    #[must_use]
    pub fn needs_restart(&self, cluster: &ClusterFile) -> Vec<String> {
        FixedOptions { fence: self.fence, port: self.port, ring_size: self.ring_size }.changes(cluster)
    }

    /// Records the size of the recorder's ring, or 0 if the recorder has stopped.
    pub(crate) fn set_ring_size(&mut self, size: u64) {
        if self.ring_size.replace(size) != Some(size) {
            self.write();
        }
    }
}

/// The changes that would need a restart if the daemon with this status reloaded `file`.
///
/// Only `last` has the recorder's state. It is ignored if it belongs to a daemon with another file.
pub(crate) fn planned_restarts(
    status: &Status,
    last: Option<&LastReload>,
    file: &ClusterFile,
) -> Vec<String> {
    let Some(active) = &status.config_file else { return Vec::new() };
    let ring_size = last.filter(|last| last.file == Path::new(active)).and_then(|last| last.ring_size);
    FixedOptions { fence: status.configured_fence, port: status.configured_port, ring_size }.changes(file)
}

/// The change of its node address that the daemon with this status has loaded.
pub(crate) fn pending_renumbering(status: &Status) -> Option<Renumbering> {
    let own = status.config_file.as_ref().and(status.node(status.this_node))?.address;
    LastReload::read().ok()?.renumbering.filter(|change| change.from == own)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_public_file_has_only_the_places_of_errors() {
        let wrong = vec!["f:4:1: hunter2".into(), "f:5: hunter2".into()];
        let last = LastReload { wrong, places: vec![Some("f:4:1".into())], ..LastReload::default() };

        assert_eq!(last.public().wrong, [format!("f:4:1: {WITHHELD}"), WITHHELD.into()]);
        assert_eq!(last.public().without_errors(), last.without_errors());
    }

    #[test]
    fn plan_and_reload_name_the_same_restarts() {
        let file =
            |options: &str| crate::config::parse(&format!("nodes = ['10.0.0.1']\n{options}\n")).unwrap();
        let (off, small) = ("[recorder]\nenabled = false", "[recorder]\nring-size = '256KiB'");
        for (before, after, expected) in [
            ("fence = 'guard'", "fence = 'guard'", ""),
            ("fence = 'guard'", "", "changing `fence` requires a restart"),
            ("", "port = 5000", "changing `port` requires a restart of all nodes"),
            ("", small, "changing `ring-size` requires a restart"),
            (off, "", "turning the recorder on requires a restart"),
            (small, off, ""),
        ] {
            let (before, after) = (file(before), file(after));
            let daemon = LastReload::none(Path::new("standin.toml"), &before);
            let stored: LastReload = serde_json::from_str(&serde_json::to_string(&daemon).unwrap()).unwrap();
            let mut status = Status { config_file: Some("standin.toml".into()), ..Status::default() };
            (status.configured_fence, status.configured_port) = (before.to_config().fence, before.port);
            assert_eq!(daemon.needs_restart(&after).join("; "), expected);
            assert_eq!(planned_restarts(&status, Some(&stored), &after).join("; "), expected);
        }
    }
}
