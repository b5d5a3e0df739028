//! The changes that need a restart: one list for `standin plan`, `standin reload` and `reload.json`.

use std::fmt;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use standin_core::cluster::{Config, Fence};

use super::timing::fence_to_config;
use super::{ClusterFile, RecorderOptions};

/// The options of a running daemon that a reload cannot change.
#[derive(Clone, Copy, Debug)]
pub(super) struct FixedOptions {
    pub(super) fence: Option<Fence>,
    pub(super) port: Option<u16>,
    /// The size of the recorder's ring: 0 if the recorder does not run, none if that is unknown.
    pub(super) ring_size: Option<u64>,
}

impl FixedOptions {
    /// The changes in this file that take effect only after a restart, a line each.
    pub(super) fn changes(self, file: &ClusterFile) -> Vec<String> {
        // A whole configuration may take megabytes, and this runs on the daemon's main thread.
        let mut config = Config::default();
        (config.fence, config.port) = (file.fence.map(fence_to_config), file.port);
        let mut changes = config.needs_restart_since(self.fence, self.port);
        changes.extend(self.ring_size.and_then(|size| recorder_change(size, file.recorder)));
        changes
    }
}

/// The recorder's entry in that list.
pub(super) fn recorder_change(ring_size: u64, wanted: RecorderOptions) -> Option<String> {
    let what = if ring_size == 0 { "turning the recorder on" } else { "changing `ring-size`" };
    (wanted.enabled && !wanted.accepts(ring_size)).then(|| format!("{what} requires a restart"))
}

/// A file names this host by another node address than the one that its daemon runs with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Renumbering {
    pub(super) from: IpAddr,
    to: IpAddr,
}

impl Renumbering {
    /// `in_file` is this host's address among the file's nodes. A host without one is being removed instead.
    pub(crate) fn of(running: IpAddr, in_file: Option<IpAddr>, file: &ClusterFile) -> Option<Self> {
        in_file.filter(|_| !file.nodes.contains(&running)).map(|to| Self { from: running, to })
    }

    /// Why a cluster of the `current` nodes must not load this file: the restarts would leave no majority that could
    /// give the new addresses their votes.
    pub(crate) fn refusal(self, current: &[IpAddr], file: &ClusterFile) -> Option<String> {
        let remedy = match current.len() {
            _ if !current.contains(&self.from) || current.iter().any(|node| file.nodes.contains(node)) => {
                return None;
            }
            1 => {
                "a single node cannot reload that (expected a restart instead, without `new-cluster = false`)"
            }
            2 => {
                "a pair cannot replace both nodes at once (expected one new address, a reload on both hosts and a \
                  restart, one host at a time)"
            }
            _ => return None,
        };
        Some(format!("this host's node address has changed from {} to {}, and {remedy}", self.from, self.to))
    }
}

impl fmt::Display for Renumbering {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { from, to } = self;
        write!(
            f,
            "this host's node address has changed from {from} to {to}, which requires a restart: reload on all hosts \
             first, then restart one host at a time, and after this one wait until `standin status` shows a majority \
             and no longer lists {from}"
        )
    }
}
