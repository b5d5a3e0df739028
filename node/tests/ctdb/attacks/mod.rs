//! Everything that can go wrong around a daemon: hostile input on its ports, wrong files, failing scripts, a full
//! disk, a second daemon, signals, and another host with its address.

mod duplicate_address;
mod event_scripts;
mod guard_process;
mod invalid_files;
mod node_port;
mod records;
mod second_daemon;
mod signals;
mod syslog;
mod test_daemon;
mod too_many_clients;
