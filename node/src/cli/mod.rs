//! The command lines of `standind` and `standin`, and what the commands of `standin` do: one command a file.
//!
//! `import` converts keepalived and CTDB configurations, `rehearsal` runs the simulator on a configuration, and
//! `other_programs` detects other address managers on this host.

mod apply;
mod beacons;
mod check;
mod claims;
mod client;
mod demo;
mod drain;
mod examples;
mod failbacks;
mod failure;
mod force_quorum;
mod help;
pub mod import;
mod import_command;
mod incident;
mod incident_sources;
mod incident_words;
mod init;
mod key;
mod last_moves;
pub mod manual;
mod move_address;
mod next_steps;
mod node_lists;
mod nodes;
pub mod other_programs;
mod overview;
mod pause;
mod plan;
mod preflight;
mod read_timeout;
pub mod rehearsal;
mod rehearse;
mod reload;
mod replay;
mod services;
pub mod standin;
pub mod standind;
mod status;
mod table;
mod terminal;
mod verdict;
mod watch;
mod why;
mod wrap;
