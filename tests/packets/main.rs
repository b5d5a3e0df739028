//! One exact sequence of packets after the other: what a node asks, answers and refuses.

mod daemon_info;
mod database_recovery;
mod invalid_requests;
mod nodes_files;
mod recorded_packets;
#[path = "../recordings.rs"]
mod recordings;
mod recovery_steps;
mod stock_leader;
mod test_cluster;
