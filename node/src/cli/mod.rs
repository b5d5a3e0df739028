//! The command lines of `standind` and `standin`, and what the commands of `standin` do: one command a file.
//!
//! `import` converts keepalived and CTDB configurations, `rehearsal` runs the simulator on a configuration, and
//! `other_programs` detects other address managers on this host.

mod beacons;
mod check;
mod claims;
mod client;
mod drain;
mod failure;
mod force_quorum;
pub mod import;
mod import_command;
mod incident;
mod incident_sources;
mod key;
pub mod manual;
mod move_address;
mod node_lists;
mod nodes;
mod other_holders;
pub mod other_programs;
mod pause;
mod plan;
mod read_timeout;
pub mod rehearsal;
mod rehearse;
mod reload;
mod replay;
pub mod standin;
pub mod standind;
mod status;
mod table;
mod watch;
mod why;
