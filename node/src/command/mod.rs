//! The command `standin`: [`main`] parses the command line, and each command has a file or a directory.
//!
//! `import` converts keepalived and CTDB configurations, `rehearsal` runs the simulator on a configuration, and
//! `other_programs` detects other address managers on this host.

mod apply;
mod attribution;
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
mod incident_downtime;
mod incident_sources;
mod incident_words;
mod init;
mod interruption;
mod key;
pub mod main;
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
mod remote;
mod replay;
mod services;
mod status;
mod table;
mod terminal;
mod unpin;
mod watch;
mod why;
mod wrap;
