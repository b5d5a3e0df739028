//! `standin.toml`, and what it shares with the configuration of the other modes.
//!
//! | module | job |
//! |---|---|
//! | `file` | `standin.toml`: its content, parser and validation, and what it means on this [`host`] |
//! | `restart` | the changes that need a restart |
//! | `toml_options`, `toml_value`, `words` | TOML reading and the wording of its errors, also for the witness's file |
//! | [`ctdb_paths`] | where CTDB's files and sockets are |

pub mod ctdb_paths;
pub(crate) mod file;
pub(crate) mod restart;
pub(crate) mod toml_options;
pub(crate) mod toml_value;
pub(crate) mod words;

pub(crate) use self::file::options::man_page;
pub use self::file::options::template;
pub use self::file::reader::{parse, read};
pub(crate) use self::file::reader::{read_for_rehearsal, read_with_sources};
pub use self::file::recorder_options::RecorderOptions;
pub use self::file::timing::Profile;
pub(crate) use self::file::timing::Tolerance;
pub use self::file::{Address, Check, ClusterFile, Commands, IfDown, ListedUnit, Test, host};
pub(crate) use self::file::{effective_port, routing_tables, sources};
use crate::os::instance;

/// Where `standin.toml` is, unless a command line says otherwise.
pub const PATH: &str = instance::CONFIG;
