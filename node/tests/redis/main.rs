//! Against real Redis (Debian's package `redis-server`, 7.0.15; `versions` has others, too): its nodes are
//! our peers, its tool drives our nodes. Every host has a network namespace of its own, as far as Redis can tell a
//! computer of its own, on a switch that the test holds.

mod client;
mod cluster;
mod cluster_join;
#[path = "../common/mod.rs"]
mod common;
mod documentation;
mod log_times;
mod malformed_input;
mod network;
mod node_roles;
mod published_messages;
mod server_versions;
mod slot_migration;
mod standind_cluster;
mod startup_shutdown;
mod tls;
mod two_sites;
mod witness_access;
mod witness_slot;
mod witness_status;
mod witness_votes;
