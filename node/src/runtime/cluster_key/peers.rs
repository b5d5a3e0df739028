//! Which node has which key, as this one sees it: in a file for `standin status`, and in the log.

use std::collections::BTreeMap;
use std::io;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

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
    /// What keeps such a node out, in words that go on from its name. `key_file` is this node's.
    pub(crate) fn problem(self, key_file: &Path) -> Option<String> {
        let file = key_file.display();
        match self {
            Self::This | Self::Older => None,
            Self::Other => Some(format!(
                "has a different key from this node, and is ignored: copy {file} from a node that serves to the one that \
                 does not, and run `standin reload` there; or stop that daemon, delete its /var/lib/standin/nodes, and run \
                 `standin apply` on one that serves"
            )),
            Self::None => Some(format!(
                "has no key, and is ignored: copy {file} there, set `key-file` in its standin.toml, and run \
                 `standin reload` there; or run `standin apply` here"
            )),
        }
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
        tracing::warn!("{}", crate::os::instance::in_commands(format!("{peer} {what}")));
        self.peers.insert(peer, has);
        true
    }
}
