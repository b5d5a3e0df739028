//! The daemon of a `standin.toml` cluster. It executes what [`standin_cluster::Cluster`] decides.
//!
//! | module | job |
//! |---|---|
//! | `file` | the file: its content, parser and validation, and what it means on this [`host`] |
//! | `late_network` | waiting for the network at boot |
//! | [`start`] | from the command line to a running driver |
//! | `host_ops`, `facts`, `beacons` | the machine's jobs and facts |
//! | `active`, `restart`, `status_access`, [`last_reload`] | loading and activating a configuration |
//! | `probes`, `commands`, `claims`, `programs` | running checks, hooks and claims |
//! | `launch_policy` | what the launcher may run |
//! | `unsafe_files` | refusing and reporting what root would run although another user can change it |
//! | `edits`, `next_start` | noticing files that were changed and not reloaded, and what would fail the next start |
//! | `fencing` | the guard, the packet fence and address lifetimes follow the lease |
//! | `founders` | the mark that lets a majority found a new cluster |
//! | `upkeep` | restoring files and address options that other programs have changed |
//! | `protection` | warning of a pair whose beacons do not pass |
//! | `recorder` | the flight recorder |
//! | `control` | the control protocol's server |
//! | `report` | the verdict, problems and next steps that a status means |
//! | `log`, `views`, [`checks`] | the log, metrics, systemd's status line and `checks.json` |
//! | `status_page`, `holder_endpoint` | the options of those names |

mod active;
mod announcer;
mod beacon_record;
mod beacons;
pub mod checks;
mod claims;
mod commands;
mod connections;
pub(crate) mod control;
pub(crate) mod drain_file;
mod edits;
mod facts;
mod failed_starts;
pub(crate) mod fencing;
mod file;
pub(crate) mod founders;
mod holder_endpoint;
mod host_ops;
mod interface_choice;
mod kept_connections;
mod last_held;
pub mod last_reload;
pub(crate) mod late_network;
pub(crate) mod launch_policy;
pub(crate) mod log;
mod maintenance_files;
pub(crate) mod next_start;
mod probes;
pub(crate) mod programs;
pub(crate) mod protection;
pub(crate) mod recorder;
pub(crate) mod report;
mod restart;
mod served_until;
mod shared_checks;
mod silent_faults;
pub mod start;
mod started_mark;
mod status_access;
mod status_page;
pub(crate) mod unfinished_apply;
pub(crate) mod unfinished_drill;
pub(crate) mod units;
pub(crate) mod unsafe_files;
mod upkeep;
mod views;

pub(crate) use self::file::options::man_page;
pub use self::file::options::template;
pub use self::file::reader::{parse, read};
pub(crate) use self::file::reader::{read_for_rehearsal, read_with_sources};
pub use self::file::recorder_options::RecorderOptions;
pub use self::file::timing::Profile;
pub(crate) use self::file::timing::Tolerance;
pub use self::file::{Address, Check, ClusterFile, Commands, IfDown, ListedUnit, Test, host};
pub(crate) use self::file::{effective_port, sources};
pub(crate) use self::probes::trial::{Trial, TrialEnd};
use crate::os::instance;

/// Where the file is, unless a command line says otherwise.
pub const PATH: &str = instance::CONFIG;

/// Where a daemon that goes by such a file has its sockets and what it writes.
pub const RUN: &str = instance::RUN;

/// The file in [`RUN`] that makes the next start begin drained: for as many seconds as it holds, or else until an
/// operator ends that. An upgrade uses it to hand over a drain that is not stored.
pub const DRAINED: &str = "drained";
