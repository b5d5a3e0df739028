//! `drill.json`: the mark that `standin drill` leaves on its host until it has removed its pins.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Write as _;
use std::net::IpAddr;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use standin_cluster::{DrillPins, Status};

use crate::os::instance;
use crate::os::lockfile::{self, LockError};

/// How to undo a drill.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct UnfinishedDrill {
    /// One address of each group that it moves, with the node address of its first holder.
    pub(crate) homes: BTreeMap<IpAddr, IpAddr>,
    /// The operator's own pins, in ascending order.
    pub(crate) earlier_pins: Vec<IpAddr>,
}

fn path() -> PathBuf {
    instance::state_directory().join("drill.json")
}

/// The file, which a running drill keeps locked. It stays if this is only dropped.
pub(crate) struct Mark(File);

impl Mark {
    pub(crate) fn create(drill: &UnfinishedDrill) -> Result<Self, String> {
        let locked =
            lockfile::take(&path(), File::options().write(true).create(true)).map_err(|error| match error {
                LockError::Open(error) | LockError::Lock(error) => error.to_string(),
                LockError::Held => "another drill has it".into(),
            });
        let written = locked.and_then(|mut file| {
            let text = serde_json::json!(drill).to_string();
            let result =
                file.set_len(0).and_then(|()| file.write_all(text.as_bytes())).and_then(|()| file.sync_all());
            result.map(|()| Self(file)).map_err(|error| error.to_string())
        });
        written.map_err(|why| format!("{}: {why}", path().display()))
    }

    pub(crate) fn remove(self) {
        let _ = fs::remove_file(path());
        drop(self.0);
    }
}

impl UnfinishedDrill {
    /// The drill that has been killed on this host, if any. If that `is_undone`, this removes its mark. Blocks.
    pub(crate) fn abandoned(is_undone: bool) -> Option<Self> {
        let file = File::open(path()).ok()?;
        file.try_lock().ok()?;

        let mark = Mark(file);
        if is_undone {
            mark.remove();
            return None;
        }
        Some(serde_json::from_reader(std::io::BufReader::new(&mark.0)).unwrap_or_default())
    }

    /// The same for the machine.
    pub(crate) fn pins(&self) -> DrillPins {
        DrillPins { homes: self.homes.clone(), earlier_pins: self.earlier_pins.clone() }
    }

    /// Whether no pin is left, and none can be hidden from this node.
    pub(crate) fn is_undone(&self, status: &Status) -> bool {
        status.majority == Some(true)
            && status.unserved().next().is_none()
            && self.pins().warning(status).is_none()
    }
}
