//! `history.json`: this node's copy of the cluster's history. Everything here blocks.
//!
//! Everybody may read it. `history-private.json` is the same with the private text, and a reader who may open it needs no other.
//!
//! Every release writes its moves to `moves.json`, but 0.8.0 and earlier know nothing of this file. So it notes how far it
//! covers `moves.json`, and whoever opens it adds the later lines. That serves the first start after an upgrade, and any
//! later one that follows a downgrade.

mod old_moves;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{self, ErrorKind, Read as _};
use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use standin_cluster::{HISTORY_FILE_BYTES_MAX, MoveRecord, SharedHistory, StoredHistory, UnixMicros};

use self::old_moves::Position;
use super::ctdb_moves;
use crate::os::atomic_file::{self, Durability};
use crate::runtime::moves_file::{Record, read_records};
use crate::runtime::private_files::{self, private_path};

/// The file's name in the state directory.
pub(crate) const NAME: &str = "history.json";

const VERSION: u32 = 1;

/// The file of a daemon with this control socket.
pub(crate) fn file_of(socket: &Path) -> PathBuf {
    ctdb_moves::file_of(socket).with_file_name(NAME)
}

/// The history for a command, whether or not a daemon runs. It has private text if the caller may read that.
///
/// If the file is missing or damaged, the history has only this node's moves.
pub(crate) fn read(file: &Path) -> io::Result<ReadHistory> {
    let content = Content::read(file);
    let is_damaged = content.as_ref().is_err_and(|error| error.kind() == ErrorKind::InvalidData);
    let content = if is_damaged { None } else { content? };
    let moves = read_records(&file.with_file_name("moves.json"))?;

    let node = content.as_ref().map_or(Ipv4Addr::UNSPECIFIED.into(), |content| content.node);
    let mut copy = NodeHistory::resume(node, content, None);
    copy.catch_up(&moves);
    Ok(ReadHistory { shared: copy.shared, is_damaged })
}

/// The result of [`read`].
#[derive(Debug)]
pub(crate) struct ReadHistory {
    pub(crate) shared: SharedHistory,
    /// The file is damaged, or is of a later version.
    pub(crate) is_damaged: bool,
}

/// What either file has.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Content {
    version: u32,
    /// The node that has written it.
    node: IpAddr,
    covers_moves: Option<Position>,
    history: StoredHistory,
}

impl Content {
    /// Reads the private file, or else the public one. None if there is none.
    ///
    /// # Errors
    /// [`ErrorKind::InvalidData`] if the file is damaged.
    pub(crate) fn read(file: &Path) -> io::Result<Option<Self>> {
        match Self::read_one(&private_path(file)).or_else(|_| Self::read_one(file)) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            content => content.map(Some),
        }
    }

    fn read_one(file: &Path) -> io::Result<Self> {
        let mut bytes = Vec::new();
        // A longer file is cut here, and then does not parse.
        File::open(file)?.take(HISTORY_FILE_BYTES_MAX as u64).read_to_end(&mut bytes)?;

        let content: Self =
            serde_json::from_slice(&bytes).map_err(|error| io::Error::new(ErrorKind::InvalidData, error))?;
        if content.version != VERSION {
            let problem = format!("its version is {}, expected {VERSION}", content.version);
            return Err(io::Error::new(ErrorKind::InvalidData, problem));
        }
        Ok(content)
    }
}

/// A node's copy of the history, and how far it covers that node's `moves.json`.
#[derive(Clone, Debug)]
pub(crate) struct NodeHistory {
    node: IpAddr,
    covers_moves: Option<Position>,
    pub(crate) shared: SharedHistory,
}

impl NodeHistory {
    /// Continues with what is stored. `observed_until`: when the previous daemon is last known to have had a lease.
    pub(crate) fn resume(node: IpAddr, content: Option<Content>, observed_until: Option<UnixMicros>) -> Self {
        let (covers_moves, stored) =
            content.map_or_default(|content| (content.covers_moves, content.history));
        Self { node, covers_moves, shared: SharedHistory::resume(node, stored, observed_until) }
    }

    /// Adds, as local entries, the lines of `moves.json` that it lacks.
    pub(crate) fn catch_up(&mut self, lines: &[Record]) {
        let missing = old_moves::after(self.covers_moves, lines);
        let records: Vec<_> = missing.into_iter().filter_map(old_moves::convert).collect();
        self.shared.import(&records);
        self.covers_moves = Position::advance(self.covers_moves, &records);
    }

    /// Adds what the machine has recorded. The caller also gives it to `moves.json`.
    pub(crate) fn record(&mut self, now: UnixMicros, moves: &[MoveRecord]) {
        self.shared.record(now, moves);
        self.covers_moves = Position::advance(self.covers_moves, moves);
    }

    /// Replaces each of the two files atomically. The private one comes first, so it is never the older one.
    pub(crate) fn write(&self, file: &Path) -> io::Result<()> {
        let history = self.shared.stored();
        let mut content =
            Content { version: VERSION, node: self.node, covers_moves: self.covers_moves, history };
        private_files::replace(&private_path(file), &serde_json::to_vec(&content)?)?;

        content.history = content.history.withheld();
        atomic_file::replace(file, &serde_json::to_vec(&content)?, 0o666, Durability::Durable)
    }
}
