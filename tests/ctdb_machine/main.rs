//! The CTDB machine, packet by packet and against recordings of ctdbd.

#[path = "../captured_packets.rs"]
mod captured_packets;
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
mod recovery_steps;
mod stock_leader;
mod test_cluster;
