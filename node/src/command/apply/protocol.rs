//! What `standin apply` and `standin apply-host` exchange: one line of JSON for each request, and one for its reply.
//!
//! Everything that an operator has typed travels here, and never in a command line. sudo may record these lines, so a key
//! travels only as [`Sealed`].
//!
//! Either side may be 0.8.0. It ignores unknown fields, but fails if one that it requires is missing.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use standin_cluster::Status;

use super::extras::{Access, Extras};
use super::files::Files;
use super::sealing::{PublicKey, Sealed};
use super::undo::Choice;
use super::versions::History;
use crate::command::preflight::other_holders::Occupied;
use crate::runtime::cluster_key::{Key, Label};

/// The first line that a host prints. It changes if this protocol does so incompatibly.
pub(super) const GREETING: &str = "standin apply-host 1";

pub(super) type Secret = [u8; 32];

/// The public name of a key.
pub(super) fn label(secret: &Secret) -> Label {
    Key::new(secret).label
}

/// The numbers of this program's version.
pub(super) fn release() -> Vec<u32> {
    env!("CARGO_PKG_VERSION").split(['.', '-']).map_while(|number| number.parse().ok()).collect()
}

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
        /// Always true. Without it, a host with 0.8.0 would answer with its keys.
        hides_keys: bool,
        /// False from 0.8.0, which would send a missing key in clear text.
        #[serde(default)]
        seals_keys: bool,
    },
    /// Answers with the [`Findings`] about these files.
    Check { files: Files, with_moves: bool, trial: Trial },
    /// Writes the files and the keys, if there are any, and answers with why a reload was refused, or with none.
    Install {
        files: Files,
        /// For the files whose mode `extras` does not have.
        is_private: bool,
        /// The keys that the host lacks.
        #[serde(default)]
        sealed_keys: Vec<Sealed>,
        /// Always empty, but 0.8.0 requires the field. A request in which 0.8.0 has filled it is refused.
        #[serde(rename = "keys")]
        secrets: [Secret; 0],
        /// All keys that the key file is to have.
        labels: Vec<Label>,
        extras: Extras,
        reload: Reload,
    },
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
    /// Answers with a key that the host has had during this run, as [`Sealed`] for another host. Unknown to 0.8.0.
    ReadSealedKey { key: Label, recipient: PublicKey },
    /// Answers with the [`Scripts`] among these paths. Each comes with whether a command is known to run it.
    ReadScripts(BTreeMap<String, bool>),
    /// Puts back the scripts that were read, and removes those that were installed since.
    RestoreScripts,
    /// All hosts have all files.
    Finish {
        has_changed_key: bool,
        /// Unless this is empty, the host stores that a majority of these nodes may found a cluster.
        #[serde(default)]
        founders: Vec<IpAddr>,
    },
    /// Records that these scripts, as they were read, are shared with other hosts, and replaces their histories.
    RecordHistories(BTreeMap<String, History>),
    /// Answers with the text of the committed node list, or with none.
    ReadNodeList,
    /// Answers with whether this path leads to a regular file. 0.8.0 does not know this request, or the following ones.
    IsFile(String),
    /// Answers with the SHA-256 of the regular file to which this path leads, or with none.
    HashScript(String),
    /// Answers with a summary of each directory in `previous/`.
    ListRuns,
    /// Answers with the configuration and scripts in the directory of this name.
    ReadRun(String),
    /// This run is an undo. From now on, `Store` stores that too.
    MarkUndo(Choice),
    /// Generates a key, and answers with its label. The key stays in the host's memory until an `Install` names it.
    GenerateKey,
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
    /// The numbers of its program's version. Empty from 0.8.0, which so compares as older.
    #[serde(default)]
    pub(super) release: Vec<u32>,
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
    #[serde(rename = "labels")]
    pub(super) keys: Vec<Label>,
    /// Always empty, but 0.8.0 requires the field.
    #[serde(rename = "keys")]
    pub(super) secrets: [Secret; 0],
    /// What keys for this host are sealed with. None from 0.8.0.
    pub(super) public_key: Option<PublicKey>,
    /// Whether a daemon would accept that file.
    pub(super) is_key_usable: bool,
    pub(super) has_systemctl: bool,
    pub(super) unfinished: Option<Unfinished>,
    /// The bytes and modes of `on_disk`.
    pub(super) extras: Extras,
    /// When one of its files was last written, in seconds since 1970.
    pub(super) modified: Option<i64>,
    /// The same for the directory `standin.d`, which dates a deletion or a new name.
    pub(super) directory_modified: Option<i64>,
    pub(super) is_instance: bool,
    /// How another user could change the configuration on disk.
    #[serde(default)]
    pub(super) unsafe_files: Vec<String>,
    /// The same for the commands of that configuration.
    #[serde(default)]
    pub(super) unsafe_commands: Vec<String>,
    /// None from 0.8.0, which also sends neither of the next two fields.
    pub(super) host_name: Option<String>,
    /// Its IP addresses, with the interface of each.
    #[serde(default)]
    pub(super) addresses: BTreeMap<IpAddr, String>,
    /// The numbers of its routing tables, by the names that a configuration may use.
    #[serde(default)]
    pub(super) routing_tables: BTreeMap<String, u32>,
    /// What messages call the node that `--host` names. No host sends this.
    #[serde(skip)]
    pub(super) remote_name: Option<String>,
}

/// The scripts that a host has, by their paths.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Scripts {
    pub(super) found: BTreeMap<String, Script>,
    /// Also of their directories.
    pub(super) access: BTreeMap<String, Access>,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Script {
    /// None for a symbolic link, or a file that is too large.
    pub(super) bytes: Option<Vec<u8>>,
    pub(super) record: Record,
    /// It ends with these bytes, and is empty if there are none.
    pub(super) history: History,
}

/// What a host has recorded of a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum Record {
    /// It has never been shared.
    None,
    /// It is as `apply` has installed or found it.
    Unchanged,
    /// It has been edited since.
    Edited,
}

/// How checks are tried before anything is installed.
#[derive(Serialize, Deserialize)]
pub(super) struct Trial {
    /// They use these scripts instead of the installed ones.
    pub(super) extras: Extras,
    /// The checks that run although they are commands.
    pub(super) commands: Vec<String>,
    /// No daemon runs on the host, or will be started.
    pub(super) stays_stopped: bool,
    /// The addresses that the cluster's daemons have already. A node, or a program that is being replaced, may answer for them.
    #[serde(default)]
    pub(super) loaded: BTreeSet<IpAddr>,
}

/// `apply.json` in the state directory.
#[derive(Serialize, Deserialize)]
pub(super) struct StoredRun {
    #[serde(flatten)]
    pub(super) unfinished: Unfinished,
    /// What the run restores, if it is an undo. 0.8.0 ignores this.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) undo: Option<Choice>,
}

/// What the hosts may no longer show of an interrupted run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Unfinished {
    /// The nodes that are being removed, with their names.
    pub(super) leaving: BTreeMap<IpAddr, Option<String>>,
    /// The public label of the key that is being introduced.
    pub(super) new_key: Option<Label>,
    /// Neither the nodes nor the key change, so the hosts show all that is left to do.
    pub(super) is_reversible: bool,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Findings {
    pub(super) errors: Vec<String>,
    pub(super) warnings: Vec<String>,
    /// The changes that a reload cannot make.
    pub(super) restarts: Vec<String>,
    /// The units that run already, and that the files hand to the daemon.
    pub(super) running_units: Vec<String>,
    /// The results of the [`Trial`].
    pub(super) checks: Vec<Tried>,
    /// The new addresses that the host could take from another machine.
    #[serde(default)]
    pub(super) occupied: Vec<Occupied>,
}

/// One run of a check.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Tried {
    pub(super) name: String,
    /// None if it has not run.
    pub(super) up: Option<bool>,
    /// Why it has failed, if the host says so.
    pub(super) failure: Option<String>,
}
