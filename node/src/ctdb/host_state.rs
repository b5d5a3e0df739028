//! What a host knows beside the machine, for `standin status` on any host: which file its daemon goes by, and other
//! devices that answer for its addresses.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use standin_core::ctdb::{HOST_STATE, MOVES_OF};
use standin_core::host::FileError;

use super::moves;
use crate::cluster::last_reload::LastReload;
use crate::net::{Net, OtherHolder};
use crate::runtime::jobs::HostAnswers;

/// What one host knows. Later versions may add to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HostState {
    /// The `standin.toml` that the daemon goes by, if there is one.
    pub file: Option<LastReload>,
    /// Devices that answer for addresses of this host.
    pub other_holders: Vec<OtherHolder>,
}

/// Answers the machine's questions about this host.
#[derive(Debug)]
pub(super) struct HostFiles {
    pub(super) net: Option<Net>,
    /// The record of moves.
    pub(super) moves: PathBuf,
}

impl HostAnswers for HostFiles {
    fn read(&self, name: &str) -> Option<Result<Vec<u8>, FileError>> {
        if name == HOST_STATE {
            let state = HostState {
                file: LastReload::read().ok(),
                other_holders: self.net.as_ref().map(Net::other_holders).unwrap_or_default(),
            };
            return Some(serde_json::to_vec(&state).map_err(|_| FileError::Missing));
        }
        name.strip_prefix(MOVES_OF).map(|address| moves::of(&self.moves, address))
    }
}
