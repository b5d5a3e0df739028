//! The daemon of a `standin.toml` cluster. It executes what [`standin_cluster::Cluster`] decides.
//!
//! | module | job |
//! |---|---|
//! | [`start`] | from the command line to a running driver |
//! | `host_ops`, `facts`, `beacons` | the machine's jobs and facts |
//! | `active`, `status_access` | loading and activating a configuration |
//! | `commands`, `claims` | running hooks and claims |
//! | `launch_policy` | what the launcher may run |
//! | `edits` | noticing files that were changed and not reloaded |
//! | `fencing` | the guard, the packet fence and address lifetimes follow the lease |
//! | `upkeep` | restoring files and address options that other programs have changed |
//! | `protection` | warning of a pair whose beacons do not pass |
//! | `log`, `views`, `checks` | the log, metrics, systemd's status line and `checks.json` |
//! | `history_store` | this node's copy of the cluster's history, and its exchange with peers |
//! | `status_page`, `holder_endpoint` | the options of those names |

mod active;
mod announcer;
mod beacon_record;
mod beacons;
mod checks;
mod claims;
mod commands;
mod connections;
mod edits;
mod facts;
mod failed_starts;
mod fencing;
mod history_store;
mod holder_endpoint;
mod host_ops;
mod interface_choice;
mod kept_connections;
mod last_held;
pub(crate) mod launch_policy;
pub(crate) mod log;
mod newest_text;
mod protection;
mod served_until;
mod silent_faults;
pub mod start;
mod started_mark;
mod status_access;
mod status_page;
mod upkeep;
mod views;
