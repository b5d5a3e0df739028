//! What a host knows beside the machine, for `standin status` on any host: other devices that answer for its addresses,
//! a cluster lock that hangs, scripts whose records are dropped, and why it uses no leases.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use serde::Serialize;
use standin_cluster::Responders;
use standin_core::host::FileError;
use standin_ctdb::{HOST_STATE, MOVES_OF, NoLeases};

use super::moves;
use super::records::LateScripts;
use crate::net::{Net, OtherHolder};
use crate::os::mutex::lock;
use crate::runtime::jobs::HostAnswers;

/// The reply to the control `HOST_STATE`.
#[derive(Serialize)]
struct HostState {
    /// Devices that answer for addresses of this host.
    other_holders: Vec<OtherHolder>,
    /// Which of them are holders, and which are proxies. The tool of release 0.8.0 reads only the list above.
    responders: Responders,
    /// The cluster lock, while an attempt to take it hangs.
    #[serde(skip_serializing_if = "Option::is_none")]
    hanging_lock: Option<String>,
    /// Enabled scripts whose services keep records in databases.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    scripts_with_records: Vec<String>,
    /// Why this node follows CTDB's rules.
    #[serde(skip_serializing_if = "Option::is_none")]
    no_leases: Option<String>,
}

/// Answers the machine's questions about this host.
#[derive(Debug)]
pub(super) struct HostFiles {
    pub(super) net: Option<Net>,
    /// The record of moves.
    pub(super) moves: PathBuf,
    pub(super) hanging_lock: HangingLock,
    pub(super) late_scripts: LateScripts,
    pub(super) no_leases: WhyNoLeases,
}

/// The cluster lock's name, while an attempt to take it hangs.
pub(super) type HangingLock = Arc<Mutex<Option<String>>>;

/// Why this node follows CTDB's rules, while it does.
pub(super) type WhyNoLeases = Arc<Mutex<Option<NoLeases>>>;

impl HostAnswers for HostFiles {
    fn read(&self, name: &str) -> Option<Result<Vec<u8>, FileError>> {
        if name == HOST_STATE {
            let other_holders = self.net.as_ref().map(Net::other_holders).unwrap_or_default();
            let responders = Arc::unwrap_or_clone(self.net.as_ref().map_or_default(Net::responders));
            let hanging_lock = lock(&self.hanging_lock).clone();
            let scripts_with_records = lock(&self.late_scripts).clone();
            let no_leases = lock(&self.no_leases).as_ref().map(ToString::to_string);
            let state =
                HostState { other_holders, responders, hanging_lock, scripts_with_records, no_leases };
            return Some(serde_json::to_vec(&state).map_err(|_| FileError::Missing));
        }
        name.strip_prefix(MOVES_OF).map(|address| moves::of(&self.moves, address))
    }
}
