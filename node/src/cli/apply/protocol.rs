//! What `standin apply` and `standin apply-host` exchange: one line of JSON for each request, and one for its reply.
//!
//! Everything that an operator has typed travels here, and never in a command line. Types with a key do not implement `Debug`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use standin_core::cluster::Status;

use super::files::Files;

/// The first line that a host prints. It changes with this protocol.
pub(super) const GREETING: &str = "standin apply-host 1";

/// `apply` sends an empty line this often. A host gives its lock up after a longer silence, since the other may have lost power.
pub(super) const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(30);

pub(super) type Secret = [u8; 32];

#[derive(Serialize, Deserialize)]
pub(super) enum Request {
    /// Selects a daemon, locks its files, and answers with a [`HostState`].
    Open {
        /// The host must have one of these, if there are any.
        addresses: Vec<IpAddr>,
        /// Selects this instance.
        instance: Option<String>,
        /// Otherwise selects the instance that has this port, if there is one.
        port: Option<u16>,
    },
    /// Answers with the [`Findings`] about these files.
    Check { files: Files, with_moves: bool },
    /// Writes the files and the keys, if there are any, and answers with why a reload was refused, or with none.
    Install { files: Files, is_private: bool, keys: Vec<Secret>, reload: Reload },
    /// Enables and starts the service.
    Start { forget_list: bool },
    /// Stops and disables it.
    Stop,
    /// Starts these units again, which the daemon stops because it has just lost them from its file.
    RestartUnits(Vec<String>),
    /// Answers with the daemon's status, or with none if it does not run.
    Status,
    /// Stores what a later run has to finish, or removes that.
    Store(Option<Unfinished>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Reload {
    No,
    Yes,
    Forced,
}

/// What a host has, before anything is changed.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct HostState {
    pub(super) config_file: PathBuf,
    pub(super) on_disk: Files,
    /// Whether other users cannot read them.
    pub(super) is_private: bool,
    /// The files that its daemon has loaded.
    pub(super) active: Option<Files>,
    /// None if no daemon runs.
    pub(super) status: Option<Status>,
    /// The text of the stored node list, if a cluster has committed it.
    pub(super) node_list: Option<String>,
    /// The keys on disk.
    pub(super) keys: Vec<Secret>,
    /// Whether a daemon would accept that file.
    pub(super) is_key_usable: bool,
    pub(super) has_systemctl: bool,
    pub(super) unfinished: Option<Unfinished>,
}

/// `apply.json` in the state directory: what the hosts may no longer show of an interrupted run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Unfinished {
    /// The nodes that are being removed, with their names.
    pub(super) leaving: BTreeMap<IpAddr, Option<String>>,
    /// The public label of the key that is being introduced.
    pub(super) new_key: Option<[u8; 4]>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Findings {
    pub(super) errors: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// The changes that a reload cannot make.
    pub(super) restarts: Vec<String>,
    /// The units that run already, and that the files hand to the daemon.
    pub(super) running_units: Vec<String>,
    /// The output of `standin plan --json`.
    pub(super) plan: Option<serde_json::Value>,
}
