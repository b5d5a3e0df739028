//! The files in the state and run directories through which the daemon and the command inform each other.

pub mod ctdb_moves;
pub(crate) mod drain_file;
pub(crate) mod founders;
pub(crate) mod history;
pub mod last_reload;
pub(crate) mod maintenance_files;
pub(crate) mod unfinished_apply;
pub(crate) mod unfinished_drill;

use crate::os::instance;

/// Where a daemon of a `standin.toml` cluster has its sockets and what it writes.
pub const RUN: &str = instance::RUN;

/// The file in [`RUN`] that makes the next start begin drained: for as many seconds as it holds, or else until an
/// operator ends that. An upgrade uses it to hand over a drain that is not stored.
pub const DRAINED: &str = "drained";
