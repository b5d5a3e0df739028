//! What a host knows beside the machine, for `standin status` on any host: other devices that answer for its addresses,
//! and a cluster lock that hangs.

use std::path::PathBuf;
use std::sync::{Arc, Mutex};

use standin_core::ctdb::{HOST_STATE, MOVES_OF};
use standin_core::host::FileError;

use super::moves;
use crate::net::Net;
use crate::os::mutex::lock;
use crate::runtime::jobs::HostAnswers;

pub use crate::compat::cluster_file::HostState;

/// Answers the machine's questions about this host.
#[derive(Debug)]
pub(super) struct HostFiles {
    pub(super) net: Option<Net>,
    /// The record of moves.
    pub(super) moves: PathBuf,
    pub(super) hanging_lock: HangingLock,
}

/// The cluster lock's name, while an attempt to take it hangs.
pub(super) type HangingLock = Arc<Mutex<Option<String>>>;

impl HostAnswers for HostFiles {
    fn read(&self, name: &str) -> Option<Result<Vec<u8>, FileError>> {
        if name == HOST_STATE {
            let other_holders = self.net.as_ref().map(Net::other_holders).unwrap_or_default();
            let hanging_lock = lock(&self.hanging_lock).clone();
            let state = HostState { other_holders, hanging_lock, ..HostState::default() };
            return Some(serde_json::to_vec(&state).map_err(|_| FileError::Missing));
        }
        name.strip_prefix(MOVES_OF).map(|address| moves::of(&self.moves, address))
    }
}
