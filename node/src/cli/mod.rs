//! The command lines of `standind` and `standin`, and what the commands of `standin` do: a file or a directory for each.
//!
//! `import` converts keepalived and CTDB configurations, `rehearsal` runs the simulator on a configuration, and
//! `other_programs` detects other address managers on this host.

mod apply;
mod check;
mod claims;
mod client;
mod demo;
mod drain;
mod drain_mark;
mod drill;
mod examples;
mod failure;
mod force_quorum;
mod help;
pub mod import;
mod import_command;
mod incident;
mod incident_sources;
mod incident_words;
mod init;
mod interruption;
mod key;
pub mod manual;
mod move_address;
mod nodes;
pub mod other_programs;
mod pause;
mod pins;
mod plan;
mod preflight;
mod quorum;
mod read_timeout;
pub mod rehearsal;
mod reload;
mod replay;
mod services;
pub mod standin;
pub mod standind;
mod status;
mod table;
mod terminal;
mod unpin;
mod watch;
mod why;
mod wrap;
