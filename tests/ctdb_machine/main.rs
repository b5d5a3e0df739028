//! The CTDB machine, packet by packet and against recordings of ctdbd.

mod captures;
mod control_regressions;
mod daemon_info;
mod database_recovery;
mod invalid_requests;
mod ipalloc;
mod leases_by_default;
mod nodes_files;
mod obsolete_peers;
mod recorded_packets;
#[path = "../recordings.rs"]
mod recordings;
mod recovery_steps;
mod stock_leader;
mod test_cluster;
