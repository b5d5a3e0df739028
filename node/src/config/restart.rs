//! The changes that need a restart: one list for `standin plan`, `standin reload` and `reload.json`.

use standin_cluster::{Config, Fence};

use super::file::timing::fence_to_config;
use super::{ClusterFile, RecorderOptions};

/// The options of a running daemon that a reload cannot change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FixedOptions {
    pub(crate) fence: Option<Fence>,
    pub(crate) port: Option<u16>,
    /// The size of the recorder's ring: 0 if the recorder does not run, none if that is unknown.
    pub(crate) ring_size: Option<u64>,
}

impl FixedOptions {
    /// The changes in this file that take effect only after a restart, a line each.
    pub(crate) fn changes(self, file: &ClusterFile) -> Vec<String> {
        // A whole configuration may take megabytes, and this runs on the daemon's main thread.
        let mut config = Config::default();
        (config.fence, config.port) = (file.fence.map(fence_to_config), file.port);
        let mut changes = config.needs_restart_since(self.fence, self.port);
        changes.extend(self.ring_size.and_then(|size| recorder_change(size, file.recorder)));
        changes
    }
}

/// The recorder's entry in that list.
pub(crate) fn recorder_change(ring_size: u64, wanted: RecorderOptions) -> Option<String> {
    let what = if ring_size == 0 { "turning the recorder on" } else { "changing `ring-size`" };
    (wanted.enabled && !wanted.accepts(ring_size)).then(|| format!("{what} requires a restart"))
}
