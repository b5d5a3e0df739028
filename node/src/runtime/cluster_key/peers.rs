//! Which node has which key, as this one sees it: in a file for `standin status`, and in the log.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use standin_cluster::{Reader, Suggested};

use crate::os::instance;
use crate::runtime::jobs::files::{read_json, write_json};

/// The file's name.
pub(super) const NAME: &str = "keys.json";

/// What another node has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Has {
    /// The key that this node uses.
    This,
    /// Only a key that this node accepts besides.
    Older,
    /// A key that this node does not know.
    Other,
    /// None: it runs an older release, or CTDB mode.
    None,
}

impl Has {
    /// What keeps such a node out, in words that go on from its name.
    pub(crate) const fn cause(self) -> Option<&'static str> {
        match self {
            Self::This | Self::Older => None,
            Self::Other => Some("has a different key from this node, and is ignored"),
            Self::None => Some("has no key, and is ignored"),
        }
    }

    /// What lets it in. `key_file` names this node's.
    pub(crate) fn remedy(self, key_file: &str, reader: Reader<'_>) -> Option<String> {
        let reload = Suggested::elsewhere("reload");
        match self {
            Self::This | Self::Older => None,
            Self::Other => Some(format!(
                "copy {key_file} from a node that serves to the one that does not, and run {reload} there; or stop that \
                 daemon, delete its /var/lib/standin/nodes, and run {} on one that serves",
                Suggested::elsewhere("apply")
            )),
            Self::None => Some(format!(
                "copy {key_file} there, set `key-file` in its standin.toml, and run {reload} there; or run {} here",
                reader.command("apply")
            )),
        }
    }

    /// Both, for an operator. `key_file` is this node's.
    pub(crate) fn problem(self, key_file: &Path) -> Option<String> {
        Some(format!(
            "{}: {}",
            self.cause()?,
            self.remedy(&key_file.to_string_lossy(), instance::operator())?
        ))
    }
}

/// What this node knows of keys.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peers {
    /// Where this node's key is.
    pub key_file: PathBuf,
    /// The other nodes that were heard.
    pub peers: BTreeMap<IpAddr, Has>,
    /// When a problem of each was last noted.
    #[serde(skip)]
    pub(super) noted: BTreeMap<IpAddr, Instant>,
}

/// A node that seems to have one key and then another is told of no more often: such packets can be forged.
const NOTED_EVERY: Duration = Duration::from_secs(60);

impl Peers {
    /// What the daemon with this folder wrote.
    ///
    /// # Errors
    /// If there is none, or it goes by no `standin.toml`.
    pub fn read(run: &Path) -> io::Result<Self> {
        read_json(&run.join(NAME))
    }

    /// For `standin status`. A full disk costs that, and nothing else.
    pub fn write(&self, run: &Path) {
        write_json(&run.join(NAME), self);
    }

    /// Records which key a node has, and logs a problem with it once. Returns whether the record has changed.
    pub(super) fn note(&mut self, peer: IpAddr, has: Has) -> bool {
        if self.peers.get(&peer) == Some(&has) {
            return false;
        }
        let Some(what) = has.problem(&self.key_file) else {
            self.peers.insert(peer, has);
            return true;
        };

        if self.noted.get(&peer).is_some_and(|noted| noted.elapsed() < NOTED_EVERY) {
            return false;
        }
        self.noted.insert(peer, Instant::now());
        tracing::warn!("{peer} {what}");
        self.peers.insert(peer, has);
        true
    }
}
